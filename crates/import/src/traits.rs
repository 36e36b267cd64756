//! The user properties that vendors put on events.
//!
//! A person's trait is the latest value among their `identify` calls. So the import adds such calls
//! for other events, and leaves out values that were to be set only once.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use xxhash_rust::xxh3::xxh3_64;

use crate::event::Event;
use crate::identity::Call;
use crate::mapping::Mapped;
use crate::options::{Options, Preset};
use crate::presets::Slot;
use crate::properties::Object;
use crate::record::Field;

fn hash(text: &str) -> u64 {
    xxh3_64(text.as_bytes())
}

/// The user properties of one row. Of equal keys, those of an earlier member win.
pub(crate) struct Traits<'a> {
    person: Option<u64>,
    set: Vec<Field<'a>>,
    /// All that the person had at the time.
    profile: Vec<Field<'a>>,
    once: Vec<Field<'a>>,
}

impl<'a> Traits<'a> {
    /// `None` if the row's traits are to be stored as they are.
    pub(crate) fn of(
        row: &Mapped<'_, 'a>,
        event: &Event<'_, '_>,
        options: &Options,
    ) -> Option<Self> {
        let has_such = matches!(
            options.preset?,
            Preset::PostHog | Preset::Amplitude | Preset::Ga4
        );
        (has_such && event.call != Call::Group).then_some(())?;
        let members = |slot| row.get(slot).and_then(|found| found.field.members());
        let [set, mut profile, once] = [Slot::Traits, Slot::Profile, Slot::TraitsOnce]
            .map(|slot| members(slot).unwrap_or_default());
        // Amplitude's operations, such as `$set`, are among the properties.
        profile.retain(|field| {
            options.preset != Some(Preset::Amplitude) || !field.name.starts_with('$')
        });
        let person = event.ids.person().map(hash);
        Some(Self {
            person,
            set,
            profile,
            once,
        })
    }
}

/// The time at which each key of each person is first set, in all files. Ids and keys are hashes.
#[derive(Default)]
pub(crate) struct FirstTimes {
    times_us: HashMap<u64, HashMap<u64, i64>>,
    /// The user of each anonymous id.
    users: HashMap<u64, u64>,
}

impl FirstTimes {
    fn user(&self, person: u64) -> u64 {
        self.users.get(&person).copied().unwrap_or(person)
    }

    fn insert(&mut self, person: u64, times_us: impl Iterator<Item = (u64, i64)>) {
        let user = self.user(person);
        for (key, time_us) in times_us {
            let first = self
                .times_us
                .entry(user)
                .or_default()
                .entry(key)
                .or_insert(time_us);
            *first = time_us.min(*first);
        }
    }

    pub(crate) fn link(&mut self, anonymous: &str, user: &str) {
        let (anonymous, user) = (hash(anonymous), self.user(hash(user)));
        if anonymous != user && !self.users.contains_key(&anonymous) {
            self.users.insert(anonymous, user);
            let times_us = self.times_us.remove(&anonymous).unwrap_or_default();
            self.insert(user, times_us.into_iter());
        }
    }

    pub(crate) fn add(&mut self, traits: &Traits<'_>, time_us: i64) {
        if let Some(person) = traits.person {
            let fields = traits.set.iter().chain(&traits.once);
            self.insert(person, fields.map(|field| (hash(&field.name), time_us)));
        }
    }

    /// The traits that a row at this time sets, as JSON.
    pub(crate) fn json(&self, traits: &Traits<'_>, time_us: i64) -> Option<String> {
        let times_us = traits
            .person
            .and_then(|person| self.times_us.get(&self.user(person)));
        let once = traits.once.iter().filter(|field| {
            let first = times_us.and_then(|times| times.get(&hash(&field.name)));
            first.is_none_or(|first| *first >= time_us)
        });
        let all = once.chain(&traits.profile).chain(&traits.set);
        let mut object = Object::default();
        for (name, raw) in all
            .map(|field| (&field.name, &field.raw))
            .collect::<BTreeMap<_, _>>()
        {
            object.json(name, raw);
        }
        object.finish().map(str::to_owned)
    }
}

/// Chooses the rows of a file that get an `identify` call: for each person and set of keys the
/// latest, and for keys that are set once the earliest.
#[derive(Default)]
pub(crate) struct AddedCalls(HashMap<(u64, u64, bool), (i64, u64)>);

impl AddedCalls {
    pub(crate) fn offer(&mut self, traits: &Traits<'_>, time_us: i64, row: u64) {
        let Some(person) = traits.person else { return };
        let keys = |fields: &[Field<'_>]| {
            let hashes = fields.iter().map(|field| hash(&field.name));
            hashes.fold(0, u64::wrapping_add)
        };
        let latest = keys(&traits.set).wrapping_add(keys(&traits.profile));
        for (keys, is_once) in [(latest, false), (keys(&traits.once), true)] {
            if keys != 0 {
                let offered = (time_us, row);
                let best = self.0.entry((person, keys, is_once)).or_insert(offered);
                *best = if is_once {
                    offered.min(*best)
                } else {
                    offered.max(*best)
                };
            }
        }
    }

    /// Their numbers, from 1.
    pub(crate) fn rows(self) -> BTreeSet<u64> {
        self.0.into_values().map(|(_, row)| row).collect()
    }
}
