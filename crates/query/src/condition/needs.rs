//! The values that a condition requires of its operands.
//!
//! They are derived from `=`, `IN`, `AND` and `OR`. The condition itself is held against the event all the same.

use std::collections::{BTreeMap, BTreeSet};

use datafusion::common::ScalarValue;
use datafusion::logical_expr::expr::InList;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator};
use watershed_schema::Column;
use watershed_schema::batch::FILTERED;

/// An operand that is not there may have any value. One without values: nothing meets the condition.
type Needs<K, V> = BTreeMap<K, BTreeSet<V>>;
/// The operand and the values of a comparison, if they are known.
type Compared<'a, K, V> = dyn FnMut(&Expr, &[Expr]) -> Option<(K, BTreeSet<V>)> + 'a;

/// The values that an event must have to match.
pub(super) fn of<K: Ord, V: Ord>(
    condition: &Expr,
    compared: &mut Compared<'_, K, V>,
) -> Needs<K, V> {
    match condition {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => match op {
            Operator::And => both(of(left, compared), of(right, compared)),
            Operator::Or => either(of(left, compared), of(right, compared)),
            Operator::Eq => {
                let one = compared(left, std::slice::from_ref(right));
                Needs::from_iter(one.or_else(|| compared(right, std::slice::from_ref(left))))
            }
            _ => Needs::new(),
        },
        Expr::InList(InList {
            expr,
            list,
            negated: false,
        }) => Needs::from_iter(compared(expr, list)),
        _ => Needs::new(),
    }
}

/// The texts that one of the columns of filters is compared with. To be equal to NULL is never true.
pub(super) fn filtered(column: &Expr, values: &[Expr]) -> Option<(Column, BTreeSet<String>)> {
    let column = Column::from_name(&column.try_as_col()?.name);
    let (column, mut texts) = (
        column.filter(|one| FILTERED.contains(one))?,
        BTreeSet::new(),
    );
    for value in values {
        match value.as_literal()? {
            ScalarValue::Null => {}
            text => texts.extend(text.try_as_str()?.map(str::to_owned)),
        }
    }
    Some((column, texts))
}

fn both<K: Ord, V: Ord>(mut left: Needs<K, V>, right: Needs<K, V>) -> Needs<K, V> {
    for (operand, values) in right {
        match left.get_mut(&operand) {
            Some(known) => known.retain(|value| values.contains(value)),
            None => drop(left.insert(operand, values)),
        }
    }
    left
}

/// An operand is required only if both sides require it.
fn either<K: Ord, V: Ord>(mut left: Needs<K, V>, mut right: Needs<K, V>) -> Needs<K, V> {
    left.retain(|operand, values| {
        right
            .remove(operand)
            .map(|more| values.extend(more))
            .is_some()
    });
    left
}

#[cfg(test)]
mod tests {
    use super::super::Condition;

    fn reported(text: &str) -> Vec<String> {
        let condition = Condition::compile(text).unwrap();
        let reported =
            |(column, texts): &(watershed_schema::Column, std::collections::BTreeSet<String>)| {
                format!(
                    "{}: {}",
                    column.name(),
                    texts.iter().cloned().collect::<Vec<_>>().join(",")
                )
            };
        condition.needs().iter().map(reported).collect()
    }

    #[test]
    fn what_must_be_there_is_found() {
        assert_eq!(
            reported("event_type = 'log' AND duration_ms > 1"),
            ["event_type: log"]
        );
        assert_eq!(
            reported("'x' = event_name AND service_name IN ('b', 'a')"),
            ["event_name: x", "service_name: a,b"]
        );
        assert_eq!(
            reported("trace_id = 'a' OR trace_id = 'b'"),
            ["trace_id: a,b"]
        );
        assert_eq!(
            reported("(session_id = 'a' AND service_name = 's') OR session_id IN ('b')"),
            ["session_id: a,b"]
        );
        assert_eq!(
            reported("event_name = 'a' AND event_name = 'b'"),
            ["event_name: "],
            "nothing is both"
        );
        assert_eq!(reported("event_name IN ('a', NULL)"), ["event_name: a"]);
    }

    #[test]
    fn other_conditions_require_nothing() {
        for text in [
            "true",
            "duration_ms > 1",
            "event_name = 'a' OR duration_ms > 1",
            "event_name <> 'a'",
            "event_name NOT IN ('a')",
            "NOT (event_name = 'a')",
            "event_name LIKE 'a%'",
            "lower(event_name) = 'a'",
            "event_name = service_name",
            "event_name IN ('a', service_name)",
            "duration_ms = 1",
            "id = 'a'",
        ] {
            assert_eq!(reported(text), [""; 0], "{text}");
        }
    }
}
