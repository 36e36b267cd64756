//! The preview of a deletion, and the searches that need a confirmation.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use watershed_client::{Client, Deletion};
use watershed_test_support::{assert_contains, seed};
use watershed_tests::{number, texts};

use super::{delete, ids, line, removed, send};
use crate::lake::people::People;

const ALL_TIME: [i64; 2] = [0, 4_000_000_000_000_000];

fn random_event(random: &mut fastrand::Rng, id: &str) -> Value {
    let mut pick = |values: &[&str]| random.choice(values).map(|value| (*value).to_owned());
    let mut or_none = |values: &[&str]| pick(values).filter(|value| !value.is_empty());
    json!({
        "id": id, "event_name": id,
        "event_type": or_none(&["log", "trace", "track", "replay"]),
        "service_name": or_none(&["", "shop", "mail"]),
        "outcome": or_none(&["", "", "error"]),
        "actor_id": or_none(&["", "", "", "null", "u0", "u1", "u2", "u3"]),
        "anonymous_id": or_none(&["", "", "", "", "undefined", "a0", "a1", "a2", "a3"]),
        "session_id": or_none(&["", "", "undefined", "s0", "s1", "s2", "s3"]),
        "trace_id": or_none(&["", "1", "2", "3", "4", "5", "6"]).map(|digit| digit.repeat(32)),
        "attributes": { "note": or_none(&["k0", "k1", "k2", "k3", "K1"]) },
    })
}

