//! Features that an actor had at the previous step. Later ones could be effects of going on.

use datafusion::common::HashMap;
use datafusion::prelude::{col, lit, when};
use serde_json::{Map, Value};
use watershed_query::QueryError;
use watershed_query::analysis::field::Field;
use watershed_query::analysis::{is_identity_call, visits};
use watershed_schema::{Column, key_hash};

use super::features::{Counted, Features, Kind};
use super::scans::{Event, Scans};
use super::subjects::Subjects;
use crate::analytics::funnel::Funnel;

/// It is compared unless it is the site itself.
const REFERRER: &str = "referrer_host";
/// The columns of the step's event that are compared.
pub(super) const CONTEXT: [&str; 9] = [
    "browser_name",
    "os_name",
    "device_type",
    "geo_country",
    "campaign_name",
    "campaign_source",
    "campaign_medium",
    REFERRER,
    "ab_variant",
];
/// Longer values are free text, which actors do not share.
const VALUE_BYTES_MAX: usize = 100;
/// An estimate of the memory of one trait, without its text.
const TRAIT_BYTES: usize = 64;

pub(super) async fn count(
    funnel: &Funnel,
    subjects: &Subjects,
    scans: &mut Scans<'_>,
) -> Result<Vec<Counted>, QueryError> {
    let mut features = Features::new(subjects.count());
    scans.hold(subjects.bytes() + features.bytes())?;
    let mut texts = vec![funnel.actor.id.clone(), col(Column::Properties.name())];
    for name in CONTEXT {
        let mut text = Field::of("context", name)?.text();
        if name == REFERRER {
            let is_source = visits::other_site().is_not_null();
            text = when(is_source, text).end().map_err(QueryError::internal)?;
        }
        texts.push(text);
    }
    let take = |event: &Event<'_>| {
        let [actor, properties] = event.texts();
        let subject = subjects.find(actor);
        let Some(subject) = subject.filter(|subject| subject.reached_us == event.at_us) else {
            return 0;
        };
        let before = features.bytes();
        for (key, value) in members(properties) {
            if let Some(value) = value {
                let label = ["properties.", &key, " = ", &value];
                features.add(subject.place, Kind::Property, &label);
            }
        }
        for (name, place) in CONTEXT.into_iter().zip(2..) {
            if let Some(value) = event.text(place) {
                features.add(subject.place, Kind::Context, &[name, " = ", value]);
            }
        }
        features.bytes() - before
    };
    let is_step = funnel.steps[funnel.steps.len() - 2].condition(scans.source)?;
    scans
        .events(subjects.times(0, 0).and(is_step), texts, take)
        .await?;
    let mut all = std::mem::replace(&mut features, Features::new(subjects.count())).all;
    let counted: usize = all.iter().map(Counted::bytes).sum();
    scans.hold(subjects.bytes() + counted + features.bytes())?;
    add_traits(funnel, subjects, scans, &mut features).await?;
    all.extend(features.all);
    Ok(all)
}

async fn add_traits(
    funnel: &Funnel,
    subjects: &Subjects,
    scans: &mut Scans<'_>,
    features: &mut Features,
) -> Result<(), QueryError> {
    // The time and the label, by the actor and the hash of the trait's name.
    let mut latest = HashMap::<(u32, u64), (i64, Option<Box<str>>)>::default();
    let take = |event: &Event<'_>| {
        let [actor, traits] = event.texts();
        let subject = subjects.find(actor);
        let Some(subject) = subject.filter(|subject| event.at_us <= subject.reached_us) else {
            return 0;
        };
        let mut bytes = 0;
        for (key, value) in members(traits) {
            let sent = (
                event.at_us,
                value.map(|value| [&key, " = ", &value].concat().into_boxed_str()),
            );
            let known = latest
                .entry((subject.place.number, key_hash(&key)))
                .or_insert_with(|| {
                    bytes += TRAIT_BYTES;
                    (i64::MIN, None)
                });
            if sent > *known {
                let [new, old] =
                    [&sent.1, &known.1].map(|label| label.as_deref().map_or(0, str::len));
                bytes += new.saturating_sub(old);
                *known = sent;
            }
        }
        bytes
    };
    let is_identify = is_identity_call().and(col(Column::EventName.name()).eq(lit("identify")));
    let texts = vec![funnel.actor.id.clone(), col(Column::Traits.name())];
    scans
        .events(is_identify.and(subjects.until(0)), texts, take)
        .await?;
    // The features take over the memory of the traits.
    for ((number, _), (_, label)) in latest {
        if let Some(label) = label {
            features.add(
                subjects.get(number).place,
                Kind::Trait,
                &["person.", &label],
            );
        }
    }
    Ok(())
}

/// The keys of a JSON object, with their values if those are short and not nested.
fn members(json: Option<&str>) -> impl Iterator<Item = (String, Option<String>)> {
    let object = json.and_then(|json| serde_json::from_str::<Map<String, Value>>(json).ok());
    object.into_iter().flatten().map(|(key, value)| {
        let text = match value {
            Value::String(text) => Some(text),
            Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
            Value::Null | Value::Array(_) | Value::Object(_) => None,
        };
        (key, text.filter(|text| text.len() <= VALUE_BYTES_MAX))
    })
}
