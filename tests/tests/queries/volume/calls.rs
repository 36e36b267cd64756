//! The map misses no edge that is rare, brief or late, and the calls of a service have exact figures.

use serde_json::{Value, json};

use super::shop::{FLUSHING, Shop, VISITS_PER_HOUR, Visit, time};

const HOURS: i64 = 16;
const VISITS: i64 = HOURS * VISITS_PER_HOUR;
const JOB_CALLS: i64 = 70;
/// Each consumes the message of one in so many visits, an hour or two later.
const CONSUMERS: [(&str, i64); 3] = [("accounting", 400), ("sms", 40), ("mailer", 2)];

/// A span of a visit, below the one at `parent`.
fn span(visit: &Visit, service: &str, [own, parent]: [i64; 2], kind: u8, mut more: Value) -> Value {
    more["span_id"] = json!(visit.span_id(own));
    more["parent_id"] = json!((parent >= 0).then(|| visit.span_id(parent)));
    (more["service_name"], more["data"]["kind"]) = (json!(service), json!(kind));
    more["duration_ms"] = json!(2);
    visit.event("trace", "work", more)
}

fn consumers(visit: &Visit) -> impl Iterator<Item = Value> {
    let n = visit.number;
    let own = CONSUMERS
        .into_iter()
        .filter(move |(_, every)| n % every == 0 && n >= 2 * VISITS_PER_HOUR);
    own.map(move |(service, every)| {
        let mut more = json!({ "timestamp": time(visit.at_s + 3_600 + n % 3_600), "msg_operation": "process" });
        more["outcome"] = json!((service == "mailer" && n % 100 == 0).then_some("error"));
        if service != "sms" {
            return span(visit, service, [if every == 2 { 3 } else { 4 }, 1], 5, more);
        }
        more["trace_id"] = json!(String::from_iter(visit.trace.chars().rev()));
        more["data"] = json!({ "links": [{ "trace_id": visit.trace, "span_id": visit.span_id(1) }] });
        span(visit, service, [5, -1], 5, more)
    })
}

/// Within a minute, a job calls a small service or the busy one, or the busy one calls a small one or an outside host.
fn burst(job: i64, call: i64, at_s: i64) -> Vec<Value> {
    let number = VISITS + job * JOB_CALLS + call;
    let trace = format!(
        "{:032x}",
        xxhash_rust::xxh3::xxh3_128(&number.to_le_bytes())
    );
    let (visit, [from, to]) = (
        Visit {
            number,
            at_s: at_s + call / 2,
            trace,
        },
        ends(job),
    );
    let url = json!({ "http_url": format!("https://user:secret@{to}/items/{call}"), "actor_id": format!("job{job}") });
    let mut all = vec![
        span(&visit, &from, [0, -1], 1, json!({})),
        span(&visit, &from, [1, 0], 3, url),
    ];
    all.extend((job % 4 < 3).then(|| span(&visit, &to, [2, 1], 2, json!({}))));
    all
}

fn ends(job: i64) -> [String; 2] {
    let from = if job % 4 < 2 {
        format!("job{job}")
    } else {
        "api".to_owned()
    };
    [
        from,
        if job % 4 == 1 {
            "api".to_owned()
        } else {
            format!("far{job}")
        },
    ]
}

