//! Turns the parser's tree into a plan, and refuses what cannot be evaluated.

use std::time::{Duration, UNIX_EPOCH};

use promql_parser::parser::token::{T_GTR, T_LSS};
use promql_parser::parser::value::ValueType;
use promql_parser::parser::{
    AggregateExpr, AtModifier, BinaryExpr, Call, Expr, LabelModifier, Offset, SubqueryExpr,
    VectorMatchCardinality, VectorSelector,
};

use super::calls;
use super::prepare::Prepared;
use crate::error::{Result, invalid, unsupported};
use crate::plan::{Binary, Fold, Grouping, Join, Node, Op, Operator, Rank, Select, Set};
use crate::steps::{Reach, check_time};
use crate::{Kind, NAME, Steps};

/// The step of a subquery that names none.
const SUBQUERY_STEP_MS: i64 = 60_000;

#[derive(Debug)]
pub(crate) struct Parsed {
    pub(crate) root: Node,
    pub(crate) kind: Kind,
    /// The value of a query that is a string.
    pub(crate) string: Option<String>,
    pub(crate) pretty: String,
    pub(crate) selectors: usize,
    /// Whether a grouping or a function reads `__name__`.
    pub(crate) reads_name: bool,
}

pub(crate) fn parse(text: &str, whole: Steps, lookback_ms: i64) -> Result<Parsed> {
    let mut prepared = Prepared::default();
    let expr = prepared.read(text, whole)?;
    let mut lower = Lower {
        prepared,
        whole,
        lookback_ms,
        selectors: 0,
        reads_name: false,
    };
    let string = string(&expr).map(str::to_owned);
    let root = match string {
        Some(_) => leaf(Op::Time),
        None => lower.node(&expr)?,
    };
    let pretty = lower.prepared.pretty(&expr);
    Ok(Parsed {
        root,
        kind: match expr.value_type() {
            ValueType::Scalar => Kind::Scalar,
            ValueType::Vector => Kind::Vector,
            ValueType::Matrix => Kind::Matrix,
            ValueType::String => Kind::String,
        },
        string,
        pretty: pretty.unwrap_or_else(|| text.trim().to_owned()),
        selectors: lower.selectors,
        reads_name: lower.reads_name,
    })
}

fn string(expr: &Expr) -> Option<&str> {
    match expr {
        Expr::Paren(inner) => string(&inner.expr),
        Expr::StringLiteral(literal) => Some(&literal.val),
        _ => None,
    }
}

fn leaf(op: Op) -> Node {
    calls::node(op, Vec::new())
}

fn number(value: f64) -> Result<Node> {
    Ok(leaf(Op::Number(value)))
}

fn negate(operand: Node) -> Result<Node> {
    let args = vec![operand, number(-1.0)?];
    Ok(calls::node(calls::arithmetic(Binary::Mul), args))
}

