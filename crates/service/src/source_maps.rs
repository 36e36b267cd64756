//! The uploads, the list and the deletion of a tenant's source maps (`docs/reference/source-maps.md`).

mod apply;
mod cache;
mod store;

use std::collections::BTreeMap;

use bytes::Bytes;
use watershed_access::{Access, Caller, Refusal};
use watershed_actors::now_us;
use watershed_lake::Pinned;
use watershed_memory::{Purpose, request};
use watershed_schema::TenantId;
use watershed_schema::proto::{
    DeleteSourceMapsRequest, DeleteSourceMapsResponse, ListSourceMapsResponse, StoredSourceMap,
    UploadSourceMapsRequest, UploadSourceMapsResponse,
};
use watershed_sourcemaps::{Bundle, Entry, Index, InvalidMap, MAPS_MAX};
use watershed_supervision::boxed;

use crate::Service;
use crate::failure::Failures;
pub(crate) use apply::{Maps, Wanted};
pub(crate) use cache::Cache;

/// The maps of one request, whose files are stored.
struct Upload<'a> {
    service: &'a Service,
    caller: &'a Caller,
    tenant: TenantId,
    table: Pinned,
    /// The stored files by the hash of their content.
    files: BTreeMap<String, String>,
    /// The tenant's bytes with these files.
    bytes: u64,
    entries: Vec<Entry>,
    without_code: usize,
}

fn invalid(error: InvalidMap) -> Refusal {
    Refusal::Invalid(error.to_string())
}

impl Upload<'_> {
    async fn add(&mut self, mut entry: Entry, content: Bytes) -> Result<(), Refusal> {
        entry.check().map_err(invalid)?;
        let within = |refusal| match refusal {
            Refusal::Invalid(reason) => {
                Refusal::Invalid(format!("the map of {}: {reason}", entry.script))
            }
            other => other,
        };
        let (map, memory) = cache::decode(self.service.memory(), content.clone())
            .await
            .map_err(within)?;
        self.without_code += usize::from(map.lacks_code());
        if entry.debug_id.is_empty() {
            entry.debug_id = map.debug_id().unwrap_or_default();
        }
        entry.hash = format!("{:032x}", xxhash_rust::xxh3::xxh3_128(&content));
        (entry.bytes, entry.uploaded_ms) = (content.len() as u64, now_us() / 1000);
        if !self.files.contains_key(&entry.hash) {
            self.bytes += entry.bytes;
            self.service.check_quota(self.bytes, self.entries.len())?;
            let written = store::write(&self.table, content).await;
            self.files.insert(
                entry.hash.clone(),
                written.map_err(|error| store::failed(self.caller, &error))?,
            );
        }
        entry.file.clone_from(&self.files[&entry.hash]);
        self.service.map_cache.keep(&entry.file, map, memory);
        self.entries.push(entry);
        Ok(())
    }

    async fn finish(self, bundle: Option<&str>) -> Result<UploadSourceMapsResponse, Refusal> {
        self.caller.audit_detail("maps", self.entries.len());
        self.caller.audit_detail(
            "release",
            self.entries.first().map(|entry| entry.release.clone()),
        );
        let change = |index: &mut Index| {
            index.add(&self.entries, bundle);
            self.service
                .check_quota(index.files().values().sum(), index.maps().len())
                .map(|()| true)
        };
        self.service
            .change_index(Failures::of(self.caller), &self.tenant, change)
            .await?;
        Ok(UploadSourceMapsResponse {
            warnings: self.warnings(),
        })
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.without_code > 0 {
            warnings.push(format!(
                "{} of the maps have no sourcesContent, so their errors show no code and are grouped less exactly",
                self.without_code
            ));
        }
        let is_unused = |entry: &&Entry| entry.is_unscoped() && entry.debug_id.is_empty();
        if let Some(entry) = self.entries.iter().find(is_unused) {
            warnings.push(format!(
                "the map of {} is not applied to any service, because its name has no hash; add --service and --release",
                entry.script
            ));
        } else if self.entries.iter().any(|entry| entry.service.is_empty()) {
            warnings.push(
                "without --service, these maps apply to all services with the same release and file names, \
                 and another application's upload can replace them or let them expire".to_owned(),
            );
        }
        warnings
    }
}

impl Service {
    /// Checks and stores maps.
    #[boxed]
    pub async fn upload_source_maps(
        &self,
        caller: &Caller,
        request: UploadSourceMapsRequest,
    ) -> Result<UploadSourceMapsResponse, Refusal> {
        let mut upload = self.start_upload(caller).await?;
        for file in request.files {
            if file.script.is_empty() {
                return Err(Refusal::Invalid("script: must not be empty".to_owned()));
            }
            let entry = Entry {
                script: file.script,
                release: request.release.clone(),
                service: request.service.clone(),
                ..Entry::default()
            };
            upload.add(entry, file.map).await?;
        }
        upload.finish(None).await
    }

