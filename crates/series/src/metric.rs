//! A stored metric, and the names that its series may have in PromQL.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use watershed_promql::{Matcher, NAME};

use crate::names;

pub(crate) const BUCKET: &str = "_bucket";
pub(crate) const SUM: &str = "_sum";
pub(crate) const COUNT: &str = "_count";

/// The columns that tell metrics apart; null is the empty text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct NameColumns<'a> {
    /// `event_source`.
    pub source: &'a str,
    /// `metric_name`.
    pub name: &'a str,
    /// `metric_unit`.
    pub unit: &'a str,
    /// `metric_type`.
    pub kind: &'a str,
}

/// A stored name, unit and type.
#[derive(Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Metric {
    pub(crate) name: Box<str>,
    pub(crate) unit: Box<str>,
    pub(crate) kind: Box<str>,
    /// Whether it came by remote write, so that its names are final.
    pub is_verbatim: bool,
    pub(crate) family: Arc<str>,
    /// The name of its series that are gauges and not sums, if that is another.
    pub(crate) ratio: Option<Arc<str>>,
}

impl Metric {
    /// The metric of a row.
    #[must_use]
    pub fn new(columns: NameColumns<'_>) -> Self {
        let NameColumns {
            name, unit, kind, ..
        } = columns;
        let is_verbatim = columns.source == "prometheus";
        let family = match kind {
            _ if is_verbatim => name.into(),
            "counter" => names::metric(name, unit, "total").into(),
            _ => names::metric(name, unit, "").into(),
        };
        let is_ratio = !is_verbatim && unit == "1" && kind == "gauge";
        Self {
            name: name.into(),
            unit: unit.into(),
            kind: kind.into(),
            is_verbatim,
            family,
            ratio: is_ratio.then(|| names::metric(name, unit, "ratio").into()),
        }
    }

    /// Whether a series of this metric may have a name that the matchers accept.
    #[must_use]
    pub fn may_match(&self, matchers: &[Matcher]) -> bool {
        let suffixes: &[&str] = if self.has_parts() {
            &["", BUCKET, SUM, COUNT]
        } else {
            &[""]
        };
        let mut families = self.ratio.iter().chain([&self.family]);
        families.any(|family| {
            suffixes
                .iter()
                .any(|suffix| self.is_named(family, suffix, matchers))
        })
    }

    /// The name of all its series, unless that depends on their rows.
    #[must_use]
    pub fn only_name(&self) -> Option<&str> {
        let is_described = self.is_verbatim && !self.kind.is_empty();
        (!self.has_parts() && self.ratio.is_none() && !is_described).then_some(&self.family)
    }

    /// The memory that it takes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        2 * size_of::<Self>() + self.name.len() + self.unit.len() + 2 * self.family.len()
    }

    fn has_parts(&self) -> bool {
        !self.is_verbatim && matches!(&*self.kind, "histogram" | "summary")
    }

    /// An equality also accepts the name that was sent.
    pub(crate) fn is_named(&self, family: &str, suffix: &str, matchers: &[Matcher]) -> bool {
        let mut of_name = matchers.iter().filter(|matcher| matcher.name() == NAME);
        of_name.all(|matcher| match matcher.equals() {
            Some(name) => (name.strip_suffix(suffix))
                .is_some_and(|rest| rest == family || *rest == *self.name),
            None if suffix.is_empty() => matcher.matches(family),
            None => matcher.matches(&format!("{family}{suffix}")),
        })
    }
}
