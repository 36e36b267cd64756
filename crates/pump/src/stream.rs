//! The stream of one connection: read, batch, deliver, confirm.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use crate::batch::Batcher;
use crate::catalog::Table;
use crate::change::{Change, Record, Route};
use crate::database::{Database, LoggedGap, Plugin};
use crate::delivery::Delivery;
use crate::replication::{Frame, Replication};
use crate::server::Server;
use crate::{Lsn, PumpError, Settings, Stop, pgoutput, routes, trace, wal2json};

/// After a short read, more messages are left to gather. Waking for each would cost most of the CPU time.
const GATHER_PAUSE: Duration = Duration::from_millis(10);
const GATHER_BYTES: usize = 32 << 10;
/// The time within which a server that requests a status gets a new checkpoint. It does when it shuts down.
const REPLY_TIME: Duration = Duration::from_millis(200);

pub(crate) struct Stream<'a, 'd> {
    replication: Replication,
    database: &'a mut Database<'d>,
    delivery: &'a mut Delivery,
    settings: &'a Settings,
    batcher: Batcher,
    /// The tables that one statement has emptied, and its position.
    emptied: (Lsn, Vec<Arc<Route>>),
    /// The partitions that have had a change.
    written: BTreeSet<u32>,
    /// The gaps of the open transaction, each of which is sent once.
    gaps: Vec<String>,
    /// The time at which the first change of the open batch has waited long enough.
    due: Option<Instant>,
    next_status: Instant,
    /// The time since which the server has been awaited without a message.
    heard: Instant,
}

/// Runs work during which the stream is not read. The server ends a connection that sends no status.
async fn keeping_alive<T>(
    replication: &mut Replication,
    (confirmed, interval): (Lsn, Duration),
    work: impl Future<Output = Result<T, PumpError>>,
) -> Result<T, PumpError> {
    let mut work = pin!(work);
    loop {
        tokio::select! {
            done = &mut work => return done,
            () = sleep(interval) => replication.confirm(confirmed).await?,
        }
    }
}

impl<'a, 'd> Stream<'a, 'd> {
    pub(crate) fn new(
        (replication, batcher): (Replication, Batcher),
        database: &'a mut Database<'d>,
        delivery: &'a mut Delivery,
        settings: &'a Settings,
    ) -> Self {
        Self {
            replication,
            database,
            delivery,
            settings,
            batcher,
            emptied: Default::default(),
            written: BTreeSet::new(),
            gaps: Vec::new(),
            due: None,
            next_status: Instant::now(),
            heard: Instant::now(),
        }
    }

    /// Runs until a stop is requested. `patience` is the longest silence of the server.
    pub(crate) async fn run(mut self, stop: &Stop, patience: Duration) -> Result<(), PumpError> {
        let (mut decoder, mut stopped) = (pgoutput::Decoder::default(), stop.requested());
        loop {
            while let Some(frame) = self.replication.buffered()? {
                self.take(frame, &mut decoder).await?;
            }
            let now = Instant::now();
            if self.batcher.is_empty() || self.due.is_some_and(|due| due <= now) {
                self.deliver().await?;
            } else {
                self.due.get_or_insert(now + self.settings.linger);
            }
            if self.next_status.min(self.database.next_watch) <= now {
                self.tick().await?;
            }
            let wake = self.next_status.min(self.database.next_watch);
            tokio::select! {
                biased;
                () = &mut stopped => break,
                bytes = self.replication.fill() => {
                    self.heard = Instant::now();
                    if bytes? < GATHER_BYTES {
                        sleep(GATHER_PAUSE).await;
                    }
                }
                () = sleep_until(self.due.map_or(wake, |due| due.min(wake))) => {
                    if self.heard.elapsed() > patience {
                        return Err(PumpError::Silent(patience));
                    }
                }
            }
        }
        self.delivery.save(&self.database.server).await?;
        self.replication
            .confirm(self.delivery.report.confirmed)
            .await?;
        self.replication.finish().await
    }

    fn status(&self) -> (Lsn, Duration) {
        (
            self.delivery.report.confirmed,
            self.settings.status_interval,
        )
    }

