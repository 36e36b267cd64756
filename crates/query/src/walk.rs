//! The only two walks over SQL's syntax tree: one reads it, and one changes it.
//!
//! The parser's walk is generic, so each of its visitors compiles to about 300 KB. These two call a
//! closure through `dyn`. `cargo xtask tidy` refuses visitors in other files.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, ObjectName, Query, Select, SelectItem, Statement, TableFactor, Visit, VisitMut, Visitor,
    VisitorMut,
};

use crate::QueryError;

/// A part of a tree, before or after its own parts.
pub(crate) enum Node<'a> {
    BeforeQuery(&'a Query),
    AfterQuery,
    BeforeTable(&'a TableFactor),
    TableName(&'a ObjectName),
    BeforeExpr(&'a Expr),
}

/// Like [`Node`], to be changed. The walk continues in what is put there before its parts.
pub(crate) enum NodeMut<'a> {
    BeforeQuery(&'a mut Query),
    AfterQuery(&'a mut Query),
    BeforeSelect(&'a mut Select),
    AfterSelect(&'a mut Select),
    BeforeTable(&'a mut TableFactor),
    AfterTable(&'a mut TableFactor),
    TableName(&'a mut ObjectName),
    BeforeExpr(&'a mut Expr),
    AfterExpr(&'a mut Expr),
}

/// The first value that `visit` returns.
pub(crate) fn find<T>(tree: &dyn Tree, mut visit: impl FnMut(Node<'_>) -> Option<T>) -> Option<T> {
    let mut found = None;
    tree.read(&mut |node| {
        found = visit(node);
        found.is_some()
    });
    found
}

/// Whether `is_wanted` holds for a part.
pub(crate) fn any(tree: &dyn Tree, mut is_wanted: impl FnMut(Node<'_>) -> bool) -> bool {
    tree.read(&mut is_wanted)
}

/// Calls `visit` for every part.
pub(crate) fn change(tree: &mut dyn Tree, mut visit: impl FnMut(NodeMut<'_>)) {
    tree.change(&mut |node| {
        visit(node);
        false
    });
}

/// Like [`change`], until the first error.
pub(crate) fn try_change(
    tree: &mut dyn Tree,
    mut visit: impl FnMut(NodeMut<'_>) -> Result<(), QueryError>,
) -> Result<(), QueryError> {
    let mut result = Ok(());
    tree.change(&mut |node| {
        result = visit(node);
        result.is_err()
    });
    result
}

/// The start of a walk, which ends when the closure returns true.
pub(crate) trait Tree {
    /// Returns whether the closure has ended the walk.
    fn read(&self, ends: &mut dyn FnMut(Node<'_>) -> bool) -> bool;
    fn change(&mut self, ends: &mut dyn FnMut(NodeMut<'_>) -> bool);
}

// Neither generic nor inlined, so that no other crate compiles a walk.
macro_rules! trees {
    ($($tree:ty),+) => {$(
        impl Tree for $tree {
            #[inline(never)]
            fn read(&self, ends: &mut dyn FnMut(Node<'_>) -> bool) -> bool {
                Visit::visit(self, &mut Reader(ends)).is_break()
            }

            #[inline(never)]
            fn change(&mut self, ends: &mut dyn FnMut(NodeMut<'_>) -> bool) {
                let (ControlFlow::Break(()) | ControlFlow::Continue(())) =
                    VisitMut::visit(self, &mut Changer(ends));
            }
        }
    )+};
}

trees!(Statement, Query, Expr, Vec<SelectItem>);

struct Reader<'a>(&'a mut dyn FnMut(Node<'_>) -> bool);

struct Changer<'a>(&'a mut dyn FnMut(NodeMut<'_>) -> bool);

fn flow(ends: bool) -> ControlFlow<()> {
    match ends {
        true => ControlFlow::Break(()),
        false => ControlFlow::Continue(()),
    }
}

impl Visitor for Reader<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        flow(self.0(Node::BeforeQuery(query)))
    }

    fn post_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
        flow(self.0(Node::AfterQuery))
    }

    fn pre_visit_table_factor(&mut self, table: &TableFactor) -> ControlFlow<()> {
        flow(self.0(Node::BeforeTable(table)))
    }

    fn pre_visit_relation(&mut self, name: &ObjectName) -> ControlFlow<()> {
        flow(self.0(Node::TableName(name)))
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        flow(self.0(Node::BeforeExpr(expr)))
    }
}

impl VisitorMut for Changer<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        flow(self.0(NodeMut::BeforeQuery(query)))
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        flow(self.0(NodeMut::AfterQuery(query)))
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        flow(self.0(NodeMut::BeforeSelect(select)))
    }

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        flow(self.0(NodeMut::AfterSelect(select)))
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        flow(self.0(NodeMut::BeforeTable(table)))
    }

    fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        flow(self.0(NodeMut::AfterTable(table)))
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        flow(self.0(NodeMut::BeforeExpr(expr)))
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        flow(self.0(NodeMut::AfterExpr(expr)))
    }

    fn pre_visit_relation(&mut self, name: &mut ObjectName) -> ControlFlow<()> {
        flow(self.0(NodeMut::TableName(name)))
    }
}
