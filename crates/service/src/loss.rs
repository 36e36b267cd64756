//! The preview of a deletion, a rule or a retention: the stored rows that it concerns.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use arrow::array::{Array, AsArray as _, RecordBatch};
use arrow::datatypes::Int64Type;
use futures::TryStreamExt as _;
use watershed_access::{Caller, Refusal};
use watershed_query::{Param, SqlQuery};
use watershed_reports::time;
use watershed_schema::TenantId;
use watershed_schema::proto::{Loss, LossExample, LossGroup};
use watershed_schema::sql;
use watershed_schema::sql::Sql;

use crate::Service;
use crate::failure::Failures;

const GROUPS_MAX: usize = 20;
/// The rows of further groups are only in the totals.
const COUNTED_GROUPS_MAX: usize = 10_000;
const EXAMPLES_MAX: usize = 5;
/// The examples that are errors, if there are other rows too.
const ERROR_EXAMPLES_MAX: usize = 2;
const TEXT_CHARS_MAX: usize = 200;

/// Rows of a tenant. Those that meet the condition are candidates, among which a test decides.
#[derive(Default)]
pub(crate) struct Candidates<'a> {
    /// SQL, with `$1`, `$2`, …
    pub(crate) condition: Sql,
    pub(crate) params: &'a [&'a str],
    /// The columns of text that the test reads.
    pub(crate) columns: &'a [&'static str],
    /// A regular expression for a secret, which the result must not show.
    pub(crate) secret: Option<&'a str>,
}

/// A row of a result: one candidate, or several that have the same texts.
#[derive(Clone, Copy)]
pub(crate) struct Texts<'a>(&'a RecordBatch, usize);

impl<'a> Texts<'a> {
    pub(crate) fn get(self, name: &str) -> Option<&'a str> {
        text_at(self.0.column_by_name(name)?, self.1)
    }

    fn owned(self, name: &str) -> String {
        self.get(name).unwrap_or_default().to_owned()
    }

    fn number(self, column: usize) -> i64 {
        let numbers = self.0.column(column).as_primitive::<Int64Type>();
        numbers.value(self.1)
    }
}

/// A text of a result. Columns are strings, and some functions return views.
pub(crate) fn text_at(texts: &dyn Array, row: usize) -> Option<&str> {
    texts
        .is_valid(row)
        .then(|| match texts.as_string_view_opt() {
            Some(views) => views.value(row),
            None => texts.as_string::<i32>().value(row),
        })
}

impl Candidates<'_> {
    fn shown(&self, text: &'static str) -> Sql {
        let text = self.secret.map_or_else(
            || text.into(),
            |secret| {
                sql!(
                    "regexp_replace({text}, {secret}, '***', 'g')",
                    text,
                    secret = Sql::text(secret)
                )
            },
        );
        sql!("left({text}, {TEXT_CHARS_MAX})", text, TEXT_CHARS_MAX)
    }

    /// The columns by which rows are grouped and tested.
    fn keys(&self) -> Sql {
        let service = self.shown("service_name");
        let own = self.columns.iter().filter(|name| **name != "event_type");
        let own = Sql::join(own.map(|name| sql!(", {name}", name)), "");
        sql!("event_type, {service} AS service{own}", service, own)
    }
}

impl Service {
    /// Describes the rows of a tenant that meet an SQL condition. The operation has checked that
    /// the caller may read them.
    pub(crate) async fn loss(
        &self,
        caller: &Caller,
        tenant: &TenantId,
        condition: Sql,
    ) -> Result<Loss, Refusal> {
        let all = Candidates {
            condition,
            ..Candidates::default()
        };
        Box::pin(self.loss_among(caller, tenant, &all, None, &mut |_, _| {})).await
    }

