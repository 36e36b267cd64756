//! The settings: defaults, then a TOML file, then `WATERSHED_*`, then flags. The one place that reads the environment.

mod access;
mod alerts;
mod connections;
mod errors;
mod explain;
mod file;
mod http;
mod lake;
mod layers;
mod limits;
mod maintenance;
mod memory;
mod oidc;
mod persons;
mod promql;
mod retention;
mod security;
mod storage;
mod streams;
mod units;
mod visitors;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use toml::Table;
use watershed_access::AuthMode;
use watershed_lake::Secret;
use watershed_query::{Optimization, UnknownOptimization};
use watershed_schema::TenantId;
use watershed_sources::redact;

pub(crate) use alerts::AlertsConfig;
pub(crate) use connections::ConnectionsConfig;
pub(crate) use errors::{SentryConfig, SourceMapsConfig};
pub(crate) use http::HttpConfig;
pub use lake::{LakeConfig, S3Config};
pub(crate) use limits::LimitsConfig;
pub(crate) use memory::Cache;
pub(crate) use oidc::OidcConfig;
pub(crate) use persons::PersonsConfig;
pub(crate) use promql::PromqlConfig;
pub(crate) use streams::StreamsConfig;
pub(crate) use units::{AutoSize, DurationSetting, SizeSetting};
pub(crate) use visitors::VisitorsConfig;

const ENV_PREFIX: &str = "WATERSHED_";
/// Earlier releases have these, so a setting may name them.
const REMOVED_OPTIMIZATIONS: [&str; 3] = ["group_by_hash", "json_key_search", "page_search"];
/// Read by the command line and other clients, not by the server.
const ENV_OF_CLIENT: [&str; 11] = [
    "ca_file",
    "client_cert_file",
    "client_key_file",
    "key",
    "key_file",
    "endpoint",
    "url",
    "service",
    "http_endpoint",
    "postgres_url",
    "tenant",
];

