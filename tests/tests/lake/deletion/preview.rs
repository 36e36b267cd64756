//! The preview of a deletion, and the searches that need a confirmation.

use serde_json::{Value, json};
use watershed_client::Deletion;
use watershed_test_support::assert_contains;
use watershed_tests::number;

use super::{delete, ids, line, removed, send};
use crate::lake::people::People;

pub(super) const ALL_TIME: [i64; 2] = [0, 4_000_000_000_000_000];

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
