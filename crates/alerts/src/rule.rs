//! A checked rule, and the step from the result of its query to the labels of its alerts.

use std::collections::BTreeMap;

use watershed_panels::{Invalid, Labels, Query, QueryKind, Span, at_most, invalid};
use watershed_promql::{Kind, NAME, Steps};

use crate::file::{ErrorChange, Group, RuleText};
use crate::template::Template;

/// The alerts of one rule, unless its group has a lower limit.
pub(crate) const ALERTS_MAX: usize = 1_000;
const WINDOW_DEFAULT: Span = Span(300_000);
const LOOKBACK_DEFAULT: Span = Span(3_600_000);
const LABELS_MAX: usize = 64;
/// Longer names and values of labels are cut.
const LABEL_BYTES_MAX: usize = 512;

/// One row or series of a result.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Sample {
    pub labels: Labels,
    pub value: f64,
    /// The search for the events behind it.
    pub events: String,
    /// Annotations that the rule's own replace.
    pub notes: Labels,
}

/// The way in which the samples of a rule are found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// The value of each series of the query over the window.
    Totals,
    /// Each row of a statement.
    Rows,
    /// Error groups among the events of the search.
    Errors(ErrorChange),
    /// The groups of a search that have events within this many milliseconds, but none in the window.
    Silent(i64),
}

/// A rule that can be evaluated.
#[derive(Clone, Debug)]
pub struct Rule {
    /// Identifies the rule's state across edits. As in Prometheus, it changes with the name and the labels.
    pub key: String,
    pub name: String,
    pub text: RuleText,
    pub query: Query,
    pub source: Source,
    pub window_ms: i64,
    pub(crate) offset_ms: i64,
    pub notify: Vec<String>,
    /// Parts of the rule that have no effect.
    pub warnings: Vec<String>,
    limit: usize,
    above: Option<f64>,
    labels: Vec<(String, Template)>,
    annotations: Vec<(String, Template)>,
}

impl RuleText {
    fn query(&self) -> Result<(Query, Source), Invalid> {
        let query = Query {
            search: (self.search.clone()).or(self.errors.map(|_| String::new())),
            by: self.by.clone(),
            sql: self.sql.clone(),
            promql: Vec::from_iter(self.expr.clone()),
            ..Query::default()
        };
        let query = match &self.panel {
            None if query == Query::default() => {
                return invalid("needs expr, sql, search, errors or panel");
            }
            None => query,
            Some(_) if query != Query::default() => {
                return invalid("has a panel and another query");
            }
            Some(panel) => panel.check().map(|()| panel.query.clone())?,
        };
        let is_search = query.kind()? == QueryKind::Search;
        let source = match self.errors {
            Some(_) if !is_search || !self.by.is_empty() => {
                return invalid("errors: goes only with search");
            }
            Some(change) => Source::Errors(change),
            None if self.absent && !query.by.is_empty() => {
                Source::Silent(self.lookback.unwrap_or(LOOKBACK_DEFAULT).0)
            }
            None if self.sql.is_some() => Source::Rows,
            None => Source::Totals,
        };
        Ok((query, source))
    }

    fn check_conditions(&self, source: Source, window: Span) -> Result<(), Invalid> {
        let has_threshold = self.above.is_some() || self.below.is_some();
        let is_plain = Self {
            record: self.record.clone(),
            expr: self.expr.clone(),
            labels: self.labels.clone(),
            ..Self::default()
        } == *self;
        match source {
            _ if self.alert.is_empty() == self.record.is_empty() => {
                invalid("needs either alert or record")
            }
            _ if !self.record.is_empty() && !is_plain => {
                invalid("record: takes only expr and labels")
            }
            _ if window.0 < 1_000 => invalid(format!("window: {window} is less than 1s")),
            _ if self.absent && has_threshold => invalid("absent: does not go with above or below"),
            _ if self
                .above
                .iter()
                .chain(&self.below)
                .any(|bound| !bound.is_finite()) =>
            {
                invalid("above, below: must be finite numbers")
            }
            Source::Silent(lookback) if lookback <= window.0 => invalid(format!(
                "lookback: {} must be longer than the window of {window}",
                Span(lookback)
            )),
            Source::Silent(_) => Ok(()),
            _ if self.lookback.is_some() => invalid("lookback: goes only with absent and by"),
            _ => Ok(()),
        }
    }
}

fn check_expr(text: &str) -> Result<(), Invalid> {
    let query = watershed_promql::Query::parse(text, Steps::instant(0), 1);
    match query.map(|query| query.kind()) {
        Ok(Kind::Scalar | Kind::Vector) => Ok(()),
        Ok(_) => invalid("expr: must be an instant vector or a scalar"),
        Err(error) => invalid(format!("expr: {error}")),
    }
}

