//! The path of an ingest request from its body to the log.

mod counters;
mod format;
mod job;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use uuid::Uuid;
use watershed_access::{Access, Caller, Rate, Rates, Refusal};
use watershed_actors::priority::{ORDINARY_BYTES_MAX, PRIORITY};
use watershed_actors::{Appended, IngestError, Ingested, Permit, Sender, now_us};
use watershed_memory::request::Scope;
use watershed_memory::{BRIEF_WAIT, Purpose};
use watershed_schema::Placeholders;
use watershed_sources::{Context, KnownSeries, Origin, Rejects, Warnings, Written};
use watershed_supervision::boxed;

use crate::enforcement::Policies;
use crate::reserved::Reserved;
use crate::{Service, Settings};
use counters::Counters;
pub use format::Format;
use job::{DECODING, Decoded, Job, Stopped, Writer};

/// The settings of ingest that need a restart.
pub struct IntakeLimits {
    /// The debts of tenants. Their limits come from their policies.
    pub rates: Rates,
    /// The setting `limits.request_size`.
    pub request_bytes_max: usize,
    pub placeholders: Placeholders,
    pub known_series: Arc<KnownSeries>,
}

/// The result of a request that was served.
#[derive(Clone, Debug)]
pub struct Receipt {
    /// Events that are durable, including recognised retries, and those that a policy has dropped.
    pub accepted: u64,
    /// The recognised retries.
    pub duplicates: u64,
    /// Those that a policy has dropped.
    pub dropped: u64,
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
    #[boxed]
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
            ..Origin::default()
        }
    }

    /// Like [`Service::ingest`], for a request that may come from a visitor.
    #[boxed]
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
            reads_trace_states: node.samples_by_trace_state(),
            rates,
            quota_warning,
        })
    }

    /// Waits briefly for a place in the write queue and for the memory to decode a request.
    async fn permit(&self, sender: &Sender, job: &Job) -> Result<(Permit, Scope), Refusal> {
        let (queue, bytes) = (self.parts.node.budget(), job.body.len());
        // The largest requests neither need an empty queue nor lock small ones out. Nor do those that will wait.
        let is_slow = bytes > ORDINARY_BYTES_MAX || self.parts.node.is_backlogged(sender);
        let spare_bytes = if is_slow { queue.max() / 16 } else { 0 };
        let permit = queue
            .admit_within(bytes.min(queue.max() / 4 * 3), spare_bytes, BRIEF_WAIT)
            .await?;
        let memory = self
            .memory()
            .reserve(Purpose::Ingest, job.format.decoded_bytes(bytes))
            .await?;
        watershed_supervision::hold("admission::hold").await;
        let scope = Scope::of_ingest(self.memory(), bytes, memory.bytes());
        Ok((permit.with_memory(memory), scope))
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
        let mut writer = self.writer(caller, &settings)?;
        if self
            .quotas
            .prepare(&self.usage_sources, &writer.tenant)
            .await
        {
            writer = self.writer(caller, &settings)?;
        }
        writer.policies.prepare(&self.parts.engine).await?;
        let since = Instant::now();
        let context = Context {
            idempotency_key,
            numbers_ids: self.parts.node.accepts_numbered_ids(),
            has_series: self.parts.node.accepts_series(),
            has_targets: self.parts.node.accepts_targets(),
            reads_access_logs: self.parts.node.accepts_access_logs(),
            keeps_variables: settings.keeps_variables,
            limits: settings.records,
            origin,
            placeholders: self.parts.intake.placeholders.clone(),
            known_series: Some(Arc::clone(&self.parts.intake.known_series)),
            ..Context::new(writer.tenant.clone(), now_us(), Uuid::now_v7().to_string())
        };
        let sender = Sender {
            tenant: writer.tenant.clone(),
            is_public: caller.is_public(),
        };
        let job = Arc::new(Job {
            reserved: Reserved::of(caller),
            of_key: caller.quota(),
            format,
            body,
            context,
            settings,
            writer,
        });
        let (mut all, mut dropped, mut decoded) = (Appended::default(), 0, None::<Decoded>);
        let counters = || Counters::of(format.label());
        let decoded = loop {
            let first_batch = decoded.as_ref().and_then(|parts| parts.next_batch);
            let stored = self.store_part(&sender, &job, first_batch.unwrap_or(0), &mut all);
            let (is_new, part) =
                stored
                    .await
                    .map_err(|refusal| match all.events + all.duplicates {
                        0 => refusal,
                        _ if matches!(
                            refusal,
                            Refusal::Invalid(_) | Refusal::TooLarge(_) | Refusal::Internal(_)
                        ) =>
                        {
                            refusal
                        }
                        // 429 would promise that nothing was written.
                        events => Refusal::Unavailable(format!(
                            "{refusal}, after {events} events were stored; send the request again"
                        )),
                    })?;
            let counts = part
                .received
                .iter()
                .map(|(_, counts)| counts.dropped.events);
            let of_part: u64 = counts.sum();
            dropped += of_part;
            if is_new {
                self.parts.node.count_received(&part.received);
                counters().dropped.increment(of_part);
            }
            match &mut decoded {
                Some(parts) => parts.append(part),
                None => decoded = Some(part),
            }
            if let Some(whole) = decoded.take_if(|parts| parts.next_batch.is_none()) {
                break whole;
            }
        };
        let accepted = all.events + all.duplicates + dropped;
        if accepted == 0 && decoded.rejects.count > 0 {
            let summary = decoded.rejects.summary();
            return Err(Refusal::Invalid(format!("no record was taken: {summary}")));
        }
        let duplicates = all.duplicates;
        counters().record(all, &decoded, since);
        Ok(Receipt {
            accepted,
            duplicates,
            dropped,
            rejects: decoded.rejects,
            warnings: decoded.warnings,
            written: decoded.written,
        })
    }

    /// Stores as many batches of a request as fit into its memory, and adds them to `all`, also if
    /// some of them fail. Returns `false` with a part that is a retry.
    async fn store_part(
        &self,
        sender: &Sender,
        job: &Arc<Job>,
        first_batch: usize,
        all: &mut Appended,
    ) -> Result<(bool, Decoded), Refusal> {
        let mut maps = self.maps_of(&sender.tenant);
        let (mut is_brief, mut key) = (job.is_brief(), None);
        // A request is decoded again if it needs source maps or a new key of digests, which is seldom.
        loop {
            let (permit, scope) = self.permit(sender, job).await?;
            let (own, in_memory) = (Arc::clone(job), maps.clone());
            let known = key.clone().or_else(|| self.digest_key());
            let decode = move || own.run(in_memory.as_ref(), known.as_ref(), is_brief, first_batch);
            let node = &self.parts.node;
            let ingested = node
                .ingest(sender.clone(), scope, is_brief, decode, permit)
                .await;
            let Ingested {
                output,
                appended,
                error,
            } = ingested.map_err(|error| match error {
                IngestError::Stopping => Refusal::unavailable(error),
                // Senders do not repeat such a request.
                IngestError::Panicked => Refusal::Internal(error.to_string()),
                IngestError::Exceeded(limit) => job.exceeded(DECODING, limit),
            })?;
            match (output, &mut maps) {
                (Ok(decoded), _) => {
                    all.events += appended.events;
                    all.duplicates += appended.duplicates;
                    return match error {
                        None => Ok((appended.events > 0 || appended.duplicates == 0, decoded)),
                        Some(error) if all.events + all.duplicates == 0 => Err(error.into()),
                        Some(error) => Err(Refusal::Unavailable(error.to_string())),
                    };
                }
                (Err(Stopped::Refused(refusal)), _) => return Err(refusal),
                (Err(Stopped::Needs(wanted)), Some(maps)) => Box::pin(maps.load(wanted)).await,
                (Err(Stopped::Needs(_)), None) => {}
                (Err(Stopped::NeedsKey), _) => {
                    key = Some(Box::pin(self.create_digest_key()).await?);
                }
            }
            is_brief = false;
        }
    }
}
