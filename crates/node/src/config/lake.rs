//! `[lake]`: where old events go. By default a catalog file and a folder beside the shards.

mod s3;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use watershed_lake::rest::{self, Login};
use watershed_lake::storage::{BUCKET_SCHEMES, S3, SLICE_ROWS, is_in_bucket};
use watershed_lake::{
    DATA_CACHE_BYTES_DEFAULT, Encodings, FILTER_CACHE_BYTES_DEFAULT, Partitioning, Secret,
    UnknownPartitioning, table_name,
};
use watershed_schema::TenantId;
use watershed_storage::Catalog;

pub use s3::S3Config;

use super::{AutoSize, ConfigError, DurationSetting, SizeSetting, range};

/// Settings of the lake; empty text means not set. `WATERSHED_LAKE_URI` is `uri`, `WATERSHED_LAKE_S3_REGION` is `s3.region`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LakeConfig {
    /// The Iceberg catalog: `sqlite` (a file), `cluster` (the control group), `rest`, or `none` to
    /// keep all events in the hot tier. `auto` is `cluster` with `join` and without `dir`, and
    /// otherwise `sqlite`.
    pub catalog: String,
    /// Folder of the SQLite catalog; empty means `lake` in the data folder. Nodes that share it
    /// must run on one host: a network file system is not safe.
    pub dir: String,
    /// `r2` derives the settings for Cloudflare R2 and its catalog from `account`, `bucket` and
    /// `token`.
    pub profile: String,
    /// R2: the account id.
    pub account: String,
    /// R2: the bucket.
    pub bucket: String,
    /// The location of the files: `s3://bucket/prefix` (or `gs://`, `az://`, `abfss://`) or
    /// `file:///folder`; empty means beside the SQLite catalog.
    /// With `rest`, the catalog's name for the warehouse.
    pub warehouse: String,
    /// REST: URL of the catalog, without `/v1`.
    pub uri: String,
    /// REST: the path between `/v1` and `/namespaces`, percent-encoded. Most catalogs provide it
    /// themselves.
    pub prefix: String,
    /// REST: a bearer token.
    pub token: Secret,
    /// REST: a file that contains the bearer token.
    pub token_file: String,
    /// REST: OAuth2 client id.
    pub client_id: String,
    /// REST: OAuth2 client secret.
    pub client_secret: Secret,
    /// REST: the OAuth2 token endpoint; empty means the catalog's own.
    pub oauth2_uri: String,
    /// REST: OAuth2 scope; empty means `catalog`.
    pub scope: String,
    /// REST: sign requests with AWS Signature Version 4 for this service, `glue` or `s3tables`,
    /// with the credentials of `lake.s3`.
    pub signing_name: String,
    /// REST: the region of the signatures; empty means that of `lake.s3`.
    pub signing_region: String,
    /// REST: `s3://bucket/prefix` for new tables, if the catalog chooses no location.
    pub location: String,
    /// REST: request storage credentials from the catalog.
    pub vended_credentials: bool,
    /// REST: the catalog's limit of writes of all kinds. Writes are spaced to fit it; 0 means none, or R2's.
    pub writes_per_minute: u32,
    /// REST: the same for the commits to one table.
    pub commits_per_minute: u32,
    /// REST: the same for creations of tables.
    pub creations_per_minute: u32,
    /// Timeout of one request.
    pub request_timeout: DurationSetting,
    /// Timeout for establishing a connection.
    pub connect_timeout: DurationSetting,
    /// Merge small files in the background.
    pub compaction: bool,
    /// Pause after a compaction round that found nothing to do.
    pub compaction_interval: DurationSetting,
    /// Target size of compacted files.
    pub compaction_target: SizeSetting,
    /// Rows of the longest slice of time in a merged file, from 256 to 1048576. Samples grow with it.
    pub slice_rows: usize,
    /// Memory for decoded rows during compaction. Compressed data takes about as much again.
    /// `auto`: 64MiB, or less with a memory limit below 1GiB.
    pub compaction_memory: AutoSize,
    /// Time for which a replaced snapshot and its files are kept. Must exceed the longest query.
    pub snapshot_retention: DurationSetting,
    /// Number of newest snapshots that are kept regardless of age, unless rows were deleted since.
    pub snapshots_kept: u32,
    /// Number of snapshots beyond which the oldest expire early. 0: 2000 with the default `snapshot_retention`, otherwise no limit.
    pub snapshots_max: u32,
    /// Minimum age at which an unreferenced file is deleted.
    pub orphan_age: DurationSetting,
    /// Interval of snapshot expiry.
    pub expiry_interval: DurationSetting,
    /// Interval of orphan file removal, which lists all files; with `0s` only `watershed lake
    /// maintain` runs it.
    pub orphan_interval: DurationSetting,
    /// Age at which events are deleted from the lake; `0s` keeps them indefinitely.
    pub retention: DurationSetting,
    /// Interval at which `retention` and that of policies are applied.
    pub retention_interval: DurationSetting,
    /// Interval at which usage is recorded in the lake.
    pub usage_interval: DurationSetting,
    /// Time after which a round of maintenance commits what it has finished. The job continues in the next round.
    pub upkeep_deadline: DurationSetting,
    /// `retention` for individual tenants: `[lake.tenant_retention]`, only in the settings file.
    pub tenant_retention: BTreeMap<String, DurationSetting>,
    /// Shortest time span of a partition: `hour`, `day` or `month`.
    pub partition: String,
    /// Longest time span that sparse partitions are merged into; `hour` keeps all files in
    /// `partition`.
    pub partition_max: String,
    /// Parquet encodings of new files: `compact`, or `compatible` for engines that lack the delta
    /// encodings. Compatible files are larger.
    pub encodings: Encodings,
    /// Tenants whose new events go to a table of their own, `events_<tenant>`, instead of `events`.
    pub own_tables: Vec<String>,
    /// Memory for cached manifests, Parquet footers, Bloom filters and file contents; 0 disables the cache.
    /// `auto` follows the memory limit.
    pub cache: AutoSize,
    /// Disk space for Bloom filters in `lake-cache` of the data folder, 3 to 6 bytes per event; 0
    /// keeps them in memory only.
    pub disk_cache: SizeSetting,
    /// Disk space for the contents of data files in a bucket, in `lake-cache/data`. The cache shrinks
    /// when the disk gets full; 0 disables it.
    pub data_cache: SizeSetting,
    /// Memory for the partial results of aggregates, which make repeated queries fast; 0 disables it.
    /// They take up to 32 times as much disk space, in `lake-cache/states`. `auto` follows the memory limit.
    pub state_cache: AutoSize,
    /// Interval at which the partial results of new files are computed ahead.
    pub state_interval: DurationSetting,
    /// The built-in views are computed ahead for a tenant with this many events in two days. 0: for none.
    pub prepared_events: u64,
    /// S3 and compatible object stores.
    pub s3: S3Config,
}

