//! Marks the expressions of a syntax tree, so that [`super::typing`] gets each with the types of its parts.
//!
//! DataFusion has one hook that sees a planned expression and its schema: that for binary operators.
//! A mark is therefore an operator that SQL cannot write, with the expression on its left.

mod target;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, BinaryOperator, CastKind, CeilFloorKind, DateTimeField, Expr, Function, Ident,
    Interval, NamedWindowExpr, ObjectName, Query, Select, SelectItem, SetExpr, Statement,
    TrimWhereField, UnaryOperator, Value, WindowFrameBound, WindowSpec, WindowType,
};

use self::target::Target;
use super::typing::{self, Mark};
use crate::QueryError;
use crate::tree::{self, take};
use crate::walk::{self, NodeMut};

pub(super) fn insert(statement: &mut Statement) -> Result<(), QueryError> {
    walk::try_change(statement, |node| {
        match node {
            NodeMut::BeforeSelect(select) => before_select(select),
            NodeMut::AfterSelect(select) => after_select(select),
            NodeMut::BeforeQuery(query) => before_query(query),
            NodeMut::AfterExpr(expr) => after_expr(expr)?,
            _ => {}
        }
        Ok(())
    })
}

fn has_mark(expr: &Expr, mark: Mark<'_>) -> bool {
    matches!(expr, Expr::BinaryOp { op: BinaryOperator::Custom(own), .. } if *own == mark.to_string())
}

fn before_select(select: &mut Select) {
    for value in values(select) {
        if matches!(value, Expr::Function(call) if tree::parts(&call.name) == ["generate_series"]) {
            *value = tree::template("unnest($1)", [take(value)]);
        }
    }
}

fn after_select(select: &mut Select) {
    for window in &mut select.named_window {
        if let NamedWindowExpr::WindowSpec(window) = &mut window.1 {
            unmark_frame(window);
        }
    }
    values(select).for_each(mark_number);
}

fn before_query(query: &mut Query) {
    let SetExpr::Values(values) = &mut *query.body else {
        return;
    };
    // DataFusion finds no common type for our numerics.
    for column in 0..values.rows.first().map_or(0, |row| row.len()) {
        let has_fraction =
            |cell: &Expr| number(cell).is_some_and(|text| text.parse::<i64>().is_err());
        let is_numeric = values
            .rows
            .iter()
            .filter_map(|row| row.get(column))
            .any(has_fraction);
        for cell in values.rows.iter_mut().filter_map(|row| row.get_mut(column)) {
            if number(cell).is_some() {
                *cell = marked(
                    if is_numeric {
                        Mark::Cast("numeric")
                    } else {
                        Mark::Value
                    },
                    take(cell),
                );
            }
        }
    }
}

fn after_expr(expr: &mut Expr) -> Result<(), QueryError> {
    if let Expr::Function(Function {
        over: Some(WindowType::WindowSpec(window)),
        ..
    }) = expr
    {
        unmark_frame(window);
    }
    // These are the rows of `ANY (SELECT …)`, and no value.
    if let Expr::AnyOp { right, .. } | Expr::AllOp { right, .. } = expr
        && has_mark(right, Mark::Planned(""))
        && let Expr::BinaryOp { left: rows, .. } = &mut **right
        && matches!(**rows, Expr::Subquery(_))
    {
        **right = take(rows);
    }
    mark(expr)
}

fn values(select: &mut Select) -> impl Iterator<Item = &mut Expr> {
    select.projection.iter_mut().filter_map(|item| match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => Some(expr),
        _ => None,
    })
}

/// The digits of a constant.
fn number(expr: &Expr) -> Option<&str> {
    match expr {
        Expr::Nested(inner)
        | Expr::UnaryOp {
            op: UnaryOperator::Minus | UnaryOperator::Plus,
            expr: inner,
        } => number(inner),
        Expr::Value(literal) if let Value::Number(digits, _) = &literal.value => Some(digits),
        _ => None,
    }
}

/// A number gets its type from the expression around it, since it is a position in some places.
fn mark_number(value: &mut Expr) {
    if number(value).is_some() {
        *value = marked(Mark::Value, take(value));
    }
}

