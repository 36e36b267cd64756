//! Operators and scalar functions.

use arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{Result, ScalarValue, not_impl_err, plan_datafusion_err, plan_err};
use datafusion::execution::FunctionRegistry as _;
use datafusion::logical_expr::{Expr, Operator, binary_expr, cast, lit, when};
use watershed_pgtypes::{Function, Type};

use super::comparisons::comparison;
use super::operands::null;
use super::{CONCAT_ARROW, SUBSCRIPT, Typed, Typing, arrays};
use crate::functions;
use crate::functions::postgres::Call;
use crate::semantics::released;

/// The functions that take any types.
const GENERIC: [&str; 6] = [
    "coalesce",
    "nullif",
    "greatest",
    "least",
    "concat",
    "concat_ws",
];

/// Whether [`Typing::call`] plans the function.
pub(in crate::postgres) fn has_function(name: &str) -> bool {
    !name.starts_with('_')
        && (Function::exists(name) || GENERIC.contains(&name) || arrays::FUNCTIONS.contains(&name))
}

/// A function of DataFusion, or one of ours.
pub(super) fn engine(name: &str, arguments: Vec<Expr>) -> Result<Expr> {
    Ok(functions::registry().udf(name)?.call(arguments))
}

fn engine_operator(name: &str) -> Option<Operator> {
    use Operator::*;
    let all = [
        Plus,
        Minus,
        Multiply,
        Divide,
        Modulo,
        StringConcat,
        BitwiseAnd,
        BitwiseOr,
        BitwiseShiftLeft,
        BitwiseShiftRight,
        LikeMatch,
        ILikeMatch,
        NotLikeMatch,
        NotILikeMatch,
    ];
    let found = all
        .into_iter()
        .find(|operator| operator.to_string() == name);
    found.or(matches!(name, "#" | "XOR").then_some(BitwiseXor))
}

/// Whether only our dialect has a value for a call that has the types of one of PostgreSQL's.
fn is_of_our_dialect(name: &str, arguments: &[Typed]) -> bool {
    let mut texts = arguments.iter().map(Typed::text);
    // Our imitations return NULL for NULL, which these two do not.
    let may_be_null = |one: &Typed| {
        one.constant().is_none_or(ScalarValue::is_null) && !matches!(one.expr, Expr::Placeholder(_))
    };
    match name {
        "string_to_array" => arguments.iter().skip(1).any(may_be_null),
        "array_to_string" => arguments.iter().skip(2).any(may_be_null),
        "encode" | "decode" => texts.nth(1).flatten() == Some("base64pad"),
        "extract" | "date_part" => texts
            .next()
            .flatten()
            .is_some_and(|unit| unit.starts_with("nanosecond")),
        "to_timestamp" if arguments.len() == 1 => texts
            .flatten()
            .any(|time| time.trim().parse::<f64>().is_err()),
        _ => name.starts_with("to_") && arguments.iter().skip(1).any(has_percent_sign),
    }
}

/// Whether a constant in a pattern has the `%` of our dialect.
fn has_percent_sign(pattern: &Typed) -> bool {
    let found = pattern.expr.exists(|part| {
        let text = part.as_literal().and_then(|value| value.try_as_str()?);
        Ok(text.is_some_and(|text| text.contains('%')))
    });
    found.unwrap_or(false)
}

