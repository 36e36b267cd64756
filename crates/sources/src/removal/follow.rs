//! Follows the removal of fields to their copies in one event.

use std::collections::HashMap;
use std::rc::Rc;

use watershed_schema::access_log::COLUMNS;
use watershed_schema::wire::Malformed;
use watershed_schema::{ACTION_SOURCE, Column, EventBatch, GeneratedId, Kind, Row, Value};
use watershed_work::{ITEM_STEPS, spend};

use super::Field;
use super::copies::{self, ACCESS_LOG, Copy, Link, Place};
use super::cut::Cut;
use super::json::{Fate, edit};
use super::path::{Path, Position};
use super::rewrite::{Change, Edits, may_have, text};
use crate::{access_log, traceback};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Reason {
    /// A rule names it, or a copy of it.
    Named,
    /// It has the value of a field that goes.
    Equal,
    /// It is a part of a field that goes.
    Part,
}

#[derive(Clone, PartialEq)]
struct Step<'a> {
    path: Path<'a>,
    change: Change,
    reason: Reason,
}

impl Step<'_> {
    /// The patterns that it has below a place. An empty pattern is all of it.
    fn below(&self, place: &Place) -> Vec<&str> {
        match self.path.column == place.path.column {
            true => self.path.below(&place.keys),
            false => Vec::new(),
        }
    }

    fn covers(&self, place: &Place) -> bool {
        self.below(place) == [""]
    }

    /// Whether it names the place itself, and not something around it.
    fn names(&self, place: &Place) -> bool {
        let depth = |path: &Path<'_>| path.pattern.split_terminator('.').count();
        self.covers(place) && depth(&self.path) >= depth(&place.path)
    }
}

type Values = Rc<[String]>;

/// Computes the changes of a batch's events.
pub struct Removal<'a> {
    batch: &'a EventBatch,
    /// The values at each place of each shared part, by their addresses.
    shared: HashMap<(*const u8, *const Place), Values>,
}

impl<'a> Removal<'a> {
    /// For the events of this batch.
    #[must_use]
    pub fn new(batch: &'a EventBatch) -> Self {
        let shared = HashMap::new();
        Self { batch, shared }
    }

