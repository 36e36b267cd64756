//! The checkpoints of change capture, and the key of the digests that replace secret keys of rows.
//!
//! A checkpoint is seconds old, and a request may be stored in part. So the stored events decide
//! where a slot resumes, and the checkpoint bounds the search for them.

use serde::Deserialize;
use watershed_access::{Access, Caller, DigestKey, Refusal};
use watershed_actors::{ObjectError, ObjectKey, ObjectLog, now_us};
use watershed_reports::Reader;
use watershed_schema::sql::literal;
use watershed_schema::{DAY_US, TenantId};
use watershed_sources::cdc::checkpoint::{
    Checkpoint, Position, Progress, REQUEST_CHANGES_MAX, Resumption, Source,
};
use watershed_supervision::boxed;
use xxhash_rust::xxh3::xxh3_128;

use crate::Service;
use crate::enforcement::cluster_tenant;
use crate::failure::Failures;
use crate::objects::{refusal, to_json};

/// The checkpoints of a tenant. One that is older than `ABANDONED_MS` gives way to a new one.
const SLOTS_MAX: usize = 100;
const ABANDONED_MS: i64 = 30 * DAY_US / 1_000;
const NAME_BYTES_MAX: usize = 64;
const KEY_NAME: &str = "changes";

impl Service {
    /// The place at which a slot resumes. It reveals positions in the sender's log, and no value.
    #[boxed]
    pub async fn resumption(&self, caller: &Caller, source: Source) -> Result<Resumption, Refusal> {
        let (tenant, name) = (sender(caller)?, name_of(&source)?);
        let checkpoint = self.checkpoint(&tenant, &name).await?.1;
        let policies = self.policies.of(&self.parts.node.cluster(), &tenant)?;
        let hides = self.settings().redactions.hides_credentials(&tenant);
        let mut stored = Vec::new();
        if let Some(sql) = checkpoint.as_ref().map(later_changes) {
            self.check_lake(caller).await?;
            let reader = Reader::new((*self.engine).clone(), tenant);
            let rows = Box::pin(async move { reader.select::<StoredChange>(sql).await });
            let rows = self.scoped(Access::Query, rows).await?;
            let rows = rows.map_err(|error| Failures::of(caller).query(&error))?;
            stored.extend(rows.iter().filter_map(StoredChange::position));
        }
        Ok(Resumption {
            checkpoint,
            stored,
            keep_columns: hides.then(|| policies.keep_columns()),
        })
    }

    /// Stores the checkpoint of a slot, and sets its metrics.
    #[boxed]
    pub async fn put_checkpoint(&self, caller: &Caller, progress: Progress) -> Result<(), Refusal> {
        let (source, new) = (progress.source, progress.checkpoint);
        let (tenant, name) = (sender(caller)?, name_of(&source)?);
        check_length("stream", &new.stream)?;
        let (version, old) = self.checkpoint(&tenant, &name).await?;
        if version == 0 {
            Box::pin(self.make_space(&tenant)).await?;
        }
        // A request of a command that has ended may arrive after those of its successor.
        let is_late = |old: &Checkpoint| {
            old.stream == new.stream
                && (old.timeline, old.confirmed, old.stored)
                    > (new.timeline, new.confirmed, new.stored)
        };
        if !old.is_some_and(|old| old == new || is_late(&old)) {
            let key = ObjectKey::new(&tenant, ObjectLog::CHECKPOINT, &name).map_err(refusal)?;
            let objects = self.parts.node.objects();
            let put = objects.put(key, version, to_json(&new));
            put.await.map_err(|error| match error {
                ObjectError::Conflict(_) => Refusal::unavailable(error),
                other => refusal(other),
            })?;
        }
        let labels = [
            ("tenant", tenant.to_string()),
            ("cluster", source.cluster),
            ("database", source.database),
            ("slot", source.slot),
        ];
        metrics::gauge!("watershed_cdc_lag_bytes", &labels).set(progress.lag_bytes as f64);
        metrics::gauge!("watershed_cdc_retained_bytes", &labels)
            .set(progress.retained_bytes as f64);
        metrics::gauge!("watershed_cdc_report_time_seconds", &labels).set(now_us() as f64 / 1e6);
        Ok(())
    }

    /// A stored checkpoint, after its version.
    async fn checkpoint(
        &self,
        tenant: &TenantId,
        name: &str,
    ) -> Result<(u64, Option<Checkpoint>), Refusal> {
        let key = ObjectKey::new(tenant, ObjectLog::CHECKPOINT, name).map_err(refusal)?;
        match self.parts.node.objects().get(key).await {
            Ok(object) => Ok((object.version, serde_json::from_slice(&object.value).ok())),
            Err(ObjectError::NotFound { .. }) => Ok((0, None)),
            Err(error) => Err(refusal(error)),
        }
    }

