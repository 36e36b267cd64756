//! The path of an ingest request from its body to the log.

use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use uuid::Uuid;
use watershed_access::{Access, Caller, Rate, Rates, Refusal};
use watershed_actors::priority::{ORDINARY_BYTES_MAX, PRIORITY};
use watershed_actors::{Appended, IngestError, Permit, now_us};
use watershed_memory::{BRIEF_WAIT, Purpose};
use watershed_schema::limits::BATCH_BYTES_MAX;
use watershed_schema::{EventBatch, Placeholders, TenantId};
use watershed_sources::otlp::{self, Signal};
use watershed_sources::registry::{Endpoint, Protocol, Source};
use watershed_sources::{
    Context, InvalidRequest, Origin, Rejects, Transformed, Warning, Warnings, Written, native,
};
use watershed_usage::{Day, Tally};

use crate::enforcement::Policies;
use crate::reserved::Reserved;
use crate::{Service, Settings};

/// Memory for the rows and the log entry of a request, as a multiple of its plain size.
const DECODED_FACTOR: usize = 3;
/// The same for remote write, where each sample repeats the labels of its series.
const SAMPLES_FACTOR: usize = 16;

/// The format of a request body.
#[derive(Clone, Copy)]
pub enum Format {
    OtlpProtobuf(Signal),
    OtlpJson(Signal),
    Native,
    Source(&'static Source, &'static Endpoint),
}