impl Rule {
    pub(crate) fn new(group: &Group, at: usize) -> Result<Self, Invalid> {
        let text = &group.rules[at];
        let (query, source) = text.query()?;
        let range = text.panel.as_ref().and_then(|panel| panel.range);
        let window = text.window.or(range).unwrap_or(WINDOW_DEFAULT);
        text.check_conditions(source, window)?;
        text.expr.as_deref().map(check_expr).transpose()?;
        let name = format!("{}{}", text.alert, text.record);
        at_most("name", name.len(), "bytes", 200)?;
        let mut labels = group.labels.clone();
        labels.extend(text.labels.clone());
        at_most("labels", labels.len(), "entries", LABELS_MAX)?;
        at_most("annotations", text.annotations.len(), "entries", LABELS_MAX)?;
        let mut warnings = Vec::new();
        if text.expr.is_none() && window.0 < group.interval_ms() {
            warnings.push(format!(
                "the window of {window} is shorter than the interval, so some events are never seen"
            ));
        }
        let mut templates = |all: &Labels| {
            let compile = |(name, text): (&String, &String)| {
                let template = Template::parse(text).unwrap_or_else(|reason| {
                    warnings.push(format!(
                        "{name:.100}: is used as plain text, because {reason}"
                    ));
                    Template::plain(text)
                });
                (label_name(name), template)
            };
            Vec::from_iter(all.iter().map(compile))
        };
        let is_twin = |other: &&RuleText| {
            (&other.alert, &other.record, &other.labels)
                == (&text.alert, &text.record, &text.labels)
        };
        let twins = group.rules[..at].iter().filter(is_twin).count();
        let identity = serde_json::json!([name, labels, twins]).to_string();
        let is_counted = matches!(query.kind()?, QueryKind::Search | QueryKind::Count(_));
        let needs_bound = is_counted && source == Source::Totals && text.below.is_none();
        Ok(Self {
            key: format!("{:016x}", xxhash_rust::xxh3::xxh3_64(identity.as_bytes())),
            labels: templates(&labels),
            annotations: templates(&text.annotations),
            notify: if text.notify.is_empty() {
                &group.notify
            } else {
                &text.notify
            }
            .clone(),
            limit: if group.limit == 0 {
                ALERTS_MAX
            } else {
                group.limit.min(ALERTS_MAX)
            },
            above: text.above.or(needs_bound.then_some(0.0)),
            window_ms: window.0,
            offset_ms: group.query_offset.0,
            text: text.clone(),
            name,
            query,
            source,
            warnings,
        })
    }

    /// Whether the results are stored as a metric.
    #[must_use]
    pub fn is_recording(&self) -> bool {
        !self.text.record.is_empty()
    }

    /// The labels under which a recording rule stores a sample.
    #[must_use]
    pub fn recorded(&self, sample: &Sample) -> Labels {
        let mut labels = sample.labels.clone();
        labels.extend(
            (self.labels.iter())
                .map(|(name, text)| (name.clone(), text.render(&sample.labels, sample.value))),
        );
        labels.insert(NAME.to_owned(), self.name.clone());
        labels.retain(|_, value| !value.is_empty());
        labels
    }

    /// The samples that meet the condition, by the labels of their alerts. Their notes become the annotations.
    pub(crate) fn matches(
        &self,
        mut samples: Vec<Sample>,
    ) -> Result<BTreeMap<Labels, Sample>, String> {
        let (above, below) = (self.above, self.text.below);
        samples.retain(|Sample { value, .. }| {
            let is_outside = above.is_some_and(|bound| *value > bound)
                || below.is_some_and(|bound| *value < bound);
            is_outside || above.or(below).is_none()
        });
        if self.text.absent && !matches!(self.source, Source::Silent(_)) {
            let events = self.query.search().to_owned();
            let missing = samples.is_empty().then(|| Sample {
                events,
                ..Sample::default()
            });
            samples = Vec::from_iter(missing);
        }
        let mut found = BTreeMap::new();
        for mut sample in samples {
            let own = sample.labels.iter().take(LABELS_MAX);
            let own = Labels::from_iter(
                own.map(|(name, value)| (label_name(name), cut(value).to_owned())),
            );
            let render = |(name, template): &(String, Template)| {
                (name.clone(), template.render(&own, sample.value))
            };
            let mut labels = own.clone();
            labels.remove(NAME);
            labels.extend(self.labels.iter().map(render));
            labels.insert("alertname".to_owned(), self.name.clone());
            labels.retain(|_, value| !value.is_empty());
            sample.notes.extend(self.annotations.iter().map(render));
            if self.text.expr.is_some() && found.contains_key(&labels) {
                return Err(
                    "several series have the same labels after those of the rule are applied"
                        .to_owned(),
                );
            }
            found.entry(labels).or_insert(sample);
            if found.len() > self.limit {
                return Err(format!(
                    "more than {} alerts, which is the limit",
                    self.limit
                ));
            }
        }
        Ok(found)
    }
}

fn cut(text: &str) -> &str {
    &text[..text.floor_char_boundary(LABEL_BYTES_MAX)]
}

/// Alertmanager before 0.27 takes only these characters.
fn label_name(name: &str) -> String {
    let name = cut(name).replace(|char: char| !char.is_ascii_alphanumeric(), "_");
    if name.starts_with(|first: char| !first.is_ascii_digit()) {
        name
    } else {
        format!("_{name}")
    }
}
