//! Gives a column of an outer `JOIN … USING` the value of the side that has a row.
//!
//! DataFusion takes the left table for its name, and for `*` the table that is first in the
//! alphabet. Both are NULL in the rows that only the other table has. In `WHERE` and in a subquery,
//! it does not find the column of any `USING` by its name alone. The alphabet also decides the
//! column's place in `*`, which should be that in the left table.

use std::collections::BTreeMap;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, ExcludeSelectItem, Expr, Ident, JoinConstraint, JoinOperator, PipeOperator,
    ReplaceSelectElement, ReplaceSelectItem, Select, SelectItem, SelectItemQualifiedWildcardKind,
    TableFactor, TableWithJoins, WildcardAdditionalOptions,
};

use super::outer_names::Nesting;
use crate::QueryError;
use crate::error::within;
use crate::tree::{call, folded};
use crate::walk::{self, NodeMut, Tree};

/// The most text that is added to one statement.
const ADDED_BYTES_MAX: usize = 256 << 10;

/// The name of a table, if the statement alone tells it.
type Table = Option<Ident>;

/// A column of `USING`.
#[derive(Clone, Default)]
struct Key {
    /// Its value is the first of theirs that is not NULL.
    tables: Vec<Table>,
    is_wrong_by_name: bool,
    is_wrong_in_wildcard: bool,
}

/// The result of some joins.
#[derive(Default)]
struct Joined {
    tables: Vec<Table>,
    keys: BTreeMap<String, Key>,
    refuses_wildcard: bool,
    /// For each of the tables, its columns that `*` takes from an earlier one, if the statement tells them.
    repeated: Vec<Option<Vec<String>>>,
    is_wildcard_out_of_order: bool,
}

#[derive(Default)]
struct Resolver {
    added_bytes: usize,
}

pub(crate) fn resolve(tree: &mut dyn Tree) -> Result<(), QueryError> {
    // For each query around the position, whether it is one `SELECT`, and the keys in scope.
    let mut scopes = Vec::<(bool, BTreeMap<String, Key>)>::new();
    let (mut resolver, mut nesting) = (Resolver::default(), Nesting::default());
    walk::try_change(tree, |node| {
        nesting.follow(&node);
        match (node, scopes.last_mut()) {
            (NodeMut::BeforeQuery(query), _) => {
                for step in &mut query.pipe_operators {
                    if let PipeOperator::Join(join) = step
                        && let Some((_, true, _)) = by_names(&mut join.join_operator)
                    {
                        return Err(refusal());
                    }
                }
                scopes.push((query.body.as_select().is_some(), BTreeMap::new()));
            }
            (NodeMut::AfterQuery(_), _) => drop(scopes.pop()),
            (NodeMut::BeforeSelect(select), Some((_, keys))) => {
                *keys = resolver.select(select)?;
                if !nesting.has_outer_query() {
                    if let Some(condition) = select.selection.as_mut().filter(|_| !keys.is_empty())
                    {
                        resolver.qualify_all(condition, keys)?;
                    }
                    keys.retain(|_, key| key.is_wrong_by_name);
                }
            }
            (NodeMut::AfterSelect(select), Some((is_alone, keys))) => {
                // In `ORDER BY`, the name of a result column counts first.
                keys.retain(|name, _| *is_alone && !returns(select, name));
            }
            (NodeMut::AfterExpr(expr), Some((_, keys))) if !keys.is_empty() => {
                resolver.qualify(expr, keys)?;
            }
            _ => {}
        }
        Ok(())
    })
}

impl Resolver {
    fn qualify(&mut self, expr: &mut Expr, keys: &BTreeMap<String, Key>) -> Result<(), QueryError> {
        if let Expr::Identifier(name) = expr
            && let Some((name, key)) = keys.get_key_value(&folded(name))
        {
            *expr = self.value(name, key)?;
        }
        Ok(())
    }