#[tokio::test]
async fn map_has_every_edge_and_is_exact_on_request() {
    // The exact map reads more rows than a query may return.
    let shop = Shop::new(256, &[FLUSHING, "query_rows=12000"]);
    let visits = shop.visits(0..HOURS);
    let mut all = Vec::from_iter(
        visits
            .iter()
            .flat_map(|visit| visit.events().into_iter().take(3).chain(consumers(visit))),
    );
    let mut expected = vec![
        ("web".to_owned(), "api".to_owned(), VISITS, 0),
        ("api".to_owned(), "postgresql".to_owned(), VISITS, 0),
    ];
    for (job, visit) in (0..12).zip(visits.iter().skip(123).step_by(377)) {
        all.extend((0..JOB_CALLS).flat_map(|call| burst(job, call, visit.at_s)));
        let [from, to] = ends(job);
        expected.push((from, to, JOB_CALLS, 0));
    }
    for (service, _) in CONSUMERS {
        let own = Vec::from_iter(all.iter().filter(|span| span["service_name"] == service));
        let count = |is_counted: fn(&Value) -> bool| {
            own.iter().map(|span| i64::from(is_counted(span))).sum()
        };
        expected.push((
            "api".to_owned(),
            service.to_owned(),
            count(|_| true),
            count(|span| span["outcome"] == "error"),
        ));
    }
    let theirs = all.iter().step_by(7).cloned().map(|mut span| {
        span["service_name"] = json!("theirs");
        span
    });
    shop.store("another", &Vec::from_iter(theirs));
    shop.store_settled(all).await;
    for is_erased in [false, true] {
        for (parameter, tolerance) in [("", 0.25), ("&exact=true", 0.0)] {
            let map = shop.json(&format!("/v1/services/map?$day{parameter}"));
            assert_eq!(
                map["share"].as_f64() < Some(0.1),
                parameter.is_empty(),
                "{map}"
            );
            let edges = map["edges"].as_array().unwrap();
            assert_eq!(edges.len(), expected.len(), "{map}");
            for (from, to, calls, errors) in &expected {
                let edge = edges
                    .iter()
                    .find(|edge| edge["from"] == **from && edge["to"] == **to);
                let is_near = |name: &str, count: i64| {
                    edge.is_some_and(|edge| {
                        (edge[name].as_f64().unwrap() - count as f64).abs()
                            <= tolerance * count as f64
                    })
                };
                assert!(
                    is_near("calls", *calls) && is_near("errors", *errors),
                    "{from} to {to}, {calls}, {errors}: {map}"
                );
            }
        }
        assert_eq!(
            shop.ask("/v1/services/calls?$day").contains("far3"),
            !is_erased
        );
        shop.run(&["lake", "delete", "--tenant=default", "--actor=job3"]);
        expected.retain(|(_, to, ..)| to != "far3");
    }
}

#[test]
fn calls_are_grouped_without_their_values_and_lead_to_their_spans() {
    let shop = Shop::new(256, &[]);
    let mut all = Vec::new();
    for visit in shop.visits(0..1).iter().take(10) {
        let n = visit.number;
        all.push(span(visit, "api", [0, -1], 2, json!({})));
        let mut add = |name: &str, ms: i64, more: Value| {
            let mut one = span(visit, "api", [1, 0], 3, more);
            (one["event_name"], one["duration_ms"]) = (json!(name), json!(ms));
            all.push(one);
        };
        for item in 0..5 {
            let text = format!(
                "SELECT a, b FROM items WHERE id IN ({}) AND mail = 'u{n}@x'",
                vec!["7"; item + 1].join(",")
            );
            add(
                "SELECT",
                10 * (n + 1),
                json!({ "db_system": "postgresql", "db_statement": text }),
            );
        }
        add(
            "GET",
            1,
            json!({ "db_system": "redis", "db_statement": format!("GET u{n}@x"), "outcome": "error" }),
        );
        add("connect", 2, json!({ "db_system": "postgresql" }));
        add(
            "POST",
            30,
            json!({ "http_url": format!("https://u{n}@x:p@pay.example:8443?id={n}") }),
        );
        add(
            "send",
            900,
            json!({ "msg_system": "kafka", "http_host": "broker" }),
        );
    }
    shop.store("default", &all);
    let found = shop.json("/v1/services/calls?$day&service=api");
    let groups = found["groups"].as_array().unwrap();
    let figures = |one: &Value| {
        json!(
            [
                "name",
                "calls",
                "errors",
                "total_ms",
                "p95_ms",
                "per_request"
            ]
            .map(|name| &one[name])
        )
    };
    let expected = json!([
        [
            "SELECT … FROM items WHERE id IN (?) AND mail = ?",
            50.0,
            0.0,
            2750.0,
            100.0,
            5.0
        ],
        ["pay.example:8443", 10.0, 0.0, 300.0, 30.0, 1.0],
        ["connect", 10.0, 0.0, 20.0, 2.0, 1.0],
        ["GET", 10.0, 10.0, 10.0, 1.0, 1.0],
    ]);
    assert_eq!(Value::from_iter(groups.iter().map(figures)), expected);
    let panel = |query: Value| {
        let body = json!({ "from": "$from", "to": "$to", "panels": [{ "query": query, "display": "table" }] });
        shop.json(&format!("/v1/panels {body}"))["data"]["series"][0]["points"][0][1].take()
    };
    for one in groups {
        assert_eq!(
            panel(json!({ "search": one["search"] })),
            one["calls"],
            "{one}"
        );
        assert_eq!(
            panel(json!({ "search": one["search"], "measure": "duration_p95", "by": "db_system" })),
            one["p95_ms"]
        );
    }
    assert_eq!(
        shop.json("/v1/services/calls?$day&database=redis")["groups"],
        json!([groups[3]])
    );
    assert_eq!(
        shop.json("/v1/services/calls?$day&environment=none")["groups"],
        json!([])
    );
}

