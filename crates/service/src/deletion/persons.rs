//! The anonymous ids, sessions and traces that belong to persons, and those that others share.
//!
//! A row with a `person_id` is that person's. A row without one is a person's if its session, or
//! else its trace, has rows of that person and of no other.

use std::collections::{BTreeMap, BTreeSet};

use arrow::array::AsArray as _;
use arrow::datatypes::Int64Type;
use watershed_access::{Caller, Refusal};
use watershed_schema::Column;
use watershed_schema::proto::{PeerPerson, SharedRows};
use watershed_schema::sql;
use watershed_schema::sql::Sql;

use crate::Service;
use crate::loss::text_at;

/// The most anonymous ids, sessions and traces, each, of one job. More take several jobs.
const PAGE_IDS_MAX: usize = 200_000;
const PAGE_BYTES_MAX: usize = 16 << 20;
/// The ids and the persons that [`SharedRows`] names.
const NAMED_MAX: usize = 10;
const IS_ALIAS: &str = "event_type = 'track' AND event_name = 'alias'";

/// The persons of a deletion, and how far their ids have been read.
#[derive(Default)]
pub(super) struct Persons {
    /// In order.
    pub(super) ids: Vec<String>,
    pub(super) with_traces: bool,
    /// The last id that was read of each column.
    after: BTreeMap<Column, String>,
    /// By column, and by whether the rows are deleted.
    shared: BTreeMap<(Column, bool), Shared>,
    /// The rows that only `with_traces` deletes.
    pub(super) trace_rows: u64,
}

#[derive(Default)]
struct Shared {
    rows: u64,
    ids: Vec<String>,
    persons: BTreeSet<String>,
}

/// The persons that have one anonymous id, session or trace.
#[derive(Default)]
struct Holders {
    id: String,
    /// Of an anonymous id, this is its owner.
    first: String,
    /// The first few that are not listed.
    others: BTreeSet<String>,
    /// The rows that this id decides on.
    rows: u64,
}

impl Persons {
    /// Takes distinct ids in order.
    pub(super) fn new(ids: Vec<String>, with_traces: bool) -> Self {
        Self {
            ids,
            with_traces,
            ..Self::default()
        }
    }

    pub(super) fn has(&self, id: &str) -> bool {
        is_among(&self.ids, id)
    }

    pub(super) fn into_shared(self) -> Vec<SharedRows> {
        let described = |((column, are_deleted), shared): ((Column, bool), Shared)| SharedRows {
            column: column.name().to_owned(),
            are_deleted,
            rows: shared.rows,
            ids: shared.ids,
            persons: shared.persons.into_iter().collect(),
        };
        self.shared.into_iter().map(described).collect()
    }

    /// Counts the rows of an id, and returns whether they are deleted.
    fn decide(&mut self, column: Column, mut holders: Holders) -> bool {
        let is_theirs = match column {
            Column::AnonymousId => self.has(&holders.first),
            _ => holders.others.is_empty(),
        };
        if column == Column::AnonymousId && !is_theirs {
            holders.others = [holders.first].into();
        }
        if column == Column::TraceId && is_theirs {
            self.trace_rows += holders.rows;
        }
        if holders.rows > 0 && !holders.others.is_empty() {
            let shared = self.shared.entry((column, is_theirs)).or_default();
            shared.rows += holders.rows;
            shared.ids.push(holders.id);
            shared.ids.truncate(NAMED_MAX);
            shared.persons.extend(holders.others);
            while shared.persons.len() > NAMED_MAX {
                shared.persons.pop_last();
            }
        }
        is_theirs
    }
}

impl Service {
    /// The ids of the next job, and whether there are more. Traces are also found through sessions,
    /// and both through the rows of anonymous ids, so they come in this order.
    pub(super) async fn next_ids(
        &self,
        caller: &Caller,
        persons: &mut Persons,
    ) -> Result<(PeerPerson, bool), Refusal> {
        let (mut job, mut has_more) = (PeerPerson::default(), false);
        for (column, ids) in [
            (Column::TraceId, &mut job.trace_ids),
            (Column::SessionId, &mut job.session_ids),
            (Column::AnonymousId, &mut job.anonymous_ids),
        ] {
            if !has_more && (column != Column::TraceId || persons.with_traces) {
                (*ids, has_more) = self.page(caller, persons, column).await?;
            }
        }
        job.placeholders = self.engine.placeholders().ids().to_vec();
        job.whole_sessions = !job.session_ids.is_empty();
        Ok((job, has_more))
    }

