//! Analytics and persons from the packs of settled files have the results of the events, and decode none.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use fastrand::Rng;
use serde_json::{Value, json};
use watershed_lake::storage::Files;
use watershed_query::{Engine, Limits, Optimization, WorkAhead};
use watershed_reports::{Analytics as _, time};
use watershed_schema::{BatchBuilder, Column, DAY_US, Placeholders, TenantId};

use super::{END_US, HOUR_US, LIMITS, SHARD, Shop, TRACES, disk_cache, open_with, reader};
use crate::scans::answers::count_decoded;
use crate::support::cluster::cluster;
use crate::support::spill_settings;

const NAMES: [&str; 4] = ["a", "b", "c", "identify"];
/// An event whose number is higher by this is a day older.
const DAY_EARLIER: i64 = 3_000 * TRACES;

fn add(batch: &mut BatchBuilder, tenant: &str, n: i64) {
    add_among(batch, tenant, n, 300);
}

/// Also on some days of five earlier weeks, whose links and traits are merged.
fn add_weeks(batch: &mut BatchBuilder, tenant: &str, n: i64) {
    add(batch, tenant, n);
    if n < TRACES {
        let days = [1, 2, 9, 20, 21, 33, 34][usize::try_from(n % 7).expect("small")];
        add(batch, tenant, n + days * DAY_EARLIER);
    }
}

