//! `watershed keys`: create, list, revoke and rotate API keys.
//!
//! A new key is the only text on stdout, so it can be redirected to a file.

use std::time::Duration;

use chrono::{DateTime, SecondsFormat, Utc};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use unicode_width::UnicodeWidthStr as _;
use watershed_client::{ApiKey, CreateKeyRequest, CreatedKey, KeyAdmin};

use crate::out::{self, Failure};
use crate::target::NodeAddress;

pub(crate) const EXAMPLES: &str = "Examples:
  (umask 077; set -C; watershed keys create --tenant '*' --scope admin --name operator > admin.key)
  export WATERSHED_KEY_FILE=admin.key
  watershed keys create --tenant acme --scope ingest --expires 90d
  watershed keys create --tenant acme --scope ingest --origin https://shop.example
  watershed keys list
  watershed keys rotate 3kTq9ZbX0aLm --overlap 24h
  watershed keys revoke 3kTq9ZbX0aLm";

const LOCKS_OUT: &str = "This is the node's first key. Unless the node has auth = \"off\", it then refuses all requests
without a key, and you have no lasting admin key to query all data or to create more keys. Create that one first:
  watershed keys create --tenant '*' --scope admin --name operator";

#[derive(Args)]
pub(crate) struct Flags {
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand)]
enum Action {
    /// Create a key and print it. It cannot be shown again.
    #[command(after_help = EXAMPLES)]
    Create(Create),
    /// List keys, without their secrets.
    List(Common),
    /// Revoke a key on all nodes and end its open streams.
    Revoke {
        /// Id of the key, from `watershed keys list`.
        id: String,
        #[command(flatten)]
        common: Common,
    },
    /// Replace a key with a new one that has the same rights, and print it.
    Rotate {
        /// Id of the key, from `watershed keys list`.
        id: String,
        /// Time for which the old key stays valid.
        #[arg(long, default_value = "24h", value_name = "DURATION", value_parser = crate::time::lifetime)]
        overlap: Duration,
        #[command(flatten)]
        common: Common,
    },
}

#[derive(Args)]
struct Common {
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    node: NodeAddress,
}

impl Common {
    async fn keys(&self) -> Result<KeyAdmin, Failure> {
        Ok(self.node.builder()?.connect().await?.keys())
    }

    /// Whether the node has no key, and needs none.
    async fn is_new_and_open(&self) -> Result<bool, Failure> {
        if !self.keys().await?.list().await?.is_empty() {
            return Ok(false);
        }
        // The caller's key may be the admin key of the settings. An open node ignores any key.
        let stranger = self.node.builder()?.key("none").connect().await?;
        Ok(stranger.keys().list().await.is_ok())
    }
}

#[derive(Args)]
struct Create {
    /// Tenant that the key is valid for, or '*' for all. Can be repeated.
    #[arg(long, required = true, value_delimiter = ',', value_name = "NAME")]
    tenant: Vec<String>,
    /// Scope of the key; edit changes stored objects, admin includes the others. Can be repeated.
    #[arg(long, required = true, value_delimiter = ',', value_parser = ["ingest", "query", "edit", "admin"])]
    scope: Vec<String>,
    /// Label shown in the list and in audit events.
    #[arg(long)]
    name: Option<String>,
    /// Lifetime, for example 90d. By default the key expires with the one that creates it.
    #[arg(long, value_name = "DURATION", value_parser = crate::time::lifetime)]
    expires: Option<Duration>,
    /// Create a public key (wsp_) for web pages of this origin. Can be repeated.
    #[arg(long, value_delimiter = ',', value_name = "URL")]
    origin: Vec<String>,
    /// Limit of events per second on each node.
    #[arg(long, value_name = "COUNT")]
    events_per_second: Option<u64>,
    /// Limit of uncompressed bytes per second on each node.
    #[arg(long, value_name = "BYTES")]
    bytes_per_second: Option<u64>,
    /// On a terminal, do not ask before a first key that leaves the node without a lasting admin key.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    common: Common,
}

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    match flags.action {
        Action::Create(flags) => create(flags).await,
        Action::List(common) => {
            let keys = common.keys().await?.list().await?;
            Ok(out::data(&if common.json {
                format!("{:#}\n", keys.iter().map(to_json).collect::<Value>())
            } else {
                table(&keys)
            })?)
        }
        Action::Revoke { id, common } => {
            let key = common.keys().await?.revoke(&id).await?;
            out::print_note(&format!("revoked key {}", key.id));
            if common.json {
                out::data(&format!("{:#}\n", to_json(&key)))?;
            }
            Ok(())
        }
        Action::Rotate {
            id,
            overlap,
            common,
        } => {
            print_created(common.keys().await?.rotate(&id, overlap).await?, &common)?;
            let overlap = humantime::format_duration(overlap);
            out::print_note(&format!("the old key expires in {overlap} at the latest"));
            Ok(())
        }
    }
}

