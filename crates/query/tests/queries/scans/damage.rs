//! A changed bit in a data file gives the right rows or an error that names the file.

use std::fs;

use fastrand::Rng;
use watershed_lake::{CompactionLimits, DeleteFilter, LakeError};
use watershed_query::{ErrorKind, QueryError};
use watershed_schema::{Column, DeletedRows, Epoch, TenantId};

use super::merged::{Table, local};
use crate::support::texts;

/// A scan, a lookup by Bloom filters and the page index, and a search of the word index.
const QUERIES: [&str; 3] = [
    "SELECT id, timestamp, actor_id, duration_ms, log_message, attributes FROM events ORDER BY 2",
    "SELECT id, duration_ms FROM events WHERE actor_id = 'user 300'",
    "SELECT id FROM events WHERE has_word(log_message, 'req100')",
];

/// The last 100 rows are another tenant's. No query reads `db_statement`.
async fn table() -> Table {
    let mut random = Rng::with_seed(1);
    Table::new(500, |n, row| {
        row.str(Column::LogMessage, &format!("Request req{n} failed"));
        row.str(Column::ActorId, &format!("user {n}"));
        row.float(Column::DurationMs, random.f64());
        let unread = String::from_iter((0..200).map(|_| random.alphanumeric()));
        row.str(Column::DbStatement, &unread);
        let json = format!(r#"{{"order":"{:x}"}}"#, random.u128(..));
        row.json(Column::Attributes, &json);
    })
    .await
}

async fn run(table: &Table, sql: &str) -> Result<Vec<Vec<String>>, QueryError> {
    let engine = table.0.restarted(watershed_lake::CACHE_BYTES_DEFAULT).await;
    texts(engine.sql(&TenantId::default(), sql, None).await).await
}

#[track_caller]
fn assert_blames(error: &QueryError, path: &str) {
    assert_eq!(error.kind(), ErrorKind::Unavailable, "{error}");
    let message = error.to_string();
    assert!(message.contains(&format!("{path} is damaged")), "{message}");
}

#[tokio::test(flavor = "multi_thread")]
async fn thousand_flipped_bits_give_no_wrong_row() {
    let (table, mut random) = (table().await, Rng::with_seed(2));
    let (file, mut right) = (table.file().await, Vec::new());
    for sql in QUERIES {
        right.push(run(&table, sql).await.unwrap());
    }
    assert_eq!(Vec::from_iter(right.iter().map(Vec::len)), [500, 1, 1]);
    let (intact, mut errors) = (fs::read(local(&file)).unwrap(), 0);
    let pinned = table.0.lake.pin().await.unwrap();
    pinned.verify(&file.path, file.size).await.unwrap();
    for (sql, right) in QUERIES.iter().zip(&right).cycle().take(1_000) {
        let (mut damaged, at) = (intact.clone(), random.usize(..intact.len()));
        damaged[at] ^= 1 << random.u8(..8);
        fs::write(local(&file), damaged).unwrap();
        match run(&table, sql).await {
            Ok(rows) => assert!(rows == *right, "byte {at}: {sql}"),
            Err(error) => {
                assert_blames(&error, &file.path);
                errors += 1;
            }
        }
        let verified = pinned.verify(&file.path, file.size).await;
        assert!(matches!(verified, Err(LakeError::Damaged(_))), "byte {at}");
    }
    assert!((300..1_000).contains(&errors), "{errors}");
}

#[tokio::test(flavor = "multi_thread")]
async fn file_without_checksums_is_read_and_named_when_it_cannot_be_decoded() {
    let table = table().await;
    let (file, right) = (table.file().await, run(&table, QUERIES[0]).await.unwrap());
    let mut bytes = Table::without_checksums(&file);
    fs::write(local(&file), &bytes).unwrap();
    assert_eq!(run(&table, QUERIES[0]).await.unwrap(), right);
    let pinned = table.0.lake.pin().await.unwrap();
    let footer = pinned.footer(&file.path, file.size).await.unwrap();
    let chunks = footer.row_groups().iter().flat_map(|group| group.columns());
    for chunk in chunks.filter(|chunk| chunk.column_descr().name() == "log_message") {
        let (start, length) = chunk.byte_range();
        let [start, length] = [start, length].map(|at| usize::try_from(at).unwrap());
        bytes[start..][..length].fill(0xff);
    }
    fs::write(local(&file), &bytes).unwrap();
    let in_condition = "SELECT id FROM events WHERE log_message LIKE '%req1%'";
    for sql in [QUERIES[0], in_condition] {
        assert_blames(&run(&table, sql).await.unwrap_err(), &file.path);
    }
    for sql in [
        "SELECT CAST(actor_id AS INT) FROM events",
        "SELECT id FROM events WHERE CAST(actor_id AS INT) = 1",
    ] {
        let mistake = run(&table, sql).await.unwrap_err();
        assert_eq!(mistake.kind(), ErrorKind::InvalidArgument, "{mistake}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rewrite_copies_no_damage_and_a_good_copy_clears_the_report() {
    let table = table().await;
    let (file, lake) = (table.file().await, &table.0.lake);
    let intact = fs::read(local(&file)).unwrap();
    let mut damaged = intact.clone();
    damaged[100] ^= 1;
    fs::write(local(&file), damaged).unwrap();
    let filter = DeleteFilter::Tenant {
        ns: "default".to_owned(),
        rows: DeletedRows::Actors(["user 7".to_owned()].into()),
    };
    let limits = CompactionLimits::default();
    let error = lake.delete(&filter, &limits, Epoch(1)).await.unwrap_err();
    assert!(error.to_string().contains(&file.path), "{error}");
    assert_eq!(table.file().await, file);
    lake.recheck_damaged().await.unwrap();
    assert_eq!(lake.damaged_files()[0].file, file.path);

    fs::write(local(&file), intact).unwrap();
    lake.recheck_damaged().await.unwrap();
    assert_eq!(lake.damaged_files().len(), 0);
    lake.delete(&filter, &limits, Epoch(1)).await.unwrap();
    assert_eq!(run(&table, QUERIES[0]).await.unwrap().len(), 499);
}
