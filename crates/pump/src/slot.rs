//! The commands of a replication connection, before its stream begins.

use watershed_schema::sql::literal;

use crate::connection::Connection;
use crate::{Lsn, PumpError, wal2json};

/// The log that the changes come from. LSNs of two servers may be equal, these are not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    /// The cluster's identifier, made when it was initialised.
    pub(crate) cluster: String,
    /// It grows when a standby is promoted.
    pub(crate) timeline: u32,
    end: Lsn,
}

fn parsed<T: std::str::FromStr>(
    rows: &[Vec<Option<String>>],
    column: usize,
) -> Result<T, PumpError> {
    let value = rows
        .first()
        .and_then(|row| row.get(column)?.as_ref()?.parse().ok());
    value
        .ok_or_else(|| PumpError::Protocol("unexpected result of a replication command".to_owned()))
}

impl Origin {
    pub(crate) async fn read(connection: &mut Connection) -> Result<Self, PumpError> {
        let rows = connection.query("IDENTIFY_SYSTEM").await?;
        Ok(Self {
            cluster: parsed(&rows, 0)?,
            timeline: parsed(&rows, 1)?,
            end: parsed(&rows, 2)?,
        })
    }

    /// The position up to which this server has the log of a timeline; 0 if it has another history.
    pub(crate) async fn end_of(
        &self,
        timeline: u32,
        connection: &mut Connection,
    ) -> Result<Lsn, PumpError> {
        if timeline >= self.timeline {
            return Ok(if timeline == self.timeline {
                self.end
            } else {
                Lsn(0)
            });
        }
        let command = format!("TIMELINE_HISTORY {}", self.timeline);
        let history: String = parsed(&connection.query(&command).await?, 1)?;
        let end = history.lines().find_map(|line| {
            let mut parts = line.split_ascii_whitespace();
            (parts.next()?.parse() == Ok(timeline)).then(|| parts.next()?.parse().ok())?
        });
        Ok(end.unwrap_or_default())
    }
}

/// The kinds of new slots.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Plain,
    Failover,
    /// It ends with its connection.
    Temporary,
}

/// Creates a slot, and returns its first position. That waits for the transactions that are running.
/// With `uses_snapshot`, the connection is left in a transaction that sees the database at that position.
pub(crate) async fn create(
    connection: &mut Connection,
    (name, plugin, kind): (&str, &str, Kind),
    uses_snapshot: bool,
) -> Result<Lsn, PumpError> {
    if uses_snapshot {
        connection
            .query("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")
            .await?;
    }
    let options = match (kind, uses_snapshot) {
        (Kind::Failover, true) => "(SNAPSHOT 'use', FAILOVER true)",
        (Kind::Failover, false) => "(SNAPSHOT 'nothing', FAILOVER true)",
        (_, true) => "USE_SNAPSHOT",
        (_, false) => "NOEXPORT_SNAPSHOT",
    };
    let temporary = if kind == Kind::Temporary {
        "TEMPORARY"
    } else {
        ""
    };
    let command =
        format!("CREATE_REPLICATION_SLOT \"{name}\" {temporary} LOGICAL {plugin} {options}");
    connection.send_query(&command).await?;
    parsed(&connection.rows(connection.long_patience()).await?, 1)
}

pub(crate) async fn remove(connection: &mut Connection, name: &str) -> Result<(), PumpError> {
    let command = format!("DROP_REPLICATION_SLOT \"{name}\"");
    connection.query(&command).await.map(drop)
}

/// A name for a temporary slot.
pub(crate) fn temporary_name() -> String {
    format!("watershed_{}", crate::checkpoint::random_name())
}

/// Whether the server has wal2json. No catalog lists plugins, so this tries one.
pub(crate) async fn has_wal2json(connection: &mut Connection) -> Result<bool, PumpError> {
    let name = temporary_name();
    connection.query("SET lock_timeout = '100ms'").await?;
    let has = match create(connection, (&name, wal2json::NAME, Kind::Temporary), false).await {
        Ok(_) => remove(connection, &name).await.map(|()| true),
        Err(PumpError::PluginMissing(_)) => Ok(false),
        // It was loaded before the wait for other transactions.
        Err(PumpError::Server(error)) if error.is_lock_timeout() => Ok(true),
        Err(error) => Err(error),
    }?;
    connection.query("RESET lock_timeout").await?;
    Ok(has)
}

/// The command that begins the stream, with the transactions that commit at `from` or later.
pub(crate) fn start_command(slot: &str, from: Lsn, options: &[(&str, String)]) -> String {
    let options = (options.iter()).map(|(name, value)| format!("\"{name}\" {}", literal(value)));
    let options = Vec::from_iter(options).join(", ");
    format!("START_REPLICATION SLOT \"{slot}\" LOGICAL {from} ({options})")
}
