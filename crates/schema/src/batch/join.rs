//! Rows of several batches as one, byte for byte: only the numbers of their shared parts change.

use bytes::Bytes;

use super::EventBatch;
use crate::wire::{self, Fields};

/// Some rows of a batch.
pub(super) type Part<'a> = (&'a EventBatch, &'a [usize]);

/// An encoded `EventBatch` of the rows that the parts name.
pub(super) fn join(parts: &[Part<'_>]) -> Bytes {
    let mut body = Vec::with_capacity(parts.iter().map(bytes_of).sum());
    let used: Vec<Vec<usize>> = parts.iter().map(used_shared).collect();
    for ((batch, _), used) in parts.iter().zip(&used) {
        for shared in used {
            wire::put_bytes(&mut body, 1, &batch.body[batch.shared[*shared].clone()]);
        }
    }
    let mut before = 0;
    for ((batch, indexes), used) in parts.iter().zip(&used) {
        let renumber = |shared| before + used.partition_point(|other| *other < shared);
        for index in *indexes {
            let place = &batch.rows[*index];
            row(
                &batch.body[place.own.clone()],
                place.shared.map(renumber),
                &mut body,
            );
        }
        before += used.len();
    }
    Bytes::from(body)
}

/// The shared parts that the rows refer to, in ascending order.
fn used_shared((batch, indexes): &Part<'_>) -> Vec<usize> {
    let mut used: Vec<_> = indexes
        .iter()
        .filter_map(|index| batch.rows[*index].shared)
        .collect();
    used.sort_unstable();
    used.dedup();
    used
}

/// The approximate size of a part: tags and lengths take a few bytes each.
fn bytes_of(part @ (batch, indexes): &Part<'_>) -> usize {
    let shared = used_shared(part)
        .into_iter()
        .map(|shared| batch.shared[shared].len());
    let own = indexes.iter().map(|index| batch.rows[*index].own.len());
    shared.chain(own).map(|bytes| bytes + 8).sum()
}

fn row(own: &[u8], shared: Option<usize>, body: &mut Vec<u8>) {
    let Some(shared) = shared else {
        return wire::put_bytes(body, 2, own);
    };
    let (front, behind) = around_shared(own);
    let mark = wire::begin_nested(body, 2);
    wire::put_tag(body, wire::SHARED_FIELD, wire::VARINT);
    wire::put_varint(body, shared as u64 + 1);
    body.extend_from_slice(front);
    body.extend_from_slice(behind);
    wire::end_nested(body, mark);
}

/// The bytes before and after the field that names the shared part. Our writer puts it first.
fn around_shared(own: &[u8]) -> (&[u8], &[u8]) {
    let (mut fields, mut begin) = (Fields::new(own), 0);
    while let Some((field, _)) = fields
        .next_field()
        .expect("invariant: the rows of a batch are whole")
    {
        let end = own.len() - fields.remaining();
        if field == wire::SHARED_FIELD {
            return (&own[..begin], &own[end..]);
        }
        begin = end;
    }
    (own, &[])
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use crate::{BatchBuilder, Column, EventBatch, TenantId, proto};

    fn row(id: &str, shared: Option<u32>) -> proto::Event {
        let text = |text: &str| Some(text.to_owned());
        let (event_type, event_name) = (text("log"), text("n"));
        proto::Event {
            id: text(id),
            event_type,
            event_name,
            timestamp: Some(1),
            shared,
            ..proto::Event::default()
        }
    }

    /// From elsewhere: the shared number is behind the rest.
    fn foreign() -> EventBatch {
        let shared = ["a", "b"].map(|name| proto::Event {
            service_name: Some(name.to_owned()),
            ..proto::Event::default()
        });
        let events = vec![row("1", Some(2)), row("2", None), row("3", Some(1))];
        let body = proto::EventBatch {
            shared: shared.into(),
            events,
        }
        .encode_to_vec();
        EventBatch::decode(TenantId::default(), body.into()).expect("a batch")
    }

    fn own() -> EventBatch {
        let mut builder = BatchBuilder::new(TenantId::default(), 0);
        let shared = builder.shared(|row| row.str(Column::ServiceName, "c"));
        builder.row(Some(shared), |row| {
            row.str(Column::Id, "4");
            row.str(Column::EventType, "log");
            row.str(Column::EventName, "n");
            row.int(Column::Timestamp, 1);
        });
        builder.finish().expect("a batch")
    }

    #[test]
    fn rows_keep_their_shared_parts() {
        let (foreign, own) = (foreign(), own());
        let body = EventBatch::join(&[(&foreign, &[0, 1]), (&own, &[0]), (&foreign, &[2])]);
        let joined = EventBatch::decode(TenantId::default(), body).expect("a batch");
        let text = |row: &crate::Row<'_>, column| {
            row.get(column)
                .expect("whole")
                .and_then(crate::Value::as_str)
                .map(str::to_owned)
        };
        let stated: Vec<_> = joined
            .rows()
            .map(|row| (text(&row, Column::Id), text(&row, Column::ServiceName)))
            .collect();
        let pair =
            |id: &str, service: Option<&str>| (Some(id.to_owned()), service.map(str::to_owned));
        assert_eq!(
            stated,
            [
                pair("1", Some("b")),
                pair("2", None),
                pair("4", Some("c")),
                pair("3", Some("a"))
            ]
        );
    }
}
