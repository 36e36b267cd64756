//! Partitions follow the data: sparse hours become days and months, and past files are settled.

mod model;
mod random;

use std::collections::BTreeMap;
use std::process::Command;

use iceberg::ErrorKind;
use serde_json::{Value, json};
use watershed_lake::{CompactionLimits, DeleteFilter, Partitioning, StagedFile};
use watershed_test_support::commit_port::Fault;
use watershed_test_support::lake::request;
use watershed_test_support::needs;

use model::{DAY_US, EPOCH, HOUR_US, Model, logs};

/// One event on each of these days since 1970.
fn daily(days: std::ops::Range<i64>) -> Vec<model::Event> {
    logs(days.map(|day| day * DAY_US + HOUR_US))
}

#[tokio::test(flavor = "multi_thread")]
async fn year_of_sparse_history_has_a_file_per_month() {
    let mut model = Model::new(Partitioning::Month).await;
    let half = |first: i64| logs((first..365 * 24).step_by(6).map(|hour| hour * HOUR_US));
    let paths = async || {
        let staged = model.world.lake.write(&model.run(&half(0)), EPOCH).await;
        let path = |file: &StagedFile| {
            serde_json::from_str::<Value>(&file.0).expect("JSON")["file_path"].clone()
        };
        Vec::from_iter(staged.expect("writes").all().map(path))
    };
    assert_eq!(
        paths().await,
        paths().await,
        "a retry writes the same files"
    );
    model.append(&half(0)).await;
    model.append(&half(3)).await;
    assert_eq!(model.files().await.len(), 24);
    model.compact(&CompactionLimits::default()).await;
    let months = Vec::from_iter((1..=12).map(|month| format!("month=1970-{month:02}")));
    assert_eq!(model.periods().await, months);
    model.check(&model.world.lake).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hourly_table_is_improved_by_ordinary_rounds() {
    let mut model = Model::new(Partitioning::Hour).await;
    for days in [20..30, 30..40] {
        model.append(&daily(days)).await;
    }
    let limits = CompactionLimits {
        files_max: 8,
        ..CompactionLimits::default()
    };
    assert_eq!(model.compact(&limits).await, 0, "hours are the limit");
    model.allow(Partitioning::Month);
    assert!(model.compact(&limits).await > 1);
    assert_eq!(model.periods().await, ["month=1970-01", "month=1970-02"]);
    model.check(&model.world.lake).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn past_file_is_settled_once_and_stays_so_after_a_deletion() {
    let mut model = Model::new(Partitioning::Hour).await;
    model.append(&logs(0..8_192)).await;
    let is_settled = async || model.files().await[0].path.contains("/settled-");
    assert!(!is_settled().await);
    assert_eq!(model.compact(&CompactionLimits::default()).await, 1);
    assert!(is_settled().await);
    let (ns, actor) = ("a".to_owned(), Some("1".to_owned()));
    assert_eq!(
        model
            .delete(&DeleteFilter::Tenant {
                ns,
                rows: actor.into()
            })
            .await,
        1
    );
    assert!(is_settled().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn open_hours_that_are_listed_under_a_month_merge_by_hour() {
    let mut model = Model::new(Partitioning::Month).await;
    // In the year 2517.
    let hours = [200_000 * DAY_US, 200_000 * DAY_US + HOUR_US];
    for first in [0, 40] {
        let mut events = daily(first..first + 5);
        events.extend(logs(hours.repeat(10)));
        model.append(&events).await;
    }
    let periods = model.periods().await;
    assert!(periods.len() == 6 && periods.iter().all(|one| one.starts_with("month=")));
    model.compact(&CompactionLimits::default()).await;
    let files = model.files().await;
    let hourly = files
        .iter()
        .filter(|file| file.partition.starts_with("hour="));
    let hourly = hourly.map(|file| (file.rows, file.path.contains("/compacted-")));
    assert_eq!(Vec::from_iter(hourly), [(20, true); 2]);
    model.check(&model.world.lake).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_takes_whole_hours_from_a_month() {
    let mut model = Model::new(Partitioning::Month).await;
    model.append(&daily(0..10)).await;
    let written_and_left = async |than_us| {
        let filter = DeleteFilter::Older {
            of_types: [].into(),
            than_us: Some(than_us),
            of_tenants: BTreeMap::new(),
        };
        let written = model.delete(&filter).await;
        (written, model::stored(&model.world.lake).await.len())
    };
    assert_eq!(written_and_left(3 * DAY_US).await, (1, 7));
    assert_eq!(written_and_left(3 * DAY_US + 2 * HOUR_US - 1).await, (0, 7));
    assert_eq!(written_and_left(3 * DAY_US + 2 * HOUR_US).await, (1, 6));
    assert_eq!(written_and_left(9 * DAY_US + HOUR_US + 1).await, (0, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn spec_is_added_once_and_its_refusal_makes_no_dead_letter() {
    let model = Model::new(Partitioning::Month).await;
    let (world, rows) = (&model.world, model.run(&daily(0..10)));
    world.port.plan([Fault::Refused(ErrorKind::DataInvalid)]);
    let refused = world.lake.write(&rows, EPOCH).await.expect_err("no spec");
    assert!(!refused.is_permanent(), "{refused}");
    world.port.plan([Fault::Applied(ErrorKind::Unexpected)]);
    let request = request(&world.lake, &rows, EPOCH).await;
    world.lake.commit(&request).await.expect("commits");
    let table = world.table().await;
    assert_eq!(table.metadata().partition_specs_iter().len(), 2);
    assert_eq!(table.metadata().default_partition_spec_id(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn commit_while_compaction_adds_a_spec_is_kept() {
    let mut model = Model::new(Partitioning::Hour).await;
    model.append(&daily(0..2)).await;
    let rival = request(&model.world.lake, &model.run(&daily(2..3)), EPOCH).await;
    model.allow(Partitioning::Month);
    model.world.port.plan([Fault::Overtaken(rival)]);
    let limits = CompactionLimits::default();
    let done = model.world.lake.compact(&limits, EPOCH).await.unwrap();
    assert_eq!(done.unwrap().files_before, 2);
    assert_eq!(model::stored(&model.world.lake).await.len(), 3);
    model.compact(&limits).await;
    assert_eq!(model::stored(&model.world.lake).await.len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn pyiceberg_and_duckdb_read_time_ranges_of_mixed_specs() {
    let mut model = Model::new(Partitioning::Month).await;
    model.append(&daily(0..10)).await;
    model.append(&daily(10..20)).await;
    model.compact(&CompactionLimits::default()).await;
    model
        .append(&logs((0..8).map(|hour| 5 * DAY_US + hour * HOUR_US)))
        .await;
    model.append(&logs([5 * DAY_US + HOUR_US])).await;
    assert_eq!(
        model.periods().await,
        ["day=1970-01-06", "hour=1970-01-06-01", "month=1970-01"]
    );
    let hour = 5 * DAY_US + HOUR_US;
    let ranges = json!([[0, 40 * DAY_US], [hour, hour + 1], [hour + 1, 7 * DAY_US]]);
    let table = model.world.table().await;
    let output = Command::new(needs::foreign("readers/bin/python"))
        .arg(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../tests/foreign/count_ranges.py"
        ))
        .args([
            table.metadata_location().expect("a file"),
            &ranges.to_string(),
        ])
        .output()
        .expect("run `cargo xtask prepare`");
    let counts = serde_json::from_slice::<Value>(&output.stdout).ok();
    assert_eq!(counts, Some(json!([[29, 3, 7], [29, 3, 7]])), "{output:?}");
}