/// Effective settings of a node; the name of a field is its TOML key, flag and `WATERSHED_` variable.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The data folder: hot tier, node identity and embedded lake.
    pub data_dir: PathBuf,
    /// Disk space that is set aside in the data folder, so that a node can start and archive on a full
    /// disk; at most an eighth of the disk. Writes are refused when less than half as much is free. 0 turns both off.
    pub disk_reserve: SizeSetting,
    /// Permission bits that data files and backups do not get, in octal. `027` lets the group read the lake.
    pub umask: String,
    /// For one start after a loss: take the lake over as it is, repair its tables and its catalog file, and give up
    /// events whose files are missing. Never set it while another owner uses the lake.
    pub adopt_lake: bool,
    /// Listen address for gRPC: OTLP and `watershed.v1`.
    pub grpc_addr: SocketAddr,
    /// Listen address for HTTP: sources, SQL, streams, console, health and metrics.
    pub http_addr: SocketAddr,
    /// Listen address for PostgreSQL's clients, such as `127.0.0.1:5432`. Empty: off.
    pub pg_addr: String,
    /// Whether requests need an API key: `on`, `off`, or `auto` for as soon as a key, an admin key or `oidc.issuer` exists.
    pub auth: AuthMode,
    /// A key with all rights that is valid at every start: 16 or more random characters.
    pub admin_key: Secret,
    /// A file with that key, instead of `admin_key`.
    pub admin_key_file: PathBuf,
    /// Serve `/metrics` without a key. If false, it needs the scope `query` for all tenants.
    pub metrics_public: bool,
    /// Age at which audit events are deleted; `0s` keeps them. `lake.retention` does not apply to them.
    pub audit_retention: DurationSetting,
    /// PEM certificate chain that turns on TLS for gRPC and HTTP. A replaced file applies to new connections.
    pub tls_cert_file: PathBuf,
    /// PEM private key of `tls_cert_file`.
    pub tls_key_file: PathBuf,
    /// PEM certificate authorities. If set, every client must present a certificate signed by one of them.
    pub tls_client_ca_file: PathBuf,
    /// Listen address for other nodes; used only with `join`.
    pub cluster_addr: SocketAddr,
    /// `host:port` under which other nodes reach this one.
    pub advertise_addr: String,
    /// Cluster addresses of the founding nodes, the same list on each; the first founds the cluster. Empty: a single node.
    pub join: Vec<String>,
    /// Name of the cluster; nodes of others are refused.
    pub cluster_name: String,
    /// File with the secret that all nodes know, 16 bytes or more. Nothing is encrypted: for a trusted network.
    pub cluster_secret_file: PathBuf,
    /// File with the former secret, which stays valid while the nodes change to a new secret or to TLS one by one.
    pub cluster_previous_secret_file: PathBuf,
    /// This node's certificate chain, PEM, for the host of `advertise_addr`: nodes speak TLS 1.3 with each other.
    pub cluster_tls_cert_file: PathBuf,
    /// PEM private key of `cluster_tls_cert_file`.
    pub cluster_tls_key_file: PathBuf,
    /// PEM certificate authorities that sign the nodes' certificates.
    pub cluster_tls_ca_file: PathBuf,
    /// Failure domain. Replicas of a shard are placed in different zones where possible.
    pub zone: String,
    /// Number of shards, 1 to 1024, with which a cluster is founded; `watershed cluster shards` adds more. If it is not set, a node takes that of its data folder, its cluster or the lake that it adopts.
    pub shards: u16,
    /// Tenants that are spread over all shards by trace. A tenant stays spread after it is removed from the list.
    pub high_volume_tenants: Vec<String>,
    /// A tenant gets one shard for each so many events a minute, up to one for each node; 0 turns that off. An upgraded cluster may need it set explicitly, as its upgrade notes say.
    pub high_volume_threshold: u64,
    /// Time for which a tenant's rate must last before it gets more shards.
    pub high_volume_grow_after: DurationSetting,
    /// Time after which a tenant returns to fewer shards, if those would have been at most half full. `0s`: never.
    pub high_volume_shrink_after: DurationSetting,
    /// Memory for everything that clients cause: request bodies, queries and streams. `0B`: half of the container's memory limit, or of the machine's memory.
    pub memory_budget: SizeSetting,
    /// Bytes of requests in flight; more is refused with `RESOURCE_EXHAUSTED`.
    pub budget: SizeSetting,
    /// Longest time, up to 1s, for which a small write waits for others to share its commit. A lone sender never waits.
    pub commit_wait: DurationSetting,
    /// Age at which archived events leave the hot tier. Whatever the value, they stay for the ten minutes in which retries are recognised, unless a deletion or a full disk removes them.
    pub hot_retention: DurationSetting,
    /// Without a lake: the time since their arrival after which events are deleted. `0s` keeps them.
    pub hot_max_age: DurationSetting,
    /// Without a lake: the compressed events that a node keeps; the oldest are deleted. Use at most half of the disk. `0B` is no limit.
    pub hot_max_size: SizeSetting,
    /// Maximum time until a committed event is in the lake.
    pub flush_interval: DurationSetting,
    /// Rows of a shard that start archiving before `flush_interval`.
    pub archive_rows: u64,
    /// Bytes of a shard that start archiving before `flush_interval`. `auto`: 32MiB, or less with a memory limit below 1GiB.
    pub archive_bytes: AutoSize,
    /// Bytes of committed events that may wait for the lake on this node; more is refused until it is archived.
    pub archive_backlog: SizeSetting,
    /// Attempts after which rows that the lake refuses become a dead letter.
    pub archive_attempts: u32,
    /// Longest time a query may take.
    pub query_deadline: DurationSetting,
    /// The same for a query that has started to spill to disk. `0s`: 5m, or `query_deadline` if that is changed.
    pub query_spill_deadline: DurationSetting,
    /// Memory of one query; beyond it, the query spills to disk. `0B`: half of what other queries leave of their part of `memory_budget`, and at least 128MiB.
    pub query_memory: SizeSetting,
    /// Size of the spill files of all queries, in the data folder. `0B`: queries that do not fit into memory are refused.
    pub query_disk: SizeSetting,
    /// A query that scans at least this many rows of the lake runs on several nodes; hot events count more. 0: every query that can.
    pub query_distribution_rows: u64,
    /// Rows a query may return.
    pub query_rows: u64,
    /// Queries that run at once; others wait up to 5 s and are then refused. 0 = four for each core, at least 8.
    pub query_concurrency: u16,
    /// Niceness that query threads have in addition to that of the process, 0 to 19. At 10, queries get about a tenth of a core that ingest wants as well. It does not apply while other programs keep the machine busy and the node stores fewer than 10 000 events a second.
    pub query_nice: u8,
    /// Fast paths of the query engine that are switched off; `docs/internals/optimizations.md` has the names.
    pub disabled_optimizations: Vec<String>,
    /// Longest time to finish what is in flight at SIGTERM.
    pub drain_timeout: DurationSetting,
    /// Folder to serve the web console from, for work on the console. Empty: the copy in the binary.
    pub console_dir: PathBuf,
    /// Log filter, such as `info` or `warn,watershed_lake=debug`.
    pub log: String,
    /// `text` or `json`.
    pub log_format: String,
    /// Data to remove before storing: `[redaction]`, in the file only.
    pub redaction: redact::Settings,
    /// Ingest limits: `[limits]`.
    pub limits: LimitsConfig,
    /// Limits and timeouts of client connections: `[connections]`.
    pub connections: ConnectionsConfig,
    /// Access from web pages: `[http]`.
    pub http: HttpConfig,
    /// The country of visitors: `[visitors]`.
    pub visitors: VisitorsConfig,
    /// Limits of subscriptions: `[streams]`.
    pub streams: StreamsConfig,
    /// Persons: `[persons]`.
    pub persons: PersonsConfig,
    /// PromQL: `[promql]`.
    pub promql: PromqlConfig,
    /// Notifications of alerts: `[alerts]`.
    pub alerts: AlertsConfig,
    /// Source maps: `[sourcemaps]`.
    pub sourcemaps: SourceMapsConfig,
    /// Events of Sentry's SDKs: `[sentry]`.
    pub sentry: SentryConfig,
    /// Sign-in: `[oidc]`.
    pub oidc: OidcConfig,
    /// The Iceberg lake: `[lake]`.
    pub lake: LakeConfig,
    #[serde(skip)]
    pub(crate) is_shards_set: bool,
    #[serde(skip)]
    pub(crate) is_threshold_set: bool,
    #[serde(skip)]
    pub(crate) hashes: layers::Hashes,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            data_dir: PathBuf::from("./watershed-data"),
            disk_reserve: SizeSetting(64 << 20),
            umask: "077".to_owned(),
            adopt_lake: false,
            grpc_addr: SocketAddr::from(([127, 0, 0, 1], 4317)),
            http_addr: SocketAddr::from(([127, 0, 0, 1], 4318)),
            pg_addr: String::new(),
            auth: AuthMode::Auto,
            admin_key: Secret::default(),
            admin_key_file: PathBuf::new(),
            metrics_public: true,
            audit_retention: DurationSetting::from_secs(0),
            tls_cert_file: PathBuf::new(),
            tls_key_file: PathBuf::new(),
            tls_client_ca_file: PathBuf::new(),
            cluster_addr: SocketAddr::from(([127, 0, 0, 1], 4319)),
            advertise_addr: String::new(),
            join: Vec::new(),
            cluster_name: "watershed".to_owned(),
            cluster_secret_file: PathBuf::new(),
            cluster_previous_secret_file: PathBuf::new(),
            cluster_tls_cert_file: PathBuf::new(),
            cluster_tls_key_file: PathBuf::new(),
            cluster_tls_ca_file: PathBuf::new(),
            zone: String::new(),
            shards: 4,
            high_volume_tenants: Vec::new(),
            high_volume_threshold: 300_000,
            high_volume_grow_after: DurationSetting::from_secs(300),
            high_volume_shrink_after: DurationSetting::from_secs(12 * 3_600),
            memory_budget: SizeSetting(0),
            budget: SizeSetting(64 << 20),
            commit_wait: DurationSetting(Duration::from_millis(15)),
            hot_retention: DurationSetting::from_secs(300),
            hot_max_age: DurationSetting::from_secs(0),
            hot_max_size: SizeSetting(0),
            flush_interval: DurationSetting::from_secs(60),
            archive_rows: 32_768,
            archive_bytes: AutoSize::default(),
            archive_backlog: SizeSetting(8 << 30),
            archive_attempts: 5,
            query_deadline: DurationSetting::from_secs(30),
            query_spill_deadline: DurationSetting::from_secs(0),
            query_memory: SizeSetting(0),
            query_disk: SizeSetting(64 << 30),
            query_distribution_rows: 10_000_000,
            query_rows: 1_000_000,
            query_concurrency: 0,
            query_nice: 10,
            disabled_optimizations: Vec::new(),
            drain_timeout: DurationSetting::from_secs(20),
            console_dir: PathBuf::new(),
            log: "info".to_owned(),
            log_format: "text".to_owned(),
            redaction: redact::Settings::default(),
            limits: LimitsConfig::default(),
            connections: ConnectionsConfig::default(),
            http: HttpConfig::default(),
            visitors: VisitorsConfig::default(),
            streams: StreamsConfig::default(),
            persons: PersonsConfig::default(),
            promql: PromqlConfig::default(),
            alerts: AlertsConfig::default(),
            sourcemaps: SourceMapsConfig::default(),
            sentry: SentryConfig::default(),
            oidc: OidcConfig::default(),
            lake: LakeConfig::default(),
            is_shards_set: false,
            is_threshold_set: false,
            hashes: layers::Hashes::default(),
        }
    }
}

