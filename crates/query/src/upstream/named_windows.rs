//! Writes out a window that extends a named one, as in `OVER (w ORDER BY id)`.
//!
//! DataFusion ignores the name, and with it the partitions (apache/datafusion#26400).

use datafusion::sql::sqlparser::ast::{
    Expr, Function, Ident, NamedWindowDefinition, NamedWindowExpr, Select, WindowSpec, WindowType,
};

use crate::QueryError;
use crate::error::within;
use crate::tree::folded;
use crate::walk::{self, Node, NodeMut, Tree};

/// The most text that is copied in one statement.
const COPIED_BYTES_MAX: usize = 256 << 10;

pub(crate) fn expand(tree: &mut dyn Tree) -> Result<(), QueryError> {
    let mut copied_bytes = 0;
    walk::try_change(tree, |node| match node {
        NodeMut::AfterSelect(select) if !select.named_window.is_empty() => {
            expand_in(select, &mut copied_bytes)
        }
        _ => Ok(()),
    })?;
    let left = walk::find(tree, |node| match node {
        Node::BeforeExpr(Expr::Function(Function {
            over: Some(WindowType::WindowSpec(window)),
            ..
        })) => window.window_name.as_ref().map(undefined),
        _ => None,
    });
    left.map_or(Ok(()), Err)
}

fn expand_in(select: &mut Select, copied_bytes: &mut usize) -> Result<(), QueryError> {
    for at in 0..select.named_window.len() {
        let (earlier, rest) = select.named_window.split_at_mut(at);
        if let NamedWindowExpr::WindowSpec(window) = &mut rest[0].1 {
            inherit(window, earlier, copied_bytes)?;
        }
    }
    let mut visit = |node: NodeMut<'_>| match node {
        NodeMut::AfterExpr(Expr::Function(Function {
            over: Some(WindowType::WindowSpec(window)),
            ..
        })) => inherit(window, &select.named_window, copied_bytes),
        _ => Ok(()),
    };
    walk::try_change(&mut select.projection, &mut visit)?;
    let qualify = select.qualify.as_mut();
    qualify.map_or(Ok(()), |condition| {
        walk::try_change(condition, |mut node| {
            // There it does not know the name by itself either (apache/datafusion#26515).
            if let NodeMut::AfterExpr(Expr::Function(call)) = &mut node
                && let Some(WindowType::NamedWindow(name)) = &call.over
            {
                call.over = Some(WindowType::WindowSpec(WindowSpec {
                    window_name: Some(name.clone()),
                    partition_by: Vec::new(),
                    order_by: Vec::new(),
                    window_frame: None,
                }));
            }
            visit(node)
        })
    })
}

fn inherit(
    window: &mut WindowSpec,
    named: &[NamedWindowDefinition],
    copied_bytes: &mut usize,
) -> Result<(), QueryError> {
    let Some(name) = window.window_name.take() else {
        return Ok(());
    };
    let wanted = folded(&name);
    let found = named.iter().position(|other| folded(&other.0) == wanted);
    let Some((at, NamedWindowExpr::WindowSpec(base))) = found.map(|at| (at, &named[at].1)) else {
        return Err(undefined(&name));
    };
    // The search counts too, so that many definitions cannot take quadratic time.
    *copied_bytes += at + base.to_string().len();
    within(*copied_bytes, COPIED_BYTES_MAX, "bytes of extended windows")?;
    if window.partition_by.is_empty() {
        window.partition_by.clone_from(&base.partition_by);
    }
    if window.order_by.is_empty() {
        window.order_by.clone_from(&base.order_by);
    }
    if window.window_frame.is_none() {
        window.window_frame.clone_from(&base.window_frame);
    }
    Ok(())
}

fn undefined(name: &Ident) -> QueryError {
    QueryError::sql(format!(
        "the window {:.64} is not defined here; write out its PARTITION BY and ORDER BY",
        name.value
    ))
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn partitions_are_ignored() {
        let sql = "SELECT id, count(*) OVER (w ORDER BY id) FROM t WINDOW w AS (PARTITION BY name)";
        expect_wrong_rows(sql, "1,1 2,1 3,2 4,1").await;
    }
}