    /// Counts the rows of the traces that no job has had.
    pub(super) async fn count_traces(
        &self,
        caller: &Caller,
        persons: &mut Persons,
    ) -> Result<(), Refusal> {
        while self.page(caller, persons, Column::TraceId).await?.1 {}
        Ok(())
    }

    /// Those of these ids that are anonymous ids, with their owners.
    pub(super) async fn owners(
        &self,
        caller: &Caller,
        ids: &[String],
    ) -> Result<BTreeMap<String, String>, Refusal> {
        let (sql, mut owners) = (device_holders(&parameters(1, ids.len())), BTreeMap::new());
        let mut add = |holders: Holders| drop(owners.insert(holders.id, holders.first));
        self.each_id(caller, sql, ids, "", &mut add).await?;
        Ok(owners)
    }

    /// The next ids of a column that are the persons', in order, and whether there are more.
    async fn page(
        &self,
        caller: &Caller,
        persons: &mut Persons,
        column: Column,
    ) -> Result<(Vec<String>, bool), Refusal> {
        let (listed, list) = (persons.ids.clone(), parameters(1, persons.ids.len()));
        let sql = match column {
            Column::TraceId => self.trace_holders(&list),
            Column::SessionId => self.session_holders(&list),
            _ => device_holders(&sql!(
                "{own} UNION ALL {previous}",
                own = self.of_persons("anonymous_id", &list),
                previous = previous_ids_of(&list)
            )),
        };
        let after = persons.after.get(&column).cloned().unwrap_or_default();
        let (mut ids, mut bytes, mut has_more) = (Vec::new(), 0, false);
        let mut add = |holders: Holders| {
            has_more |= ids.len() == PAGE_IDS_MAX || bytes > PAGE_BYTES_MAX;
            if !has_more {
                let id = holders.id.clone();
                persons.after.insert(column, id.clone());
                if persons.decide(column, holders) {
                    bytes += id.len();
                    ids.push(id);
                }
            }
        };
        self.each_id(caller, sql, &listed, &after, &mut add).await?;
        Ok((ids, has_more))
    }

    /// Reads a statement with an id, a person and a number of rows, which is ordered by the id. Its
    /// parameters are `after` and the list.
    async fn each_id(
        &self,
        caller: &Caller,
        sql: Sql,
        listed: &[String],
        after: &str,
        take: &mut (dyn FnMut(Holders) + Send),
    ) -> Result<(), Refusal> {
        let params = [after].into_iter().chain(listed.iter().map(String::as_str));
        let mut current = Holders::default();
        let mut finish = |holders: Holders| {
            // The empty id is one too.
            if !self.engine.placeholders().contains(&holders.id) {
                take(holders);
            }
        };
        self.each_batch(caller, sql, params.collect(), |batch| {
            let counts = batch.column(2).as_primitive::<Int64Type>().values().iter();
            for (row, count) in counts.enumerate() {
                let [id, person] = [0, 1].map(|column| text_at(batch.column(column), row));
                if id != Some(current.id.as_str()) {
                    finish(std::mem::take(&mut current));
                    id.unwrap_or_default().clone_into(&mut current.id);
                    person.unwrap_or_default().clone_into(&mut current.first);
                }
                current.rows += count.unsigned_abs();
                let is_new = |id: &&str| current.others.len() < NAMED_MAX && !is_among(listed, id);
                let other = person.filter(is_new).map(str::to_owned);
                current.others.extend(other);
            }
        })
        .await?;
        finish(current);
        Ok(())
    }

    /// The persons of each session of these, and its rows without a person.
    fn session_holders(&self, list: &Sql) -> Sql {
        sql!(
            "SELECT session_id, person_id, count(CASE WHEN person_id IS NULL THEN 1 END) FROM events \
             WHERE session_id > $1 AND session_id IN ({sessions}) GROUP BY 1, 2 ORDER BY 1, 2",
            sessions = self.of_persons("session_id", list)
        )
    }

