//! Resolves the names of tables, and removes the parts of a statement that cannot have rows.
//!
//! Tools ask for indexes, constraints, defaults and policies with SQL that DataFusion cannot plan.
//! Those catalogs are empty here, so a `SELECT` that needs a row of one is replaced by its columns.

use std::collections::HashSet;

use datafusion::execution::SessionState;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, FunctionArguments, GroupByExpr, Ident, JoinOperator, LimitClause,
    ObjectName, Query, Select, SelectItem, SetExpr, Statement, TableAlias, TableAliasColumnDef,
    TableFactor, TableWithJoins,
};

use super::variables::Variables;
use super::{catalog, expressions, names};
use crate::QueryError;
use crate::tree;
use crate::walk::{self, Node, NodeMut};

/// Grafana's way to list the schemas of `search_path`.
const SEARCH_PATH: &str = "CASE WHEN TRIM(s[i]) = '\"$user\"' THEN user ELSE TRIM(s[i]) END";

const NO_LIMIT: LimitClause = LimitClause::LimitOffset {
    limit: None,
    offset: None,
    limit_by: Vec::new(),
};

pub(super) fn translate(
    statement: &mut Statement,
    variables: &Variables,
    state: &SessionState,
) -> Result<(), QueryError> {
    let is_catalog = |part: &String| part.starts_with("pg_") || part == "information_schema";
    let reads_catalog = walk::any(
        statement,
        |node| matches!(node, Node::TableName(name) if tree::parts(name).iter().any(is_catalog)),
    );
    let mut translator = Translator {
        variables,
        state,
        own_names: HashSet::new(),
        reads_catalog,
        reads_type_functions: reads_catalog && compare_functions_by_name(statement),
        added_bytes: 0,
    };
    walk::try_change(statement, |node| {
        match node {
            NodeMut::BeforeQuery(query) => translator.before_query(query),
            NodeMut::AfterTable(table) => translator.after_table(table),
            NodeMut::BeforeExpr(expr) => translator.before_expr(expr),
            NodeMut::AfterExpr(expr) => translator.after_expr(expr)?,
            NodeMut::AfterSelect(select) => translator.after_select(select),
            NodeMut::AfterQuery(query) => translator.after_query(query),
            _ => {}
        }
        Ok(())
    })
}

struct Translator<'a> {
    variables: &'a Variables,
    state: &'a SessionState,
    /// The names of `WITH` queries.
    own_names: HashSet<String>,
    reads_catalog: bool,
    reads_type_functions: bool,
    added_bytes: usize,
}