    /// The same for all parts outside subqueries.
    fn qualify_all(
        &mut self,
        expr: &mut Expr,
        keys: &BTreeMap<String, Key>,
    ) -> Result<(), QueryError> {
        let mut depth = 0_usize;
        walk::try_change(expr, |node| {
            match node {
                NodeMut::BeforeQuery(_) => depth += 1,
                NodeMut::AfterQuery(_) => depth -= 1,
                NodeMut::AfterExpr(part) if depth == 0 => self.qualify(part, keys)?,
                _ => {}
            }
            Ok(())
        })
    }

    /// Corrects the joins and wildcards, and returns the keys whose names can or must be replaced.
    fn select(&mut self, select: &mut Select) -> Result<BTreeMap<String, Key>, QueryError> {
        let mut all = Joined::default();
        for tables in &mut select.from {
            all.add(self.joined(tables)?);
        }
        let is_plain = |item: &_| matches!(item, SelectItem::Wildcard(options) if options.to_string().is_empty());
        let reordered = (select.projection.iter())
            .position(|item| all.is_wildcard_out_of_order && is_plain(item));
        for item in &mut select.projection {
            match item {
                SelectItem::Wildcard(_) if all.refuses_wildcard => return Err(refusal()),
                SelectItem::Wildcard(options) => {
                    for (name, key) in all.keys.iter().filter(|it| it.1.is_wrong_in_wildcard) {
                        let expr = match key.tables[..] {
                            [None] if !key.is_wrong_by_name => Expr::Identifier(quoted(name)),
                            _ => self.value(name, key)?,
                        };
                        let empty = ReplaceSelectItem { items: Vec::new() };
                        let replaced = &mut options.opt_replace.get_or_insert(empty).items;
                        replaced.push(Box::new(ReplaceSelectElement {
                            expr,
                            column_name: quoted(name),
                            as_keyword: true,
                        }));
                    }
                }
                SelectItem::UnnamedExpr(Expr::Identifier(name))
                    if all.key(&folded(name)).is_wrong_by_name =>
                {
                    let (expr, alias) = (Expr::Identifier(name.clone()), name.clone());
                    *item = SelectItem::ExprWithAlias { expr, alias };
                }
                _ => {}
            }
        }
        if let Some(at) = reordered
            && let SelectItem::Wildcard(options) = &select.projection[at]
        {
            self.added_bytes += all.tables.len() * options.to_string().len();
            within(self.added_bytes, ADDED_BYTES_MAX, "bytes of USING columns")?;
            if let Some(items) = all.wildcards(options) {
                select.projection.splice(at..=at, items);
            }
        }
        all.keys
            .retain(|_, key| key.is_wrong_by_name || !key.tables.contains(&None));
        Ok(all.keys)
    }

    fn joined(&mut self, tables: &mut TableWithJoins) -> Result<Joined, QueryError> {
        let mut left = self.relation(&mut tables.relation)?;
        for join in &mut tables.joins {
            let mut right = self.relation(&mut join.relation)?;
            self.join(&left, &mut right, &mut join.join_operator)?;
            left.add(right);
        }
        Ok(left)
    }

