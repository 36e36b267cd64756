//! A `WHERE` condition over one event: compiled once, evaluated on rows as they arrive.

mod needs;
mod operand;
mod set;

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{AsArray as _, BooleanArray, RecordBatch};
use arrow::datatypes::{DataType, Field, SchemaBuilder};
use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::common::{DFSchema, plan_err};
use datafusion::error::DataFusionError;
use datafusion::logical_expr::{
    Case, EmptyRelation, Expr, ExprSchemable as _, Filter, LogicalPlan, Operator,
};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::prelude::SessionContext;
use watershed_memory::Reservation;
use watershed_schema::arrow::{ColumnsBuilder, data_type, schema_of};
use watershed_schema::{COMPUTED, Column, Computed, Row, Seq, ShardId};

use crate::QueryError;
use crate::functions::Internal;
use crate::limits::{batch_size, expansion};
use crate::runtime::{Scope, check_cancelled};
use crate::semantics::ids;
use crate::sql::guard;
use crate::{computed, session};
pub use operand::Operand;
pub use set::Conditions;

/// Longest text of a condition, bytes.
const TEXT_BYTES_MAX: usize = 8 << 10;
/// The most terms of a condition that is cheap.
const CHEAP_TERMS_MAX: usize = 64;
/// An estimate of the memory of a compiled expression, for each byte of its text.
pub(crate) const COMPILED_BYTES: usize = 64;

/// A compiled condition.
#[derive(Clone, Debug)]
pub struct Condition {
    columns: Vec<Column>,
    expression: Arc<dyn PhysicalExpr>,
    needs: Vec<(Column, BTreeSet<String>)>,
    operands: Vec<Operand>,
    is_cheap: bool,
    is_volatile: bool,
    batch_rows: usize,
    _memory: Arc<Reservation>,
}

impl Condition {
    /// Compiles `duration_ms > 100 AND http_status_code >= 500`.
    ///
    /// # Errors
    /// [`QueryError::InvalidSql`] with the line and column of what is wrong: no SQL, a column that does not exist, something
    /// that is neither true nor false, or that asks for more than one event (aggregates, subqueries).
    pub fn compile(text: &str) -> Result<Self, QueryError> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(invalid(format!(
                "the condition has {} bytes, limit {TEXT_BYTES_MAX}",
                text.len()
            )));
        }
        let context = session::for_streams().map_err(QueryError::internal)?;
        let expression = of_one_event(text, &context)?;
        // A short search can become a long condition.
        let memory = Scope::current()
            .reserve(COMPILED_BYTES * text.len().max(expression.to_string().len() / 4))
            .map_err(|error| located(&error))?;
        let columns: Vec<_> = Column::ALL
            .iter()
            .copied()
            .filter(|column| names(&expression, *column))
            .collect();
        let compile = || {
            let with_ids = expression.clone().transform_up(|mut part| {
                ids::add_spellings(&mut part);
                Ok(Transformed::yes(part))
            })?;
            let schema = Arc::new(DFSchema::try_from(schema_of(&columns))?);
            let rows = LogicalPlan::EmptyRelation(EmptyRelation {
                produce_one_row: false,
                schema: Arc::clone(&schema),
            });
            let filter = LogicalPlan::Filter(Filter::try_new(expression, Arc::new(rows))?);
            expansion::expanded_nodes(&filter)?;
            let state = context.state();
            let filter =
                state
                    .analyzer()
                    .execute_and_check(filter, state.config_options(), |_, _| {})?;
            let is_cheap = is_cheap(&with_ids.data)?;
            let analyzed = filter.expressions().remove(0);
            let operands = Operand::all(&analyzed, &schema, &state)?;
            let checked = analyzed.transform_up(|part| match part {
                Expr::Column(_) if !is_cheap => Ok(Transformed::yes(Internal::Counted.of(part))),
                _ => coalesce_as_case(part),
            })?;
            Ok(Self {
                columns,
                expression: state.create_physical_expr(checked.data, &schema)?,
                needs: Vec::from_iter(needs::of(&with_ids.data, &mut needs::filtered)),
                operands,
                is_volatile: with_ids.data.is_volatile(),
                is_cheap,
                batch_rows: batch_size::of(&filter)?.min(batch_size::WIDE_ROWS),
                _memory: Arc::new(memory),
            })
        };
        let condition = compile().map_err(|error| QueryError::in_text(&error, text))?;
        // An expression that cannot be evaluated row by row fails here, not in the middle of a stream.
        condition.evaluate(&RecordBatch::new_empty(schema_of(&condition.columns)))?;
        Ok(condition)
    }

    /// Columns that must have one of these values for an event to match, as an index over many
    /// conditions needs them. An empty set matches no event.
    #[must_use]
    pub fn needs(&self) -> &[(Column, BTreeSet<String>)] {
        &self.needs
    }

    /// The same for other columns and for JSON paths.
    #[must_use]
    pub fn operands(&self) -> &[Operand] {
        &self.operands
    }

    /// Whether it may give another result for the same event.
    #[must_use]
    pub fn is_volatile(&self) -> bool {
        self.is_volatile
    }

    /// Whether it is a few comparisons, which take less time than a change of threads. Others, and
    /// [`Condition::compile`], belong in [`crate::Engine::run_stream_step`].
    #[must_use]
    pub fn is_cheap(&self) -> bool {
        self.is_cheap
    }

    /// Which of these events meet it; one that makes it neither true nor false does not.
    ///
    /// # Errors
    /// [`QueryError::InvalidSql`] when it cannot be computed for one of them, as a division by zero.
    pub fn matches<'a>(
        &self,
        rows: impl IntoIterator<Item = (ShardId, Seq, Row<'a>)>,
    ) -> Result<Vec<bool>, QueryError> {
        let (mut rows, mut matches) = (rows.into_iter().peekable(), Vec::new());
        while rows.peek().is_some() {
            let batch = next_batch(&self.columns, rows.by_ref().take(self.batch_rows))?;
            matches.extend(self.evaluate(&batch)?.iter().map(|one| one == Some(true)));
        }
        Ok(matches)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<BooleanArray, QueryError> {
        let value = self
            .expression
            .evaluate(batch)
            .map_err(|error| located(&error))?;
        let array = value
            .into_array(batch.num_rows())
            .map_err(|error| located(&error))?;
        Ok(array.as_boolean().clone())
    }
}

