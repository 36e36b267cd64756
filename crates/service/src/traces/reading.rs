//! Runs the statements of `watershed_traces` within the memory budget.

use bytes::Bytes;
use futures::TryStreamExt as _;
use watershed_access::{Caller, Refusal};
use watershed_memory::{Purpose, Reservation, request};
use watershed_traces::{Error, Table};

use crate::{Service, Statement};

pub(super) fn refusal(error: Error) -> Refusal {
    match error {
        Error::Invalid(reason) => Refusal::Invalid(reason),
        Error::Result(_) => Refusal::Internal(error.to_string()),
    }
}

/// The statements of one request, and the memory for their results.
pub(super) struct Reading<'a> {
    service: &'a Service,
    caller: &'a Caller,
    pub(super) memory: Reservation,
}

impl<'a> Reading<'a> {
    pub(super) fn new(service: &'a Service, caller: &'a Caller) -> Self {
        let memory = service.memory().empty(Purpose::Query);
        Self {
            service,
            caller,
            memory,
        }
    }

    pub(super) async fn table(&mut self, sql: Option<String>) -> Result<Table, Refusal> {
        let Some(sql) = sql else {
            return Ok(Table::default());
        };
        let statement = Statement {
            sql,
            ..Statement::default()
        };
        let mut rows = Box::pin(self.service.execute(self.caller, statement)).await?;
        let mut batches = Vec::new();
        while let Some(batch) = rows.batches.try_next().await? {
            self.memory.grow(Table::bytes_for(&batch)).await?;
            batches.push(batch);
        }
        Table::new(batches).map_err(refusal)
    }

    /// Computes the response.
    pub(super) fn respond(
        self,
        compute: impl FnOnce() -> Result<Vec<u8>, Refusal>,
    ) -> Result<Bytes, Refusal> {
        respond(self.memory, compute)
    }
}

/// Computes a response, which takes over the reservation.
pub(super) fn respond(
    mut memory: Reservation,
    compute: impl FnOnce() -> Result<Vec<u8>, Refusal>,
) -> Result<Bytes, Refusal> {
    let json = request::compute(compute)?;
    memory.try_resize(json.len())?;
    Ok(memory.attach(json))
}