    /// Adds the keys of a join to `right`.
    fn join(
        &mut self,
        left: &Joined,
        right: &mut Joined,
        operator: &mut JoinOperator,
    ) -> Result<(), QueryError> {
        let repeated = repeated(operator);
        if repeated.as_ref().is_none_or(|names| !names.is_empty()) {
            right
                .repeated
                .fill(repeated.filter(|_| right.tables.len() == 1));
        }
        let Some((keeps_left, keeps_right, constraint)) = by_names(operator) else {
            return Ok(());
        };
        let name_of = |table: &Table| table.as_ref().map(folded);
        let (lefts, rights) = (left.tables.iter(), right.tables.iter());
        let is_right_first = lefts.map(name_of).max() >= rights.map(name_of).min();
        let shows_right = keeps_left && is_right_first;
        right.is_wildcard_out_of_order |= is_right_first;
        let JoinConstraint::Using(names) = constraint else {
            right.refuses_wildcard |= shows_right;
            let mut earlier = left.keys.values().chain(right.keys.values());
            return match keeps_right || earlier.any(|key| key.is_wrong_by_name) {
                true => Err(refusal()),
                false => Ok(()),
            };
        };
        let names = names.iter().filter_map(|name| name.0.last()?.as_ident());
        let sides = |name: String| ([left.key(&name), right.key(&name)], name);
        let pairs = Vec::from_iter(names.map(folded).map(sides));
        let is_chained = (pairs.iter().flat_map(|pair| &pair.0)).any(|key| key.is_wrong_by_name);
        if is_chained {
            *constraint = JoinConstraint::On(self.condition(&pairs)?);
            right.refuses_wildcard = true;
        }
        for ([mut key, other], name) in pairs {
            match (keeps_left, keeps_right) {
                (true, true) => key.tables.extend(other.tables),
                // The left side only adds its type.
                (false, true) => {
                    let typing = key.tables.into_iter().filter(Option::is_some);
                    key.tables = other.tables.into_iter().chain(typing).collect();
                }
                (false, false) if key.tables.contains(&None) => key.tables = other.tables,
                (_, false) => {}
            }
            key.is_wrong_by_name |= keeps_right || is_chained;
            key.is_wrong_in_wildcard |= keeps_right || shows_right || other.is_wrong_in_wildcard;
            right.keys.insert(name, key);
        }
        Ok(())
    }

    fn relation(&mut self, relation: &mut TableFactor) -> Result<Joined, QueryError> {
        let (alias, name) = match relation {
            TableFactor::Table { name, alias, .. } => (&*alias, name.0.last()),
            TableFactor::Derived { alias, .. } | TableFactor::UNNEST { alias, .. } => {
                (&*alias, None)
            }
            TableFactor::NestedJoin {
                table_with_joins,
                alias,
            } => match self.joined(table_with_joins)? {
                inner if alias.is_none() => return Ok(inner),
                inner if inner.keys.values().any(|key| key.is_wrong_by_name) => {
                    return Err(refusal());
                }
                _ => (&*alias, None),
            },
            _ => (&None, None),
        };
        let alias = alias.as_ref().map(|alias| &alias.name);
        Ok(Joined {
            tables: vec![alias.or_else(|| name?.as_ident()).cloned()],
            repeated: vec![Some(Vec::new())],
            ..Joined::default()
        })
    }

    /// All pairs are equal. There is at least one, and the result is a balanced tree.
    fn condition(&mut self, pairs: &[([Key; 2], String)]) -> Result<Expr, QueryError> {
        let (op, sides) = if let [(keys, name)] = pairs {
            let values = keys.each_ref().map(|key| self.value(name, key));
            (BinaryOperator::Eq, values)
        } else {
            let halves: [_; 2] = pairs.split_at(pairs.len() / 2).into();
            (BinaryOperator::And, halves.map(|half| self.condition(half)))
        };
        let [left, right] = sides;
        let (left, right) = (Box::new(left?), Box::new(right?));
        Ok(Expr::BinaryOp { left, op, right })
    }

    fn value(&mut self, name: &str, key: &Key) -> Result<Expr, QueryError> {
        let mut columns = Vec::new();
        for table in &key.tables {
            let table = table.clone().ok_or_else(refusal)?;
            self.added_bytes += table.value.len() + name.len() + "., ".len();
            within(self.added_bytes, ADDED_BYTES_MAX, "bytes of USING columns")?;
            columns.push(Expr::CompoundIdentifier(vec![table, quoted(name)]));
        }
        Ok(match columns.len() {
            1 => columns.remove(0),
            _ => call("coalesce", columns),
        })
    }
}

impl Joined {
    fn add(&mut self, other: Self) {
        self.tables.extend(other.tables);
        self.keys.extend(other.keys);
        self.refuses_wildcard |= other.refuses_wildcard;
        self.repeated.extend(other.repeated);
        self.is_wildcard_out_of_order |= other.is_wildcard_out_of_order;
    }