const R2_CATALOG: &str = "https://catalog.cloudflarestorage.com/";
const DAY_S: u64 = 24 * 3_600;

impl Default for LakeConfig {
    fn default() -> Self {
        Self {
            catalog: "auto".to_owned(),
            dir: String::new(),
            profile: String::new(),
            account: String::new(),
            bucket: String::new(),
            warehouse: String::new(),
            uri: String::new(),
            prefix: String::new(),
            token: Secret::default(),
            token_file: String::new(),
            client_id: String::new(),
            client_secret: Secret::default(),
            oauth2_uri: String::new(),
            scope: String::new(),
            signing_name: String::new(),
            signing_region: String::new(),
            location: String::new(),
            vended_credentials: false,
            writes_per_minute: 0,
            commits_per_minute: 0,
            creations_per_minute: 0,
            request_timeout: DurationSetting::from_secs(30),
            connect_timeout: DurationSetting::from_secs(5),
            compaction: true,
            compaction_interval: DurationSetting::from_secs(600),
            compaction_target: SizeSetting(128 << 20),
            slice_rows: SLICE_ROWS,
            compaction_memory: AutoSize::default(),
            // A commit a minute is 1 440 snapshots a day, and each commit writes the list of all that stay.
            snapshot_retention: DurationSetting::from_secs(DAY_S),
            snapshots_kept: 10,
            snapshots_max: 0,
            orphan_age: DurationSetting::from_secs(DAY_S),
            expiry_interval: DurationSetting::from_secs(3_600),
            orphan_interval: DurationSetting::from_secs(DAY_S),
            retention: DurationSetting::from_secs(0),
            tenant_retention: BTreeMap::new(),
            retention_interval: DurationSetting::from_secs(DAY_S),
            usage_interval: DurationSetting::from_secs(600),
            upkeep_deadline: DurationSetting::from_secs(60),
            partition: Partitioning::default().as_str().to_owned(),
            partition_max: Partitioning::Month.as_str().to_owned(),
            encodings: Encodings::default(),
            own_tables: Vec::new(),
            cache: AutoSize::default(),
            disk_cache: SizeSetting(FILTER_CACHE_BYTES_DEFAULT),
            data_cache: SizeSetting(DATA_CACHE_BYTES_DEFAULT),
            state_cache: AutoSize::default(),
            state_interval: DurationSetting::from_secs(60),
            prepared_events: 50_000,
            s3: S3Config::default(),
        }
    }
}

