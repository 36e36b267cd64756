//! `watershed usage`: events and bytes by tenant, type, service and day.

use std::cmp::Reverse;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringArray, UInt64Array};
use clap::Args;
use watershed_client::{Client, Error, UsageRequest, UsageResponse, UsageRow};

use crate::Target;
use crate::out::{self, Failure};
use crate::render::{Layout, Printer};
use crate::time::Time;

pub(crate) const EXAMPLES: &str = "Examples:
  watershed usage
  watershed usage --tenant acme --by type,service --since 7d
  watershed usage --by tenant,day --format csv
  watershed usage --tenant acme --largest";

#[derive(Args)]
pub(crate) struct Flags {
    /// Without --tenant, an admin of all tenants sees all of them.
    #[command(flatten)]
    target: Target,
    /// Some of tenant, day, type and service.
    #[arg(long, value_name = "FIELDS", default_value = "tenant,type")]
    by: String,
    /// From the day in UTC of this time on (7d, 2026-03-01). The default is 30 days.
    #[arg(long, visible_alias = "from", value_name = "TIME")]
    since: Option<Time>,
    /// Up to the day in UTC of this time.
    #[arg(long, value_name = "TIME")]
    to: Option<Time>,
    /// List the tenant's largest attributes, log patterns and metrics of the last 24 hours instead.
    #[arg(long, conflicts_with_all = ["by", "since", "to"])]
    largest: bool,
    #[command(flatten)]
    layout: Layout,
}

type Columns = Vec<(&'static str, ArrayRef)>;

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    let day = |time: Option<Time>| {
        let resolved = time
            .map(Time::resolve)
            .transpose()
            .map_err(Failure::Usage)?;
        Ok::<_, Failure>(
            resolved
                .map(|time| time.date_naive().to_string())
                .unwrap_or_default(),
        )
    };
    let request = UsageRequest {
        from: day(flags.since)?,
        to: day(flags.to)?,
        by: flags.by,
        all_tenants: flags.target.tenant.is_none(),
    };
    let (client, is_for_people) = (flags.target.connect().await?, flags.layout.is_for_people());
    let (columns, warnings) = if flags.largest {
        (largest(&client, is_for_people).await?, Vec::new())
    } else {
        let UsageResponse { mut rows, warnings } = usage(&client, request.clone()).await?;
        rows.sort_by_key(|row| {
            (
                row.day.clone(),
                Reverse((row.stored_bytes, row.received_bytes)),
            )
        });
        (usage_columns(&rows, &request.by, is_for_people), warnings)
    };
    let mut printer = Printer::new(flags.layout);
    printer.batch(&RecordBatch::try_from_iter(columns).map_err(anyhow::Error::from)?)?;
    printer.end()?;
    warnings.iter().for_each(|warning| out::print_note(warning));
    match printer.rows {
        0 if flags.largest => {
            out::print_note("no attributes, log lines or metrics in the last 24 hours");
        }
        0 => out::print_note("no events in these days; for earlier ones, add --since"),
        _ => {}
    }
    Ok(())
}

/// A key that may not see all tenants gets its own.
async fn usage(client: &Client, request: UsageRequest) -> Result<UsageResponse, Error> {
    match client.usage(request.clone()).await {
        Err(Error::Status(status))
            if request.all_tenants && status.code() == tonic::Code::PermissionDenied =>
        {
            client
                .usage(UsageRequest {
                    all_tenants: false,
                    ..request
                })
                .await
        }
        response => response,
    }
}

fn numbers(
    name: &'static str,
    values: impl Iterator<Item = Option<u64>>,
    is_for_people: bool,
) -> (&'static str, ArrayRef) {
    if is_for_people && name.ends_with("bytes") {
        let sizes = values.map(|bytes| bytes.map(|bytes| bytesize::ByteSize(bytes).to_string()));
        return (name, Arc::new(StringArray::from_iter(sizes)));
    }
    (name, Arc::new(UInt64Array::from_iter(values)))
}

fn usage_columns(rows: &[UsageRow], by: &str, is_for_people: bool) -> Columns {
    let texts = |name, text: fn(&UsageRow) -> &String| {
        (
            name,
            Arc::new(StringArray::from_iter_values(rows.iter().map(text))) as ArrayRef,
        )
    };
    let mut columns = vec![
        texts("day", |row| &row.day),
        texts("tenant", |row| &row.tenant),
        texts("type", |row| &row.event_type),
        texts("service", |row| &row.service),
    ];
    columns.retain(|(name, _)| by.is_empty() || by.contains(name));
    let figure = |name, value: fn(&UsageRow) -> Option<u64>| {
        numbers(name, rows.iter().map(value), is_for_people)
    };
    columns.extend([
        figure("received_events", |row| Some(row.received_events)),
        figure("received_bytes", |row| Some(row.received_bytes)),
        figure("dropped_events", |row| Some(row.dropped_events)),
        figure("dropped_bytes", |row| Some(row.dropped_bytes)),
        figure("stored_events", |row| Some(row.stored_events)),
        figure("stored_bytes", |row| row.stored_bytes),
    ]);
    columns
}

async fn largest(client: &Client, is_for_people: bool) -> Result<Columns, Failure> {
    let found = client.largest().await?;
    if found.share < 1.0 {
        out::print_note("the figures are estimated from a sample");
    }
    let lists = [
        ("attribute", found.attributes),
        ("log pattern", found.patterns),
        ("metric", found.metrics),
    ];
    let rows = Vec::from_iter(
        lists
            .iter()
            .flat_map(|(kind, list)| list.iter().map(move |one| (*kind, one))),
    );
    let texts = |texts: Vec<&str>| Arc::new(StringArray::from(texts)) as ArrayRef;
    Ok(vec![
        ("kind", texts(rows.iter().map(|(kind, _)| *kind).collect())),
        (
            "name",
            texts(rows.iter().map(|(_, one)| one.name.as_str()).collect()),
        ),
        numbers(
            "events",
            rows.iter().map(|(_, one)| Some(one.events)),
            is_for_people,
        ),
        numbers(
            "bytes",
            rows.iter().map(|(_, one)| Some(one.bytes)),
            is_for_people,
        ),
        (
            "search",
            texts(rows.iter().map(|(_, one)| one.search.as_str()).collect()),
        ),
    ])
}
