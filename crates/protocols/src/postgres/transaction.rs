//! Transactions. Nothing is written, so they only decide which events and which time a statement
//! sees, which settings last, and whether an error blocks further statements.

use chrono::{DateTime, Utc};
use pgwire::messages::response::TransactionStatus;
use watershed_service::postgres::Snapshot;

use super::failure::{self, Failure};
use super::settings::Settings;

const SAVEPOINTS_MAX: usize = 64;
const ISOLATION: &str = "transaction_isolation";

#[derive(Clone)]
struct State {
    current: Settings,
    /// Without the effects of `SET LOCAL`.
    lasting: Settings,
}

pub(super) struct Transaction {
    /// The settings of the login.
    initial: Settings,
    state: State,
    /// The start of the transaction, which has no name, and its savepoints.
    marks: Vec<(String, State)>,
    is_failed: bool,
    /// The time and the events of the open transaction.
    start: Option<(DateTime<Utc>, Snapshot)>,
}

impl Transaction {
    pub(super) fn new(initial: Settings) -> Self {
        Self {
            state: State {
                current: initial.clone(),
                lasting: initial.clone(),
            },
            initial,
            marks: Vec::new(),
            is_failed: false,
            start: None,
        }
    }

    pub(super) fn settings(&self) -> &Settings {
        &self.state.current
    }

    pub(super) fn status(&self) -> TransactionStatus {
        match (self.marks.is_empty(), self.is_failed) {
            (true, _) => TransactionStatus::Idle,
            (false, false) => TransactionStatus::Transaction,
            (false, true) => TransactionStatus::Error,
        }
    }

    pub(super) fn fail(&mut self) {
        self.is_failed = !self.marks.is_empty();
    }

    pub(super) fn check(&self) -> Result<(), Failure> {
        if self.is_failed {
            let message = "an error has aborted the transaction; send ROLLBACK";
            return Err(Failure::new(failure::FAILED_TRANSACTION, message));
        }
        Ok(())
    }

    /// Changes a setting, or without a value resets it.
    pub(super) fn set(
        &mut self,
        name: &str,
        value: Option<&str>,
        is_local: bool,
    ) -> Result<(), Failure> {
        if is_local {
            self.require("SET LOCAL")?;
        }
        let State { current, lasting } = &mut self.state;
        for settings in [current].into_iter().chain((!is_local).then_some(lasting)) {
            match value {
                Some(value) => settings.set(name, value)?,
                None => settings.reset(name, &self.initial)?,
            }
        }
        Ok(())
    }

    pub(super) fn reset_all(&mut self) {
        self.state = Self::new(self.initial.clone()).state;
    }

    pub(super) fn begin(&mut self, level: Option<&str>) -> Result<(), Failure> {
        let level = level
            .unwrap_or(self.settings().get("default_transaction_isolation"))
            .to_owned();
        Settings::default().set(ISOLATION, &level)?;
        if self.marks.is_empty() {
            self.marks.push((String::new(), self.state.clone()));
            self.start = Some((Utc::now(), Snapshot::default()));
            self.set(ISOLATION, Some(&level), true)?;
        }
        Ok(())
    }

    pub(super) fn began_at(&self) -> Option<DateTime<Utc>> {
        self.start.as_ref().map(|(at, _)| *at)
    }

    /// `None` if each statement sees the newest events.
    pub(super) fn snapshot(&self) -> Option<Snapshot> {
        let is_kept = !self.settings().get(ISOLATION).starts_with("read");
        self.start
            .as_ref()
            .filter(|_| is_kept)
            .map(|(_, snapshot)| snapshot.clone())
    }

    /// Ends the transaction. Returns whether it was committed.
    pub(super) fn end(&mut self, commits: bool) -> bool {
        let commits = commits && !std::mem::take(&mut self.is_failed);
        if let Some((_, start)) = self.marks.drain(..).next().filter(|_| !commits) {
            self.state = start;
        }
        self.state.current = self.state.lasting.clone();
        (self.is_failed, self.start) = (false, None);
        commits
    }

    pub(super) fn save(&mut self, name: &str) -> Result<(), Failure> {
        self.require("SAVEPOINT")?;
        if self.marks.len() > SAVEPOINTS_MAX {
            let message = format!("more than {SAVEPOINTS_MAX} savepoints; release some");
            return Err(Failure::new(failure::LIMIT, message));
        }
        self.marks.push((name.to_owned(), self.state.clone()));
        Ok(())
    }

    pub(super) fn release(&mut self, name: &str) -> Result<(), Failure> {
        self.marks.truncate(self.savepoint(name)?);
        Ok(())
    }

    pub(super) fn roll_back_to(&mut self, name: &str) -> Result<(), Failure> {
        let at = self.savepoint(name)?;
        self.marks.truncate(at + 1);
        (self.state, self.is_failed) = (self.marks[at].1.clone(), false);
        Ok(())
    }

    fn savepoint(&self, name: &str) -> Result<usize, Failure> {
        let found = self.marks.iter().rposition(|(known, _)| known == name);
        let missing = || Failure::new(failure::NO_SAVEPOINT, format!("no savepoint {name}"));
        found.filter(|at| *at > 0).ok_or_else(missing)
    }

    fn require(&self, command: &str) -> Result<(), Failure> {
        if self.marks.is_empty() {
            let message = format!("{command} needs a transaction; send BEGIN first");
            return Err(Failure::new(failure::NO_TRANSACTION, message));
        }
        Ok(())
    }
}
