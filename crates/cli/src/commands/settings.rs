//! Flags that set a node's settings.

use std::path::PathBuf;

use clap::Args;
use watershed_node::Config;

use crate::out::{self, Failure};

pub(crate) const EXAMPLES: &str =
    "Examples:\n  watershed config\n  watershed config --config w.toml --set budget=16MiB";

/// Flags win over `WATERSHED_*`, which win over the file.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct Flags {
    /// TOML file with settings.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Data folder [default: ./watershed-data].
    #[arg(long, value_name = "DIR")]
    data_dir: Option<String>,
    /// gRPC listen address [default: 127.0.0.1:4317].
    #[arg(long, value_name = "ADDR")]
    grpc_addr: Option<String>,
    /// HTTP listen address [default: 127.0.0.1:4318].
    #[arg(long, value_name = "ADDR")]
    http_addr: Option<String>,
    /// Listen address for PostgreSQL's clients [default: off].
    #[arg(long, value_name = "ADDR")]
    pg_addr: Option<String>,
    /// Number of shards; fixed when the data folder is created [default: 4].
    #[arg(long, value_name = "N")]
    shards: Option<String>,
    /// Time that archived events stay in the hot tier [default: 5m].
    #[arg(long, value_name = "DURATION")]
    hot_retention: Option<String>,
    /// Maximum time until an event is archived [default: 1m].
    #[arg(long, value_name = "DURATION")]
    flush_interval: Option<String>,
    /// Cluster addresses of the founders, or of running members, separated by commas.
    #[arg(long, value_name = "HOST:PORT,...")]
    join: Option<String>,
    /// Any other setting.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    set: Vec<String>,
}

impl Flags {
    /// Flags of a command that takes only `--config` and `--set`.
    pub(crate) fn of(config: Option<PathBuf>, set: Vec<String>) -> Self {
        Self {
            config,
            set,
            ..Self::default()
        }
    }

    /// The effective settings.
    pub(crate) fn load(&self) -> Result<Config, Failure> {
        Config::load(self.config.as_deref(), self.pairs()?)
            .map_err(|error| Failure::Usage(error.into()))
    }

    /// The same, after [`Self::load`] has accepted the flags.
    pub(crate) fn reload(&self) -> Result<Config, watershed_node::ConfigError> {
        Config::load(self.config.as_deref(), self.pairs().unwrap_or_default())
    }

    /// Whether `log_format` is `json`, even if other settings are wrong.
    pub(crate) fn logs_json(&self) -> bool {
        Config::logs_json(self.config.as_deref(), self.pairs().unwrap_or_default())
    }

    fn pairs(&self) -> Result<Vec<(String, String)>, Failure> {
        let named = [
            ("data_dir", &self.data_dir),
            ("grpc_addr", &self.grpc_addr),
            ("http_addr", &self.http_addr),
            ("pg_addr", &self.pg_addr),
            ("shards", &self.shards),
            ("join", &self.join),
            ("hot_retention", &self.hot_retention),
            ("flush_interval", &self.flush_interval),
        ];
        let mut flags = Vec::new();
        for pair in &self.set {
            let (key, value) = pair.split_once('=').ok_or_else(|| {
                // The text after another separator may be a secret.
                let key = pair.split([' ', ':']).next().unwrap_or_default();
                Failure::Usage(anyhow::anyhow!("--set {key}: KEY=VALUE is wanted"))
            })?;
            flags.push((key.to_owned(), value.to_owned()));
        }
        flags.extend(
            named
                .into_iter()
                .filter_map(|(key, value)| Some((key.to_owned(), value.clone()?))),
        );
        Ok(flags)
    }

    /// Those of them that describe the data folder and its lake.
    pub(crate) fn load_storage(&self) -> Result<watershed_storage::Settings, Failure> {
        (self.load()?.storage()).map_err(|error| Failure::Usage(error.into()))
    }
}

/// `watershed config`.
pub(crate) fn print(flags: &Flags) -> Result<(), Failure> {
    Ok(out::data(&flags.load()?.effective_toml())?)
}