/// The type, the service and whether it is an error, of each row by its name.
async fn rows(client: &Client) -> BTreeMap<String, String> {
    let sql =
        "SELECT concat(event_name, ' ', event_type, ' ', service_name, ' ', is_error) FROM events";
    let split = |row: &String| {
        row.split_once(' ')
            .map(|(a, b)| (a.to_owned(), b.to_owned()))
    };
    texts(client, sql).await.iter().filter_map(split).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn preview_names_exactly_the_rows_that_then_go() {
    let (node, mut random) = (
        People::start(&["flush_interval=1h"]),
        fastrand::Rng::with_seed(seed(72)),
    );
    let (client, other) = (node.client("default").await, node.client("other").await);
    let (mut sent, mut total) = (Vec::new(), 0);
    for round in 0..7 {
        let events =
            Vec::from_iter((0..30).map(|n| random_event(&mut random, &format!("e{round}.{n}"))));
        for tenant in [&client, &other] {
            send(tenant, events.clone()).await;
        }
        sent.extend(events);
        let n = random.u8(0..4);
        let listed = [
            format!("{}{n}", random.choice(["u", "u", "a"]).unwrap()),
            "absent".to_owned(),
        ];
        let (search, text) = (format!("service:shop OR session_id:s{n}"), format!("k{n}"));
        let [from_us, to_us] = ALL_TIME;
        let deletion = match round {
            0 => Deletion::Actors(&listed),
            1 => Deletion::Persons(&listed),
            2 => Deletion::PersonsWithTraces(&listed),
            3 => Deletion::Matching {
                search: &search,
                from_us,
                to_us,
            },
            4 => Deletion::Text {
                text: &text,
                from_us: None,
                to_us: None,
            },
            5 => Deletion::Person(&listed[0]),
            _ => Deletion::All,
        };
        let (mut gone, preview) = (
            rows(&client).await,
            client.preview_deletion(deletion).await.unwrap(),
        );
        let reported = removed(&client.delete(deletion).await.unwrap());
        let left = rows(&client).await;
        gone.retain(|name, _| !left.contains_key(name));

        let (loss, counts) = (preview.loss.unwrap(), preview.counts.unwrap());
        let mut named = Vec::new();
        for group in &loss.groups {
            let kind = |row| {
                format!(
                    "{} {} {}",
                    group.event_type,
                    group.service,
                    row < group.errors
                )
            };
            named.extend((0..group.rows).map(kind));
        }
        let mut actual = Vec::from_iter(gone.values().cloned());
        named.sort();
        actual.sort();
        assert_eq!(named, actual, "{deletion:?}");
        let errors = actual.iter().filter(|kind| kind.ends_with("true")).count();
        let totals = [loss.rows, counts.hot_rows + counts.lake_rows, reported];
        assert_eq!(
            (totals, loss.errors),
            ([gone.len() as u64; 3], errors as u64),
            "{deletion:?}"
        );
        assert_eq!(loss.examples.is_empty(), gone.is_empty());
        for example in &loss.examples {
            let kind = format!(
                "{} {} {}",
                example.event_type, example.service, example.is_error
            );
            assert_eq!(gone.get(&example.text), Some(&kind), "{deletion:?}");
        }
        let unmatched = &preview.unmatched_ids;
        assert_eq!(unmatched.contains(&listed[1]), round < 3);
        assert!(!unmatched.contains(&listed[0]) || gone.is_empty());

        // A retry of all events brings back the deleted ones, and doubles no other.
        assert_eq!(
            send(&client, sent.clone()).await,
            gone.len() as u64,
            "{deletion:?}"
        );
        total += gone.len();
    }
    assert!(total > sent.len() + 30, "{total}");
    assert_eq!(ids(&other).await.len(), sent.len());
    assert_eq!(send(&other, sent).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn search_that_selects_nearly_everything_needs_a_yes() {
    let node = People::start(&[]);
    let client = node.client("default").await;
    let lines = (0..50).map(|n| {
        let level = if n == 12 { "error" } else { "info" };
        let more = json!({ "log_message": format!("user-{n} \u{1b}[2J"), "log_level": level, "service_name": "shop" });
        line(&format!("l{n}"), &more)
    });
    let purchases = (0..50)
        .map(|n| json!({ "id": format!("p{n}"), "event_type": "track", "event_name": "Purchase" }));
    let leak = line("leak", &json!({ "log_message": "token -Xk29fQ" }));
    send(&client, lines.chain(purchases).chain([leak])).await;
    let search = |search: &str, more: &[&str]| {
        delete(
            &node.server,
            &[&["--since=30d", "--search", search], more].concat(),
        )
    };
    for (doubtful, rows) in [
        ("-Xk29fQ", 100),
        ("NOT (Xk29fQ) -level:error", 99),
        ("\"\"", 101),
        ("service:shop message:\"\"", 50),
    ] {
        let (code, printed) = search(doubtful, &[]);
        assert_eq!(code, 2, "{printed}");
        assert_contains(&printed, &format!("{rows} rows would be deleted"));
        assert_contains(&printed, "--yes");
        let [from_us, to_us] = ALL_TIME;
        let refused = client
            .delete(Deletion::Matching {
                search: doubtful,
                from_us,
                to_us,
            })
            .await;
        assert_contains(&refused.unwrap_err().to_string(), "confirm");
    }
    for plain in ["-level:error", "Purchase -Xk29fQ"] {
        assert!(
            !search(plain, &["--dry-run"]).1.contains("--yes"),
            "{plain}"
        );
    }
    for flags in [["--text", "--dry-run"], ["--text", ""], ["--text", " "]] {
        assert_ne!(delete(&node.server, &flags).0, 0, "{flags:?}");
    }
    assert_eq!(ids(&client).await.len(), 101);

    // A script is not asked, and sees that this is more than one user.
    let (code, printed) = search("user-1", &[]);
    assert!(code == 0 && !printed.contains('\u{1b}'), "{printed}");
    for part in [
        "11  log of shop, 1 of them errors",
        "(error): user-12 \\u001b",
        "\t11 rows removed",
    ] {
        assert_contains(&printed, part);
    }
    let (_, printed) = search("-Xk29fQ", &["--yes"]);
    assert_contains(&printed, "89 rows would be deleted");
    assert_eq!(ids(&client).await, ["leak"]);
    assert_eq!(delete(&node.server, &["--text", "-Xk29fQ"]).0, 0);
    assert_eq!(ids(&client).await.len(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn list_reports_the_ids_that_no_row_has() {
    let node = People::start(&[]);
    node.send("default", &["j\u{f6}rg", "ann"]);
    node.send("other", &["bob"]);
    let list = node.dir.path().join("list");
    std::fs::write(&list, "jo\u{308}rg\nann\nbob\n").unwrap();
    for flags in [&["--dry-run", "--actors-from"][..], &["--persons-from"]] {
        let (_, printed) = delete(&node.server, &[flags, &[list.to_str().unwrap()]].concat());
        assert_contains(&printed, r#"no row has 2 of the ids: "bob", "jo\u{308}rg""#);
    }
    assert_eq!(ids(&node.client("default").await).await, ["0"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn placeholders_are_no_sessions_or_traces_of_a_person() {
    let node = People::start(&[]);
    for (at, session) in [
        "undefined",
        "\"NULL\"",
        "00000000-0000-0000-0000-000000000000",
    ]
    .into_iter()
    .enumerate()
    {
        let client = node.client(&format!("tenant{at}")).await;
        let spans = (1..=20).flat_map(|user| {
            let span = |n, more: Value| {
                let mut span = line(&format!("{user}/{n}"), &more);
                (span["event_type"], span["trace_id"]) =
                    ("trace".into(), format!("{user:032x}").into());
                span
            };
            [
                span(
                    0,
                    json!({ "actor_id": format!("u{user}"), "session_id": session }),
                ),
                span(1, json!({ "session_id": session })),
                span(2, json!({})),
            ]
        });
        let without_trace = [Some("u1"), None].map(|user| {
            line(
                &format!("{user:?}"),
                &json!({ "actor_id": user, "trace_id": "null" }),
            )
        });
        send(&client, spans.chain(without_trace)).await;
        let counted = client
            .count_deleted_by(Deletion::Person("u1"))
            .await
            .unwrap();
        assert_eq!(counted.trace_rows_left, 2, "{session}");
        let steps = client
            .delete(Deletion::PersonsWithTraces(&["u1".to_owned()]))
            .await;
        assert_eq!(removed(&steps.unwrap()), 4, "{session}");
        assert_eq!(
            number(&client, "SELECT count(*) FROM events WHERE id LIKE '1/%'").await,
            0
        );
    }
}
