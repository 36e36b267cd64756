//! The facts about a PostgreSQL server and its slot.

use serde::Deserialize;
use watershed_schema::sql::literal;

use crate::connection::Connection;
use crate::{Lsn, PumpError};

/// The end of the log, also on a standby.
const END: &str =
    "CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END";
/// From this release on, a slot can survive a fail-over.
const FAILOVER_VERSION: u32 = 170_000;

#[derive(Debug, Deserialize)]
pub(crate) struct Server {
    pub(crate) version: u32,
    pub(crate) database: String,
    /// The names of the database and the role in a statement.
    pub(crate) database_sql: String,
    pub(crate) role_sql: String,
    pub(crate) is_standby: bool,
    pub(crate) is_logical: bool,
    /// Whether `max_slot_wal_keep_size` has no limit.
    pub(crate) is_unbounded: bool,
    pub(crate) may_create: bool,
    pub(crate) is_superuser: bool,
    /// Whether the [event trigger](crate::guard) exists and is enabled.
    pub(crate) has_guard: bool,
    pub(crate) time_us: i64,
    pub(crate) end: Lsn,
    pub(crate) slot: Option<Slot>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Slot {
    pub(crate) plugin: Option<String>,
    pub(crate) database: Option<String>,
    /// The process that reads it.
    pub(crate) active_pid: Option<u32>,
    pub(crate) restart_lsn: Option<Lsn>,
    pub(crate) confirmed_flush_lsn: Option<Lsn>,
    wal_status: Option<String>,
    invalidation_reason: Option<String>,
    #[serde(default)]
    pub(crate) failover: bool,
    /// Whether a standby copies it from its primary.
    #[serde(default)]
    pub(crate) synced: bool,
}

impl Slot {
    /// Whether the server has removed what it needs.
    pub(crate) fn is_lost(&self) -> bool {
        self.wal_status.as_deref() == Some("lost") || self.invalidation_reason.is_some()
    }
}

impl Server {
    pub(crate) async fn read(sql: &mut Connection, slot: &str) -> Result<Self, PumpError> {
        let query = format!(
            "SELECT json_build_object('version', current_setting('server_version_num')::int,
              'database', current_database(), 'database_sql', quote_ident(current_database()), 'role_sql', quote_ident(current_user),
              'is_standby', pg_is_in_recovery(), 'is_logical', current_setting('wal_level') = 'logical',
              'is_unbounded', coalesce(current_setting('max_slot_wal_keep_size', true) = '-1', false),
              'may_create', has_database_privilege(current_database(), 'CREATE'),
              'is_superuser', current_setting('is_superuser')::bool, 'has_guard', EXISTS (SELECT FROM pg_event_trigger WHERE evtname = {} AND evtenabled IN ('O', 'A')),
              'time_us', (extract(epoch FROM now()) * 1e6)::int8, 'end', {END},
              'slot', (SELECT to_json(s) FROM pg_replication_slots s WHERE slot_name = {}))",
            literal(crate::guard::NAME),
            literal(slot)
        );
        sql.value(&query).await
    }

    pub(crate) fn has_failover(&self) -> bool {
        self.version >= FAILOVER_VERSION && !self.is_standby
    }

    /// The slot, if it can be read.
    pub(crate) fn usable_slot(&self) -> Option<&Slot> {
        self.slot.as_ref().filter(|slot| !slot.is_lost())
    }
}