impl Format {
    /// The `signal` label in metrics.
    fn label(self) -> &'static str {
        match self {
            Self::OtlpProtobuf(signal) | Self::OtlpJson(signal) => signal.as_str(),
            Self::Native => "native",
            Self::Source(source, _) => source.name,
        }
    }

    /// Counts a refused request in the metrics. The service counts those that it refuses itself.
    pub fn count_refusal(self, refusal: &Refusal) {
        metrics::counter!("watershed_requests_refused_total", "signal" => self.label(), "reason" => refusal.as_str()).increment(1);
    }

    /// The memory for the rows and the log entry of a request of this size.
    fn decoded_bytes(self, bytes: usize) -> usize {
        let usual = bytes * DECODED_FACTOR;
        match self {
            Self::Source(source, _) if source.protocol == Protocol::RemoteWrite => {
                (bytes * SAMPLES_FACTOR).min(BATCH_BYTES_MAX).max(usual)
            }
            _ => usual,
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

/// The settings of ingest that need a restart.
pub struct IntakeLimits {
    /// The debts of tenants. Their limits come from their policies.
    pub rates: Rates,
    /// The setting `limits.request_size`.
    pub request_bytes_max: usize,
    pub placeholders: Placeholders,
}

/// A tenant that is within its limits.
struct Writer {
    tenant: TenantId,
    policies: Policies,
    rates: Rates,
    quota_warning: Option<String>,
}

/// The result of decoding, besides the batches.
struct Decoded {
    rejects: Rejects,
    warnings: Warnings,
    written: Written,
    received: Tally,
}

/// The result of a request that was served.
#[derive(Clone, Debug)]
pub struct Receipt {
    /// Events that are durable, including recognised retries, and those that a policy has dropped.
    pub accepted: u64,
    /// The recognised retries.
    pub duplicates: u64,
    pub rejects: Rejects,
    pub warnings: Warnings,
    pub written: Written,
}

impl Service {
    /// The checks of an ingest request that do not need its body. Returns the limit of its size.
    pub fn admit(&self, caller: &Caller, format: Format) -> Result<usize, Refusal> {
        let checked = if self.parts.drain.is_cancelled() {
            Err(Refusal::Unavailable("the node is draining".to_owned()))
        } else {
            self.writer(caller, &self.settings()).map(drop)
        };
        checked.inspect_err(|refusal| format.count_refusal(refusal))?;
        Ok(self.parts.intake.request_bytes_max)
    }

    /// Decodes, redacts and appends a request after [`Service::admit`]. Returns once all its valid
    /// records are durable.
    pub async fn ingest(
        &self,
        caller: &Caller,
        format: Format,
        body: Bytes,
        idempotency_key: Option<Vec<u8>>,
    ) -> Result<Receipt, Refusal> {
        let origin = self.origin(None, |_| None);
        self.ingest_from(origin, caller, format, body, idempotency_key)
            .await
    }

    /// The client of an HTTP request, from the address of its connection and its headers.
    pub fn origin<'a>(
        &self,
        peer: Option<IpAddr>,
        header: impl Fn(&str) -> Option<&'a str>,
    ) -> Origin {
        let visitors = &self.settings().visitors;
        let forwarded = visitors.address_header.as_deref().and_then(&header);
        Origin {
            user_agent: header("user-agent").map(str::to_owned),
            country: visitors
                .country_header
                .as_deref()
                .and_then(&header)
                .map(str::to_owned),
            address: forwarded.map_or(peer, Origin::first_address),
            countries: visitors.countries.clone(),
        }
    }

    /// Like [`Service::ingest`], for a request that may come from a visitor.
    pub async fn ingest_from(
        &self,
        origin: Origin,
        caller: &Caller,
        format: Format,
        body: Bytes,
        idempotency_key: Option<Vec<u8>>,
    ) -> Result<Receipt, Refusal> {
        let is_ordinary = body.len() <= ORDINARY_BYTES_MAX;
        let result = self
            .store(origin, caller, format, body, idempotency_key)
            .await;
        if is_ordinary && let Ok(receipt) = &result {
            PRIORITY.record_write(receipt.accepted);
        }
        result.inspect_err(|refusal| format.count_refusal(refusal))
    }

    /// The tenant that the caller writes to, while both are within their limits.
    fn writer(&self, caller: &Caller, settings: &Settings) -> Result<Writer, Refusal> {
        let (tenant, node) = (caller.tenant_for(Access::Ingest)?, &self.parts.node);
        caller.check_quota()?;
        // The transitions of an alert about a quota must be stored.
        let policies = match caller.is_internal() {
            true => Policies::default(),
            false => self.policies.of(&node.cluster(), &tenant)?,
        };
        let limits = policies.limits(&tenant, &settings.bounds);
        let [events, bytes] = [limits.events_per_second, limits.bytes_per_second]
            .map(|limit| limit.unwrap_or_default().0);
        let rates = self.parts.intake.rates.at(Rate { events, bytes });
        rates.check(&tenant)?;
        let quota_warning = self.quotas.check(node, &tenant, &limits)?;
        Ok(Writer {
            tenant,
            policies,
            rates,
            quota_warning,
        })
    }

    /// Waits briefly for a place in the write queue and for the memory to decode a request.
    async fn permit(&self, format: Format, bytes: usize) -> Result<Permit, Refusal> {
        let queue = self.parts.node.budget();
        // The largest requests neither need an empty queue nor lock small ones out.
        let permit = queue
            .admit_within(bytes.min(queue.max() / 4 * 3), BRIEF_WAIT)
            .await?;
        let memory = self
            .memory()
            .reserve(Purpose::Ingest, format.decoded_bytes(bytes))
            .await?;
        while hold_file().is_some_and(|file| Path::new(&file).exists()) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Ok(permit.with_memory(memory))
    }

    async fn store(
        &self,
        origin: Origin,
        caller: &Caller,
        format: Format,
        body: Bytes,
        idempotency_key: Option<Vec<u8>>,
    ) -> Result<Receipt, Refusal> {
        // Concurrent uploads have all passed the first check of the limits.
        let settings = self.settings();
        let writer = self.writer(caller, &settings)?;
        writer.policies.prepare(&self.parts.engine).await?;
        let permit = self.permit(format, body.len()).await?;
        let since = Instant::now();
        let context = Context {
            idempotency_key,
            numbers_ids: self.parts.node.accepts_numbered_ids(),
            has_series: self.parts.node.accepts_series(),
            has_targets: self.parts.node.accepts_targets(),
            limits: settings.records,
            origin,
            placeholders: self.parts.intake.placeholders.clone(),
            ..Context::new(writer.tenant.clone(), now_us(), Uuid::now_v7().to_string())
        };
        let (reserved, of_key) = (Reserved::of(caller), caller.quota());
        let decode = move || {
            let decoded = format.decode(&body, &context).map(|mut decoded| {
                if let Some(redaction) = settings.redactions.for_tenant(&context.tenant) {
                    decoded = redaction.apply(decoded);
                }
                reserved.apply(decoded)
            });
            // Charged while decoding, because the events are stored even if the client disconnects.
            let batches = decoded
                .iter()
                .flat_map(|one| one.batch.iter().chain(&one.overflow));
            let events = batches.map(|batch| batch.len() as u64).sum();
            for (rates, account) in of_key
                .into_iter()
                .chain([(writer.rates.clone(), context.tenant)])
            {
                rates.spent(&account, events, body.len());
            }
            let decoded = decoded.map_err(|error| Refusal::Invalid(error.to_string()));
            match decoded.and_then(|decoded| writer.obey(decoded)) {
                Ok((decoded, batches)) => (Ok(decoded), batches),
                Err(refusal) => (Err(refusal), Vec::new()),
            }
        };
        let ingested = self.parts.node.ingest(decode, permit).await;
        let ingested = ingested.map_err(|error| match error {
            IngestError::Stopping => Refusal::unavailable(error),
            // Senders do not repeat such a request.
            IngestError::Panicked => Refusal::Internal(error.to_string()),
        })?;
        let (appended, decoded) = (ingested.appended, ingested.output?);
        let events = appended.events + appended.duplicates;
        let dropped: u64 = decoded
            .received
            .iter()
            .map(|(_, counts)| counts.dropped.events)
            .sum();
        match ingested.error {
            Some(error) if events == 0 => Err(error.into()),
            // 429 would promise that nothing was written.
            Some(error) => Err(Refusal::Unavailable(format!(
                "{error}, after {events} events were stored; send the request again"
            ))),
            None if events + dropped == 0 && decoded.rejects.count > 0 => Err(Refusal::Invalid(
                format!("no record was taken: {}", decoded.rejects.summary()),
            )),
            None => {
                if appended.events > 0 || appended.duplicates == 0 {
                    self.parts.node.meter().add(&decoded.received);
                    metrics::counter!("watershed_events_dropped_total", "signal" => format.label())
                        .increment(dropped);
                }
                let receipt = Receipt {
                    accepted: events + dropped,
                    duplicates: appended.duplicates,
                    rejects: decoded.rejects,
                    warnings: decoded.warnings,
                    written: decoded.written,
                };
                record_metrics(format.label(), appended, &receipt, since);
                Ok(receipt)
            }
        }
    }
}

impl Writer {
    /// Applies the tenant's rules, and returns the batches that are left.
    fn obey(self, decoded: Transformed) -> Result<(Decoded, Vec<EventBatch>), Refusal> {
        let (today, mut received, mut batches) = (Day::of(now_us()), Tally::default(), Vec::new());
        for batch in decoded.batch.into_iter().chain(decoded.overflow) {
            batches.extend(self.policies.apply(batch, today, &mut received)?);
        }
        let (rejects, mut warnings, written) = (decoded.rejects, decoded.warnings, decoded.written);
        if let Some(text) = self.quota_warning {
            warnings.add(Warning::NearQuota, 1, || text);
        }
        Ok((
            Decoded {
                rejects,
                warnings,
                written,
                received,
            },
            batches,
        ))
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

/// A fail point: admitted requests wait while this file exists.
fn hold_file() -> Option<String> {
    fail::fail_point!("admission::hold", |file| file);
    None
}
