//! Derived columns are read in place of their source, and never change a result or an error.

use datafusion::parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use fastrand::Rng;
use watershed_lake::{CompactionLimits, DeleteFilter};
use watershed_query::Optimization::{self, CachedStates, DerivedColumns};
use watershed_schema::{Column, Epoch};

use super::merged::{ROWS, Table, local, run};
use crate::support::cluster::cluster;

impl Table {
    /// The names of the file's derived columns.
    pub(super) async fn derived(&self) -> Vec<String> {
        let (file, pinned) = (self.file().await, self.0.lake.pin().await.expect("pins"));
        let footer = pinned
            .scan_footer(&file.path, file.size)
            .await
            .expect("reads");
        let columns = footer.file_metadata().schema_descr().columns().iter();
        let names = columns.map(|column| column.name().to_owned());
        names.filter(|name| name.contains(':')).collect()
    }

    /// Overwrites these columns, so that a query which reads one of them fails.
    async fn destroy(&self, columns: &[Column]) {
        let (file, pinned) = (self.file().await, self.0.lake.pin().await.expect("pins"));
        let footer = pinned.footer(&file.path, file.size).await.expect("reads");
        let mut bytes = std::fs::read(local(&file)).expect("reads");
        for chunk in footer.row_groups().iter().flat_map(|group| group.columns()) {
            if Column::from_name(chunk.column_descr().name())
                .is_some_and(|one| columns.contains(&one))
            {
                let (from, length) = chunk.byte_range();
                bytes[usize::try_from(from).expect("small")..]
                    [..usize::try_from(length).expect("small")]
                    .fill(0xff);
            }
        }
        std::fs::write(local(&file), bytes).expect("writes");
    }
}

const KEYS: [&str; 8] = ["a", "a", "b", "a.b", "b.a", "Ab", "ab", r"\u0061"];
const VALUES: [&str; 9] = [
    "1",
    "1.0",
    r#""1""#,
    "null",
    "true",
    r#""x""#,
    r#""\u00e9\"""#,
    r#"["x", 1]"#,
    "[]",
];

/// Keys repeat, have dots, and differ in case.
fn random_object(rng: &mut Rng, depth: u8) -> String {
    let members = (0..rng.u8(..6)).map(|_| {
        let value = match rng.u8(..3) {
            0 if depth < 2 => random_object(rng, depth + 1),
            _ => rng.choice(VALUES).expect("not empty").to_owned(),
        };
        let (key, colon) = (
            rng.choice(KEYS).expect("not empty"),
            rng.choice([":", " : "]).expect("not empty"),
        );
        format!("\"{key}\"{colon}{value}")
    });
    format!("{{{}}}", Vec::from_iter(members).join(","))
}

#[tokio::test(flavor = "multi_thread")]
async fn derived_paths_have_the_values_of_random_documents() {
    let mut rng = Rng::with_seed(1);
    let table = Table::new(500, |_, row| {
        if rng.u8(..10) > 0 {
            row.json(Column::Properties, &random_object(&mut rng, 0));
        }
    })
    .await;
    let (on, off) = (table.engine(&[]), table.engine(&[DerivedColumns]));
    let names = table.derived().await;
    assert!(names.len() > 30, "{names:?}");
    for name in &names {
        let path = name.strip_prefix("properties:path:1:").unwrap();
        let sql = format!(
            "SELECT json_get(properties, '{path}'), json_number(properties, '{path}'), properties.{path},
               json_has(properties, '{path}', 'x'), json_extract(properties, '$.{path}') AS e
             FROM events ORDER BY timestamp"
        );
        assert_eq!(
            run(&on, &sql).await.unwrap(),
            run(&off, &sql).await.unwrap(),
            "{path}"
        );
    }
    assert_eq!(on.queries_using(DerivedColumns), names.len() as u64);
}