/// Both tenants have the same anonymous ids, with other users. Some spans have the name of a step.
fn add_among(batch: &mut BatchBuilder, tenant: &str, n: i64, devices: u16) {
    let mut random = Rng::with_seed(n.cast_unsigned() * 8 + tenant.len() as u64);
    for part in 0..3 {
        let mut pick = |all: &[&'static str]| *random.choice(all).expect("not empty");
        let kind = pick(&["track", "track", "track", "page", "trace"]);
        let name = match kind {
            "trace" => pick(&["c", "query"]),
            _ => pick(&[
                "a", "a", "a", "b", "b", "c", "identify", "identify", "alias",
            ]),
        };
        let (plan, place) = (pick(&["free", "pro", "pro"]), pick(&["live", "test"]));
        let traits = pick(&[
            r#"{"plan":"free"}"#,
            r#"{"plan":"pro","Seats":2}"#,
            r#"{"plan":null}"#,
            "{}",
            "7",
        ]);
        let agent = pick(&["Mozilla/5.0 Firefox/140.0", "Googlebot/2.1"]);
        let (user, device) = (random.u8(..30), random.u16(..devices));
        batch.row(None, |row| {
            row.str(Column::Id, &format!("{n} {part}"));
            row.str(Column::Ns, tenant);
            row.str(Column::EventType, kind);
            row.str(Column::EventName, name);
            let at_us = n % (3 * TRACES) * HOUR_US / TRACES + part / 2;
            row.int(Column::Timestamp, at_us - n / DAY_EARLIER * DAY_US);
            row.str(Column::ResourceNs, place);
            row.str(Column::HttpUserAgent, agent);
            row.json(Column::Properties, &json!({ "plan": plan }).to_string());
            match random.u8(..12) {
                0 => row.str(Column::ActorId, "guest"),
                1..4 => row.str(Column::ActorId, &format!("{tenant}-user-{user}.")),
                _ => {}
            }
            match random.u8(..12) {
                0 => row.str(Column::AnonymousId, "null"),
                1 => {}
                _ => row.str(Column::AnonymousId, &format!("d{device}")),
            }
            match name {
                "identify" if device % 3 == 0 => {
                    let own =
                        json!({ "plan": plan, "email": format!("{device}@{tenant}"), "n": n });
                    row.json(Column::Traits, &own.to_string());
                }
                "identify" => row.json(Column::Traits, traits),
                "alias" => row.json(
                    Column::Data,
                    &json!({ "previousId": format!("d{}", device + 1) }).to_string(),
                ),
                _ => {}
            }
        });
    }
}

async fn ask(engine: &Engine, kind: &str, request: &Value) -> Value {
    macro_rules! reply {
        ($($report:ident)*) => {
            match kind {
                $(stringify!($report) => {
                    let own = serde_json::from_value(request.clone()).expect("valid");
                    let reply = engine.$report(&TenantId::default(), &own, END_US).await;
                    json!(reply.unwrap_or_else(|error| panic!("{request}: {error}")))
                })*
                _ => json!(reader(engine).select::<Value>(request.as_str().expect("SQL")).await.expect("valid")),
            }
        };
    }
    reply!(track funnel cohort sessions paths)
}

const FILTERS: [&str; 9] = [
    "true",
    "resource_ns = 'live'",
    "NOT is_crawler",
    "event_type = 'page'",
    "properties.plan = 'pro'",
    "person.plan = 'pro'",
    "person.plan IS NULL AND resource_ns = 'test'",
    "person.plan = properties.plan",
    "timestamp > '1970-01-01T00:50:00Z'",
];

fn question(random: &mut Rng, kind: &str) -> Value {
    let mut filters = || Vec::from_iter(random.bool().then(|| random.choice(FILTERS)));
    let filters = [(); 4].map(|()| filters());
    let steps = [0, 1, 2].map(|at| {
        let name = if random.u8(..4) == 0 {
            Some("*")
        } else {
            random.choice(NAMES)
        };
        json!({ "event": name, "filters": filters[at] })
    });
    let by = random.choice(["", "", "event_name", "person.plan", "properties.plan"]);
    let mut request = match kind {
        "track" => {
            json!({ "event": steps[0]["event"], "aggregate": "unique", "every": "hour", "by": by })
        }
        "funnel" => json!({
            "steps": steps, "within": "50m", "by": by, "follow": random.bool(),
            "mode": random.choice(["ordered", "ordered", "strict_order"]),
        }),
        "cohort" => {
            json!({ "anchor": steps[0], "activity": steps[1], "periods": 2, "granularity": "day", "by": by })
        }
        "sessions" => json!({ "gap": "5m", "by": by, "every": random.choice(["", "hour"]) }),
        _ => json!({ "event": steps[0], "gap": random.choice(["10m", "2h"]) }),
    };
    request["filters"] = json!(filters[3]);
    request["from"] = time(random.i64(..HOUR_US).max(0)).into();
    request["to"] = time(random.i64(2 * HOUR_US..END_US)).into();
    request["actor"] = json!(random.choice(["person", "person", "person", "anonymous_id"]));
    request
}

const STATEMENTS: [&str; 7] = [
    "SELECT traits.seats, count(traits) AS n FROM persons p WHERE p.traits.plan = 'pro' GROUP BY 1 ORDER BY 1",
    "SELECT json_get(c, 'plan') AS plan, count(c) AS n FROM persons p(a, b, c, d, e, f, g) GROUP BY 1 ORDER BY 1",
    "SELECT person_id, traits, events FROM persons WHERE is_identified ORDER BY 1",
    "SELECT count(*) AS n FROM persons WHERE NOT is_identified",
    "SELECT * EXCEPT (anonymous_ids), array_sort(anonymous_ids) AS ids FROM persons ORDER BY 1",
    "SELECT traits.plan, count(*) AS n FROM persons WHERE is_identified GROUP BY 1 ORDER BY 1",
    "SELECT person.plan, person.seats, count(*) AS n FROM events GROUP BY 1, 2 ORDER BY 1, 2",
];

/// Statements that only tell persons apart.
const NUMBERED: [&str; 6] = [
    "SELECT time_bucket('hour', timestamp, 'Asia/Kolkata') AS hour, count(DISTINCT person_id) AS n FROM events
     WHERE is_product_event AND timestamp > '1970-01-01T00:50:00Z' GROUP BY 1 ORDER BY 1",
    "SELECT resource_ns, event_name, count(DISTINCT person_id) AS n, count(person_id) AS known, count(*) AS all_of FROM events
     WHERE event_type IN ('page', 'track') AND NOT is_crawler AND timestamp < '1970-01-01T02:00:00Z' GROUP BY 1, 2 ORDER BY 1, 2",
    "SELECT reached, count(*) AS n FROM (
       SELECT window_funnel('50m', timestamp, _shard, _seq, event_name = 'a', event_name = 'b') AS reached
       FROM events WHERE event_name IN ('a', 'b') GROUP BY person_id) GROUP BY 1 ORDER BY 1",
    "SELECT r['cohort'] AS cohort, count(*) AS n, count(CASE WHEN r['active'][1] THEN 1 END) AS active FROM (
       SELECT cohort_retention('day 2', timestamp, event_name = 'a', event_name = 'b') AS r
       FROM events WHERE is_product_event AND person_id IS NOT NULL GROUP BY person_id) GROUP BY 1 ORDER BY 1",
    "SELECT n, is_known, count(*) AS persons FROM (SELECT n, who IS NOT NULL AS is_known FROM (
       SELECT e.person_id AS who, count(*) AS n FROM events e WHERE e.event_type = 'page' GROUP BY 1 HAVING count(*) > 1))
     GROUP BY 1, 2 ORDER BY 1, 2",
    "SELECT 'a' AS name, count(DISTINCT person_id) AS n FROM events WHERE event_name = 'a'
     UNION ALL SELECT 'b', count(DISTINCT person_id) FROM events WHERE event_name = 'b' AND resource_ns = 'live' ORDER BY 1",
];