/// The bounds of a frame must stay constants.
fn unmark_frame(window: &mut WindowSpec) {
    let frame = window.window_frame.iter_mut();
    for bound in frame.flat_map(|frame| {
        [&mut frame.start_bound]
            .into_iter()
            .chain(&mut frame.end_bound)
    }) {
        if let WindowFrameBound::Preceding(Some(length)) | WindowFrameBound::Following(Some(length)) =
            bound
            && let text = match &**length {
                Expr::BinaryOp { left, op, .. }
                    if op.to_string() == Mark::Cast("interval").to_string() =>
                {
                    left
                }
                other => other,
            }
            && let Some(text) = tree::constant_text(text)
        {
            **length = Expr::Interval(Interval {
                value: Box::new(tree::text(text)),
                leading_field: None,
                leading_precision: None,
                last_field: None,
                fractional_seconds_precision: None,
            });
        }
    }
}

fn pair(left: Expr, mark: Mark<'_>, right: Expr) -> Expr {
    Expr::BinaryOp {
        left: Box::new(left),
        op: BinaryOperator::Custom(mark.to_string()),
        right: Box::new(right),
    }
}

fn marked(mark: Mark<'_>, expr: Expr) -> Expr {
    pair(expr, mark, tree::null())
}

fn call(name: &str, arguments: impl IntoIterator<Item = Expr>) -> Expr {
    marked(Mark::Call(name), tree::call(typing::ARGUMENTS, arguments))
}

fn unsupported<T>(what: impl std::fmt::Display) -> Result<T, QueryError> {
    Err(QueryError::sql(format!(
        "not supported: {:.200}",
        what.to_string()
    )))
}

