//! The rows of a tenant that a deletion removes.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{Column, EventType, Placeholders, Row, Value, proto};

/// The start of `workflow_id` in imported rows; the name of the import follows.
pub(crate) const IMPORT_PREFIX: &str = "import:";

/// Rows of one tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeletedRows {
    /// All.
    All,
    /// Those with one of these as `actor_id` or `anonymous_id`.
    Actors(BTreeSet<String>),
    /// Those with one of these as `workflow_id`.
    Workflows(BTreeSet<String>),
    /// Those of persons.
    Persons {
        /// Selects by `actor_id`.
        users: BTreeSet<String>,
        /// Selects rows without a user.
        anonymous_ids: BTreeSet<String>,
        /// Selects replay events without a user, unless `whole_sessions` is set.
        sessions: BTreeSet<String>,
        /// Whether `sessions` selects as `traces` does. Releases before 0.1.5 do not set it.
        #[serde(default)]
        whole_sessions: bool,
        /// The values of `actor_id` that name no user.
        placeholders: Vec<String>,
        /// Selects rows without a user and without an anonymous id.
        #[serde(default)]
        traces: BTreeSet<String>,
    },
    /// Those at these [positions](Self::position).
    Positions(BTreeSet<u64>),
}

impl DeletedRows {
    /// The sequence numbers of one shard among positions.
    pub const SHARD_POSITIONS: u64 = 1 << 48;

    /// A row's `_shard` and `_seq` as one number.
    #[must_use]
    pub fn position(shard: i64, seq: i64) -> u64 {
        (shard.unsigned_abs().saturating_mul(Self::SHARD_POSITIONS))
            .saturating_add(seq.unsigned_abs())
    }

    /// The selection of a request.
    #[must_use]
    pub fn of(request: &proto::PeerDeleteFilter) -> Self {
        let ids = request.more_actors.iter().chain([&request.actor]).cloned();
        match &request.person {
            _ if !request.positions.is_empty() => {
                Self::Positions(request.positions.iter().copied().collect())
            }
            Some(person) => Self::Persons {
                users: ids.collect(),
                anonymous_ids: person.anonymous_ids.iter().cloned().collect(),
                sessions: person.session_ids.iter().cloned().collect(),
                whole_sessions: person.whole_sessions,
                placeholders: person.placeholders.clone(),
                traces: person.trace_ids.iter().cloned().collect(),
            },
            None if request.is_import => {
                Self::Workflows(ids.map(|name| format!("{IMPORT_PREFIX}{name}")).collect())
            }
            None if request.actor.is_empty() && request.more_actors.is_empty() => Self::All,
            None => Self::Actors(ids.collect()),
        }
    }

    /// Every selected row has one of the values in its column, unless all rows or positions are selected.
    #[must_use]
    pub fn keys(&self) -> Vec<(Column, &BTreeSet<String>)> {
        let mut keys = match self {
            Self::All | Self::Positions(_) => Vec::new(),
            Self::Actors(ids) => vec![(Column::ActorId, ids), (Column::AnonymousId, ids)],
            Self::Workflows(ids) => vec![(Column::WorkflowId, ids)],
            Self::Persons {
                users,
                anonymous_ids,
                sessions,
                traces,
                ..
            } => vec![
                (Column::ActorId, users),
                (Column::AnonymousId, anonymous_ids),
                (Column::SessionId, sessions),
                (Column::TraceId, traces),
            ],
        };
        keys.retain(|(_, values)| !values.is_empty());
        keys
    }

    /// Whether the sessions among the [keys](Self::keys) select rows of all types, and not only replays.
    #[must_use]
    pub fn has_whole_sessions(&self) -> bool {
        matches!(self, Self::Persons { sessions, whole_sessions: true, .. } if !sessions.is_empty())
    }

    /// The columns that [`Self::matches`] reads.
    #[must_use]
    pub fn columns(&self) -> &'static [Column] {
        match self {
            Self::All => &[],
            Self::Positions(_) => &[Column::Shard, Column::Sequence],
            Self::Actors(_) => &[Column::ActorId, Column::AnonymousId],
            Self::Workflows(_) => &[Column::WorkflowId],
            Self::Persons { traces, .. } if !traces.is_empty() => &[
                Column::ActorId,
                Column::AnonymousId,
                Column::SessionId,
                Column::EventType,
                Column::TraceId,
            ],
            Self::Persons { .. } => &[
                Column::ActorId,
                Column::AnonymousId,
                Column::SessionId,
                Column::EventType,
            ],
        }
    }

    /// Whether a row of a dead letter is selected. One whose ids cannot be read is.
    #[must_use]
    pub fn matches_row(&self, position: u64, row: &Row<'_>) -> bool {
        if let Self::Positions(positions) = self {
            return positions.contains(&position);
        }
        self.matches(|column| row.get(column).ok().flatten().and_then(Value::as_str))
            || self.keys().iter().any(|(key, _)| row.get(*key).is_err())
    }

    /// Whether the row with these texts is selected. Texts show no position.
    pub fn matches<'a>(&self, text: impl Fn(Column) -> Option<&'a str>) -> bool {
        let is_in =
            |column, ids: &BTreeSet<String>| text(column).is_some_and(|id| ids.contains(id));
        match self {
            Self::All => true,
            Self::Positions(_) => false,
            Self::Actors(ids) => is_in(Column::ActorId, ids) || is_in(Column::AnonymousId, ids),
            Self::Workflows(ids) => is_in(Column::WorkflowId, ids),
            Self::Persons {
                users,
                anonymous_ids,
                sessions,
                whole_sessions,
                placeholders,
                traces,
            } => {
                let is_no_user = |id| Placeholders::new(placeholders).contains(id);
                let has_no_device = || text(Column::AnonymousId).is_none_or(is_no_user);
                let is_of_session = || match whole_sessions {
                    true => has_no_device(),
                    false => text(Column::EventType) == Some(EventType::Replay.as_str()),
                };
                let is_linked = is_in(Column::AnonymousId, anonymous_ids)
                    || is_in(Column::SessionId, sessions) && is_of_session()
                    || is_in(Column::TraceId, traces) && has_no_device();
                is_in(Column::ActorId, users)
                    || is_linked && text(Column::ActorId).is_none_or(is_no_user)
            }
        }
    }
}

impl From<Option<String>> for DeletedRows {
    /// An actor's rows, or all.
    fn from(actor: Option<String>) -> Self {
        actor.map_or(Self::All, |id| Self::Actors([id].into()))
    }
}
