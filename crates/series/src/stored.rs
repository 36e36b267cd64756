//! A stored series: its translated name and labels, read from one of its rows.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value;
use watershed_promql::{Label, Labels, Matcher, NAME};
use xxhash_rust::xxh3::xxh3_64;

use crate::buckets::Shape;
use crate::metric::{BUCKET, COUNT, SUM};
use crate::{Metric, buckets, names};

/// The series that holds the attributes of a resource.
pub const TARGET_INFO: &str = "target_info";
/// In the list of promoted attributes: the name of the instrumentation scope.
const SCOPE_NAME: &str = "otel.scope.name";
const DELTA: u64 = 1;
/// The memory of a shared text besides its characters.
const TEXT_BYTES: usize = 32;

/// The columns that describe a series; null is the empty text.
#[derive(Clone, Copy, Debug, Default)]
pub struct SeriesColumns<'a> {
    /// `labels`.
    pub labels: &'a str,
    /// `context`.
    pub context: &'a str,
    /// `data`.
    pub data: &'a str,
    /// `service_name`.
    pub service: &'a str,
    /// `metric_buckets`, or else `metric_quantiles`.
    pub distribution: &'a str,
}

/// The fields of `data` that concern series. Other sources than OTLP can store anything there.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Data {
    kind: Value,
    aggregation_temporality: Value,
    flags: Value,
}

impl Data {
    fn of(text: &str) -> Self {
        serde_json::from_str(text).unwrap_or_default()
    }
}

/// Whether a row without `metric_flags` ends its series.
#[must_use]
pub fn is_stale(data: &str) -> bool {
    data.contains("\"flags\":")
        && Data::of(data)
            .flags
            .as_u64()
            .is_some_and(|flags| flags & 1 == 1)
}

impl SeriesColumns<'_> {
    fn shape(&self, metric: &Metric) -> Shape {
        match &*metric.kind {
            _ if metric.is_verbatim => Shape::Single,
            "histogram" if !self.distribution.contains("\"scale\"") => Shape::Classic,
            "summary" => Shape::Summary,
            _ => Shape::Single,
        }
    }

    fn is_delta(&self) -> bool {
        self.data.contains("\"aggregation_temporality\":1")
            && Data::of(self.data).aggregation_temporality.as_u64() == Some(DELTA)
    }

    /// Writes what identifies the series of a row that has no `metric_series`.
    pub fn write_identity(&self, metric: &Metric, out: &mut Vec<u8>) {
        let is_sum = metric.ratio.is_some() && Data::of(self.data).kind == "sum";
        let marks = [metric.is_verbatim, self.is_delta(), is_sum].map(u8::from);
        out.extend(marks.into_iter().chain([self.shape(metric) as u8]));
        let of_metric = [&*metric.name, &metric.unit, &metric.kind];
        for text in of_metric
            .into_iter()
            .chain([self.labels, self.context, self.service])
        {
            out.extend_from_slice(text.as_bytes());
            // It does not occur in UTF-8.
            out.push(0xff);
        }
    }
}

/// One stored series.
#[derive(Debug)]
pub struct Stored {
    pub(crate) metric: Arc<Metric>,
    pub(crate) family: Arc<str>,
    pub(crate) shape: Shape,
    /// Without the name.
    pub(crate) labels: Labels,
    /// The bounds or quantiles of the row that it was read from.
    pub(crate) layout: Arc<[f64]>,
    pub(crate) is_delta: bool,
    /// A hash of the resource and the scope's name.
    pub sender: u64,
    /// The labels of its `target_info`, with the name.
    pub target: Option<Labels>,
    /// The memory that it has added.
    pub bytes: usize,
}

/// Whether labels satisfy all matchers.
#[must_use]
pub fn is_selected(labels: &Labels, matchers: &[Matcher]) -> bool {
    (matchers.iter()).all(|matcher| matcher.matches(labels.get(matcher.name())))
}

