//! Random tables with tiny row groups: our SQL, PyIceberg and DuckDB against a list of the events.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use datafusion::parquet::basic::Encoding;
use fastrand::Rng;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use watershed_lake::storage::Files;
use watershed_lake::{
    CACHE_BYTES_DEFAULT, CompactionLimits, DeleteFilter, Encodings, FileFilter, ShardRows,
    StagedRange,
};
use watershed_schema::{Epoch, Seq, TenantId};
use watershed_test_support::needs;

use super::cold::{Cold, HOUR_US, SHARD, open_with};
use super::model::{Event, pick, query, stage, tenants, texts, timestamp};

/// The first microsecond of the year 1 and the last of 9999.
const EXTREMES_US: [i64; 2] = [-62_135_596_800_000_000, 253_402_300_799_999_999];

const COUNT: &str = "SELECT '' || count(*) FROM events";

struct Table {
    cold: Cold,
    events: Vec<Event>,
    rng: Rng,
    /// Versions of the table that the other engines read at the end.
    versions: Vec<Value>,
}

type Condition = (String, Box<dyn Fn(&Event) -> bool>);

fn conditions(rng: &mut Rng) -> Vec<Condition> {
    let [a, b, c] = [(); 3].map(|()| pick(rng, &texts()));
    let at = pick(rng, &[EXTREMES_US[0], -1, 0, 5, EXTREMES_US[1]]);
    vec![
        (
            format!("actor_id = '{a}'"),
            Box::new(move |e| e.actor.as_ref() == Some(&a)),
        ),
        (
            format!("actor_id > '{b}'"),
            Box::new(move |e| e.actor.as_ref() > Some(&b)),
        ),
        (
            format!("trace_id = '{c}'"),
            Box::new(move |e| e.trace.as_ref() == Some(&c)),
        ),
        ("trace_id IS NULL".into(), Box::new(|e| e.trace.is_none())),
        (
            "metric_value > 5".into(),
            Box::new(|e| e.value.is_some_and(|v| v > 5.0 || v.is_nan())),
        ),
        (
            "metric_value <> 1.5".into(),
            Box::new(|e| e.value.is_some_and(|v| v != 1.5)),
        ),
        (
            "db_version < -1".into(),
            Box::new(|e| e.number == Some(i64::MIN)),
        ),
        ("bot_verified".into(), Box::new(|e| e.number > Some(0))),
        (
            format!("timestamp <= {}", timestamp(at)),
            Box::new(move |e| e.at_us <= at),
        ),
        (
            format!("timestamp >= {}", timestamp(at)),
            Box::new(move |e| e.at_us >= at),
        ),
    ]
}

impl Table {
    async fn new(seed: u64, encodings: Encodings) -> Self {
        let (mut cold, mut rng) = (Cold::new().await, Rng::with_seed(seed));
        let files = Files::default().with_local(Arc::clone(&cold.store) as _);
        let files = files.with_row_group_rows(rng.usize(4..8));
        cold.lake = open_with(&cold.dir, files.with_encodings(encodings)).await;
        Self {
            cold,
            events: Vec::new(),
            rng,
            versions: Vec::new(),
        }
    }

    fn random(&mut self, tenants: &[String], times_us: &[i64], count: usize) -> Vec<Event> {
        let rng = &mut self.rng;
        let event = |_| {
            let (tenant, at_us) = (pick(rng, tenants), pick(rng, times_us));
            Event::random(rng, &tenant, at_us)
        };
        (0..count).map(event).collect()
    }

    async fn append(&mut self, tenants: &[String], times_us: &[i64], count: usize) {
        let events = self.random(tenants, times_us, count);
        self.cold
            .commit(vec![stage(&self.cold.lake, SHARD, &events).await])
            .await;
        self.events.extend(events);
    }

    /// Appends a file with the manifest entry of an earlier release: it lists two row groups, and the
    /// bounds cover only the rows with short strings.
    async fn append_with_wrong_bounds(&mut self) {
        let fields = |range: &StagedRange| -> BTreeMap<String, Box<RawValue>> {
            serde_json::from_str(&range.files.shared[0].0).expect("JSON")
        };
        let mut events = self.random(&tenants(), &[5], 20);
        (events[0].tenant, events[0].actor) = ("acme".to_owned(), Some("z".repeat(65)));
        let mut short = events.clone();
        for event in &mut short {
            (event.tenant, event.actor) = ("acme".to_owned(), Some("m".to_owned()));
        }
        let wrong = fields(&stage(&self.cold.lake, SHARD, &short).await);
        let mut range = stage(&self.cold.lake, SHARD, &events).await;
        let mut entry = fields(&range);
        entry.extend(
            wrong
                .into_iter()
                .filter(|(name, _)| name.ends_with("_bounds")),
        );
        entry.remove("sort_order_id").expect("was set");
        entry.insert(
            "split_offsets".to_owned(),
            serde_json::from_str("[4,5]").expect("JSON"),
        );
        range.files.shared[0].0 = serde_json::to_string(&entry).expect("JSON");
        self.cold.commit(vec![range]).await;
        self.events.extend(events);
    }

