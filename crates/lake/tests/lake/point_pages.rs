//! The pages of a merged file of metric points.

use std::fs::File;
use std::sync::Arc;

use parquet::file::metadata::{PageIndexPolicy, ParquetMetaDataReader};
use watershed_lake::{CompactionLimits, FileFilter, Rows};
use watershed_schema::{BatchBuilder, Column, Epoch, GeneratedId, PointTime, Seq, TenantId};
use watershed_test_support::compaction::{OURS, World};
use watershed_test_support::lake::request;

const SERIES: u64 = 4_000;

fn collection(step: u64) -> Rows {
    let mut batch = BatchBuilder::new(TenantId::default(), 0);
    let seconds = step.cast_signed();
    for series in 0..SERIES {
        let id = GeneratedId::point(series.into(), PointTime { seconds, nanos: 0 }, 0);
        batch.row(None, |row| {
            row.str(Column::Id, id.as_str());
            row.str(Column::EventType, "metric");
            row.str(Column::EventName, "up");
            row.int(Column::Timestamp, seconds);
            row.str(Column::MetricName, "up");
            row.str(Column::MetricSeries, &format!("up {series}"));
            row.str(Column::BatchId, &step.to_string());
        });
    }
    let from_seq = Seq(1 + step * SERIES);
    Rows {
        shard: OURS,
        from_seq,
        to_seq: Seq(from_seq.0 + SERIES),
        blocks: vec![(from_seq, Arc::new(batch.finish().expect("rows")))],
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn values_of_requests_have_longer_pages_than_those_of_points() {
    let world = World::new().await;
    for step in 0..7 {
        let commit = request(&world.lake, &collection(step), Epoch(1)).await;
        world.lake.commit(&commit).await.unwrap();
    }
    let limits = CompactionLimits::default();
    world.lake.compact(&limits, Epoch(1)).await.unwrap();
    let pinned = world.lake.pin().await.unwrap();
    let files = pinned.files(&FileFilter::default()).await.unwrap();
    let file = File::open(files[0].path.trim_start_matches("file://")).unwrap();
    let reader = ParquetMetaDataReader::new().with_page_index_policy(PageIndexPolicy::Required);
    let footer = reader.parse_and_finish(&file).unwrap();
    let pages = |name: &str| {
        let mut chunks = footer.row_group(0).columns().iter();
        let leaf = chunks.position(|chunk| chunk.column_descr().name() == name);
        footer.offset_index().unwrap()[0][leaf.unwrap()]
            .page_locations()
            .len()
    };
    assert_eq!(["id", "batch_id", "timestamp"].map(pages), [1, 1, 2]);
}