    /// The changes that remove these fields from the event with this index.
    ///
    /// # Errors
    /// When the row is damaged.
    pub fn edits(&mut self, at: usize, fields: &[&'a Field]) -> Result<Edits<'a>, Malformed> {
        let row = self.batch.row(at);
        let source = match row.get(Column::EventSource)?.and_then(Value::as_str) {
            Some("otel") if access_log::is_row(row)? => Some(ACCESS_LOG),
            source => source,
        };
        let copies = fields.iter().flat_map(|field| field.reach());
        let copies = Vec::from_iter(copies.copied().filter(|copy| copy.is_of(source)));
        let mut steps = Vec::from_iter(fields.iter().flat_map(|field| field.steps()));
        let gone = fields.iter().filter(|field| field.is_gone);
        let gone = gone.map(|field| field.paths.len()).sum();
        let mut event = Event {
            row,
            source,
            removal: self,
            known: Vec::new(),
            failure: None,
        };
        follow(&copies, &mut steps, &mut Some(&mut event));
        let mut keys = Vec::new();
        for copy in copies.iter().filter(|copy| copy.link == Link::Key) {
            keys.extend(event.key_steps(copy, &steps)?);
        }
        event.failure.map_or(Ok(()), Err)?;
        let is_status =
            |step: &Step<'_>| matches!(step.path.column, Column::StatusCode | Column::HttpStatus);
        // Without its mark, a row's other columns would pass for those of the sender.
        if source == Some(ACCESS_LOG) && steps.iter().any(is_status) {
            steps.extend(COLUMNS.map(|column| Step {
                path: Path::new(column, ""),
                change: Change::Remove,
                reason: Reason::Part,
            }));
        }
        let text = |column| row.get(column).ok()??.as_str();
        if steps
            .iter()
            .any(|step| step.path.column == Column::LogMessage)
            && traceback::is_of_line(text)
            && values_at(
                row.get(Column::Attributes)?,
                &Path::new(Column::Attributes, "exception.stacktrace"),
            )?
            .is_empty()
        {
            let paths = traceback::COLUMNS.map(|column| Path::new(column, ""));
            steps.extend(
                paths
                    .into_iter()
                    .chain([Path::new(Column::Data, "raw_stack")])
                    .map(|path| Step {
                        path,
                        change: Change::Remove,
                        reason: Reason::Part,
                    }),
            );
        }
        let steps = steps.into_iter().skip(gone).chain(keys);
        let mut edits = Edits(Vec::from_iter(steps.map(|step| (step.path, step.change))));
        if row.get(Column::MetricSeries)?.is_some() {
            // The series is computed from the labels, which go only by their own names.
            edits
                .0
                .retain(|(path, _)| path.column.kind() != Kind::Payload);
        }
        if source == Some(ACTION_SOURCE) {
            keep_identity(row, &mut edits)?;
        }
        Ok(edits)
    }
}

/// The id of an action counts within its target, so without the target the id must tell actions apart.
fn keep_identity(row: Row<'_>, edits: &mut Edits<'_>) -> Result<(), Malformed> {
    let text = |column| Ok::<_, Malformed>(row.get(column)?.and_then(Value::as_str));
    let is_of_target =
        |column: &Column| matches!(column, Column::ActionTarget | Column::ResourceName);
    if let Some((id, target)) = text(Column::Id)?.zip(text(Column::ActionTarget)?)
        && text(Column::ResourceName)?.is_some()
        && edits.columns(row)?.iter().any(is_of_target)
    {
        let id = GeneratedId::of_key(id.as_bytes(), &[id.as_bytes(), target.as_bytes()]);
        edits.set(Column::Id, id.as_str().to_owned());
    }
    Ok(())
}

impl Field {
    fn steps(&self) -> impl Iterator<Item = Step<'_>> {
        self.paths.iter().map(|path| Step {
            path: path.borrowed(),
            change: Change::Remove,
            reason: Reason::Named,
        })
    }

    fn reach(&self) -> &[&'static Copy] {
        self.reach.get_or_init(|| {
            let mut steps = Vec::from_iter(self.steps());
            let all = Vec::from_iter(copies::all());
            follow(&all, &mut steps, &mut None);
            let is_reached = |copy: &&Copy| {
                let mut places = copy.origins.iter().chain([&copy.place]);
                places.any(|place| steps.iter().any(|step| !step.below(place).is_empty()))
            };
            all.into_iter().filter(is_reached).collect()
        })
    }
}

/// Without an event, every condition counts as met.
type Facts<'e, 'r, 'a> = Option<&'e mut Event<'r, 'a>>;

/// Adds the steps that follow from `steps`.
fn follow(copies: &[&'static Copy], steps: &mut Vec<Step<'_>>, facts: &mut Facts<'_, '_, '_>) {
    let mut at = 0;
    while let Some(step) = steps.get(at).filter(|_| !copies.is_empty()).cloned() {
        at += 1;
        // Sources keep their leftovers there, and a rule for all of them means no other column.
        if step.path.column == Column::Data && step.path.pattern.is_empty() {
            continue;
        }
        for copy in copies {
            spend(ITEM_STEPS);
            let next = match copy.link {
                // The object around an attribute would take the service by way of the attribute's column.
                Link::First if step.reason != Reason::Named => Vec::new(),
                Link::Same | Link::Remote | Link::First | Link::Mirror | Link::Twin => {
                    same(copy, &step, facts)
                }
                Link::Part(cut) | Link::Mention(cut) => part(copy, cut, &step, facts),
                Link::Key => Vec::new(),
            };
            for next in next {
                if !steps.contains(&next) {
                    steps.push(next);
                }
            }
        }
    }
}

fn same(copy: &'static Copy, step: &Step<'_>, facts: &mut Facts<'_, '_, '_>) -> Vec<Step<'static>> {
    let rests = |place| {
        let mut rests = step.below(place);
        rests.retain(|rest| rest.is_empty() || copy.has_members());
        rests
    };
    let next = |place: &'static Place, rest, reason| Step {
        path: place.path.join(rest, step.path.is_key),
        change: step.change.clone(),
        reason,
    };
    let (own, mut steps) = (rests(&copy.place), Vec::new());
    // A field that a rule names goes with all of its origins, also with those that the source did not prefer.
    let is_named = !own.is_empty()
        && step.reason == Reason::Named
        && match copy.link {
            Link::Twin | Link::First | Link::Mirror => false,
            _ if copy.spans_events => true,
            _ => (facts.as_mut()).is_none_or(|event| !event.values(&copy.place).is_empty()),
        };
    for origin in &copy.origins {
        let mut is_origin = || {
            facts
                .as_mut()
                .is_none_or(|event| event.is_origin(copy, origin))
        };
        if !own.is_empty() && (is_named || is_origin()) {
            steps.extend(own.iter().map(|rest| next(origin, rest, step.reason)));
        }
        let of_origin = rests(origin);
        if !of_origin.is_empty() && (!copy.is_wary || step.names(origin)) && is_origin() {
            let reason = match step.reason {
                Reason::Named if copy.link != Link::Twin => Reason::Equal,
                reason => reason,
            };
            steps.extend(of_origin.iter().map(|rest| next(&copy.place, rest, reason)));
        }
    }
    steps
}

fn part(
    copy: &'static Copy,
    cut: Cut,
    step: &Step<'_>,
    facts: &mut Facts<'_, '_, '_>,
) -> Vec<Step<'static>> {
    let mut steps = Vec::new();
    if step.change != Change::Remove {
        return steps;
    }
    let is_part = matches!(copy.link, Link::Part(_));
    let mut values = |place: &'static Place| match facts {
        Some(event) if cut == Cut::Words => event.values(place),
        _ => Values::from([String::new()]),
    };
    let is_cut = step.covers(&copy.place) && (!copy.is_wary || step.names(&copy.place));
    if is_cut && !(is_part && step.reason == Reason::Part) {
        for value in &*values(&copy.place) {
            steps.extend(copy.origins.iter().map(|whole| Step {
                path: whole.path.borrowed(),
                change: Change::Cut(cut, value.clone()),
                reason: step.reason,
            }));
        }
    }
    let mut wholes = copy
        .origins
        .iter()
        .filter(|whole| is_part && step.covers(whole));
    if wholes.any(|whole| {
        facts
            .as_mut()
            .is_none_or(|event| event.is_taken_from(copy, cut, whole))
    }) {
        steps.push(Step {
            path: copy.place.path.borrowed(),
            change: Change::Remove,
            reason: Reason::Part,
        });
    }
    steps
}