impl LakeConfig {
    /// The catalog of these settings, for a node without `join`.
    pub(crate) fn catalog(&self) -> Result<Catalog, ConfigError> {
        let filled = self.filled()?;
        match filled.catalog.as_str() {
            "auto" | "sqlite" => filled.own_warehouse().map(Catalog::Sqlite),
            "cluster" if !filled.dir.is_empty() => range("lake.dir", "is for catalog = \"sqlite\""),
            "cluster" => match filled.own_warehouse()? {
                Some(warehouse) => Ok(Catalog::Cluster(warehouse)),
                None => range("lake.warehouse", "is required with catalog = \"cluster\""),
            },
            "rest" => Ok(Catalog::Rest(Box::new(filled.rest()?))),
            "none" => Ok(Catalog::None),
            _ => range(
                "lake.catalog",
                "must be auto, sqlite, cluster, rest or none",
            ),
        }
    }

    /// The partitioning of new files.
    pub(crate) fn partitioning(&self) -> Result<Partitioning, ConfigError> {
        span("lake.partition", &self.partition)
    }

    /// The partitioning that sparse data is merged into.
    pub(crate) fn coarsest_partition(&self) -> Result<Partitioning, ConfigError> {
        span("lake.partition_max", &self.partition_max)
    }

    /// Tenants with a table of their own.
    pub(crate) fn own_tables(&self) -> Result<Vec<TenantId>, ConfigError> {
        if !self.own_tables.is_empty() && matches!(self.catalog()?, Catalog::None) {
            return range(
                "lake.own_tables",
                "there is no lake for them: lake.catalog is none",
            );
        }
        let tenant = |name: &String| {
            let tenant = TenantId::new(name)
                .or_else(|error| range("lake.own_tables", &format!("{name:?}: {error}")))?;
            table_name(&tenant).or_else(|error| range("lake.own_tables", &error.to_string()))?;
            Ok(tenant)
        };
        self.own_tables.iter().map(tenant).collect()
    }

    /// Connection settings of the object store.
    pub(crate) fn buckets(&self) -> Result<S3, ConfigError> {
        self.filled()?.s3.checked()
    }

    /// With what follows from the profile; what is set stays.
    fn filled(&self) -> Result<Self, ConfigError> {
        let read = self.with_token()?;
        match self.profile.as_str() {
            "" if !self.account.is_empty() || !self.bucket.is_empty() => range(
                "lake.profile",
                "account and bucket are for profile = \"r2\"",
            ),
            "" => Ok(read),
            "r2" => read.r2(),
            _ => range("lake.profile", "must be r2 or empty"),
        }
    }

    /// With the token read from `token_file`.
    fn with_token(&self) -> Result<Self, ConfigError> {
        let mut read = self.clone();
        if let Some(path) = set(&self.token_file) {
            if !self.token.is_empty() {
                return range("lake.token_file", "set either a token or a file with it");
            }
            let text = std::fs::read_to_string(&path);
            let text =
                text.or_else(|error| range("lake.token_file", &format!("{path}: {error}")))?;
            read.token = Secret::new(text.trim());
        }
        Ok(read)
    }

    fn r2(&self) -> Result<Self, ConfigError> {
        let mut filled = self.clone();
        let (account, bucket) = (
            needed("lake.account", &self.account)?,
            needed("lake.bucket", &self.bucket)?,
        );
        if self.token.is_empty() {
            return range(
                "lake.token",
                "profile r2 needs a token with permission for the catalog and the storage",
            );
        }
        "rest".clone_into(&mut filled.catalog);
        or_else(&mut filled.uri, || {
            format!("{R2_CATALOG}{account}/{bucket}")
        });
        or_else(&mut filled.warehouse, || format!("{account}_{bucket}"));
        or_else(&mut filled.s3.endpoint, || {
            format!("https://{account}.r2.cloudflarestorage.com")
        });
        or_else(&mut filled.s3.region, || "auto".to_owned());
        filled.vended_credentials |=
            self.s3.access_key_id.is_empty() && self.s3.credentials_file.is_empty();
        Ok(filled)
    }