    async fn make_space(&self, tenant: &TenantId) -> Result<(), Refusal> {
        let (objects, kind) = (self.parts.node.objects(), ObjectLog::CHECKPOINT);
        let all = objects.list(tenant, kind).await.map_err(refusal)?;
        match all.iter().min_by_key(|object| object.updated_at_ms) {
            Some(oldest) if all.len() >= SLOTS_MAX => {
                if now_us() / 1_000 - oldest.updated_at_ms < ABANDONED_MS {
                    return Err(Refusal::Precondition(format!(
                        "slot: the tenant has had {SLOTS_MAX} others within 30 days, which is the limit"
                    )));
                }
                let key = ObjectKey::new(tenant, kind, &oldest.name).map_err(refusal)?;
                objects.delete(key, oldest.version).await.map_err(refusal)
            }
            _ => Ok(()),
        }
    }

    /// The cluster's key of digests, if this node has it.
    pub(crate) fn digest_key(&self) -> Option<DigestKey> {
        let view = self.parts.node.cluster();
        let object = (view.objects).get(cluster_tenant(), ObjectLog::DIGEST_KEY, KEY_NAME)?;
        Some(DigestKey::new(&object.value))
    }

    /// The same, which the first call in a cluster creates.
    pub(crate) async fn create_digest_key(&self) -> Result<DigestKey, Refusal> {
        let (objects, kind) = (self.parts.node.objects(), ObjectLog::DIGEST_KEY);
        let key = ObjectKey::new(cluster_tenant(), kind, KEY_NAME).map_err(refusal)?;
        match objects.put(key, 0, DigestKey::secret()?.into()).await {
            Ok(_) | Err(ObjectError::Conflict(_)) => {}
            // The sender has made no mistake, and must not give its events up.
            Err(error) => return Err(Refusal::unavailable(error)),
        }
        let stored = objects.get(key).await.map_err(Refusal::unavailable)?;
        Ok(DigestKey::new(&stored.value))
    }
}

fn sender(caller: &Caller) -> Result<TenantId, Refusal> {
    let tenant = caller.tenant_for(Access::Ingest)?;
    if caller.is_public() {
        let reason = "a public key cannot use the checkpoints of change capture";
        return Err(Refusal::Forbidden(reason.to_owned()));
    }
    Ok(tenant)
}

fn check_length(field: &str, value: &str) -> Result<(), Refusal> {
    match value.len() {
        ..=NAME_BYTES_MAX => Ok(()),
        bytes => Err(Refusal::Invalid(format!(
            "{field}: has {bytes} bytes, limit {NAME_BYTES_MAX}"
        ))),
    }
}

fn name_of(source: &Source) -> Result<String, Refusal> {
    check_length("cluster", &source.cluster)?;
    check_length("database", &source.database)?;
    check_length("slot", &source.slot)?;
    Ok(format!("{:032x}", xxh3_128(&to_json(source))))
}

#[derive(Deserialize)]
struct StoredChange {
    db_version: i64,
    db_lsn: String,
    ordinal: Option<f64>,
}

impl StoredChange {
    fn position(&self) -> Option<Position> {
        Some(Position {
            commit: self.db_version.try_into().ok()?,
            lsn: u64::from_str_radix(&self.db_lsn.replace('/', ""), 16).ok()?,
            ordinal: self.ordinal.unwrap_or(0.0).to_string().parse().ok()?,
        })
    }
}

/// The time spares the files of earlier days. A day allows for steps of the server's clock.
fn later_changes(checkpoint: &Checkpoint) -> String {
    let Position { commit, lsn, .. } = checkpoint.stored;
    let commit = i64::try_from(commit).unwrap_or(i64::MAX);
    let since = checkpoint.time_us.map_or(String::new(), |us| {
        let us = us.clamp(0, now_us().max(0)) - DAY_US;
        format!("AND timestamp >= to_timestamp_micros({us})")
    });
    format!(
        "SELECT db_version, db_lsn, json_number(context, 'ordinal') AS ordinal FROM events
        WHERE event_type = 'cdc' {since} AND db_operation <> 'READ' AND db_lsn IS NOT NULL
          AND (db_version > {commit} OR db_version = {commit} AND db_lsn >= '{:08X}/{:08X}')
          AND json_get(context, 'stream') = {}
        ORDER BY 1 DESC, 2 DESC, 3 DESC NULLS LAST LIMIT {}",
        lsn >> 32,
        lsn & 0xffff_ffff,
        literal(&checkpoint.stream),
        REQUEST_CHANGES_MAX + 1
    )
}
