//! A user's name wins over each computed column, also beside one that the statement needs.

use std::sync::Arc;

use watershed_query::Engine;
use watershed_schema::{BatchBuilder, COMPUTED, Column, TenantId};

use crate::support::cold::{LIMITS, SHARD};
use crate::support::hot::Hot;
use crate::support::texts;

/// `NAME` is the user's, and `OTHER` is a condition on a computed column that all events meet.
const OWN: [(&str, &str); 6] = [
    (
        "SELECT actor_id AS NAME, count(*) FROM events WHERE OTHER GROUP BY NAME",
        "ann 2",
    ),
    (
        "SELECT actor_id AS NAME, count(*) FROM events WHERE OTHER GROUP BY NAME, actor_id",
        "ann 2",
    ),
    (
        "SELECT count(*) = 2 AS NAME FROM events WHERE OTHER HAVING NAME",
        "true",
    ),
    (
        "SELECT max(NAME) FROM (SELECT *, id AS NAME FROM events WHERE OTHER)",
        "b",
    ),
    (
        "SELECT max(NAME) FROM events, (VALUES (7)) AS t (NAME) WHERE OTHER",
        "7",
    ),
    (
        "SELECT NAME FROM events JOIN (SELECT person_id AS actor_id, events AS NAME FROM persons) AS p USING (actor_id) WHERE OTHER LIMIT 1",
        "2",
    ),
];
/// One depends on its row, and one on other events. The third is in a path that is too long for the
/// planner to name it.
const OTHERS: [(&str, &str); 3] = [
    ("is_product_event", "is_product_event"),
    ("group", "\"group\".plan IS NULL"),
    ("person", "person.a.b.c.d IS NULL"),
];
/// `NAME` is the computed column.
const COMPUTED_AT: [&str; 4] = [
    "SELECT count(*) FROM (SELECT NAME FROM events WHERE OTHER)",
    "SELECT count(*) FROM events AS e WHERE OTHER AND (e.NAME IS NULL OR e.NAME = NAME)",
    "SELECT count(*) FROM (SELECT id FROM events WHERE OTHER ORDER BY NAME LIMIT 5)",
    "SELECT sum(n) FROM (SELECT count(*) AS n FROM events WHERE OTHER GROUP BY NAME)",
];

fn engine() -> Engine {
    let mut events = BatchBuilder::new(TenantId::default(), 0);
    for id in ["a", "b"] {
        events.row(None, |event| {
            event.str(Column::Id, id);
            event.str(Column::Ns, "default");
            event.str(Column::EventType, "page");
            event.str(Column::EventName, "view");
            event.int(Column::Timestamp, 1_760_000_000_000_000);
            event.str(Column::ActorId, "ann");
            event.str(Column::HttpPath, &format!("/{id}"));
        });
    }
    let hot = Arc::new(Hot::default());
    hot.push(SHARD, Arc::new(events.finish().expect("valid events")));
    Engine::new(hot, None, LIMITS)
}

#[tokio::test(flavor = "multi_thread")]
async fn alias_wins_over_each_computed_column() {
    let engine = engine();
    let mut others = OTHERS.iter().cycle();
    for (column, read) in COMPUTED.iter().zip(COMPUTED_AT.iter().cycle()) {
        for (form, expected) in OWN.into_iter().chain([(*read, "2")]) {
            let (_, test) = others.find(|(other, _)| *other != column.name).unwrap();
            let name = format!("\"{}\"", column.name);
            // There `person_id` is a column of `persons` and of `events`.
            if column.name == "person_id" && form.contains("persons") {
                continue;
            }
            let sql = form.replace("NAME", &name).replace("OTHER", test);
            let rows = texts(engine.sql(&TenantId::default(), &sql, None).await).await;
            let rows = rows.unwrap_or_else(|error| panic!("{sql}: {error}"));
            let rows = Vec::from_iter(rows.iter().map(|row| row.join(" ")));
            assert_eq!(rows, [expected], "{sql}");
        }
    }
}