impl Stored {
    /// A delta series that is computed from other events; a classic histogram if it has bounds.
    #[must_use]
    pub fn computed(metric: &Arc<Metric>, labels: Labels, bounds: Arc<[f64]>) -> Self {
        Self {
            metric: Arc::clone(metric),
            family: Arc::clone(&metric.family),
            shape: if bounds.is_empty() {
                Shape::Single
            } else {
                Shape::Classic
            },
            labels,
            layout: bounds,
            is_delta: true,
            sender: 0,
            target: None,
            bytes: 0,
        }
    }

    /// Whether it becomes one series, and not those of a classic histogram or a summary.
    #[must_use]
    pub fn is_single(&self) -> bool {
        self.shape == Shape::Single
    }

    /// The label that tells its buckets or quantiles apart, and the suffix of their name.
    pub(crate) fn part(&self) -> Option<(&'static str, &'static str)> {
        match self.shape {
            Shape::Single => None,
            Shape::Classic => Some(("le", BUCKET)),
            Shape::Summary => Some(("quantile", "")),
        }
    }

    /// Whether the matchers may select one of the series that it becomes.
    #[must_use]
    pub fn may_match(&self, matchers: &[Matcher]) -> bool {
        let part = self.part();
        let mut of_labels = matchers.iter().filter(|matcher| {
            matcher.name() != NAME && Some(matcher.name()) != part.map(|(label, _)| label)
        });
        let is_named = |suffix| self.metric.is_named(&self.family, suffix, matchers);
        of_labels.all(|matcher| matcher.matches(self.label(matcher.name())))
            && part.map_or_else(
                || is_named(""),
                |(_, suffix)| [suffix, SUM, COUNT].into_iter().any(is_named),
            )
    }

    /// Whether the selected series need `metric_buckets` or `metric_quantiles`.
    #[must_use]
    pub fn needs_distribution(&self, matchers: &[Matcher]) -> bool {
        match self.part() {
            Some((_, suffix)) => self.metric.is_named(&self.family, suffix, matchers),
            None => self.metric.is_verbatim || &*self.metric.kind == "histogram",
        }
    }

    /// A label by its name, or by the name that was sent.
    fn label(&self, name: &str) -> &str {
        match self.labels.get(name) {
            "" if !self.metric.is_verbatim => self.labels.get(&names::label(name)),
            value => value,
        }
    }

    /// The labels of one of its series, if the matchers select it. They must pass [`Self::may_match`].
    pub(crate) fn select(
        &self,
        suffix: &str,
        part: Option<f64>,
        matchers: &[Matcher],
    ) -> Option<Labels> {
        if !self.metric.is_named(&self.family, suffix, matchers) {
            return None;
        }
        let value = match part {
            Some(f64::INFINITY) => "+Inf".to_owned(),
            Some(number) => number.to_string(),
            None => String::new(),
        };
        let label = self.part().map(|(label, _)| label);
        let mut of_part = matchers
            .iter()
            .filter(|matcher| Some(matcher.name()) == label);
        if !of_part.all(|matcher| matcher.matches(&value)) {
            return None;
        }
        let name = match suffix {
            "" => Arc::clone(&self.family),
            _ => format!("{}{suffix}", self.family).into(),
        };
        let part = label.map(|label| (label.into(), value.into()));
        Some(
            (self
                .labels
                .iter()
                .cloned()
                .chain(part)
                .chain([(NAME.into(), name)]))
            .collect(),
        )
    }

    /// The labels of its series that the matchers select. They must pass [`Self::may_match`].
    pub fn series<'a>(&'a self, matchers: &'a [Matcher]) -> impl Iterator<Item = Labels> + 'a {
        let outputs = self.outputs(&self.layout).into_iter();
        outputs.filter_map(|(suffix, part)| self.select(suffix, part, matchers))
    }

