//! The types of expressions, and the casts between them.

use arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{
    Column, Result, ScalarValue, internal_datafusion_err, not_impl_err, plan_err,
};
use datafusion::functions::string::expr_fn::replace;
use datafusion::logical_expr::expr::Placeholder;
use datafusion::logical_expr::{ColumnarValue, Expr, ExprSchemable as _, cast, lit};
use watershed_pgtypes::{Function, Type};

use super::Typing;
use crate::functions::postgres::Call;

/// An expression and its type in PostgreSQL.
pub(in crate::postgres) struct Typed {
    pub(in crate::postgres) expr: Expr,
    pub(in crate::postgres) kind: Type,
    arrow: DataType,
}

impl Typed {
    /// For an expression that has the usual Arrow type.
    pub(super) fn new(expr: Expr, kind: Type) -> Self {
        Self {
            expr,
            kind,
            arrow: kind.arrow(),
        }
    }

    pub(super) fn constant(&self) -> Option<&ScalarValue> {
        self.expr.as_literal()
    }

    pub(super) fn text(&self) -> Option<&str> {
        self.constant()?.try_as_str()?
    }

    pub(super) fn with(&self, expr: Expr) -> Self {
        Self {
            expr,
            kind: self.kind,
            arrow: self.arrow.clone(),
        }
    }
}

pub(super) fn null(kind: Type) -> Result<Expr> {
    Ok(lit(ScalarValue::try_from(kind.arrow())?))
}

