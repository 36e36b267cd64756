//! The ordinary connection beside the stream. It follows the catalog, and keeps the publications right.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use watershed_schema::sql::literal;

use crate::PumpError;
use crate::catalog::{Catalog, Table};
use crate::connection::Connection;
use crate::publication::{self, Publication, Step};
use crate::routes::Routes;
use crate::selection::Selection;
use crate::server::Server;

/// The catalog is read this often, unless that takes more than a fiftieth of the time.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);
const WATCH_SHARE: u32 = 50;
/// A table whose changes keep being lost gets a gap this often.
const GAP_INTERVAL: Duration = Duration::from_secs(60);
const COMMIT_PAUSE: Duration = Duration::from_millis(20);
const COMMIT_WAITS_MAX: usize = 500;

/// The plugin of a slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Plugin {
    Wal2json,
    Pgoutput {
        publications: Vec<String>,
        /// Whether the command maintains them.
        are_own: bool,
    },
}

impl Plugin {
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Wal2json => crate::wal2json::NAME,
            Self::Pgoutput { .. } => crate::pgoutput::NAME,
        }
    }
}

/// A gap that passes through the log, so that it is committed with its cause and stored once.
#[derive(Serialize, Deserialize)]
pub(crate) struct LoggedGap {
    pub(crate) schema: String,
    pub(crate) table: String,
    pub(crate) reason: String,
}

impl LoggedGap {
    pub(crate) fn prefix(slot: &str) -> String {
        format!("watershed-gap-{slot}")
    }
}

/// The knowledge of the tables that outlasts a connection.
#[derive(Default)]
pub(crate) struct Memory {
    pub(crate) routes: Routes,
    /// The `writes` of each table that are accounted for, and the time of its last gap.
    writes: HashMap<u32, (u64, Option<Instant>)>,
    /// The table under whose name each was last sent.
    targets: BTreeMap<u32, Option<u32>>,
}

pub(crate) struct Database<'a> {
    pub(crate) sql: Connection,
    pub(crate) server: Server,
    pub(crate) catalog: Catalog,
    pub(crate) plugin: Plugin,
    /// Those of the plugin that exist.
    pub(crate) publications: Vec<Publication>,
    pub(crate) selection: &'a Selection,
    pub(crate) slot: &'a str,
    pub(crate) memory: &'a mut Memory,
    pub(crate) next_watch: Instant,
}