    /// The warehouse of a catalog that is not a server.
    fn own_warehouse(&self) -> Result<Option<String>, ConfigError> {
        for (key, value) in [
            ("lake.uri", &self.uri),
            ("lake.signing_name", &self.signing_name),
            ("lake.location", &self.location),
        ] {
            if !value.is_empty() {
                return range(key, "is for catalog = \"rest\"");
            }
        }
        let known = is_in_bucket(&self.warehouse) || self.warehouse.starts_with("file:///");
        if !self.warehouse.is_empty() && !known {
            return range(
                "lake.warehouse",
                &format!(
                    "{:?} must be file:///folder, or bucket/prefix after {BUCKET_SCHEMES}",
                    self.warehouse
                ),
            );
        }
        Ok(set(&self.warehouse))
    }

    fn rest(&self) -> Result<rest::Settings, ConfigError> {
        let uri = needed("lake.uri", &self.uri)?.to_owned();
        if !uri.starts_with("http://") && !uri.starts_with("https://") {
            return range("lake.uri", "must begin with https:// or http://");
        }
        Ok(rest::Settings {
            uri,
            warehouse: set(&self.warehouse),
            prefix: set(&self.prefix),
            location: set(&self.location),
            login: self.login()?,
            vended: self.vended_credentials,
            limits: self.limits(),
            request_timeout: self.request_timeout.0,
            connect_timeout: self.connect_timeout.0,
        })
    }

    fn limits(&self) -> rest::Limits {
        let is_r2 = self.profile == "r2" || self.uri.starts_with(R2_CATALOG);
        let or_r2 = |set, r2| if set == 0 && is_r2 { r2 } else { set };
        rest::Limits {
            writes: or_r2(self.writes_per_minute, rest::Limits::R2.writes),
            commits: or_r2(self.commits_per_minute, rest::Limits::R2.commits),
            creations: or_r2(self.creations_per_minute, rest::Limits::R2.creations),
        }
    }

    fn login(&self) -> Result<Login, ConfigError> {
        let (has_token, has_client) = (!self.token.is_empty(), !self.client_id.is_empty());
        if has_client == self.client_secret.is_empty() {
            return range(
                "lake.client_secret",
                "client_id and client_secret must be set together",
            );
        }
        if !self.signing_name.is_empty() || !self.signing_region.is_empty() {
            if has_token || has_client {
                return range("lake.signing_name", "excludes token and client_id");
            }
            return self.signature();
        }
        match (has_token, has_client) {
            (true, true) => range(
                "lake.token",
                "set either a token or client_id and client_secret",
            ),
            (true, false) => Ok(Login::Token(self.token.clone())),
            (false, false) => Ok(Login::None),
            (false, true) if self.client_id.contains(':') => {
                range("lake.client_id", "must not contain a colon")
            }
            (false, true) => Ok(Login::Client {
                id: self.client_id.clone(),
                secret: self.client_secret.clone(),
                token_uri: set(&self.oauth2_uri),
                scope: set(&self.scope),
            }),
        }
    }

    fn signature(&self) -> Result<Login, ConfigError> {
        let service = needed("lake.signing_name", &self.signing_name)?.to_owned();
        let mut s3 = Box::new(self.s3.checked()?);
        s3.region = set(&self.signing_region).or(s3.region);
        let is_name = |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        let region = s3.region.as_deref().unwrap_or_default();
        for (key, value) in [
            ("lake.signing_name", &*service),
            ("lake.signing_region", region),
        ] {
            if !is_name(value) {
                return range(
                    key,
                    &format!("{value:?} may have only letters, digits and -"),
                );
            }
        }
        Ok(Login::Signature { service, s3 })
    }
}

fn span(key: &'static str, text: &str) -> Result<Partitioning, ConfigError> {
    let parsed = text.parse();
    parsed.or_else(|unknown: UnknownPartitioning| range(key, &unknown.to_string()))
}

fn set(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

fn needed<'a>(key: &'static str, text: &'a str) -> Result<&'a str, ConfigError> {
    if text.is_empty() {
        range(key, "is required")
    } else {
        Ok(text)
    }
}

fn or_else(text: &mut String, other: impl FnOnce() -> String) {
    if text.is_empty() {
        *text = other();
    }
}

#[cfg(test)]
mod tests;
