//! Sums by day, tenant, event type and service, in a bounded number of groups.

use std::collections::BTreeMap;
use std::ops::{AddAssign, RangeInclusive};

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use watershed_schema::EventBatch;

use crate::Day;

/// The name under which services or tenants beyond the limits are counted.
pub const OTHER: &str = "(other)";
/// The pairs of event type and service in one day of a tenant.
const GROUPS_MAX: usize = 1_000;
/// The pairs of day and tenant.
const TENANT_DAYS_MAX: usize = 200_000;
const NAME_BYTES_MAX: usize = 200;

/// Events and their size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "[u64; 2]", into = "[u64; 2]")]
pub struct Amount {
    pub events: u64,
    pub bytes: u64,
}

impl From<[u64; 2]> for Amount {
    fn from([events, bytes]: [u64; 2]) -> Self {
        Self { events, bytes }
    }
}

impl From<Amount> for [u64; 2] {
    fn from(amount: Amount) -> Self {
        [amount.events, amount.bytes]
    }
}

impl AddAssign for Amount {
    fn add_assign(&mut self, other: Self) {
        self.events += other.events;
        self.bytes += other.bytes;
    }
}

/// The figures of one group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "[Amount; 3]", into = "[Amount; 3]")]
pub struct Counts {
    /// Valid events, with their uncompressed size. They include the dropped ones.
    pub received: Amount,
    /// Those that a policy has dropped.
    pub dropped: Amount,
    /// Events that queries find, with their share of the lake's files.
    pub stored: Amount,
}

impl From<[Amount; 3]> for Counts {
    fn from([received, dropped, stored]: [Amount; 3]) -> Self {
        Self {
            received,
            dropped,
            stored,
        }
    }
}

impl From<Counts> for [Amount; 3] {
    fn from(counts: Counts) -> Self {
        [counts.received, counts.dropped, counts.stored]
    }
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        self.received += other.received;
        self.dropped += other.dropped;
        self.stored += other.stored;
    }
}

impl Counts {
    /// Counts with only stored events.
    #[must_use]
    pub fn stored(events: u64, bytes: u64) -> Self {
        let stored = Amount { events, bytes };
        Self {
            stored,
            ..Self::default()
        }
    }

    /// The received events that were not dropped, which count against a quota.
    #[must_use]
    pub fn kept(&self) -> Amount {
        Amount {
            events: self.received.events.saturating_sub(self.dropped.events),
            bytes: self.received.bytes.saturating_sub(self.dropped.bytes),
        }
    }
}

/// A group. Events without a service have the empty one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key<'a> {
    pub day: Day,
    pub tenant: &'a str,
    pub event_type: &'a str,
    pub service: &'a str,
}

type Groups = BTreeMap<(String, String), Counts>;

/// The counts of groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tally(BTreeMap<(Day, String), Groups>);

impl Tally {
    /// Adds to a group.
    pub fn add(&mut self, key: Key<'_>, counts: Counts) {
        *self.group(key) += counts;
    }

    fn group(&mut self, key: Key<'_>) -> &mut Counts {
        let short = |name: &str| name[..name.floor_char_boundary(NAME_BYTES_MAX)].to_owned();
        let mut owner = (key.day, short(key.tenant));
        if self.0.len() >= TENANT_DAYS_MAX && !self.0.contains_key(&owner) {
            OTHER.clone_into(&mut owner.1);
        }
        let groups = self.0.entry(owner).or_default();
        let mut name = (short(key.event_type), short(key.service));
        if groups.len() >= GROUPS_MAX && !groups.contains_key(&name) {
            OTHER.clone_into(&mut name.1);
        }
        groups.entry(name).or_default()
    }

    /// Counts the events of a request as received, and those with these indexes also as dropped.
    pub fn add_received(
        &mut self,
        day: Day,
        batch: &EventBatch,
        is_dropped: impl Fn(usize) -> bool,
    ) {
        let tenant = batch.tenant().as_str();
        let mut groups = BTreeMap::<_, Counts>::new();
        let (mut names, mut run) = (("", ""), Counts::default());
        for (at, row) in batch.rows().enumerate() {
            // The batch was checked when it was made.
            let own = batch.texts(at).map_or(("", ""), |text| (text(0), text(2)));
            watershed_work::spend(own.1.len());
            if own != names {
                *groups.entry(names).or_default() += std::mem::take(&mut run);
                names = own;
            }
            let amount = Amount::from([1, row.bytes() as u64]);
            run.received += amount;
            if is_dropped(at) {
                run.dropped += amount;
            }
        }
        *groups.entry(names).or_default() += run;
        groups.retain(|_, counts| counts.received.events > 0);
        for ((event_type, service), counts) in groups {
            self.add(
                Key {
                    day,
                    tenant,
                    event_type,
                    service,
                },
                counts,
            );
        }
    }