    /// The same for the maps in a bundle of Sentry's tools, which has this checksum.
    #[boxed]
    pub async fn upload_bundle(
        &self,
        caller: &Caller,
        checksum: &str,
        archive: Bytes,
    ) -> Result<(), Refusal> {
        let mut upload = self.start_upload(caller).await?;
        let mut bundle =
            request::compute(|| request::step(|| Bundle::open(archive)))?.map_err(invalid)?;
        for (name, entry) in std::mem::take(&mut bundle.maps) {
            let memory = self
                .memory()
                .reserve(Purpose::Ingest, bundle.size(&name).map_err(invalid)?)
                .await?;
            let content = request::compute(|| bundle.read(&name)).map_err(invalid)?;
            upload.add(entry, memory.attach(content)).await?;
            request::check()?;
        }
        upload.finish(Some(checksum)).await.map(drop)
    }

    /// Whether the maps of a bundle are stored.
    #[boxed]
    pub async fn has_bundle(&self, caller: &Caller, checksum: &str) -> Result<bool, Refusal> {
        let tenant = caller.tenant_for(Access::Edit)?;
        Ok(self
            .current_index(Failures::of(caller), &tenant)
            .await?
            .1
            .has_bundle(checksum))
    }

    /// All maps of the caller's tenant.
    #[boxed]
    pub async fn list_source_maps(
        &self,
        caller: &Caller,
    ) -> Result<ListSourceMapsResponse, Refusal> {
        let (_, index) = self
            .current_index(Failures::of(caller), &self.reader(caller).await?)
            .await?;
        let stored = |entry: Entry| StoredSourceMap {
            script: entry.script,
            release: entry.release,
            service: entry.service,
            debug_id: entry.debug_id,
            bytes: entry.bytes,
            uploaded_at_ms: entry.uploaded_ms,
        };
        Ok(ListSourceMapsResponse {
            maps: index.maps().iter().cloned().map(stored).collect(),
        })
    }

    /// Deletes maps. Stack traces that were stored with them stay as they are.
    #[boxed]
    pub async fn delete_source_maps(
        &self,
        caller: &Caller,
        request: DeleteSourceMapsRequest,
    ) -> Result<DeleteSourceMapsResponse, Refusal> {
        let tenant = caller.tenant_for(Access::Edit)?;
        if request.all == (request.release.is_some() || request.service.is_some()) {
            return Err(Refusal::Invalid(
                "release, service: name one of them, or else set all".to_owned(),
            ));
        }
        let is_named = |entry: &Entry| {
            let both = [
                (&request.release, &entry.release),
                (&request.service, &entry.service),
            ];
            both.into_iter()
                .all(|(wanted, own)| wanted.as_ref().is_none_or(|wanted| wanted == own))
        };
        let mut deleted = 0;
        let change = |index: &mut Index| {
            deleted = index.remove(is_named) as u64;
            Ok(deleted > 0)
        };
        self.change_index(Failures::of(caller), &tenant, change)
            .await?;
        caller.audit_detail("release", request.release);
        caller.audit_detail("maps", deleted);
        Ok(DeleteSourceMapsResponse { deleted })
    }

    async fn start_upload<'a>(&'a self, caller: &'a Caller) -> Result<Upload<'a>, Refusal> {
        let (tenant, failures) = (caller.tenant_for(Access::Edit)?, Failures::of(caller));
        let Some(lake) = &self.parts.lake else {
            return Err(Refusal::Precondition(
                "source maps are stored beside the lake, and this node has none".to_owned(),
            ));
        };
        self.allow_many_queries();
        let (_, index) = self.current_index(failures, &tenant).await?;
        Ok(Upload {
            service: self,
            caller,
            tenant,
            table: lake
                .pin()
                .await
                .map_err(|error| store::failed(caller, &error))?,
            files: index
                .maps()
                .iter()
                .map(|entry| (entry.hash.clone(), entry.file.clone()))
                .collect(),
            bytes: index.files().values().sum(),
            entries: Vec::new(),
            without_code: 0,
        })
    }

    fn check_quota(&self, bytes: u64, maps: usize) -> Result<(), Refusal> {
        let bytes_max = self.settings().source_maps.tenant_bytes_max;
        if bytes <= bytes_max && maps <= MAPS_MAX {
            return Ok(());
        }
        Err(Refusal::Precondition(format!(
            "the tenant's source maps would have {bytes} bytes, and the limits are {bytes_max} (setting sourcemaps.tenant_size) \
             and {MAPS_MAX} maps; delete old releases with `watershed sourcemaps delete`"
        )))
    }
}
