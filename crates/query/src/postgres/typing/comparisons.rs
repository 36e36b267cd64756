//! Comparisons, `IN`, `CASE`, `LIKE` and subqueries.

use std::sync::Arc;

use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::logical_expr::{
    Case, Expr, LogicalPlan, Operator, Projection, Subquery, binary_expr, lit,
};
use watershed_pgtypes::{Numeric, Type};

use super::{Typed, Typing, paths};
use crate::postgres::unions;

pub(super) fn comparison(name: &str) -> Option<Operator> {
    use Operator::{Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq};
    match name {
        "<>" => Some(NotEq),
        "<=>" => Some(IsNotDistinctFrom),
        _ => [Eq, Lt, LtEq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom]
            .into_iter()
            .find(|operator| operator.to_string() == name),
    }
}

impl Typing<'_> {
    pub(super) fn compare(self, operator: Operator, left: Typed, right: Typed) -> Result<Expr> {
        let left = self.beside(left, &right)?;
        let right = self.beside(right, &left)?;
        if matches!(operator, Operator::Eq | Operator::NotEq) {
            let is_negated = operator == Operator::NotEq;
            if left.is_path() && right.text().is_some() {
                return self.is_in(left, vec![right], is_negated);
            } else if right.is_path() && left.text().is_some() {
                return self.is_in(right, vec![left], is_negated);
            }
        }
        let left = self.whole_beside(left, right.kind)?;
        let right = self.whole_beside(right, left.kind)?;
        let shared = left.kind.shared_with(right.kind);
        Ok(binary_expr(
            self.compared(left, shared)?,
            operator,
            self.compared(right, shared)?,
        ))
    }

    /// A whole numeric is compared with integers as one of them, which is fast and prunes.
    fn whole_beside(self, value: Typed, other: Type) -> Result<Typed> {
        if value.kind != Type::Numeric || !other.is_integer() || value.constant().is_none() {
            return Ok(value);
        }
        let numeric = self.cast(value, Type::Numeric)?;
        Ok(match numeric.as_literal() {
            Some(ScalarValue::LargeBinary(Some(bytes)))
                if let Some(whole) = Numeric::decode(bytes).and_then(|it| it.exact::<i64>(0)) =>
            {
                Typed::new(lit(whole), Type::Int8)
            }
            _ => Typed::new(numeric, Type::Numeric),
        })
    }

    /// An operand in the type that all share. Without one, it is compared as over HTTP.
    fn compared(self, value: Typed, shared: Option<Type>) -> Result<Expr> {
        match shared.filter(|kind| *kind != Type::Numeric.array()) {
            Some(kind) => self.key(value, kind),
            None => self.plain(value),
        }
    }

    /// The first is compared with each of the others.
    fn all_compared(self, all: Vec<Typed>) -> Result<Vec<Expr>> {
        let common = Type::common(all[1..].iter().map(|one| one.kind));
        let shared = match common.map(|common| (common, all[0].kind)) {
            Some((common, own)) if all.len() > 2 && common.max(own) == Type::Float4 => {
                Some(Type::Float4)
            }
            other => other.and_then(|(common, own)| own.shared_with(common)),
        };
        all.into_iter()
            .map(|value| self.compared(value, shared))
            .collect()
    }

    pub(super) fn is_in(
        self,
        mut value: Typed,
        list: Vec<Typed>,
        is_negated: bool,
    ) -> Result<Expr> {
        // PostgreSQL compares several constants as reals, and other numbers as doubles.
        let is_exact = |one: &Typed| one.kind.is_integer() || one.kind == Type::Numeric;
        if value.kind == Type::Float4
            && list.iter().any(is_exact)
            && (list.len() == 1 || list.iter().any(|one| one.expr.any_column_refs()))
        {
            value = Typed::new(self.cast(value, Type::Float8)?, Type::Float8);
        }
        let value = list
            .iter()
            .try_fold(value, |value, one| self.beside(value, one))?;
        let mut all = self.beside_each_other([value].into_iter().chain(list).collect())?;
        if all[0].is_path() {
            all.extend(paths::strings_of(&all[1..]));
        }
        let mut all = self.all_compared(all)?;
        Ok(all.remove(0).in_list(all, is_negated))
    }

    pub(super) fn condition(self, expr: Expr) -> Result<Expr> {
        match expr {
            Expr::InList(test) => self.is_in(
                self.typed(*test.expr)?,
                self.all_typed(test.list)?,
                test.negated,
            ),
            Expr::Between(range) => {
                let value = self.typed(*range.expr)?;
                let low =
                    self.compare(Operator::GtEq, self.again(&value)?, self.typed(*range.low)?)?;
                let both =
                    low.and(self.compare(Operator::LtEq, value, self.typed(*range.high)?)?);
                Ok(if range.negated { !both } else { both })
            }
            Expr::Like(mut like) => {
                let (text, pattern) = (self.typed(*like.expr)?, self.typed(*like.pattern)?);
                let escapes = pattern
                    .text()
                    .map_or(0, |text| text.len() - text.trim_end_matches('\\').len());
                if escapes % 2 == 1 {
                    return plan_err!("the pattern of LIKE must not end with a backslash");
                }
                (like.expr, like.pattern) = (
                    Box::new(self.cast(self.text_of_path(text)?, Type::Text)?),
                    Box::new(self.cast(pattern, Type::Text)?),
                );
                Ok(Expr::Like(like))
            }
            Expr::Case(case) => self.case(case),
            Expr::ScalarSubquery(query) => Ok(Expr::ScalarSubquery(self.subquery(query)?)),
            Expr::InSubquery(mut test) => {
                (*test.expr, test.subquery) =
                    self.with_subquery(std::mem::take(&mut test.expr), test.subquery)?;
                Ok(Expr::InSubquery(test))
            }
            Expr::SetComparison(mut test) => {
                (*test.expr, test.subquery) =
                    self.with_subquery(std::mem::take(&mut test.expr), test.subquery)?;
                Ok(Expr::SetComparison(test))
            }
            other => Ok(other),
        }
    }

    fn case(self, case: Case) -> Result<Expr> {
        let (tests, results): (Vec<_>, Vec<_>) = case
            .when_then_expr
            .into_iter()
            .map(|(test, result)| (*test, *result))
            .unzip();
        let (mut results, _) = self.unified(
            self.all_typed(results.into_iter().chain(case.else_expr.map(|last| *last)))?,
        )?;
        let last = (results.len() > tests.len())
            .then(|| results.pop())
            .flatten();
        let tests = self.all_typed(tests)?.into_iter();
        let tests = match case.expr {
            Some(value) => {
                let value = self.typed(*value)?;
                tests
                    .map(|test| self.compare(Operator::Eq, self.again(&value)?, test))
                    .collect::<Result<Vec<_>>>()?
            }
            None => tests
                .map(|test| self.cast(test, Type::Bool))
                .collect::<Result<_>>()?,
        };
        let branches = tests
            .into_iter()
            .map(Box::new)
            .zip(results.into_iter().map(Box::new));
        Ok(Expr::Case(Case::new(
            None,
            branches.collect(),
            last.map(Box::new),
        )))
    }

    fn subquery(self, query: Subquery) -> Result<Subquery> {
        let plan = unions::unify(self.planner, Arc::unwrap_or_clone(query.subquery))?;
        Ok(Subquery {
            subquery: Arc::new(plan),
            ..query
        })
    }

    /// Both sides of a comparison with the rows of a subquery.
    fn with_subquery(self, value: Expr, query: Subquery) -> Result<(Expr, Subquery)> {
        let (value, query) = (self.typed(value)?, self.subquery(query)?);
        let [column] = &query.subquery.schema().columns()[..] else {
            return Ok((value.expr, query));
        };
        let (inner, column) = (
            self.planner.at(query.subquery.schema()),
            Expr::Column(column.clone()),
        );
        let own = inner.typed(column.clone())?;
        let value = self.beside(value, &own)?;
        let shared = value.kind.shared_with(own.kind);
        let (value, own) = (self.compared(value, shared)?, inner.compared(own, shared)?);
        if own == column {
            return Ok((value, query));
        }
        let plan = LogicalPlan::Projection(Projection::try_new(
            vec![own.alias("_compared")],
            query.subquery,
        )?);
        Ok((
            value,
            Subquery {
                subquery: Arc::new(plan),
                ..query
            },
        ))
    }
}
