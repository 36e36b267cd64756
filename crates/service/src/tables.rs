//! The Iceberg tables that a caller may hand to another engine.
//!
//! Such an engine reads whole files, so the shared table is only for callers of all tenants.

use watershed_access::{Access, Caller, Refusal};
use watershed_lake::{EventTable, LakeError, Pinned};
use watershed_supervision::boxed;

use crate::Service;
use crate::failure::Failures;

impl Service {
    /// The names of the caller's tables.
    #[boxed]
    pub async fn table_names(&self, caller: &Caller) -> Result<Vec<String>, Refusal> {
        let tables = self.visible_tables(caller).await?;
        Ok(tables.iter().map(|table| table.name().to_owned()).collect())
    }

    /// The current state of a table. One of another tenant does not exist for the caller.
    #[boxed]
    pub async fn table(&self, caller: &Caller, name: &str) -> Result<Pinned, Refusal> {
        let tables = self.visible_tables(caller).await?;
        let Some(table) = tables.iter().find(|table| table.name() == name) else {
            return Err(Refusal::NotFound(format!(
                "table: there is no {name:.200} for this key; events needs a key for all tenants, \
                 and a tenant has its own table if lake.own_tables lists it"
            )));
        };
        (table.pin().await).map_err(|error| unavailable(caller, &error))
    }

    async fn visible_tables(&self, caller: &Caller) -> Result<Vec<EventTable>, Refusal> {
        caller.require(Access::Catalog)?;
        let Some(lake) = &self.parts.lake else {
            return Ok(Vec::new());
        };
        let mut tables = (lake.tables().await).map_err(|error| unavailable(caller, &error))?;
        tables.retain(|table| caller.may_query(table.tenant()));
        Ok(tables)
    }
}

fn unavailable(caller: &Caller, error: &LakeError) -> Refusal {
    tracing::warn!(%error, "cannot read the catalog");
    let failures = Failures::of(caller);
    Refusal::Unavailable(failures.disclose("the catalog cannot be read", error.to_string()))
}
