//! One attempt: connect, check, find the place to resume at, copy the existing rows, and stream.

use std::time::Duration;

use tokio::time::Instant;
use watershed_sources::cdc::checkpoint::{Checkpoint, Resumption};

use crate::address::Address;
use crate::batch::Batcher;
use crate::catalog::Catalog;
use crate::change::Begin;
use crate::checkpoint::{Found, Start};
use crate::connection::{Connection, Mode};
use crate::database::{Database, Memory, Plugin};
use crate::delivery::Delivery;
use crate::publication::{self, Publication};
use crate::replication::Replication;
use crate::selection::Selection;
use crate::server::Server;
use crate::slot::{self, Kind, Origin};
use crate::snapshot::Copy;
use crate::stream::Stream;
use crate::{Lsn, Plan, PumpError, Report, Settings, Stop, pgoutput, wal2json};

/// The first release that decodes on a standby.
const STANDBY_VERSION: u32 = 160_000;

/// State that outlives a connection.
pub(crate) struct Session {
    settings: Settings,
    address: Address,
    selection: Selection,
    memory: Memory,
    delivery: Delivery,
    /// The longest silence of the server.
    pub(crate) patience: Duration,
    /// Whether the plan has been checked and logged.
    has_started: bool,
}

/// An attempt whose connections are open.
struct Attempt<'a> {
    settings: &'a Settings,
    delivery: &'a mut Delivery,
    database: Database<'a>,
    connection: Connection,
    origin: Origin,
}

impl Session {
    pub(crate) fn new(settings: Settings) -> Result<Self, PumpError> {
        settings.check()?;
        Ok(Self {
            address: Address::parse(&settings.url)?,
            selection: Selection::new(&settings)?,
            memory: Memory::default(),
            delivery: Delivery::new(&settings)?,
            patience: settings.read_timeout,
            has_started: false,
            settings,
        })
    }

    pub(crate) fn report(&self) -> Report {
        self.delivery.report
    }

    /// Opens both connections. Without the right to replicate, the plan can still be made.
    async fn open(
        &mut self,
    ) -> Result<
        (
            Database<'_>,
            Option<(Connection, Origin)>,
            &Settings,
            &mut Delivery,
        ),
        PumpError,
    > {
        let settings = &self.settings;
        let mut sql = Connection::open(&self.address, Mode::Sql, self.patience).await?;
        let server = Server::read(&mut sql, &settings.slot).await?;
        let mut replication =
            match Connection::open(&self.address, Mode::Replication, self.patience).await {
                Ok(mut connection) => {
                    let origin = Origin::read(&mut connection).await?;
                    self.delivery.source.cluster.clone_from(&origin.cluster);
                    self.delivery.source.database.clone_from(&server.database);
                    Some((connection, origin))
                }
                Err(PumpError::Permission(_)) => None,
                Err(error) => return Err(error),
            };
        let slot = server.slot.as_ref();
        let is_copy = slot.map_or(self.has_started, |slot| slot.synced);
        if server.is_standby && (server.version < STANDBY_VERSION || is_copy) {
            return Err(PumpError::Waiting("the server is a standby".to_owned()));
        }
        let connection = replication.as_mut().map(|(connection, _)| connection);
        let plugin = choose_plugin(settings, &server, &mut sql, connection).await?;
        let mut database = Database {
            sql,
            server,
            catalog: Catalog::default(),
            plugin,
            publications: Vec::new(),
            selection: &self.selection,
            slot: &settings.slot,
            memory: &mut self.memory,
            next_watch: Instant::now(),
        };
        database.read_catalog().await?;
        database.read_publications().await?;
        Ok((database, replication, settings, &mut self.delivery))
    }

    pub(crate) async fn plan(&mut self) -> Result<Plan, PumpError> {
        let (database, replication, settings, delivery) = self.open().await?;
        let known = delivery.resumption().await;
        Ok(plan(
            &database,
            settings,
            replication.is_some(),
            &known,
            delivery,
        ))
    }

    /// Connects, and sends changes until a stop is requested.
    pub(crate) async fn run(&mut self, stop: &Stop) -> Result<(), PumpError> {
        let (has_started, patience) = (self.has_started, self.patience);
        let mut is_checked = false;
        let result = async {
            let Some((attempt, known)) = stop
                .unless_requested(Box::pin(self.check(has_started)))
                .await
                .transpose()?
            else {
                return Ok(());
            };
            is_checked = true;
            Box::pin(attempt.run(known, stop, patience)).await
        };
        let result = result.await;
        self.has_started |= is_checked;
        result
    }

