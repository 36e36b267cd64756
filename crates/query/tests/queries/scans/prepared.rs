//! The states of the built-in views, and the report of errors over them.

mod details;
mod packs;
mod returning;
mod summaries;
mod visits;

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use watershed_lake::storage::Files;
use watershed_lake::{CompactionLimits, DeleteFilter};
use watershed_query::{Engine, Limits, Listing, Optimization, SpillSettings, WorkAhead};
use watershed_reports::errors::Marks;
use watershed_reports::{Reader, Selection, time};
use watershed_schema::{BatchBuilder, Column, DAY_US, Epoch, Placeholders, TenantId};

use super::cold::{Cold, HOUR_US, LIMITS, SHARD, disk_cache, open_with, trace};
use super::hot::Hot;

const HOURS: i64 = 3;
const END_US: i64 = HOURS * HOUR_US;
const TRACES: i64 = 300;

fn tenants() -> [TenantId; 2] {
    ["default", "other"].map(|name| TenantId::new(name).expect("a tenant"))
}

/// Two tenants in the same settled files. One trace in fifty fails, which a span and a line report.
struct Shop {
    cold: Cold,
    hot: Arc<Hot>,
}

impl Shop {
    async fn new() -> Self {
        Self::of(add_trace).await
    }

    async fn of(add: fn(&mut BatchBuilder, &str, i64)) -> Self {
        let mut shop = Self {
            cold: Cold::new().await,
            hot: Arc::default(),
        };
        shop.restart().await;
        for tenant in tenants() {
            let mut batch = BatchBuilder::new(tenant.clone(), 0);
            (0..HOURS * TRACES).for_each(|n| add(&mut batch, tenant.as_str(), n));
            shop.hot
                .push(SHARD, Arc::new(batch.finish().expect("rows")));
            shop.hot
                .archive(&shop.cold.lake, &[(SHARD, shop.hot.tail(SHARD))])
                .await;
        }
        let limits = CompactionLimits::default();
        shop.cold
            .lake
            .compact(&limits, Epoch(1))
            .await
            .expect("compacts");
        shop
    }

    async fn restart(&mut self) -> Engine {
        let files = Files::default().with_local(Arc::clone(&self.cold.store) as _);
        let files = files.with_state_folder(disk_cache(&self.cold.dir.path().join("states")), 1);
        self.cold.lake = open_with(&self.cold.dir, files.with_row_group_rows(256)).await;
        self.cold.store.take("");
        Engine::new(
            Arc::clone(&self.hot) as _,
            Some(Arc::new(self.cold.lake.clone())),
            LIMITS,
        )
    }

    async fn prepare(&mut self, end_us: i64) {
        let statements = watershed_reports::summaries::statements(end_us, &Placeholders::default());
        self.prepare_with(&statements, end_us).await;
    }

    /// Without the summaries of the views, which take most of the time.
    async fn prepare_packs(&mut self) {
        self.prepare_with(&[], END_US).await;
    }

    async fn prepare_with(&mut self, statements: &[String], end_us: i64) {
        let mut work = WorkAhead::new(&self.restart().await, Duration::ZERO);
        let rounds = async {
            while !work
                .for_views(&tenants(), statements, end_us)
                .await
                .expect("prepares")
            {}
        };
        tokio::time::timeout(LIMITS.deadline, rounds)
            .await
            .expect("ends");
    }

    async fn erase(&mut self, user: &str) {
        let filter = DeleteFilter::Tenant {
            ns: "default".to_owned(),
            rows: Some(user.to_owned()).into(),
        };
        let (lake, limits) = (&self.cold.lake, CompactionLimits::default());
        while lake
            .delete(&filter, &limits, Epoch(1))
            .await
            .expect("erases")
            .is_some()
        {}
        lake.prune_disk_cache().await.expect("erases");
        self.prepare(END_US).await;
    }

