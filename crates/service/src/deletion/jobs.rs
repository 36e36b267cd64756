//! The jobs that a deletion consists of, which its preview follows too.

use std::collections::BTreeSet;

use arrow::array::AsArray as _;
use watershed_access::{Access, Caller, Refusal};
use watershed_schema::TenantId;
use watershed_schema::proto::{PeerDeleteFilter, PeerPerson};
use watershed_schema::sql::literal;

use super::RowsToDelete;
use super::matching::Matching;
use crate::Service;

/// The most actors or persons of one deletion.
const SUBJECTS_MAX: usize = 10_000;
/// The most anonymous ids, sessions and traces, each, of one job. More take several jobs.
const PAGE_IDS_MAX: usize = 200_000;
const PAGE_BYTES_MAX: usize = 16 << 20;

/// The jobs of a deletion that are left. A public key can link any number of ids to a
/// person, so those that do not fit into one job are deleted before the person's own rows and links.
pub(super) struct Jobs {
    pub(super) tenant: TenantId,
    pub(super) last: Option<PeerDeleteFilter>,
    /// For persons: their ids, and the last trace, session and anonymous id that a job has had.
    pub(super) persons: Vec<String>,
    /// `None` if their traces stay.
    pub(super) after_trace: Option<String>,
    after_session: String,
    after_device: String,
    pub(super) matching: Option<Matching>,
}

impl Service {
    pub(super) fn jobs(&self, caller: &Caller, rows: RowsToDelete) -> Result<Jobs, Refusal> {
        let tenant = caller.tenant_for(Access::Admin)?;
        let is_import = matches!(rows, RowsToDelete::Import(_));
        let has_traces = matches!(rows, RowsToDelete::PersonsWithTraces(_));
        let matching = match &rows {
            RowsToDelete::Matching(request) => Some(Matching::of_search(request)?),
            RowsToDelete::Text(request) => Some(Matching::of_text(request)?),
            _ => None,
        };
        let (mut ids, persons) = match rows {
            // No row has this actor. Without one, a filter that lost its positions would select all rows.
            RowsToDelete::Matching(_) | RowsToDelete::Text(_) => {
                (vec![uuid::Uuid::new_v4().to_string()], Vec::new())
            }
            RowsToDelete::All => Default::default(),
            RowsToDelete::Import(name) => (vec![name], Vec::new()),
            RowsToDelete::Actors(ids) => (checked("actors", ids)?, Vec::new()),
            RowsToDelete::Persons(ids) | RowsToDelete::PersonsWithTraces(ids) => {
                checked("persons", ids).map(|ids| (ids.clone(), ids))?
            }
        };
        if let Some(id) = (persons.iter()).find(|id| self.engine.placeholders().contains(id)) {
            return Err(Refusal::Invalid(format!(
                "person: {id:?} is a placeholder and names no person; its rows can be deleted as an actor's"
            )));
        }
        let last = PeerDeleteFilter {
            tenant: tenant.as_str().to_owned(),
            actor: ids.pop().unwrap_or_default(),
            is_import,
            more_actors: ids,
            ..PeerDeleteFilter::default()
        };
        Ok(Jobs {
            tenant,
            last: Some(last),
            persons,
            after_trace: has_traces.then(String::new),
            after_session: String::new(),
            after_device: String::new(),
            matching,
        })
    }

    /// For persons, a job has their sessions and the anonymous ids that were ever linked to them.
    pub(super) async fn next_job(
        &self,
        caller: &Caller,
        jobs: &mut Jobs,
    ) -> Result<Option<PeerDeleteFilter>, Refusal> {
        if let Some((matching, last)) = jobs.matching.as_mut().zip(jobs.last.clone()) {
            let job = self
                .next_matches(caller, &jobs.tenant, matching, last)
                .await?;
            jobs.last.take_if(|_| matching.is_done());
            return Ok(job);
        }
        let Some(last) = jobs.last.as_ref().filter(|_| !jobs.persons.is_empty()) else {
            return Ok(jobs.last.take());
        };
        let (tenant, list) = (last.tenant.clone(), parameters(1, jobs.persons.len()));
        // Files without the column are not read.
        let of_persons = |column: &str| {
            format!(
                "SELECT {column} AS id FROM events WHERE {column} IS NOT NULL AND person_id IN ({list})"
            )
        };
        let linked = format!(
            "{} UNION ALL {}",
            of_persons("anonymous_id"),
            previous_ids_of(&list)
        );
        let mut person = PeerPerson {
            placeholders: self.engine.placeholders().ids().to_vec(),
            ..PeerPerson::default()
        };
        // Traces are also found through sessions, and both through the rows of anonymous ids.
        let (sessions, mut has_more) = (of_persons("session_id"), false);
        for (select, ids, after) in [
            (
                self.traces_of(&list),
                &mut person.trace_ids,
                jobs.after_trace.as_mut(),
            ),
            (
                sessions,
                &mut person.session_ids,
                Some(&mut jobs.after_session),
            ),
            (
                linked,
                &mut person.anonymous_ids,
                Some(&mut jobs.after_device),
            ),
        ] {
            if !has_more && let Some(after) = after {
                (*ids, has_more) = self.page(caller, &select, &jobs.persons, after).await?;
            }
        }
        let part = || PeerDeleteFilter {
            tenant,
            // No row has this user.
            actor: uuid::Uuid::new_v4().to_string(),
            ..PeerDeleteFilter::default()
        };
        Ok(Some(PeerDeleteFilter {
            person: Some(person),
            ..jobs.last.take_if(|_| !has_more).unwrap_or_else(part)
        }))
    }