impl Translator<'_> {
    fn before_query(&mut self, query: &mut Query) {
        let is_recursive = query.with.as_ref().is_some_and(|with| with.recursive);
        for table in query.with.iter_mut().flat_map(|with| &mut with.cte_tables) {
            self.own_names.insert(tree::folded(&table.alias.name));
            if is_recursive {
                name_first_branch(&mut table.query.body, &table.alias.columns);
            }
        }
        if let Some(fetch) = query
            .fetch
            .take_if(|fetch| !fetch.with_ties && !fetch.percent)
            && let LimitClause::LimitOffset { limit, .. } =
                query.limit_clause.get_or_insert(NO_LIMIT)
        {
            *limit = Some(fetch.quantity.unwrap_or_else(|| tree::number(1)));
        }
    }

    fn after_table(&self, table: &mut TableFactor) {
        let TableFactor::Table {
            name, alias, args, ..
        } = table
        else {
            return;
        };
        let mut parts = tree::parts(name);
        if parts.len() == 3 && parts[0] == self.variables.database {
            parts.remove(0);
            name.0.remove(0);
        }
        let (path, last) = (parts.join("."), parts.pop().unwrap_or_default());
        let path = match path.trim_start_matches("pg_catalog.") {
            "pg_proc" if self.reads_type_functions => "_type_functions",
            path => path,
        };
        if let Some(call) = args
            && path == "generate_series"
        {
            let alias = alias.take().unwrap_or_else(|| alias_of(last));
            *table = series(tree::arguments(&mut call.args), alias);
        } else if catalog::has(path) {
            (*name, *args) = (ObjectName::from(vec![Ident::with_quote('"', path)]), None);
            alias.get_or_insert_with(|| alias_of(last));
        }
    }

    fn before_expr(&self, expr: &mut Expr) {
        match expr {
            Expr::Case { conditions, .. } if self.reads_catalog => {
                // There are no domains and no composite types.
                for when in conditions {
                    if let Expr::BinaryOp {
                        left,
                        op: BinaryOperator::Eq,
                        right,
                    } = &when.condition
                        && column(left).is_some_and(|name| name == "typtype")
                        && tree::constant_text(right).is_some_and(|kind| kind == "d" || kind == "c")
                        && matches!(when.result, Expr::Subquery(_))
                    {
                        when.result = tree::null();
                    }
                }
            }
            Expr::CompoundIdentifier(parts) if parts.len() > 2 => {
                if matches!(
                    &*tree::folded(&parts[0]),
                    "pg_catalog" | "information_schema"
                ) {
                    parts.remove(0);
                }
            }
            Expr::InSubquery {
                expr: schema,
                subquery,
                negated: false,
            } if lists_search_path(subquery) => {
                *expr = tree::template("$1 = 'public'", [tree::take(schema)]);
            }
            _ => {}
        }
    }

    fn after_expr(&mut self, expr: &mut Expr) -> Result<(), QueryError> {
        if self.reads_catalog {
            self.simplify(expr);
        }
        expressions::translate(expr, self.variables, &mut self.added_bytes)
    }

    fn after_select(&self, select: &mut Select) {
        if self.reads_catalog
            && self.is_empty_select(select)
            && let Some(columns) = null_columns(select)
            && let SetExpr::Select(empty) = *tree::query("SELECT 1 WHERE false", []).body
        {
            *select = *empty;
            select.projection = columns;
        }
    }

    fn after_query(&self, query: &mut Query) {
        if self.reads_catalog && self.is_empty(&query.body) {
            query.order_by = None;
        }
    }

    fn simplify(&self, expr: &mut Expr) {
        *expr = match expr {
            Expr::Subquery(query) if self.is_empty(&query.body) => tree::null(),
            Expr::Subquery(query) => return self.aggregate(query),
            Expr::Exists { subquery, negated }
            | Expr::InSubquery {
                subquery, negated, ..
            } if self.is_empty(&subquery.body) => tree::boolean(*negated),
            Expr::Function(call)
                if matches!(&call.args, FunctionArguments::Subquery(query)
                    if self.is_empty(&query.body)) =>
            {
                tree::template("CAST([] AS TEXT[])", [])
            }
            Expr::Case {
                conditions,
                else_result,
                ..
            } if conditions.iter().all(|when| tree::is_null(&when.result))
                && else_result.as_deref().is_none_or(tree::is_null) =>
            {
                tree::null()
            }
            _ => return,
        };
    }

    /// DataFusion plans a correlated lookup only as an aggregate. Keys of the catalogs are unique.
    fn aggregate(&self, query: &mut Query) {
        if query.limit_clause.is_none()
            && query.order_by.is_none()
            && let SetExpr::Select(select) = &mut *query.body
            && (select.from.first()).is_some_and(|from| self.catalog(&from.relation).is_some())
            && !is_grouped(select)
            && !self.has_aggregate(select)
            && let [SelectItem::UnnamedExpr(value) | SelectItem::ExprWithAlias { expr: value, .. }] =
                &mut select.projection[..]
        {
            *value = tree::template("max($1)", [tree::take(value)]);
        }
    }

    fn has_aggregate(&self, select: &Select) -> bool {
        // Aggregates of subqueries do not count.
        let mut depth = 0_usize;
        let is_aggregate = |name: String| {
            name.ends_with("_agg") || self.state.aggregate_functions().contains_key(&name)
        };
        select.having.is_some()
            || walk::any(&select.projection, |node| {
                match node {
                    Node::BeforeQuery(_) => depth += 1,
                    Node::AfterQuery => depth -= 1,
                    Node::BeforeExpr(Expr::Function(call)) if depth == 0 && call.over.is_none() => {
                        return tree::parts(&call.name).pop().is_some_and(is_aggregate);
                    }
                    _ => {}
                }
                false
            })
    }

    fn is_empty(&self, body: &SetExpr) -> bool {
        match body {
            SetExpr::Select(select) => self.is_empty_select(select),
            SetExpr::Query(query) => self.is_empty(&query.body),
            SetExpr::SetOperation { left, right, .. } => {
                self.is_empty(left) && self.is_empty(right)
            }
            _ => false,
        }
    }

    fn is_empty_select(&self, select: &Select) -> bool {
        let has_no_input = select.from.iter().any(|from| self.is_empty_join(from))
            || select.from.is_empty() && select.selection == Some(tree::boolean(false));
        has_no_input && (is_grouped(select) || !self.has_aggregate(select))
    }

    fn is_empty_join(&self, from: &TableWithJoins) -> bool {
        use JoinOperator::{CrossJoin, Inner, Join, Left, LeftOuter};
        let first = self.is_empty_table(&from.relation);
        (from.joins.iter()).fold(first, |is_empty, join| match join.join_operator {
            Join(_) | Inner(_) | CrossJoin(_) => is_empty || self.is_empty_table(&join.relation),
            Left(_) | LeftOuter(_) => is_empty,
            _ => false,
        })
    }

    fn is_empty_table(&self, table: &TableFactor) -> bool {
        match table {
            TableFactor::Derived { subquery, .. } => self.is_empty(&subquery.body),
            // psql lists the options of a table, and ours have none.
            TableFactor::Table {
                args: Some(call), ..
            } => matches!(&call.args[..], [list] if list.to_string() == "tc.reloptions"),
            TableFactor::NestedJoin {
                table_with_joins, ..
            } => self.is_empty_join(table_with_joins),
            _ => self
                .catalog(table)
                .is_some_and(|name| catalog::is_empty(&name)),
        }
    }

    /// The name of the table, if it belongs to the catalogs.
    fn catalog(&self, table: &TableFactor) -> Option<String> {
        let TableFactor::Table { name, .. } = table else {
            return None;
        };
        let name = tree::parts(name).join(".");
        (catalog::has(&name) && !self.own_names.contains(&name)).then_some(name)
    }
}

