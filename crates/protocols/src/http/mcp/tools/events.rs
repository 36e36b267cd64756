//! The tools that return rows: `sql`, `search` and `session`.

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;
use watershed_schema::sql::literal;
use watershed_service::{Param, Population};

use super::{JOIN_REMEDY, Outcome, Tool};
use crate::http::mcp::arguments::{
    self, COLUMNS, Page, ROWS_MAX, Range, TextBytes, condition, count, number,
};
use crate::http::mcp::call::Call;
use crate::http::mcp::report::Report;
use crate::http::mcp::rows::{Rows, explain_empty, explain_search, select, statement};

/// Runs one read-only SQL statement (Apache DataFusion, close to PostgreSQL) over the table `events`.
/// Always bound `timestamp`, and prefer aggregates to many rows. NULL values are left out.
#[derive(Deserialize, JsonSchema)]
pub(super) struct Sql {
    /// For example: SELECT service_name, count(*) FROM events WHERE timestamp > now() - INTERVAL '1 hour' GROUP BY 1
    sql: String,
    /// Values for $1, $2, …: texts, numbers, booleans or null.
    #[serde(default)]
    #[schemars(extend("items" = { "anyOf": [{ "type": "string" }, { "type": "number" }, { "type": "boolean" }, { "type": "null" }] }))]
    params: Vec<Value>,
    /// The most rows to return.
    #[serde(default = "number::<50>")]
    #[schemars(range(min = 1, max = ROWS_MAX))]
    limit: usize,
    #[serde(default)]
    text_bytes: TextBytes,
}

impl Tool for Sql {
    async fn run(self, call: &Call) -> Outcome {
        let rows = Rows {
            text_bytes: self.text_bytes.get()?,
            ..Rows::up_to(count("limit", self.limit, ROWS_MAX)?)
        };
        // The console has no parameters.
        let link = (self.params.is_empty()).then(|| call.link("sql", &[("sql", &self.sql)]));
        let (mut report, mut statement) =
            (Report::new(link.unwrap_or_default()), statement(self.sql));
        let params = Vec::from_iter(self.params.iter().map(Value::to_string));
        statement.params = crate::sql::params(params.iter().map(String::as_str))?;
        let is_cut = rows.fill(&mut report, call, statement).await?.is_some();
        let count = report.rows();
        report.note(if is_cut {
            format!(
                "Cut after {count} rows. Aggregate, select fewer columns, or continue with ORDER BY and OFFSET {count}."
            )
        } else {
            format!("Rows: {count}")
        });
        if count == 0 {
            explain_empty(&mut report, call, Population::EVENTS).await;
        }
        Ok(report)
    }
}

/// Finds the newest events of any type (spans, logs, page views, database changes) that match a search.
/// The default range is the last hour.
#[derive(Deserialize, JsonSchema)]
pub(super) struct Search {
    /// Words and field:value terms, such as: service:cart level:>=warn duration_ms:>1s "timed out". Empty matches all.
    /// For an id, word:ID is much faster.
    #[serde(default)]
    query: String,
    #[serde(flatten)]
    range: Range,
    /// Columns instead of the usual ones, such as attributes or error_stack; ["*"] for all.
    #[serde(default)]
    columns: Vec<String>,
    /// The most events to return.
    #[serde(default = "number::<20>")]
    #[schemars(range(min = 1, max = ROWS_MAX))]
    limit: usize,
    /// Continues a result that was cut, with the value that it names.
    #[serde(default)]
    after: String,
    #[serde(default)]
    text_bytes: TextBytes,
}

impl Tool for Search {
    async fn run(self, call: &Call) -> Outcome {
        let times = self.range.or_hours(1)?;
        let rows = Rows {
            limit: count("limit", self.limit, ROWS_MAX)?,
            text_bytes: self.text_bytes.get()?,
            has_cursor: true,
        };
        let columns = arguments::columns(&self.columns, COLUMNS)?;
        let mut report = Report::new(call.link("explore", &times.and(&[("q", &self.query)])));
        let search = watershed_schema::Search {
            text: self.query.clone(),
            from: Some(times.from.clone()),
            to: Some(times.to.clone()),
            columns: Vec::from_iter(columns.iter().map(|column| column.name().to_owned())),
            limit: u32::try_from(rows.limit + 1).ok(),
            after: Some(self.after).filter(|after| !after.is_empty()),
        };
        let sql = search
            .to_sql()
            .map_err(watershed_service::Refusal::Invalid)?;
        match rows.fill(&mut report, call, statement(sql)).await? {
            Some(cursor) => report.note(format!(
                "Cut: older events match too. For them, repeat the call with after: {cursor}"
            )),
            None if report.rows() == 0 => {
                report.note(times.nothing());
                explain_search(&mut report, call, &times, "", &self.query).await;
                explain_empty(&mut report, call, Population::EVENTS).await;
            }
            None => {}
        }
        Ok(report)
    }
}

/// Lists what happened in one session of a visitor, oldest first: pages, tracked events, requests and errors, without
/// the replay's recording. For the backend's part of a request, pass its trace_id to `trace`.
#[derive(Deserialize, JsonSchema)]
pub(super) struct Session {
    /// The session_id of an event.
    session_id: String,
    /// A search that the events must match, such as: event_type:(page OR track)
    #[serde(default)]
    query: String,
    /// Columns instead of the usual ones, such as properties; ["*"] for all.
    #[serde(default)]
    columns: Vec<String>,
    #[serde(flatten)]
    page: Page<50>,
}

impl Tool for Session {
    async fn run(self, call: &Call) -> Outcome {
        let (offset, limit) = self.page.get()?;
        let columns = arguments::columns(&self.columns, COLUMNS.trim_end_matches(" session_id"))?;
        let columns = Vec::from_iter(
            columns
                .iter()
                .map(|column| format!("\"{}\"", column.name())),
        );
        let mut report = Report::new(call.link("session", &[("id", &self.session_id)]));
        let mut statement = statement(format!(
            "SELECT {} FROM events WHERE session_id = $1 AND event_type <> 'replay' AND {} \
             ORDER BY {} LIMIT {} OFFSET {offset}",
            columns.join(", "),
            condition(&self.query),
            watershed_schema::Search::order("ASC"),
            limit + 1
        ));
        let span = format!(
            "SELECT 1 AS n FROM events WHERE session_id = {} AND event_type = 'trace' LIMIT 1",
            literal(&self.session_id)
        );
        statement.params = vec![Param::Text(self.session_id)];
        let rest = Rows::up_to(limit)
            .fill(&mut report, call, statement)
            .await?;
        let next = offset + report.rows();
        if rest.is_some() {
            report.note(format!(
                "Cut: later events follow. For them, repeat the call with offset: {next}"
            ));
        } else if report.rows() == 0 {
            report.note("Nothing matches. To find sessions, call search with session_id:*");
            explain_empty(&mut report, call, Population::EVENTS).await;
        }
        if select(call, span).await?.is_empty() {
            report.note(format!(
                "No span has this session_id, so the requests and errors of the backend are unknown. {JOIN_REMEDY}"
            ));
        }
        Ok(report)
    }
}
