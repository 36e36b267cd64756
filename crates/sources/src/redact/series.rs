//! Series and ids of redacted points, computed again from what is left. The hash of a removed label
//! would reveal a short value to whoever tries all of them.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use watershed_schema::wire::{Fields, Malformed, Raw};
use watershed_schema::{
    BatchBuilder, BatchError, Column, EventBatch, EventType, PointTime, Projection, Row, Value,
};

use super::rows::{columns, copy};
use crate::series::{self, DELTA, Family, Members, Points, Series, TARGET_LABELS, field, fields};

/// Fields of a `Payload` and of an `AnyValue`.
const OTLP: u32 = 2;
const TEXT: u32 = 1;
const OBJECT: u32 = 6;

/// `points` is that of the whole request.
pub(super) fn renewed(batch: EventBatch, points: &mut Points) -> Result<EventBatch, BatchError> {
    if batch.header().event_types != EventType::Metric.mask()
        || batch.row(0).get(Column::MetricSeries)?.is_none()
    {
        return Ok(batch);
    }
    let all = Projection::new(Column::ALL);
    let mut builder = BatchBuilder::new(batch.tenant().clone(), batch.body().len());
    let mut known = HashMap::new();
    for row in batch.rows() {
        let part = row.shared.unwrap_or_default();
        if let Entry::Vacant(entry) = known.entry(part.as_ptr()) {
            let (common, context) = (columns(part, &all)?, payload(&row, Column::Context)?);
            entry.insert((builder.shared(|row| copy(&common, row)), origin(context)));
        }
        let (shared, origin) = known[&part.as_ptr()];
        let (family, series) = series_of(&row, origin, &mut points.labels)?;
        let own = columns(row.own, &all)?;
        builder.row(Some(shared), |row| {
            for (column, value) in own {
                let time = value.as_str().and_then(PointTime::of_id);
                match (column, time) {
                    (Column::Id, Some(time)) => {
                        let is_delta = family.temporality == DELTA;
                        if is_delta {
                            points.salt = points.salt.or_else(|| salt_of(value.as_str()?));
                        }
                        row.str(column, points.id(series, time, is_delta).as_str());
                    }
                    (Column::MetricSeries, _) => points.write_series(family.name, series, row),
                    _ => row.value(column, value),
                }
            }
        });
    }
    builder.finish()
}

/// The salt of a request, from the id of its first delta.
fn salt_of(id: &str) -> Option<u32> {
    u32::from_str_radix(id.split_once('.')?.1, 16)
        .ok()?
        .checked_sub(1)
}

/// The hashes of the resource and the scope in `context`.
fn origin(context: &[u8]) -> (u64, u64) {
    let object = |list, key| field(member(list, key), OBJECT);
    let attributes = |list| series::of_attributes(fields(list, 1));
    let scope = object(context, "scope");
    let text = |key| field(member(scope, key), TEXT);
    let of_scope = attributes(object(scope, "attributes"));
    (
        attributes(object(context, "resource")),
        series::of_scope(text("name"), text("version"), of_scope),
    )
}

fn series_of<'a>(
    row: &Row<'a>,
    (mut resource, mut scope): (u64, u64),
    members: &mut Members,
) -> Result<(Family<'a>, Series), Malformed> {
    let text = |column| Ok::<_, Malformed>(row.get(column)?.and_then(Value::as_str).unwrap_or(""));
    let (labels, data) = (payload(row, Column::Labels)?, payload(row, Column::Data)?);
    let labels = || fields(labels, 1).map(|label| (field(label, 1), field(field(label, 2), TEXT)));
    let source = text(Column::EventSource)?;
    if source == crate::prometheus::SOURCE {
        let is_target = |key: &[u8]| TARGET_LABELS.iter().any(|name| name.as_bytes() == key);
        labels()
            .filter(|(key, _)| is_target(key))
            .for_each(|(key, value)| members.add(key, value));
        (resource, scope) = (members.finish(0), 0);
    }
    let temporality = Fields::new(member(data, "aggregation_temporality")).next_field()?;
    let family = Family {
        source,
        scope,
        name: text(Column::MetricName)?,
        unit: text(Column::MetricUnit)?,
        metric_type: text(Column::MetricType)?,
        kind: field(member(data, "kind"), TEXT),
        temporality: match temporality {
            Some((_, Raw::Varint(number))) => number,
            _ => 0,
        },
    };
    labels().for_each(|(key, value)| members.add(key, value));
    let series = Series::new(resource, members.finish(family.hash()));
    Ok((family, series))
}

/// The encoded `KeyValueList` of a column.
fn payload<'a>(row: &Row<'a>, column: Column) -> Result<&'a [u8], Malformed> {
    Ok(match row.get(column)? {
        Some(Value::Payload(payload)) => field(payload, OTLP),
        _ => &[],
    })
}

/// The encoded `AnyValue` of a key.
fn member<'a>(list: &'a [u8], key: &str) -> &'a [u8] {
    let entry = fields(list, 1).find(|entry| field(entry, 1) == key.as_bytes());
    field(entry.unwrap_or_default(), 2)
}
