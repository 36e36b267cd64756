//! `watershed demo`: a shop session from all sources, joined by its trace: one SQL statement, one subscription.

mod session;
mod shop;

use std::fmt::Write as _;

use arrow::array::{Array as _, AsArray as _};
use arrow::datatypes::Int64Type;
use arrow::record_batch::RecordBatch;
use clap::Args;
use futures::TryStreamExt as _;
use watershed_client::{Client, Filter, Start};

use crate::out::{self, Failure};
use crate::target::{Access, NodeAddress, Target};
use session::Session;
use watershed_bench::spawned;

pub(crate) const EXAMPLES: &str = "Examples:
  watershed demo
  watershed demo --endpoint http://127.0.0.1:4317
  watershed demo --shop --tenant demo --endpoint http://127.0.0.1:4317";

#[derive(Args)]
pub(crate) struct Flags {
    /// gRPC address of a running node. Without it, a temporary node is started.
    #[arg(long, value_name = "URL")]
    endpoint: Option<String>,
    /// Send two weeks of generated shop traffic instead, to explore in the web console.
    #[arg(long, requires = "endpoint")]
    shop: bool,
    /// Visits to the shop in the last hour.
    #[arg(long, requires = "shop", default_value_t = 300, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    visitors: u64,
    /// Tenant that gets the events, to keep them apart from real ones. With it, the shop also has an alert rule.
    #[arg(long, value_name = "NAME")]
    tenant: Option<String>,
    #[command(flatten)]
    access: Access,
}

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    let node = if flags.endpoint.is_none() {
        Some(spawned::start(&[])?)
    } else {
        None
    };
    let own = || node.as_ref().map(|node| node.endpoint().to_owned());
    let endpoint = flags.endpoint.or_else(own).unwrap_or_default();
    let access = flags.access;
    let target = Target {
        node: NodeAddress { endpoint, access },
        tenant: flags.tenant,
    };
    let client = target.connect().await?;
    if flags.shop {
        let sent = shop::send(&client, flags.visitors).await?;
        let mut place = String::new();
        if let Some(tenant) = &target.tenant {
            shop::add_rule(&client).await;
            place = format!(" to the tenant {tenant}");
        }
        return Ok(out::data(&format!(
            "{sent} events were sent{place}; open the node's web console to explore them.\n"
        ))?);
    }
    let session = Session::now();
    let sent = play(&client, &session).await?;
    let sql = statement(&session);
    let found = client.query(&sql).await?;
    let stored: usize = found.iter().map(RecordBatch::num_rows).sum();
    let live = follow(&client, &session, stored).await?;
    if live != in_order_of_the_log(&found)? {
        return Err(Failure::refused(
            "the subscription and the SQL query returned different events",
        ));
    }
    let text = format!(
        "{}\n{sql}\n\n{stored} events, {sent} were sent; a subscription to the trace delivered the same, in the order of the log.\n",
        timeline(&found)?
    );
    drop(node);
    Ok(out::data(&text)?)
}

/// Sends the session and returns the number of acknowledged events.
async fn play(client: &Client, session: &Session) -> Result<u64, Failure> {
    let mut sent = 0;
    for (path, body) in session.requests()? {
        sent += send(client, &path, body).await?;
    }
    Ok(sent)
}

async fn send(client: &Client, path: &str, body: String) -> Result<u64, Failure> {
    let published = client.send(path, body.into_bytes()).await?;
    if published.rejected > 0 {
        return Err(Failure::refused(&format!(
            "{path}: {}",
            published.reasons.join("; ")
        )));
    }
    Ok(published.accepted)
}

fn statement(session: &Session) -> String {
    format!(
        "SELECT CAST(timestamp AS BIGINT) - {start} AS at, event_source, event_type, event_name,\n       \
         coalesce(service_name, session_id, db_name) AS who, id, CAST(_seq AS BIGINT) AS seq\nFROM events\nWHERE trace_id = '{trace}'\nORDER BY timestamp, _shard, _seq",
        start = session.start_us(),
        trace = session.trace(),
    )
}

/// Ids of the trace's events from the beginning, until as many were delivered as are stored.
async fn follow(client: &Client, session: &Session, stored: usize) -> Result<Vec<String>, Failure> {
    let filter = Filter {
        trace_ids: vec![session.trace().to_owned()],
        ..Filter::default()
    };
    let mut stream = client.subscribe(filter, Start::Earliest);
    let mut seen = Vec::new();
    while seen.len() < stored {
        let Some(item) = stream.try_next().await? else {
            break;
        };
        seen.extend(
            item.events
                .into_iter()
                .map(|(_, event)| event.id.unwrap_or_default()),
        );
    }
    Ok(seen)
}

/// Ids by sequence number; all events of a trace are in one shard.
fn in_order_of_the_log(found: &[RecordBatch]) -> Result<Vec<String>, Failure> {
    let mut rows = Vec::new();
    for batch in found {
        let seqs = batch
            .column(6)
            .as_primitive_opt::<Int64Type>()
            .ok_or_else(|| Failure::refused("`seq` is not a number"))?;
        let ids = batch.column(5).as_string::<i32>();
        rows.extend((0..batch.num_rows()).map(|row| (seqs.value(row), ids.value(row).to_owned())));
    }
    rows.sort_unstable();
    Ok(rows.into_iter().map(|(_, id)| id).collect())
}

fn timeline(found: &[RecordBatch]) -> Result<String, Failure> {
    let mut text =
        String::from("      at  source       type    name                              who\n");
    for batch in found {
        let at = batch
            .column(0)
            .as_primitive_opt::<Int64Type>()
            .ok_or_else(|| Failure::refused("`at` is not a number"))?;
        for row in 0..batch.num_rows() {
            let label = |column: usize| {
                let column = batch.column(column).as_string::<i32>();
                if column.is_null(row) {
                    ""
                } else {
                    column.value(row)
                }
            };
            let (ms, [source, kind, name, who]) = (at.value(row) / 1000, [1, 2, 3, 4].map(label));
            writeln!(text, "{ms:>5} ms  {source:<12} {kind:<7} {name:<33} {who}")
                .expect("invariant: a String takes every write");
        }
    }
    Ok(text)
}
