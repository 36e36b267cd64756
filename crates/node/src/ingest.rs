//! The path of an ingest request from its body to the log, for HTTP and gRPC.

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use http::HeaderMap;
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTracePartialSuccess, ExportTraceServiceResponse,
};
use uuid::Uuid;
use watershed_actors::now_us;
use watershed_actors::priority::{ORDINARY_BYTES_MAX, PRIORITY};
use watershed_actors::{Appended, Node, Permit};
use watershed_schema::TenantId;
use watershed_sources::otlp::{self, Signal};
use watershed_sources::redact::Redactions;
use watershed_sources::registry::{Endpoint, Source};
use watershed_sources::{
    Context, InvalidRequest, RecordLimits, Rejects, Transformed, Warning, Warnings, native,
};

use crate::rate::Rates;
use crate::refusal::Refusal;

const IDEMPOTENCY_KEY_BYTES_MAX: usize = 1024;

/// The format of a request body.
#[derive(Clone, Copy)]
pub(crate) enum Format {
    OtlpProtobuf(Signal),
    OtlpJson(Signal),
    Native,
    Source(&'static Source, &'static Endpoint),
}

impl Format {
    /// The `signal` label in metrics.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::OtlpProtobuf(signal) | Self::OtlpJson(signal) => signal.as_str(),
            Self::Native => "native",
            Self::Source(source, _) => source.name,
        }
    }

    fn decode(self, body: &[u8], context: &Context) -> Result<Transformed, InvalidRequest> {
        match self {
            Self::OtlpProtobuf(signal) => otlp::transform(signal, body, context),
            Self::OtlpJson(signal) => otlp::transform_json(signal, body, context),
            Self::Native => native::transform(body, context),
            Self::Source(_, endpoint) => endpoint.transform(body, context),
        }
    }
}

/// The headers, or gRPC metadata, that affect the events of a request.
#[derive(Clone)]
pub(crate) struct Sender {
    pub(crate) tenant: TenantId,
    idempotency_key: Option<Vec<u8>>,
}

impl Sender {
    pub(crate) fn of(headers: &HeaderMap) -> Result<Self, Refusal> {
        let invalid = |reason: &str| {
            Err(Refusal::Invalid(format!(
                "header idempotency-key: {reason}"
            )))
        };
        let mut keys = headers.get_all("idempotency-key").iter();
        let key = keys.next();
        if keys.any(|other| Some(other) != key) {
            return invalid("is repeated with different values; send it once");
        }
        // The IETF draft puts the key in quotes, and most clients do not.
        let key = match key.map_or(&[][..], http::HeaderValue::as_bytes) {
            [b'"', inner @ .., b'"'] => inner,
            bare => bare,
        };
        if key.len() > IDEMPOTENCY_KEY_BYTES_MAX {
            return invalid(&format!(
                "has {} bytes, limit {IDEMPOTENCY_KEY_BYTES_MAX}",
                key.len()
            ));
        }
        Ok(Self {
            tenant: crate::tenant::of(headers)?,
            idempotency_key: (!key.is_empty()).then(|| key.to_vec()),
        })
    }

    /// Gives each message of a stream its own idempotency key.
    pub(crate) fn for_message(&self, number: u64) -> Self {
        let mut sender = self.clone();
        if let Some(key) = &mut sender.idempotency_key {
            key.extend_from_slice(&number.to_be_bytes());
        }
        sender
    }
}

/// Decodes, redacts and appends requests.
#[derive(Clone)]
pub(crate) struct Intake {
    pub(crate) node: Node,
    pub(crate) redactions: Arc<Redactions>,
    pub(crate) record_limits: RecordLimits,
    pub(crate) rates: Rates,
    /// The setting `limits.request_size`.
    pub(crate) request_bytes_max: usize,
    pub(crate) memory: watershed_memory::MemoryBudget,
}

/// The result of a request that was served.
#[derive(Clone, Debug)]
pub(crate) struct Receipt {
    /// Events that are durable, including recognised retries.
    pub(crate) accepted: u64,
    /// The recognised retries.
    pub(crate) duplicates: u64,
    pub(crate) rejects: Rejects,
    pub(crate) warnings: Warnings,
}

impl Receipt {
    /// OTLP has no field for duplicates, and its clients report any `partial_success` as a problem.
    pub(crate) fn otlp_headers(&self) -> HeaderMap {
        let name = http::HeaderName::from_static("watershed-duplicates");
        let header = (self.duplicates > 0).then(|| (name, self.duplicates.into()));
        header.into_iter().collect()
    }

