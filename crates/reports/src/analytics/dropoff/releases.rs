//! Counts the release of each service that first served an actor. Those who stay longer would
//! meet more of the later ones.

use datafusion::common::HashMap;
use watershed_schema::key_hash;

use super::features::{Counted, Kind};
use super::signals::Call;
use super::subjects::{Subject, Subjects};

#[derive(Default)]
pub(super) struct Releases {
    /// By their numbers, each with the number of the first release of its service.
    all: Vec<(Counted, u32)>,
    all_bytes: usize,
    /// By the hashes of the service and the version.
    numbers: HashMap<[u64; 2], u32>,
    services: HashMap<u64, u32>,
    /// The time and the release, by the service and the actor.
    first: HashMap<[u32; 2], (i64, u32)>,
}

impl Releases {
    pub(super) fn bytes(&self) -> usize {
        self.all_bytes + self.first.allocation_size()
    }

    pub(super) fn add(&mut self, subject: &Subject, call: &Call<'_>, service: &str, version: &str) {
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