impl Database<'_> {
    pub(crate) async fn read_catalog(&mut self) -> Result<(), PumpError> {
        self.catalog = Catalog::read(&mut self.sql).await?;
        self.memory.routes.update(&self.catalog, self.selection);
        Ok(())
    }

    pub(crate) async fn read_publications(&mut self) -> Result<(), PumpError> {
        if let Plugin::Pgoutput {
            publications,
            are_own,
        } = &self.plugin
        {
            self.publications = Publication::read(&mut self.sql, publications, *are_own).await?;
        }
        Ok(())
    }

    /// Reads the catalog again if it may lack a table that the transaction `xid` has changed.
    pub(crate) async fn look_for_table(&mut self, xid: u32) -> Result<(), PumpError> {
        if self.catalog.has_seen(xid) {
            return Ok(());
        }
        // A commit is in the log before other sessions see it.
        let is_running = format!(
            "SELECT to_json(EXISTS (SELECT FROM pg_locks WHERE transactionid = '{xid}'::xid))"
        );
        for _ in 0..COMMIT_WAITS_MAX {
            if !self.sql.value::<bool>(&is_running).await? {
                break;
            }
            sleep(COMMIT_PAUSE).await;
        }
        self.read_catalog().await
    }

    /// Whether the plugin sends the inserts of a table, and its updates and deletions.
    pub(crate) fn sends(&self, table: &Table) -> (bool, bool) {
        if self.plugin == Plugin::Wal2json {
            return (table.is_logged, table.is_logged && table.has_identity());
        }
        let covering = || {
            self.publications
                .iter()
                .filter(|it| table.is_logged && it.covers(table, &self.catalog))
        };
        (
            covering().any(|it| it.has_inserts),
            covering().any(|it| it.has_updates),
        )
    }

    /// The selected tables, each with those that have its rows. A publication of the user selects too.
    pub(crate) fn selected(&self) -> Vec<(&Table, Vec<&Table>)> {
        let mut selected = Vec::from_iter(self.catalog.selected(self.selection).into_values());
        if matches!(self.plugin, Plugin::Pgoutput { are_own: false, .. }) {
            selected.retain_mut(|(table, leaves)| {
                let mut named = self.selection.tables.iter().filter(|it| it.is_exact());
                let is_named = named.any(|it| it.matches(&table.schema, &table.name));
                leaves.retain(|leaf| is_named || self.sends(leaf) != (false, false));
                !leaves.is_empty()
            });
        }
        selected
    }

    /// The steps that the own publications need.
    pub(crate) fn steps(&self) -> Vec<Step<'_>> {
        match &self.plugin {
            Plugin::Pgoutput {
                publications,
                are_own: true,
            } => {
                let tables = (&self.catalog, self.selection);
                publication::steps(
                    publications,
                    &self.publications,
                    tables,
                    self.server.version,
                )
            }
            _ => Vec::new(),
        }
    }

    /// Whether the own publications lack their [event trigger](crate::guard).
    pub(crate) fn needs_guard(&self) -> bool {
        matches!(self.plugin, Plugin::Pgoutput { are_own: true, .. }) && !self.server.has_guard
    }

    /// Makes the publications for a new slot, whose history begins with the present counts of writes.
    pub(crate) async fn prepare(&mut self) -> Result<(), PumpError> {
        if self.needs_guard() && self.server.is_superuser {
            self.sql.query(&crate::guard::statements()).await?;
        }
        for statement in Vec::from_iter(self.steps().into_iter().map(|step| step.statement)) {
            self.sql.query(&statement).await?;
        }
        let writes = (self.catalog.tables.values()).map(|table| (table.oid, (table.writes, None)));
        self.memory.writes = writes.collect();
        self.read_publications().await
    }

    /// Follows changes of the schema, if that is due. A step that the server refuses is tried again next time.
    pub(crate) async fn watch(&mut self) -> Result<(), PumpError> {
        let since = Instant::now();
        if since < self.next_watch {
            return Ok(());
        }
        match self.follow().await {
            Err(PumpError::Server(error)) => tracing::warn!(%error, "cannot follow the schema"),
            other => other?,
        }
        self.next_watch = since + WATCH_INTERVAL.max(since.elapsed() * WATCH_SHARE);
        Ok(())
    }

    async fn follow(&mut self) -> Result<(), PumpError> {
        self.read_catalog().await?;
        self.read_publications().await?;
        if self.server.is_standby {
            return Ok(());
        }
        let steps = self.steps().into_iter().filter(|step| step.is_allowed);
        let scripts = Vec::from_iter(steps.map(|step| (self.script(&step), step.statement)));
        for (script, statement) in &scripts {
            match self.sql.query(script).await {
                Ok(_) => tracing::info!(statement, "changed a publication"),
                Err(PumpError::Server(error)) => {
                    tracing::warn!(statement, %error, "cannot change a publication");
                }
                Err(error) => return Err(error),
            }
        }
        if !scripts.is_empty() {
            self.read_publications().await?;
        }
        self.record_attachments().await?;
        self.record_unpublished().await
    }

    /// The statements of a step, which are one transaction. A table that has rows by then has a gap.
    /// An empty one is locked, so that none is written before the commit.
    fn script(&self, step: &Step<'_>) -> String {
        let Some(table) = step.opens else {
            return step.statement.clone();
        };
        let is_empty = self.is_empty(table);
        let lock = format!(
            "BEGIN IF {is_empty} THEN LOCK TABLE {} IN SHARE MODE NOWAIT; END IF; END",
            table.sql
        );
        let gap = self.gap_if(
            &format!("NOT {is_empty}"),
            table,
            "it had rows before it was published",
        );
        format!("DO {}; {}; {gap}", literal(&lock), step.statement)
    }

    /// A condition: no row was ever written to the table.
    fn is_empty(&self, table: &Table) -> String {
        let oids = self.catalog.leaves(table).map(|leaf| leaf.oid.to_string());
        let oids = Vec::from_iter(oids).join(",");
        format!(
            "(SELECT coalesce(sum(pg_relation_size(id)), 0) = 0 FROM unnest('{{{oids}}}'::oid[]) id)"
        )
    }

    /// A statement that records a gap under a condition.
    fn gap_if(&self, condition: &str, table: &Table, reason: &str) -> String {
        let gap = serde_json::json!(LoggedGap {
            schema: table.schema.clone(),
            table: table.name.clone(),
            reason: reason.to_owned(),
        });
        let (prefix, gap) = (
            literal(&LoggedGap::prefix(self.slot)),
            literal(&gap.to_string()),
        );
        format!("SELECT pg_logical_emit_message(true, {prefix}, {gap}::text) WHERE {condition}")
    }

    /// The rows of a partition that was attached, detached or dropped have moved without a change in the log.
    async fn record_attachments(&mut self) -> Result<(), PumpError> {
        let (mut targets, mut statements) = (BTreeMap::new(), Vec::new());
        for table in self.catalog.tables.values().filter(|it| !it.is_partitioned) {
            let target = self.catalog.target(table, self.selection).map(|it| it.oid);
            targets.insert(table.oid, target);
            let Some(before) = self
                .memory
                .targets
                .get(&table.oid)
                .filter(|it| **it != target)
            else {
                continue;
            };
            let parents = [*before, target]
                .into_iter()
                .flatten()
                .filter(|oid| *oid != table.oid);
            for parent in parents.filter_map(|oid| self.catalog.tables.get(&oid)) {
                let reason = format!("{} was attached or detached with its rows", table.sql);
                statements.push(self.gap_if(
                    &format!("NOT {}", self.is_empty(table)),
                    parent,
                    &reason,
                ));
            }
        }
        let dropped = (self.memory.targets.iter()).filter(|(oid, _)| !targets.contains_key(oid));
        for parent in BTreeSet::from_iter(dropped.filter_map(|(_, target)| *target)) {
            let gap = |parent| self.gap_if("true", parent, "one of its partitions was dropped");
            statements.extend(self.catalog.tables.get(&parent).map(gap));
        }
        if !statements.is_empty() {
            self.sql.query(&statements.join(";")).await?;
        }
        self.memory.targets = targets;
        Ok(())
    }

    /// `pgoutput` leaves out what is not published without a word, but the statistics count it.
    async fn record_unpublished(&mut self) -> Result<(), PumpError> {
        let (mut writes, mut statements) = (HashMap::new(), Vec::new());
        let selected = self
            .selected()
            .into_iter()
            .filter(|_| self.plugin != Plugin::Wal2json);
        for table in selected
            .flat_map(|(_, leaves)| leaves)
            .filter(|it| it.is_logged)
        {
            let known = self.memory.writes.get(&table.oid).copied();
            let (mut count, mut last_gap) = known.unwrap_or_default();
            let (has_inserts, has_updates) = self.sends(table);
            let is_due = last_gap.is_none_or(|at| at.elapsed() > GAP_INTERVAL);
            if has_inserts && has_updates {
                count = table.writes;
            } else if is_due && !has_inserts {
                let has_rows = format!("NOT {}", self.is_empty(table));
                statements.push(self.gap_if(&has_rows, table, "it is not published"));
                last_gap = Some(Instant::now());
            } else if is_due && table.writes != count && table.writes > 0 {
                let reason =
                    "its updates and deletions are not published, as without a replica identity";
                statements.push(self.gap_if("true", table, reason));
                (count, last_gap) = (table.writes, Some(Instant::now()));
            }
            writes.insert(table.oid, (count, last_gap));
        }
        if !statements.is_empty() {
            self.sql.query(&statements.join(";")).await?;
        }
        self.memory.writes = writes;
        Ok(())
    }
}
