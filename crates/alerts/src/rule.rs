//! A checked rule.

use std::sync::Arc;

use watershed_documents::{Invalid, Span, at_most, invalid};
use watershed_panels::{Labels, Query, QueryKind, Threshold};
use watershed_promql::{Kind, Steps};

use crate::bytes_of;
use crate::file::{ErrorChange, Group, RuleText};
use crate::format::short;
use crate::template::Template;

/// The alerts of one rule.
pub(crate) const ALERTS_MAX: usize = 1_000;
pub(crate) const LABELS_MAX: usize = 64;
/// Longer names and values of labels are cut.
pub const LABEL_BYTES_MAX: usize = 512;
const WINDOW_DEFAULT: Span = Span(300_000);
const LOOKBACK_DEFAULT: Span = Span(3_600_000);
/// The labels of a group, which each of its rules renders, and the names of a rule's destinations.
const GROUP_LABELS_BYTES_MAX: usize = 16 << 10;
const NOTIFY_BYTES_MAX: usize = 1 << 10;
const WARNINGS_MAX: usize = 4;
const SAMPLES_MAX: usize = 5;

/// The parts of a group that its rules share.
pub(crate) struct Inherited {
    labels: Arc<Labels>,
    excess: Result<(), Invalid>,
}

impl Inherited {
    pub(crate) fn of(group: &Group) -> Self {
        let bytes = bytes_of(&group.labels);
        let excess = at_most(
            "labels of the group",
            bytes,
            "bytes",
            GROUP_LABELS_BYTES_MAX,
        );
        let labels = excess.is_ok().then(|| group.labels.clone());
        Self {
            labels: Arc::new(labels.unwrap_or_default()),
            excess,
        }
    }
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
    pub offset_ms: i64,
    pub notify: Vec<String>,
    /// Parts of the rule that have no effect.
    pub warnings: Vec<String>,
    /// The limit that it exceeds.
    pub excess: Result<(), Invalid>,
    /// With more alerts it fails; 0 for no such limit.
    pub(crate) limit: usize,
    /// In the unit of the values.
    pub(crate) above: Option<f64>,
    pub(crate) below: Option<f64>,
    unit: String,
    group_labels: Arc<Labels>,
}

