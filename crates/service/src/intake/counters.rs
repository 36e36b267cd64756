//! The metrics of accepted requests. Each thread keeps their handles, which saves a request six
//! lookups by name.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Instant;

use metrics::{Counter, Histogram};
use watershed_actors::Appended;
use watershed_sources::Warning;

use super::job::Decoded;

thread_local! {
    static BY_SIGNAL: RefCell<BTreeMap<&'static str, Rc<Counters>>> = RefCell::default();
}

pub(super) struct Counters {
    signal: &'static str,
    accepted: Counter,
    duplicate: Counter,
    rejected: Counter,
    pub(super) dropped: Counter,
    attributes: Counter,
    ack: Histogram,
}

impl Counters {
    pub(super) fn of(signal: &'static str) -> Rc<Self> {
        let register = || {
            Rc::new(Self {
                signal,
                accepted: metrics::counter!("watershed_events_accepted_total", "signal" => signal),
                duplicate: metrics::counter!("watershed_events_duplicate_total", "signal" => signal),
                rejected: metrics::counter!("watershed_events_rejected_total", "signal" => signal),
                dropped: metrics::counter!("watershed_events_dropped_total", "signal" => signal),
                attributes: metrics::counter!("watershed_attributes_dropped_total", "signal" => signal),
                ack: metrics::histogram!("watershed_ack_seconds", "signal" => signal),
            })
        };
        BY_SIGNAL.with_borrow_mut(|known| Rc::clone(known.entry(signal).or_insert_with(register)))
    }

    pub(super) fn record(&self, appended: Appended, decoded: &Decoded, since: Instant) {
        let warnings = &decoded.warnings;
        self.accepted.increment(appended.events);
        self.duplicate.increment(appended.duplicates);
        self.rejected.increment(decoded.rejects.count);
        self.attributes
            .increment(warnings.count(Warning::DroppedAttribute));
        for kind in warnings.kinds() {
            metrics::counter!("watershed_ingest_warnings_total", "signal" => self.signal, "kind" => kind.as_str()).increment(warnings.count(kind));
        }
        self.ack.record(since.elapsed());
    }
}