    fn states(&self) -> Vec<String> {
        let files = self
            .cold
            .dir
            .path()
            .join("states")
            .read_dir()
            .expect("lists");
        let all = files
            .flatten()
            .map(|file| std::fs::read(file.path()).expect("reads"));
        all.map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
            .collect()
    }

    fn files_read(&self) -> usize {
        self.cold.store.take(".parquet").len()
    }
}

fn add_trace(batch: &mut BatchBuilder, tenant: &str, n: i64) {
    for kind in ["trace", "log", "metric"] {
        batch.row(None, |row| {
            row.str(Column::Id, &format!("{kind} {n}"));
            row.str(Column::Ns, tenant);
            row.str(Column::EventType, kind);
            row.str(Column::EventName, "up");
            row.int(Column::Timestamp, n * HOUR_US / TRACES);
            if kind == "metric" {
                let pod = format!("{tenant}-{}", n / TRACES);
                row.str(Column::MetricName, "up");
                row.json(Column::Labels, &json!({ "pod": pod }).to_string());
                row.float(Column::MetricValue, 1.0);
                return;
            }
            row.str(Column::TraceId, &trace(n.cast_unsigned()));
            row.str(Column::ActorId, &format!("u{n}"));
            if n % 50 == 0 {
                row.str(
                    Column::ErrorType,
                    ["LockError", "KeyError"][usize::from(n % 100 > 0)],
                );
                row.str(Column::ErrorMessage, &format!("{tenant} row {n} is locked"));
            }
        });
    }
}

fn selection(search: &str, from_us: i64) -> Selection {
    Selection {
        search: search.to_owned(),
        from_us,
        to_us: END_US,
    }
}

fn reader(engine: &Engine) -> Reader {
    Reader::new(engine.clone(), TenantId::default())
}

fn marks(name: &str, mark: &Value) -> Marks {
    Marks::new([(name, mark.to_string().as_bytes(), END_US)].into_iter())
}

async fn groups(reader: &Reader, selection: &Selection, marks: &Marks) -> Value {
    json!(
        reader
            .errors(selection, marks, None, false)
            .await
            .expect("lists")
    )["groups"]
        .take()
}

