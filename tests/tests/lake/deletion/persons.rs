//! Erasing a person takes their rows and no other person's, and the preview says whose go and stay.

use serde_json::{Value, json};
use watershed_client::schema::DeletedRows;
use watershed_client::schema::proto::{PeerDeleteFilter, PeerPerson};
use watershed_client::{Client, Column, Deletion};
use watershed_test_support::assert_contains;
use watershed_tests::hold::Hold;
use watershed_tests::server::Server;
use watershed_tests::{number, texts, until};

use super::{delete, ids, line, removed, send};
use crate::lake::people::People;

/// Events at this hour, with the ids `name0`, `name1`, …
fn several(name: &str, count: usize, hour: u8, more: &Value) -> Vec<Value> {
    let event = |n| {
        let mut event = line(&format!("{name}{n}"), more);
        event["timestamp"] = format!("2026-01-05T{hour:02}:00:00Z").into();
        event
    };
    (0..count).map(event).collect()
}

/// Each `person_id` with its number of rows.
async fn persons(client: &Client) -> Vec<String> {
    let sql = "SELECT concat(person_id, ' ', count(*)) FROM events GROUP BY person_id ORDER BY 1";
    texts(client, sql).await
}

#[track_caller]
fn assert_prints(node: &People, flags: &str, parts: &[&str]) {
    let (code, printed) = delete(&node.server, &Vec::from_iter(flags.split(' ')));
    assert_eq!(code, 0, "{printed}");
    for part in parts {
        assert_contains(&printed, part);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_with_only_the_session_of_a_person_go() {
    let node = People::start(&[]);
    let (client, other) = (node.client("default").await, node.client("other").await);
    let record = json!({
        "body": { "stringValue": "ship to 1 Main Street" },
        "attributes": [{ "key": "session.id", "value": { "stringValue": "s1" } }],
    });
    let records = (0..5).map(|n| {
        let mut record = record.clone();
        record["timeUnixNano"] = format!("176760720000000{n}000").into();
        record
    });
    let logs =
        json!({ "resourceLogs": [{ "scopeLogs": [{ "logRecords": Value::from_iter(records) }] }] });
    let events = [
        json!({ "event_type": "track", "event_name": "identify", "actor_id": "u1", "session_id": "s1" }),
        json!({ "event_type": "vital", "event_name": "LCP", "session_id": "s1" }),
        json!({ "session_id": "s2" }),
    ];
    for tenant in [&client, &other] {
        let sent = tenant.send_detailed("/v1/logs", logs.to_string().into_bytes());
        assert_eq!(sent.await.unwrap().accepted, 5);
        let named = events.iter().zip(["link", "vital", "kept"]);
        send(
            tenant,
            Vec::from_iter(named.map(|(more, id)| line(id, more))),
        )
        .await;
    }
    // It shares the session only in its own tenant.
    send(
        &other,
        [line("u2", &json!({ "actor_id": "u2", "session_id": "s1" }))],
    )
    .await;
    let shown = [
        "7 rows would be",
        r#"whose rows go: without a person (6), "u1" (1)"#,
    ];
    assert_prints(&node, "--person u1 --traces --dry-run", &shown);
    assert_prints(&node, "--person u1", &shown);
    assert_eq!(ids(&client).await, ["kept"]);
    assert_eq!(ids(&other).await.len(), 9);
}

#[tokio::test(flavor = "multi_thread")]
async fn shared_device_stays_with_its_first_user_and_goes_with_them() {
    let node = People::start(&[]);
    let client = node.client("default").await;
    let on_device = |user: Option<&str>, session: &str| json!({ "actor_id": user, "anonymous_id": "d", "session_id": session });
    let events = [
        several("view", 50, 10, &on_device(None, "s1")),
        several("first", 1, 10, &on_device(Some("first"), "s1")),
        several("second", 1, 12, &on_device(Some("second"), "s2")),
    ];
    send(&client, events.concat()).await;
    let stay = r#"50 rows stay, because their anonymous id belongs to another person; anonymous_id: "d"; other persons: "first""#;
    assert_prints(&node, "--person second", &["\t1 rows removed", stay]);
    assert_eq!(persons(&client).await, ["first 51"]);

    send(&client, events.concat()).await;
    let both = r#"whose rows go: "first" (51), "second" (1)"#;
    assert_prints(&node, "--actor d --dry-run", &[both]);
    assert_prints(&node, "--person first", &["\t51 rows removed"]);
    assert_eq!(persons(&client).await, ["second 1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn constant_anonymous_id_takes_no_rows_of_another_person() {
    let node = People::start(&[]);
    let client = node.client("default").await;
    let users = (10..60).flat_map(|n| {
        let user = format!("u{n}");
        several(
            &user,
            1,
            10,
            &json!({ "actor_id": user, "anonymous_id": "server" }),
        )
    });
    let orders = several("order", 200, 11, &json!({ "anonymous_id": "server" }));
    send(&client, Vec::from_iter(users.chain(orders))).await;
    let stay = r#"200 rows stay, because their anonymous id belongs to another person; anonymous_id: "server"; other persons: "u10""#;
    assert_prints(&node, "--person u30", &["\t1 rows removed", stay]);
    assert_eq!(ids(&client).await.len(), 249);
    let go = r#"200 rows without a user go with the first user of their anonymous id, which others have too; anonymous_id: "server"; other persons: "u11", "u12""#;
    assert_prints(
        &node,
        "--person u10 --dry-run",
        &["201 rows would be", go, "\"u19\", …"],
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn anonymous_id_of_a_user_is_reported_with_that_user() {
    let node = People::start(&[]);
    let client = node.client("default").await;
    let alias = json!({ "event_type": "track", "event_name": "alias", "actor_id": "u3", "data": { "previousId": "d3" } });
    let events = [
        several("view", 5, 10, &json!({ "anonymous_id": "d1" })),
        several(
            "link",
            1,
            10,
            &json!({ "anonymous_id": "d1", "actor_id": "u1" }),
        ),
        several(
            "early",
            1,
            9,
            &json!({ "anonymous_id": "d2", "actor_id": "u2" }),
        ),
        several(
            "late",
            1,
            10,
            &json!({ "anonymous_id": "d2", "actor_id": "u1" }),
        ),
        several("alias", 1, 10, &alias),
    ];
    send(&client, events.concat()).await;
    let elsewhere = line("link", &json!({ "anonymous_id": "d4", "actor_id": "u4" }));
    send(&node.client("other").await, [elsewhere]).await;
    let shown = [
        "\t0 rows removed",
        r#"anonymous ids of a user: "d1" of "u1", "d2" of "u2", "d3" of "u3";"#,
        r#"no row has 1 of the ids: "d4""#,
    ];
    assert_prints(
        &node,
        "--person d1 --person d2 --person d3 --person d4",
        &shown,
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn shared_sessions_and_traces_go_only_with_all_of_their_persons() {
    let node = People::start(&[]);
    let client = node.client("default").await;
    let trace = "a".repeat(32);
    let events = [
        several(
            "ann",
            1,
            10,
            &json!({ "actor_id": "ann", "session_id": "s", "trace_id": trace }),
        ),
        several(
            "bob",
            1,
            10,
            &json!({ "actor_id": "bob", "session_id": "s" }),
        ),
        several(
            "visitor",
            1,
            10,
            &json!({ "anonymous_id": "v", "trace_id": trace }),
        ),
        several(
            "film",
            1,
            10,
            &json!({ "event_type": "replay", "anonymous_id": "v", "session_id": "s" }),
        ),
        several("line", 2, 10, &json!({ "session_id": "s" })),
        several("span", 3, 10, &json!({ "trace_id": trace })),
    ];
    send(&client, events.concat()).await;
    let shown = [
        "\t1 rows removed",
        r#"2 rows name no person and stay, because others share their session; session_id: "s"; other persons: "bob", "v""#,
        &format!(
            r#"3 rows name no person and stay, because others share their trace; trace_id: "{trace}"; other persons: "v""#
        ),
    ];
    assert_prints(&node, "--person ann --traces", &shown);
    send(&client, events.concat()).await;
    assert_prints(
        &node,
        "--person ann --person bob --person v --traces",
        &["\t9 rows removed"],
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_that_arrive_during_an_erasure_follow_its_ids() {
    let (dir, hold) = (
        tempfile::tempdir().unwrap(),
        Hold::at("deletion::after_dead_letters"),
    );
    let server =
        Server::start_with(dir.path(), &["--flush-interval=1s"], &[hold.setting()]).unwrap();
    let client = server.client().await;
    let events = [
        several(
            "own",
            1,
            10,
            &json!({ "actor_id": "u1", "anonymous_id": "d1", "session_id": "s1" }),
        ),
        several(
            "lent",
            1,
            10,
            &json!({ "actor_id": "u1", "anonymous_id": "d2" }),
        ),
        several(
            "owner",
            1,
            9,
            &json!({ "actor_id": "u2", "anonymous_id": "d2" }),
        ),
    ];
    send(&client, events.concat()).await;
    let meanwhile = async {
        until("it is stored", async || {
            !client.deletions().await.unwrap().is_empty()
        })
        .await;
        let late = [
            line("of device", &json!({ "anonymous_id": "d1" })),
            line("of session", &json!({ "session_id": "s1" })),
            line(
                "of owner",
                &json!({ "event_type": "replay", "anonymous_id": "d2", "session_id": "s1" }),
            ),
        ];
        send(&client, late).await;
        until("they are archived", async || {
            number(&client, "SELECT count(*) FROM events WHERE _tier = 'hot'").await == 0
        })
        .await;
        drop(hold);
    };
    let (steps, ()) = tokio::join!(client.delete(Deletion::Person("u1")), meanwhile);
    assert_eq!(removed(&steps.unwrap()), 4);
    assert_eq!(ids(&client).await, ["of owner", "owner0"]);
}

#[test]
fn filter_of_a_release_takes_only_the_replays_of_its_sessions() {
    let stored = PeerDeleteFilter {
        actor: "u1".to_owned(),
        person: Some(PeerPerson {
            session_ids: vec!["s1".to_owned()],
            ..PeerPerson::default()
        }),
        ..PeerDeleteFilter::default()
    };
    let sent = json!({ "Persons": {
        "users": ["u1"], "anonymous_ids": [], "sessions": ["s1"], "placeholders": [], "traces": [],
    } });
    for rows in [
        DeletedRows::of(&stored),
        serde_json::from_value(sent).unwrap(),
    ] {
        for (event_type, is_taken) in [("replay", true), ("log", false)] {
            let text = |column| match column {
                Column::EventType => Some(event_type),
                Column::SessionId => Some("s1"),
                _ => None,
            };
            assert_eq!(rows.matches(text), is_taken);
        }
    }
}

mod long {
    use watershed_tests::cluster::Cluster;
    use watershed_tests::{answered, binary, released};

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn erasure_beside_an_older_node_is_exact_or_refused() {
        let dir = tempfile::tempdir().unwrap();
        let release = released::binary("0866123", dir.path().join("release"));
        let flush = "WATERSHED_FLUSH_INTERVAL";
        let mut cluster = Cluster::start_program(&release, dir.path(), flush, &["1s"; 3], &[]);
        cluster.settled(0).await;
        let events = [
            several(
                "ann",
                1,
                9,
                &json!({ "actor_id": "ann", "anonymous_id": "d", "session_id": "s1" }),
            ),
            several("line", 1, 10, &json!({ "session_id": "s1" })),
            several("view", 1, 10, &json!({ "anonymous_id": "d" })),
            several(
                "bob",
                1,
                10,
                &json!({ "actor_id": "bob", "anonymous_id": "d", "session_id": "s2" }),
            ),
            several(
                "film",
                1,
                10,
                &json!({ "event_type": "replay", "session_id": "s2" }),
            ),
        ];
        cluster.set_program(&binary());
        for place in 0..3 {
            cluster.end(place);
            cluster.start_again();
            cluster.settled(place).await;
            let client = cluster.node(place).client().await;
            send(&client, events.concat()).await;
            answered(async || client.delete(Deletion::Person("bob")).await).await;
            if place < 2 {
                let refused = client.delete(Deletion::Person("ann")).await.unwrap_err();
                assert_contains(&refused.to_string(), "needs release 0.1.5 on all nodes");
            }
            assert_eq!(ids(&client).await, ["ann0", "line0", "view0"]);
        }
        let client = cluster.node(0).client().await;
        let steps = answered(async || client.delete(Deletion::Person("ann")).await).await;
        assert_eq!((removed(&steps), ids(&client).await.len()), (3, 0));
    }
}
