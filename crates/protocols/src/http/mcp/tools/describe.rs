//! The tool `describe`.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use watershed_schema::sql::literal;
use watershed_schema::{COMPUTED, Column, Kind};
use watershed_service::sample::Counts;
use watershed_service::{Listing, Population, Refusal, function_names, names_sql};

use super::{Outcome, Tool, without};
use crate::http::api::FieldType;
use crate::http::mcp::arguments::{Page, Range, Times};
use crate::http::mcp::call::Call;
use crate::http::mcp::line::Line;
use crate::http::mcp::report::Report;
use crate::http::mcp::rows::{explain_empty, select};

const GUIDE: &str = include_str!("guide.txt");
/// The newest events of each type that are read, so that a frequent type hides no other.
const SAMPLE_EVENTS: usize = 300;
/// Libraries add many of these, so they come after the application's own if the result is cut.
const LATE_PATHS: [&str; 3] = ["attributes.", "context.", "data."];
const TYPES_MAX: usize = 20;
const SERVICES_MAX: usize = 10;
const NAMES_MAX: usize = 15;
const _: () = assert!(SERVICES_MAX <= NAMES_MAX);
/// The values of `grouping(service_name, event_name)`.
const OF_SERVICE: u8 = 1;
const OF_NAME: u8 = 2;
const OF_TYPE: u8 = 3;
const EXAMPLES_MAX: usize = 4;
const EXAMPLES_BYTES_MAX: usize = 60;

/// Start here. Shows which events, services and fields this tenant has, with their meaning and sample values, and explains
/// the search syntax and the SQL functions. The default range is the last day.
#[derive(Deserialize, JsonSchema)]
pub(super) struct Describe {
    /// overview: the data and the syntax. columns: all columns, also unused ones. functions: the names of all SQL functions. metrics: the names for PromQL.
    #[serde(default)]
    topic: Topic,
    /// For the overview: a search that the events must match, such as: service:cart event_type:trace
    #[serde(default)]
    query: String,
    #[serde(flatten)]
    range: Range,
    #[serde(flatten)]
    page: Page<200>,
}

#[derive(Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Topic {
    #[default]
    Overview,
    Columns,
    Functions,
    Metrics,
}

impl Tool for Describe {
    async fn run(self, call: &Call) -> Outcome {
        let (times, page) = (self.range.or_hours(24)?, self.page.get()?);
        if self.topic != Topic::Overview && !self.query.is_empty() {
            return Err(Refusal::Invalid(
                "query: applies only to the topic overview".to_owned(),
            ));
        }
        let mut report = Report::new(call.link("sql", &[("sql", "DESCRIBE events")]));
        match self.topic {
            Topic::Overview => return overview(call, &self.query, &times, page).await,
            Topic::Metrics => return metrics(call, &times, page).await,
            Topic::Functions => report.note(function_names().join(" ")),
            Topic::Columns => {
                let stored = Column::ALL.iter().map(|column| column.spec());
                let stored = stored.map(|spec| (spec.name, spec.kind, spec.doc));
                let all =
                    stored.chain(COMPUTED.iter().map(|spec| (spec.name, spec.kind, spec.doc)));
                report.list(Vec::from_iter(all), page, |(name, kind, meaning)| {
                    Line::of(&json!([name, FieldType::from(kind), meaning]))
                });
            }
        }
        Ok(report)
    }
}

async fn metrics(call: &Call, times: &Times, page: (usize, usize)) -> Outcome {
    let listing = Listing {
        selectors: Vec::new(),
        from_ms: times.from_ms,
        to_ms: times.to_ms,
    };
    let (service, caller) = (&call.service, &call.caller);
    let names = service
        .labels(
            caller,
            listing.clone(),
            Some(watershed_promql::NAME.to_owned()),
        )
        .await?;
    let described = service.metric_metadata(caller, listing).await?;
    let mut report = Report::new(call.link("metrics", &times.and(&[])));
    if names.get().is_empty() {
        report.note(times.nothing());
        explain_empty(&mut report, call, Population::METRICS).await;
    }
    report.list(names.get(), page, |name| {
        let metadata = described.get().get(name).and_then(BTreeSet::first);
        let (kind, help) = metadata.map(|known| (&known.kind, &known.help)).unzip();
        let help = help.filter(|help| !help.is_empty());
        Line::of(&without(
            json!({ "name": name, "type": kind, "help": help }),
            &[],
        ))
    });
    Ok(report)
}

