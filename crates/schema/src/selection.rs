//! A part of the Rust client's API since release 0.1.2. Nodes use [`crate::DeletedRows`].

use std::collections::BTreeSet;

use crate::deleted_rows::IMPORT_PREFIX;
use crate::{Column, EventType, Placeholders, proto};

/// Rows of one tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selection {
    /// All.
    All,
    /// Those with this `actor_id` or `anonymous_id`.
    Actor(String),
    /// Those with this `workflow_id`.
    Workflow(String),
    /// Those with this `actor_id`.
    User(String),
    /// Those without a user that have one of these anonymous ids.
    Anonymous(BTreeSet<String>, Placeholders),
    /// Replay events without a user in one of these sessions.
    Replays(BTreeSet<String>, Placeholders),
}

impl Selection {
    /// The selections of a request, in the order in which they are deleted. A person's rows come
    /// before the rows that lead to them, so a deletion that failed can be repeated.
    #[must_use]
    pub fn all_of(request: &proto::PeerDeleteFilter) -> Vec<Self> {
        let actor = request.actor.clone();
        match &request.person {
            Some(person) => {
                let placeholders = Placeholders::new(&person.placeholders);
                let set = |ids: &[String]| ids.iter().cloned().collect();
                vec![
                    Self::Replays(set(&person.session_ids), placeholders.clone()),
                    Self::Anonymous(set(&person.anonymous_ids), placeholders),
                    Self::User(actor),
                ]
            }
            None if request.is_import => vec![Self::Workflow(format!("{IMPORT_PREFIX}{actor}"))],
            None if actor.is_empty() => vec![Self::All],
            None => vec![Self::Actor(actor)],
        }
    }

    /// Every selected row has one of the [values](Self::values) in one of these columns, if there are any.
    #[must_use]
    pub fn keys(&self) -> &'static [Column] {
        match self {
            Self::All => &[],
            Self::Actor(_) => &[Column::ActorId, Column::AnonymousId],
            Self::Workflow(_) => &[Column::WorkflowId],
            Self::User(_) => &[Column::ActorId],
            Self::Anonymous(..) => &[Column::AnonymousId],
            Self::Replays(..) => &[Column::SessionId],
        }
    }

    /// The values of the [keys](Self::keys).
    #[must_use]
    pub fn values(&self) -> Vec<&str> {
        match self {
            Self::All => Vec::new(),
            Self::Actor(id) | Self::Workflow(id) | Self::User(id) => vec![id],
            Self::Anonymous(ids, _) | Self::Replays(ids, _) => {
                ids.iter().map(String::as_str).collect()
            }
        }
    }

    /// The columns that [`Self::matches`] reads.
    #[must_use]
    pub fn columns(&self) -> &'static [Column] {
        match self {
            Self::Anonymous(..) => &[Column::AnonymousId, Column::ActorId],
            Self::Replays(..) => &[Column::SessionId, Column::ActorId, Column::EventType],
            _ => self.keys(),
        }
    }

    /// Whether the row with these texts is selected.
    pub fn matches<'a>(&self, text: impl Fn(Column) -> Option<&'a str>) -> bool {
        let mut keys = self.keys().iter().filter_map(|column| text(*column));
        match self {
            Self::All => true,
            Self::Actor(id) | Self::Workflow(id) | Self::User(id) => keys.any(|key| key == id),
            Self::Anonymous(ids, placeholders) | Self::Replays(ids, placeholders) => {
                keys.any(|key| ids.contains(key))
                    && placeholders.real(text(Column::ActorId)).is_none()
                    && (matches!(self, Self::Anonymous(..))
                        || text(Column::EventType) == Some(EventType::Replay.as_str()))
            }
        }
    }
}

impl From<Option<String>> for Selection {
    /// An actor's rows, or all.
    fn from(actor: Option<String>) -> Self {
        actor.map_or(Self::All, Self::Actor)
    }
}
