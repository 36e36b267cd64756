//! The word index skips rows, and never changes a result or an error.

use std::ops::Range;
use std::path::Path;
use std::process::Command;

use datafusion::parquet::arrow::ArrowWriter;
use datafusion::parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use datafusion::parquet::file::properties::WriterProperties;
use fastrand::Rng;
use serde_json::{Value, json};
use watershed_lake::{CompactionLimits, DeleteFilter, FileToRead, WordCondition};
use watershed_query::Optimization;
use watershed_schema::{Column, Epoch};
use watershed_test_support::needs;

use super::merged::{GROUP_ROWS, ROWS, Table, id, local, run};

impl Table {
    /// Each row has its own word, actor and attribute.
    async fn numbered(theirs: u32) -> Self {
        Self::new(theirs, |n, row| {
            row.str(Column::LogMessage, &format!("Request req{n} failed"));
            row.str(Column::ErrorMessage, "always the same");
            row.str(Column::ActorId, &format!("user {n}"));
            row.json(Column::Attributes, &format!(r#"{{"order":"o-{n}"}}"#));
        })
        .await
    }

    /// The rows that the index of a file leaves, read without any cache.
    async fn left_in(&self, file: &FileToRead, condition: &WordCondition) -> Vec<usize> {
        let pinned = self.0.restarted_lake().await.pin().await.expect("pins");
        let Some(groups) = pinned
            .rows_with_words(file, condition, |_| true)
            .await
            .expect("reads")
        else {
            return (0..usize::try_from(file.rows).expect("few")).collect();
        };
        let footer = pinned.footer(&file.path, file.size).await.expect("reads");
        let (mut rows, mut first) = (Vec::new(), 0);
        for (ranges, group) in groups.iter().zip(footer.row_groups()) {
            rows.extend(ranges.iter().flat_map(Range::clone).map(|row| first + row));
            first += usize::try_from(group.num_rows()).expect("few");
        }
        rows
    }

    async fn left(&self, condition: &WordCondition) -> Vec<usize> {
        self.left_in(&self.file().await, condition).await
    }
}

fn message(word: &str) -> WordCondition {
    WordCondition::has_words(Column::LogMessage, word)
}

fn random_text(rng: &mut Rng) -> String {
    const PARTS: [&str; 20] = [
        "a", "B", "k", "i", "7", "_", "İ", "\u{212a}", "Σ", "ς", "é", "É", "日", "𝒜", " ", " ",
        "—", "\n", "\"", "\\",
    ];
    (0..rng.usize(..7))
        .filter_map(|_| rng.choice(PARTS))
        .collect()
}

/// Half of the documents escape everything but ASCII.
fn random_document(rng: &mut Rng) -> String {
    let value = match rng.u8(..6) {
        0 => json!(f64::from(rng.i8(..)) / 4.0),
        1 => json!([random_text(rng), null]),
        2 => Value::Null,
        _ => json!(random_text(rng)),
    };
    let json = json!({ "k": value, "in": { "k": random_text(rng) } }).to_string();
    let escaped = json.encode_utf16().map(|unit| match u8::try_from(unit) {
        Ok(byte) if byte.is_ascii() => char::from(byte).to_string(),
        _ => format!("\\u{unit:04X}"),
    });
    if rng.bool() { escaped.collect() } else { json }
}

/// A condition that one of these values of `text` meets.
fn random_condition(rng: &mut Rng, (text, values): &(String, Vec<String>)) -> String {
    let [value, other] = [(); 2].map(|()| &values[rng.usize(..values.len())]);
    let words = value.split(|one: char| !one.is_alphanumeric() && one != '_');
    let words = Vec::from_iter(words.filter(|word| !word.is_empty()));
    match (rng.u8(..4), rng.choice(words)) {
        (0 | 1, Some(word)) => format!("has_word({text}, '{word}')"),
        (2, _) => format!("{text} IN ('{value}', '{other}', 'x', 'y y')"),
        _ => format!("{text} = '{value}'"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn word_index_keeps_the_results_of_random_conditions() {
    let mut rng = Rng::with_seed(1);
    let table = Table::new(400, |n, row| {
        match rng.u8(..4) {
            0 => {}
            1 => row.str(Column::LogMessage, &random_document(&mut rng)),
            _ => row.str(Column::LogMessage, &random_text(&mut rng)),
        }
        if n > 300 {
            row.str(Column::ErrorMessage, &random_text(&mut rng));
        }
        row.json(Column::Attributes, &random_document(&mut rng));
    })
    .await;
    let (on, off) = (table.engine(&[]), table.engine(&[Optimization::WordIndex]));
    let mut samples = Vec::new();
    for text in [
        "log_message",
        "error_message",
        "attributes",
        "json_get(log_message, 'k')",
        "json_get(attributes, 'k')",
        "json_extract(attributes, '$.in.k')",
    ] {
        for text in [text.to_owned(), format!("lower({text})")] {
            let sql = format!("SELECT {text} FROM events WHERE {text} <> '' ORDER BY timestamp");
            samples.push((text, run(&off, &sql).await.unwrap()));
        }
    }
    let mut with_rows = 0;
    for round in 0..120 {
        let a = random_condition(&mut rng, &samples[round % samples.len()]);
        let other = rng.choice(&samples).unwrap();
        let b = random_condition(&mut rng, other);
        let condition = match rng.u8(..10) {
            0 => format!("{a} AND {b}"),
            1 => format!("{a} OR {b}"),
            2 => format!("{a} AND NOT ({b})"),
            3 => format!("{a} OR has_word(properties, 'a') OR _seq = 7"),
            4 => format!("({a} AND _seq > 7) OR has_word(properties, 'a')"),
            5 => a.replace(" IN ", " NOT IN "),
            _ => a,
        };
        let order = ["_seq", "timestamp DESC LIMIT 20"][usize::from(rng.u8(..4) == 0)];
        let sql = format!("SELECT _seq FROM events WHERE {condition} ORDER BY {order}");
        let expected = run(&off, &sql).await.unwrap();
        assert_eq!(run(&on, &sql).await.unwrap(), expected, "{sql}");
        with_rows += usize::from(!expected.is_empty());
    }
    let uses = on.queries_using(Optimization::WordIndex);
    assert!(with_rows > 90 && uses > 70, "{with_rows}, {uses}");
}

#[tokio::test(flavor = "multi_thread")]
async fn word_index_keeps_the_results_of_random_patterns() {
    const PARTS: [&str; 14] = [
        "a", "S", "ſ", "k", "\u{212a}", "7", "_", "İ", "é", "%", "\\", " ", "-", "/",
    ];
    let mut rng = Rng::with_seed(watershed_test_support::seed(1));
    let texts = Vec::from_iter(
        (0..ROWS).map(|_| Vec::from_iter((0..12).filter_map(|_| rng.choice(PARTS)))),
    );
    let columns = [Column::LogMessage, Column::HttpPath, Column::ActorId];
    let table = Table::new(500, |n, row| {
        row.str(columns[n as usize % 3], &texts[n as usize].concat());
    })
    .await;
    let (on, off) = (table.engine(&[]), table.engine(&[Optimization::WordIndex]));
    for (n, parts) in texts.iter().enumerate().take(200) {
        let part = parts[rng.usize(..3)..rng.usize(9..=12)].concat();
        let folded = part.replace('ſ', "s").replace('\u{212a}', "K");
        let (column, escaped) = (columns[n % 3].name(), folded.replace('\\', r"\\"));
        let condition = match n % 4 {
            0 => format!("{column} LIKE '%{part}%'"),
            1 => format!("{column} ILIKE '%{escaped}%'"),
            2 => format!("lower({column}) ILIKE '{escaped}%'"),
            _ => format!("search('\"{escaped}\"')"),
        };
        let sql = format!("SELECT _seq FROM events WHERE {condition} ORDER BY 1");
        let expected = run(&off, &sql).await.unwrap();
        assert!(n % 2 == 0 || !expected.is_empty(), "{sql}");
        assert_eq!(run(&on, &sql).await.unwrap(), expected, "{sql}");
    }
    assert!(on.queries_using(Optimization::WordIndex) > 15);
}

#[tokio::test(flavor = "multi_thread")]
async fn word_index_leaves_few_rows_to_a_scan() {
    for theirs in [ROWS, 500] {
        let table = Table::numbered(theirs).await;
        let engine = table.engine(&[]).showing_storage(true);
        for condition in [
            "has_word(log_message, 'req300')",
            "has_word(lower(log_message), 'req300') AND has_word(error_message, 'same')",
            "has_word(log_message, 'req300') OR has_word(properties, 'req300')",
            "attributes['order'] = 'o-300'",
            "attributes->>'order' IN ('o-300', 'p', 'q', 'r')",
        ] {
            let sql = format!("SELECT actor_id FROM events WHERE {condition}");
            assert_eq!(run(&engine, &sql).await.unwrap(), ["user 300"]);
            let plan = run(&engine, &format!("EXPLAIN ANALYZE {sql}")).await;
            let plan = plan.unwrap().concat();
            let (_, rest) = plan.split_once("pushdown_rows_pruned=").expect(&plan);
            let rejected: u32 = rest[..rest.find([',', ']']).unwrap()].parse().unwrap();
            assert!(rejected < 10, "{condition}: {rejected} rows");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn word_index_finds_generated_ids_without_a_bloom_filter() {
    let table = Table::numbered(ROWS).await;
    let (file, pinned) = (table.file().await, table.0.lake.pin().await.unwrap());
    let footer = pinned.footer(&file.path, file.size).await.unwrap();
    let ids = footer.row_group(0).column(0);
    assert_eq!(ids.column_descr().name(), "id");
    assert_eq!(ids.bloom_filter_offset(), None);
    let left = table.left(&WordCondition::has_id(&id(253))).await;
    assert_eq!(left, Vec::from_iter(250..260));
    let sql = format!(
        "SELECT actor_id FROM events WHERE id IN ('{}', '{}', 'x') ORDER BY 1",
        id(257),
        id(599)
    );
    let found = run(&table.engine(&[]), &sql).await;
    assert_eq!(found.unwrap(), ["user 257", "user 599"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn word_index_with_a_flipped_bit_hides_no_row_in_a_file_without_checksums() {
    let table = Table::numbered(ROWS).await;
    let (file, pinned) = (table.file().await, table.0.lake.pin().await.unwrap());
    let footer = pinned.footer(&file.path, file.size).await.unwrap();
    let intact = Table::without_checksums(&file);
    let (from, length) = footer.row_group(0).columns().last().unwrap().byte_range();
    let [from, to] = [from + length, footer.row_group(1).column(0).byte_range().0];
    let buckets = usize::try_from(from).unwrap()..usize::try_from(to).unwrap();
    let directory = intact.windows(10).rposition(|at| at == br#"{"version""#);
    let directory = directory.unwrap()..directory.unwrap() + 400;
    let (condition, mut rng, mut noticed) = (message("req100"), Rng::with_seed(1), 0);
    assert_eq!(table.left(&condition).await, [100, 101]);
    for place in [buckets, directory].iter().cycle().take(80) {
        let mut damaged = intact.clone();
        // With the highest bit, the footer itself would be invalid.
        damaged[rng.usize(place.clone())] ^= 1 << rng.u8(..7);
        std::fs::write(local(&file), damaged).unwrap();
        let left = table.left_in(&file, &condition).await;
        assert!(left.contains(&100) && left.contains(&101), "{left:?}");
        noticed += usize::from(left.len() >= GROUP_ROWS / 2);
    }
    assert!(noticed > 45, "{noticed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn word_index_is_ignored_in_a_copy_with_the_same_footer_entries() {
    let table = Table::numbered(ROWS).await;
    let mut file = table.file().await;
    let opened = std::fs::File::open(local(&file)).unwrap();
    let reader = ParquetRecordBatchReaderBuilder::try_new(opened).unwrap();
    let settings = WriterProperties::builder()
        .set_max_row_group_row_count(Some(GROUP_ROWS))
        .set_key_value_metadata(
            reader
                .metadata()
                .file_metadata()
                .key_value_metadata()
                .cloned(),
        );
    let rows = reader.build().unwrap().next().unwrap().unwrap();
    let mut writer =
        ArrowWriter::try_new(Vec::new(), rows.schema(), Some(settings.build())).unwrap();
    writer.write(&rows.slice(300, 300)).unwrap();
    writer.write(&rows.slice(0, 300)).unwrap();
    let copy = writer.into_inner().unwrap();
    file.size = copy.len() as u64;
    std::fs::write(local(&file), copy).unwrap();
    assert_eq!(table.left_in(&file, &message("req100")).await.len(), 600);
}

#[tokio::test(flavor = "multi_thread")]
async fn word_of_another_tenant_changes_neither_result_nor_error() {
    // The other tenant's first row shares a block with the last one of ours.
    let table = Table::numbered(300).await;
    let limits = CompactionLimits::default();
    let one = DeleteFilter::Tenant {
        ns: "default".to_owned(),
        rows: Some("user 290".to_owned()).into(),
    };
    table.0.lake.delete(&one, &limits, Epoch(1)).await.unwrap();
    assert_eq!(table.left(&message("req300")).await, [298, 299]);
    let engine = table.engine(&[]);
    for condition in [
        "has_word(log_message, 'req#')",
        "CAST(actor_id AS INT) = 1 AND has_word(log_message, 'req#')",
        "CAST(actor_id AS INT) = 1 AND json_get(attributes, 'order') = 'o-#'",
        "CAST(actor_id AS INT) = 1 AND search('\"st req# fa\"')",
        "CAST(actor_id AS INT) = 1 AND search('word:req#')",
        "CAST(actor_id AS INT) = 1 OR has_word(log_message, 'req#')",
        "has_word(error_message, 'two words') AND has_word(log_message, 'req#')",
        "json_extract(attributes, '$.*') = 'o-#'",
        "has_word(log_message, 'req#') AND (CAST(actor_id AS INT) = 1 OR has_word(attributes, 'o'))",
    ] {
        for order in ["", "ORDER BY timestamp DESC LIMIT 5"] {
            let sql = format!("SELECT id FROM events WHERE {condition} {order}");
            let theirs = run(&engine, &sql.replace('#', "300")).await;
            let absent = run(&engine, &sql.replace('#', "999")).await;
            assert_eq!(
                theirs.is_ok(),
                absent.is_ok(),
                "{sql}: {theirs:?}, {absent:?}"
            );
            assert!(theirs.unwrap_or_default().is_empty(), "{sql}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn word_index_loses_the_words_of_a_deleted_actor() {
    let table = Table::numbered(ROWS).await;
    assert_eq!(table.left(&message("req100")).await, [100, 101]);
    let actor = DeleteFilter::Tenant {
        ns: "default".to_owned(),
        rows: Some("user 100".to_owned()).into(),
    };
    let limits = CompactionLimits::default();
    table
        .0
        .lake
        .delete(&actor, &limits, Epoch(1))
        .await
        .unwrap();
    assert_eq!(table.left(&message("req100")).await, [0_usize; 0]);
    assert_eq!(table.left(&message("req102")).await, [100, 101]);
}

#[tokio::test(flavor = "multi_thread")]
async fn word_index_and_derived_columns_do_not_disturb_pyiceberg_and_duckdb() {
    let table = Table::numbered(ROWS).await;
    assert_eq!(table.derived().await.len(), 2);
    let filters = [
        ["log_message", "Request req300 failed"],
        ["error_message", "always the same"],
        ["id", &id(599)],
        ["service_name", "left out"],
    ];
    let python = needs::foreign("readers/bin/python");
    let script =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/foreign/check_statistics.py");
    let argument = json!({ "folder": table.0.dir.path(), "filters": filters }).to_string();
    let output = Command::new(python)
        .arg(script)
        .args(["count", &argument])
        .output()
        .unwrap();
    let counts: Value = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&output.stderr)));
    assert_eq!(counts, json!([[1, 1], [600, 600], [1, 1], [0, 0]]));
}