/// Plans a client's text as an expression over one row of `schema`.
///
/// # Errors
/// As [`Condition::compile`].
pub(crate) fn planned(
    text: &str,
    session: &SessionContext,
    schema: &DFSchema,
) -> Result<Expr, QueryError> {
    let parsed = guard::condition(text).map_err(without_statements)?;
    let expression = session
        .state()
        .create_logical_expr_from_sql_expr(parsed, schema)
        .map_err(|error| QueryError::in_text(&error, text))?;
    if folds(&expression).map_err(|error| located(&error))? {
        return Err(invalid(
            "an aggregate inside a condition is not allowed".to_owned(),
        ));
    }
    match expression
        .get_type(schema)
        .map_err(|error| QueryError::in_text(&error, text))?
    {
        DataType::Boolean => Ok(expression),
        kind => Err(invalid(format!("{text:?} is {kind}, not true or false"))),
    }
}

/// Plans a condition over the stored columns and those that are computed from them.
fn of_one_event(text: &str, session: &SessionContext) -> Result<Expr, QueryError> {
    let computed = |column: &Computed| Field::new(column.name, data_type(column.kind), true);
    let mut fields = SchemaBuilder::from(schema_of(Column::ALL).fields());
    fields.extend(COMPUTED.iter().map(computed));
    let schema = DFSchema::try_from(fields.finish()).map_err(QueryError::internal)?;
    let needs = computed::Needs::of(text);
    let substituted = planned(text, session, &schema)?.transform_up(|part| {
        let name = part.try_as_col().map(|column| column.name());
        let Some(name) = name.filter(|name| computed::NAMES.contains(name)) else {
            return Ok(crate::fingerprint::in_call(part, &needs.fingerprints));
        };
        match computed::row::value(name, &needs)? {
            Some(value) => Ok(Transformed::yes(value)),
            None => plan_err!("a stream cannot use {name}, which depends on other events; use actor_id or anonymous_id"),
        }
    });
    Ok(substituted.map_err(|error| located(&error))?.data)
}

/// DataFusion computes `coalesce` only after its optimizer has done this, which conditions do not run.
fn coalesce_as_case(part: Expr) -> datafusion::error::Result<Transformed<Expr>> {
    Ok(match part {
        Expr::ScalarFunction(call) if matches!(call.name(), "coalesce" | "nvl") => {
            let mut values = call.args.into_iter().map(Box::new);
            let last = values.next_back();
            let branch = |value: Box<Expr>| (Box::new(Expr::IsNotNull(value.clone())), value);
            let branches = Vec::from_iter(values.map(branch));
            Transformed::yes(match last {
                Some(only) if branches.is_empty() => *only,
                last => Expr::Case(Case::new(None, branches, last)),
            })
        }
        other => Transformed::no(other),
    })
}

/// Whether it needs more than one row.
fn folds(expression: &Expr) -> datafusion::error::Result<bool> {
    expression.exists(|part| {
        Ok(matches!(
            part,
            Expr::AggregateFunction(_) | Expr::WindowFunction(_)
        ))
    })
}

