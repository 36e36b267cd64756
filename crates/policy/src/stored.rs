//! The stored object of a tenant or of the defaults: its documents, and the retention that waits.
//!
//! Release 0.1.3 stored one document and the operator's bounds. Such an object is divided when it is
//! read, and both fields are still written, so that its nodes obey the same rules and limits.

use serde::{Deserialize, Serialize};
use watershed_schema::EventType;

use crate::{Bounds, Kept, Policy, Rule};

/// The writer of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Author {
    /// An admin of all tenants.
    Operator,
    /// The tenant's own admin.
    Tenant,
}

impl Author {
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Operator => "operator",
            Self::Tenant => "tenant",
        }
    }
}

/// An earlier retention that still applies.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Hold {
    pub(crate) event_type: String,
    /// `None` keeps the events indefinitely. A setting can have a value that no policy may have.
    pub(crate) kept_ms: Option<i64>,
    pub(crate) until_ms: i64,
}

impl Hold {
    pub(crate) fn kept(&self) -> Kept {
        self.kept_ms.map_or(Kept::Forever, Kept::Millis)
    }
}

/// The contents of an object. A document without a version gets that of the object when it is read.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Stored {
    pub(crate) operator: Option<Policy>,
    pub(crate) tenant: Option<Policy>,
    pub(crate) holds: Vec<Hold>,
    /// Whether `operator` is a document of 0.1.3 that either author may have written.
    is_shared: bool,
}

/// The JSON of an object.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Encoded {
    policy: Policy,
    granted: Bounds,
    /// Absent if a node of 0.1.3 wrote last.
    documents: Option<Stored>,
    /// Those of the operator and of the tenant. Release 0.1.4 would refuse a document that has them.
    #[serde(skip_serializing_if = "watershed_documents::is_default")]
    keep_columns: [Vec<String>; 2],
}

impl Stored {
    /// Reads an object with this version.
    ///
    /// # Errors
    /// When a later release wrote what this one does not know.
    pub fn read(value: &[u8], version: u64) -> Result<Self, serde_json::Error> {
        let Encoded {
            policy,
            granted,
            documents,
            keep_columns,
        } = serde_json::from_slice(value)?;
        let mut stored = documents.unwrap_or_else(|| Self::divided(policy, granted));
        let documents = [&mut stored.operator, &mut stored.tenant].into_iter();
        for (document, columns) in documents.zip(keep_columns) {
            if let Some(document) = document {
                document.version.get_or_insert(version);
                document.keep_columns = columns;
            }
        }
        Ok(stored)
    }

    /// `granted` has the bounds of the last document of an operator, so one with others is the tenant's.
    fn divided(policy: Policy, granted: Bounds) -> Self {
        let has_grant = granted != Bounds::default();
        if policy.retention == granted.retention && policy.limits == granted.limits {
            return Self {
                operator: Some(policy),
                is_shared: !has_grant,
                ..Self::default()
            };
        }
        Self {
            operator: has_grant.then(|| Policy {
                retention: granted.retention,
                limits: granted.limits,
                ..Policy::default()
            }),
            tenant: Some(policy).filter(|policy| *policy != Policy::default()),
            ..Self::default()
        }
    }

    /// The value of its object; none if there is nothing to store.
    #[must_use]
    pub fn write(&self) -> Option<Vec<u8>> {
        if !self.has_documents() && self.holds.is_empty() {
            return None;
        }
        let bounds = |document: Option<&Policy>| document.cloned().unwrap_or_default();
        let granted = bounds(self.operator.as_ref());
        let mut documents = self.clone();
        let keep_columns = [&mut documents.operator, &mut documents.tenant].map(|document| {
            let columns = document
                .as_mut()
                .map(|it| std::mem::take(&mut it.keep_columns));
            columns.unwrap_or_default()
        });
        let encoded = Encoded {
            keep_columns,
            policy: Policy {
                version: None,
                keep_columns: Vec::new(),
                rules: self.rules().cloned().collect(),
                ..bounds(self.tenant.as_ref().or(self.operator.as_ref()))
            },
            granted: Bounds {
                retention: granted.retention,
                limits: granted.limits,
            },
            documents: Some(documents),
        };
        serde_json::to_vec(&encoded).ok()
    }

    #[must_use]
    pub fn has_documents(&self) -> bool {
        self.operator.is_some() || self.tenant.is_some()
    }

    /// The document that an author reads and replaces.
    #[must_use]
    pub fn document(&self, author: Author) -> Option<&Policy> {
        match author {
            Author::Tenant if !self.is_shared => self.tenant.as_ref(),
            _ => self.operator.as_ref(),
        }
    }

    /// The document that applies beside that of an author.
    #[must_use]
    pub fn other_document(&self, author: Author) -> Option<&Policy> {
        match author {
            Author::Operator => self.tenant.as_ref(),
            Author::Tenant => self.operator.as_ref().filter(|_| !self.is_shared),
        }
    }

    /// The same with an author's document replaced or deleted. Of a shared document, a tenant cannot
    /// take the rules that remove fields, because an operator may rely on them.
    #[must_use]
    pub fn with(&self, author: Author, document: Option<Policy>) -> Self {
        let mut next = self.clone();
        if std::mem::take(&mut next.is_shared) && author == Author::Tenant {
            next.operator = next.operator.and_then(|mut shared| {
                shared.rules.retain(|rule| !rule.remove.is_empty());
                (!shared.rules.is_empty()).then_some(shared)
            });
        }
        match author {
            Author::Operator => next.operator = document,
            Author::Tenant => next.tenant = document,
        }
        next
    }

    /// The longest retention that is held at a time.
    pub(crate) fn held(&self, kind: EventType, at_ms: i64) -> Option<Kept> {
        let applies = |hold: &&Hold| hold.event_type == kind.as_str() && at_ms < hold.until_ms;
        self.holds.iter().filter(applies).map(Hold::kept).max()
    }

    /// The `keep_columns` of both documents.
    pub fn keep_columns(&self) -> impl Iterator<Item = &String> {
        let documents = self.operator.iter().chain(&self.tenant);
        documents.flat_map(|document| &document.keep_columns)
    }

    /// The operator's rules, then the tenant's other ones.
    pub fn rules(&self) -> impl Iterator<Item = &Rule> {
        let first = self.operator.as_ref().map_or(&[][..], |all| &all.rules);
        let second = self.tenant.iter().flat_map(|all| &all.rules);
        first
            .iter()
            .chain(second.filter(|rule| !first.contains(rule)))
    }
}