#[tokio::test(flavor = "multi_thread")]
async fn prepared_states_stay_with_their_tenant_and_are_erased() {
    let (mut shop, all, none) = (Shop::new().await, selection("", 0), Marks::default());
    shop.prepare(END_US).await;
    let engine = shop.restart().await;
    for tenant in tenants() {
        let (reader, name) = (Reader::new(engine.clone(), tenant.clone()), tenant.as_str());
        let apart = groups(&reader, &all, &none).await;
        assert_eq!([&apart[0]["count"], &apart[1]["count"]], [9, 9]);
        // A merge needs no other states.
        let merge = json!({ "status": "open", "merged_into": apart[0]["fingerprint"] });
        let merged = groups(
            &reader,
            &all,
            &marks(apart[1]["fingerprint"].as_str().unwrap(), &merge),
        )
        .await;
        assert_eq!(merged[0]["count"], 18);
        assert_eq!(merged[0]["message"], format!("{name} row 850 is locked"));
        for selector in [r#"{pod!=""}"#, "up"] {
            let selectors = vec![watershed_promql::parse_selector(selector).unwrap()];
            let of = Listing {
                selectors,
                from_ms: HOUR_US / 1000,
                to_ms: END_US / 1000,
            };
            assert_eq!(
                engine
                    .cardinality(&tenant, of.clone(), 9)
                    .await
                    .unwrap()
                    .value
                    .series,
                2
            );
            let pods = engine
                .labels(&tenant, of, Some("pod".to_owned()))
                .await
                .unwrap();
            assert_eq!(
                pods.value,
                [1, 2].map(|hour| format!("{name}-{hour}")).into()
            );
        }
    }
    // The rows of a tenant in a shared file of points are looked up once.
    assert!(
        shop.cold
            .store
            .take(".parquet")
            .keys()
            .all(|path| path.contains("metric"))
    );

    let has = |shop: &Shop, text| shop.states().iter().any(|state| state.contains(text));
    assert!(has(&shop, "default row 850 "));
    shop.erase("u850").await;
    assert!(!has(&shop, "default row 850 ") && has(&shop, "other row 850 "));
    assert_eq!(
        groups(&reader(&shop.restart().await), &all, &none).await[1]["count"],
        8
    );
    assert_eq!(shop.files_read(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn files_of_earlier_days_keep_one_state_for_all_slices() {
    let mut shop = Shop::new().await;
    shop.prepare(END_US).await;
    let with_slices = shop.states().len();
    shop.prepare(END_US + DAY_US + DAY_US / 2).await;
    assert!(shop.states().len() < with_slices / 2);
    shop.prepare(END_US + 3 * DAY_US).await;
    assert_eq!(shop.files_read(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn histogram_from_shared_steps_has_the_buckets_of_the_request() {
    let mut shop = Shop::new().await;
    let request =
        json!({ "from": time(HOUR_US / 3), "to": time(14 * DAY_US), "bucket_ms": 7_200_000 });
    let found = reader(&shop.restart().await)
        .facets(&serde_json::from_value(request).unwrap())
        .await;
    let buckets = json!(found.unwrap())["histogram"].take();
    assert_eq!([&buckets[0]["other"], &buckets[1]["other"]], [1500, 900]);
    assert!(
        buckets[1]["start"]
            .as_str()
            .unwrap()
            .starts_with("1970-01-01T02:00:00")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_of_a_user_are_looked_up_by_trace() {
    let (mut shop, own, none) = (
        Shop::new().await,
        selection("actor_id:u400", 0),
        Marks::default(),
    );
    // One exception names the user and no trace, and one only the trace.
    let mut batch = BatchBuilder::new(TenantId::default(), 0);
    for (column, value) in [(Column::ActorId, "u400"), (Column::TraceId, &trace(400))] {
        add_error(&mut batch, "default row 1 is locked", column, value);
    }
    shop.hot.push(SHARD, Arc::new(batch.finish().unwrap()));
    let engine = shop.restart().await;
    let found = groups(&reader(&engine), &own, &none).await;
    assert_eq!(found[0]["count"], 3);
    assert_eq!(engine.queries_using(Optimization::KeysFirst), 1);
    assert_eq!(
        found,
        groups(&reader(&engine.without(Optimization::ALL)), &own, &none).await
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn persons_of_errors_are_read_only_for_exceptions_without_a_user() {
    let mut shop = Shop::new().await;
    shop.prepare(END_US).await;
    let reader = reader(&shop.restart().await);
    let persons = async |search| {
        let found = reader
            .errors(&selection(search, 0), &Marks::default(), None, true)
            .await;
        json!(found.unwrap())["groups"][0]["persons"].take()
    };
    assert_eq!((persons("").await, shop.files_read()), (json!(9), 0));
    let mut batch = BatchBuilder::new(TenantId::default(), 0);
    for (column, value) in [
        (Column::ActorId, " 'Guest'"),
        (Column::ActorId, "00-0"),
        (Column::ActorId, "new"),
        (Column::AnonymousId, "visitor"),
        (Column::TraceId, &trace(7)),
        (Column::TraceId, &trace(400)),
    ] {
        add_error(&mut batch, "default row 1 is locked", column, value);
    }
    shop.hot.push(SHARD, Arc::new(batch.finish().unwrap()));
    assert_eq!(
        [
            persons("").await,
            persons("locked").await,
            persons("actor_id:u7").await
        ],
        [12, 12, 1]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn work_ahead_pauses_only_while_a_client_has_a_query() {
    let engine = Shop::new().await.restart().await;
    let work = WorkAhead::new(&engine, Duration::from_secs(3_600));
    assert!(work.is_idle());
    let (end, ended) = tokio::sync::oneshot::channel::<()>();
    let query = engine.run_query(|_| async move { Ok(ended.await.is_ok()) });
    watershed_test_support::until("the query runs", async || !work.is_idle()).await;
    end.send(()).unwrap();
    assert!(query.await.unwrap() && work.is_idle());
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_work_ahead_reports_its_cause_and_prepares_the_rest() {
    let mut shop = Shop::new().await;
    let mut work = WorkAhead::new(&shop.restart().await, Duration::ZERO);
    let statements = ["CAST(error_type AS INT)", "error_type"]
        .map(|value| format!("SELECT max({value}) FROM events"));
    let error = work
        .for_views(&tenants(), &statements, END_US)
        .await
        .unwrap_err();
    assert!(error.to_string().contains("cast"), "{error}");
    assert!(
        shop.states()
            .iter()
            .any(|state| state.contains("LockError"))
    );
}

fn add_error(batch: &mut BatchBuilder, message: &str, column: Column, value: &str) {
    batch.row(None, |row| {
        row.str(Column::Id, value);
        row.str(Column::Ns, "default");
        row.str(Column::EventType, "log");
        row.str(Column::EventName, "line");
        row.int(Column::Timestamp, 1);
        row.str(Column::ErrorType, "LockError");
        row.str(Column::ErrorMessage, message);
        row.str(column, value);
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_that_do_not_fit_into_memory_spill() {
    let (hot, dir) = (Arc::<Hot>::default(), tempfile::tempdir().unwrap());
    // The last events are stored twice.
    for first in (0..40).chain([39]).map(|n| n * 1000) {
        let mut batch = BatchBuilder::new(TenantId::default(), 0);
        for n in first..first + 1000 {
            add_error(
                &mut batch,
                &format!("row {n} is {}", "very ".repeat(60)),
                Column::TraceId,
                &trace(n),
            );
        }
        hot.push(SHARD, Arc::new(batch.finish().unwrap()));
    }
    let engine = Engine::new(
        hot,
        None,
        Limits {
            memory_bytes: 24 << 20,
            ..LIMITS
        },
    );
    let engine = engine.with_spilling(SpillSettings {
        folder: dir.path().to_owned(),
        bytes_max: 1 << 30,
        free_bytes_min: 0,
    });
    let found = groups(&reader(&engine), &selection("", 0), &Marks::default()).await;
    assert_eq!(found[0]["count"], 40_000);
    assert!(engine.spill_usage().written_bytes > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn search_for_successors_continues_after_its_deadline() {
    let (mut shop, recent) = (Shop::new().await, selection("", 2 * HOUR_US));
    let release = watershed_grouping::EARLIER_RELEASES[1];
    let earlier = watershed_grouping::earlier_fingerprint(
        release,
        ["LockError", "default row 0 is locked", ""],
        "",
    );
    let stored = || marks(earlier.as_deref().unwrap(), &json!({ "status": "ignored" }));
    let engine = shop.restart().await.with_deadline(Duration::from_secs(40));
    *shop.cold.store.stalled.lock().unwrap() = Some("1970-01-01-00/event_type=log".to_owned());
    let mut partly = stored();
    assert!(
        reader(&engine)
            .find_successors(&recent, &mut partly)
            .await
            .unwrap()
            .is_empty()
    );
    *shop.cold.store.stalled.lock().unwrap() = None;

    let reader = reader(&shop.restart().await);
    assert_eq!(
        reader
            .find_successors(&recent, &mut stored())
            .await
            .unwrap()
            .len(),
        1
    );
    let read = shop.cold.store.take(".parquet");
    assert!(
        read.keys().all(|path| path.contains("1970-01-01-00")),
        "{read:?}"
    );
    assert!(
        groups(&reader, &recent, &partly)
            .await
            .to_string()
            .contains("ignored")
    );
}