    async fn compact(&self) {
        let limits = CompactionLimits::default();
        self.cold
            .lake
            .compact(&limits, Epoch(1))
            .await
            .expect("compacts")
            .expect("has work");
    }

    async fn remove(&mut self, filter: DeleteFilter, matches: impl Fn(&Event) -> bool) {
        let (limits, before, mut rows) = (CompactionLimits::default(), self.events.len(), 0);
        while let Some(round) = self
            .cold
            .lake
            .delete(&filter, &limits, Epoch(1))
            .await
            .expect("deletes")
        {
            rows += round.rows;
        }
        self.events.retain(|event| !matches(event));
        assert_eq!(rows, (before - self.events.len()) as u64, "{filter:?}");
        assert!(rows > 0, "{filter:?}");
    }

    async fn delete(&mut self, tenant: &str, actor: Option<String>) {
        let filter = DeleteFilter::Tenant {
            ns: tenant.to_owned(),
            rows: actor.clone().into(),
        };
        self.remove(filter, |event| {
            event.tenant == tenant && (actor.is_none() || event.actor == actor)
        })
        .await;
    }

    async fn check_sql(&mut self, step: &str) {
        let mut checks: Vec<(String, Condition)> = Vec::new();
        for tenant in tenants() {
            let expected = self.events.iter().filter(|event| event.tenant == tenant);
            let counted = query(&self.cold.engine(), &tenant, COUNT).await;
            assert_eq!(counted, [expected.count().to_string()], "{step}: {tenant}");
            checks.push((tenant, ("true".to_owned(), Box::new(|_| true))));
        }
        for condition in conditions(&mut self.rng) {
            checks.push((pick(&mut self.rng, &self.events).tenant, condition));
        }
        for (tenant, (condition, matches)) in checks {
            let sql = format!("SELECT id FROM events WHERE {condition}");
            let mut found = query(&self.cold.engine(), &tenant, &sql).await;
            let expected = self
                .events
                .iter()
                .filter(|event| event.tenant == tenant && matches(event));
            let mut expected: Vec<_> = expected.map(|event| event.id.clone()).collect();
            found.sort();
            expected.sort();
            assert_eq!(found, expected, "{step}, tenant {tenant}: {sql}");
        }
    }

    async fn check(&mut self, step: &str) {
        self.check_sql(step).await;
        let table = self.cold.lake.pin().await.expect("pins").table;
        let ids: Vec<_> = self.events.iter().map(|event| &event.id).collect();
        self.versions
            .push(json!({"step": step, "metadata": table.metadata_location(), "ids": ids}));
    }