    /// The next ids of a statement, in order, and whether there are more.
    async fn page(
        &self,
        caller: &Caller,
        select: &str,
        persons: &[String],
        after: &mut String,
    ) -> Result<(Vec<String>, bool), Refusal> {
        let sql = format!(
            "SELECT DISTINCT id FROM ({select}) WHERE id > $1 ORDER BY id LIMIT {}",
            PAGE_IDS_MAX + 1
        );
        let params = [&*after]
            .into_iter()
            .chain(persons)
            .map(String::as_str)
            .collect();
        let (mut ids, mut bytes, mut has_more) = (Vec::new(), 0, false);
        self.each_batch(caller, sql, params, |batch| {
            for id in batch.column(0).as_string::<i32>().iter().flatten() {
                has_more |= ids.len() == PAGE_IDS_MAX || bytes > PAGE_BYTES_MAX;
                bytes += id.len();
                ids.extend((!has_more).then(|| id.to_owned()));
            }
        })
        .await?;
        if let Some(last) = ids.last() {
            after.clone_from(last);
        }
        ids.retain(|id| !self.engine.placeholders().contains(id));
        Ok((ids, has_more))
    }

    /// The traces that have a row of these persons, or a row without a person in one of their sessions.
    pub(super) fn traces_of(&self, persons: &str) -> String {
        let [trace, session] = ["trace_id", "session_id"].map(|column| self.is_real(column));
        format!(
            "SELECT trace_id AS id FROM events WHERE {trace} AND person_id IN ({persons}) \
             UNION ALL SELECT trace_id FROM events WHERE {trace} AND person_id IS NULL AND session_id IN \
             (SELECT session_id FROM events WHERE {session} AND person_id IN ({persons}))"
        )
    }

    /// The condition that a column has an id that is no placeholder.
    fn is_real(&self, column: &str) -> String {
        let ids = self.engine.placeholders().ids().iter();
        let ids = String::from_iter(ids.map(|id| format!(", {}", literal(&id.to_lowercase()))));
        let bare = format!("btrim({column}, '\"'' ')");
        format!(
            "{column} IS NOT NULL AND btrim({bare}, '0-') <> '' AND lower({bare}) NOT IN (''{ids})"
        )
    }
}

pub(super) fn previous_ids_of(users: &str) -> String {
    format!(
        "SELECT json_get(data, 'previousId') FROM events \
         WHERE event_type = 'track' AND event_name = 'alias' AND actor_id IN ({users})"
    )
}

/// `$3, $4` for two parameters after two others.
pub(super) fn parameters(before: usize, count: usize) -> String {
    Vec::from_iter((before + 1..=before + count).map(|at| format!("${at}"))).join(", ")
}

/// The distinct ids in order. No id, or an empty one, would select all rows.
fn checked(field: &str, ids: Vec<String>) -> Result<Vec<String>, Refusal> {
    let ids = BTreeSet::from_iter(ids);
    if ids.first().is_none_or(String::is_empty) {
        return Err(Refusal::Invalid(format!(
            "{field}: an id must not be empty"
        )));
    }
    if ids.len() > SUBJECTS_MAX {
        return Err(Refusal::Invalid(format!(
            "{field}: has {} ids, limit {SUBJECTS_MAX}",
            ids.len()
        )));
    }
    Ok(ids.into_iter().collect())
}