impl RuleText {
    fn query(&self) -> Result<(Query, Source), Invalid> {
        let query = Query {
            search: (self.search.clone()).or(self.errors.map(|_| String::new())),
            by: self.by.clone(),
            measure: self.measure,
            sql: self.sql.clone(),
            promql: Vec::from_iter(self.expr.clone()),
            ..Query::default()
        };
        let query = match &self.panel {
            None if query == Query::default() => {
                return invalid("needs expr, sql, search, measure, errors or panel");
            }
            None => query,
            Some(_) if query != Query::default() => {
                return invalid("has a panel and another query");
            }
            Some(panel) => panel.check().map(|()| panel.query.clone())?,
        };
        let is_search = query.kind()? == QueryKind::Search;
        let source = match self.errors {
            None if query.measure.is_some() && self.above.is_none() && self.below.is_none() => {
                return invalid("measure: needs above or below");
            }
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
        let has_events = self.search.is_some() || self.measure.is_some() || self.errors.is_some();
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
            _ if self.samples > SAMPLES_MAX => {
                invalid(format!("samples: is {}, limit {SAMPLES_MAX}", self.samples))
            }
            _ if self.samples > 0 && (self.absent || !has_events) => {
                invalid("samples: goes only with search, measure or errors, and not with absent")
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
    pub(crate) fn new(group: &Group, inherited: &Inherited, at: usize) -> Result<Self, Invalid> {
        let text = &group.rules[at];
        let (query, source) = text.query()?;
        let range = text.panel.as_ref().and_then(|panel| panel.range);
        let window = text.window.or(range).unwrap_or(WINDOW_DEFAULT);
        text.check_conditions(source, window)?;
        let name = format!("{}{}", text.alert, text.record);
        at_most("name", name.len(), "bytes", 200)?;
        let mut labels = Labels::clone(&inherited.labels);
        labels.extend(text.labels.clone());
        at_most("labels", labels.len(), "entries", LABELS_MAX)?;
        at_most("annotations", text.annotations.len(), "entries", LABELS_MAX)?;
        let mut warnings = Vec::new();
        if text.expr.is_none() && window.0 < group.interval_ms() {
            warnings.push(format!(
                "the window of {window} is shorter than the interval, so some events are never seen"
            ));
        }
        let unit = match (&text.panel, query.measure) {
            (Some(panel), _) => panel.unit(),
            (None, measure) => measure.map_or("", |measure| measure.unit()),
        };
        let bound = |field, bound: &Option<Threshold>| {
            let value = |bound: &Threshold| bound.value(field, unit, query.measure.is_some());
            bound.as_ref().map(value).transpose()
        };
        let (above, below) = (bound("above", &text.above)?, bound("below", &text.below)?);
        if let (Some(Threshold::Number(share @ 1.0..)), "ratio") = (&text.above, unit) {
            warnings.push(format!(
                "above: {share} means {}%; for {share} percent, write {share}%",
                share * 100.0
            ));
        }
        let plain = labels
            .iter()
            .chain(&text.annotations)
            .filter_map(|(name, text)| {
                let reason = Template::parse(text).err()?;
                Some(format!(
                    "{name:.100}: is used as plain text, because {reason}"
                ))
            });
        warnings.extend(plain.take(WARNINGS_MAX));
        let is_twin = |other: &&RuleText| {
            (&other.alert, &other.record, &other.labels)
                == (&text.alert, &text.record, &text.labels)
        };
        let twins = group.rules[..at].iter().filter(is_twin).count();
        let identity = serde_json::json!([name, labels, twins]).to_string();
        let is_counted = matches!(query.kind()?, QueryKind::Search | QueryKind::Count(_));
        let needs_bound = is_counted && source == Source::Totals && text.below.is_none();
        let notify = Some(&text.notify).filter(|own| !own.is_empty());
        let notify = notify.unwrap_or(&group.notify);
        let notify_bytes = notify
            .iter()
            .map(|name| name.len() + size_of_val(name))
            .sum();
        let notify_excess = at_most("notify", notify_bytes, "bytes", NOTIFY_BYTES_MAX);
        Ok(Self {
            key: format!("{:016x}", xxhash_rust::xxh3::xxh3_64(identity.as_bytes())),
            group_labels: Arc::clone(&inherited.labels),
            notify: notify_excess.iter().flat_map(|()| notify.clone()).collect(),
            excess: inherited.excess.clone().and(notify_excess),
            limit: group.limit,
            above: above.or(needs_bound.then_some(0.0)),
            below,
            unit: unit.to_owned(),
            window_ms: window.0,
            offset_ms: group.query_offset.0,
            text: text.clone(),
            name,
            query,
            source,
            warnings,
        })
    }

    /// The checks that a stored rule has passed, or that its evaluation repeats.
    pub(crate) fn check(&self) -> Result<(), Invalid> {
        self.excess.clone()?;
        self.text.expr.as_deref().map_or(Ok(()), check_expr)
    }

    /// A value with its unit and with the threshold that it is beyond, such as `71%, above 5%`. Empty without one.
    pub(crate) fn reading(&self, value: f64) -> String {
        let shown = |value: f64| match self.unit.as_str() {
            "ratio" => format!("{}%", short(value * 100.0)),
            "ms" if value.abs() >= 1_000.0 => format!("{} s", short(value / 1_000.0)),
            unit @ ("ms" | "s") => format!("{} {unit}", short(value)),
            unit @ ("%" | "/min") => short(value) + unit,
            _ if (1e4..1e15).contains(&value.abs()) => value.round().to_string(),
            _ => short(value),
        };
        match (
            self.above
                .filter(|bound| value > *bound && self.text.above.is_some()),
            self.below,
        ) {
            (Some(bound), _) => format!("{}, above {}", shown(value), shown(bound)),
            (None, Some(bound)) => format!("{}, below {}", shown(value), shown(bound)),
            (None, None) => String::new(),
        }
    }

    /// Whether it fires for a lack of events.
    #[must_use]
    pub fn is_of_lack(&self) -> bool {
        let is_below = self.below.is_some() && self.above.is_none();
        self.query.promql.is_empty() && (self.text.absent || is_below)
    }

    /// Whether it can have more than one alert.
    #[must_use]
    pub fn has_several(&self) -> bool {
        let is_split = !self.query.by.is_empty() || self.source != Source::Totals;
        is_split
            || !matches!(
                self.query.kind(),
                Ok(QueryKind::Search | QueryKind::Measure(_))
            )
    }

    /// Whether the results are stored as a metric.
    #[must_use]
    pub fn is_recording(&self) -> bool {
        !self.text.record.is_empty()
    }

    /// Those of its labels that are short and have no template.
    #[must_use]
    pub fn plain_labels(&self) -> Labels {
        let is_plain = |(_, text): &(_, &String)| {
            (1..=LABEL_BYTES_MAX).contains(&text.len()) && !text.contains("{{")
        };
        let plain = self.labels().filter(is_plain);
        plain
            .map(|(name, text)| (label_name(name), text.clone()))
            .collect()
    }

    /// The names and templates of its labels, with those of its group.
    pub fn labels(&self) -> impl Iterator<Item = (&String, &String)> {
        let is_kept = |(name, _): &(&String, _)| !self.text.labels.contains_key(*name);
        (self.group_labels.iter().filter(is_kept)).chain(&self.text.labels)
    }
}

/// Alertmanager before 0.27 takes only these characters.
pub(crate) fn label_name(name: &str) -> String {
    let name = &name[..name.floor_char_boundary(LABEL_BYTES_MAX)];
    let name = name.replace(|char: char| !char.is_ascii_alphanumeric(), "_");
    if name.starts_with(|first: char| !first.is_ascii_digit()) {
        name
    } else {
        format!("_{name}")
    }
}
