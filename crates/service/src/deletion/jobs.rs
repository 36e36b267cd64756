//! The jobs that a deletion consists of, which its preview follows too.

use std::collections::BTreeSet;

use watershed_access::{Access, Caller, Refusal};
use watershed_schema::TenantId;
use watershed_schema::proto::PeerDeleteFilter;

use super::RowsToDelete;
use super::matching::Matching;
use super::persons::Persons;
use crate::Service;

/// The most actors or persons of one deletion.
const SUBJECTS_MAX: usize = 10_000;

/// The jobs of a deletion that are left. A public key can link any number of ids to a
/// person, so those that do not fit into one job are deleted before the person's own rows and links.
pub(super) struct Jobs {
    pub(super) tenant: TenantId,
    pub(super) last: Option<PeerDeleteFilter>,
    pub(super) persons: Option<Persons>,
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
            persons: (!persons.is_empty()).then(|| Persons::new(persons, has_traces)),
            matching,
        })
    }

    /// For persons, a job has their anonymous ids, sessions and traces.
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
        let Some(persons) = jobs.persons.as_mut().filter(|_| jobs.last.is_some()) else {
            return Ok(jobs.last.take());
        };
        let (person, has_more) = self.next_ids(caller, persons).await?;
        let part = || PeerDeleteFilter {
            tenant: jobs.tenant.as_str().to_owned(),
            // No row has this user.
            actor: uuid::Uuid::new_v4().to_string(),
            ..PeerDeleteFilter::default()
        };
        Ok(Some(PeerDeleteFilter {
            person: Some(person),
            ..jobs.last.take_if(|_| !has_more).unwrap_or_else(part)
        }))
    }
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