impl Typing<'_> {
    pub(super) fn operator(self, name: &str, left: Typed, right: Typed) -> Result<Expr> {
        use Type::{Array, Bytea, Jsonb, Text, Unknown};
        if let Some(operator) = comparison(name) {
            return self.compare(operator, left, right);
        }
        match (name, left.kind, right.kind) {
            // PostgreSQL would apply the arrow to both.
            (CONCAT_ARROW, Jsonb, _) if !left.is_path() => {
                not_impl_err!("|| of jsonb; put brackets around the arrow after it")
            }
            (CONCAT_ARROW, ..) => self.operator("||", left, right),
            ("||" | "@>" | "<@" | "&&", Array(_), _) | ("||" | "@>" | "<@" | "&&", _, Array(_)) => {
                self.of_arrays(name, vec![left, right])
            }
            ("||", Jsonb | Unknown, Jsonb | Unknown) if left.is_path() || right.is_path() => {
                let is_other = |one: &Typed| one.kind == Jsonb && !one.is_path();
                if is_other(&left) || is_other(&right) {
                    return not_impl_err!("|| of jsonb; to join texts, write ->> or ::text");
                }
                self.operator(name, self.text_of_path(left)?, self.text_of_path(right)?)
            }
            ("||", Jsonb, Jsonb | Unknown) | ("||", Unknown, Jsonb) => {
                not_impl_err!("|| of jsonb; to join texts, write ->> or ::text")
            }
            ("||", Bytea, Bytea | Unknown) | ("||", Unknown, Bytea) => Ok(binary_expr(
                self.cast(left, Bytea)?,
                Operator::StringConcat,
                self.cast(right, Bytea)?,
            )),
            ("||", ..) => Ok(binary_expr(
                self.cast(left, Text)?,
                Operator::StringConcat,
                self.cast(right, Text)?,
            )),
            ("~" | "~*" | "!~" | "!~*", ..) => {
                let flags = lit(if name.ends_with('*') { "i" } else { "" });
                let pattern =
                    self.part("_regex", [(self.cast(right, Text)?, Text), (flags, Text)])?;
                let operator = if name.starts_with('!') {
                    Operator::RegexNotMatch
                } else {
                    Operator::RegexMatch
                };
                let text = self.cast(self.text_of_path(left)?, Text)?;
                Ok(binary_expr(text, operator, pattern))
            }
            ("->" | "->>", ..) => self.arrow(name, left, right),
            _ => self.call(name, vec![left, right]),
        }
    }

    pub(super) fn call(self, name: &str, mut arguments: Vec<Typed>) -> Result<Expr> {
        if GENERIC.contains(&name) {
            return self.generic(name, arguments);
        } else if arrays::FUNCTIONS.contains(&name) {
            return self.of_arrays(name, arguments);
        }
        if name == "array_to_string"
            && arguments.first().is_some_and(
                |all| matches!(all.kind, Type::Array(element) if *element != Type::Bool),
            )
        {
            let texts = self.cast(arguments.remove(0), Type::Text.array())?;
            arguments.insert(0, Typed::new(texts, Type::Text.array()));
        }
        let types = Vec::from_iter(arguments.iter().map(|one| one.kind));
        let function =
            Function::resolve(name, &types).filter(|_| !is_of_our_dialect(name, &arguments));
        let Some(function) = function else {
            return self.of_our_dialect(name, arguments);
        };
        let arguments = arguments
            .into_iter()
            .zip(function.arguments())
            .map(|(one, kind)| self.cast(one, *kind));
        let mut arguments = arguments.collect::<Result<Vec<_>>>()?;
        // PostgreSQL has no bins of months.
        let has_months = name == "date_bin"
            && matches!(arguments[0].as_literal(), Some(ScalarValue::IntervalMonthDayNano(Some(stride))) if stride.months != 0);
        Ok(match engine_operator(name) {
            _ if !function.is_of_engine() && !has_months => {
                Call::new(function, self.planner.zone).with(arguments)
            }
            Some(operator) => binary_expr(arguments.remove(0), operator, arguments.remove(0)),
            None => {
                let call = engine(name, arguments)?;
                self.cast(self.typed(call)?, function.result())?
            }
        })
    }

    /// A call for which PostgreSQL has no function.
    fn of_our_dialect(self, name: &str, arguments: Vec<Typed>) -> Result<Expr> {
        if arguments.iter().any(Typed::is_path) {
            let texts = arguments.into_iter().map(|one| self.text_of_path(one));
            return self.call(name, texts.collect::<Result<_>>()?);
        }
        let types = Vec::from_iter(arguments.iter().map(|one| one.kind.name())).join(", ");
        let missing = || plan_datafusion_err!("no function {name} for ({types}); add casts");
        // PostgreSQL has functions for these that we lack.
        let is_special = |one: &Typed| matches!(one.kind, Type::Bytea | Type::Json | Type::Jsonb);
        if name != "encode" && arguments.iter().any(is_special) {
            return Err(missing());
        }
        let mut arguments = self.all_plain(arguments)?;
        match (engine_operator(name), arguments.len()) {
            (Some(operator), 2) => Ok(binary_expr(
                arguments.remove(0),
                operator,
                arguments.remove(0),
            )),
            _ if name == "extract" => self.in_zone(engine("date_part", arguments)?),
            _ if name == "to_timestamp" => {
                Ok(cast(engine(name, arguments)?, Type::Timestamptz.arrow()))
            }
            _ => {
                let mut call = engine(name, arguments).map_err(|_unknown| missing())?;
                released::keep_doubles(&mut call, self.schema);
                self.in_zone(call)
            }
        }
    }

    /// Lets DataFusion's functions of calendars use the session's zone.
    fn in_zone(self, mut call: Expr) -> Result<Expr> {
        let result = self.type_of(&call);
        let (Expr::ScalarFunction(inner), Ok(result)) = (&mut call, result) else {
            return Ok(call);
        };
        if self.planner.zone == Default::default()
            || !["time_bucket", "to_char", "date_trunc", "date_part"].contains(&inner.name())
        {
            return self.of_plain(call);
        }
        let zoned = DataType::Timestamp(
            TimeUnit::Microsecond,
            Some(self.planner.zone.arrow_name().into()),
        );
        for time in &mut inner.args {
            if Type::of(&self.type_of(time)?) == Type::Timestamptz {
                *time = cast(std::mem::take(time), zoned.clone());
            }
        }
        Ok(if Type::of(&result) == Type::Timestamptz {
            cast(call, result)
        } else {
            call
        })
    }

    fn generic(self, name: &str, arguments: Vec<Typed>) -> Result<Expr> {
        let mut arguments = match (name, arguments.len()) {
            (_, 0) | ("nullif", 1 | 3..) => {
                return plan_err!("{name} does not take {} arguments", arguments.len());
            }
            _ => arguments,
        };
        if name == "nullif" {
            let (value, other) = (arguments.remove(0), arguments.remove(0));
            let kind = match value.kind.shared_with(other.kind) {
                Some(shared)
                    if value.kind == Type::Unknown
                        || value.kind <= Type::Numeric && shared >= Type::Numeric =>
                {
                    shared
                }
                Some(Type::Interval) => Type::Interval,
                _ => value.kind,
            };
            let is_equal = self.compare(Operator::Eq, self.again(&value)?, other)?;
            return when(is_equal, null(kind)?).otherwise(self.cast(value, kind)?);
        }
        if name.starts_with("concat") {
            let texts = arguments.into_iter().map(|one| match one.kind {
                Type::Bool => self.part("_sent", [(one.expr, Type::Bool)]),
                _ => self.cast(one, Type::Text),
            });
            return engine(name, texts.collect::<Result<_>>()?);
        }
        match self.unified(arguments)? {
            (all, Some(kind))
                if name != "coalesce"
                    && (kind.has_key() || matches!(kind, Type::Float4 | Type::Float8)) =>
            {
                self.extreme(
                    if name == "least" {
                        Operator::Lt
                    } else {
                        Operator::Gt
                    },
                    all,
                    kind,
                )
            }
            (all, _) => engine(name, all),
        }
    }

    /// The first of the values that no other one beats.
    fn extreme(self, beats: Operator, mut all: Vec<Expr>, kind: Type) -> Result<Expr> {
        if all.len() == 1 {
            return Ok(all.remove(0));
        }
        let later = self.extreme(beats, all.split_off(all.len() / 2), kind)?;
        let first = self.extreme(beats, all, kind)?;
        let again = |value| {
            Ok::<_, datafusion::error::DataFusionError>(Typed::new(self.copy(value)?, kind))
        };
        let is_beaten = self.compare(beats, again(&later)?, again(&first)?)?;
        when(is_beaten.or(self.copy(&first)?.is_null()), later).otherwise(first)
    }

    /// An expression that DataFusion has planned without regard to types.
    pub(super) fn planned(self, name: &str, expr: Expr) -> Result<Expr> {
        match expr {
            Expr::AggregateFunction(_) | Expr::WindowFunction(_) => self.aggregate(name, expr),
            Expr::ScalarFunction(call) if name == SUBSCRIPT => self.subscript(call),
            Expr::ScalarFunction(_) | Expr::Cast(_) | Expr::TryCast(_) => {
                let plain = |part| Ok(Transformed::yes(self.plain(self.typed(part)?)?));
                self.in_zone(expr.map_children(plain)?.data)
            }
            other => self.condition(other),
        }
    }
}