async fn create(flags: Create) -> Result<(), Failure> {
    let expires_in_ms = match flags.expires.map(|lifetime| lifetime.as_millis()) {
        Some(0) => return Err(Failure::usage("--expires must be at least 1ms")),
        Some(ms) => u64::try_from(ms).unwrap_or(u64::MAX),
        None => 0,
    };
    let is_lasting_admin = expires_in_ms == 0
        && flags.tenant == ["*"]
        && flags.scope.iter().any(|scope| scope == "admin");
    if !is_lasting_admin
        && !flags.yes
        && out::is_interactive()
        && flags.common.is_new_and_open().await?
    {
        out::print_note(LOCKS_OUT);
        if !out::confirm("Create this key anyway?").await {
            return Err(Failure::refused("no key was created"));
        }
    }
    let request = CreateKeyRequest {
        name: flags.name.unwrap_or_default(),
        scopes: flags.scope,
        tenants: flags.tenant,
        origins: flags.origin,
        expires_in_ms,
        events_per_second: flags.events_per_second.unwrap_or_default(),
        bytes_per_second: flags.bytes_per_second.unwrap_or_default(),
    };
    let created = flags.common.keys().await?.create(request).await?;
    print_created(created, &flags.common)
}

fn print_created(created: CreatedKey, common: &Common) -> Result<(), Failure> {
    let key = created.key.unwrap_or_default();
    if common.json {
        let mut json = to_json(&key);
        json["key"] = created.secret.into();
        out::data(&format!("{json:#}\n"))?;
    } else {
        out::data(&format!("{}\n", created.secret))?;
    }
    out::print_note(&format!("created key {}; it cannot be shown again", key.id));
    for warning in created.warnings {
        out::print_note(&format!("warning: {warning}"));
    }
    Ok(())
}

fn time(at_ms: i64) -> Option<String> {
    let time = DateTime::from_timestamp_millis(at_ms).filter(|_| at_ms != 0)?;
    Some(time.to_rfc3339_opts(SecondsFormat::Secs, true))
}

fn state(key: &ApiKey) -> &'static str {
    if key.revoked_at_ms != 0 {
        "revoked"
    } else if (1..=Utc::now().timestamp_millis()).contains(&key.expires_at_ms) {
        "expired"
    } else if key.replaced_by.is_empty() {
        "active"
    } else {
        "rotated"
    }
}

fn to_json(key: &ApiKey) -> Value {
    json!({
        "id": key.id,
        "name": key.name,
        "state": state(key),
        "scopes": key.scopes,
        "tenants": key.tenants,
        "origins": key.origins,
        "events_per_second": key.events_per_second,
        "bytes_per_second": key.bytes_per_second,
        "created_at": time(key.created_at_ms),
        "created_by": Some(&key.created_by).filter(|id| !id.is_empty()),
        "expires_at": time(key.expires_at_ms),
        "last_used_at": time(key.last_used_at_ms),
        "revoked_at": time(key.revoked_at_ms),
        "replaced_by": Some(&key.replaced_by).filter(|id| !id.is_empty()),
    })
}

fn table(keys: &[ApiKey]) -> String {
    let header = [
        "id",
        "name",
        "state",
        "scopes",
        "tenants",
        "created",
        "expires",
        "last used",
        "origins",
        "created by",
    ];
    let when = |at_ms| time(at_ms).unwrap_or_else(|| "never".to_owned());
    let mut rows = vec![header.map(str::to_owned)];
    rows.extend(keys.iter().map(|key| {
        [
            key.id.clone(),
            key.name.clone(),
            state(key).to_owned(),
            key.scopes.join(","),
            key.tenants.join(","),
            when(key.created_at_ms),
            when(key.expires_at_ms),
            when(key.last_used_at_ms),
            key.origins.join(","),
            key.created_by.clone(),
        ]
    }));
    let width = |column: usize| rows.iter().map(|row| row[column].width()).max();
    let widths: Vec<usize> = (0..header.len()).filter_map(width).collect();
    let mut text = String::new();
    for row in &rows {
        for (cell, width) in row.iter().zip(&widths) {
            text.push_str(cell);
            text.push_str(&" ".repeat(width - cell.width() + 2));
        }
        text.truncate(text.trim_end().len());
        text.push('\n');
    }
    text
}