    async fn check(
        &mut self,
        has_started: bool,
    ) -> Result<(Attempt<'_>, Result<Resumption, PumpError>), PumpError> {
        let (database, replication, settings, delivery) = self.open().await?;
        // The slot is read first. So the checkpoint is not behind it, even if another command has just ended.
        let known = delivery.resumption().await;
        let (plan, slot) = (
            plan(&database, settings, replication.is_some(), &known, delivery),
            database.server.usable_slot(),
        );
        let is_new_plan =
            !has_started && (!plan.is_possible() || slot.is_none_or(|it| it.active_pid.is_none()));
        if is_new_plan {
            plan.log();
        }
        if slot.is_none()
            && !settings.create_slot
            && let Ok(Resumption {
                checkpoint: Some(checkpoint),
                ..
            }) = &known
        {
            delivery.checkpoint = checkpoint.clone();
            delivery
                .gap("the slot is missing or lost, and no changes arrive")
                .await?;
        }
        // Later, a table that was dropped must not end a stream that works.
        let is_fatal = !plan.is_possible() && (!has_started || slot.is_none());
        let Some((connection, origin)) = replication.filter(|_| !is_fatal) else {
            return Err(PumpError::Problems(plan.errors()));
        };
        if let Some(pid) = slot.and_then(|slot| slot.active_pid) {
            return Err(PumpError::Waiting(format!(
                "process {pid} is using the slot"
            )));
        }
        let attempt = Attempt {
            settings,
            delivery,
            database,
            connection,
            origin,
        };
        Ok((attempt, known))
    }
}

fn plan(
    database: &Database<'_>,
    settings: &Settings,
    may_replicate: bool,
    known: &Result<Resumption, PumpError>,
    delivery: &Delivery,
) -> Plan {
    let kept = known
        .as_ref()
        .map_or(Some(&[][..]), |it| it.keep_columns.as_deref());
    let is_copied = |it: &Checkpoint| it.snapshot.is_some_and(|snapshot| snapshot.is_done);
    let is_done = known
        .as_ref()
        .is_ok_and(|it| it.checkpoint.as_ref().is_some_and(is_copied));
    let mut plan = Plan::new(
        database,
        &Settings {
            snapshot: settings.snapshot && !is_done,
            ..settings.clone()
        },
        kept,
    );
    if !may_replicate {
        let role = &database.server.role_sql;
        let text = format!("role {role} may not replicate: it needs REPLICATION");
        plan.problem(true, text, format!("ALTER ROLE {role} REPLICATION;"));
    }
    match known {
        Err(error) => plan.problem(
            !error.is_retryable(),
            error.to_string(),
            "check --to and the key",
        ),
        Ok(_) if !delivery.has_checkpoints => {
            let text = "the node has no checkpoints: it may store credentials and repeated changes, and takes no gap and no snapshot";
            plan.problem(
                settings.snapshot,
                text,
                "upgrade it to 0.1.5, and let /v1/cdc/checkpoint through to it",
            );
        }
        Ok(_) => {}
    }
    plan
}

/// A slot keeps its plugin. A new one has wal2json if the server has it, and nothing asks for `pgoutput`.
async fn choose_plugin(
    settings: &Settings,
    server: &Server,
    sql: &mut Connection,
    replication: Option<&mut Connection>,
) -> Result<Plugin, PumpError> {
    if !settings.publications.is_empty() {
        let publications = settings.publications.clone();
        return Ok(Plugin::Pgoutput {
            publications,
            are_own: false,
        });
    }
    let publications = publication::own_names(&settings.slot);
    let is_wal2json = match (server.usable_slot(), replication) {
        (Some(slot), _) => slot.plugin.as_deref() != Some(pgoutput::NAME),
        _ if !Publication::read(sql, &publications, true)
            .await?
            .is_empty() =>
        {
            false
        }
        (None, Some(connection)) if server.is_logical => slot::has_wal2json(connection).await?,
        (None, _) => true,
    };
    Ok(match is_wal2json {
        true => Plugin::Wal2json,
        false => Plugin::Pgoutput {
            publications,
            are_own: true,
        },
    })
}

