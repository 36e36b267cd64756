//! Arrays with one dimension. DataFusion's functions differ for NULL, and for positions below 1.

use arrow::array::Array as _;
use arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue, not_impl_err};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Expr, Operator, binary_expr, cast, lit, when};
use watershed_pgtypes::Type;

use super::calls::engine;
use super::comparisons::comparison;
use super::operands::null;
use super::{Typed, Typing};
use crate::plans::balanced;

pub(super) const FUNCTIONS: [&str; 12] = [
    "array",
    "array_length",
    "cardinality",
    "array_append",
    "array_prepend",
    "array_cat",
    "array_position",
    "array_positions",
    "array_remove",
    "array_replace",
    "array_dims",
    "array_ndims",
];

fn element(kind: Type) -> Type {
    match kind {
        Type::Array(element) => *element,
        other => other,
    }
}

/// The elements of a constant that is not NULL.
fn constants(array: &Expr) -> Option<Vec<ScalarValue>> {
    let Some(ScalarValue::List(list)) = array.as_literal().filter(|value| !value.is_null()) else {
        return None;
    };
    let values = list.value(0);
    (0..values.len())
        .map(|at| ScalarValue::try_from_array(&values, at).ok())
        .collect()
}

fn length(array: Expr) -> Result<Expr> {
    Ok(cast(engine("array_length", vec![array])?, DataType::Int32))
}