/// Statements that need nothing but derived values of `attributes`, `data` and `log_message`.
const STATEMENTS: [&str; 14] = [
    "SELECT error_fingerprint, coalesce(attributes.mixed, id), count(*) FROM events GROUP BY 1, 2 ORDER BY 1, 2",
    "SELECT error_fingerprint, min(timestamp) FROM events WHERE error_type IS NOT NULL GROUP BY 1 ORDER BY 1",
    "SELECT count(*) FROM events WHERE attributes.app.plan = 'plan 1'",
    "SELECT attributes['app.plan'], count(*) FROM events WHERE timestamp > to_timestamp_micros(9) GROUP BY 1 ORDER BY 1",
    "SELECT upper(attributes->>'app.plan'), sum(CAST(attributes.orderSize AS INT)) FROM events GROUP BY 1 ORDER BY 1",
    "SELECT max(json_number(attributes, 'orderSize')) FILTER (WHERE attributes.app.plan = 'plan 2') FROM events",
    "SELECT sum(CAST(attributes.mixed AS INT)) FILTER (WHERE attributes.mixed <> 'x') FROM events",
    "SELECT count(DISTINCT attributes.app.plan) FROM events",
    "SELECT value_counts(attributes.mixed) FROM events",
    "SELECT id FROM events WHERE attributes.app.plan = 'plan 1' ORDER BY _seq",
    "SELECT span_kind, sum(sample_weight) FROM events GROUP BY 1 ORDER BY 1",
    "SELECT sum(sample_weight) FROM events WHERE is_request",
    "SELECT count(*) FILTER (WHERE is_request), count(*) FILTER (WHERE is_error), sum(sample_weight) FROM events WHERE event_type = 'trace'",
    "SELECT log_template(log_message), count(*) FROM events GROUP BY 1 ORDER BY 1",
];

