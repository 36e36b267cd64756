//! Compiles the filter of a subscription, once for all that are equal.

use std::sync::Arc;

use prost::Message as _;
use watershed_actors::Filter;
use watershed_query::{Condition, Engine};
use watershed_schema::{TenantId, proto};

use crate::equal::Held;
use crate::matching::{self, Wanted};
use crate::{StreamError, Streams};

impl Streams {
    pub(super) async fn compiled(
        &self,
        tenant: &TenantId,
        wanted: &proto::Filter,
    ) -> Result<Arc<Held<Wanted>>, StreamError> {
        let asked = (tenant.clone(), wanted.encode_to_vec());
        if let Some(known) = self.filters.get(&asked) {
            return Ok(known);
        }
        let filter =
            Filter::new(wanted).map_err(|error| StreamError::Invalid(error.to_string()))?;
        let condition = condition(&self.engine, wanted.where_sql.clone()).await?;
        let is_volatile = condition.as_ref().is_some_and(Condition::is_volatile);
        let own = Wanted::new(filter, condition, self.pages.results());
        Ok(match is_volatile {
            true => Held::alone(own),
            false => self.filters.share(asked, own),
        })
    }
}

async fn condition(engine: &Engine, text: String) -> Result<Option<Condition>, StreamError> {
    if text.is_empty() {
        return Ok(None);
    }
    let compiled = engine.run_stream_step(async move { Condition::compile(&text) });
    compiled.await.map(Some).map_err(matching::refusal)
}