    /// `a.*, b.* EXCLUDE (x)` in place of `*`.
    fn wildcards(&self, options: &WildcardAdditionalOptions) -> Option<Vec<SelectItem>> {
        let each = self
            .tables
            .iter()
            .zip(&self.repeated)
            .map(|(table, repeated)| {
                let names = Vec::from_iter(
                    repeated
                        .as_ref()?
                        .iter()
                        .map(|name| vec![quoted(name)].into()),
                );
                let options = WildcardAdditionalOptions {
                    opt_exclude: (!names.is_empty()).then_some(ExcludeSelectItem::Multiple(names)),
                    ..options.clone()
                };
                let table =
                    SelectItemQualifiedWildcardKind::ObjectName(vec![table.clone()?].into());
                Some(SelectItem::QualifiedWildcard(table, options))
            });
        each.collect()
    }

    fn key(&self, name: &str) -> Key {
        self.keys.get(name).cloned().unwrap_or_else(|| Key {
            tables: match &self.tables[..] {
                [only] => vec![only.clone()],
                _ => vec![None],
            },
            ..Key::default()
        })
    }
}

/// For a join by `USING` or `NATURAL`, whether it keeps the unmatched rows of its left and right side.
fn by_names(join: &mut JoinOperator) -> Option<(bool, bool, &mut JoinConstraint)> {
    let found = match join {
        JoinOperator::Join(on) | JoinOperator::Inner(on) => (false, false, on),
        JoinOperator::Left(on) | JoinOperator::LeftOuter(on) => (true, false, on),
        JoinOperator::Right(on) | JoinOperator::RightOuter(on) => (false, true, on),
        JoinOperator::FullOuter(on) => (true, true, on),
        _ => return None,
    };
    matches!(found.2, JoinConstraint::Using(_) | JoinConstraint::Natural).then_some(found)
}

/// The columns of the right side that a join leaves out, if the statement tells them.
fn repeated(join: &JoinOperator) -> Option<Vec<String>> {
    use JoinOperator::{CrossJoin, FullOuter, Inner, Join, Left, LeftOuter, Right, RightOuter};
    let (Join(on) | Inner(on) | Left(on) | LeftOuter(on) | Right(on) | RightOuter(on)
    | FullOuter(on) | CrossJoin(on)) = join
    else {
        return None;
    };
    match on {
        JoinConstraint::Using(names) => names
            .iter()
            .map(|name| name.0.last()?.as_ident().map(folded))
            .collect(),
        JoinConstraint::Natural => None,
        JoinConstraint::On(_) | JoinConstraint::None => Some(Vec::new()),
    }
}

fn returns(select: &Select, name: &str) -> bool {
    select.projection.iter().any(|item| match item {
        SelectItem::ExprWithAlias { alias, .. } => folded(alias) == name,
        SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts)) => {
            parts.last().is_some_and(|last| folded(last) == name)
        }
        SelectItem::QualifiedWildcard(_, options) => {
            let mut replaced = options.opt_replace.iter().flat_map(|all| &all.items);
            replaced.any(|one| folded(&one.column_name) == name)
        }
        other => matches!(other, SelectItem::Wildcard(_)),
    })
}

fn quoted(name: &str) -> Ident {
    Ident::with_quote('"', name)
}

fn refusal() -> QueryError {
    QueryError::sql(
        "this outer join does not work with USING or NATURAL; \
         join ON a.x = b.x, and select coalesce(a.x, b.x)",
    )
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn column_is_that_of_one_side() {
        let sql = "SELECT id FROM t FULL JOIN (SELECT 5 AS id) b USING (id)";
        expect_wrong_rows(sql, "1 2 3 4 5").await;
        let sql = "SELECT * FROM (SELECT 1 AS id) b LEFT JOIN (SELECT 5 AS id) a USING (id)";
        expect_wrong_rows(sql, "1").await;
        let sql =
            "SELECT id FROM t WHERE EXISTS (SELECT 1 FROM t a JOIN t b USING (id) WHERE id = 1)";
        expect_wrong_rows(sql, "1 2 3 4").await;
    }
}
