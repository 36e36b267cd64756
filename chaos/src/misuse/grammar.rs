//! Random SQL that is valid, or nearly so, and expensive in time, memory or stack.

use fastrand::Rng;

pub(super) fn statement(random: &mut Rng) -> String {
    let (text, number, condition) = (text(random, 3), number(random, 3), condition(random));
    match random.u8(..10) {
        0 => format!("SELECT max({number}) FROM events"),
        1 => format!("SELECT {text} FROM events"),
        2 => format!("SELECT count(*) FROM events WHERE {condition}"),
        3 => format!("SELECT * FROM events ORDER BY {text}"),
        4 => format!("SELECT {number} AS k, array_agg({text}) FROM events GROUP BY 1"),
        5 => "SELECT max(a.id || b.id) FROM events a, events b".to_owned(),
        6 => chain(random, "SELECT 1", " UNION ALL "),
        7 => format!("SELECT {}", chain(random, "1", "+")),
        8 => "WITH RECURSIVE r(s) AS (SELECT 'x' UNION ALL SELECT s || s FROM r) SELECT * FROM r"
            .to_owned(),
        _ => "SELECT * FROM events".to_owned(),
    }
}

pub(super) fn condition(random: &mut Rng) -> String {
    match random.u8(..4) {
        0 => chain(random, "duration_ms = 1", " OR "),
        1 => format!("{} true", chain(random, "NOT", " ")),
        2 => format!("{} LIKE '%a%b%c%'", text(random, 2)),
        _ => format!("{} > 0", number(random, 2)),
    }
}

fn text(random: &mut Rng, depth: u8) -> String {
    let Some(depth) = depth.checked_sub(1) else {
        return ["id", "trace_id", "event_name", "'x'"][random.usize(..4)].to_owned();
    };
    let inner = text(random, depth);
    match random.u8(..7) {
        0 => format!("repeat({inner}, {})", size(random)),
        1 => format!("lpad({inner}, {})", size(random)),
        2 => format!("replace({inner}, '0', {})", text(random, depth)),
        3 => format!("regexp_replace({inner}, '.', {}, 'g')", text(random, depth)),
        4 => format!("({inner} || {inner})"),
        _ => inner,
    }
}

fn number(random: &mut Rng, depth: u8) -> String {
    let inner = text(random, depth);
    match random.u8(..5) {
        0 => format!("levenshtein({inner}, {})", text(random, depth)),
        1 => format!("array_length(range(1, {}))", size(random)),
        2 => format!("cardinality(array_repeat({inner}, {}))", size(random)),
        3 => format!("CAST({inner} AS INT)"),
        _ => format!("length({inner})"),
    }
}

/// From 2 to 2 billion.
fn size(random: &mut Rng) -> u64 {
    2 * 10_u64.pow(random.u32(..10))
}

fn chain(random: &mut Rng, term: &str, operator: &str) -> String {
    vec![term; 2 << random.u32(..15)].join(operator)
}
