//! Open streams end when their caller loses access.

use futures::{SinkExt as _, StreamExt as _, TryStreamExt as _};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::{ClientRequestBuilder, Message};
use tonic::Code;
use watershed_client::{CreateKeyRequest, Filter, Start};
use watershed_schema::{BatchBuilder, Column, EventBatch, TenantId};

use crate::access::common::{
    ADMIN, DEADLINE, Node, WITH_ADMIN, code, create, http, id, response, rights,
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

#[tokio::test]
async fn first_key_ends_streams_without_one() {
    let node = Node::start(&[]);
    let events = response(http().get(node.url("/v1/stream"))).await;
    assert_eq!(events.status(), 200);
    create(&node.server.client().await, rights("admin", "*")).await;
    assert!(
        events
            .text()
            .await
            .unwrap()
            .contains("an API key is required")
    );
}
