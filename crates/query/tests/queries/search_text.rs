//! Random searches against a plain evaluator, in SQL and as conditions of streams.

use std::sync::Arc;

use fastrand::Rng;
use watershed_query::{Condition, Engine, ErrorKind};
use watershed_schema::{BatchBuilder, Column, EventBatch, Seq, TenantId};

use crate::support::cold::{LIMITS, SHARD};
use crate::support::hot::Hot;
use crate::support::texts;

const LEVELS: [&str; 4] = ["debug", "info", "warn", "error"];
const VALUES: [&str; 8] = ["api", "OR", "a b", "5%", "a_i", "it's", "x\"y", "c\\d"];

struct Event {
    service: Option<&'static str>,
    level: Option<usize>,
    message: String,
    duration_ms: Option<u32>,
    tags: Vec<&'static str>,
}

fn events(random: &mut Rng) -> Vec<Event> {
    let mut event = || Event {
        service: random.choice(VALUES).filter(|_| random.u8(..5) > 0),
        level: Some(random.usize(..5)).filter(|level| *level < LEVELS.len()),
        message: random.choose_multiple(VALUES, 2).join(" ").to_uppercase(),
        duration_ms: Some(500 * random.u32(..5)).filter(|ms| *ms > 0),
        tags: random.choose_multiple(VALUES, 2),
    };
    (0..60).map(|_| event()).collect()
}

fn batch(events: &[Event]) -> EventBatch {
    let mut builder = BatchBuilder::new(TenantId::default(), 1_024);
    for (n, event) in events.iter().enumerate() {
        builder.row(None, |row| {
            row.str(Column::Id, &n.to_string());
            row.str(Column::EventType, "log");
            row.str(Column::EventName, "l");
            row.str(Column::Ns, "default");
            row.int(Column::Timestamp, 0);
            if let Some(ms) = event.duration_ms {
                row.float(Column::DurationMs, ms.into());
            }
            if let Some(service) = event.service {
                row.str(Column::ServiceName, service);
            }
            if let Some(level) = event.level {
                row.str(Column::LogLevel, LEVELS[level]);
            }
            row.str(Column::LogMessage, &event.message);
            row.json(
                Column::Attributes,
                &serde_json::json!({"tags": event.tags}).to_string(),
            );
        });
    }
    builder.finish().expect("rows")
}

/// A text, the events that it matches, and how tightly it binds: 0 for `OR`, 1 for `AND`.
fn search(random: &mut Rng, events: &[Event], depth: u8) -> (String, Vec<bool>, u8) {
    let (kind, value) = (
        random.u8(..if depth == 0 { 6 } else { 14 }),
        VALUES[random.usize(..8)],
    );
    let (quoted, number) = (format!("{value:?}"), random.u8(..4));
    let mut inner = |tightness| match search(random, events, depth - 1) {
        (text, matches, own) if own < tightness => (format!("({text})"), matches),
        (text, matches, _) => (text, matches),
    };
    let term = |text, test: &dyn Fn(&Event) -> bool| (text, events.iter().map(test).collect(), 2);
    let has = |text: &str| text.to_lowercase().contains(&value.to_lowercase());
    match kind {
        0 => term(quoted, &|event| {
            has(&event.message) || event.service.is_some_and(has)
        }),
        1 => term(format!("service.name:{quoted}"), &|event| {
            event.service == Some(value)
        }),
        2 => term(
            format!("level:>={}", LEVELS[usize::from(number)].to_uppercase()),
            &|event| event.level >= Some(number.into()),
        ),
        3 => term(format!("duration_ms:<{number}s"), &|event| {
            event
                .duration_ms
                .is_some_and(|ms| ms < 1_000 * u32::from(number))
        }),
        4 => term(format!("attributes.tags:{quoted}"), &|event| {
            event.tags.contains(&value)
        }),
        5 => term("service:(a*i OR 5%)".to_owned(), &|event| {
            matches!(event.service, Some("api" | "a_i" | "5%"))
        }),
        6 | 7 => {
            let (text, matches) = inner(2);
            let not = if kind == 6 || text.starts_with('-') {
                "NOT "
            } else {
                "-"
            };
            (
                format!("{not}{text}"),
                matches.iter().map(|is| !is).collect(),
                2,
            )
        }
        _ => {
            let tightness = u8::from(kind > 10);
            let ((left, a), (right, b)) = (inner(tightness), inner(tightness));
            let join = |(a, b): (&bool, &bool)| if kind > 10 { *a && *b } else { *a || *b };
            let text = match kind {
                13 => format!("({left}) ({right})"),
                11.. => format!("{left} AND {right}"),
                _ => format!("{left} OR {right}"),
            };
            (text, a.iter().zip(&b).map(join).collect(), tightness)
        }
    }
}

