//! The step from the result of a rule's query to the labels and annotations of its alerts.
//!
//! **Invariant:** no text of an event makes this step fail, and none passes it uncut.

use std::collections::BTreeMap;
use std::rc::Rc;

use watershed_documents::rfc3339;
use watershed_panels::{Labels, Measure};
use watershed_promql::NAME;

use crate::activity::{Activity, Origin};
use crate::rule::{ALERTS_MAX, LABEL_BYTES_MAX, LABELS_MAX, Rule, Source, label_name};
use crate::template::{Environment, Failure, Renderer, Template};
use crate::{bytes_of, cut};

const NOTE_BYTES_MAX: usize = 1 << 10;
const LINE_BYTES_MAX: usize = 300;
/// Larger labels are left out of the link to an alert's events.
const SEARCHED_BYTES_MAX: usize = 4 << 10;
/// An alert with a longer label comes after all others when not all fit.
const USUAL_LABEL_BYTES_MAX: usize = 200;

/// One row or series of a result.
#[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Sample {
    pub labels: Labels,
    pub value: f64,
    /// The search for the events behind it, if it does not follow from the labels.
    pub events: String,
    /// Annotations that the rule's own replace.
    pub notes: Labels,
    /// Without one, its alert ends when it no longer matches.
    pub origin: Option<Origin>,
    /// The time of its first event, if that may be before the window.
    pub first_ms: Option<i64>,
    pub lines: Vec<String>,
    /// Whether it only continues an alert, and begins none.
    pub is_sequel: bool,
}

impl Sample {
    /// Adds the text of one of its events, as one line.
    pub fn add_line(&mut self, at_ms: i64, text: &str) {
        let mut line = format!("{} {}", rfc3339(at_ms), text.replace(char::is_control, " "));
        cut(&mut line, LINE_BYTES_MAX);
        self.lines.push(line);
    }
}

/// The reason why an evaluation has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct RuleError {
    pub reason: String,
    /// Whether the rule has exceeded a limit of the node, so that it should be tried less often.
    pub is_excess: bool,
}

impl RuleError {
    fn of(reason: String) -> Self {
        Self {
            reason,
            is_excess: false,
        }
    }
}

/// The alerts of one evaluation: first those that the rule has already, then the most important.
#[derive(Clone, Debug, Default)]
pub struct Matches {
    /// With their labels; the notes are the annotations.
    pub(crate) found: Vec<Sample>,
    pub(crate) known: usize,
    left_out: usize,
    /// The labels and the search of the alert that represents those that are left out.
    overflow: Sample,
    /// The first failure of a template, or else the first warning of the query.
    pub(crate) warning: String,
    pub(crate) activity: Option<Activity>,
}

impl Matches {
    /// Whether one of them needs an [`Activity`].
    #[must_use]
    pub fn needs_activity(&self) -> bool {
        self.found.iter().any(|sample| sample.origin.is_some())
    }

    /// Adds the senders that have data, if these or [the state](crate::RuleState::needs_activity) need them.
    #[must_use]
    pub fn with_activity(self, activity: Option<Activity>) -> Self {
        Self { activity, ..self }
    }

    /// The samples of all alerts.
    pub fn all_mut(&mut self) -> &mut [Sample] {
        &mut self.found
    }

    /// Those of the alerts that would begin.
    pub fn new_mut(&mut self) -> &mut [Sample] {
        &mut self.found[self.known..]
    }

    /// Lets no alert begin.
    pub fn drop_new(&mut self) {
        self.found.truncate(self.known);
    }

    /// Adds the warnings of the rule's query.
    #[must_use]
    pub fn warned(mut self, warnings: &[String]) -> Self {
        if let Some(first) = warnings.first().filter(|_| self.warning.is_empty()) {
            self.warning = format!("{first:.400}");
        }
        self
    }

    /// Leaves out all after the first `count`.
    pub(crate) fn keep(&mut self, count: usize) {
        self.left_out += self.found.len().saturating_sub(count);
        self.found.truncate(count);
    }

    /// Whether the last one is new and has an unusually long label.
    pub(crate) fn ends_unusually(&self) -> bool {
        self.found[self.known..].last().is_some_and(is_unusual)
    }