    /// The suffix, and the bound or quantile, of each series of a point with this layout.
    pub(crate) fn outputs(&self, layout: &[f64]) -> Vec<(&'static str, Option<f64>)> {
        let Some((_, suffix)) = self.part() else {
            return vec![("", None)];
        };
        let all = (self.shape == Shape::Classic).then_some(f64::INFINITY);
        let parts = layout
            .iter()
            .copied()
            .chain(all)
            .map(|part| (suffix, Some(part)));
        parts.chain([(COUNT, None), (SUM, None)]).collect()
    }

    /// Calls `take` with the labels of its selected series; at least with those named `wanted`.
    /// The matchers must pass [`Self::may_match`].
    pub fn each_label(
        &self,
        matchers: &[Matcher],
        wanted: Option<&str>,
        mut take: impl FnMut(&str, &str),
    ) {
        let part = self.part().map(|(label, _)| label);
        let is_by_part = matchers.iter().any(|matcher| Some(matcher.name()) == part);
        if part.is_some() && (is_by_part || wanted.is_none() || wanted == part) {
            // The series differ only in their names and in this label.
            for (labels, number) in self.series(matchers).zip(0..) {
                let is_new =
                    |(name, _): &&Label| number == 0 || [Some(NAME), part].contains(&Some(name));
                (labels.iter().filter(is_new)).for_each(|(name, value)| take(name, value));
            }
            return;
        }
        (self.labels.iter()).for_each(|(name, value)| take(name, value));
        if wanted.is_none_or(|name| name == NAME) {
            let suffixes = self
                .part()
                .map_or(vec![""], |(_, suffix)| vec![suffix, SUM, COUNT]);
            for suffix in suffixes
                .into_iter()
                .filter(|suffix| self.metric.is_named(&self.family, suffix, matchers))
            {
                take(NAME, &format!("{}{suffix}", self.family));
            }
        }
    }
}

/// The labels that come from `context`.
#[derive(Default)]
struct Resource {
    promoted: Vec<Label>,
    /// `job` and `instance`.
    identity: Vec<Label>,
    target: Option<Labels>,
    sender: u64,
}

/// Reads series from rows, and lets them share their texts.
pub struct Describer<'a> {
    promoted: &'a [String],
    texts: HashSet<Arc<str>>,
    resources: HashMap<String, Arc<Resource>>,
    layout: Arc<[f64]>,
    /// Allocated since the last series.
    bytes: usize,
}

type Attributes<'a> = BTreeMap<Cow<'a, str>, Value>;

fn text(value: &Value) -> Cow<'_, str> {
    match value {
        Value::String(text) => text.into(),
        Value::Null => "".into(),
        other => other.to_string().into(),
    }
}

impl<'a> Describer<'a> {
    /// `promoted` names the resource attributes that become labels of every series.
    #[must_use]
    pub fn new(promoted: &'a [String]) -> Self {
        Self {
            promoted,
            texts: HashSet::new(),
            resources: HashMap::new(),
            layout: Arc::default(),
            bytes: 0,
        }
    }

    /// The series of a row.
    pub fn describe(&mut self, metric: &Arc<Metric>, row: &SeriesColumns<'_>) -> Stored {
        let attributes: Attributes<'_> = serde_json::from_str(row.labels).unwrap_or_default();
        let (own, resource) = if metric.is_verbatim {
            let own = attributes
                .iter()
                .map(|(name, value)| self.label(name, &text(value)));
            (own.collect(), Arc::default())
        } else {
            (self.translated(&attributes), self.resource(row))
        };
        let (promoted, identity) = (resource.promoted.iter(), resource.identity.iter());
        let labels = promoted.cloned().chain(own).chain(identity.cloned());
        let labels: Labels = labels.filter(|(name, _)| **name != *NAME).collect();
        let shape = row.shape(metric);
        let layout = buckets::layout(shape, row.distribution);
        if *self.layout != layout[..] {
            self.bytes += size_of_val(&layout[..]);
            self.layout = layout.into();
        }
        let ratio = metric
            .ratio
            .as_ref()
            .filter(|_| Data::of(row.data).kind != "sum");
        let own_bytes = size_of::<Stored>() + labels.iter().len() * size_of::<Label>();
        Stored {
            metric: Arc::clone(metric),
            family: Arc::clone(ratio.unwrap_or(&metric.family)),
            shape,
            labels,
            layout: Arc::clone(&self.layout),
            is_delta: row.is_delta(),
            sender: resource.sender,
            target: resource.target.clone(),
            bytes: own_bytes + std::mem::take(&mut self.bytes),
        }
    }

