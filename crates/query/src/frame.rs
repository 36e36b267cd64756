//! The time range and the variables in which the query of a panel or a rule runs.

use std::collections::BTreeMap;

use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer};

/// A statement in a frame sees only the events of its range, and `now()` is the end of the range.
/// Its parameters are `$from`, `$to`, `$step` and the variables.
#[derive(Clone, Debug, Default)]
pub struct Frame {
    /// Exclusive.
    pub from_us: i64,
    /// Inclusive.
    pub to_us: i64,
    /// The width of time buckets.
    pub step_ms: i64,
    /// An empty value is NULL in SQL, and selects every series in PromQL.
    pub variables: BTreeMap<String, String>,
    /// Events with these names are left out too.
    pub hidden_names: &'static [&'static str],
}

/// With one of these, a row may depend on other buckets, or on the ends of the range.
const BEYOND_BUCKET: &str = "select join over limit offset fetch top distinct rollup cube grouping \
    now today current_timestamp current_date current_time $from $to";

/// Whether each row of a statement certainly depends only on the events of its bucket of `$step`.
#[must_use]
pub fn is_by_bucket(sql: &str) -> bool {
    let tokens = Tokenizer::new(&GenericDialect, sql)
        .tokenize()
        .unwrap_or_default();
    let tokens = tokens
        .iter()
        .filter(|token| !matches!(token, Token::Whitespace(_)));
    let words = Vec::from_iter(tokens.map(|token| match token {
        Token::Word(word) => word.value.to_lowercase(),
        other => other.to_string(),
    }));
    let words = Vec::from_iter(words.iter().map(String::as_str));
    let [
        "select",
        "date_bin",
        "(",
        "$step",
        ",",
        "timestamp",
        ")",
        "," | "as",
        rest @ ..,
    ] = &words[..]
    else {
        return false;
    };
    let is_beyond = |pair: &[&str]| {
        pair != ["(", "distinct"] && BEYOND_BUCKET.split_whitespace().any(|word| word == pair[1])
    };
    !words.windows(2).any(is_beyond)
        && rest
            .windows(3)
            .any(|words| matches!(words, ["from", "events", "where" | "group"]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_statements_are_by_bucket() {
        let is = |rest: &str| {
            is_by_bucket(&format!(
                "SELECT date_bin($step, timestamp){rest} GROUP BY 1"
            ))
        };
        assert!(is(
            " AS time, count(DISTINCT actor_id) FROM events WHERE event_name = 'over'"
        ));
        for other in [
            " + INTERVAL '1 hour', count(*) FROM events",
            ", sum(count(*)) OVER (ORDER BY 1) FROM events",
            ", count(*) / (SELECT count(*) FROM events) FROM events",
            ", count(*) FROM events WHERE timestamp > now() - INTERVAL '1 hour'",
            ", count(*) FROM events, persons",
        ] {
            assert!(!is(other), "{other}");
        }
    }
}
