//! The example of release 0.1.3 in `workerd`, with the packed TypeScript client: its true figures appear in the views.

use serde_json::{Value, json};
use watershed_tests::server::Server;
use watershed_tests::workerd::Workerd;
use watershed_tests::{curl, number, until};

/// The Worker's requests, and the calls of its objects.
const REQUESTS: i64 = 12 + 55;

#[tokio::test(flavor = "multi_thread")]
async fn example_with_tail_is_a_service() {
    shop_is_a_service("items").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn example_with_streaming_tail_is_a_service() {
    shop_is_a_service("stream").await;
}

fn parsed(answer: &curl::Answer) -> Value {
    serde_json::from_str(&answer.body).unwrap_or_else(|error| panic!("{error}: {}", answer.body))
}

/// One member of each item, as text.
fn each(items: &Value, pointers: &[&str]) -> Vec<String> {
    let text = |value: &Value| {
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned)
    };
    let line = |item: &Value| {
        Vec::from_iter(
            pointers
                .iter()
                .filter_map(|pointer| item.pointer(pointer))
                .map(text),
        )
        .join(" ")
    };
    items
        .as_array()
        .expect("an array")
        .iter()
        .map(line)
        .collect()
}

fn sorted(mut lines: Vec<String>) -> Vec<String> {
    lines.sort();
    lines
}

async fn shop_is_a_service(config: &str) {
    let (dir, state) = (
        tempfile::tempdir().expect("a folder"),
        tempfile::tempdir().expect("a folder"),
    );
    let server = Server::start(dir.path(), &[]);
    let shop = Workerd::example(config, state.path(), &server.http, "");
    let call = |path: &str, status| {
        let answer = curl::get_with(&format!("{}{path}", shop.url), &["x-api-key: hunter2"]);
        assert_eq!(answer.status, status, "{path}: {}", answer.body);
        answer
    };
    let client = server.client().await;
    let stored = async |condition: &str, count: i64| {
        let sql = format!("SELECT count(*) FROM events WHERE {condition}");
        until(condition, async || number(&client, &sql).await >= count).await;
        assert_eq!(number(&client, &sql).await, count, "{condition}");
    };

    for user in ["ada", "bob", "eve"] {
        call(&format!("/signup?user={user}"), 200);
    }
    call(&format!("/add?user=ada{}", "&item=pins".repeat(50)), 200);
    call("/add?user=bob&item=wool&item=wool", 200);
    stored("event_name = 'Activation'", 2).await;
    let order = parsed(&call("/checkout?user=ada", 200));
    call("/checkout?user=ada", 409);
    call("/checkout?user=eve", 409);
    call("/coupon", 500);
    call("/coupon", 500);
    call("/crash", 500);
    stored("event_name = 'Purchase'", 1).await;
    let report = parsed(&call("/report", 200));
    assert_eq!(
        (&report["signups"], &report["revenue"]),
        (&json!(3), &json!(625))
    );
    assert_eq!(
        each(&report["funnel"]["steps"], &["/actors"]),
        ["3", "2", "1"]
    );
    let anchors = each(&report["cohorts"], &["/actors"]);
    assert_eq!(
        anchors
            .iter()
            .flat_map(|actors| actors.parse::<u8>())
            .sum::<u8>(),
        3
    );

    stored("event_type = 'trace' AND span_kind = 'server'", REQUESTS).await;
    stored("event_name = 'item.added'", 52).await;
    stored(
        "event_name LIKE 'action.%' OR event_name = 'order.placed'",
        4,
    )
    .await;
    let below_a_span = "parent_id IN (SELECT span_id FROM events WHERE event_type = 'trace' AND parent_id IS NOT NULL)";
    stored(&format!("event_name = 'item.added' AND {below_a_span}"), 52).await;
    stored("log_message IS NOT NULL", 7).await;
    stored("data LIKE '%hunter2%'", 0).await;
    let view = |path: &str| parsed(&curl::get(&format!("{}/v1/{path}", server.http)));
    views_have_the_true_figures(view);
    order_is_one_trace(&view(&format!(
        "traces/{}/tree?columns=event_name",
        order["trace"].as_str().expect("an id")
    )));

    let mut live = curl::Lines::open(&format!("{}/live", shop.url));
    assert_eq!(live.next_line(), "following");
    call("/signup?user=zoe", 200);
    assert_eq!(live.next_line(), "Signup zoe");
}

fn views_have_the_true_figures(view: impl Fn(&str) -> Value) {
    let figures = ["/name", "/requests", "/errors"];
    assert_eq!(
        each(&view("services")["groups"], &figures),
        [format!("shop {REQUESTS}.0 3.0")]
    );
    assert_eq!(
        sorted(each(&view("services?service=shop")["groups"], &figures)),
        [
            "Cart.add 52.0 0.0",
            "Cart.checkout 3.0 0.0",
            "GET /add 2.0 0.0",
            "GET /checkout 3.0 0.0",
            "GET /coupon 2.0 2.0",
            "GET /crash 1.0 1.0",
            "GET /report 1.0 0.0",
            "GET /signup 3.0 0.0",
        ]
    );
    assert_eq!(
        sorted(each(
            &view("errors")["groups"],
            &["/type", "/message", "/count"]
        )),
        [
            "Error the shop is closed 1",
            "RangeError the cart is empty 2",
            "TypeError no price for the coupon SPRING 2"
        ]
    );
    let lines = |search: &str| {
        each(
            &view(&format!("search?q={search}")),
            &["/service_name", "/log_message"],
        )
    };
    assert_eq!(lines("%22stock+low%22"), ["shop stock low: wool"; 2]);
    assert_eq!(
        lines("level:error"),
        ["shop coupon failed: TypeError: no price for the coupon SPRING"; 2]
    );
    let counts = each(&view("logs/patterns")["patterns"], &["/count"]);
    assert_eq!(
        counts
            .iter()
            .flat_map(|count| count.parse::<u8>())
            .sum::<u8>(),
        7
    );
    let traces = each(&view("search/traces"), &["/name"]);
    assert_eq!(
        traces
            .iter()
            .filter(|name| name.starts_with("GET /"))
            .count(),
        12
    );
}

/// Each is below the one before it.
fn order_is_one_trace(tree: &Value) {
    let rows = each(&tree["rows"], &["/event/event_name"]);
    let depth = |name: &str| {
        let at = rows
            .iter()
            .position(|row| row == name)
            .unwrap_or_else(|| panic!("{name}: {rows:?}"));
        tree["rows"][at]["depth"].as_u64()
    };
    let depths = [
        "GET /checkout",
        "Cart.checkout",
        "action.checkout",
        "order.placed",
    ]
    .map(depth);
    assert!(
        depths.is_sorted_by(|above, below| above < below),
        "{rows:?}"
    );
    assert_eq!(
        (depth("Purchase"), &tree["missing_parents"]),
        (Some(1), &json!(0))
    );
    assert!(
        !rows.iter().any(|row| row.starts_with("workers.")),
        "{rows:?}"
    );
}
