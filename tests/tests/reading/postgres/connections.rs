//! The limits and the ends of connections, message by message.

use watershed_chaos::misuse::postgres::{Connection, bind, execute, message, query};
use watershed_tests::{answered, until};

use super::{ENDLESS, PG_ADDR, query_memory, with_three_actors};
use crate::reading::keyed::Node;

pub(super) async fn log_in(node: &Node) -> Connection {
    let connection = Connection::log_in(&node.server.postgres(), Some(&node.key)).await;
    connection.expect("logs in")
}

/// The types of the messages in the response, and the SQLSTATE of each error.
async fn response(connection: &mut Connection, messages: &[Vec<u8>]) -> String {
    let response = connection.exchange(&messages.concat()).await;
    let summary = |(kind, body): (char, String)| match body.split_once("\0C") {
        Some((_, code)) if kind == 'E' => format!("({code:.5})"),
        _ => kind.to_string(),
    };
    response
        .expect("a response")
        .into_iter()
        .map(summary)
        .collect()
}

fn sync() -> Vec<u8> {
    message(b'S', b"")
}

#[tokio::test]
async fn portals_stop_at_row_limits_and_are_bounded() {
    let node = with_three_actors(&[]).await;
    let connection = &mut log_in(&node).await;
    let ids = |name: &str| bind(name, "SELECT id FROM events");
    let steps = [query("BEGIN"), ids("a"), execute("a", 2), sync()];
    assert_eq!(response(connection, &steps).await, "CZ");
    assert_eq!(response(connection, &[]).await, "12DDsZ");
    let rest = [execute("a", 2), execute("a", 0), sync()];
    assert_eq!(response(connection, &rest).await, "DCCZ");

    let started = |name: u8| [ids(&name.to_string()), execute(&name.to_string(), 1)].concat();
    let many: Vec<_> = (0..10).map(started).chain([sync()]).collect();
    assert_eq!(
        response(connection, &many).await,
        "12Ds".repeat(8) + "12(54000)Z"
    );
    assert_eq!(response(connection, &[query("ROLLBACK")]).await, "CZ");
    assert_eq!(
        response(connection, &[execute("a", 0), sync()]).await,
        "(34000)Z"
    );
    until("the results are dropped", async || {
        query_memory(&node) == 0.0
    })
    .await;

    let large = |name: u8| bind(&format!("large{name}"), &" ".repeat(1_000_000));
    let many: Vec<_> = (0..10).map(large).chain([sync()]).collect();
    assert_eq!(
        response(connection, &many).await,
        "12".repeat(8) + "(54000)Z"
    );
    assert_eq!(response(connection, &[query("DEALLOCATE ALL")]).await, "CZ");
    assert_eq!(response(connection, &[large(0), sync()]).await, "12Z");
}

#[tokio::test]
async fn timeout_takes_every_spelling_of_a_duration() {
    let node = Node::start(&[PG_ADDR]).await;
    let connection = &mut log_in(&node).await;
    for text in ["30000", "30s", "2 weeks", "1M", "1h30m", ".5MIN", "3 moons"] {
        let set = query(&format!("SET statement_timeout = '{text}'"));
        let response = response(connection, &[set]).await;
        assert_eq!(
            response.contains('('),
            text == "3 moons",
            "{text}: {response}"
        );
    }
}

/// A panic would end the node, which is built with fail points.
#[tokio::test]
async fn malformed_and_large_messages_are_refused() {
    let node = Node::start(&[PG_ADDR]).await;
    let login = message(0, b"\0\x03\0\0\0").split_off(1);
    for (bytes, expected) in [
        (b"GET / HTTP/1.1\r\n\r\n".to_vec(), "(54000)"),
        ([&login, &b"p\0\0\x20\x01"[..]].concat(), "R(54000)"),
        ([login, query("SELECT 1")].concat(), "R(08P01)"),
    ] {
        let mut stranger = Connection::open(&node.server.postgres()).await.unwrap();
        assert_eq!(response(&mut stranger, &[bytes]).await, expected);
    }
    let connection = &mut log_in(&node).await;
    for (messages, expected) in [
        (
            vec![message(b'B', b"\0\0\0"), query("SELECT 1"), sync()],
            "(08P01)Z",
        ),
        (vec![message(b'Q', b"SELECT '\xff'\0")], "(22021)Z"),
        (vec![query("SELECT 1; SELECT a; SELECT 2")], "TDC(42703)Z"),
        (vec![b"Q\x7f\0\0\0".to_vec()], "(54000)"),
    ] {
        assert_eq!(response(connection, &messages).await, expected);
    }
}

#[tokio::test]
async fn revoking_the_key_ends_idle_and_busy_sessions() {
    let node = Node::start(&[PG_ADDR, ("WATERSHED_QUERY_DEADLINE", "1h")]).await;
    let (mut idle, mut busy) = (log_in(&node).await, log_in(&node).await);
    busy.send(&query(ENDLESS)).await.unwrap();
    until("the query runs", async || query_memory(&node) > 0.0).await;
    let (keys, id) = (node.admin().keys(), node.key.split('_').nth(1).unwrap());
    answered(async || keys.revoke(id).await).await;
    for connection in [&mut idle, &mut busy] {
        assert_eq!(response(connection, &[]).await, "(28P01)");
    }
    until("the query has ended", async || query_memory(&node) == 0.0).await;
    let again = Connection::log_in(&node.server.postgres(), Some(&node.key)).await;
    assert!(again.unwrap_err().to_string().contains("revoked"));
    assert!(
        node.server
            .metric(r#"watershed_auth_denied_total{reason="revoked_key"}"#)
            >= 1.0
    );
}

#[tokio::test]
async fn silent_and_idle_connections_are_closed() {
    let timeouts = [
        ("WATERSHED_CONNECTIONS_HEADER_TIMEOUT", "3s"),
        ("WATERSHED_CONNECTIONS_PG_IDLE_TIMEOUT", "1s"),
    ];
    let node = with_three_actors(&timeouts).await;
    let mut silent = Connection::open(&node.server.postgres()).await.unwrap();
    assert_eq!(response(&mut log_in(&node).await, &[]).await, "(57P05)");
    assert_eq!(response(&mut silent, &[]).await, "");
}

#[tokio::test]
async fn unread_result_holds_little_memory_and_shutdown_ends_sessions() {
    let node = with_three_actors(&[]).await;
    let (mut idle, mut unread) = (log_in(&node).await, log_in(&node).await);
    let gigabytes = "SELECT repeat(a.typname, 1000) FROM pg_type a, pg_type b, pg_type c";
    let sql = format!("SET statement_timeout = '3s'; {gigabytes}");
    unread.send(&query(&sql)).await.unwrap();
    until("the query runs", async || query_memory(&node) > 0.0).await;
    until("only the unsent pieces are left", async || {
        query_memory(&node) < 3e6
    })
    .await;
    node.server.terminate();
    assert_eq!(response(&mut idle, &[]).await, "(57P01)");
}