/// Statements that a number would change, or that need more than product events.
const NAMED: [&str; 9] = [
    "SELECT person_id, count(*) AS n FROM events WHERE is_product_event GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 5",
    "SELECT count(*) AS n FROM events WHERE is_product_event GROUP BY person_id ORDER BY person_id LIMIT 5",
    "SELECT min(person_id) AS least, count(DISTINCT person_id) AS n FROM events WHERE is_product_event",
    "SELECT count(DISTINCT left(person_id, 2)) AS n FROM events WHERE is_product_event",
    "SELECT count(DISTINCT person_id) AS n, count(actor_id) AS users FROM events WHERE is_product_event",
    "SELECT count(DISTINCT person_id) AS n FROM events WHERE is_product_event AND person_id LIKE 'd1%'",
    "SELECT count(DISTINCT person_id) AS n FROM events WHERE event_name IN ('a', 'c')",
    "SELECT count(*) AS n FROM (SELECT DISTINCT person_id FROM events WHERE event_name = 'a') a
     JOIN (SELECT DISTINCT person_id FROM events WHERE event_name = 'b') b USING (person_id)",
    "SELECT count(DISTINCT person_id) AS n FROM (
       SELECT person_id FROM events WHERE event_name = 'a' UNION ALL SELECT person_id FROM events WHERE event_name = 'b')",
];

fn statements() -> impl Iterator<Item = (&'static str, Value)> {
    let all = STATEMENTS.into_iter().chain(NUMBERED).chain(NAMED);
    all.map(|sql| ("sql", json!(sql)))
}