    /// Follows the schema, and stores a checkpoint up to which the slot is then confirmed.
    async fn tick(&mut self) -> Result<(), PumpError> {
        let (status, since) = (self.status(), Instant::now());
        let is_due = self.next_status <= since;
        let (database, delivery) = (&mut *self.database, &mut *self.delivery);
        let work = async {
            database.watch().await?;
            if is_due {
                database.server = Server::read(&mut database.sql, database.slot).await?;
                match delivery.save(&database.server).await {
                    Err(error) if !error.is_refused_key() => {
                        tracing::warn!(%error, "the checkpoint was not stored");
                    }
                    other => other?,
                }
            }
            Ok(())
        };
        keeping_alive(&mut self.replication, status, Box::pin(work)).await?;
        self.heard += since.elapsed();
        if is_due {
            self.next_status = Instant::now() + self.settings.status_interval;
            self.replication
                .confirm(self.delivery.report.confirmed)
                .await?;
        }
        Ok(())
    }

    async fn deliver(&mut self) -> Result<(), PumpError> {
        let (status, since, batch) = (self.status(), Instant::now(), self.batcher.take());
        keeping_alive(
            &mut self.replication,
            status,
            Box::pin(self.delivery.deliver(batch)),
        )
        .await?;
        (self.due, self.heard) = (None, self.heard + since.elapsed());
        Ok(())
    }

    async fn deliver_if_full(&mut self) -> Result<(), PumpError> {
        if self.batcher.is_full() {
            Box::pin(self.deliver()).await?;
        }
        Ok(())
    }

    async fn take(
        &mut self,
        frame: Frame,
        decoder: &mut pgoutput::Decoder,
    ) -> Result<(), PumpError> {
        let (at, bytes) = match frame {
            Frame::KeepAlive { end, wants_reply } => {
                self.batcher.seen(end);
                if wants_reply {
                    self.next_status = self.next_status.min(Instant::now() + REPLY_TIME);
                }
                return Ok(());
            }
            Frame::Notice(text) => return Box::pin(self.notice(&text)).await,
            Frame::Data { at, bytes } => (at, bytes),
        };
        let text;
        let record = if self.database.plugin == Plugin::Wal2json {
            // The content of a message may be binary.
            text =
                str::from_utf8(&bytes).map_or_else(|_| String::from_utf8_lossy(&bytes), Into::into);
            wal2json::read(&text)
        } else if pgoutput::Decoder::is_description(&bytes) {
            return Box::pin(decoder.describe(&bytes, &mut self.database.sql)).await;
        } else {
            decoder.read(&bytes)
        };
        match record {
            Ok(record) => self.record(at, record).await,
            Err(reason) => {
                Box::pin(self.delivery.skip(PumpError::Unreadable { at, reason }, 1)).await
            }
        }
    }

    async fn record(&mut self, at: Lsn, record: Record<'_>) -> Result<(), PumpError> {
        if !self.emptied.1.is_empty() && self.emptied.0 != at {
            Box::pin(self.add_truncations()).await?;
        }
        match record {
            Record::Begin(begin) => {
                self.batcher.begin(begin);
                self.gaps.clear();
            }
            Record::Commit => self.batcher.commit(at),
            Record::Change(change) => match self
                .database
                .memory
                .routes
                .get(&change.schema, &change.table)
            {
                Some(Some(route)) => self.change(at, change, &Arc::clone(route)),
                Some(None) => {}
                None => Box::pin(self.change_of_unknown(at, change)).await?,
            },
            Record::Truncate(tables) => {
                for (schema, table) in tables {
                    let route = Box::pin(self.route(&schema, &table)).await?;
                    self.emptied.0 = at;
                    self.emptied.1.extend(route);
                }
            }
            Record::Message {
                prefix,
                content,
                is_transactional,
            } => {
                if prefix == trace::PREFIX {
                    trace::apply(
                        at,
                        is_transactional,
                        &content,
                        &mut self.batcher.traceparent,
                    );
                } else if is_transactional
                    && prefix == LoggedGap::prefix(self.database.slot)
                    && let Ok(gap) = serde_json::from_str::<LoggedGap>(&content)
                {
                    Box::pin(self.gap_of(&gap.schema, &gap.table, &gap.reason)).await?;
                }
            }
            Record::Other => {}
        }
        self.deliver_if_full().await
    }

