//! Prometheus's HTTP API under `/prometheus` (`docs/reference/metrics.md`). Remote write is a source.

mod parameters;
mod rules;

use std::io;

use axum::Router;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use http::StatusCode;
use serde::Serialize;
use serde_json::json;
use watershed_memory::{Exhausted, Purpose, Reservation, request};
use watershed_promql::{Query, Steps};
use watershed_series::json::{Prom, QueryResult};
use watershed_service::Refusal;

use super::{Authenticated, Context, answer, health};
use parameters::{Parameters, unescaped};

/// The release of Prometheus that clients should assume; Grafana chooses its requests by it.
const VERSION: &str = "3.5.0";
/// The entries of each list of `status/tsdb`.
const TOP_DEFAULT: usize = 10;
/// A response reserves memory in steps of this size.
const STEP_BYTES: usize = 64 << 10;

pub(super) fn routes() -> Router<Context> {
    Router::new()
        .route("/prometheus/api/v1/query", get(instant).post(instant))
        .route("/prometheus/api/v1/query_range", get(range).post(range))
        .route(
            "/prometheus/api/v1/query_exemplars",
            get(exemplars).post(exemplars),
        )
        .route("/prometheus/api/v1/format_query", get(format).post(format))
        .route("/prometheus/api/v1/series", get(series).post(series))
        .route("/prometheus/api/v1/labels", get(names).post(names))
        .route(
            "/prometheus/api/v1/label/{name}/values",
            get(values).post(values),
        )
        .route("/prometheus/api/v1/metadata", get(metadata))
        .route("/prometheus/api/v1/status/tsdb", get(cardinality))
        .route(
            "/prometheus/api/v1/status/buildinfo",
            get(async || plain(&build())),
        )
        .route("/prometheus/api/v1/rules", get(rules))
        .route("/prometheus/api/v1/alerts", get(alerts))
        .route("/prometheus/-/healthy", get(async || "ok\n"))
        .route("/prometheus/-/ready", get(health::ready))
}

/// A refusal in Prometheus's form.
struct Failure(Refusal);

type Outcome = Result<Response, Failure>;

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        Self(refusal)
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let (kind, status) = match self.0 {
            Refusal::Invalid(_) | Refusal::TooLarge(_) | Refusal::SlowBody(_) => ("bad_data", None),
            Refusal::Precondition(_) | Refusal::Excessive(_) => {
                ("execution", Some(StatusCode::UNPROCESSABLE_ENTITY))
            }
            Refusal::Deadline(_) => ("timeout", Some(StatusCode::SERVICE_UNAVAILABLE)),
            Refusal::Internal(_) => ("internal", None),
            _ => ("unavailable", None),
        };
        let body = json!({ "status": "error", "errorType": kind, "error": self.0.to_string() });
        let mut response = answer::refusal(&self.0, answer::JSON, body.to_string());
        *response.status_mut() = status.unwrap_or(response.status());
        response
    }
}

#[derive(Serialize)]
struct Success<'a, T> {
    status: &'static str,
    data: T,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    warnings: &'a [String],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    infos: &'a [String],
}

/// A body that counts against the memory budget while it grows.
struct Output {
    bytes: Vec<u8>,
    memory: Reservation,
    refused: Option<Exhausted>,
}

impl io::Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = self.bytes.len() + bytes.len();
        if length > self.memory.bytes() {
            self.refused = self.memory.try_resize(length + STEP_BYTES).err();
            if self.refused.is_some() {
                return Err(io::ErrorKind::OutOfMemory.into());
            }
        }
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Output {
    fn success(
        &mut self,
        data: impl Serialize,
        warnings: &[String],
        infos: &[String],
    ) -> serde_json::Result<()> {
        serde_json::to_writer(
            self,
            &Success {
                status: "success",
                data,
                warnings,
                infos,
            },
        )
    }

    /// The first `limit` items, with a warning if there are more.
    fn list(
        &mut self,
        items: impl ExactSizeIterator<Item: Serialize>,
        limit: usize,
    ) -> serde_json::Result<()> {
        let warnings = Vec::from_iter(truncation(items.len(), limit));
        self.success(Vec::from_iter(items.take(limit)), &warnings, &[])
    }
}

fn truncation(count: usize, limit: usize) -> Option<String> {
    (count > limit).then(|| "results truncated due to limit".to_owned())
}

/// Encodes a response within the budget.
fn respond(
    context: &Context,
    write: impl FnOnce(&mut Output) -> serde_json::Result<()>,
) -> Outcome {
    let mut output = Output {
        bytes: Vec::new(),
        memory: context.service.memory().empty(Purpose::Query),
        refused: None,
    };
    let body = match (request::compute(|| write(&mut output)), output.refused) {
        (Ok(()), _) => output.memory.attach(output.bytes),
        (_, Some(exhausted)) => return Err(Refusal::from(exhausted).into()),
        (Err(error), None) => return Err(Refusal::Internal(error.to_string()).into()),
    };
    Ok(answer::respond(StatusCode::OK, answer::JSON, body))
}

fn plain(data: &serde_json::Value) -> Response {
    answer::json(
        StatusCode::OK,
        &json!({ "status": "success", "data": data }),
    )
}

/// With `features`, Grafana would take the server for Mimir.
fn build() -> serde_json::Value {
    json!({ "version": VERSION, "revision": concat!("watershed-", env!("CARGO_PKG_VERSION")), "branch": "", "buildUser": "", "buildDate": "", "goVersion": "" })
}

async fn rules(
    State(context): State<Context>,
    caller: Authenticated,
    parameters: Parameters,
) -> Outcome {
    let (listed, kind) = (
        context.service.rules(&caller).await?,
        parameters.get("type").map(str::to_owned),
    );
    respond(&context, move |output| {
        output.success(rules::groups(&listed, kind.as_deref()), &[], &[])
    })
}

