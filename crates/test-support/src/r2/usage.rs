//! Counts of requests, and their prices.

use std::collections::BTreeMap;

use crate::proxy::Fault;

/// The classes in which requests are billed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    A,
    B,
    Free,
    CatalogRead,
    CatalogWrite,
}

impl Class {
    /// From `r2/pricing.mdx` and `basin-catalog/platform/pricing.mdx`, without the free amounts.
    pub fn dollars_per_million(self) -> f64 {
        match self {
            Self::A => 4.5,
            Self::B => 0.36,
            Self::Free => 0.0,
            Self::CatalogRead | Self::CatalogWrite => 9.0,
        }
    }
}

#[derive(Clone, Debug, Default)]
pub struct Usage {
    /// All requests, by class and kind.
    pub requests: BTreeMap<(Class, String), u32>,
    /// Those that broke a rule, by status and kind, such as `429 commit`.
    pub refused: BTreeMap<String, u32>,
}

impl Usage {
    pub(super) fn count(&mut self, (class, kind): (Class, String), refusal: Option<&Fault>) {
        if let Some(Fault::Answered { status, .. }) = refusal {
            *self.refused.entry(format!("{status} {kind}")).or_default() += 1;
        }
        *self.requests.entry((class, kind)).or_default() += 1;
    }

    /// Checks that no rule was broken, except at a node's start: each tries the blocked hint once,
    /// and several may claim a new lake in the same second.
    #[track_caller]
    pub fn assert_within_rules(&self, starts: u32) {
        let mut refused = self.refused.clone();
        let hints = refused.remove("409 commit").unwrap_or_default();
        refused.remove("429 PUT owner");
        assert!(refused.is_empty() && hints <= starts, "{self:#?}");
    }
}
