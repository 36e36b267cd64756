//! Runs the statements of a client that has logged in.

use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt as _;
use pgwire::messages::extendedquery::PortalSuspended;
use pgwire::messages::response::{
    CommandComplete, EmptyQueryResponse, ReadyForQuery, TransactionStatus,
};
use pgwire::messages::startup::ParameterStatus;
use watershed_access::Access;
use watershed_service::postgres::{self, Parameter, Variables};
use watershed_service::{Description, Refusal, Service, Statement};

use super::cancel::Cancel;
use super::command::Command;
use super::copy::Format;
use super::failure::{self, Failure};
use super::frontend::Formats;
use super::login::Login;
use super::portal::{Portal, Running, Store};
use super::rows::Rows;
use super::settings::Settings;
use super::transaction::Transaction;
use super::wire::Wire;

pub(super) struct Session<'a> {
    pub(super) wire: &'a mut Wire,
    pub(super) service: Service,
    pub(super) cancel: Cancel,
    pub(super) store: Store,
    pub(super) transaction: Transaction,
    login: Login,
    /// The settings that the client knows.
    reported: Option<Settings>,
}

/// Awaits work of the engine. A request to cancel and the end of the connection drop it.
async fn watched<T>(
    wire: &mut Wire,
    cancel: &mut Cancel,
    work: impl Future<Output = Result<T, Refusal>>,
) -> Result<T, Failure> {
    tokio::select! {
        biased;
        Ok(()) = cancel.requests.changed() => {
            Err(Failure::new(failure::CANCELLED, "the client has cancelled the statement"))
        }
        done = work => Ok(done?),
        error = wire.gone() => Err(error.into()),
    }
}

impl<'a> Session<'a> {
    pub(super) fn new(wire: &'a mut Wire, service: Service, login: Login, cancel: Cancel) -> Self {
        Self {
            wire,
            cancel,
            store: Store::new(service.memory().clone()),
            transaction: Transaction::new(login.settings.clone()),
            service,
            login,
            reported: None,
        }
    }

    /// Reports the settings that have changed, and that the next statement may come.
    pub(super) fn ready(&mut self) -> Result<(), Failure> {
        let settings = self.transaction.settings();
        if self.reported.as_ref() != Some(settings) {
            let known = self.reported.replace(settings.clone());
            for setting in settings.reported() {
                if !known
                    .iter()
                    .flat_map(Settings::reported)
                    .any(|known| known == setting)
                {
                    let (name, value) = setting;
                    self.wire
                        .send(ParameterStatus::new(name.into(), value.into()))?;
                }
            }
        }
        let status = self.transaction.status();
        if matches!(status, TransactionStatus::Idle) {
            self.store.portals = Default::default();
        }
        self.wire.send(ReadyForQuery::new(status))
    }

    fn engine_session(&self, parameters: Option<Vec<Parameter>>) -> postgres::Session {
        let settings = self.transaction.settings();
        let values = settings.all().map(|(name, value)| (name, value.to_owned()));
        let variables = Variables {
            user: self.login.user.clone(),
            database: self.login.tenant.as_str().to_owned(),
            process_id: self.cancel.key[0],
            zone: settings.zone,
            settings: values.collect(),
            began_at: self.transaction.began_at(),
            assignments: Default::default(),
        };
        postgres::Session {
            variables,
            parameters,
            snapshot: self.transaction.snapshot(),
        }
    }

    /// Plans a statement with NULL for parameters of these `types`, or in order to find them.
    pub(super) async fn describe(
        &mut self,
        sql: &str,
        types: Option<&[u32]>,
    ) -> Result<Description, Failure> {
        let null = |&oid| Parameter {
            oid,
            is_inferred: false,
            text: None,
        };
        let session = self.engine_session(types.map(|types| types.iter().map(null).collect()));
        let service = self.service.for_postgres(session);
        let planning = Box::pin(service.prepare(&self.login.caller, sql.to_owned()));
        let prepared = watched(self.wire, &mut self.cancel, planning).await?;
        Ok(prepared.describe().clone())
    }

