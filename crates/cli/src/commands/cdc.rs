//! `watershed cdc`: changes of a database that this program fetches itself.

use clap::{Args, Subcommand};
use watershed_pump::{PumpError, Settings, TlsFiles};

use crate::out::{self, Failure};
use crate::signals;
use crate::target::Access;

pub(crate) const EXAMPLES: &str = "Examples:
  watershed cdc postgres --url postgres://repl:secret@127.0.0.1/shop --slot watershed --create-slot --dry-run
  watershed cdc postgres --url postgres://repl:secret@127.0.0.1/shop --slot watershed --create-slot --snapshot
  WATERSHED_POSTGRES_URL=postgres:///shop?host=/run/postgresql watershed cdc postgres --slot watershed --table 'public.*'

The server needs `wal_level = logical`, and the role REPLICATION. A slot keeps the server's log until its changes are
durable here: drop an unused slot with SELECT pg_drop_replication_slot('watershed').";

#[derive(Args)]
pub(crate) struct Flags {
    #[command(subcommand)]
    database: Database,
}

#[derive(Subcommand)]
enum Database {
    /// Stream the changes of a PostgreSQL database from a replication slot, until SIGTERM or Ctrl-C.
    #[command(after_help = EXAMPLES)]
    Postgres(Postgres),
}

#[derive(Args)]
struct Postgres {
    /// The database: postgres://user:password@host:port/database; `?host=/folder` is a socket.
    /// `sslmode`, `sslrootcert`, `sslcert` and `sslkey` work as in libpq.
    #[arg(
        long,
        env = "WATERSHED_POSTGRES_URL",
        hide_env_values = true,
        value_name = "URL"
    )]
    url: String,
    /// Name of the replication slot.
    #[arg(long, value_name = "NAME")]
    slot: String,
    /// Create the slot if there is none, or if it is lost. Changes before it are not seen.
    #[arg(long)]
    create_slot: bool,
    /// Table as schema.table, `*` for all; several may be given; none is all tables.
    #[arg(long = "table", value_name = "TABLE")]
    tables: Vec<String>,
    /// Table that is not sent, in the same form; several may be given.
    #[arg(long = "exclude-table", value_name = "TABLE")]
    excluded_tables: Vec<String>,
    /// Column that is not sent, as schema.table.column; `*` is any schema or table; several may be given.
    #[arg(long = "exclude-column", value_name = "COLUMN")]
    excluded_columns: Vec<String>,
    /// Publication that pgoutput sends. Without one, the plugin is wal2json if the server has it.
    #[arg(long = "publication", value_name = "NAME")]
    publications: Vec<String>,
    /// Copy the existing rows first. An interrupted copy goes on, and a finished one is not repeated.
    #[arg(long)]
    snapshot: bool,
    /// List the tables, the hidden columns and the problems, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// HTTP address of a node.
    #[arg(
        long,
        env = "WATERSHED_HTTP_ENDPOINT",
        default_value = "http://127.0.0.1:4318",
        value_name = "URL"
    )]
    to: String,
    /// Tenant to send to. Not needed with a key for a single tenant.
    #[arg(long, env = "WATERSHED_TENANT", value_name = "NAME")]
    tenant: Option<String>,
    /// Skip changes that the node rejects and record a gap, instead of exiting.
    #[arg(long)]
    skip_rejected: bool,
    #[command(flatten)]
    access: Access,
}

impl Postgres {
    fn settings(self) -> Result<Settings, Failure> {
        let mut settings = Settings::new(self.url, self.slot, self.to);
        settings.create_slot = self.create_slot;
        settings.tables = self.tables;
        settings.excluded_tables = self.excluded_tables;
        settings.excluded_columns = self.excluded_columns;
        settings.publications = self.publications;
        settings.snapshot = self.snapshot;
        settings.headers.extend(
            self.tenant
                .map(|tenant| ("x-scope-orgid".to_owned(), tenant)),
        );
        settings.skip_rejected = self.skip_rejected;
        if let Some(key) = self.access.key()? {
            settings
                .headers
                .push(("authorization".to_owned(), format!("Bearer {key}")));
        }
        settings.tls = TlsFiles {
            ca: self.access.ca_file,
            cert: self.access.client_cert_file,
            key: self.access.client_key_file,
        };
        Ok(settings)
    }
}

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    watershed_node::init_telemetry(&watershed_node::Config::default()).map_err(Failure::Usage)?;
    let Database::Postgres(postgres) = flags.database;
    if postgres.dry_run {
        let plan = watershed_pump::plan(postgres.settings()?).await?;
        out::data(&plan.to_string())?;
        return match plan.is_possible() {
            true => Ok(()),
            false => Err(Failure::refused("the command would not start")),
        };
    }
    let report = watershed_pump::run(postgres.settings()?, signals::shutdown_signal()?).await?;
    out::print_note(&format!(
        "{} changes in {} requests, {} passed over; the slot is confirmed up to {}",
        report.changes, report.requests, report.rejected, report.confirmed
    ));
    Ok(())
}

impl From<PumpError> for Failure {
    fn from(error: PumpError) -> Self {
        match error {
            PumpError::Setting { .. } => Self::Usage(error.into()),
            error => Self::Refused(error.into()),
        }
    }
}
