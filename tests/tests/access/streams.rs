//! Open streams end when their caller loses access.

use futures::{SinkExt as _, StreamExt as _, TryStreamExt as _};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::{ClientRequestBuilder, Message};
use tonic::Code;
use watershed_chaos::misuse::postgres::Connection;
use watershed_client::{CreateKeyRequest, Filter, Start};
use watershed_schema::{BatchBuilder, Column, EventBatch, TenantId};
use watershed_test_support::assert_contains;
use watershed_tests::server::Server;

use crate::access::common::{
    ADMIN, DEADLINE, Node, Reloadable, TRACK, WITH_ADMIN, code, create, http, id, response, rights,
    send, status,
};

fn batch(events: u32) -> EventBatch {
    let mut batch = BatchBuilder::new(TenantId::default(), 0);
    for id in 0..events {
        batch.row(None, |row| {
            row.str(Column::Id, &id.to_string());
            row.str(Column::EventType, "track");
            row.str(Column::EventName, "clicked");
            row.int(Column::Timestamp, chrono::Utc::now().timestamp_micros());
        });
    }
    batch.finish().expect("rows")
}

#[tokio::test]
async fn revocation_and_expiry_end_every_kind_of_stream() {
    let node = Node::start(&[WITH_ADMIN]);
    for reason in ["revoked", "expired"] {
        let key = node
            .key(CreateKeyRequest {
                events_per_second: 1,
                ..rights("ingest,query", reason)
            })
            .await;
        let client = node.client(&key);
        let (mut batches, requests) = futures::channel::mpsc::channel(1);
        let mut acks = Box::pin(client.publish_all(requests).await.unwrap());
        for expected in [Code::Ok, Code::ResourceExhausted] {
            batches.send(batch(100)).await.unwrap();
            assert_eq!(code(acks.try_next().await), expected);
        }
        let mut subscription = client.subscribe(Filter::default(), Start::Earliest);
        subscription.try_next().await.unwrap();
        let events = response(http().get(node.url("/v1/stream")).bearer_auth(&key)).await;
        let url = node
            .url("/v1/stream")
            .replace("http", "ws")
            .parse()
            .unwrap();
        let request = ClientRequestBuilder::new(url).with_header("x-api-key", &key);
        let (socket, _) = tokio_tungstenite::connect_async(request).await.unwrap();

        let keys = node.client(ADMIN).keys();
        if reason == "revoked" {
            keys.revoke(id(&key)).await.unwrap();
        } else {
            keys.rotate(id(&key), std::time::Duration::from_millis(500))
                .await
                .unwrap();
        }

        let rest = timeout(DEADLINE, subscription.try_collect::<Vec<_>>())
            .await
            .unwrap();
        assert_eq!(code(rest), Code::Unauthenticated);
        assert_eq!(
            code(timeout(DEADLINE, acks.try_next()).await.unwrap()),
            Code::Unauthenticated
        );
        let events = events.text().await.unwrap();
        assert!(
            events.contains("event: error") && events.contains(reason),
            "{events}"
        );
        let frames: Vec<_> = timeout(DEADLINE, socket.take(3).try_collect())
            .await
            .unwrap()
            .unwrap();
        assert!(
            matches!(&frames[2], Message::Close(Some(frame)) if u16::from(frame.code) == 1008),
            "{frames:?}"
        );
    }
}

const OIDC: &str = r#"[oidc]
issuer = "https://accounts.shop.example"
client_id = "watershed"
redirect_urls = ["https://events.shop.example/console/sign-in"]
rules = [{ group = "ops", tenants = ["*"], scopes = ["admin"] }]
"#;

/// Opens each kind of connection without a key. `close` must end them, and let no new one in.
async fn assert_closes(server: &Server, close: impl AsyncFnOnce()) {
    let (client, url) = (server.client().await, |path| {
        format!("{}{path}", server.http)
    });
    let (mut batches, requests) = futures::channel::mpsc::channel(1);
    let mut acks = Box::pin(client.publish_all(requests).await.expect("open"));
    batches.send(batch(1)).await.expect("sent");
    assert_eq!(code(acks.try_next().await), Code::Ok);
    let mut subscription = client.subscribe(Filter::default(), Start::Earliest);
    assert_eq!(code(subscription.try_next().await), Code::Ok);
    let events = response(http().get(url("/v1/stream"))).await;
    let socket = tokio_tungstenite::connect_async(url("/v1/stream").replace("http", "ws"));
    let (socket, _) = socket.await.expect("open");
    let postgres = server.postgres();
    let mut session = Connection::log_in(&postgres, None).await.expect("open");
    assert_eq!(server.metric("watershed_auth_required"), 0.0);

    close().await;

    let sql = http().post(url("/v1/sql")).body(r#"{"sql": "SELECT 1"}"#);
    assert_eq!(status(sql).await, 401);
    assert_eq!(status(http().post(url("/v1/track")).body(TRACK)).await, 401);
    let created = client.keys().create(rights("admin", "*")).await;
    assert_eq!(code(created), Code::Unauthenticated);
    assert!(Connection::log_in(&postgres, Some("any")).await.is_err());
    assert_eq!(server.metric("watershed_auth_required"), 1.0);
    let ended = async {
        let rest = subscription.try_collect::<Vec<_>>().await;
        assert_eq!(code(rest), Code::Unauthenticated);
        assert_eq!(code(acks.try_next().await), Code::Unauthenticated);
        let events = events.text().await.expect("ends");
        assert_contains(&events, "an API key is required");
        let frames: Vec<_> = socket.take(3).collect().await;
        assert!(
            matches!(&frames[2], Ok(Message::Close(Some(frame))) if u16::from(frame.code) == 1008),
            "{frames:?}"
        );
        assert_contains(&format!("{:?}", session.exchange(&[]).await), "28P01");
    };
    timeout(DEADLINE, ended).await.expect("all have ended");
}

#[tokio::test]
async fn first_key_ends_all_access_without_one() {
    let node = Reloadable::start();
    let client = node.server.client().await;
    let close = async || drop(create(&client, rights("admin", "*")).await);
    assert_closes(&node.server, close).await;
    // The key keeps it closed, so sign-in can be added and removed.
    for settings in [OIDC, ""] {
        assert_contains(&node.reload(settings).await, "are reloaded");
    }
    assert_eq!(send(&client).await, Code::Unauthenticated);
}

#[tokio::test]
async fn reload_with_sign_in_ends_all_access_without_a_key_and_none_opens_the_node() {
    let node = Reloadable::start();
    assert_closes(&node.server, async || drop(node.reload(OIDC).await)).await;
    assert_contains(&node.reload("").await, "nothing was changed: oidc.issuer");
    let client = node.server.client().await;
    assert_eq!(send(&client).await, Code::Unauthenticated);
}
