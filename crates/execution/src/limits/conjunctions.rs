//! Hides the tail of a long chain of `AND` from the optimizer, which needs quadratic time for it.

use datafusion::common::tree_node::TreeNode as _;
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::utils::{split_conjunction, split_conjunction_owned};

use crate::functions::Internal;
use crate::plans::balanced;

/// The most conditions on one column that the optimizer sees in a chain of `AND`.
const CONJUNCTS_MAX: usize = 32;

pub fn keep_balanced(predicate: &mut Expr) {
    if split_conjunction(predicate).len() <= CONJUNCTS_MAX {
        return;
    }
    let mut seen = std::collections::HashMap::new();
    let terms = split_conjunction_owned(std::mem::take(predicate)).into_iter();
    let (mut visible, hidden): (Vec<_>, Vec<_>) = terms.partition(|term| {
        let count = seen
            .entry(term.column_refs().into_iter().min().cloned())
            .or_insert(0);
        *count += 1;
        let is_subquery = |part: &Expr| Ok(matches!(part, Expr::Exists(_) | Expr::InSubquery(_)));
        *count <= CONJUNCTS_MAX || term.contains_outer() || term.exists(is_subquery).unwrap_or(true)
    });
    if !hidden.is_empty() {
        visible.push(Internal::Opaque.of(balanced(hidden, &Expr::and)));
    }
    *predicate = balanced(visible, &Expr::and);
}
