//! The rows of a dead letter, as an administrator sees them.

use std::sync::Arc;

use watershed_lake::Rows;
use watershed_schema::{BatchBuilder, Column, Seq, ShardId, TenantId};
use watershed_service::dead_letter_rows;

fn rows() -> Rows {
    let mut batch = BatchBuilder::new(TenantId::default(), 0);
    for attributes in [&b""[..], &[0x0a, 0x7f]] {
        batch.row(None, |event| {
            event.str(Column::Id, "i");
            event.str(Column::EventType, "log");
            event.str(Column::EventName, "x");
            event.int(Column::Timestamp, 1);
            event.otlp(Column::Attributes, |list| list.raw(attributes));
        });
    }
    let blocks = vec![(Seq(7), Arc::new(batch.finish().expect("rows")))];
    Rows {
        shard: ShardId(0),
        from_seq: Seq(7),
        to_seq: Seq(9),
        blocks,
    }
}

#[test]
fn a_row_that_cannot_be_read_says_why_beside_one_that_can() {
    let rows = dead_letter_rows(&rows(), 10);
    assert_eq!((rows[0].seq, rows[0].damage.as_str()), (7, ""));
    let event: serde_json::Value = serde_json::from_str(&rows[0].event).expect("JSON");
    assert_eq!(event["event_name"], "x");
    assert_eq!((rows[1].seq, rows[1].event.as_str()), (8, ""));
    assert!(!rows[1].damage.is_empty());
}