fn is_cheap(expression: &Expr) -> datafusion::error::Result<bool> {
    use Operator::{And, Eq, Gt, GtEq, Lt, LtEq, NotEq, Or};
    let mut terms = 0;
    expression.apply(|part| {
        terms += match part {
            Expr::BinaryExpr(binary)
                if matches!(binary.op, And | Or | Eq | NotEq | Lt | LtEq | Gt | GtEq) =>
            {
                1
            }
            Expr::Column(_)
            | Expr::Literal(..)
            | Expr::InList(_)
            | Expr::Not(_)
            | Expr::IsNull(_)
            | Expr::IsNotNull(_) => 1,
            _ => CHEAP_TERMS_MAX + 1,
        };
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(terms <= CHEAP_TERMS_MAX)
}

/// Turns the next events of a stream into columns, unless the stream is cancelled.
pub(crate) fn next_batch<'a>(
    columns: &[Column],
    rows: impl Iterator<Item = (ShardId, Seq, Row<'a>)>,
) -> Result<RecordBatch, QueryError> {
    check_cancelled().map_err(QueryError::internal)?;
    let mut builder = ColumnsBuilder::new(columns);
    builder
        .extend(rows)
        .map_err(|error| QueryError::Internal(format!("row in the log: {error}")))?;
    Ok(builder.finish())
}

fn names(expression: &Expr, column: Column) -> bool {
    expression
        .column_refs()
        .iter()
        .any(|named| named.name == column.name())
}

/// A condition is no statement: which of those are allowed does not help.
pub(crate) fn without_statements(error: QueryError) -> QueryError {
    match error {
        QueryError::Refused { what } => invalid(format!("{what} is not allowed")),
        other => other,
    }
}

fn invalid(message: String) -> QueryError {
    QueryError::InvalidSql { message }
}

/// The same with its place, where DataFusion knows it.
pub(crate) fn located(error: &DataFusionError) -> QueryError {
    QueryError::in_text(error, "")
}

#[cfg(test)]
mod tests {
    use watershed_schema::{BatchBuilder, EventBatch, TenantId};

    use super::*;

    fn batch() -> EventBatch {
        let mut builder = BatchBuilder::new(TenantId::default(), 1_024);
        for n in 0..4 {
            builder.row(None, |row| {
                row.str(Column::Id, &n.to_string());
                row.str(Column::EventType, "log");
                row.str(Column::EventName, if n % 2 == 0 { "even" } else { "odd" });
                row.int(Column::Timestamp, 1_700_000_000_000_000 + n);
                if n == 3 {
                    row.json(Column::Properties, r#"{"plan":"pro"}"#);
                }
                if n > 0 {
                    row.float(Column::DurationMs, n as f64);
                }
            });
        }
        builder.finish().unwrap()
    }

    fn matching(text: &str) -> Vec<usize> {
        let batch = batch();
        let rows = batch
            .rows()
            .zip(1..)
            .map(|(row, seq)| (ShardId(0), Seq(seq), row));
        let truth = Condition::compile(text).unwrap().matches(rows).unwrap();
        truth
            .iter()
            .enumerate()
            .filter(|(_, is)| **is)
            .map(|(index, _)| index)
            .collect()
    }

    #[test]
    fn what_is_true_matches() {
        assert_eq!(matching("event_name = 'even'"), [0, 2]);
        assert_eq!(
            matching("duration_ms > 1"),
            [2, 3],
            "nothing is not more than one"
        );
        assert_eq!(
            matching("duration_ms IS NULL OR event_name LIKE 'o%'"),
            [0, 1, 3]
        );
        assert_eq!(matching("_seq = 2"), [1]);
        assert_eq!(
            matching("timestamp >= TIMESTAMP '2023-11-14T22:13:20.000003Z'"),
            [3]
        );
        assert_eq!(
            matching("json_get(properties, 'plan') = 'pro'"),
            [3],
            "functions of ours are there, too"
        );
        assert_eq!(matching("true"), [0, 1, 2, 3]);
        assert_eq!(
            matching("coalesce(duration_ms, 3) = nvl(NULL, coalesce(3))"),
            [0, 3]
        );
    }

    #[test]
    fn every_column_of_one_event_can_be_used() {
        for name in computed::NAMES {
            if computed::row::value(name, &computed::Needs::default())
                .unwrap()
                .is_some()
            {
                assert_eq!(
                    matching(&format!("{name} IS NULL OR {name} IS NOT NULL")).len(),
                    4
                );
            }
        }
    }

    #[test]
    fn errors_have_a_position() {
        for (text, reply) in [
            ("duration_ms >", "Line: 1, Column: 14"),
            ("id = 'a' AND )", "Line: 1, Column: 14"),
            ("nothing > 1", "Line: 1, Column: 1"),
            ("event_name = 'a' AND colour = 1", "Line: 1, Column: 22"),
            ("duration_ms", "true or false"),
            ("count(*) > 1", "aggregat"),
            ("id IN (SELECT id FROM events)", ""),
            ("EXISTS (SELECT 1)", ""),
            ("a; DROP TABLE events", ""),
            ("", ""),
        ] {
            let refused = Condition::compile(text).map(drop).unwrap_err();
            assert!(
                matches!(refused, QueryError::InvalidSql { .. }),
                "{text}: {refused:?}"
            );
            assert!(
                refused
                    .to_string()
                    .to_lowercase()
                    .contains(&reply.to_lowercase()),
                "{text}: {refused}"
            );
        }
        let long = format!("id = '{}'", "x".repeat(TEXT_BYTES_MAX));
        assert!(
            Condition::compile(&long)
                .unwrap_err()
                .to_string()
                .contains("limit 8192")
        );
    }
}