    /// Starts the query of a portal, if it has one and has not started. Returns its `RowDescription`,
    /// or the start of a `COPY`.
    async fn start(&mut self, portal: &mut Portal) -> Result<Option<Bytes>, Failure> {
        if let (Command::Query { sql, copy, .. }, None) =
            (&portal.statement.command, &portal.description)
        {
            self.transaction.check()?;
            let (slot, settings) = (self.store.slot()?, self.transaction.settings());
            let statement = Statement {
                sql: sql.clone(),
                deadline: settings.deadline,
                ..Statement::default()
            };
            let encoder = Box::new(Rows {
                formats: copy.as_ref().map_or_else(
                    || portal.formats.clone(),
                    |copy| Formats::all(copy.format == Format::Binary),
                ),
                copy: copy.clone(),
                has_rows: false,
                zone: settings.zone,
                described: portal.statement.column_types.get().cloned(),
            });
            let session = self.engine_session(Some(std::mem::take(&mut portal.parameters)));
            let assignments = Arc::clone(&session.variables.assignments);
            let service = self.service.for_postgres(session);
            let starting = Box::pin(async {
                let mut pieces =
                    (service.execute_encoded(&self.login.caller, statement, encoder)).await?;
                Ok((pieces.try_next().await?, pieces))
            });
            let (description, pieces) = watched(self.wire, &mut self.cancel, starting).await?;
            for (name, value, is_local) in std::mem::take(&mut *assignments.lock()) {
                // Outside a transaction, a local value ends with its statement.
                if !is_local || self.transaction.began_at().is_some() {
                    self.transaction.set(&name, Some(&value), is_local)?;
                }
            }
            portal.description = description;
            portal.running = Some(Running {
                pieces,
                unsent: Bytes::new(),
                _slot: slot,
            });
        }
        Ok(portal.description.clone())
    }

    /// Like [`Self::start`], for a statement whose rows are described before they are sent.
    pub(super) async fn described(
        &mut self,
        portal: &mut Portal,
    ) -> Result<Option<Bytes>, Failure> {
        match portal.statement.command {
            Command::Query { copy: None, .. } => self.start(portal).await,
            _ => Ok(None),
        }
    }

    /// Runs a portal to its end, or until it has sent `rows_max` rows.
    pub(super) async fn execute(
        &mut self,
        portal: &mut Portal,
        mut rows_max: usize,
    ) -> Result<(), Failure> {
        self.login.caller.require(Access::Query)?;
        let command = &portal.statement.command;
        if !matches!(
            command,
            Command::End { .. } | Command::RollbackTo(_) | Command::Empty
        ) {
            self.transaction.check()?;
        }
        let (is_show, copy) = match command {
            Command::Empty => return self.wire.send(EmptyQueryResponse::new()),
            Command::Query { is_show, copy, .. } => (*is_show, copy.clone()),
            _ => {
                let tag = self.apply(command)?;
                return self.wire.send(CommandComplete::new(tag.to_owned()));
            }
        };
        let start = self.start(portal).await?;
        if copy.is_some() {
            rows_max = usize::MAX;
            self.wire.send_encoded(start.unwrap_or_default()).await?;
        }
        let mut sent = 0;
        while let Some(running) = &mut portal.running {
            if sent == rows_max {
                return self.wire.send(PortalSuspended::new());
            }
            let (rows, count) = running.take(rows_max - sent);
            self.wire.send_encoded(rows).await?;
            sent += count;
            if running.unsent.is_empty() {
                // Releases the piece before the next one needs memory.
                running.unsent = Bytes::new();
                match watched(self.wire, &mut self.cancel, running.pieces.try_next()).await? {
                    Some(piece) => running.unsent = piece,
                    None => portal.running = None,
                }
            }
        }
        let tag = match copy {
            Some(copy) => {
                self.wire.send_encoded(copy.end(sent > 0).into()).await?;
                format!("COPY {sent}")
            }
            None if is_show => "SHOW".to_owned(),
            None => format!("SELECT {sent}"),
        };
        self.wire.send(CommandComplete::new(tag))
    }

    /// Runs a command without rows, and returns its tag.
    fn apply(&mut self, command: &Command) -> Result<&'static str, Failure> {
        let (transaction, store) = (&mut self.transaction, &mut self.store);
        Ok(match command {
            Command::Begin(level) => {
                transaction.begin(level.as_deref())?;
                "BEGIN"
            }
            Command::End { commits } => {
                store.portals = Default::default();
                if transaction.end(*commits) {
                    "COMMIT"
                } else {
                    "ROLLBACK"
                }
            }
            Command::Savepoint(name) => transaction.save(name).map(|()| "SAVEPOINT")?,
            Command::Release(name) => transaction.release(name).map(|()| "RELEASE")?,
            Command::RollbackTo(name) => transaction.roll_back_to(name).map(|()| "ROLLBACK")?,
            Command::Set {
                name,
                value,
                is_local,
            } => {
                transaction.set(name, value.as_deref(), *is_local)?;
                if value.is_some() { "SET" } else { "RESET" }
            }
            Command::ResetAll => {
                transaction.reset_all();
                "RESET"
            }
            Command::DiscardAll => {
                transaction.reset_all();
                (store.statements, store.portals) = Default::default();
                "DISCARD ALL"
            }
            Command::Deallocate(Some(name)) => {
                store.statement(name)?;
                store.statements.remove(name);
                "DEALLOCATE"
            }
            Command::Deallocate(None) => {
                store.statements = Default::default();
                "DEALLOCATE ALL"
            }
            Command::CloseAll => {
                store.portals = Default::default();
                "CLOSE CURSOR ALL"
            }
            Command::Nothing(tag) => tag,
            Command::Empty | Command::Query { .. } => "",
        })
    }
}