    pub(crate) fn by_labels(self) -> BTreeMap<Labels, Sample> {
        let overflow = (self.left_out > 0).then(|| {
            let summary = format!(
                "{} more alerts of this rule do not fit: a rule has up to {ALERTS_MAX}, and fewer if their texts are long",
                self.left_out
            );
            Sample {
                value: self.left_out as f64,
                notes: Labels::from([("summary".to_owned(), summary)]),
                ..self.overflow
            }
        });
        let all = self.found.into_iter().chain(overflow);
        all.map(|mut one| (std::mem::take(&mut one.labels), one))
            .collect()
    }
}

fn is_unusual(sample: &Sample) -> bool {
    (sample.labels.values()).any(|value| value.len() > USUAL_LABEL_BYTES_MAX)
}

/// The templates of a rule's labels or of its annotations.
struct Texts<'a> {
    templates: Vec<(String, Template<'a>)>,
    renderer: Renderer<'a>,
    environment: &'a dyn Environment,
    warning: String,
}

impl<'a> Texts<'a> {
    fn new(
        all: impl Iterator<Item = (&'a String, &'a String)>,
        environment: &'a dyn Environment,
    ) -> Self {
        let parse = |text| Template::parse(text).unwrap_or_else(|_warned| Template::plain(text));
        Self {
            templates: all
                .map(|(name, text)| (label_name(name), parse(text)))
                .collect(),
            renderer: Renderer::new(environment),
            environment,
            warning: String::new(),
        }
    }

    /// As in Prometheus, a template that fails has the reason as its text. The rule fails only if
    /// the template is too much without any label, because otherwise an event could cause that.
    fn render(&mut self, labels: &Rc<Labels>, value: f64) -> Result<Labels, RuleError> {
        let excess = |reason| RuleError {
            reason,
            is_excess: true,
        };
        if !self.environment.may_continue() {
            return Err(excess(
                "its templates exceed the limits of a request".to_owned(),
            ));
        }
        let mut texts = Labels::new();
        for (name, template) in &self.templates {
            let text = match self.renderer.render(template, labels, value) {
                Ok(text) => text,
                Err(failure) => {
                    let reason = format!("the template of {name:.100} fails: {failure:.300}");
                    if failure == Failure::TooLong
                        && self.renderer.render(template, &Rc::default(), 0.0)
                            == Err(Failure::TooLong)
                    {
                        return Err(excess(reason));
                    }
                    self.warning
                        .extend(self.warning.is_empty().then_some(reason));
                    format!("<error expanding template: {:.300}>", failure.to_string())
                }
            };
            texts.insert(name.clone(), text);
        }
        Ok(texts)
    }
}

impl Rule {
    /// The labels under which a recording rule stores each sample.
    ///
    /// # Errors
    /// When its templates exceed a limit.
    pub fn recorded(
        &self,
        samples: Vec<Sample>,
        environment: &dyn Environment,
    ) -> Result<Vec<(Labels, f64)>, RuleError> {
        let mut texts = Texts::new(self.labels(), environment);
        let series = |Sample { labels, value, .. }| {
            let labels = Rc::new(labels);
            let (added, mut labels) = (texts.render(&labels, value)?, Rc::unwrap_or_clone(labels));
            labels.extend(added);
            labels.insert(NAME.to_owned(), self.name.clone());
            labels.retain(|_, value| !value.is_empty());
            Ok((labels, value))
        };
        samples.into_iter().map(series).collect()
    }