#[expect(clippy::too_many_lines, reason = "a table of the forms of expressions")]
fn mark(expr: &mut Expr) -> Result<(), QueryError> {
    use BinaryOperator::{And, Custom, Or};
    let optional = |part: &mut Option<Box<Expr>>| part.take().map(|part| *part);
    let whole_part = CeilFloorKind::DateTimeField(DateTimeField::NoDateTime);
    *expr = match expr {
        Expr::BinaryOp { op: And | Or, .. } => return Ok(()),
        // It is a mark already.
        Expr::BinaryOp {
            op: Custom(name), ..
        } if name.contains(' ') => return Ok(()),
        // DataFusion's constants have at most 38 digits.
        Expr::Value(_)
            if let Some(digits) = number(expr)
                .filter(|digits| digits.len() > 38 || digits.contains(['e', 'E']))
                .map(str::to_owned) =>
        {
            marked(Mark::Cast("numeric"), tree::text(digits))
        }
        Expr::BinaryOp {
            left,
            op: BinaryOperator::StringConcat,
            right,
        } if ["->", "->>", "#>", "#>>"]
            .into_iter()
            .any(|arrow| has_mark(right, Mark::Operator(arrow))) =>
        {
            pair(
                take(left),
                Mark::Operator(typing::CONCAT_ARROW),
                take(right),
            )
        }
        Expr::BinaryOp { left, op, right } => {
            pair(take(left), Mark::Operator(&op.to_string()), take(right))
        }
        Expr::UnaryOp {
            op: UnaryOperator::Minus,
            expr: operand,
        } if !matches!(**operand, Expr::Value(_)) || number(operand).is_none() => {
            call("-", [take(operand)])
        }
        Expr::UnaryOp {
            op: UnaryOperator::BitwiseNot,
            expr,
        } => call("~", [take(expr)]),
        Expr::UnaryOp {
            op: UnaryOperator::Plus,
            expr,
        } => take(expr),
        Expr::IsDistinctFrom(left, right) => {
            pair(take(left), Mark::Operator("IS DISTINCT FROM"), take(right))
        }
        Expr::IsNotDistinctFrom(left, right) => pair(
            take(left),
            Mark::Operator("IS NOT DISTINCT FROM"),
            take(right),
        ),
        Expr::AnyOp {
            left,
            compare_op,
            right,
            ..
        } if !matches!(**right, Expr::Subquery(_)) => {
            pair(take(left), Mark::Any(&compare_op.to_string()), take(right))
        }
        Expr::AllOp {
            left,
            compare_op,
            right,
        } if !matches!(**right, Expr::Subquery(_)) => {
            pair(take(left), Mark::All(&compare_op.to_string()), take(right))
        }
        Expr::Cast {
            kind: CastKind::Cast | CastKind::DoubleColon,
            expr: value,
            data_type,
            format: None,
            array: false,
        } if let Some(target) = Target::of(data_type) => target.cast(take(value)),
        Expr::TypedString(typed) if let Some(target) = Target::of(&typed.data_type) => {
            target.cast(Expr::Value(typed.value.clone()))
        }
        Expr::Interval(interval) => {
            marked(Mark::Cast("interval"), tree::text(interval_text(interval)?))
        }
        Expr::Extract { field, expr, .. } => call(
            "extract",
            [
                tree::text(field.to_string().trim_matches('\'').to_lowercase()),
                take(expr),
            ],
        ),
        Expr::Floor { expr, field } if *field == whole_part => call("floor", [take(expr)]),
        Expr::Ceil { expr, field } if *field == whole_part => call("ceil", [take(expr)]),
        Expr::Position { expr, r#in } => call("strpos", [take(r#in), take(expr)]),
        Expr::AtTimeZone {
            timestamp,
            time_zone,
        } => call("timezone", [take(time_zone), take(timestamp)]),
        Expr::Substring {
            expr,
            substring_from,
            substring_for,
            shorthand,
            ..
        } => {
            let start = [
                take(expr),
                optional(substring_from).unwrap_or_else(|| tree::number(1)),
            ];
            call(
                if *shorthand { "substr" } else { "substring" },
                start.into_iter().chain(optional(substring_for)),
            )
        }
        Expr::Overlay {
            expr,
            overlay_what,
            overlay_from,
            overlay_for,
        } => call(
            "overlay",
            [expr, overlay_what, overlay_from]
                .map(|part| take(part))
                .into_iter()
                .chain(optional(overlay_for)),
        ),
        Expr::Trim {
            expr,
            trim_where,
            trim_what,
            trim_characters,
        } => {
            let name = match trim_where {
                Some(TrimWhereField::Leading) => "ltrim",
                Some(TrimWhereField::Trailing) => "rtrim",
                _ => "btrim",
            };
            let characters = optional(trim_what)
                .into_iter()
                .chain(trim_characters.take().into_iter().flatten());
            call(name, [take(expr)].into_iter().chain(characters))
        }
        Expr::Function(function) => match tree::parts(&function.name).join(".") {
            name if name == "unnest" => return Ok(()),
            name if typing::has_function(&name)
                && let Some(arguments) = tree::take_arguments(function) =>
            {
                call(&name, arguments)
            }
            name => {
                function.name = stand_in(&name).map_or(function.name.clone(), |other| {
                    ObjectName::from(vec![Ident::new(other)])
                });
                marked(Mark::Planned(&name), take(expr))
            }
        },
        Expr::CompoundFieldAccess { access_chain, .. }
            if matches!(access_chain.last(), Some(AccessExpr::Subscript(_))) =>
        {
            marked(Mark::Planned(typing::SUBSCRIPT), take(expr))
        }
        Expr::Case { .. }
        | Expr::InList { .. }
        | Expr::Between { .. }
        | Expr::Like { .. }
        | Expr::ILike { .. }
        | Expr::Subquery(_)
        | Expr::InSubquery { .. }
        | Expr::AnyOp { .. }
        | Expr::AllOp { .. }
        | Expr::Cast { .. }
        | Expr::Tuple(_)
        | Expr::Struct { .. }
        | Expr::Map(_) => marked(Mark::Planned(""), take(expr)),
        Expr::Array(array) => call("array", std::mem::take(&mut array.elem)),
        _ => return Ok(()),
    };
    Ok(())
}

/// The function as which DataFusion plans one that it does not know.
fn stand_in(name: &str) -> Option<&'static str> {
    Some(match name {
        "every" => "bool_and",
        "variance" => "var_samp",
        "percentile_disc" => "percentile_cont",
        _ => return None,
    })
}

fn interval_text(interval: &Interval) -> Result<String, QueryError> {
    let text = match &*interval.value {
        Expr::Value(_) | Expr::UnaryOp { .. } if number(&interval.value).is_some() => {
            Some(interval.value.to_string())
        }
        other => tree::constant_text(other),
    };
    let has_range = interval.last_field.is_some()
        || interval
            .leading_precision
            .or(interval.fractional_seconds_precision)
            .is_some();
    match (text, &interval.leading_field) {
        (Some(text), None) => Ok(text),
        (Some(text), Some(unit)) if !has_range && text.trim().parse::<f64>().is_ok() => {
            Ok(format!("{text} {unit}"))
        }
        _ => unsupported(format_args!("{interval}; write the units into the text")),
    }
}