#[test]
fn number_of_statements_is_bounded() {
    let shop = Shop::new(256, &[]);
    let visit = &shop.visits(0..1)[0];
    let tables = (0..300).map(|n| json!({ "db_system": "sqlite", "db_statement": format!("DROP TABLE t{}_{}", n / 20, n % 20) }));
    shop.store(
        "default",
        &Vec::from_iter(tables.map(|more| span(visit, "job", [1, -1], 3, more))),
    );
    let many = shop.json("/v1/services/calls?$day&service=job");
    assert_eq!(
        [&many["groups_omitted"], &many["groups"][199]["per_request"]],
        [&json!(100), &Value::Null]
    );
}

#[test]
fn random_port_of_a_client_is_no_cause() {
    let shop = Shop::new(4_096, &[]);
    let spans = shop.visits(0..2).into_iter().map(|visit| {
        let (n, is_slow) = (visit.number, visit.number < 100);
        let pool = if is_slow && n % 5 > 0 { "full" } else { "free" };
        let attributes =
            json!({ "client.port": 40_000 + n, "net.peer.port": 50_000 + n / 100, "pool": pool });
        let mut one = span(
            &visit,
            "api",
            [0, -1],
            2,
            json!({ "attributes": attributes }),
        );
        one["duration_ms"] = json!(if is_slow { 900 } else { 9 });
        one
    });
    shop.store("default", &Vec::from_iter(spans));
    let found = shop.json("/v1/outliers?$day&selection=duration_ms:900");
    assert_eq!(found["different"][0]["field"], "attributes.pool");
    assert!(!found.to_string().contains(".port"), "{found}");
}

mod long {
    use super::*;

    #[tokio::test]
    async fn map_is_exact_if_a_sample_would_be_cut() {
        const CALLS: i64 = 160_000;
        let shop = Shop::new(4_096, &[FLUSHING]);
        let visit = &shop.visits(1..2)[0];
        let call = |n: i64| {
            let ids = [2 * n, 2 * n + 1].map(|id| format!("{:016x}", id + 1));
            // A second sample reads the whole trace for a service that is called once.
            let called = if n == CALLS { "mailer" } else { "api" };
            let [mut client, mut server] = [("job", 3), (called, 2)]
                .map(|(name, kind)| span(visit, name, [0, -1], kind, json!({})));
            (client["span_id"], server["parent_id"], server["span_id"]) =
                (json!(ids[0]), json!(ids[0]), json!(ids[1]));
            (client["id"], server["id"]) = (json!(ids[0]), json!(ids[1]));
            [client, server]
        };
        shop.store_settled((0..=CALLS).flat_map(call).collect())
            .await;
        let map = shop.json("/v1/services/map?$day");
        let calls = [0, 1].map(|at| map["edges"][at]["calls"].as_f64());
        assert_eq!(
            (map["share"].as_f64(), calls),
            (Some(1.0), [Some(CALLS as f64), Some(1.0)]),
            "{map}"
        );
    }
}