    /// The alerts for the samples that meet the condition. `is_known` recognises the labels of the
    /// alerts that the rule has.
    ///
    /// # Errors
    /// When they break a rule of Prometheus, or the templates exceed a limit.
    pub fn matches(
        &self,
        samples: Vec<Sample>,
        is_known: impl Fn(&Labels) -> bool,
        environment: &dyn Environment,
    ) -> Result<Matches, RuleError> {
        let samples = self.meeting_the_condition(samples);
        if samples.is_empty() {
            return Ok(Matches::default());
        }
        let mut texts = Texts::new(self.labels(), environment);
        let mut labels_of = |own: &Rc<Labels>, value| {
            let mut labels = Labels::clone(own);
            labels.remove(NAME);
            labels.extend(texts.render(own, value)?);
            labels.insert("alertname".to_owned(), self.name.clone());
            labels.retain(|_, value| !value.is_empty());
            Ok::<_, RuleError>(labels)
        };
        let mut found = BTreeMap::new();
        for mut sample in samples {
            let is_cut = shorten(&mut sample.labels);
            let renamed = |(name, value): (&String, &String)| (label_name(name), value.clone());
            let own = Rc::new(Labels::from_iter(sample.labels.iter().map(renamed)));
            let labels = labels_of(&own, sample.value)?;
            if self.text.expr.is_some() && !is_cut && found.contains_key(&labels) {
                let reason =
                    "several series have the same labels after those of the rule are applied";
                return Err(RuleError::of(reason.to_owned()));
            }
            if !sample.is_sequel || is_known(&labels) {
                found.entry(labels).or_insert((own, is_cut, sample));
            }
        }
        if (1..found.len()).contains(&self.limit) {
            let reason = format!("more than {} alerts, which is the limit", self.limit);
            return Err(RuleError::of(reason));
        }
        let mut matches = Matches::default();
        matches.overflow.labels = labels_of(&Rc::default(), 0.0)?;
        (matches.overflow.labels).insert("overflow".to_owned(), "true".to_owned());
        matches.overflow.events = self.query.search().to_owned();
        let mut found = Vec::from_iter(found.into_iter().map(|(labels, (own, is_cut, sample))| {
            // A search for a value that was cut would find nothing.
            let is_searched = !is_cut && bytes_of(&sample.labels) <= SEARCHED_BYTES_MAX;
            let searched = is_searched.then_some(sample.labels);
            let (is_new, sample) = (!is_known(&labels), Sample { labels, ..sample });
            ((is_new, is_unusual(&sample)), own, searched, sample)
        }));
        found.sort_by(|a, b| {
            a.0.cmp(&b.0)
                .then(b.3.value.abs().total_cmp(&a.3.value.abs()))
        });
        matches.left_out = found.len().saturating_sub(ALERTS_MAX);
        let (kind, mut notes) = (
            self.query.kind(),
            Texts::new(self.text.annotations.iter(), environment),
        );
        for ((is_new, _), own, searched, mut sample) in found.into_iter().take(ALERTS_MAX) {
            let summary = self.summary(&own, sample.value);
            (sample.notes).extend(summary.map(|text| ("summary".to_owned(), text)));
            (sample.notes.values_mut()).for_each(|note| cut(note, NOTE_BYTES_MAX));
            sample.notes.extend(notes.render(&own, sample.value)?);
            if let (Ok(kind), "") = (&kind, &*sample.events) {
                sample.events = self.query.events(kind, searched.as_ref(), &Labels::new());
                if let Some(ms) = self
                    .above
                    .filter(|_| self.query.measure.is_some_and(Measure::is_latency))
                {
                    sample.events += &format!(" AND duration_ms:>{ms}");
                }
            }
            matches.known += usize::from(!is_new);
            matches.found.push(sample);
        }
        matches.warning = texts.warning.max(notes.warning);
        Ok(matches)
    }

    /// Whether a value is beyond a bound of the rule, if that has any.
    #[must_use]
    pub fn accepts(&self, value: f64) -> bool {
        let (above, below) = (self.above, self.below);
        above.is_some_and(|bound| value > bound)
            || below.is_some_and(|bound| value < bound)
            || above.or(below).is_none()
    }

    fn meeting_the_condition(&self, mut samples: Vec<Sample>) -> Vec<Sample> {
        samples.retain(|sample| self.accepts(sample.value));
        if !self.text.absent || matches!(self.source, Source::Silent(_)) {
            return samples;
        }
        Vec::from_iter(samples.is_empty().then(|| Sample {
            events: self.query.search().to_owned(),
            ..Sample::default()
        }))
    }
}

/// Brings the labels of a sample within their limits. Returns whether any was beyond them.
fn shorten(labels: &mut Labels) -> bool {
    let is_long = |text: &String| text.len() > LABEL_BYTES_MAX;
    let is_cut = labels.len() > LABELS_MAX || labels.keys().chain(labels.values()).any(is_long);
    while labels.len() > LABELS_MAX {
        labels.pop_last();
    }
    (labels.values_mut()).for_each(|value| cut(value, LABEL_BYTES_MAX));
    is_cut
}
