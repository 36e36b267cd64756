//! The attributes, properties and traits that occur in a time range, without scanning it.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use futures::TryStreamExt as _;
use futures::future::try_join_all;
use schemars::JsonSchema;
use serde::Deserialize;
use watershed_lake::FieldNames;
use watershed_schema::{Column, TenantId};
use watershed_supervision::boxed;

use super::range::{self, Range};
use crate::scan::events::Events;
use crate::scan::predicates::Predicates;
use crate::{Engine, QueryError};

/// The newest files of a table whose footers are read, and the number read concurrently.
const FILES_MAX: usize = 1_000;
const FILES_AT_ONCE: usize = 64;
/// The newest events that are read as well, because the hot tier has no footers.
const NEWEST_EVENTS: usize = 500;

/// A time range, as in analytics requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default)]
pub struct JsonPathsRequest {
    since: String,
    from: String,
    to: String,
    timezone: String,
}

impl Engine {
    /// Lists the JSON paths that the lake's files record, and those of the newest events.
    ///
    /// # Errors
    /// When the range is invalid or a tier cannot be read.
    #[boxed]
    pub async fn json_paths(
        &self,
        tenant: TenantId,
        request: JsonPathsRequest,
    ) -> Result<BTreeSet<String>, QueryError> {
        let now_us = chrono::Utc::now().timestamp_micros();
        let range = Range::of(
            &request.since,
            &request.from,
            &request.to,
            &request.timezone,
            now_us,
        )?;
        let mut names = self
            .run_query(|engine| of_files(engine, tenant.clone(), range))
            .await?;
        let sql = format!(
            "SELECT ns, {} FROM events WHERE {} ORDER BY timestamp DESC LIMIT {NEWEST_EVENTS}",
            FieldNames::COLUMNS.map(Column::name).join(", "),
            range::sql(range)
        );
        let mut batches = self.sql(&tenant, &sql, None).await?.batches;
        while let Some(batch) = batches.try_next().await? {
            names.add_rows(&batch);
        }
        Ok(names.of(tenant.as_str()))
    }
}

async fn of_files(
    engine: Engine,
    tenant: TenantId,
    range: Range,
) -> Result<FieldNames, QueryError> {
    let mut names = FieldNames::default();
    let predicates = Predicates {
        from_us: range.from_us,
        to_us: range.to_us.map(|to| to.saturating_add(1)),
        ..Predicates::default()
    };
    let events = Events::pin(&tenant, None, &engine.hot, engine.lake.as_deref()).await?;
    let mut events = events.select(&predicates).await?;
    let files = events.files.take().unwrap_or_default();
    for (table, mut files) in events.tables().iter().zip(files) {
        files.sort_by_key(|file| Reverse(file.statistics.range(Column::Timestamp)));
        files.truncate(FILES_MAX);
        for some in files.chunks(FILES_AT_ONCE) {
            let footers = some
                .iter()
                .map(|file| table.scan_footer(&file.path, file.size));
            for footer in try_join_all(footers).await? {
                names.add_footer(&footer, Some(tenant.as_str()));
            }
        }
    }
    Ok(names)
}