impl Typing<'_> {
    /// A name in several tables is that of the first: DataFusion resolves it so later if it is a
    /// column of `USING`, and otherwise refuses it.
    pub(super) fn type_of(self, expr: &Expr) -> Result<DataType> {
        expr.get_type(self.schema).or_else(|_ambiguous| {
            let qualified = expr.clone().transform_up(|mut part| {
                if let Expr::Column(column @ Column { relation: None, .. }) = &mut part
                    && let [first, ..] =
                        &self.schema.columns_with_unqualified_name(&column.name)[..]
                {
                    column.clone_from(first);
                }
                Ok(Transformed::yes(part))
            });
            qualified?.data.get_type(self.schema)
        })
    }

    /// An interval as a number, as a difference of times is over HTTP.
    fn microseconds(self, interval: Expr) -> Result<Typed> {
        use Type::{Int4, Interval, Numeric, Text};
        let seconds = self.part("extract", [(lit("epoch"), Text), (interval, Interval)])?;
        let scaled = self.part("*", [(seconds, Numeric), (lit(1_000_000), Int4)])?;
        Ok(Typed::new(scaled, Numeric))
    }

    pub(in crate::postgres) fn typed(self, expr: Expr) -> Result<Typed> {
        let (expr, is_written) = match expr {
            Expr::Cast(own)
                if own
                    .expr
                    .as_literal()
                    .is_some_and(|value| value.data_type() == *own.field.data_type()) =>
            {
                (*own.expr, false)
            }
            other => (other, true),
        };
        let arrow = self.type_of(&expr)?;
        Ok(match &expr {
            Expr::Literal(ScalarValue::Int64(Some(whole)), _)
                if is_written && let Ok(small) = i32::try_from(*whole) =>
            {
                Typed::new(lit(small), Type::Int4)
            }
            Expr::Literal(ScalarValue::Utf8(_), _) if is_written => Typed {
                expr,
                kind: Type::Unknown,
                arrow,
            },
            _ => Typed {
                expr,
                kind: Type::of(&arrow),
                arrow,
            },
        })
    }

    pub(super) fn all_typed(self, all: impl IntoIterator<Item = Expr>) -> Result<Vec<Typed>> {
        all.into_iter().map(|expr| self.typed(expr)).collect()
    }

    pub(super) fn again(self, value: &Typed) -> Result<Typed> {
        Ok(value.with(self.copy(&value.expr)?))
    }

    /// An expression in the Arrow type that represents its type.
    pub(super) fn value(self, expr: Expr) -> Result<Expr> {
        let typed = self.typed(expr)?;
        let kind = typed.kind;
        self.cast(
            typed,
            if kind == Type::Unknown {
                Type::Text
            } else {
                kind
            },
        )
    }

    /// A call whose result is needed while planning if its arguments are constants.
    pub(super) fn folded(self, function: Function, arguments: Vec<Expr>) -> Result<Expr> {
        let call = Call::new(function, self.planner.zone);
        let constants = arguments
            .iter()
            .map(|one| one.as_literal().cloned().map(ColumnarValue::Scalar));
        match constants
            .collect::<Option<Vec<_>>>()
            .map(|constants| call.compute(&constants))
            .transpose()?
        {
            Some(ColumnarValue::Scalar(value)) => Ok(lit(value)),
            _ => Ok(call.with(arguments)),
        }
    }

    /// Calls a function that exists for these types.
    pub(in crate::postgres) fn part<const N: usize>(
        self,
        name: &str,
        arguments: [(Expr, Type); N],
    ) -> Result<Expr> {
        let function = Function::resolve(name, &arguments.each_ref().map(|(_, kind)| *kind));
        let function = function
            .ok_or_else(|| internal_datafusion_err!("no function {name} for these types"))?;
        let arguments = arguments.into_iter().zip(function.arguments());
        let arguments =
            arguments.map(|((expr, kind), wanted)| self.cast(Typed::new(expr, kind), *wanted));
        self.folded(function, arguments.collect::<Result<_>>()?)
    }

    pub(in crate::postgres) fn cast(self, value: Typed, to: Type) -> Result<Expr> {
        use Type::{Array, Bool, Float8, Numeric, Other, Text, Unknown};
        if value.is_path() && (Bool..=Type::Interval).contains(&to) {
            let text = self.text_of_path(value)?;
            return match to.is_integer() {
                true => self.cast(Typed::new(self.cast(text, Numeric)?, Numeric), to),
                false => self.cast(text, to),
            };
        }
        let Typed {
            expr,
            kind: from,
            arrow,
        } = value;
        let is_exact = |from: Type, to: Type| {
            from.is_integer() && (to.is_integer() && from < to || to == Float8)
        };
        match (from, to, expr) {
            (_, Other | Unknown | Array(Unknown), expr) => Ok(expr),
            (Unknown, _, Expr::Placeholder(place)) => {
                let field = arrow::datatypes::Field::new("", to.arrow(), true);
                Ok(Expr::Placeholder(Placeholder::new_with_field(
                    place.id,
                    Some(field.into()),
                )))
            }
            (_, _, Expr::Literal(value, _)) if value.is_null() => null(to),
            (Unknown, _, text @ Expr::Literal(..)) => self.cast(Typed::new(text, Text), to),
            (Text, Text, expr) => Ok(expr),
            (_, _, expr) if arrow == to.arrow() => Ok(expr),
            (Array(element), Text, expr) if *element != Unknown => {
                let texts = self.cast(
                    Typed {
                        expr,
                        kind: from,
                        arrow,
                    },
                    Text.array(),
                )?;
                let mut text = self.part("_array_text", [(texts, Text.array())])?;
                for word in ["true", "false"].into_iter().filter(|_| *element == Bool) {
                    text = replace(text, lit(word), lit(&word[..1]));
                }
                Ok(text)
            }
            (Text, Array(_), expr) => self.cast(
                Typed::new(self.part("_array", [(expr, Text)])?, Text.array()),
                to,
            ),
            (_, _, expr)
                if let Some(function) = Function::cast(from, to)
                    && (expr.as_literal().is_some() || !is_exact(from, to)) =>
            {
                self.folded(function, vec![expr])
            }
            (Unknown | Array(Unknown), _, expr) => engine_cast(expr, to),
            (_, _, expr) if from == to || is_exact(from, to) => engine_cast(expr, to),
            // PostgreSQL has no such cast, and our dialect may.
            (Type::Interval, _, expr) if to.is_number() => self.cast(self.microseconds(expr)?, to),
            (_, Numeric, expr) => {
                self.cast(Typed::new(cast(expr, DataType::Float64), Float8), Numeric)
            }
            (_, Type::Json | Type::Jsonb, _) | (Type::Json | Type::Jsonb, ..) => {
                plan_err!("no cast from {} to {}", from.name(), to.name())
            }
            (_, Type::Timestamp | Type::Timestamptz, expr) if from.is_number() => {
                let seconds = self.cast(
                    Typed {
                        expr,
                        kind: from,
                        arrow,
                    },
                    Float8,
                )?;
                Ok(cast(
                    self.part("to_timestamp", [(seconds, Float8)])?,
                    to.arrow(),
                ))
            }
            (_, _, expr) => Ok(cast(
                self.plain(Typed {
                    expr,
                    kind: from,
                    arrow,
                })?,
                to.arrow(),
            )),
        }
    }

    /// An operand for DataFusion's own operators and functions, as it would be over HTTP.
    pub(super) fn plain(self, value: Typed) -> Result<Expr> {
        let value = self.text_of_path(value)?;
        let to = match value.kind {
            Type::Int2 | Type::Int4 if value.constant().is_some() => Type::Int8,
            Type::Numeric if value.arrow == DataType::UInt64 => return Ok(value.expr),
            Type::Numeric => Type::Float8,
            Type::Json | Type::Jsonb => Type::Text,
            Type::Array(Type::Numeric) => Type::Float8.array(),
            Type::Array(Type::Json | Type::Jsonb) => Type::Text.array(),
            _ => return Ok(value.expr),
        };
        self.cast(value, to)
    }

    pub(super) fn all_plain(self, all: Vec<Typed>) -> Result<Vec<Expr>> {
        all.into_iter().map(|value| self.plain(value)).collect()
    }

    /// The result of such a function, which must not look like one of our three special types.
    pub(super) fn of_plain(self, expr: Expr) -> Result<Expr> {
        Ok(match self.type_of(&expr) {
            Ok(DataType::LargeUtf8) => cast(expr, DataType::Utf8),
            Ok(DataType::LargeBinary | DataType::BinaryView) => cast(expr, DataType::Binary),
            _ => expr,
        })
    }

    /// The value in a form that the engine compares, sorts and groups as PostgreSQL does its type.
    pub(in crate::postgres) fn key(self, value: Typed, kind: Type) -> Result<Expr> {
        let expr = self.cast(value, kind)?;
        match kind {
            Type::Json => self.plain(Typed::new(expr, kind)),
            Type::Array(element) if element.has_key() => {
                not_impl_err!("comparing values of the type {}", kind.name())
            }
            _ if kind.has_key() => self.part("_key", [(expr, kind)]),
            _ => Ok(expr),
        }
    }

    /// The same for an expression by itself. Constants and plain types stay as they are.
    pub(in crate::postgres) fn own_key(self, expr: Expr) -> Result<Expr> {
        match Type::of(&self.type_of(&expr)?) {
            kind if kind.has_key() => self.key(self.typed(expr)?, kind),
            _ => Ok(expr),
        }
    }

    /// Casts all to their common type, if they have one, and otherwise leaves that to DataFusion.
    pub(super) fn unified(self, all: Vec<Typed>) -> Result<(Vec<Expr>, Option<Type>)> {
        let all = self.beside_each_other(all)?;
        let Some(common) = Type::common(all.iter().map(|value| value.kind)) else {
            return Ok((self.all_plain(all)?, None));
        };
        let common = if common == Type::Unknown {
            Type::Text
        } else {
            common
        };
        let all = all.into_iter().map(|value| self.cast(value, common));
        Ok((all.collect::<Result<_>>()?, Some(common)))
    }
}

fn engine_cast(expr: Expr, to: Type) -> Result<Expr> {
    Ok(match expr.as_literal() {
        Some(value) => lit(value.cast_to(&to.arrow())?),
        None => cast(expr, to.arrow()),
    })
}
