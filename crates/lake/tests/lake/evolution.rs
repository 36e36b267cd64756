//! A table that an older build made, with fewer columns, is opened by this one; PyIceberg reads both kinds of files.

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;

use iceberg::spec::{NestedField, PrimitiveType, Schema, UnboundPartitionSpec};
use iceberg::transaction::{AddColumn, ApplyTransactionAction as _, Transaction};
use iceberg::{Catalog, NamespaceIdent, TableCreation, TableIdent};
use serde_json::json;
use watershed_lake::{Lake, LakeError, schema};
use watershed_schema::{Column, Epoch, ShardId};
use watershed_test_support::lake as support;
use watershed_test_support::servers;

use servers::pyiceberg;
use support::{request, rows, rows_in};

/// A property that a user has changed.
const CHANGED: &str = "read.parquet.vectorization.enabled";

const INITIAL: usize = schema::INITIAL_COLUMNS as usize;

/// Makes the table with these fields.
async fn made(
    catalog: &dyn Catalog,
    fields: Vec<iceberg::spec::NestedFieldRef>,
    partitions: Option<UnboundPartitionSpec>,
) {
    let namespace = NamespaceIdent::new("watershed".to_owned());
    catalog
        .create_namespace(&namespace, HashMap::new())
        .await
        .expect("makes");
    let creation = TableCreation::builder()
        .name("events".to_owned())
        .schema(
            Schema::builder()
                .with_fields(fields)
                .build()
                .expect("a schema"),
        )
        .properties(HashMap::from([(CHANGED.to_owned(), "true".to_owned())]))
        .sort_order(schema::initial_sort_order());
    let creation = match partitions {
        Some(partitions) => creation.partition_spec(partitions).build(),
        None => creation.build(),
    };
    catalog
        .create_table(&namespace, creation)
        .await
        .expect("makes");
}

/// The first `columns` of the registry: it grows at its end.
fn fields(columns: usize) -> Vec<iceberg::spec::NestedFieldRef> {
    schema::events().expect("a schema").as_struct().fields()[..columns].to_vec()
}

fn partitions() -> Option<UnboundPartitionSpec> {
    Some(watershed_lake::Partitioning::Hour.spec().expect("a spec"))
}

async fn commit(lake: &Lake, range: (u64, u64)) {
    let ours = request(lake, &rows(ShardId(3), range, "log"), Epoch(1)).await;
    lake.commit(&ours).await.expect("commits");
}

