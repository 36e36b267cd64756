//! Finds trace and span ids that are written in upper case. OTLP ids are stored in lower case.

use datafusion::logical_expr::{Expr, Operator, lit};
use watershed_schema::Column;

/// Adds the lower-case form of each hexadecimal id that an id column is compared with.
pub(crate) fn ignore_case(expr: &mut Expr) {
    match expr {
        Expr::BinaryExpr(binary) if matches!(binary.op, Operator::Eq | Operator::NotEq) => {
            let (column, id) = if is_id(&binary.left) {
                (&*binary.left, &*binary.right)
            } else {
                (&*binary.right, &*binary.left)
            };
            if is_id(column)
                && let Some(lower) = lower_case(id)
            {
                *expr = column
                    .clone()
                    .in_list(vec![id.clone(), lower], binary.op == Operator::NotEq);
            }
        }
        Expr::InList(list) if is_id(&list.expr) => {
            let lower: Vec<_> = list.list.iter().filter_map(lower_case).collect();
            list.list.extend(lower);
        }
        _ => {}
    }
}

fn is_id(expr: &Expr) -> bool {
    let column = expr
        .try_as_col()
        .and_then(|column| Column::from_name(&column.name));
    matches!(
        column,
        Some(Column::TraceId | Column::SpanId | Column::ParentId)
    )
}

fn lower_case(id: &Expr) -> Option<Expr> {
    let id = id.as_literal()?.try_as_str()??;
    let is_hex = matches!(id.len(), 16 | 32) && id.bytes().all(|digit| digit.is_ascii_hexdigit());
    (is_hex && id.bytes().any(|digit| digit.is_ascii_uppercase()))
        .then(|| lit(id.to_ascii_lowercase()))
}