async fn spans(theirs: u32) -> Table {
    Table::of("trace", theirs, |n, row| {
        let (plan, mixed) = (n % 3, if n % 4 == 0 { "\"x\"" } else { "7" });
        let attributes = format!(r#"{{"app.plan":"plan {plan}","orderSize":{n},"mixed":{mixed}}}"#);
        row.json(Column::Attributes, &attributes);
        if n % 50 == 0 {
            row.str(Column::ErrorType, "Timeout");
            row.str(Column::ErrorMessage, "no response");
        }
        if n % 7 > 0 {
            let (kind, threshold) = (n % 6, ["0", "8", "c"][plan as usize]);
            let data = format!(r#"{{"kind":{kind},"trace_state":"ot=th:{threshold}"}}"#);
            row.json(Column::Data, &data);
            row.str(
                Column::LogMessage,
                &format!("{} order {n}", ["paid", "sent"][n as usize % 2]),
            );
        }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn derived_columns_replace_their_source_in_conditions_groups_and_aggregates() {
    for theirs in [ROWS, 400] {
        let (intact, destroyed) = (spans(theirs).await, spans(theirs).await.unchecked().await);
        (destroyed.destroy(&[Column::Attributes, Column::Data, Column::LogMessage])).await;
        let (plain, off) = (
            intact.engine(Optimization::ALL),
            destroyed.engine(&[DerivedColumns]),
        );
        let on = destroyed.engine(&[]);
        let distributed = cluster(&destroyed.engine(&[CachedStates])).remove(0);
        for sql in STATEMENTS {
            let expected = run(&plain, sql).await.expect(sql);
            assert_eq!(run(&on, sql).await.expect(sql), expected, "{sql}");
            assert_eq!(run(&distributed, sql).await.expect(sql), expected, "{sql}");
            assert!(run(&off, sql).await.is_err(), "{sql}");
        }
        // A search reads the documents of the rows that it has found, and no others.
        let newest = |plan| {
            format!(
                "SELECT id FROM events WHERE attributes.app.plan LIKE '%{plan}' ORDER BY timestamp DESC LIMIT 5"
            )
        };
        assert_eq!(run(&on, &newest(3)).await.unwrap(), [""; 0]);
        let found = run(&intact.engine(&[]), &newest(1)).await.unwrap();
        assert_eq!(
            (found.len(), found),
            (5, run(&plain, &newest(1)).await.unwrap())
        );
        assert_eq!(distributed.distribution_counts().failed, 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn derived_values_of_another_tenant_reach_no_result_error_or_plan() {
    let table = Table::new(300, |n, row| {
        let json = if n < 300 {
            format!(r#"{{"k":{}}}"#, n % 2)
        } else {
            r#"{"k":"secret","hidden":1}"#.to_owned()
        };
        row.json(Column::Attributes, &json);
    })
    .await;
    assert_eq!(table.derived().await.len(), 2);
    let engine = table.engine(&[]);
    for (sql, expected) in [
        (
            "SELECT sum(CAST(json_get(attributes, 'k') AS INT)) FROM events",
            "150",
        ),
        (
            "SELECT count(*) FROM events WHERE CAST(json_get(attributes, 'k') AS INT) = 1",
            "150",
        ),
        (
            "SELECT count(*) FROM events WHERE attributes.k = 'secret'",
            "0",
        ),
        ("SELECT DISTINCT attributes.k FROM events ORDER BY 1", "0 1"),
        ("SELECT DISTINCT attributes.hidden FROM events", "NULL"),
    ] {
        assert_eq!(
            run(&engine, sql).await.expect(sql).join(" "),
            expected,
            "{sql}"
        );
        let plan = run(&engine, &format!("EXPLAIN {sql}"))
            .await
            .unwrap()
            .concat();
        assert!(!plan.contains(":path:"), "{plan}");
    }
    assert_eq!(engine.queries_using(DerivedColumns), 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn deletion_removes_derived_values_and_keys() {
    let table = Table::new(ROWS, |n, row| {
        let (actor, more) = if n % 2 == 0 {
            ("ann", r#","erased key":1"#)
        } else {
            ("bob", "")
        };
        let value = if n % 2 == 0 { "erased value" } else { "kept" };
        row.str(Column::ActorId, actor);
        row.json(Column::Attributes, &format!(r#"{{"k":"{value}"{more}}}"#));
    })
    .await;
    let has_erased = async || {
        let file = table.file().await;
        let bytes = std::fs::read(local(&file)).unwrap();
        let reader = ParquetRecordBatchReaderBuilder::try_new(bytes::Bytes::from(bytes.clone()));
        let rows = reader.unwrap().build().unwrap().map(Result::unwrap);
        let rows = arrow::util::pretty::pretty_format_batches(&Vec::from_iter(rows));
        [
            String::from_utf8_lossy(&bytes).contains("erased"),
            rows.unwrap().to_string().contains("erased"),
        ]
    };
    assert_eq!(
        (table.derived().await.len(), has_erased().await),
        (2, [true; 2])
    );
    let ann = DeleteFilter::Tenant {
        ns: "default".to_owned(),
        rows: Some("ann".to_owned()).into(),
    };
    let limits = CompactionLimits::default();
    table.0.lake.delete(&ann, &limits, Epoch(1)).await.unwrap();
    assert_eq!(table.derived().await, ["attributes:path:1:k"]);
    assert_eq!(has_erased().await, [false; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn path_that_would_multiply_a_long_value_is_computed_instead() {
    let long = "x".repeat(20_000);
    let table = Table::new(ROWS, |n, row| {
        let value = if n == 300 { &long } else { "" };
        let others = if n == 300 {
            ""
        } else {
            r#","AB":1,"Ab":2,"aB":3"#
        };
        row.json(
            Column::Attributes,
            &format!(r#"{{"ab":"{value}"{others}}}"#),
        );
    })
    .await;
    assert_eq!(table.derived().await.len(), 2);
    let sql = "SELECT max(length(attributes.AB)), max(length(attributes.Ab)) AS b, \
        max(length(attributes.aB)) AS c, max(length(attributes.ab)) AS d FROM events";
    assert_eq!(run(&table.engine(&[]), sql).await.unwrap(), ["20000"; 4]);
}

#[tokio::test(flavor = "multi_thread")]
async fn path_that_repeats_a_column_is_not_stored() {
    for different in [None, Some(1), Some(ROWS - 1)] {
        let table = Table::of("page", ROWS, |n, row| {
            let session = format!("sëssion \"{}\"", n % 100);
            row.str(Column::AnonymousId, "a");
            if n % 9 > 0 {
                let own = if Some(n) == different {
                    "other"
                } else {
                    &session
                };
                row.str(Column::SessionId, own);
                row.json(
                    Column::Context,
                    &serde_json::json!({ "sessionId": session }).to_string(),
                );
            }
        });
        let table = table.await.unchecked().await;
        let sql = "SELECT context['sessionId'] FROM events ORDER BY timestamp";
        let expected = run(&table.engine(&[DerivedColumns]), sql).await.unwrap();
        assert_eq!(run(&table.engine(&[]), sql).await.unwrap(), expected);
        if different.is_none() {
            assert_eq!(table.derived().await, [""; 0]);
            table.destroy(&[Column::Context]).await;
            assert_eq!(run(&table.engine(&[]), sql).await.unwrap(), expected);
        }
    }
}