fn seen_by_pyiceberg(dir: &Path) -> serde_json::Value {
    let uri = format!("sqlite:///{}/catalog.db", dir.display());
    pyiceberg(
        json!({"type": "sql", "uri": uri, "warehouse": format!("file://{}/warehouse", dir.display())}),
        None,
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_table_gets_the_columns_it_lacks() {
    let dir = tempfile::tempdir().expect("a folder");
    let catalog = support::catalog(dir.path()).await;
    made(catalog.as_ref(), fields(INITIAL - 4), partitions()).await;
    // Two nodes of the newer build at once.
    let (one, other) = tokio::join!(
        Lake::open(Arc::clone(&catalog)),
        Lake::open(Arc::clone(&catalog))
    );
    let lake = one.expect("opens");
    other.expect("opens");
    commit(&lake, (1, 6)).await;
    let seen = seen_by_pyiceberg(dir.path());
    for column in Column::ALL {
        assert_eq!(
            seen["fields"][column.name()],
            json!(schema::field_id(column.id())),
            "{}",
            column.name()
        );
    }
    assert_eq!(
        (&seen["rows"], &seen["places"], &seen["placed"]),
        (&json!(5), &json!(5), &json!(5)),
        "{seen}"
    );
    let table = catalog
        .load_table(&TableIdent::from_strs(["watershed", "events"]).expect("a name"))
        .await
        .expect("loads");
    let keys = table.metadata().default_sort_order().fields.iter();
    let sorted = [
        Column::Ns,
        Column::TraceId,
        Column::MetricSeries,
        Column::Timestamp,
    ];
    assert_eq!(
        Vec::from_iter(keys.map(|key| key.source_id)),
        sorted.map(|column| schema::field_id(column.id()))
    );
    let property = |key: &str| table.metadata().properties().get(key).map(String::as_str);
    assert_eq!(
        (
            property("write.metadata.delete-after-commit.enabled"),
            property("write.metadata.metrics.default"),
            property(CHANGED)
        ),
        (Some("true"), Some("truncate(64)"), Some("true"))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn files_of_before_stay_readable() {
    let dir = tempfile::tempdir().expect("a folder");
    let catalog = support::catalog(dir.path()).await;
    let older = Lake::open(Arc::clone(&catalog)).await.expect("opens");
    commit(&older, (1, 6)).await;
    // The table of a build that has one column more: ours leaves it empty.
    let ident = TableIdent::from_strs(["watershed", "events"]).expect("a name");
    let table = catalog.load_table(&ident).await.expect("loads");
    let transaction = Transaction::new(&table);
    let kind = iceberg::spec::Type::Primitive(PrimitiveType::String);
    let update = transaction
        .update_schema()
        .add_column(AddColumn::optional("of_tomorrow", kind));
    let transaction = update.apply(transaction).expect("applies");
    transaction.commit(catalog.as_ref()).await.expect("commits");
    let lake = Lake::open(catalog).await.expect("opens");
    commit(&lake, (6, 9)).await;
    assert_eq!(rows_in(&lake).await, 8);
    let seen = seen_by_pyiceberg(dir.path());
    assert_eq!(
        (&seen["rows"], &seen["ids"], &seen["places"]),
        (&json!(8), &json!(8), &json!(8)),
        "{seen}"
    );
    assert!(seen["fields"]["of_tomorrow"].is_number());
}

#[tokio::test(flavor = "multi_thread")]
async fn columns_of_users_do_not_block_those_of_later_releases() {
    let dir = tempfile::tempdir().expect("a folder");
    let catalog = support::catalog(dir.path()).await;
    let lake = Lake::open(Arc::clone(&catalog)).await.expect("opens");
    commit(&lake, (1, 6)).await;
    let ident = TableIdent::from_strs(["watershed", "events"]).expect("a name");
    let user_changes = async |name: &str, is_added: bool| {
        let transaction = Transaction::new(&catalog.load_table(&ident).await.expect("loads"));
        let update = if is_added {
            let column = AddColumn::optional(name, PrimitiveType::Long.into());
            transaction.update_schema().add_column(column)
        } else {
            transaction.update_schema().delete_column(name)
        };
        let transaction = update.apply(transaction).expect("applies");
        transaction.commit(catalog.as_ref()).await.expect("commits");
    };
    let (table, mut fields) = (lake.table("").await.expect("exists"), schema::fields());
    let mut release_adds = async |name: &str| {
        let id = schema::field_id(u16::try_from(fields.len() + 1).expect("few"));
        fields.push(NestedField::optional(id, name, PrimitiveType::String.into()).into());
        table.evolve(&fields).await.expect("adds");
        id
    };
    user_changes("dropped", true).await;
    user_changes("dropped", false).await;
    let first = release_adds("first").await;
    user_changes("second", true).await;
    let second = release_adds("second").await;
    commit(&lake, (6, 9)).await;
    let seen = seen_by_pyiceberg(dir.path());
    assert_eq!(seen["rows"], 8);
    assert_eq!(seen["fields"]["first"], first);
    assert_eq!(seen["fields"]["watershed_second"], second);
    assert!(seen["fields"]["second"].as_i64() > Some(schema::FIRST_LATER_ID.into()));
}

async fn refusal(
    fields: Vec<iceberg::spec::NestedFieldRef>,
    partitions: Option<UnboundPartitionSpec>,
) -> String {
    let dir = tempfile::tempdir().expect("a folder");
    let catalog = support::catalog(dir.path()).await;
    made(catalog.as_ref(), fields, partitions).await;
    let refused = Lake::open(catalog).await.expect_err("does not fit");
    assert!(matches!(refused, LakeError::Foreign(_)), "{refused}");
    refused.to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_that_does_not_fit_is_refused_by_column() {
    let mut hole = fields(INITIAL);
    hole.remove(99);
    let refused = refusal(hole, partitions()).await;
    let column = Column::ALL[99].name();
    assert!(
        refused.contains(column) && refused.contains("field id"),
        "{refused}"
    );
    assert!(refusal(fields(INITIAL), None).await.contains("partitions"));
}