/// The types of the events, each with its most frequent services and names.
async fn types(call: &Call, query: &str, times: &Times) -> Result<Vec<Value>, Refusal> {
    let sql = format!(
        "SELECT event_type, part, left(name, 100) AS name, events, newest FROM (
           SELECT *, row_number() OVER (PARTITION BY event_type, part ORDER BY events DESC, name) AS place,
             max(events) OVER (PARTITION BY event_type) AS total
           FROM (SELECT event_type, grouping(service_name, event_name) AS part, coalesce(service_name, event_name) AS name,
               sum(n) AS events, max(latest) AS newest
             FROM ({}) GROUP BY GROUPING SETS ((event_type), (event_type, service_name), (event_type, event_name)))
           WHERE name IS NOT NULL OR part = {OF_TYPE})
         WHERE place <= {NAMES_MAX} + 1 ORDER BY total DESC, event_type, place, part LIMIT {}",
        names_sql(&times.range(), query).map_err(|error| Refusal::Invalid(error.to_string()))?,
        TYPES_MAX * (2 * NAMES_MAX + 3)
    );
    let (rows, mut types) = (select(call, sql).await?, Vec::new());
    for kind in rows
        .iter()
        .filter(|row| row["part"] == OF_TYPE)
        .take(TYPES_MAX)
    {
        let names = |part: u8, limit: usize| {
            let own = rows
                .iter()
                .filter(|row| row["event_type"] == kind["event_type"] && row["part"] == part);
            let name = |(at, row): (usize, &Value)| {
                if at < limit {
                    row["name"].clone()
                } else {
                    json!("…")
                }
            };
            Value::from_iter(own.take(limit + 1).enumerate().map(name))
        };
        let mut line = without(kind.clone(), &["part"]);
        line["service_names"] = names(OF_SERVICE, SERVICES_MAX);
        line["event_names"] = names(OF_NAME, NAMES_MAX);
        types.push(line);
    }
    Ok(types)
}

async fn overview(call: &Call, query: &str, times: &Times, page: (usize, usize)) -> Outcome {
    let condition = times.condition(query);
    let (mut lines, mut selections) = (Vec::new(), Vec::new());
    for kind in types(call, query, times).await? {
        let name = literal(kind["event_type"].as_str().unwrap_or_default());
        let newest = format!(
            "{condition} AND event_type = {name} ORDER BY timestamp DESC, _shard DESC, _seq DESC LIMIT {SAMPLE_EVENTS}"
        );
        selections.push(newest);
        lines.push(without(kind, &[]));
    }
    let all = call.service.sample(&call.caller, &selections).await?;
    let mut report = Report::new(call.link("explore", &times.and(&[("q", query)])));
    if lines.is_empty() {
        report.note(times.nothing());
        explain_empty(&mut report, call, Population::EVENTS).await;
    } else {
        report.note(format!(
            "First come the types of events, with their most frequent services and names. Then come the fields that have \
             values in the newest {SAMPLE_EVENTS} events of each type: [column, type, meaning, examples] or [JSON path, examples]."
        ));
    }
    let stored = Column::ALL.iter().filter_map(|column| {
        let (spec, counts) = (column.spec(), all.fields.get(column.name())?);
        let examples = if spec.kind == Kind::Time {
            Vec::new()
        } else {
            examples(counts)
        };
        Some(json!([
            spec.name,
            FieldType::from(spec.kind),
            spec.doc,
            examples
        ]))
    });
    let mut paths = Vec::from_iter(all.fields.iter().filter(|(name, _)| name.contains('.')));
    paths.sort_by_key(|(name, _)| LATE_PATHS.iter().position(|start| name.starts_with(start)));
    let paths = (paths.iter()).map(|(name, counts)| json!([name, examples(counts)]));
    lines.extend(stored.chain(paths));
    report.list(&lines, page, |line: &Value| Line::of(line));
    if all.is_partial {
        report.note(super::PARTIAL);
    }
    if page.0 == 0 {
        report.note(GUIDE.trim_end());
    }
    Ok(report)
}

/// The most frequent values: one, and as many more as are short.
fn examples(counts: &Counts) -> Vec<&String> {
    let mut values = Vec::from_iter(counts);
    values.sort_by_key(|(_, count)| Reverse(**count));
    let (mut examples, mut bytes) = (Vec::new(), 0);
    for (value, _) in values.into_iter().take(EXAMPLES_MAX) {
        bytes += value.len();
        if bytes > EXAMPLES_BYTES_MAX && !examples.is_empty() {
            break;
        }
        examples.push(value);
    }
    examples
}