    /// The same for the traces that have a row of these persons or of one of their sessions. A row
    /// without a person counts for those of its session, and is left to that if it is one of theirs.
    ///
    /// The list is only in filters: in a column, each use would count towards the limit of terms.
    fn trace_holders(&self, list: &Sql) -> Sql {
        let [trace, session] = ["trace_id", "session_id"].map(|column| self.is_real(column));
        let [traces, sessions] = ["trace_id", "session_id"].map(|id| self.of_persons(id, list));
        sql!(
            "SELECT trace_id, coalesce(person_id, stranger), \
               CAST(sum(CASE WHEN person_id IS NULL AND own IS NULL THEN total ELSE 0 END) AS BIGINT) \
             FROM (SELECT trace_id, session_id, person_id, count(*) AS total FROM events \
               WHERE trace_id > $1 AND trace_id IN ({traces} UNION ALL SELECT trace_id FROM events \
                 WHERE {trace} AND person_id IS NULL AND session_id IN ({sessions})) GROUP BY 1, 2, 3) AS parts \
             LEFT JOIN (SELECT DISTINCT id AS own FROM ({sessions})) AS theirs ON own = session_id \
             LEFT JOIN (SELECT session_id AS visit, min(person_id) AS stranger FROM events \
               WHERE {session} AND person_id NOT IN ({list}) GROUP BY 1) AS visits ON visit = session_id \
             GROUP BY 1, 2 ORDER BY 1, 2",
            traces,
            trace,
            sessions,
            session,
            list
        )
    }

    /// The values of a column in the rows of persons. Files without the column are not read.
    fn of_persons(&self, column: &'static str, list: &Sql) -> Sql {
        let is_real = self.is_real(column);
        sql!(
            "SELECT {column} AS id FROM events WHERE {is_real} AND person_id IN ({list})",
            column,
            is_real,
            list
        )
    }

    /// The condition that a column has an id that is no placeholder.
    fn is_real(&self, column: &'static str) -> Sql {
        let ids = self.engine.placeholders().ids().iter();
        let ids = Sql::join(
            ids.map(|id| sql!(", {id}", id = Sql::text(&id.to_lowercase()))),
            "",
        );
        let bare = sql!("btrim({column}, '\"'' ')", column);
        sql!(
            "{column} IS NOT NULL AND btrim({bare}, '0-') <> '' AND lower({bare}) NOT IN (''{ids})",
            column,
            bare,
            ids
        )
    }
}

/// The persons of these anonymous ids, and their rows without a user. The first is the owner: the
/// `person_id` of these rows, or without any the user of the earliest link.
fn device_holders(ids: &Sql) -> Sql {
    sql!(
        "SELECT id, person_id, count(CASE WHEN NOT is_link THEN 1 END), is_link, min(timestamp) \
         FROM (SELECT anonymous_id AS id, person_id, (person_id = actor_id) IS TRUE AS is_link, timestamp \
             FROM events WHERE anonymous_id IS NOT NULL \
           UNION ALL SELECT json_get(data, 'previousId'), person_id, true, timestamp \
             FROM events WHERE {IS_ALIAS} AND person_id = actor_id) AS uses \
         WHERE id > $1 AND id IN ({ids}) GROUP BY 1, 2, 4 ORDER BY 1, 4, 5, 2",
        IS_ALIAS,
        ids
    )
}

pub(super) fn previous_ids_of(users: &Sql) -> Sql {
    sql!(
        "SELECT json_get(data, 'previousId') FROM events WHERE {IS_ALIAS} AND actor_id IN ({users})",
        IS_ALIAS,
        users
    )
}

/// `$3, $4` for two parameters after two others.
pub(super) fn parameters(before: usize, count: usize) -> Sql {
    Sql::join(
        (before + 1..=before + count).map(|at| sql!("${at}", at)),
        ", ",
    )
}

fn is_among(sorted: &[String], id: &str) -> bool {
    sorted.binary_search_by(|one| one.as_str().cmp(id)).is_ok()
}
