//! Corrects or refuses the calls of which DataFusion ignores a part.
//!
//! `to_char` of a constant uses the format of the first row (apache/datafusion#25700), and
//! `regexp_instr` finds a group only in the first match (#24991). Most aggregates of several
//! arguments ignore `DISTINCT`.

use datafusion::common::{Result, plan_err};
use datafusion::logical_expr::{Expr, lit};

use crate::functions::Internal;
use crate::plans::replace;

const WITHOUT_DISTINCT: [&str; 4] = ["corr", "covar", "regr_", "approx_percentile"];

pub(crate) fn correct(expr: &mut Expr) -> Result<()> {
    match expr {
        Expr::ScalarFunction(call) => match (call.func.name(), &mut call.args[..]) {
            ("to_char", [time, format]) if !time.any_column_refs() => {
                if let Some(column) = format.column_refs().into_iter().min() {
                    let column = Expr::Column(column.clone());
                    replace(time, |time| Internal::PerRow.call(vec![time, column]));
                }
                Ok(())
            }
            ("regexp_instr", [_, _, _, nth, _, group])
                if *nth != lit(1_i64) && *group != lit(0_i64) =>
            {
                plan_err!(
                    "regexp_instr finds a group only in the first match; \
                     pass the position of a later match as the start, and 1 as its number"
                )
            }
            _ => Ok(()),
        },
        // The planner also makes this of `array_agg(DISTINCT …)[n]`.
        Expr::AggregateFunction(call)
            if call.params.distinct
                && call.func.name() == "nth_value"
                && ![lit(1_i64), lit(-1_i64)]
                    .iter()
                    .any(|end| call.params.args.get(1) == Some(end)) =>
        {
            plan_err!(
                "nth_value and a subscript do not take DISTINCT; \
                 write array_element(array_agg(DISTINCT x ORDER BY x), n)"
            )
        }
        Expr::AggregateFunction(call) if call.params.distinct => check_distinct(call.func.name()),
        Expr::WindowFunction(call)
            if call.params.args.is_empty() && call.fun.name().ends_with("_value") =>
        {
            plan_err!("{} needs an argument", call.fun.name())
        }
        Expr::WindowFunction(call) if call.params.distinct => check_distinct(call.fun.name()),
        _ => Ok(()),
    }
}

fn check_distinct(name: &str) -> Result<()> {
    if WITHOUT_DISTINCT.iter().any(|start| name.starts_with(start)) {
        return plan_err!("{name} does not take DISTINCT; apply it to a SELECT DISTINCT in FROM");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::{expect_refusal, expect_wrong_rows};

    #[tokio::test]
    async fn first_format_applies_to_all_rows() {
        let sql = "SELECT to_char(DATE '2024-02-03', f) FROM (VALUES ('%Y'), ('%m')) v(f)";
        expect_wrong_rows(sql, "02 2024").await;
    }

    #[tokio::test]
    async fn group_is_of_the_first_match() {
        expect_refusal("SELECT regexp_instr('ab ab', 'a(b)', 1, 2, '', 1)", "5").await;
    }

    #[tokio::test]
    async fn distinct_is_ignored() {
        expect_refusal("SELECT regr_count(DISTINCT id / 9, id / 8) FROM t", "1").await;
    }
}