struct Event<'r, 'a> {
    row: Row<'a>,
    source: Option<&'a str>,
    removal: &'r mut Removal<'a>,
    known: Vec<(&'static Path<'static>, Values)>,
    failure: Option<Malformed>,
}

impl Event<'_, '_> {
    fn values(&mut self, place: &'static Place) -> Values {
        if let Some((_, values)) = self.known.iter().find(|(path, _)| **path == place.path) {
            return Rc::clone(values);
        }
        let values = self
            .read(place)
            .map_err(|malformed| self.failure = Some(malformed));
        let values = values.unwrap_or_default();
        self.known.push((&place.path, Rc::clone(&values)));
        values
    }

    fn read(&mut self, place: &'static Place) -> Result<Values, Malformed> {
        let (column, own) = (
            place.path.column,
            Row {
                shared: None,
                ..self.row
            },
        );
        let Some(part) = self
            .row
            .shared
            .filter(|_| !matches!(own.get(column), Ok(Some(_))))
        else {
            return values_at(own.get(column)?, &place.path).map(Values::from);
        };
        let key = (part.as_ptr(), std::ptr::from_ref(place));
        if !self.removal.shared.contains_key(&key) {
            let values = values_at(self.row.get(column)?, &place.path)?;
            self.removal.shared.insert(key, values.into());
        }
        Ok(Rc::clone(&self.removal.shared[&key]))
    }