    /// The responses of the three signals are the same on the wire.
    pub(crate) fn to_otlp(&self) -> ExportTraceServiceResponse {
        let rejects = (self.rejects.count > 0).then(|| self.rejects.summary());
        let messages: Vec<_> = rejects
            .into_iter()
            .chain(self.warnings.messages())
            .collect();
        let partial_success = (!messages.is_empty()).then(|| ExportTracePartialSuccess {
            rejected_spans: i64::try_from(self.rejects.count).unwrap_or(i64::MAX),
            error_message: messages.join("; "),
        });
        ExportTraceServiceResponse { partial_success }
    }
}

impl Intake {
    /// Returns once all valid records of the request are durable.
    pub(crate) async fn ingest(
        &self,
        format: Format,
        body: Bytes,
        sender: Sender,
        permit: Permit,
    ) -> Result<Receipt, Refusal> {
        let is_ordinary = body.len() <= ORDINARY_BYTES_MAX;
        let result = self.store(format, body, sender, permit).await;
        if is_ordinary && let Ok(receipt) = &result {
            PRIORITY.record_write(receipt.accepted);
        }
        result.inspect_err(|refusal| refused(format.label(), refusal))
    }

    async fn store(
        &self,
        format: Format,
        body: Bytes,
        sender: Sender,
        permit: Permit,
    ) -> Result<Receipt, Refusal> {
        let (since, bytes, owner) = (Instant::now(), body.len(), sender.tenant);
        let context = Context {
            idempotency_key: sender.idempotency_key,
            limits: self.record_limits,
            ..Context::new(owner.clone(), now_us(), Uuid::now_v7().to_string())
        };
        let redactions = Arc::clone(&self.redactions);
        let decode = move || match format.decode(&body, &context) {
            Ok(mut decoded) => {
                if let Some(redaction) = redactions.for_tenant(&context.tenant) {
                    decoded = redaction.apply(decoded);
                }
                let batches = decoded.batch.into_iter().chain(decoded.overflow).collect();
                (Ok((decoded.rejects, decoded.warnings)), batches)
            }
            Err(error) => (Err(error), Vec::new()),
        };
        // Charged while decoding, because the events are stored even if the client disconnects.
        let accounts = [Some((self.rates.clone(), owner)), crate::auth::quota()];
        let decode = move || {
            let (output, batches): (_, Vec<watershed_schema::EventBatch>) = decode();
            let events = batches
                .iter()
                .map(|batch| u64::from(batch.header().rows))
                .sum();
            for (rates, account) in accounts.into_iter().flatten() {
                rates.spent(&account, events, bytes);
            }
            (output, batches)
        };
        let stopping = || Refusal::Unavailable("the node is shutting down".to_owned());
        let ingested = self
            .node
            .ingest(decode, permit)
            .await
            .ok_or_else(stopping)?;
        let events = ingested.appended.events + ingested.appended.duplicates;
        let (rejects, warnings) = ingested
            .output
            .map_err(|error| Refusal::Invalid(error.to_string()))?;
        match ingested.error {
            Some(error) if events == 0 => Err(error.into()),
            // 429 would promise that nothing was written.
            Some(error) => Err(Refusal::Unavailable(format!(
                "{error}, after {events} events were stored; send the request again"
            ))),
            None if events == 0 && rejects.count > 0 => Err(Refusal::Invalid(format!(
                "no record was taken: {}",
                rejects.summary()
            ))),
            None => {
                let receipt = Receipt {
                    accepted: events,
                    duplicates: ingested.appended.duplicates,
                    rejects,
                    warnings,
                };
                record_metrics(format.label(), ingested.appended, &receipt, since);
                Ok(receipt)
            }
        }
    }
}

fn record_metrics(signal: &'static str, appended: Appended, receipt: &Receipt, since: Instant) {
    metrics::counter!("watershed_events_accepted_total", "signal" => signal)
        .increment(appended.events);
    metrics::counter!("watershed_events_duplicate_total", "signal" => signal)
        .increment(appended.duplicates);
    metrics::counter!("watershed_events_rejected_total", "signal" => signal)
        .increment(receipt.rejects.count);
    metrics::counter!("watershed_attributes_dropped_total", "signal" => signal)
        .increment(receipt.warnings.count(Warning::DroppedAttribute));
    for kind in receipt.warnings.kinds() {
        metrics::counter!("watershed_ingest_warnings_total", "signal" => signal, "kind" => kind.as_str()).increment(receipt.warnings.count(kind));
    }
    metrics::histogram!("watershed_ack_seconds", "signal" => signal).record(since.elapsed());
}

pub(crate) fn refused(signal: &'static str, refusal: &Refusal) {
    metrics::counter!("watershed_requests_refused_total", "signal" => signal, "reason" => refusal.as_str()).increment(1);
}