/// The same funnel and count in SQL, which uses no timeline.
async fn compare_with_sql(engine: &Engine, general: &Engine) {
    let steps = ["a", "b", "c"].map(|name| json!({ "event": name }));
    let funnel = ask(
        engine,
        "funnel",
        &json!({ "steps": steps, "within": "50m" }),
    )
    .await;
    let sql = "SELECT count(*) FILTER (WHERE n = 3) AS last, count(*) FILTER (WHERE n > 0) AS first FROM (
        SELECT window_funnel('50m', timestamp, _shard, _seq, event_name = 'a', event_name = 'b', event_name = 'c') AS n
        FROM events WHERE person_id IS NOT NULL GROUP BY person_id)";
    let (expected, found) = (
        ask(general, "sql", &json!(sql)).await,
        &funnel["groups"][0]["steps"],
    );
    assert_eq!(
        [&found[0]["actors"], &found[2]["actors"]],
        [&expected[0]["first"], &expected[0]["last"]]
    );
    assert!(expected[0]["last"].as_u64() > Some(10));
    let unique = ask(
        engine,
        "track",
        &json!({ "event": "*", "aggregate": "unique" }),
    )
    .await;
    let sql = json!("SELECT count(DISTINCT person_id) AS n FROM events WHERE is_product_event");
    assert_eq!(
        unique["points"][0]["value"].as_f64(),
        ask(general, "sql", &sql).await[0]["n"].as_f64()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn packs_agree_with_the_events_also_after_late_ones_an_erasure_and_damage() {
    let mut shop = Shop::of(add_weeks).await;
    let mut random = Rng::with_seed(watershed_test_support::seed(1));
    let has = |shop: &Shop, user: &str| shop.states().iter().any(|state| state.contains(user));
    shop.prepare(END_US).await;
    for change in ["none", "late", "erasure", "damage"] {
        if change == "late" {
            let mut batch = BatchBuilder::new(TenantId::default(), 0);
            (1_000..1_200).for_each(|n| add(&mut batch, "default", n));
            shop.hot
                .push(SHARD, Arc::new(batch.finish().expect("valid")));
        } else if change == "erasure" {
            shop.hot
                .archive(&shop.cold.lake, &[(SHARD, shop.hot.tail(SHARD))])
                .await;
            assert!(has(&shop, "default-user-7."));
            shop.erase("default-user-7.").await;
            assert!(!has(&shop, "default-user-7.") && has(&shop, "default-user-8."));
        } else if change == "damage" {
            let states = shop
                .cold
                .dir
                .path()
                .join("states")
                .read_dir()
                .expect("lists");
            for path in states.flatten().map(|file| file.path()).step_by(2) {
                let mut bytes = std::fs::read(&path).expect("reads");
                let used = bytes
                    .iter()
                    .rposition(|byte| *byte != 0)
                    .expect("not empty");
                bytes[random.usize(..=used)] ^= 1;
                std::fs::write(path, bytes).expect("writes");
            }
        }
        let (engine, general) = (
            shop.restart().await,
            shop.restart().await.without(Optimization::ALL),
        );
        compare_with_sql(&engine, &general).await;
        let kinds = ["track", "funnel", "cohort", "sessions", "paths"].repeat(4);
        let requests = kinds
            .into_iter()
            .map(|kind| (kind, question(&mut random, kind)));
        for (kind, request) in Vec::from_iter(requests.chain(statements())) {
            let found = ask(&engine, kind, &request).await;
            assert_eq!(
                found,
                ask(&general, kind, &request).await,
                "{change}: {request}"
            );
            assert!(!found.to_string().contains("other-"));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn results_are_the_same_on_three_nodes() {
    let mut shop = Shop::of(add).await;
    shop.prepare(END_US).await;
    let (engine, mut random) = (shop.restart().await, Rng::with_seed(2));
    let nodes = cluster(&shop.restart().await);
    let kinds = ["track", "funnel", "cohort", "sessions", "paths"].repeat(2);
    let requests = kinds
        .into_iter()
        .map(|kind| (kind, question(&mut random, kind)));
    for (kind, request) in Vec::from_iter(requests.chain(statements())) {
        let expected = ask(&engine, kind, &request).await;
        assert_eq!(ask(&nodes[0], kind, &request).await, expected, "{request}");
    }
    let counts = nodes[0].distribution_counts();
    assert!(counts.coordinated > 0 && counts.failed == 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn links_and_timelines_may_exceed_the_memory() {
    const MEMORY_BYTES: usize = 600_000;
    let mut shop = Shop::of(|batch, tenant, n| {
        (0..12).for_each(|more| add_among(batch, tenant, n + more * 3 * TRACES, 20_000));
    })
    .await;
    shop.prepare_packs().await;
    let engine = shop.restart().await;
    // Each takes at least 29 bytes, and a query holds a quarter of its memory of them at a time.
    let links =
        "SELECT count(DISTINCT anonymous_id) AS n FROM events WHERE actor_id LIKE 'default%'";
    let links = ask(&engine, "sql", &json!(links)).await[0]["n"].as_u64();
    assert!(links > Some(MEMORY_BYTES as u64 / 4 / 29), "{links:?}");
    let limits = Limits {
        memory_bytes: MEMORY_BYTES,
        ..LIMITS
    };
    let tight = Engine::new(
        Arc::clone(&shop.hot) as _,
        Some(Arc::new(shop.cold.lake.clone())),
        limits,
    );
    let tight = (tight.with_persons(Placeholders::default(), 1)).with_spilling(spill_settings());
    let (any, b) = (json!({ "event": "*" }), json!({ "event": "b" }));
    for (kind, request) in [
        (
            "track",
            json!({ "event": "*", "aggregate": "unique", "every": "hour" }),
        ),
        (
            "cohort",
            json!({ "anchor": b, "activity": any, "periods": 2, "by": "person.plan" }),
        ),
        ("paths", json!({ "event": b, "depth": 1 })),
    ] {
        let (expected, before) = (
            ask(&engine, kind, &request).await,
            tight.spill_usage().written_bytes,
        );
        assert_eq!(ask(&tight, kind, &request).await, expected, "{request}");
        assert!(tight.spill_usage().written_bytes > before, "{request}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sessions_and_paths_hold_one_period_at_a_time() {
    let mut shop = Shop::of(|batch, tenant, n| {
        (0..24).for_each(|more| add_among(batch, tenant, n + more * 3 * TRACES, 6_000));
    })
    .await;
    shop.prepare_packs().await;
    let engine = shop.restart().await;
    let general = shop.restart().await.without(Optimization::ALL);
    let limits = Limits {
        memory_bytes: 2_000_000,
        ..LIMITS
    };
    let tight = Engine::new(
        Arc::clone(&shop.hot) as _,
        Some(Arc::new(shop.cold.lake.clone())),
        limits,
    );
    let tight = tight.with_spilling(spill_settings());
    let b = json!({ "event": "b" });
    for (kind, mut request) in [
        ("sessions", json!({})),
        ("sessions", json!({ "every": "hour", "by": "event_name" })),
        ("paths", json!({ "event": b, "direction": "before" })),
    ] {
        request["gap"] = "10m".into();
        let (found, before) = (
            ask(&engine, kind, &request).await,
            tight.spill_usage().written_bytes,
        );
        assert_eq!(ask(&tight, kind, &request).await, found, "{request}");
        assert_eq!(tight.spill_usage().written_bytes, before, "{request}");
        // A condition on the person makes it one period.
        request["filters"] = json!(["person.absent IS NULL"]);
        assert_eq!(ask(&general, kind, &request).await, found, "{request}");
        ask(&tight, kind, &request).await;
        assert!(tight.spill_usage().written_bytes > before, "{request}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn packs_are_prepared_only_for_the_newest_events_that_fit() {
    let mut shop = Shop::of(add).await;
    let mut disk = disk_cache(&shop.cold.dir.path().join("states"));
    // Each hour has 1 440 product events, and this is shared by a hundred tenants.
    disk.bytes_max = 2 * 100 * 54 * 2_000;
    let files = Files::default().with_state_folder(disk, 1);
    shop.cold.lake = open_with(&shop.cold.dir, files).await;
    let engine = Engine::new(
        Arc::clone(&shop.hot) as _,
        Some(Arc::new(shop.cold.lake.clone())),
        LIMITS,
    );
    let others = (1..100).map(|n| TenantId::new(&format!("t{n}")).expect("a tenant"));
    let tenants = Vec::from_iter([TenantId::default()].into_iter().chain(others));
    let mut work = WorkAhead::new(&engine, Duration::ZERO);
    while !work
        .for_views(&tenants, &[], END_US)
        .await
        .expect("prepares")
    {}
    let decoded = count_decoded();
    for (hour, is_prepared) in [(2, true), (0, false)] {
        let request = json!({ "actor": "person", "from": time(hour * HOUR_US) });
        // The first reads the links.
        ask(&engine, "sessions", &json!({ "from": time(END_US) })).await;
        decoded.store(0, Relaxed);
        ask(&engine, "sessions", &request).await;
        assert_eq!(decoded.load(Relaxed) == 0, is_prepared, "{hour}");
    }
}

/// Ten times as many events before the last hour, and of other names and types.
fn add_more(batch: &mut BatchBuilder, tenant: &str, n: i64) {
    add(batch, tenant, n);
    for more in (1..10).filter(|_| n < 2 * TRACES) {
        add(batch, tenant, n + more * 3 * TRACES);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_start_no_settled_row_is_decoded_whatever_the_history() {
    let decoded = count_decoded();
    let (a, b) = (json!({ "event": "a" }), json!({ "event": "b" }));
    let live = "search('env:live') AND NOT is_crawler";
    let requests = [
        (
            "track",
            json!({ "event": "*", "aggregate": "unique", "from": time(2 * HOUR_US + 7) }),
        ),
        (
            "track",
            json!({ "aggregate": "unique", "filters": ["search('is_product_event:true')"] }),
        ),
        (
            "funnel",
            json!({ "steps": [a, b], "within": "1h", "by": "person.plan", "filters": [live] }),
        ),
        (
            "cohort",
            json!({ "anchor": a, "activity": { "event": "*" }, "periods": 2 }),
        ),
        ("sessions", json!({ "to": time(HOUR_US + 7) })),
        ("paths", json!({ "event": b })),
    ];
    for events in [add, add_more] {
        let mut shop = Shop::of(events).await;
        shop.prepare_packs().await;
        for (kind, request) in requests
            .iter()
            .chain(&NUMBERED.map(|sql| ("sql", json!(sql))))
        {
            for (off, decodes) in [(&[][..], false), (&[Optimization::CachedStates], true)] {
                let engine = shop.restart().await.without(off);
                decoded.store(0, Relaxed);
                ask(&engine, kind, request).await;
                assert_eq!(decoded.load(Relaxed) > 0, decodes, "{request}");
            }
        }
    }
}