    /// All groups, ordered by day, tenant, event type and service.
    pub fn iter(&self) -> impl Iterator<Item = (Key<'_>, Counts)> {
        self.0.iter().flat_map(|((day, tenant), groups)| {
            groups.iter().map(move |((event_type, service), counts)| {
                (
                    Key {
                        day: *day,
                        tenant,
                        event_type,
                        service,
                    },
                    *counts,
                )
            })
        })
    }

    /// Whether it has no group.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of groups.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.values().map(Groups::len).sum()
    }

    /// The groups of these days, and of these tenants unless there are none.
    #[must_use]
    pub fn part(&self, days: &RangeInclusive<Day>, tenants: &[String]) -> Self {
        let is_wanted = |((day, tenant), _): &(&(Day, String), _)| {
            days.contains(day) && (tenants.is_empty() || tenants.contains(tenant))
        };
        let part = self.0.iter().filter(is_wanted);
        Self(
            part.map(|(owner, groups)| (owner.clone(), groups.clone()))
                .collect(),
        )
    }

    /// The sum of a tenant's day.
    #[must_use]
    pub fn total(&self, day: Day, tenant: &str) -> Counts {
        let (groups, mut total) = (self.0.get(&(day, tenant.to_owned())), Counts::default());
        for counts in groups.into_iter().flat_map(Groups::values) {
            total += *counts;
        }
        total
    }

    /// Takes the later of two readings of one meter, group by group. The meter has limited the groups.
    pub(crate) fn raise_to(&mut self, other: &Self) {
        for (owner, groups) in &other.0 {
            let known = self.0.entry(owner.clone()).or_default();
            for (name, counts) in groups {
                let known = known.entry(name.clone()).or_default();
                if known.received.events < counts.received.events {
                    *known = *counts;
                }
            }
        }
    }

    /// Adds all groups of another.
    pub fn add_all(&mut self, other: &Self) {
        other.iter().for_each(|(key, counts)| self.add(key, counts));
    }

    pub(crate) fn forget_before(&mut self, first: Day) {
        self.0.retain(|(day, _), _| *day >= first);
    }
}

/// A list of `[day, tenant, event type, service, counts]`.
impl Serialize for Tally {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let rows = self.iter();
        to.collect_seq(
            rows.map(|(key, counts)| (key.day, key.tenant, key.event_type, key.service, counts)),
        )
    }
}

impl<'de> Deserialize<'de> for Tally {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut tally = Self::default();
        for (day, tenant, event_type, service, counts) in
            Vec::<(Day, String, String, String, Counts)>::deserialize(from)?
        {
            let groups = tally.0.entry((day, tenant)).or_default();
            groups.insert((event_type, service), counts);
        }
        Ok(tally)
    }
}

#[cfg(test)]
mod tests {
    use watershed_schema::{BatchBuilder, Column, TenantId};

    use super::*;

    fn received(services: impl Iterator<Item = String>) -> Tally {
        let mut builder = BatchBuilder::new(TenantId::default(), 0);
        for service in services {
            builder.row(None, |row| {
                row.str(Column::Id, "id");
                row.str(Column::EventType, "log");
                row.str(Column::EventName, "line");
                row.str(Column::ServiceName, &service);
                row.int(Column::Timestamp, 1);
            });
        }
        let mut tally = Tally::default();
        tally.add_received(Day(1), &builder.finish().unwrap(), |at| at == 0);
        tally
    }

    #[test]
    fn events_are_counted_by_service_and_survive_their_json() {
        let tally = received(["a", "b", "a"].map(str::to_owned).into_iter());
        let counts = |(key, of): (Key, Counts)| {
            (
                key.service.to_owned(),
                of.received.events,
                of.dropped.events,
            )
        };
        assert_eq!(
            Vec::from_iter(tally.iter().map(counts)),
            [("a".into(), 2, 1), ("b".into(), 1, 0)]
        );
        let json = serde_json::to_vec(&tally).unwrap();
        assert_eq!(serde_json::from_slice::<Tally>(&json).unwrap(), tally);
    }

    #[test]
    fn ids_as_services_take_a_bounded_number_of_groups() {
        let tally = received((0..3_000).map(|id| format!("{id}{}", "ü".repeat(200))));
        assert_eq!(tally.len(), GROUPS_MAX + 1);
        assert_eq!(tally.total(Day(1), "default").received.events, 3_000);
    }

    #[test]
    fn readings_of_one_meter_count_once() {
        let [earlier, more] =
            [1_500, 2_000].map(|count| received((0..count).map(|id: u32| id.to_string())));
        let mut later = earlier.clone();
        later.add_all(&more);
        let mut merged = Tally::default();
        for reading in [&earlier, &later, &later, &earlier] {
            merged.raise_to(reading);
        }
        assert_eq!(merged, later);
    }
}
