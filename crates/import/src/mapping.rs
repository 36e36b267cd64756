//! Finds the parts of an event among the fields of a row.

use std::borrow::Cow;
use std::collections::HashMap;

use crate::error::{Error, Reject};
use crate::options::{Options, Preset};
use crate::presets::{self, Slot};
use crate::record::{self, Field};
use crate::reshape;

/// The slots that the fields of one object fill, by their [`normal`] names.
#[derive(Default)]
struct Rules(HashMap<Vec<u8>, Rule>);

#[derive(Default)]
struct Rule {
    targets: Vec<Target>,
    members: Rules,
}

struct Target {
    slot: Slot,
    /// Of two values the one with the lower rank wins.
    rank: usize,
    /// A field with exactly this name wins over similar ones.
    name: String,
}

fn normal(name: &str, out: &mut Vec<u8>) {
    out.clear();
    let kept = name
        .bytes()
        .filter(|byte| !matches!(byte, b'_' | b'-' | b' '));
    out.extend(kept.map(|byte| byte.to_ascii_lowercase()));
}

impl Rules {
    /// Dots separate levels, or are part of a name.
    fn add(&mut self, path: &str, slot: Slot, rank: usize) {
        let name = path.to_owned();
        self.rule(path).targets.push(Target { slot, rank, name });
        for (dot, _) in path.match_indices('.') {
            self.rule(&path[..dot])
                .members
                .add(&path[dot + 1..], slot, rank);
        }
    }

    fn rule(&mut self, name: &str) -> &mut Rule {
        let mut key = Vec::new();
        normal(name, &mut key);
        self.0.entry(key).or_default()
    }

    fn get(&self, name: &str, key: &mut Vec<u8>) -> Option<&Rule> {
        normal(name, key);
        self.0.get(key)
    }
}

/// The value of a slot.
pub(crate) struct Found<'a> {
    pub(crate) slot: Slot,
    pub(crate) field: Field<'a>,
    pub(crate) text: Cow<'a, str>,
    /// Its place among the fields of the row, unless it is nested.
    pub(crate) place: Option<usize>,
    rank: usize,
}

/// The fields of one event, and the slots that they fill.
pub(crate) struct Mapped<'r, 'a> {
    pub(crate) fields: &'r [Field<'a>],
    pub(crate) found: Vec<Found<'a>>,
    /// The slots that have a column, even an empty one.
    pub(crate) named: Vec<Slot>,
}

impl<'a> Mapped<'_, 'a> {
    pub(crate) fn get(&self, slot: Slot) -> Option<&Found<'a>> {
        self.found.iter().find(|found| found.slot == slot)
    }

    pub(crate) fn text(&self, slot: Slot) -> Option<&str> {
        self.get(slot).map(|found| found.text.as_ref())
    }

    /// The text of a slot, if it is a JSON object.
    pub(crate) fn object(&self, slot: Slot) -> Option<&str> {
        let found = self
            .get(slot)
            .filter(|found| found.field.members().is_some());
        found.map(|found| found.text.as_ref())
    }

    /// The name of the event, as the vendor or an option gives it.
    pub(crate) fn name<'n>(&'n self, options: &'n Options) -> Option<&'n str> {
        let (given, own) = (options.event.as_deref(), self.text(Slot::Name));
        let name = match options.event_column {
            Some(_) => own.or(given),
            None => given.or(own),
        };
        name.or((options.preset == Some(Preset::Umami)).then_some("page_view"))
    }

    fn fill(&mut self, rules: &Rules, fields: &[Field<'a>], is_top: bool, key: &mut Vec<u8>) {
        for (place, field) in fields.iter().enumerate() {
            let Some(rule) = rules.get(&field.name, key) else {
                continue;
            };
            for target in &rule.targets {
                self.offer(target, field, is_top.then_some(place));
            }
            if !rule.members.0.is_empty()
                && let Some(members) = field.members()
            {
                self.fill(&rule.members, &members, false, key);
            }
        }
    }

    fn offer(&mut self, target: &Target, field: &Field<'a>, place: Option<usize>) {
        let (slot, rank) = (
            target.slot,
            2 * target.rank + usize::from(target.name != field.name),
        );
        self.named.push(slot);
        // `NA` is also a country, and a possible name.
        let is_missing = !matches!(slot, Slot::Name | Slot::Text(_)) && field.is_missing_mark();
        let Some(text) = field.text().filter(|_| !is_missing) else {
            return;
        };
        let found = Found {
            slot,
            field: field.clone(),
            text,
            place,
            rank,
        };
        match self.found.iter_mut().find(|known| known.slot == slot) {
            Some(known) if known.rank > rank => *known = found,
            Some(_) => {}
            None => self.found.push(found),
        }
    }
}