    fn change<'c>(&mut self, at: Lsn, change: Change<'c>, route: &'c Route) {
        if route.oid != route.target_oid {
            self.written.insert(route.oid);
        }
        self.batcher.change(at, change, route);
    }

    /// The route of any table, if it is selected.
    async fn route(&mut self, schema: &str, table: &str) -> Result<Option<Arc<Route>>, PumpError> {
        if self.database.memory.routes.get(schema, table).is_none() {
            self.database.look_for_table(self.batcher.xid()).await?;
        }
        Ok(match self.database.memory.routes.get(schema, table) {
            Some(route) => route.cloned(),
            None => routes::of_unknown(schema, table, self.database.selection),
        })
    }

    async fn change_of_unknown(&mut self, at: Lsn, change: Change<'_>) -> Result<(), PumpError> {
        let route = self.route(&change.schema, &change.table).await?;
        let database = &*self.database;
        let rivals = match database.memory.routes.get(&change.schema, &change.table) {
            Some(_) => Vec::new(),
            None => routes::rivals(&change, &database.catalog, database.selection),
        };
        let rivals = Vec::from_iter(rivals.iter().map(|it| (it.schema.clone(), it.name.clone())));
        let reason = format!(
            "{} no longer exists, and may have been this table or a partition of it",
            change.table
        );
        for (schema, table) in &rivals {
            self.gap_of(schema, table, &reason).await?;
        }
        match route {
            Some(route) if rivals.is_empty() => self.change(at, change, &route),
            Some(route) => {
                self.gap(
                    &route.target,
                    "it no longer exists, and may have been an excluded table",
                )
                .await?;
            }
            None => {}
        }
        Ok(())
    }

    async fn notice(&mut self, text: &str) -> Result<(), PumpError> {
        let Some((schema, table)) = wal2json::omitted(text) else {
            tracing::warn!(notice = ?text, "PostgreSQL");
            return Ok(());
        };
        self.add_truncations().await?;
        let reason =
            "an update or a deletion was not sent, because the table has no replica identity";
        self.gap_of(schema, table, reason).await
    }

    async fn gap_of(&mut self, schema: &str, table: &str, reason: &str) -> Result<(), PumpError> {
        match self.route(schema, table).await? {
            Some(route) => self.gap(&route.target, reason).await,
            None => Ok(()),
        }
    }

    async fn gap(&mut self, target: &str, reason: &str) -> Result<(), PumpError> {
        let gap = [target, reason].concat();
        if self.gaps.contains(&gap) {
            return Ok(());
        }
        self.gaps.push(gap);
        tracing::warn!(table = target.trim_start_matches(','), ?reason, "gap");
        if self.delivery.has_checkpoints {
            self.batcher.gap(target, reason);
        }
        self.deliver_if_full().await
    }

    /// Whether no row of their target is left after the truncation of these tables. `pgoutput` names
    /// only partitions, and the catalog also has those that were added later.
    fn is_whole(&self, routes: &[&Route]) -> bool {
        let (catalog, xid) = (&self.database.catalog, self.batcher.xid());
        let emptied = BTreeSet::from_iter(routes.iter().map(|route| route.oid));
        let is_empty = |leaf: &Table, target| {
            emptied.contains(&leaf.oid)
                || !self.written.contains(&leaf.oid) && catalog.is_attached_since(leaf, target, xid)
        };
        let target = routes[0].target_oid;
        emptied.contains(&target)
            || catalog.tables.get(&target).is_some_and(|target| {
                (catalog.leaves(target)).all(|leaf| !leaf.is_logged || is_empty(leaf, target))
            })
    }

    /// Nothing names the rows of some partitions, so their truncation is a gap.
    async fn add_truncations(&mut self) -> Result<(), PumpError> {
        let (at, emptied) = std::mem::take(&mut self.emptied);
        let mut by_target = BTreeMap::<_, Vec<&Route>>::new();
        for route in &emptied {
            by_target.entry(&route.target).or_default().push(route);
        }
        for (target, routes) in by_target {
            if self.is_whole(&routes) {
                let route = Route {
                    target: target.clone(),
                    ..Route::default()
                };
                self.batcher.change(
                    at,
                    Change {
                        action: 'T',
                        ..Change::default()
                    },
                    &route,
                );
                self.deliver_if_full().await?;
            } else {
                self.gap(target, "some of its partitions were truncated")
                    .await?;
            }
        }
        Ok(())
    }
}
