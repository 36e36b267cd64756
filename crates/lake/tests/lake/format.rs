//! Files leave out what readers do not need, and their manifest entries account for it.

use std::sync::Arc;

use prost::Message as _;
use watershed_lake::{CompactionLimits, Lake, Rows};
use watershed_sample::Random;
use watershed_schema::{BatchBuilder, Column, Epoch, EventBatch, Seq, ShardId, TenantId};
use watershed_sources::Context;
use watershed_sources::otlp::{Signal, transform};
use watershed_test_support::compaction::World;
use watershed_test_support::lake as support;

async fn append(lake: &Lake, batch: EventBatch) {
    let watermark = lake.watermark().await.expect("reads");
    let from_seq = watermark.get(&ShardId(0)).copied().unwrap_or(Seq::FIRST);
    let rows = Rows {
        shard: ShardId(0),
        from_seq,
        to_seq: Seq(from_seq.0 + batch.len() as u64),
        blocks: vec![(from_seq, Arc::new(batch))],
    };
    let request = support::request(lake, &rows, Epoch(1)).await;
    lake.commit(&request).await.expect("commits");
}

#[tokio::test(flavor = "multi_thread")]
async fn file_of_ten_rows_is_small() {
    let spans = watershed_sample::traces(&mut Random::new(1), 10).encode_to_vec();
    let logs = watershed_sample::logs(&mut Random::new(1), 10).encode_to_vec();
    // These spans fill 46 columns.
    for (signal, request, bytes_max) in [
        (Signal::Traces, spans, 11_200),
        (Signal::Logs, logs, 10_000),
    ] {
        let world = World::new().await;
        let now_us = i64::try_from(watershed_sample::now_ns() / 1_000).unwrap();
        let context = Context::new(TenantId::default(), now_us, "b".into());
        let rows = transform(signal, &request, &context).unwrap();
        append(&world.lake, rows.batch.unwrap()).await;
        let file = world.files().await.remove(0);
        assert!(file.size <= bytes_max, "{} bytes", file.size);
        assert!(file.statistics.is_all_null(Column::MetricValue));
        assert!(!file.statistics.is_all_null(Column::ServiceName));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn merged_file_has_the_columns_and_the_id_filter_of_its_inputs() {
    let generated = |n: u8| format!("r{:032x}.{:06x}", 7, n);
    for (last_id, has_filter) in [(generated(9), false), ("chosen".to_owned(), true)] {
        let world = World::new().await;
        let lake = &world.lake;
        for (id, column) in [(generated(1), Column::HttpUrl), (last_id, Column::Outcome)] {
            let mut batch = BatchBuilder::new(TenantId::default(), 0);
            batch.row(None, |row| {
                row.str(Column::Id, &id);
                row.str(Column::EventType, "log");
                row.str(Column::EventName, "x");
                row.str(Column::Ns, "default");
                row.int(Column::Timestamp, 1);
                row.str(column, "success");
            });
            append(lake, batch.finish().unwrap()).await;
            let has_success = lake.may_have_success("default", "x").await.unwrap();
            assert_eq!(has_success, column == Column::Outcome);
        }
        let limits = CompactionLimits::default();
        lake.compact(&limits, Epoch(1)).await.unwrap().unwrap();
        let (file, pinned) = (world.files().await.remove(0), lake.pin().await.unwrap());
        let footer = pinned.footer(&file.path, file.size).await.unwrap();
        let chunks = footer.row_group(0).columns();
        let mut names = Vec::from_iter(chunks.iter().map(|chunk| chunk.column_descr().name()));
        names.sort_unstable();
        assert_eq!(
            names.join(" "),
            "_seq _shard event_name event_type http_url id ns outcome timestamp"
        );
        assert_eq!(chunks[0].bloom_filter_offset().is_some(), has_filter);
        assert!(file.statistics.is_all_null(Column::TraceId));
    }
}
