//! Counts errors and slow requests within one time after the previous step, with the calls that
//! could have had them.

use std::collections::BTreeSet;

use datafusion::common::HashMap;

use super::features::{Counted, Features, Kind};
use super::subjects::Subject;

/// An estimate of the memory of an operation of one feature.
const OPERATION_BYTES: usize = 96;

pub(super) struct Signals {
    followed_us: i64,
    features: Features,
    /// By the number of the feature.
    sources: Vec<Source>,
    /// By the hash of an operation that has had a signal.
    calls: HashMap<u64, Calls>,
    operations: usize,
}

/// The events of a feature, and their operations.
#[derive(Default)]
struct Source {
    events: u64,
    operations: BTreeSet<u64>,
}

#[derive(Default)]
struct Calls {
    events: u64,
    weighted: [f64; 2],
}

impl Signals {
    pub(super) fn new(actors: usize, followed_us: i64) -> Self {
        Self {
            followed_us,
            features: Features::new(actors),
            sources: Vec::new(),
            calls: HashMap::default(),
            operations: 0,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.features.bytes() + self.operations * OPERATION_BYTES
    }

    fn covers(&self, subject: &Subject, at_us: i64) -> bool {
        at_us <= subject.reached_us.saturating_add(self.followed_us)
    }

    pub(super) fn add(&mut self, subject: &Subject, call: &Call<'_>, kind: Kind, label: &str) {
        if self.covers(subject, call.at_us)
            && let Some(number) = self.features.add(subject.place, kind, &[label])
        {
            self.features.all[number].offer_trace(subject.place, call.trace_id);
            (self.sources).resize_with(self.features.all.len(), Source::default);
            self.sources[number].events += 1;
            self.operations += usize::from(self.sources[number].operations.insert(call.operation));
            self.calls.entry(call.operation).or_default();
        }
    }

    /// Counts any event. All signals must have been added.
    pub(super) fn add_call(&mut self, subject: &Subject, call: &Call<'_>) {
        if self.covers(subject, call.at_us)
            && let Some(calls) = self.calls.get_mut(&call.operation)
        {
            calls.events += 1;
            subject.place.add_to(&mut calls.weighted);
        }
    }

    pub(super) fn finish(self) -> Vec<Counted> {
        let mut all = self.features.all;
        for (feature, source) in all.iter_mut().zip(self.sources) {
            let calls = source.operations.iter().map(|one| &self.calls[one]);
            let events: u64 = calls.clone().map(|one| one.events).sum();
            // Where little else than the failures is recorded, they are no measure of the calls.
            if events > 2 * source.events {
                let sum = |side: usize| calls.clone().map(|one| one.weighted[side]).sum::<f64>();
                feature.occasions = Some([0, 1].map(sum));
            }
            feature.followed_us = Some(self.followed_us);
        }
        all
    }
}

/// An event of a service or a page.
pub(super) struct Call<'a> {
    pub(super) at_us: i64,
    /// A hash of the service and the name.
    pub(super) operation: u64,
    pub(super) trace_id: Option<&'a str>,
}