    /// The same for the candidates that pass a test, if there is one. `count` gets each of them once.
    pub(crate) async fn loss_among(
        &self,
        caller: &Caller,
        tenant: &TenantId,
        candidates: &Candidates<'_>,
        test: Option<&(dyn Fn(Texts<'_>) -> bool + Sync)>,
        count: &mut (dyn FnMut(Texts<'_>, u64) + Send),
    ) -> Result<Loss, Refusal> {
        let (condition, keys) = (&candidates.condition, candidates.keys());
        let passes = |row: Texts<'_>| test.is_none_or(|test| test(row));
        let others = candidates
            .columns
            .iter()
            .filter(|name| **name != "event_type");
        let sql = sql!(
            "SELECT count(*), count(CASE WHEN is_error THEN 1 END), CAST(min(timestamp) AS BIGINT), \
             CAST(max(timestamp) AS BIGINT), {keys} FROM events WHERE {condition} GROUP BY {places}",
            keys,
            condition,
            places = Sql::join(5..7 + others.count(), ", ")
        );
        let (mut loss, mut groups) = (Loss::default(), BTreeMap::<_, (u64, u64)>::new());
        let (mut first_us, mut last_us) = (i64::MAX, i64::MIN);
        let mut add_group = |row: Texts<'_>| {
            if passes(row) {
                let [rows, errors] = [0, 1].map(|column| row.number(column).unsigned_abs());
                (loss.rows, loss.errors) = (loss.rows + rows, loss.errors + errors);
                (first_us, last_us) = (first_us.min(row.number(2)), last_us.max(row.number(3)));
                let key = (row.owned("event_type"), row.owned("service"));
                if groups.len() < COUNTED_GROUPS_MAX || groups.contains_key(&key) {
                    let group = groups.entry(key).or_default();
                    *group = (group.0 + rows, group.1 + errors);
                }
                count(row, rows);
            }
            true
        };
        (self.each_row(caller, tenant, sql, candidates.params, &mut add_group)).await?;
        loss.groups = Vec::from_iter(groups.into_iter().map(
            |((event_type, service), (rows, errors))| LossGroup {
                event_type,
                service,
                rows,
                errors,
            },
        ));
        loss.groups.sort_by_key(|group| Reverse(group.rows));
        loss.groups.truncate(GROUPS_MAX);

        let text = candidates
            .shown("coalesce(log_message, error_message, metric_name, event_name, http_url)");
        for (is_error, rows) in [(true, loss.errors), (false, loss.rows - loss.errors)] {
            let wanted = match is_error && loss.errors < loss.rows {
                true => ERROR_EXAMPLES_MAX,
                false => EXAMPLES_MAX - loss.examples.len(),
            };
            // A scan ends at its limit, so that is no more than the rows that it can find.
            let mut left = rows.min(wanted as u64);
            if left == 0 {
                continue;
            }
            let sql = sql!(
                "SELECT CAST(timestamp AS BIGINT), {text} AS example, {keys} FROM events WHERE ({condition}) \
                 AND is_error = {is_error} AND timestamp >= {from} AND timestamp <= {to} {limit}",
                text,
                keys,
                condition,
                is_error,
                from = Sql::text(&time(first_us)),
                to = Sql::text(&time(last_us)),
                limit = test.map_or_else(|| sql!("LIMIT {left}", left), |_| Sql::default()),
            );
            let mut add_example = |row: Texts<'_>| {
                if passes(row) {
                    left -= 1;
                    loss.examples.push(LossExample {
                        timestamp_us: row.number(0),
                        event_type: row.owned("event_type"),
                        service: row.owned("service"),
                        is_error,
                        text: row.owned("example"),
                    });
                }
                left > 0
            };
            (self.each_row(caller, tenant, sql, candidates.params, &mut add_example)).await?;
        }
        Ok(loss)
    }

    /// Passes the rows of a statement to `take` for as long as that returns `true`.
    async fn each_row(
        &self,
        caller: &Caller,
        tenant: &TenantId,
        sql: Sql,
        params: &[&str],
        take: &mut (dyn FnMut(Texts<'_>) -> bool + Send),
    ) -> Result<(), Refusal> {
        let query = SqlQuery {
            tenant: tenant.clone(),
            sql: sql.into(),
            params: Vec::from_iter(params.iter().map(|text| Param::Text((*text).to_owned()))),
            deadline: None,
        };
        let failed = |error| Failures::of(caller).query(&error);
        let mut batches = (Box::pin(self.engine.rows(query)).await.map_err(failed)?).batches;
        while let Some(batch) = batches.try_next().await.map_err(failed)? {
            if !(0..batch.num_rows()).all(|row| take(Texts(&batch, row))) {
                break;
            }
        }
        Ok(())
    }
}

/// Adds the loss of other rows, such as those of another tenant.
pub(crate) fn add(total: &mut Loss, other: Loss) {
    total.rows += other.rows;
    total.errors += other.errors;
    for group in other.groups {
        let is_same = |known: &&mut LossGroup| {
            known.event_type == group.event_type && known.service == group.service
        };
        match total.groups.iter_mut().find(is_same) {
            Some(known) => {
                known.rows += group.rows;
                known.errors += group.errors;
            }
            None => total.groups.push(group),
        }
    }
    total.groups.sort_by_key(|group| Reverse(group.rows));
    total.groups.truncate(GROUPS_MAX);
    total.examples.extend(other.examples);
    total.examples.sort_by_key(|example| !example.is_error);
    total.examples.truncate(EXAMPLES_MAX);
}
