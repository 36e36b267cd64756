//! Aggregates and window functions. Those of numerics and intervals are built from DataFusion's own,
//! so that they run in windows, on several nodes and from cached states.

use arrow::datatypes::DataType;
use datafusion::common::{Result, not_impl_err};
use datafusion::execution::FunctionRegistry as _;
use datafusion::logical_expr::{Expr, SortExpr, WindowFunctionDefinition, cast, lit};
use watershed_pgtypes::Type::{
    self, Bool, Float4, Float8, Int2, Int4, Int8, Interval, Numeric, Text,
};

use super::calls::engine;
use super::{Typed, Typing};
use crate::functions::{self, Internal};

const VARIANCES: [&str; 6] = [
    "variance",
    "var_samp",
    "var_pop",
    "stddev",
    "stddev_samp",
    "stddev_pop",
];
/// They return the values of their first argument.
const SELECTING: [&str; 8] = [
    "min",
    "max",
    "array_agg",
    "first_value",
    "last_value",
    "nth_value",
    "lag",
    "lead",
];

/// A call without its arguments.
struct Aggregate<'a> {
    typing: Typing<'a>,
    node: Expr,
    is_distinct: bool,
}

/// The arguments of a call, and its keys.
fn parts(node: &mut Expr) -> (Vec<Expr>, bool, Vec<&mut Expr>) {
    fn sorted(all: &mut [SortExpr]) -> impl Iterator<Item = &mut Expr> {
        all.iter_mut().map(|key| &mut key.expr)
    }
    match node {
        Expr::AggregateFunction(call) => {
            let params = &mut call.params;
            (
                std::mem::take(&mut params.args),
                params.distinct,
                sorted(&mut params.order_by).collect(),
            )
        }
        Expr::WindowFunction(call) => {
            let params = &mut call.params;
            let keys = sorted(&mut params.order_by).chain(&mut params.partition_by);
            (
                std::mem::take(&mut params.args),
                params.distinct,
                keys.collect(),
            )
        }
        _ => Default::default(),
    }
}

impl Typing<'_> {
    pub(super) fn aggregate(self, name: &str, mut node: Expr) -> Result<Expr> {
        let (arguments, is_distinct, keys) = parts(&mut node);
        for key in keys {
            *key = self.own_key(std::mem::take(key))?;
        }
        let (call, mut arguments) = (
            Aggregate {
                typing: self,
                node,
                is_distinct,
            },
            self.all_typed(arguments)?,
        );
        if matches!(name, "min" | "max") && arguments.len() == 1 {
            arguments = vec![self.text_of_path(arguments.remove(0))?];
        }
        let kind = arguments.first().map_or(Type::Unknown, |value| value.kind);
        match (name, arguments.len()) {
            ("sum" | "avg", 1) if kind.is_number() || matches!(kind, Interval | Type::Time) => {
                call.total(name == "avg", arguments.remove(0))
            }
            (_, 1) if VARIANCES.contains(&name) && kind.is_number() => {
                call.variance(name, arguments.remove(0))
            }
            ("min" | "max", 1) if matches!(kind, Float4 | Float8 | Interval) => {
                let (ordered, stored) = self.ordered(arguments.remove(0))?;
                self.of_ordered(call.of(name, ordered)?, stored, kind)
            }
            ("min" | "max", 1)
                if matches!(kind, Type::Array(Interval | Type::Json | Type::Jsonb)) =>
            {
                not_impl_err!("{name} of {}", kind.name())
            }
            ("min" | "max", 1)
                if matches!(kind, Type::Json | Type::Jsonb | Type::Array(Numeric)) =>
            {
                Ok(call.with(self.all_plain(arguments)?))
            }
            ("percentile_cont", 2) if call.is_window() => Ok(call.with(self.all_plain(arguments)?)),
            ("percentile_cont" | "percentile_disc", 2) => call.percentile(
                name == "percentile_disc",
                arguments.remove(0),
                arguments.remove(0),
            ),
            ("percentile_disc", _) => {
                not_impl_err!("percentile_disc without WITHIN GROUP (ORDER BY …)")
            }
            ("count", 1) if is_distinct => {
                Ok(call.with(vec![self.own_key(arguments.remove(0).expr)?]))
            }
            ("count" | "grouping", _) => {
                Ok(call.with(arguments.into_iter().map(|one| one.expr).collect()))
            }
            ("lag" | "lead", 3) => {
                let offset = self.plain(arguments.remove(1))?;
                let (mut values, _) = self.unified(arguments)?;
                values.insert(1, offset);
                Ok(call.with(values))
            }
            (_, 1..) if SELECTING.contains(&name) || name.starts_with("bit_") => {
                let value = self.cast(
                    arguments.remove(0),
                    if kind == Type::Unknown { Text } else { kind },
                )?;
                Ok(call.with(
                    [value]
                        .into_iter()
                        .chain(self.all_plain(arguments)?)
                        .collect(),
                ))
            }
            _ => {
                let call = call.with(self.all_plain(arguments)?);
                match name {
                    "row_number" | "rank" | "dense_rank" | "regr_count" => {
                        Ok(cast(call, DataType::Int64))
                    }
                    "ntile" => Ok(cast(call, DataType::Int32)),
                    _ => self.of_plain(call),
                }
            }
        }
    }

    /// The value in a type that DataFusion sorts as PostgreSQL sorts it, and that type.
    fn ordered(self, value: Typed) -> Result<(Expr, Type)> {
        match value.kind {
            Float4 | Float8 => Ok((
                self.part("_ordered", [(self.cast(value, Float8)?, Float8)])?,
                Int8,
            )),
            Interval => Ok((
                self.part("_ordered", [(self.cast(value, Interval)?, Interval)])?,
                Text,
            )),
            kind @ (Type::Json | Type::Jsonb | Type::Array(_) | Type::Other | Type::Unknown) => {
                not_impl_err!("a percentile of {}", kind.name())
            }
            kind => Ok((self.cast(value, kind)?, kind)),
        }
    }

    fn of_ordered(self, value: Expr, stored: Type, kind: Type) -> Result<Expr> {
        if stored == kind {
            return Ok(value);
        }
        self.cast(
            self.typed(self.part("_of_ordered", [(value, stored)])?)?,
            kind,
        )
    }
}

