//! Counts the release of each service that first served an actor. Those who stay longer would
//! meet more of the later ones.

use std::collections::{BTreeMap, BTreeSet};

use arrow::array::{AsArray as _, RecordBatch};
use datafusion::common::HashMap;
use datafusion::functions_aggregate::expr_fn::count;
use datafusion::prelude::lit;
use watershed_query::QueryError;
use watershed_schema::{Column, EventType, key_hash};

use super::features::{Counted, Kind};
use super::owners::{SKEW_US, column};
use super::scans::Scans;
use super::signals::Call;
use super::subjects::{Subject, Subjects};

/// An estimate of the memory of a version, without its texts.
const VERSION_BYTES: usize = 128;

#[derive(Default)]
pub(super) struct Releases {
    /// The versions of each service that has several. A single one says nothing about its users.
    compared: BTreeMap<String, BTreeSet<String>>,
    /// By their numbers, each with the number of the first release of its service.
    all: Vec<(Counted, u32)>,
    all_bytes: usize,
    /// By the hashes of the service and the version.
    numbers: HashMap<[u64; 2], u32>,
    services: HashMap<u64, u32>,
    /// The time and the release, by the service and the actor.
    first: HashMap<[u32; 2], (i64, u32)>,
}

/// The service of an event with this type and `service_name`.
pub(super) fn service<'a>(kind: Option<&str>, name: Option<&'a str>) -> &'a str {
    name.unwrap_or(match kind == Some(EventType::Trace.as_str()) {
        true => "unknown service",
        false => "browser",
    })
}

impl Releases {
    /// Finds the releases that ran while actors were followed.
    pub(super) async fn of(subjects: &Subjects, scans: &mut Scans<'_>) -> Result<Self, QueryError> {
        let groups = [
            Column::EventType,
            Column::ServiceName,
            Column::ServiceVersion,
        ]
        .map(column);
        let has_version = groups[2].clone().is_not_null();
        let times = subjects.span(SKEW_US, subjects.followed_us);
        let plan = (scans.source.events.clone().filter(has_version.and(times)))
            .and_then(|events| events.aggregate(groups.into(), vec![count(lit(1_i64))]));
        let (mut own, mut bytes) = (Self::default(), 0);
        let take = |rows: &RecordBatch| {
            let [kinds, names, versions] = [0, 1, 2].map(|at| rows.column(at).as_string::<i32>());
            for ((kind, name), version) in kinds.iter().zip(names).zip(versions.iter().flatten()) {
                let service = service(kind, name).to_owned();
                bytes += VERSION_BYTES + service.len() + version.len();
                own.compared
                    .entry(service)
                    .or_default()
                    .insert(version.to_owned());
            }
            Ok(bytes)
        };
        scans.run(plan.map_err(QueryError::internal)?, take).await?;
        own.compared.retain(|_, versions| versions.len() > 1);
        Ok(own)
    }

    /// Those that can be compared.
    pub(super) fn versions(&self) -> impl Iterator<Item = &str> {
        self.compared.values().flatten().map(String::as_str)
    }

    pub(super) fn bytes(&self) -> usize {
        self.all_bytes + self.first.allocation_size()
    }

    pub(super) fn add(&mut self, subject: &Subject, call: &Call<'_>, service: &str, version: &str) {
        if !self.compared.contains_key(service) {
            return;
        }
        let key = [service, version].map(key_hash);
        let number = *self.numbers.entry(key).or_insert_with(|| {
            let number = u32::try_from(self.all.len()).expect("invariant: they fit into memory");
            let release = Counted::new(Kind::Release, format!("{service}@{version}"));
            self.all_bytes += release.bytes();
            (self.all).push((release, *self.services.entry(key[0]).or_insert(number)));
            number
        });
        let (release, service) = &mut self.all[number as usize];
        release.offer_trace(subject.place, call.trace_id);
        let met = (call.at_us, number);
        let first = (self.first.entry([*service, subject.place.number])).or_insert(met);
        let order = |(at_us, number): (i64, u32)| (at_us, &self.all[number as usize].0.label);
        if order(met) < order(*first) {
            *first = met;
        }
    }

    pub(super) fn finish(mut self, subjects: &Subjects) -> Vec<Counted> {
        let mut served = vec![[0.0; 2]; self.all.len()];
        self.first
            .into_iter()
            .for_each(|([service, actor], (_, number))| {
                let actor = subjects.get(actor).place;
                self.all[number as usize].0.add(actor);
                actor.add_to(&mut served[service as usize]);
            });
        Vec::from_iter(self.all.into_iter().map(|(release, service)| Counted {
            occasions: Some(served[service as usize]),
            followed_us: Some(subjects.followed_us),
            ..release
        }))
    }
}
