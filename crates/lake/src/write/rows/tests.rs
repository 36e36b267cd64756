//! Tests of the partitions and the order of rows.

use watershed_schema::BatchBuilder;

use super::*;

const HOUR_US: i64 = 3_600_000_000;

#[test]
fn beginnings_are_in_the_order_of_texts() {
    let texts = [
        "",
        "\0",
        "0",
        "00f067aa0ba902b7",
        "00f067aa0ba902b7b",
        "00f067aa0ba902b8",
        "ab",
        "b",
        "ba",
        "bä",
    ];
    assert!(texts.is_sorted());
    assert!(texts.map(|text| (beginning(text), text)).is_sorted());
}

fn batch(rows: &[(&str, Option<&str>, i64)]) -> Arc<EventBatch> {
    let mut builder = BatchBuilder::new(TenantId::default(), 0);
    for (kind, trace, at) in rows {
        builder.row(None, |row| {
            row.str(Column::Id, "i");
            row.str(Column::EventType, kind);
            row.str(Column::EventName, "n");
            row.int(Column::Timestamp, *at);
            row.str(Column::Ns, "default");
            trace
                .iter()
                .for_each(|trace| row.str(Column::TraceId, trace));
        });
    }
    Arc::new(builder.finish().expect("rows"))
}

fn run(batches: impl IntoIterator<Item = Arc<EventBatch>>) -> Rows {
    let mut to_seq = Seq(1);
    let numbered = |batch: Arc<EventBatch>| {
        let next = to_seq.advanced_by(batch.header().rows);
        (std::mem::replace(&mut to_seq, next), batch)
    };
    let blocks = batches.into_iter().map(numbered).collect();
    Rows {
        shard: ShardId(0),
        from_seq: Seq(1),
        to_seq,
        blocks,
    }
}

#[test]
fn run_ends_before_the_batch_that_exceeds_the_months_and_types() {
    let months = |kind, months: Range<i64>| {
        batch(&Vec::from_iter(
            months.map(|n| (kind, None, n * 31 * 24 * HOUR_US)),
        ))
    };
    let kept = |rows: Rows| {
        let rows = rows.with_few_files();
        (rows.blocks.len(), rows.to_seq.0 - 1)
    };
    assert_eq!(
        kept(run((0..300).map(|n| months("log", n..n + 1)))),
        (256, 256)
    );
    assert_eq!(kept(run((0..9).map(|_| months("log", 0..200)))), (9, 1_800));
    assert_eq!(
        kept(run(["log", "page"].map(|kind| months(kind, 0..200)))),
        (1, 200)
    );
    assert_eq!(kept(run((0..2).map(|_| months("log", 0..300)))), (1, 300));
}

#[test]
fn id_filter_is_needed_unless_all_ids_are_numbered() {
    let needs = |ids: &[&str]| {
        let mut builder = BatchBuilder::new(TenantId::default(), 0);
        for (id, hour) in ids.iter().zip(0..) {
            builder.row(None, |row| {
                row.str(Column::Id, id);
                row.str(Column::EventType, "log");
                row.str(Column::EventName, "n");
                row.int(Column::Timestamp, hour * HOUR_US);
            });
        }
        let rows = run([Arc::new(builder.finish().unwrap())]);
        let parts = Blocks::of(&[rows]).partitions(Partitioning::Hour, Partitioning::Day);
        Vec::from_iter(parts.unwrap().values().map(|part| part.needs_id_filter))
    };
    let numbered = watershed_schema::GeneratedId::numbered(&[1; 16], 0);
    let mut ids = [numbered.as_str(); 5];
    assert_eq!(needs(&ids), [false]);
    ids[2] = "chosen";
    assert_eq!(needs(&ids), [true]);
}

#[test]
fn rows_of_the_run_alone_in_the_tables_order() {
    let blocks = vec![
        (
            Seq(5),
            batch(&[
                ("log", Some("b"), 1),
                ("log", Some("b"), 9),
                ("log", None, 3),
            ]),
        ),
        (
            Seq(8),
            batch(&[
                ("trace", Some("a"), 2),
                ("log", Some("a"), 7),
                ("log", Some("b"), HOUR_US),
            ]),
        ),
        (
            Seq(11),
            batch(&[("log", Some("b"), 4), ("log", Some("0"), 1)]),
        ),
    ];
    let rows = Rows {
        shard: ShardId(3),
        from_seq: Seq(6),
        to_seq: Seq(12),
        blocks,
    };
    let rows = Blocks::of(std::slice::from_ref(&rows));
    let parts = rows
        .partitions(Partitioning::Hour, Partitioning::Hour)
        .expect("whole");
    let seqs = |part: &Part| {
        part.places
            .iter()
            .map(|place| rows.row(*place).1.0)
            .collect::<Vec<_>>()
    };
    let found: Vec<_> = parts
        .iter()
        .map(|(of, part)| (of.period.value, of.event_type.as_str(), seqs(part)))
        .collect();
    assert_eq!(
        found,
        [
            (0, "log", vec![7, 9, 11, 6]),
            (0, "trace", vec![8]),
            (1, "log", vec![10])
        ]
    );
    let has_trace: Vec<_> = parts
        .values()
        .map(|part| part.columns().contains(&Column::TraceId))
        .collect();
    assert_eq!(has_trace, [true, true, true]);
    assert!(
        parts
            .values()
            .all(|part| !part.columns().contains(&Column::SpanId)
                && part.columns().contains(&Column::Shard))
    );
}
