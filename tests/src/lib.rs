//! Whole-system tests against the real binary, which runs as a process of its own.
//!
//! `cargo xtask test` builds the binary and installs the foreign clients first.

pub mod authority;
pub mod browser;
pub mod cluster;
pub mod curl;
pub mod damage;
pub mod debezium;
pub mod disk;
pub mod flight;
pub mod hold;
pub mod mariadb;
pub mod mcp;
pub mod otlp;
pub mod ports;
pub mod postgres;
pub mod protobuf;
pub mod pump;
pub mod pyiceberg;
pub mod released;
pub mod routes;
pub mod server;
pub mod workerd;

use arrow::array::AsArray;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use watershed_client::{Client, Error};
pub use watershed_test_support::{binary, needs, seed, target, until};

/// Repeats a request while its error is retryable, for example during an election.
///
/// # Panics
/// When the error is not retryable, or persists.
pub async fn answered<T>(ask: impl AsyncFn() -> Result<T, Error>) -> T {
    let mut reported = None;
    until("a node answers", async || match ask().await {
        Err(error) if error.is_retryable() => false,
        answer => {
            reported = Some(answer.unwrap_or_else(|error| panic!("{error}")));
            true
        }
    })
    .await;
    reported.expect("was waited for")
}

/// The first column of the first row, a number.
///
/// # Panics
/// When the query fails.
pub async fn number(client: &Client, sql: &str) -> i64 {
    let rows = client
        .query(sql)
        .await
        .unwrap_or_else(|error| panic!("{sql}: {error}"));
    let found = rows
        .iter()
        .find(|batch| batch.num_rows() > 0)
        .unwrap_or_else(|| panic!("{sql}: no row"));
    found.column(0).as_primitive::<Int64Type>().value(0)
}

/// The first column, texts; null is `-`.
///
/// # Panics
/// When the query fails.
pub async fn texts(client: &Client, sql: &str) -> Vec<String> {
    let rows = client
        .query(sql)
        .await
        .unwrap_or_else(|error| panic!("{sql}: {error}"));
    let text = |value: Option<&str>| value.unwrap_or("-").to_owned();
    rows.iter()
        .flat_map(|batch| {
            let column = cast(batch.column(0), &DataType::Utf8).expect("texts");
            Vec::from_iter(column.as_string::<i32>().iter().map(text))
        })
        .collect()
}