    fn shared(&mut self, text: &str) -> Arc<str> {
        if let Some(known) = self.texts.get(text) {
            return Arc::clone(known);
        }
        self.bytes += TEXT_BYTES + text.len();
        let text = Arc::<str>::from(text);
        self.texts.insert(Arc::clone(&text));
        text
    }

    fn label(&mut self, name: &str, value: &str) -> Label {
        (self.shared(name), self.shared(value))
    }

    /// The values of attributes that get the same name are joined.
    fn translated<'v>(
        &mut self,
        attributes: impl IntoIterator<Item = (&'v Cow<'v, str>, &'v Value)>,
    ) -> Vec<Label> {
        let mut labels = BTreeMap::<Cow<'_, str>, Cow<'_, str>>::new();
        for (name, value) in attributes {
            let joined = labels.entry(names::label(name)).and_modify(|before| {
                before.to_mut().extend([";", &text(value)]);
            });
            joined.or_insert_with(|| text(value));
        }
        labels
            .iter()
            .map(|(name, value)| self.label(name, value))
            .collect()
    }

    fn resource(&mut self, row: &SeriesColumns<'_>) -> Arc<Resource> {
        #[derive(Default, Deserialize)]
        #[serde(default)]
        struct Context<'a> {
            resource: Attributes<'a>,
            scope: Attributes<'a>,
        }
        let key = format!("{}{}", row.context, row.service);
        if let Some(known) = self.resources.get(&key) {
            return Arc::clone(known);
        }
        let Context {
            mut resource,
            scope,
        } = serde_json::from_str(row.context).unwrap_or_default();
        let scope = scope.get("name").map(text).unwrap_or_default();
        let hash = xxh3_64(&serde_json::to_vec(&resource).unwrap_or_default());
        let is_promoted = |name: &str| self.promoted.iter().any(|promoted| promoted == name);
        let has_scope = is_promoted(SCOPE_NAME);
        let promoted = Vec::from_iter(resource.iter().filter(|(name, _)| is_promoted(name)));
        let mut promoted = self.translated(promoted);
        promoted.extend(has_scope.then(|| self.label(&names::label(SCOPE_NAME), &scope)));
        let mut take = |name: &str| resource.remove(name).map(|value| text(&value).into_owned());
        let service = take("service.name").unwrap_or_else(|| row.service.to_owned());
        let job = match take("service.namespace") {
            Some(namespace) if !service.is_empty() => format!("{namespace}/{service}"),
            _ => service,
        };
        let instance = take("service.instance.id");
        // Otherwise the replicas of a service would be one series with false resets.
        let derived = || (!resource.is_empty()).then(|| format!("{:08x}", hash >> 32));
        let instance = instance.or_else(derived).unwrap_or_default();
        let identity = [("job", job), ("instance", instance)].into_iter();
        let identity = identity.filter(|(_, value)| !value.is_empty());
        let identity = Vec::from_iter(identity.map(|(name, value)| self.label(name, &value)));
        self.bytes += resource.len() * size_of::<Label>();
        let target = (!resource.is_empty()).then(|| {
            let labels = self
                .translated(&resource)
                .into_iter()
                .chain(identity.iter().cloned());
            labels.chain([self.label(NAME, TARGET_INFO)]).collect()
        });
        let sender = hash ^ xxh3_64(scope.as_bytes());
        let resource = Arc::new(Resource {
            promoted,
            identity,
            target,
            sender,
        });
        self.resources.insert(key, Arc::clone(&resource));
        resource
    }
}