fn ms(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

struct Lower {
    prepared: Prepared,
    whole: Steps,
    lookback_ms: i64,
    selectors: usize,
    reads_name: bool,
}

impl Lower {
    /// Visits operands and operators in the order of the text, as [`Prepared::trims`] needs.
    /// It is part of every level of the recursion, so it has no variables of its own.
    fn node(&mut self, expr: &Expr) -> Result<Node> {
        match expr {
            Expr::Paren(inner) => self.node(&inner.expr),
            Expr::NumberLiteral(literal) => number(literal.val),
            Expr::VectorSelector(selector) => self.select(selector, self.lookback_ms),
            Expr::MatrixSelector(range) => self.select(&range.vs, ms(range.range)),
            Expr::Subquery(subquery) => self.subquery(subquery),
            Expr::Unary(inner) => self.node(&inner.expr).and_then(negate),
            Expr::Binary(binary) => self.operands(binary),
            Expr::Aggregate(aggregate) => self.aggregate(aggregate),
            Expr::Call(call) => self.call(call),
            Expr::StringLiteral(_) | Expr::Extension(_) => unsupported("a string as an operand"),
        }
    }

    fn subquery(&mut self, expr: &SubqueryExpr) -> Result<Node> {
        let reach = self.reach(expr.at.as_ref(), expr.offset.as_ref(), ms(expr.range))?;
        let step_ms = expr.step.map_or(SUBQUERY_STEP_MS, ms);
        let args = vec![self.node(&expr.expr)?];
        Ok(calls::node(Op::Subquery { reach, step_ms }, args))
    }

    fn operands(&mut self, expr: &BinaryExpr) -> Result<Node> {
        let (mut args, mut is_trim) = (Vec::new(), false);
        for operand in [&expr.lhs, &expr.rhs] {
            if !args.is_empty() && matches!(expr.op.id(), T_LSS | T_GTR) {
                is_trim = self.prepared.trims.pop_front() == Some(true);
            }
            self.node(operand).map(|node| args.push(node))?;
        }
        self.binary(expr, is_trim, args)
    }

    fn select(&mut self, selector: &VectorSelector, range_ms: i64) -> Result<Node> {
        self.selectors += 1;
        Ok(leaf(Op::Select(Select {
            index: self.selectors - 1,
            matchers: self.prepared.matchers(selector)?,
            reach: self.reach(selector.at.as_ref(), selector.offset.as_ref(), range_ms)?,
        })))
    }

    fn reach(
        &self,
        at: Option<&AtModifier>,
        offset: Option<&Offset>,
        range_ms: i64,
    ) -> Result<Reach> {
        let at_ms = at.map(|at| match at {
            AtModifier::Start => self.whole.start_ms,
            AtModifier::End => self.whole.end_ms,
            AtModifier::At(time) => {
                let since = time.duration_since(UNIX_EPOCH);
                since.map_or_else(|before| -ms(before.duration()), ms)
            }
        });
        check_time("the time after @", at_ms.unwrap_or(0))?;
        let offset_ms = offset.map_or(0, |offset| match offset {
            Offset::Pos(duration) => ms(*duration),
            Offset::Neg(duration) => -ms(*duration),
        });
        Ok(Reach {
            at_ms,
            offset_ms,
            range_ms,
        })
    }

    fn grouping(&mut self, modifier: Option<&LabelModifier>, is_without: bool) -> Grouping {
        let (mut names, is_without) = match modifier {
            Some(LabelModifier::Include(names)) => (names.labels.clone(), false),
            Some(LabelModifier::Exclude(names)) => (names.labels.clone(), true),
            None => (Vec::new(), is_without),
        };
        if is_without {
            names.push(NAME.into());
        } else {
            self.reads_name |= names.iter().any(|name| name == NAME);
        }
        Grouping { names, is_without }
    }

    fn binary(&mut self, expr: &BinaryExpr, is_trim: bool, mut args: Vec<Node>) -> Result<Node> {
        let modifier = expr.modifier.clone().unwrap_or_default();
        if modifier
            .fill_values
            .lhs
            .or(modifier.fill_values.rhs)
            .is_some()
        {
            return unsupported("the modifier `fill`, `fill_left` or `fill_right`");
        }
        let is_bool = modifier.return_bool;
        let on = self.grouping(modifier.matching.as_ref(), true);
        let binary = match expr.op.to_string().as_str() {
            "and" => return Ok(calls::node(Op::Set(Set::And, on), args)),
            "unless" => return Ok(calls::node(Op::Set(Set::Unless, on), args)),
            "or" => return Ok(calls::node(Op::Set(Set::Or, on), args)),
            _ if is_trim && is_bool => return unsupported("`bool` after `</` or `>/`"),
            "<" if is_trim => Binary::KeepBelow,
            ">" if is_trim => Binary::KeepAbove,
            "+" => Binary::Add,
            "-" => Binary::Sub,
            "*" => Binary::Mul,
            "/" => Binary::Div,
            "%" => Binary::Mod,
            "^" => Binary::Pow,
            "atan2" => Binary::Atan2,
            "==" => Binary::Eq,
            "!=" => Binary::Ne,
            "<" => Binary::Lt,
            "<=" => Binary::Le,
            ">" => Binary::Gt,
            ">=" => Binary::Ge,
            other => return unsupported(&format!("the operator `{other}`")),
        };
        let operator = Operator { binary, is_bool };
        let is_scalar_left = expr.lhs.value_type() == ValueType::Scalar;
        if is_scalar_left || expr.rhs.value_type() == ValueType::Scalar {
            args.rotate_left(is_scalar_left.into());
            let op = Op::WithScalar {
                operator,
                is_scalar_left,
            };
            return Ok(calls::node(op, args));
        }
        let (copied, is_group_right) = match modifier.card {
            VectorMatchCardinality::ManyToOne(names) => (Some(names.labels), false),
            VectorMatchCardinality::OneToMany(names) => (Some(names.labels), true),
            _ => (None, false),
        };
        self.reads_name |= copied.iter().flatten().any(|name| name == NAME);
        let join = Join {
            operator,
            on,
            copied,
            is_group_right,
        };
        Ok(calls::node(Op::Join(join), args))
    }

    fn aggregate(&mut self, expr: &AggregateExpr) -> Result<Node> {
        let name = expr.op.to_string();
        let mut by = self.grouping(expr.modifier.as_ref(), false);
        let mut args = Vec::new();
        let label = expr.param.as_deref().and_then(string);
        if let Some(parameter) = expr.param.as_deref().filter(|_| name != "count_values") {
            require_type(parameter, ValueType::Scalar, &name)?;
            args.push(self.node(parameter)?);
        }
        args.insert(0, self.node(&expr.expr)?);
        let op = match name.as_str() {
            "sum" => Op::Fold(Fold::Sum, by),
            "avg" => Op::Fold(Fold::Avg, by),
            "count" => Op::Fold(Fold::Count, by),
            "group" => Op::Fold(Fold::Group, by),
            "min" => Op::Fold(Fold::Min, by),
            "max" => Op::Fold(Fold::Max, by),
            "stddev" => Op::Fold(Fold::Stddev, by),
            "stdvar" => Op::Fold(Fold::Stdvar, by),
            "topk" => Op::Rank(Rank::Top, by),
            "bottomk" => Op::Rank(Rank::Bottom, by),
            "limitk" => Op::Rank(Rank::Limit, by),
            "limit_ratio" => Op::Rank(Rank::Ratio, by),
            "quantile" => Op::Rank(Rank::Quantile, by),
            "count_values" => {
                let label = calls::label_name(label.unwrap_or(""), &name)?;
                // The value replaces the label, which therefore separates no groups.
                by.names.retain(|name| *name != label);
                by.names.extend(by.is_without.then(|| label.clone()));
                Op::CountValues(label, by)
            }
            _ => return unsupported(&format!("the aggregation `{name}`")),
        };
        Ok(calls::node(op, args))
    }

    fn call(&mut self, call: &Call) -> Result<Node> {
        let (mut args, mut strings) = (Vec::new(), Vec::new());
        for (at, arg) in call.args.args.iter().enumerate() {
            // The parser lets `ln(0)` and the like pass.
            if let Some(&expected) = call.func.arg_types.get(at) {
                require_type(arg, expected, call.func.name)?;
            }
            match string(arg) {
                Some(text) => strings.push(text.to_owned()),
                None if arg.value_type() == ValueType::Scalar => args.push(self.node(arg)?),
                None => args.insert(0, self.node(arg)?),
            }
        }
        self.reads_name |= strings.iter().any(|name| name == NAME);
        calls::plan(
            call.func.name,
            args,
            strings,
            self.whole,
            &mut self.prepared.patterns,
        )
    }
}

fn require_type(expr: &Expr, expected: ValueType, name: &str) -> Result {
    let found = expr.value_type();
    if found != expected {
        return invalid(format!("`{name}` expects a {expected} and got a {found}"));
    }
    Ok(())
}