impl Attempt<'_> {
    async fn run(
        mut self,
        known: Result<Resumption, PumpError>,
        stop: &Stop,
        patience: Duration,
    ) -> Result<(), PumpError> {
        let Some((start, snapshot)) = stop
            .unless_requested(Box::pin(self.start(known)))
            .await
            .transpose()?
        else {
            return Ok(());
        };
        let checkpoint = &self.delivery.checkpoint;
        if checkpoint
            .snapshot
            .map_or(self.settings.snapshot, |it| !it.is_done)
            && !Box::pin(self.copy(snapshot, stop)).await?
        {
            return Ok(());
        }
        let options = match &self.database.plugin {
            Plugin::Pgoutput { publications, .. } => pgoutput::options(publications),
            Plugin::Wal2json => {
                let (catalog, selection) = (&self.database.catalog, self.database.selection);
                // Any table may become a partition of a selected one.
                let has_parent = catalog
                    .selected(selection)
                    .values()
                    .any(|it| it.0.is_partitioned);
                let skipped = (catalog.tables.values())
                    .filter(|it| !has_parent && catalog.target(it, selection).is_none());
                wal2json::options(skipped.map(|it| (&*it.schema, &*it.name)))
            }
        };
        let (settings, checkpoint) = (self.settings, &self.delivery.checkpoint);
        let command = slot::start_command(&settings.slot, Lsn(checkpoint.confirmed), &options);
        let replication = Replication::start(self.connection, &command).await?;
        tracing::info!(slot = %settings.slot, from = %Lsn(checkpoint.confirmed), to = %settings.to, "streaming");
        let stream = (&self.delivery.source, &*checkpoint.stream);
        let batcher = Batcher::new(settings, stream, (checkpoint.stored, start.stored));
        let stream = Stream::new(
            (replication, batcher),
            &mut self.database,
            self.delivery,
            settings,
        );
        Box::pin(stream.run(stop, patience)).await
    }

    /// Makes the slot if need be, and records a gap and the first checkpoint. Returns the snapshot of a new slot.
    async fn start(
        &mut self,
        known: Result<Resumption, PumpError>,
    ) -> Result<(Start, Option<Begin>), PumpError> {
        let (settings, server) = (self.settings, &self.database.server);
        let (time_us, was_lost) = (server.time_us, server.slot.is_some());
        let confirmed = server
            .usable_slot()
            .map(|slot| slot.confirmed_flush_lsn.unwrap_or_default());
        // A plain slot is made even without the node, so that it keeps the changes from now on.
        let known = match known {
            Err(error) if confirmed.is_none() && (was_lost || settings.snapshot) => {
                return Err(error);
            }
            known => known,
        };
        let is_new = confirmed.is_none();
        let checkpoint = known.as_ref().ok().and_then(|it| it.checkpoint.clone());
        let timeline = checkpoint
            .as_ref()
            .map_or(self.origin.timeline, |it| it.timeline);
        let end = self.origin.end_of(timeline, &mut self.connection).await?;
        let confirmed = match confirmed {
            Some(confirmed) => Box::pin(self.keep_slot()).await.map(|()| confirmed)?,
            None => Box::pin(self.create_slot(was_lost && checkpoint.is_none())).await?,
        };
        let found = Found {
            confirmed,
            is_new,
            timeline: self.origin.timeline,
            end,
            time_us,
        };
        let start = Start::new(known?, found);
        self.delivery.checkpoint = checkpoint.unwrap_or_default();
        if let Some(reason) = &start.gap {
            self.delivery.gap(reason).await?;
        }
        self.delivery.checkpoint = start.checkpoint.clone();
        self.delivery.save(&self.database.server).await?;
        let snapshot = Begin {
            xid: 0,
            commit: confirmed,
            time_us,
        };
        Ok((start, (is_new && settings.snapshot).then_some(snapshot)))
    }

    /// The publications are brought up to date first, because the node may be away for long.
    async fn keep_slot(&mut self) -> Result<(), PumpError> {
        self.database.watch().await?;
        let server = &self.database.server;
        if self.settings.create_slot
            && server.has_failover()
            && server.slot.as_ref().is_some_and(|it| !it.failover)
        {
            let command = format!(
                "ALTER_REPLICATION_SLOT \"{}\" (FAILOVER true)",
                self.settings.slot
            );
            self.connection.query(&command).await?;
        }
        Ok(())
    }

    /// Without a checkpoint, only a lost slot shows that there was an earlier one.
    async fn create_slot(&mut self, needs_gap: bool) -> Result<Lsn, PumpError> {
        let name = &self.settings.slot;
        if needs_gap {
            self.delivery
                .gap("the slot was lost: the server has removed the log that it needed")
                .await?;
        }
        if self.database.server.slot.is_some() {
            slot::remove(&mut self.connection, name).await?;
        }
        self.database.prepare().await?;
        let kind = if self.database.server.has_failover() {
            Kind::Failover
        } else {
            Kind::Plain
        };
        let slot = (name.as_str(), self.database.plugin.name(), kind);
        let start = slot::create(&mut self.connection, slot, self.settings.snapshot).await?;
        tracing::info!(slot = %name, %start, "created");
        Ok(start)
    }

    /// Copies the rows in the snapshot of the new slot, or else of a temporary one. Returns whether all are copied.
    async fn copy(&mut self, of_slot: Option<Begin>, stop: &Stop) -> Result<bool, PumpError> {
        let name = slot::temporary_name();
        let at = match of_slot {
            Some(at) => at,
            None => Begin {
                xid: 0,
                time_us: self.database.server.time_us,
                commit: slot::create(
                    &mut self.connection,
                    (&name, pgoutput::NAME, Kind::Temporary),
                    true,
                )
                .await?,
            },
        };
        let copy = Copy {
            connection: &mut self.connection,
            database: &mut self.database,
            delivery: self.delivery,
            settings: self.settings,
            stop,
            at,
        };
        let is_done = copy.run().await?;
        if is_done && of_slot.is_none() {
            slot::remove(&mut self.connection, &name).await?;
        }
        Ok(is_done)
    }
}
