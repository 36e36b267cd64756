//! Web vitals: the `Metric` objects of the `web-vitals` library, <https://github.com/GoogleChrome/web-vitals#types>.
//!
//! A request is a metric, an array of metrics, or `{"sessionId":…,"pageUrl":…,"metrics":[…]}` (form: `browser.rs`).
//! `timestamp`, where sent, is when the metric was reported. `entries`, `attribution` and what else has no column stay in
//! `data`.

use std::borrow::Cow;

use watershed_schema::limits::MESSAGE_BYTES_MAX;
use watershed_schema::{Column, EventType};

use crate::browser::{self, Kind, Sent};
use crate::json::{Loose as _, Object};
use crate::rows::Row;
use crate::{Context, Fault, InvalidRequest, Transformed};

/// Largest request, bytes, compressed or not. `sendBeacon` stops at 64 KiB.
pub const REQUEST_BYTES_MAX: usize = MESSAGE_BYTES_MAX;

const KIND: Kind = Kind {
    source: "web_vitals",
    event_type: |_| EventType::Vital,
    list: "metrics",
    shared: &[],
    unpack: None,
};

/// Metrics there are; FID was dropped from the library's version 5 and is still sent by older ones.
const NAMES: [&str; 6] = ["LCP", "FID", "CLS", "TTFB", "FCP", "INP"];

/// Events of a request to `/v1/vitals`.
///
/// # Errors
/// [`InvalidRequest`] when the request is not JSON.
pub fn transform(request: &[u8], context: &Context) -> Result<Transformed, InvalidRequest> {
    browser::transform(&KIND, request, context, write)
}

fn write(sent: &Sent<'_, '_>, row: &mut Row<'_, '_>) -> Result<(), Fault> {
    let metric = sent.record;
    let name = metric.required("name", Object::text)?;
    if name.trim().is_empty() {
        return Err(("name", "is empty".to_owned()));
    }
    let standard = standard_name(&name);
    let name = standard.unwrap_or(&name);
    // The unit of other custom metrics is unknown.
    let is_duration = standard.is_some_and(|name| name != "CLS") || name.starts_with("Next.js-");
    let time = sent.either(|object| object.time("timestamp"))?;
    let value = metric.required("value", Object::float)?;
    write_id(sent, time, row)?;
    row.name(name);
    sent.write_time(time, row)?;
    sent.write_visit(row)?;
    sent.trace().write(row);
    row.text(Column::SpanId, metric.id("id")?);
    sent.write_page(page(sent)?.as_deref(), row);
    row.float(Column::DurationMs, is_duration.then_some(value));
    row.text(Column::VitalName, Some(name));
    row.float(Column::VitalValue, Some(value));
    row.float(Column::VitalDelta, metric.float("delta")?);
    row.text(Column::VitalRating, metric.text("rating")?);
    row.text(Column::NavType, metric.text("navigationType")?);
    write_attribution(metric, row);
    row.data(
        KIND.rest(
            metric,
            &["name", "value", "delta", "rating", "id", "navigationType"],
        )
        .finish(),
    );
    Ok(())
}

/// The usual spelling of a standard metric.
pub(crate) fn standard_name(name: &str) -> Option<&'static str> {
    NAMES
        .into_iter()
        .find(|known| known.eq_ignore_ascii_case(name))
}

/// A metric is reported again under its id when its value grew; a beacon that is sent twice says the same value.
fn write_id(sent: &Sent<'_, '_>, time: Option<i64>, row: &mut Row<'_, '_>) -> Result<(), Fault> {
    let Some(id) = sent.record.id("id")? else {
        row.id_of_position(time);
        return Ok(());
    };
    let session = sent.either(|object| object.id("sessionId"))?;
    let raw = |name| sent.record.raw(name).map_or("", |raw| raw.get());
    row.id_of(
        session.as_ref().unwrap_or(&id),
        &[&id, raw("name"), raw("value"), raw("delta")],
    );
    Ok(())
}

/// A soft navigation knows its page better than the envelope does.
fn page<'a>(sent: &Sent<'_, 'a>) -> Result<Option<Cow<'a, str>>, Fault> {
    let own = sent
        .record
        .text("pageUrl")?
        .or_else(|| sent.record.text("navigationURL").or_absent());
    own.map_or_else(
        || sent.in_envelope(|envelope| envelope.text("pageUrl")),
        |own| Ok(Some(own)),
    )
}

fn write_attribution(metric: &Object<'_>, row: &mut Row<'_, '_>) {
    let attribution = metric.object("attribution").or_absent().unwrap_or_default();
    let target = TARGETS
        .iter()
        .find_map(|name| attribution.text(name).or_absent());
    row.text(Column::VitalElement, target.or_else(|| first_tag(metric)));
    row.text(
        Column::VitalLoadState,
        attribution.text("loadState").or_absent(),
    );
}

/// The fields with the responsible element's selector: for LCP, CLS and INP, then those before
/// version 4.
const TARGETS: [&str; 5] = [
    "target",
    "largestShiftTarget",
    "interactionTarget",
    "element",
    "eventTarget",
];

/// `entries[0].element.tagName`, if the sender wrote elements out; as JSON an element is `{}`.
fn first_tag<'a>(metric: &Object<'a>) -> Option<Cow<'a, str>> {
    let entry = Object::of(metric.list("entries").or_absent()?.first()?)?;
    entry
        .object("element")
        .or_absent()?
        .text("tagName")
        .or_absent()
}