/// The last part of the name of a column.
fn column(expr: &Expr) -> Option<String> {
    match expr {
        Expr::Identifier(name) => Some(tree::folded(name)),
        Expr::CompoundIdentifier(parts) => parts.last().map(tree::folded),
        _ => None,
    }
}

/// `pg_type` has the names of functions in place of their ids. Returns whether one is joined with `pg_proc`.
fn compare_functions_by_name(statement: &mut Statement) -> bool {
    let mut is_joined = false;
    let is_function = |expr: &Expr| {
        column(expr).is_some_and(|name| {
            ["typinput", "typoutput", "typreceive", "typsend"].contains(&&*name)
        })
    };
    walk::change(statement, |node| {
        if let NodeMut::AfterExpr(Expr::BinaryOp { left, right, .. }) = node
            && (is_function(left) || is_function(right))
        {
            match if is_function(left) {
                &mut **right
            } else {
                &mut **left
            } {
                Expr::CompoundIdentifier(parts)
                    if parts.last().is_some_and(|last| tree::folded(last) == "oid") =>
                {
                    parts.pop();
                    parts.push(Ident::new("proname"));
                    is_joined = true;
                }
                none if *none == tree::number(0) => *none = tree::text("-"),
                _ => {}
            }
        }
    });
    is_joined
}

/// In a recursive query, DataFusion takes the names of the columns from the first branch alone.
fn name_first_branch(body: &mut SetExpr, columns: &[TableAliasColumnDef]) {
    if let SetExpr::SetOperation { left, .. } = body
        && let SetExpr::Select(select) = &mut **left
        && select.projection.len() == columns.len()
        && !is_grouped(select)
    {
        for (item, column) in select.projection.iter_mut().zip(columns) {
            if let SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } = item {
                *item = SelectItem::ExprWithAlias {
                    expr: tree::take(expr),
                    alias: column.name.clone(),
                };
            }
        }
    }
}

fn lists_search_path(query: &Query) -> bool {
    query.body.as_select().is_some_and(|select| {
        matches!(&select.projection[..], [SelectItem::ExprWithAlias { expr: case @ Expr::Case { .. }, .. }]
            if case.to_string() == SEARCH_PATH)
    })
}

fn is_grouped(select: &Select) -> bool {
    !matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty())
}

/// A NULL for each column, unless a wildcard hides their names.
fn null_columns(select: &Select) -> Option<Vec<SelectItem>> {
    let mut taken = HashSet::new();
    let columns = select.projection.iter().enumerate().map(|(at, item)| {
        let name = names::of_item(item)?;
        let alias = match taken.insert(name.clone()) {
            true => Ident::with_quote('"', name),
            false => names::unique(&name, at),
        };
        let expr = tree::null();
        Some(SelectItem::ExprWithAlias { expr, alias })
    });
    columns.collect()
}

fn alias_of(name: String) -> TableAlias {
    TableAlias {
        explicit: true,
        name: Ident::with_quote('"', name),
        columns: Vec::new(),
        at: None,
    }
}

/// Uses the scalar function, whose result is limited like that of any other.
fn series(bounds: Vec<&mut Expr>, mut alias: TableAlias) -> TableFactor {
    if alias.columns.is_empty() {
        alias.columns.push(TableAliasColumnDef {
            name: alias.name.clone(),
            data_type: None,
        });
    }
    let sql = match bounds.len() {
        2 => "SELECT unnest(generate_series($1, $2)) AS value",
        _ => "SELECT unnest(generate_series($1, $2, $3)) AS value",
    };
    TableFactor::Derived {
        lateral: false,
        subquery: tree::query(sql, bounds.into_iter().map(tree::take)),
        alias: Some(alias),
        sample: None,
    }
}
