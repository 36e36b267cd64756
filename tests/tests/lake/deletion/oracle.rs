//! The rules of `docs/reference/persons.md` for erasing persons, applied to the events as they were sent.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

/// A column, and whether the rows are deleted.
pub(super) type Sharing = (String, bool);

/// The effect of erasing persons.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Erasure {
    /// The ids of the events.
    pub(super) gone: BTreeSet<String>,
    /// The empty name is that of rows without a person.
    pub(super) by_person: BTreeMap<String, u64>,
    pub(super) shared: BTreeMap<Sharing, u64>,
    pub(super) trace_rows_left: u64,
}

pub(super) struct Oracle<'a>(pub(super) &'a [Value]);

fn real<'a>(event: &'a Value, column: &str) -> Option<&'a str> {
    (event[column].as_str()).filter(|id| !["null", "undefined"].contains(id))
}

impl<'a> Oracle<'a> {
    /// The users of an anonymous id, in the order of their links.
    pub(super) fn users_of(&self, device: &str) -> Vec<&'a str> {
        let links = self.0.iter().filter(|event| {
            let is_alias = event["event_type"] == "track" && event["event_name"] == "alias";
            event["anonymous_id"] == device || is_alias && event["data"]["previousId"] == device
        });
        let links =
            links.filter_map(|event| Some((event["timestamp"].as_str(), real(event, "actor_id")?)));
        Vec::from_iter(BTreeSet::from_iter(links).into_iter().map(|link| link.1))
    }

    pub(super) fn person(&self, event: &'a Value) -> Option<&'a str> {
        let owner = |device| self.users_of(device).first().copied().unwrap_or(device);
        real(event, "actor_id").or_else(|| real(event, "anonymous_id").map(owner))
    }

    /// The events that have the same id in a column as this one.
    fn beside(&self, event: &Value, column: &str) -> Vec<&'a Value> {
        let id = real(event, column);
        let is_beside = |other: &&Value| id.is_some() && real(other, column) == id;
        self.0.iter().filter(is_beside).collect()
    }

    fn of_session(&self, event: &Value) -> Vec<&'a str> {
        let events = self.beside(event, "session_id").into_iter();
        events.filter_map(|other| self.person(other)).collect()
    }

    fn of_trace(&self, event: &Value) -> Vec<&'a str> {
        let persons =
            |other| (self.person(other)).map_or_else(|| self.of_session(other), |one| vec![one]);
        (self.beside(event, "trace_id").into_iter().flat_map(persons)).collect()
    }

    pub(super) fn erase(&self, listed: &[String], with_traces: bool) -> Erasure {
        let is_listed = |person: &&str| listed.iter().any(|one| one == person);
        let mut erasure = Erasure::default();
        for event in self.0 {
            let person = self.person(event);
            let device = real(event, "anonymous_id").filter(|_| real(event, "actor_id").is_none());
            // The column that ties the row to a listed person, and all who have a claim.
            let (column, claims) = match (person, device) {
                (_, Some(device)) => ("anonymous_id", self.users_of(device)),
                (Some(_), None) => ("actor_id", Vec::new()),
                _ if self.of_session(event).iter().any(is_listed) => {
                    ("session_id", self.of_session(event))
                }
                _ => ("trace_id", self.of_trace(event)),
            };
            let (is_claimed, is_alone) =
                (claims.iter().any(is_listed), claims.iter().all(is_listed));
            let is_theirs = person.map_or(is_claimed && is_alone, |person| is_listed(&person));
            if is_claimed && !is_alone {
                let sharing = (column.to_owned(), is_theirs);
                *erasure.shared.entry(sharing).or_default() += 1;
            }
            if is_theirs && column == "trace_id" && !with_traces {
                erasure.trace_rows_left += 1;
            } else if is_theirs {
                erasure.gone.extend(event["id"].as_str().map(str::to_owned));
                let name = person.unwrap_or_default().to_owned();
                *erasure.by_person.entry(name).or_default() += 1;
            }
        }
        erasure
    }
}
