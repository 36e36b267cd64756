//! The work of an ingest actor on one request: decoding, redaction, source maps, and the tenant's rules.

use std::sync::Arc;

use bytes::Bytes;
use watershed_access::{Rates, Refusal};
use watershed_actors::now_us;
use watershed_schema::{EventBatch, TenantId};
use watershed_sources::{Context, Rejects, Warning, Warnings, Written};
use watershed_usage::{Day, Tally};

use super::format::Format;
use crate::Settings;
use crate::enforcement::Policies;
use crate::reserved::Reserved;
use crate::source_maps::{Maps, Wanted};

/// A tenant that is within its limits.
pub(super) struct Writer {
    pub(super) tenant: TenantId,
    pub(super) policies: Policies,
    pub(super) rates: Rates,
    pub(super) quota_warning: Option<String>,
}

/// The result of decoding, besides the batches.
pub(super) struct Decoded {
    pub(super) rejects: Rejects,
    pub(super) warnings: Warnings,
    pub(super) written: Written,
    pub(super) received: Tally,
}

/// The reason why a request has no batches.
pub(super) enum Stopped {
    Refused(Refusal),
    /// It can be decoded again when these source maps are loaded.
    Needs(Wanted),
}

pub(super) struct Job {
    pub(super) format: Format,
    pub(super) body: Bytes,
    pub(super) context: Context,
    pub(super) settings: Arc<Settings>,
    pub(super) writer: Writer,
    pub(super) reserved: Reserved,
    /// The rate limit of the key.
    pub(super) of_key: Option<(Rates, TenantId)>,
}

impl Job {
    pub(super) fn run(&self, maps: Option<&Maps>) -> (Result<Decoded, Stopped>, Vec<EventBatch>) {
        match self.decode(maps) {
            Ok((decoded, batches)) => (Ok(decoded), batches),
            Err(stopped) => (Err(stopped), Vec::new()),
        }
    }

    fn decode(&self, maps: Option<&Maps>) -> Result<(Decoded, Vec<EventBatch>), Stopped> {
        let mut decoded = self
            .format
            .decode(&self.body, &self.context)
            .map_err(|error| {
                self.charge(0);
                Stopped::Refused(Refusal::Invalid(error.to_string()))
            })?;
        if let Some(redaction) = self.settings.redactions.for_tenant(&self.context.tenant) {
            decoded = redaction.apply(decoded);
        }
        let decoded = self.reserved.apply(decoded);
        let mut batches = Vec::from_iter(decoded.batch.into_iter().chain(decoded.overflow));
        if let Some(maps) = maps {
            let mut wanted = Wanted::default();
            batches = batches
                .into_iter()
                .map(|batch| maps.apply(batch, &mut wanted))
                .collect();
            if !wanted.is_empty() {
                return Err(Stopped::Needs(wanted));
            }
        }
        self.charge(batches.iter().map(|batch| batch.len() as u64).sum());
        let (today, mut received, mut kept) = (Day::of(now_us()), Tally::default(), Vec::new());
        for batch in batches {
            kept.extend(
                self.writer
                    .policies
                    .apply(batch, today, &mut received)
                    .map_err(Stopped::Refused)?,
            );
        }
        let (rejects, mut warnings, written) = (decoded.rejects, decoded.warnings, decoded.written);
        if let Some(text) = &self.writer.quota_warning {
            warnings.add(Warning::NearQuota, 1, || text.clone());
        }
        Ok((
            Decoded {
                rejects,
                warnings,
                written,
                received,
            },
            kept,
        ))
    }

    /// Rates are charged here, because the events are stored even if the client disconnects.
    fn charge(&self, events: u64) {
        self.writer
            .rates
            .spent(&self.writer.tenant, events, self.body.len());
        if let Some((rates, account)) = &self.of_key {
            rates.spent(account, events, self.body.len());
        }
    }
}
