//! Prepared statements and portals, and the limits of the memory that they hold.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use bytes::{Buf as _, Bytes};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use watershed_memory::{MemoryBudget, Purpose, Reservation};
use watershed_service::postgres::Parameter;
use watershed_service::{Pieces, Refusal};

use super::command::Command;
use super::failure::{self, Failure};
use super::frontend::Formats;

/// The statements, portals and parameters of one connection.
const HELD_BYTES_MAX: usize = 8 << 20;
/// The memory of an entry besides its texts.
const ENTRY_BYTES: usize = 256;
/// Each holds a query and a few MiB of its result.
const RUNNING_MAX: usize = 8;

pub(super) struct Held {
    _share: OwnedSemaphorePermit,
    _memory: Reservation,
}

pub(super) struct Prepared {
    pub(super) command: Command,
    pub(super) parameter_types: Vec<u32>,
    /// Whether the client has left each of them open.
    pub(super) are_inferred: Vec<bool>,
    /// Set once the client has been sent them.
    pub(super) column_types: OnceLock<Vec<u32>>,
    pub(super) _held: Option<Held>,
}

/// A statement with values.
pub(super) struct Portal {
    pub(super) statement: Arc<Prepared>,
    pub(super) parameters: Vec<Parameter>,
    pub(super) formats: Formats,
    /// The `RowDescription`, once the query has started.
    pub(super) description: Option<Bytes>,
    /// Set from then until the last row.
    pub(super) running: Option<Running>,
    pub(super) _held: Option<Held>,
}

pub(super) struct Running {
    pub(super) pieces: Pieces,
    /// Whole messages, one for each row.
    pub(super) unsent: Bytes,
    pub(super) _slot: OwnedSemaphorePermit,
}

impl Running {
    /// Takes up to `rows_max` of the unsent rows, and returns their number.
    pub(super) fn take(&mut self, rows_max: usize) -> (Bytes, usize) {
        let (mut bytes, mut rows) = (0, 0);
        while rows < rows_max && bytes < self.unsent.len() {
            bytes += 1 + (&self.unsent[bytes + 1..]).get_u32() as usize;
            rows += 1;
        }
        (self.unsent.split_to(bytes), rows)
    }
}

/// The statements and portals of a connection, by name.
pub(super) struct Store {
    pub(super) statements: HashMap<String, Arc<Prepared>>,
    pub(super) portals: HashMap<String, Portal>,
    bytes: Arc<Semaphore>,
    slots: Arc<Semaphore>,
    memory: MemoryBudget,
}

impl Store {
    pub(super) fn new(memory: MemoryBudget) -> Self {
        Self {
            statements: HashMap::new(),
            portals: HashMap::new(),
            bytes: Arc::new(Semaphore::new(HELD_BYTES_MAX)),
            slots: Arc::new(Semaphore::new(RUNNING_MAX)),
            memory,
        }
    }

    pub(super) fn hold(&self, bytes: usize) -> Result<Held, Failure> {
        let bytes = ENTRY_BYTES + bytes;
        let permits = u32::try_from(bytes).unwrap_or(u32::MAX);
        let share = Arc::clone(&self.bytes).try_acquire_many_owned(permits);
        let share = share.map_err(|_full| {
            let message = format!(
                "prepared statements and portals hold more than {HELD_BYTES_MAX} bytes; close some"
            );
            Failure::new(failure::LIMIT, message)
        })?;
        let memory = self.memory.try_reserve(Purpose::Connection, bytes);
        Ok(Held {
            _share: share,
            _memory: memory.map_err(Refusal::from)?,
        })
    }

    pub(super) fn slot(&self) -> Result<OwnedSemaphorePermit, Failure> {
        Arc::clone(&self.slots)
            .try_acquire_owned()
            .map_err(|_full| {
                let message = format!("{RUNNING_MAX} results are partly read already; close one");
                Failure::new(failure::LIMIT, message)
            })
    }

    pub(super) fn has_running(&self) -> bool {
        self.slots.available_permits() < RUNNING_MAX
    }

    pub(super) fn statement(&self, name: &str) -> Result<Arc<Prepared>, Failure> {
        self.statements.get(name).cloned().ok_or_else(|| {
            Failure::new(
                failure::NO_STATEMENT,
                format!("no prepared statement {name:.100}"),
            )
        })
    }

    /// Takes a portal out of the store. One that fails is not put back.
    pub(super) fn take_portal(&mut self, name: &str) -> Result<(String, Portal), Failure> {
        let missing = || Failure::new(failure::NO_PORTAL, format!("no portal {name:.100}"));
        self.portals.remove_entry(name).ok_or_else(missing)
    }
}