impl Aggregate<'_> {
    fn is_window(&self) -> bool {
        matches!(self.node, Expr::WindowFunction(_))
    }

    fn with(mut self, arguments: Vec<Expr>) -> Expr {
        match &mut self.node {
            Expr::AggregateFunction(call) => call.params.args = arguments,
            Expr::WindowFunction(call) => call.params.args = arguments,
            _ => {}
        }
        self.node
    }

    /// Another function over the same rows.
    fn of(&self, name: &str, argument: Expr) -> Result<Expr> {
        let (mut node, function) = (
            self.typing.copy(&self.node)?,
            functions::registry().udaf(name)?,
        );
        match &mut node {
            Expr::AggregateFunction(call) => call.func = function,
            Expr::WindowFunction(call) => {
                call.fun = WindowFunctionDefinition::AggregateUDF(function);
            }
            _ => {}
        }
        Ok(Self { node, ..*self }.with(vec![argument]))
    }

    /// It includes NaN and infinity, which an aggregate of a plain double skips.
    fn of_doubles(&self, name: &str, value: Typed) -> Result<Expr> {
        self.of(
            name,
            Internal::Canonical.of(self.typing.cast(value, Float8)?),
        )
    }

    fn count(&self, value: &Typed) -> Result<Expr> {
        let value = self.typing.copy(&value.expr)?;
        self.of(
            "count",
            if self.is_distinct {
                self.typing.own_key(value)?
            } else {
                value
            },
        )
    }

    fn sum(&self, value: Typed) -> Result<Typed> {
        let typing = self.typing;
        let exact = |sum| typing.cast(typing.typed(sum)?, Numeric);
        Ok(match value.kind {
            Int2 | Int4 => Typed::new(self.of("sum", typing.cast(value, Int8)?)?, Int8),
            // DataFusion has no distinct sum of decimals in a moving frame.
            Int8 if self.is_distinct && self.is_window() => {
                Typed::new(exact(self.of("sum", value.expr)?)?, Numeric)
            }
            Int8 => {
                // DataFusion takes windows for unlike if it has simplified only one of them.
                let wide = DataType::Decimal128(20, 0);
                let value = match value.constant() {
                    Some(constant) => lit(constant.cast_to(&wide)?),
                    None => cast(value.expr, wide),
                };
                Typed::new(exact(self.of("sum", value)?)?, Numeric)
            }
            Numeric => {
                let value = typing.cast(value, Numeric)?;
                let scale = self.of(
                    "max",
                    typing.part("scale", [(typing.copy(&value)?, Numeric)])?,
                )?;
                let sum = exact(self.of("sum", typing.part("_summand", [(value, Numeric)])?)?)?;
                Typed::new(
                    typing.part("round", [(sum, Numeric), (scale, Int4)])?,
                    Numeric,
                )
            }
            kind @ (Float4 | Float8) => Typed::new(
                typing.cast(Typed::new(self.of_doubles("sum", value)?, Float8), kind)?,
                kind,
            ),
            _ if self.is_distinct => {
                let value = (typing.cast(value, Interval)?, Interval);
                let seconds = typing.part("date_part", [(lit("epoch"), Text), value])?;
                let total = (self.of("sum", seconds)?, Float8);
                let second = typing.cast(Typed::new(lit("1 s"), Text), Interval)?;
                Typed::new(typing.part("*", [total, (second, Interval)])?, Interval)
            }
            _ => {
                let value = typing.cast(value, Interval)?;
                let part = |at: i32| {
                    self.of(
                        "sum",
                        typing
                            .part("_part", [(typing.copy(&value)?, Interval), (lit(at), Int4)])?,
                    )
                };
                Typed::new(
                    typing.part(
                        "_of_parts",
                        [(part(0)?, Int8), (part(1)?, Int8), (part(2)?, Int8)],
                    )?,
                    Interval,
                )
            }
        })
    }

    fn total(&self, is_mean: bool, value: Typed) -> Result<Expr> {
        match value.kind {
            _ if !is_mean => Ok(self.sum(value)?.expr),
            Float4 | Float8 => self.of_doubles("avg", value),
            _ => {
                let (count, sum) = (self.count(&value)?, self.sum(value)?);
                let kind = sum.kind.max(Numeric);
                self.typing
                    .part("/", [(self.typing.cast(sum, kind)?, kind), (count, Int8)])
            }
        }
    }

    fn variance(&self, name: &str, value: Typed) -> Result<Expr> {
        let (typing, is_sample, is_root) =
            (self.typing, !name.ends_with("pop"), name.starts_with("std"));
        if matches!(value.kind, Float4 | Float8) || self.is_distinct {
            return self.of_doubles(if name == "variance" { "var" } else { name }, value);
        }
        let numeric = || {
            Ok::<_, datafusion::error::DataFusionError>((
                typing.cast(typing.again(&value)?, Numeric)?,
                Numeric,
            ))
        };
        let squares = self.sum(Typed::new(
            typing.part("*", [numeric()?, numeric()?])?,
            Numeric,
        ))?;
        let (count, sum) = (self.count(&value)?, self.sum(value)?);
        let parts = [
            (count, Int8),
            (sum.expr, sum.kind),
            (squares.expr, Numeric),
            (lit(is_sample), Bool),
            (lit(is_root), Bool),
        ];
        typing.part("_variance", parts)
    }

    fn percentile(mut self, is_discrete: bool, value: Typed, fraction: Typed) -> Result<Expr> {
        let typing = self.typing;
        let Expr::AggregateFunction(call) = &mut self.node else {
            return not_impl_err!("a percentile in a window");
        };
        if !fraction.kind.becomes(Float8) {
            return not_impl_err!("a list of percentiles; call the function for each");
        }
        let is_descending = std::mem::take(&mut call.params.order_by)
            .first()
            .is_some_and(|key| !key.asc);
        let kind = match value.kind {
            kind if is_discrete => kind,
            Interval | Type::Time => Interval,
            _ => Float8,
        };
        let (count, fraction) = (self.count(&value)?, typing.cast(fraction, Float8)?);
        let (values, stored) = typing.ordered(Typed::new(typing.cast(value, kind)?, kind))?;
        let order = lit(if is_descending { "DESC" } else { "ASC" });
        let sorted = engine(
            "array_sort",
            vec![self.of("array_agg", values)?, order, lit("NULLS LAST")],
        )?;
        let at = |place| {
            let place = typing.part(
                place,
                [
                    (typing.copy(&fraction)?, Float8),
                    (typing.copy(&count)?, Int8),
                ],
            )?;
            typing.of_ordered(
                engine("array_element", vec![typing.copy(&sorted)?, place])?,
                stored,
                kind,
            )
        };
        if is_discrete {
            return at("_discrete");
        }
        let (below, above) = (at("_below")?, at("_above")?);
        typing.part(
            "_between",
            [
                (fraction, Float8),
                (count, Int8),
                (below, kind),
                (above, kind),
            ],
        )
    }
}