    /// Whether the copy has its value from this origin: it is an equal one, or else the first.
    fn is_origin(&mut self, copy: &'static Copy, origin: &'static Place) -> bool {
        let own = self.values(&copy.place);
        let (mut first, mut has_equal) = (None, false);
        for place in copy.origins.iter().filter(|_| !own.is_empty()) {
            let values = self.values(place);
            let is_equal = values
                .iter()
                .any(|value| own.iter().any(|own| is_equal(own, value)));
            if is_equal && (copy.link == Link::First || std::ptr::eq(place, origin)) {
                return std::ptr::eq(place, origin);
            }
            has_equal |= is_equal;
            first = first.or((!values.is_empty()).then_some(place));
        }
        match (copy.link, first) {
            _ if has_equal || own.is_empty() => false,
            (Link::Same | Link::Remote, Some(first)) => std::ptr::eq(first, origin),
            (Link::Remote, None) => !self.has_origin(&copy.place),
            _ => false,
        }
    }

    /// Whether the event has a field that this place is a copy of.
    fn has_origin(&mut self, place: &Place) -> bool {
        let source = self.source;
        (copies::all().iter())
            .filter(|copy| matches!(copy.link, Link::Same | Link::Remote))
            .filter(|copy| copy.place.path == place.path && copy.is_of(source))
            .flat_map(|copy| &copy.origins)
            .any(|origin| !self.values(origin).is_empty())
    }

    fn is_taken_from(&mut self, copy: &'static Copy, cut: Cut, whole: &'static Place) -> bool {
        let (own, wholes) = (self.values(&copy.place), self.values(whole));
        let has = |whole: &String| own.iter().any(|own| cut.apply(whole, own).is_some());
        wholes.iter().any(has) && !self.has_origin(&copy.place)
    }

    /// Cuts the values that a database row loses, and has in no other member, out of its key.
    fn key_steps(
        &self,
        copy: &'static Copy,
        steps: &[Step<'_>],
    ) -> Result<Vec<Step<'static>>, Malformed> {
        let of_members = steps.iter().filter(|step| !step.path.pattern.is_empty());
        let edits = Edits(Vec::from_iter(
            of_members.map(|step| (step.path.clone(), step.change.clone())),
        ));
        let (mut lost, mut kept) = (Vec::new(), Vec::new());
        let key = self
            .row
            .get(copy.place.path.column)?
            .and_then(Value::as_str);
        for origin in copy.origins.iter().filter(|_| key.is_some()) {
            let members = Path::new(origin.path.column, "*");
            let left = edits.result(self.row, members.column)?;
            lost.extend(values_at(self.row.get(members.column)?, &members)?);
            kept.extend(values_at(left.as_deref().map(Value::Text), &members)?);
        }
        kept.sort();
        // Several columns of a key are a JSON object.
        let (key, members) = (
            key.unwrap_or_default(),
            Path::new(copy.place.path.column, "*"),
        );
        let mut parts = values_at(Some(Value::Text(key)), &members)?;
        parts.push(key.to_owned());
        lost.sort();
        parts.retain(|part| lost.binary_search(part).is_ok() && kept.binary_search(part).is_err());
        let cuts = parts.into_iter().flat_map(|part| {
            [members.column, Column::ResourceId].map(|column| Step {
                path: Path::new(column, ""),
                change: Change::Cut(Cut::Words, part.clone()),
                reason: Reason::Equal,
            })
        });
        Ok(cuts.collect())
    }
}

fn is_equal(one: &str, other: &str) -> bool {
    spend(one.len().min(other.len()));
    (one.trim_start_matches('?')).eq_ignore_ascii_case(other.trim_start_matches('?'))
}

/// Texts without their quotes, and other values as JSON.
fn values_at(column: Option<Value<'_>>, path: &Path<'_>) -> Result<Vec<String>, Malformed> {
    let Some(value) = column.filter(|value| may_have(*value, path)) else {
        return Ok(Vec::new());
    };
    let (whole, mut values) = (text(value)?, Vec::new());
    if path.pattern.is_empty() {
        return Ok(vec![whole.into_owned()]);
    }
    edit(&whole, &Position::of(path), &mut |json| {
        values.push(crate::json::string(json).map_or_else(|| json.to_owned(), Into::into));
        Fate::Stays
    });
    Ok(values)
}