fn condition(text: &str) -> String {
    format!("search({})", watershed_schema::sql::literal(text))
}

#[tokio::test(flavor = "multi_thread")]
async fn random_searches_agree_with_a_plain_evaluator() {
    let mut random = Rng::with_seed(36);
    let events = events(&mut random);
    let (batch, hot) = (Arc::new(batch(&events)), Arc::new(Hot::default()));
    hot.push(SHARD, Arc::clone(&batch));
    let engine = Engine::new(hot, None, LIMITS);
    for round in 0..150 {
        let (text, expected, _) = search(&mut random, &events, 3);
        let rows = batch.rows().map(|row| (SHARD, Seq::FIRST, row));
        let streamed =
            Condition::compile(&condition(&text)).and_then(|compiled| compiled.matches(rows));
        assert_eq!(streamed.expect(&text), expected, "{text}");
        if round % 5 == 0 {
            let sql = format!(
                "SELECT id FROM events WHERE {} ORDER BY _seq",
                condition(&text)
            );
            let found = texts(engine.sql(&TenantId::default(), &sql, None).await).await;
            let expected = (0..events.len())
                .filter(|n| expected[*n])
                .map(|n| vec![n.to_string()]);
            assert_eq!(found.expect(&text), Vec::from_iter(expected), "{text}");
        }
    }
}

#[test]
fn any_text_is_a_condition_or_an_error_with_a_position() {
    let parts = [
        "a",
        "é",
        " ",
        " ",
        "(",
        ")",
        "\"",
        "'",
        "\\",
        "-",
        ":",
        "*",
        ">",
        "=",
        "OR",
        " AND ",
        "NOT",
        "level:",
        "duration_ms:",
        "attributes.",
        "timestamp:",
        "is_crawler:",
        "replay_data:",
        "1",
        "1e999",
        "s",
        "--",
        "/*",
        "\0",
        "%",
        "$1",
    ];
    let (mut random, mut understood) = (Rng::with_seed(1), 0);
    for _ in 0..300 {
        let text: String = (0..random.usize(1..6))
            .filter_map(|_| random.choice(parts))
            .collect();
        match Condition::compile(&condition(&text)) {
            Ok(_) => understood += 1,
            Err(error) => assert!(
                error.kind() == ErrorKind::InvalidArgument
                    && error.to_string().contains("(at character "),
                "{text:?}: {error}"
            ),
        }
    }
    assert!((50..250).contains(&understood), "{understood}");
    for (text, limit) in [
        ("(".repeat(5_000), "8 levels"),
        ("a ".repeat(200), "100 terms"),
    ] {
        let refused = Condition::compile(&condition(&text)).unwrap_err();
        assert!(refused.to_string().contains(limit), "{refused}");
    }
    let deepest = format!("{}a{}", "(a OR b ".repeat(8), ")".repeat(8));
    Condition::compile(&condition(&deepest)).unwrap();
    Condition::compile(&condition(&"a ".repeat(100))).unwrap();
}