    fn python(&self, command: &str, argument: &Value) {
        let python = needs::foreign("readers/bin/python");
        let script =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/foreign/check_statistics.py");
        let output = Command::new(python)
            .arg(script)
            .arg(command)
            .arg(argument.to_string())
            .output()
            .expect("runs");
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
}

async fn life_cycle(seed: u64, encodings: Encodings) -> Table {
    let (mut table, tenants) = (Table::new(seed, encodings).await, tenants());
    table.append(&tenants[1..2], &[0, 5, 9], 12).await;
    table.append(&tenants[2..], &[0, 5, HOUR_US - 1], 12).await;
    table.append(&tenants, &[0, 5], 12).await;
    table
        .append(&tenants, &[EXTREMES_US[0], -1, EXTREMES_US[1]], 24)
        .await;
    table.check("archiving").await;
    table.compact().await;
    table.check("compaction").await;
    let victim = table
        .events
        .iter()
        .find(|event| event.actor.as_ref().is_some_and(|actor| actor.len() > 64));
    let victim = victim.expect("a long actor id").clone();
    table.delete(&victim.tenant, victim.actor).await;
    let tenant = pick(&mut table.rng, &tenants[1..3]);
    table.delete(&tenant, None).await;
    table.check("deletion").await;
    table.python("add-column", &json!(table.cold.dir.path()));
    for _ in 0..2 {
        table.append(&tenants, &[0, 5], 8).await;
    }
    table.compact().await;
    table.check("schema evolution").await;
    let of_tenants = BTreeMap::from([(tenants[3].clone(), None)]);
    let filter = DeleteFilter::Older {
        of_types: [].into(),
        than_us: Some(HOUR_US),
        of_tenants,
    };
    table
        .remove(filter, |event| {
            event.at_us < HOUR_US && event.tenant != tenants[3]
        })
        .await;
    table.check("retention").await;
    table.python("check", &json!(table.versions));
    table
}

#[tokio::test(flavor = "multi_thread")]
async fn count_opens_only_the_files_that_may_have_other_tenants() {
    let (mut table, tenants) = (Table::new(4, Encodings::Compact).await, tenants());
    let opened = async |table: &mut Table, step: &str| {
        table.check_sql(step).await;
        let engine = table.cold.restarted(CACHE_BYTES_DEFAULT).await;
        table.cold.store.take("");
        query(&engine, "acme", COUNT).await;
        table.cold.store.take(".parquet").len()
    };
    table.append(&tenants[1..2], &[0, 5], 40).await;
    // Truncated bounds cannot tell these two apart.
    table.append(&tenants[2..3], &[0, 5], 12).await;
    table.append(&tenants[2..], &[0, 5], 12).await;
    assert_eq!(opened(&mut table, "own files").await, 0);
    let victim = table.events.iter().find_map(|event| event.actor.clone());
    table.delete("acme", victim).await;
    assert_eq!(opened(&mut table, "deletion of an actor").await, 0);

    for (others, files) in [(&tenants[1..2], 0), (&tenants[..], 1)] {
        let events = table.random(others, &[5], 20);
        let rows = Vec::from_iter(events.iter().map(|event| [&event.id, &event.tenant]));
        let argument = json!({"folder": table.cold.dir.path(), "rows": rows});
        table.python("append", &argument);
        table.events.extend(events.into_iter().map(|event| Event {
            trace: None,
            actor: None,
            value: None,
            number: None,
            ..event
        }));
        assert_eq!(opened(&mut table, "file of PyIceberg").await, files);
    }
    table.append(&tenants, &[0, 5], 20).await;
    assert_eq!(opened(&mut table, "shared file").await, 2);
    table.delete("acme", None).await;
    table.check_sql("deletion of the tenant").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_bounds_are_ignored_until_they_are_repaired() {
    let mut table = Table::new(3, Encodings::Compact).await;
    let lake = table.cold.lake.clone();
    table.append_with_wrong_bounds().await;
    table.check_sql("before the repair").await;
    let tenant = TenantId::new(&tenants()[3]).unwrap();
    let history = ShardRows {
        tenant,
        shard: SHARD,
        from: Seq::FIRST,
        to: Seq(100),
        from_us: None,
    };
    assert_eq!(
        lake.pin()
            .await
            .unwrap()
            .files_of_shard(&history)
            .await
            .unwrap()
            .len(),
        1
    );
    assert_eq!(lake.repair_statistics().await.unwrap(), 1);
    let repaired = lake.pin().await.unwrap().snapshot_id;
    assert_eq!(lake.repair_statistics().await.unwrap(), 0);
    assert_eq!(lake.pin().await.unwrap().snapshot_id, repaired);

    // A node of the earlier release keeps writing.
    table.append_with_wrong_bounds().await;
    table.delete("acme", Some("z".repeat(65))).await;
    table.append_with_wrong_bounds().await;
    table.delete("acme", None).await;
    table.append_with_wrong_bounds().await;
    let of_tenants = BTreeMap::from([("acme".to_owned(), Some(HOUR_US))]);
    table
        .remove(
            DeleteFilter::Older {
                of_types: [].into(),
                than_us: None,
                of_tenants,
            },
            |event| event.tenant == "acme",
        )
        .await;
    table.append_with_wrong_bounds().await;
    assert_eq!(lake.repair_statistics().await.unwrap(), 1);
    table.check("after the repair").await;
    table.python("check", &json!(table.versions));
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn pruned_scans_equal_full_scans_in_every_engine() {
        for (seed, encodings) in [(1, Encodings::Compact), (2, Encodings::Compatible)] {
            let table = Box::pin(life_cycle(seed, encodings)).await;
            let (pinned, mut groups_max) = (table.cold.lake.pin().await.unwrap(), 0);
            for file in pinned.files(&FileFilter::default()).await.unwrap() {
                let footer = pinned.footer(&file.path, file.size).await.unwrap();
                groups_max = groups_max.max(footer.num_row_groups());
                let mut used = footer
                    .row_group(0)
                    .columns()
                    .iter()
                    .flat_map(|chunk| chunk.encodings());
                let is_basic = used.all(|used| {
                    matches!(
                        used,
                        Encoding::PLAIN | Encoding::RLE | Encoding::RLE_DICTIONARY
                    )
                });
                assert_eq!(is_basic, encodings == Encodings::Compatible);
            }
            assert!(groups_max > 1);
        }
    }
}