impl Typing<'_> {
    pub(super) fn of_arrays(self, name: &str, arguments: Vec<Typed>) -> Result<Expr> {
        let is_nested = |one: &Typed| {
            one.kind == Type::Other || name == "array" && matches!(one.kind, Type::Array(_))
        };
        match name {
            "array" if arguments.iter().any(is_nested) || arguments.is_empty() => {
                engine("make_array", self.all_plain(arguments)?)
            }
            _ if arguments.iter().any(is_nested)
                || matches!(name, "array_dims" | "array_ndims") =>
            {
                self.as_over_http(name, arguments)
            }
            "array" => {
                let (all, kind) = self.unified(arguments)?;
                let constants = all
                    .iter()
                    .map(|one| one.as_literal().cloned())
                    .collect::<Option<Vec<_>>>();
                match constants.zip(kind) {
                    Some((all, kind)) => Ok(lit(ScalarValue::List(
                        ScalarValue::new_list_nullable(&all, &kind.arrow()),
                    ))),
                    None => engine("make_array", all),
                }
            }
            "cardinality" | "array_length" => {
                let mut arguments = arguments.into_iter();
                let count = length(arguments.next().map(|array| array.expr).unwrap_or_default())?;
                let Some(dimension) = arguments.next() else {
                    return Ok(count);
                };
                let is_first = self.cast(dimension, Type::Int4)?.eq(lit(1));
                when(is_first, engine("nullif", vec![count, lit(0)])?).end()
            }
            _ => self.of_elements(name, arguments),
        }
    }

    /// DataFusion's function, for arguments with which we cannot imitate PostgreSQL's.
    fn as_over_http(self, name: &str, mut arguments: Vec<Typed>) -> Result<Expr> {
        if name == "<@" {
            arguments.reverse();
        }
        let name = match name {
            "||" => "array_concat",
            "@>" | "<@" => "array_has_all",
            "&&" => "array_has_any",
            "array_remove" => "array_remove_all",
            "array_replace" => "array_replace_all",
            other => other,
        };
        engine(name, self.all_plain(arguments)?)
    }

    /// A function of arrays and single values, all of one type.
    fn of_elements(self, name: &str, arguments: Vec<Typed>) -> Result<Expr> {
        let Some(kind) = Type::common(
            arguments
                .iter()
                .take(if name == "array_replace" { 3 } else { 2 })
                .map(|one| element(one.kind)),
        ) else {
            return self.as_over_http(name, arguments);
        };
        let kind = if kind == Type::Unknown {
            Type::Text
        } else {
            kind
        };
        let is_array = |at: usize, one: &Typed| match name {
            "||" => matches!(one.kind, Type::Array(_) | Type::Unknown),
            "@>" | "<@" | "&&" | "array_cat" => true,
            _ => at == usize::from(name == "array_prepend"),
        };
        let are_arrays = Vec::from_iter(
            arguments
                .iter()
                .enumerate()
                .map(|(at, one)| is_array(at, one)),
        );
        let all = arguments
            .into_iter()
            .zip(&are_arrays)
            .map(|(one, is_array)| self.cast(one, if *is_array { kind.array() } else { kind }));
        let mut all = all.collect::<Result<Vec<_>>>()?;
        if matches!(name, "||" | "array_cat" | "array_append" | "array_prepend") && all.len() == 2 {
            let empty = || {
                lit(ScalarValue::List(ScalarValue::new_list_nullable(
                    &[],
                    &kind.arrow(),
                )))
            };
            let whole = |(one, is_array): (&Expr, &bool)| match is_array {
                true => engine("coalesce", vec![self.copy(one)?, empty()]),
                false => engine("make_array", vec![self.copy(one)?]),
            };
            let joined = engine(
                "array_concat",
                all.iter()
                    .zip(&are_arrays)
                    .map(whole)
                    .collect::<Result<_>>()?,
            )?;
            return match are_arrays[..] {
                [true, true] => when(
                    all.remove(0).is_not_null().or(all.remove(0).is_not_null()),
                    joined,
                )
                .end(),
                _ => Ok(joined),
            };
        }
        let has_no_null = |one: &Expr| match constants(one) {
            Some(all) => !all.iter().any(ScalarValue::is_null),
            None => one.as_literal().is_some_and(|value| !value.is_null()),
        };
        let is_searched = all.len() == 2 + usize::from(name == "array_replace")
            && (has_no_null(&all[usize::from(name != "<@")])
                || name == "&&" && has_no_null(&all[0]));
        if matches!(kind, Type::Interval | Type::Json | Type::Jsonb) {
            return not_impl_err!("{name} of {}", kind.array().name());
        } else if !is_searched || kind.is_number() && !kind.is_integer() {
            return self.as_over_http(name, self.all_typed(all)?);
        } else if name == "<@" {
            all.reverse();
        }
        match name {
            "@>" | "<@" => engine("array_has_all", all),
            "&&" => engine("array_has_any", all),
            "array_position" => Ok(cast(engine(name, all)?, DataType::Int32)),
            "array_positions" => Ok(cast(engine(name, all)?, Type::Int4.array().arrow())),
            _ => engine(&format!("{name}_all"), all),
        }
    }

    pub(super) fn subscript(self, mut call: ScalarFunction) -> Result<Expr> {
        let (name, mut parts) = (
            call.name().to_owned(),
            self.all_typed(std::mem::take(&mut call.args))?,
        );
        let whole = match parts.remove(0) {
            json if matches!(json.kind, Type::Json | Type::Jsonb) => self.plain(json)?,
            other => other.expr,
        };
        let mut positions = self.all_plain(parts)?;
        let is_positive =
            |one: &Expr| matches!(one.as_literal(), Some(ScalarValue::Int64(Some(1..))));
        if name == "array_element" && !is_positive(&positions[0]) {
            positions = vec![engine("greatest", vec![positions.remove(0), lit(0_i64)])?];
        }
        Ok(call
            .func
            .call([whole].into_iter().chain(positions).collect()))
    }

    /// `value = ANY (array)` and its like.
    pub(super) fn quantified(
        self,
        name: &str,
        is_any: bool,
        value: Typed,
        array: Typed,
    ) -> Result<Expr> {
        let array = match array.kind {
            Type::Unknown | Type::Text => {
                let kind = if value.kind == Type::Unknown {
                    Type::Text
                } else {
                    value.kind
                }
                .array();
                Typed::new(self.cast(array, kind)?, kind)
            }
            _ => array,
        };
        let (kind, operator) = (element(array.kind), comparison(name));
        let is_membership = operator
            == Some(if is_any {
                Operator::Eq
            } else {
                Operator::NotEq
            });
        let elements = match array.expr {
            Expr::ScalarFunction(call) if call.name() == "make_array" => call.args,
            _ if let Some(all) = constants(&array.expr) => all.into_iter().map(lit).collect(),
            // All elements pass if none fails.
            _ if let Some(test) = if is_any {
                operator
            } else {
                operator.and_then(|it| it.negate())
            } =>
            {
                return self
                    .has(value, test, array)
                    .map(|has| if is_any { has } else { !has });
            }
            _ if array.constant().is_some() => return null(Type::Bool),
            _ => {
                return not_impl_err!("{name} with ANY or ALL of an array that is not written out");
            }
        };
        let elements = Vec::from_iter(elements.into_iter().map(|one| Typed::new(one, kind)));
        if elements.is_empty() {
            return Ok(lit(!is_any));
        } else if is_membership && kind != Type::Float4 && value.kind != Type::Float4 {
            return self.is_in(value, elements, !is_any);
        }
        let tests = elements
            .into_iter()
            .map(|one| self.operator(name, self.again(&value)?, one));
        Ok(balanced(
            tests.collect::<Result<_>>()?,
            &if is_any { Expr::or } else { Expr::and },
        ))
    }

    fn has(self, value: Typed, test: Operator, array: Typed) -> Result<Expr> {
        let kind = value
            .kind
            .shared_with(element(array.kind))
            .unwrap_or(element(array.kind));
        let kind = if kind == Type::Numeric {
            Type::Float8
        } else {
            kind
        };
        let (array, value) = (self.key(array, kind.array())?, self.cast(value, kind)?);
        let has_null =
            engine("array_position", vec![self.copy(&array)?, null(kind)?])?.is_not_null();
        let is_empty = length(self.copy(&array)?)?.eq(lit(0));
        let is_known = self
            .copy(&value)?
            .is_not_null()
            .and(self.copy(&array)?.is_not_null());
        let passes = |extreme| -> Result<Expr> {
            let extreme = engine(extreme, vec![self.copy(&array)?])?;
            Ok(binary_expr(self.copy(&value)?, test, extreme))
        };
        let is_found = match test {
            Operator::Eq => engine("array_has", vec![array, value])?,
            _ => passes("array_min")?.or(passes("array_max")?),
        };
        when(is_found, lit(true))
            .when(is_empty.or(is_known.and(!has_null)), lit(false))
            .end()
    }
}
