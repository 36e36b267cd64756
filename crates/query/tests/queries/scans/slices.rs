//! Merged files are cut into slices of time, and requests for a short time read only theirs.

use std::ops::Range;

use watershed_lake::{CompactionLimits, DeleteFilter};
use watershed_query::Optimization;
use watershed_schema::{Column, Epoch};

use super::cold::trace;
use super::merged::{ROWS, Table, local, run};

impl Table {
    /// Traces are not in the order of time.
    pub(super) async fn of_traces(theirs: u32) -> Self {
        Self::of("trace", theirs, |n, row| {
            row.str(Column::TraceId, &trace((n / 4).into()));
            row.str(Column::ActorId, ["ann", "bob", "cy"][n as usize % 3]);
            row.str(Column::LogMessage, "order paid");
            row.int(Column::HttpStatus, (n % 7).into());
        })
        .await
    }

    async fn times(&self) -> Vec<Range<i64>> {
        let pinned = self.0.lake.pin().await.expect("pins");
        let slices = pinned.slices(&self.file().await).await.expect("reads");
        let times = slices
            .iter()
            .map(|slice| slice.times_us.expect("has times"));
        times.map(|(first, last)| first..last + 1).collect()
    }

    /// Overwrites the rows of all other slices, so that a query which reads one of them fails.
    pub(super) async fn keep_only(&self, kept: &[usize]) {
        let (file, pinned) = (self.file().await, self.0.lake.pin().await.expect("pins"));
        let footer = pinned.footer(&file.path, file.size).await.expect("reads");
        let mut bytes = std::fs::read(local(&file)).expect("reads");
        let groups = footer.row_groups().iter().enumerate();
        for (_, group) in groups.filter(|(at, _)| !kept.contains(at)) {
            for chunk in group.columns() {
                let [from, length] = <[u64; 2]>::from(chunk.byte_range())
                    .map(|at| usize::try_from(at).expect("small"));
                bytes[from..][..length].fill(0xff);
            }
        }
        std::fs::write(local(&file), bytes).expect("writes");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn merges_and_deletions_write_slices_and_keep_a_small_tenant_together() {
    let table = Table::of_traces(ROWS).await;
    assert_eq!(table.times().await, [0..128, 128..256, 256..384, 384..600]);
    let ann = DeleteFilter::Tenant {
        ns: "default".to_owned(),
        rows: Some("ann".to_owned()).into(),
    };
    let limits = CompactionLimits::default();
    table.0.lake.delete(&ann, &limits, Epoch(1)).await.unwrap();
    assert_eq!(table.times().await, [1..128, 128..255, 256..384, 385..600]);
    let sql = "SELECT count(*), count(DISTINCT id), min(actor_id) FROM events";
    assert_eq!(
        run(&table.engine(&[]), sql).await.unwrap(),
        ["400", "400", "bob"]
    );

    let shared = Table::of_traces(500).await;
    assert_eq!(shared.times().await, [500..600, 0..128, 128..256, 256..500]);
}

#[tokio::test(flavor = "multi_thread")]
async fn short_ranges_searches_and_lookups_read_only_their_slices() {
    let newest = |order| {
        format!(
            "SELECT id FROM events WHERE has_word(log_message, 'paid') ORDER BY timestamp {order} LIMIT 100"
        )
    };
    let in_third = "timestamp BETWEEN to_timestamp_micros(300) AND to_timestamp_micros(350)";
    for (sql, slices) in [
        (newest("DESC"), &[3][..]),
        (newest("ASC"), &[0]),
        (newest("DESC").replace("100", "300"), &[2, 3]),
        (
            newest("DESC").replace("ORDER", "AND timestamp < to_timestamp_micros(250) ORDER"),
            &[1],
        ),
        (
            format!("SELECT sum(http_status) FROM events WHERE {in_third}"),
            &[2],
        ),
        (
            format!(
                "SELECT id FROM events WHERE trace_id = '{}' ORDER BY id",
                trace(40)
            ),
            &[1],
        ),
        (
            format!(
                "SELECT id FROM events WHERE trace_id IN ('{}') ORDER BY id",
                Vec::from_iter((35..60).chain([140]).map(trace)).join("', '")
            ),
            &[1, 3],
        ),
    ] {
        let table = Table::of_traces(ROWS).await.unchecked().await;
        let expected = run(&table.engine(Optimization::ALL), &sql)
            .await
            .expect(&sql);
        assert!(!expected.is_empty(), "{sql}");
        table.keep_only(slices).await;
        assert_eq!(run(&table.engine(&[]), &sql).await, Ok(expected), "{sql}");
        let all = "SELECT count(DISTINCT id) FROM events";
        assert!(run(&table.engine(&[]), all).await.is_err());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn range_around_a_shared_file_has_no_other_tenant_and_no_deleted_rows() {
    let table = Table::of_traces(500).await;
    let count = async || {
        let engine = table.engine(&[Optimization::CachedStates]);
        let sql = "SELECT count(*) FROM events WHERE timestamp >= to_timestamp_micros(0)";
        let rows = run(&engine, sql).await.unwrap();
        assert_eq!(engine.queries_using(Optimization::TimeBuckets), 1);
        rows
    };
    assert_eq!(count().await, ["500"]);
    let ann = DeleteFilter::Tenant {
        ns: "default".to_owned(),
        rows: Some("ann".to_owned()).into(),
    };
    let limits = CompactionLimits::default();
    table.0.lake.delete(&ann, &limits, Epoch(1)).await.unwrap();
    assert_eq!(count().await, ["333"]);
}
