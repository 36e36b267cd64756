//! Finds values that are written in another way than a column has them. OTLP ids are stored in lower
//! case, and routes have no escapes.

use datafusion::logical_expr::{Expr, Operator, lit};
use watershed_lake::shown;
use watershed_schema::Column;

use crate::functions::shown::SHOWN_PATH;

/// Adds the column's spelling of each constant that such a column is compared with.
pub(crate) fn add_spellings(expr: &mut Expr) {
    match expr {
        Expr::BinaryExpr(binary) if matches!(binary.op, Operator::Eq | Operator::NotEq) => {
            let (column, value) = if binary.right.as_literal().is_some() {
                (&*binary.left, &*binary.right)
            } else {
                (&*binary.right, &*binary.left)
            };
            if let Some(other) = spelling(column, value) {
                *expr = column
                    .clone()
                    .in_list(vec![value.clone(), other], binary.op == Operator::NotEq);
            }
        }
        Expr::InList(list) => {
            let others = list.list.iter().filter_map(|one| spelling(&list.expr, one));
            let others = Vec::from_iter(others);
            list.list.extend(others);
        }
        _ => {}
    }
}

/// `None` if the column would have the value as it is.
fn spelling(column: &Expr, value: &Expr) -> Option<Expr> {
    let value = value.as_literal()?.try_as_str()??;
    let name = column.try_as_col().map(|column| column.name.as_str());
    let is_id = matches!(
        name.and_then(Column::from_name),
        Some(Column::TraceId | Column::SpanId | Column::ParentId)
    );
    let is_route = name == Some("http_route")
        || matches!(column, Expr::ScalarFunction(call) if call.name() == SHOWN_PATH.name());
    let is_hex =
        || matches!(value.len(), 16 | 32) && value.bytes().all(|it| it.is_ascii_hexdigit());
    let own = match is_route {
        true => shown::path(value).into_owned(),
        false => (is_id && is_hex()).then(|| value.to_ascii_lowercase())?,
    };
    (own != value).then(|| lit(own))
}