async fn alerts(State(context): State<Context>, caller: Authenticated) -> Outcome {
    let listed = context.service.rules(&caller).await?;
    respond(&context, move |output| {
        output.success(rules::alerts(&listed), &[], &[])
    })
}

async fn instant(
    State(context): State<Context>,
    caller: Authenticated,
    parameters: Parameters,
) -> Outcome {
    let steps = Steps::instant(parameters.time("time")?.unwrap_or_else(parameters::now_ms));
    evaluate(&context, &caller, &parameters, steps).await
}

async fn range(
    State(context): State<Context>,
    caller: Authenticated,
    parameters: Parameters,
) -> Outcome {
    evaluate(&context, &caller, &parameters, parameters.steps()?).await
}

async fn evaluate(
    context: &Context,
    caller: &Authenticated,
    parameters: &Parameters,
    steps: Steps,
) -> Outcome {
    let limit = parameters.limit()?;
    let mut answer = context
        .service
        .promql(caller, parameters.query(steps)?)
        .await?;
    if let watershed_promql::Value::Vector(all) | watershed_promql::Value::Matrix(all) =
        &mut answer.value.value
    {
        answer.value.warnings.extend(truncation(all.len(), limit));
        all.truncate(limit);
    }
    respond(context, move |output| {
        let answer = answer.get();
        output.success(
            QueryResult(&answer.value, steps.start_ms),
            &answer.warnings,
            &answer.infos,
        )
    })
}

async fn exemplars(
    State(context): State<Context>,
    caller: Authenticated,
    parameters: Parameters,
) -> Outcome {
    let (start_ms, end_ms) = parameters.range()?;
    let query = parameters.query(Steps {
        start_ms,
        end_ms,
        step_ms: 0,
    })?;
    let found = context.service.exemplars(&caller, query).await?;
    respond(&context, move |output| {
        output.success(Prom(found.get()), &[], &[])
    })
}

async fn format(State(context): State<Context>, parameters: Parameters) -> Outcome {
    let query = parameters.query(Steps::instant(0))?;
    let parse = || Query::parse(&query.text, query.steps, 1).map(|query| query.pretty());
    let pretty = context.service.compile(parse).await?;
    let pretty = pretty.map_err(|error| Refusal::Invalid(format!("query: {error}")))?;
    respond(&context, move |output| output.success(pretty, &[], &[]))
}

async fn series(
    State(context): State<Context>,
    caller: Authenticated,
    parameters: Parameters,
) -> Outcome {
    let (listing, limit) = (
        parameters.listing(&context.service).await?,
        parameters.limit()?,
    );
    if listing.selectors.is_empty() {
        return Err(
            Refusal::Invalid("match[]: at least one selector is required".to_owned()).into(),
        );
    }
    let found = context.service.series(&caller, listing).await?;
    respond(&context, move |output| {
        output.list(found.get().iter().map(Prom), limit)
    })
}

async fn names(
    State(context): State<Context>,
    caller: Authenticated,
    parameters: Parameters,
) -> Outcome {
    labels(&context, &caller, &parameters, None).await
}

async fn values(
    State(context): State<Context>,
    caller: Authenticated,
    Path(name): Path<String>,
    parameters: Parameters,
) -> Outcome {
    labels(&context, &caller, &parameters, Some(unescaped(name))).await
}

async fn labels(
    context: &Context,
    caller: &Authenticated,
    parameters: &Parameters,
    label: Option<String>,
) -> Outcome {
    let (listing, limit) = (
        parameters.listing(&context.service).await?,
        parameters.limit()?,
    );
    let found = context.service.labels(caller, listing, label).await?;
    respond(context, move |output| {
        output.list(found.get().iter(), limit)
    })
}

async fn metadata(
    State(context): State<Context>,
    caller: Authenticated,
    parameters: Parameters,
) -> Outcome {
    let (limit, each) = (parameters.limit()?, parameters.count("limit_per_metric")?);
    let only = parameters.get("metric").map(str::to_owned);
    let found = context
        .service
        .metric_metadata(&caller, parameters.listing(&context.service).await?)
        .await?;
    respond(&context, move |output| {
        let wanted = found
            .get()
            .iter()
            .filter(|(name, _)| only.as_ref().is_none_or(|only| only == *name));
        let wanted = wanted.take(limit).map(|(name, all)| {
            (
                name,
                Vec::from_iter(all.iter().take(each.unwrap_or(usize::MAX))),
            )
        });
        output.success(std::collections::BTreeMap::from_iter(wanted), &[], &[])
    })
}

async fn cardinality(
    State(context): State<Context>,
    caller: Authenticated,
    parameters: Parameters,
) -> Outcome {
    let (listing, limit) = (
        parameters.listing(&context.service).await?,
        parameters.count("limit")?.unwrap_or(TOP_DEFAULT),
    );
    let (from_ms, to_ms) = (listing.from_ms, listing.to_ms);
    let counted = context.service.cardinality(&caller, listing, limit).await?;
    respond(&context, move |output| {
        let counts = counted.get();
        let head = json!({ "numSeries": counts.series, "numLabelPairs": counts.pairs, "chunkCount": 0, "minTime": from_ms, "maxTime": to_ms });
        let data = json!({
            "headStats": head,
            "seriesCountByMetricName": counts.by_metric,
            "labelValueCountByLabelName": counts.by_label,
            "memoryInBytesByLabelName": counts.bytes_by_label,
            "seriesCountByLabelValuePair": counts.by_pair,
        });
        output.success(data, &[], &[])
    })
}