/// The columns that options name, with their slots and flags.
pub(crate) fn named(options: &Options) -> impl Iterator<Item = (Slot, &'static str, &str)> {
    let all = [
        (Slot::Time, "--time", &options.time),
        (Slot::Name, "--event-column", &options.event_column),
        (Slot::Id, "--id", &options.id),
        (Slot::Actor, "--actor", &options.actor),
        (Slot::Anonymous, "--anonymous", &options.anonymous),
        (Slot::Session, "--session", &options.session),
    ];
    all.into_iter()
        .filter_map(|(slot, flag, path)| Some((slot, flag, path.as_deref()?)))
}

pub(crate) struct Mapping {
    rules: Rules,
    preset: Option<Preset>,
}

/// Takes an event of a row.
pub(crate) type EachEvent<'e> =
    &'e mut dyn FnMut(Result<&Mapped<'_, '_>, Reject>) -> Result<(), Error>;

impl Mapping {
    pub(crate) fn new(options: &Options) -> Self {
        let mut rules = Rules::default();
        named(options)
            .for_each(|(slot, _, path)| rules.add(reshape::name(options.preset, path), slot, 0));
        let implied = presets::paths(options.preset).iter().chain(presets::COMMON);
        let implied = implied.filter(|(slot, _)| named(options).all(|(own, ..)| own != *slot));
        let paths = implied.flat_map(|(slot, paths)| paths.split(' ').map(|path| (*slot, path)));
        for (rank, (slot, path)) in paths.enumerate() {
            rules.add(path, slot, rank);
        }
        Self {
            rules,
            preset: options.preset,
        }
    }

    /// Whether a column of this name has the time, or JSON with the time.
    pub(crate) fn is_time(&self, name: &str) -> bool {
        fn has_time(rule: &Rule) -> bool {
            rule.targets.iter().any(|target| target.slot == Slot::Time)
                || rule.members.0.values().any(has_time)
        }
        self.rules
            .get(reshape::name(self.preset, name), &mut Vec::new())
            .is_some_and(has_time)
    }

    /// `list` names the list that the first fields are from, and gives their number.
    fn map<'r, 'a>(&self, fields: &'r [Field<'a>], list: Option<(&str, usize)>) -> Mapped<'r, 'a> {
        let (found, named) = (Vec::with_capacity(12), Vec::with_capacity(16));
        let (mut mapped, mut key) = (
            Mapped {
                fields,
                found,
                named,
            },
            Vec::with_capacity(32),
        );
        if let Some((name, count)) = list
            && let Some(rule) = self.rules.get(name, &mut key)
        {
            mapped.fill(&rule.members, &fields[..count], true, &mut key);
        }
        mapped.fill(&self.rules, fields, true, &mut key);
        mapped
    }

    /// A row is one event. If it has no time but a list of objects with times, each of them is an
    /// event, and also gets the other fields of the row.
    pub(crate) fn events(&self, fields: &[Field<'_>], each: EachEvent<'_>) -> Result<(), Error> {
        let reshaped = reshape::fields(self.preset, fields);
        let fields = reshaped.as_deref().unwrap_or(fields);
        let whole = self.map(fields, None);
        if whole.get(Slot::Time).is_some() {
            return each(Ok(&whole));
        }
        for list in fields.iter().filter(|field| field.raw.starts_with('[')) {
            let join = |item| {
                let mut own = record::object(item).ok()?;
                let count = own.len();
                for shared in fields.iter().filter(|field| field.name != list.name) {
                    if own[..count].iter().all(|field| field.name != shared.name) {
                        own.push(shared.clone());
                    }
                }
                Some((own, Some((list.name.as_ref(), count))))
            };
            let items = record::items(&list.raw).unwrap_or_default();
            let joined = || items.iter().map(|item| join(item.get()));
            if joined()
                .flatten()
                .any(|(own, list)| self.map(&own, list).get(Slot::Time).is_some())
            {
                return joined().try_for_each(|item| match item {
                    Some((own, list)) => each(Ok(&self.map(&own, list))),
                    None => each(Err(Reject(format!(
                        "{}: an item is not an object",
                        list.name
                    )))),
                });
            }
        }
        each(Ok(&whole))
    }
}
