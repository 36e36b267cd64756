//! Opens the [`History`] of a shard, for streams that are behind the hot tier.

use std::future::ready;
use std::sync::Arc;

use futures::TryFutureExt as _;
use futures::future::BoxFuture;
use watershed_execution::history::History;
use watershed_lake::ShardRows;
use watershed_schema::{Column, Seq};

use crate::{Engine, QueryError};

impl Engine {
    /// Whether there is a lake to read from.
    #[must_use]
    pub fn has_lake(&self) -> bool {
        self.lake.is_some()
    }

    /// The result of [`History::open`]; `None` without a lake.
    pub fn history(
        &self,
        wanted: ShardRows,
        any_of: Vec<(Column, Vec<String>)>,
    ) -> BoxFuture<'static, Result<Option<History>, QueryError>> {
        let Some(lake) = self.lake.clone() else {
            return Box::pin(ready(Ok(None)));
        };
        let (hot, allowances) = (Arc::clone(&self.hot), self.allowances.clone());
        Box::pin(History::open(lake, hot, allowances, wanted, any_of).map_ok(Some))
    }

    /// The lowest number of these events in the lake; `None` when it has none of them.
    pub fn first_in_lake(
        &self,
        wanted: ShardRows,
    ) -> BoxFuture<'static, Result<Option<Seq>, QueryError>> {
        match self.lake.clone() {
            Some(lake) => History::first(lake, Arc::clone(&self.hot), wanted),
            None => Box::pin(ready(Ok(None))),
        }
    }
}