/// Settings that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("{path}: {error}")]
    File {
        /// The file.
        path: PathBuf,
        /// The cause.
        error: std::io::Error,
    },
    /// The file is no TOML.
    #[error("{path}: {}", error.message())]
    Toml {
        /// The file.
        path: PathBuf,
        /// Where and what.
        error: toml::de::Error,
    },
    /// A setting is unknown or has a wrong value.
    #[error("{}", explain::setting_error(.0))]
    Setting(toml::de::Error),
    /// A setting is out of its range.
    #[error("{key}: {reason}")]
    Range {
        /// The setting.
        key: &'static str,
        /// The allowed values.
        reason: String,
    },
}

impl Config {
    /// The engine takes the longer of this and `query_deadline`.
    pub(crate) fn spill_deadline(&self) -> Duration {
        let is_default = self.query_spill_deadline.0.is_zero()
            && self.query_deadline.0 == Self::default().query_deadline.0;
        if is_default {
            Duration::from_secs(300)
        } else {
            self.query_spill_deadline.0
        }
    }

    /// Settings from everywhere; `flags` are keys and values as they were typed.
    ///
    /// # Errors
    /// [`ConfigError`] names the setting.
    pub fn load(
        file: Option<&Path>,
        flags: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, ConfigError> {
        Self::merge(file, environment(), flags)
    }

    /// Whether `log_format` is `json`, even if other settings are wrong.
    pub fn logs_json(
        file: Option<&Path>,
        flags: impl IntoIterator<Item = (String, String)>,
    ) -> bool {
        let mut settings = file.and_then(|path| read(path).ok()).unwrap_or_default();
        for (key, text) in environment().chain(flags) {
            settings.insert(key.replace(['.', '-'], "_"), text.into());
        }
        settings.get("log_format").and_then(toml::Value::as_str) == Some("json")
    }

    fn merge(
        file: Option<&Path>,
        environment: impl IntoIterator<Item = (String, String)>,
        flags: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, ConfigError> {
        let mut settings =
            Table::try_from(Self::default()).expect("invariant: the defaults are TOML");
        let file = file.map(read).transpose()?.unwrap_or_default();
        let mut is_shards_set = file.contains_key("shards");
        let mut is_threshold_set = file.contains_key("high_volume_threshold");
        layers::lay(&mut settings, file);
        for (key, text) in environment.into_iter().chain(flags) {
            is_shards_set |= key == "shards";
            is_threshold_set |= key == "high_volume_threshold";
            layers::set(&mut settings, key.replace(['.', '-'], "_"), &text);
        }
        let hashes = layers::Hashes::of(&settings);
        let config = settings.try_into().map_err(ConfigError::Setting)?;
        Self {
            is_shards_set,
            is_threshold_set,
            hashes,
            ..config
        }
        .checked()
    }

    fn checked(self) -> Result<Self, ConfigError> {
        if !(1..=1024).contains(&self.shards) {
            return range("shards", "must be 1 to 1024");
        }
        if !self.join.is_empty() && self.advertise_addr.is_empty() {
            return range(
                "advertise_addr",
                "must be given with join: host:port under which other nodes reach this one",
            );
        }
        self.check_limits()?;
        self.limits.records()?;
        self.cluster_security()?;
        self.check_tls()?;
        self.pg_address()?;
        if !self.join.is_empty() && self.has_own_lake()? {
            return range(
                "lake.catalog",
                "nodes that join have one lake: set lake.warehouse = \"s3://BUCKET/PREFIX\" with catalog = \"auto\", or use catalog = \"rest\" or \"none\"",
            );
        }
        if self.archive_rows == 0 {
            return range("archive_rows", "must be at least 1");
        }
        if !matches!(self.log_format.as_str(), "text" | "json") {
            return range("log_format", "must be text or json");
        }
        if self.query_nice > 19 {
            return range("query_nice", "must be 0 to 19");
        }
        self.optimizations_off()?;
        self.tenants()?;
        self.storage()?;
        if let Err(error) = tracing_subscriber::EnvFilter::try_new(&self.log) {
            return range("log", &format!("`{}`: {error}", self.log));
        }
        if let Err(error) = redact::Redactions::new(&self.redaction) {
            return range("redaction", &error.to_string());
        }
        if let Err(error) = self.alerts.notifier("") {
            return range("alerts", &format!("{error:#}"));
        }
        self.oidc.sign_in()?;
        self.sourcemaps.limits()?;
        self.lake
            .maintenance(self.memory().compaction_bytes, Default::default())?;
        Ok(self)
    }

    pub(crate) fn tenants(&self) -> Result<Vec<TenantId>, ConfigError> {
        let tenant = |name: &String| {
            TenantId::new(name).map_err(|error| ConfigError::Range {
                key: "high_volume_tenants",
                reason: error.to_string(),
            })
        };
        self.high_volume_tenants.iter().map(tenant).collect()
    }

    pub(crate) fn optimizations_off(&self) -> Result<Vec<Optimization>, ConfigError> {
        (self.disabled_optimizations.iter())
            .filter(|name| !REMOVED_OPTIMIZATIONS.contains(&name.as_str()))
            .map(|name| name.parse())
            .collect::<Result<_, UnknownOptimization>>()
            .or_else(|unknown| range("disabled_optimizations", &unknown.to_string()))
    }

    /// The setting `drain_timeout`.
    #[must_use]
    pub fn shutdown_limit(&self) -> Duration {
        self.drain_timeout.0
    }

    /// The settings as a TOML file.
    #[must_use]
    fn to_toml(&self) -> String {
        toml::to_string(self).expect("invariant: settings are TOML")
    }
}

fn range<T>(key: &'static str, reason: &str) -> Result<T, ConfigError> {
    Err(ConfigError::Range {
        key,
        reason: reason.to_owned(),
    })
}

fn environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars().filter_map(|(name, value)| setting_of(&name).map(|key| (key, value)))
}

/// The setting of an environment variable. Kubernetes adds `WATERSHED_SERVICE_*` and `WATERSHED_PORT*` by itself.
fn setting_of(name: &str) -> Option<String> {
    let key = name.strip_prefix(ENV_PREFIX)?.to_lowercase();
    let foreign = ENV_OF_CLIENT.contains(&key.as_str())
        || key.starts_with("service_")
        || key.starts_with("port");
    (!foreign).then_some(key)
}

fn read(path: &Path) -> Result<Table, ConfigError> {
    let text = std::fs::read_to_string(path).map_err(|error| ConfigError::File {
        path: path.to_owned(),
        error,
    })?;
    file::parse(&text).map_err(|error| ConfigError::Toml {
        path: path.to_owned(),
        error,
    })
}

#[cfg(test)]
mod tests;
