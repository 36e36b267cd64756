//! The table `events` of one tenant at one moment: the lake below the watermark, the hot tier from there on.

use std::sync::Arc;
use std::time::Duration;

use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use async_trait::async_trait;
use datafusion::catalog::{Session, TableProvider};
use datafusion::datasource::source_as_provider;
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown, TableScan, TableType};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::union::UnionExec;
use watershed_lake::{FileToRead, Lake, Pinned, View};
use watershed_schema::arrow::schema_of;
use watershed_schema::{Column, Seq, TenantId};

use super::predicates::Predicates;
use super::{hot, lake};
use crate::hot::TIER;
use crate::{HotRange, HotTier, Progress, QueryError};

/// The events that a query sees.
#[derive(Clone, Debug)]
pub(crate) struct Events {
    pub(crate) tenant: TenantId,
    pub(crate) hot: Arc<dyn HotTier>,
    pub(crate) ranges: Vec<HotRange>,
    /// The positions of the hot tier when the query began.
    pub(crate) tails: Vec<HotRange>,
    pub(crate) pinned: Option<View>,
    /// The amount read so far.
    pub(crate) progress: Progress,
    /// Restricts the scan to these files of each table.
    files: Option<Vec<Vec<FileToRead>>>,
    schema: SchemaRef,
}

impl Events {
    /// The events that a scan reads; `None` for another table.
    pub(crate) fn of(scan: &TableScan) -> Option<Self> {
        source_as_provider(&scan.source)
            .ok()?
            .downcast_ref::<Self>()
            .cloned()
    }

    /// The pinned tables of the lake.
    pub(crate) fn tables(&self) -> &[Pinned] {
        self.pinned.as_ref().map_or(&[], |view| &view.tables)
    }

    /// The part of these events that is in the given hot ranges and files.
    pub(crate) fn restricted(&self, ranges: Vec<HotRange>, files: Vec<Vec<FileToRead>>) -> Self {
        Self {
            ranges,
            files: Some(files),
            ..self.clone()
        }
    }

    /// Scans both tiers. The result may contain rows that do not satisfy the conditions.
    pub(crate) async fn plan(
        &self,
        state: &dyn Session,
        schema: &SchemaRef,
        predicates: &Predicates,
        parquet_filters: &[Expr],
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let mut parts = Vec::new();
        for (table, pinned) in self.tables().iter().enumerate() {
            let scan = lake::Scan {
                pinned,
                tenant: &self.tenant,
                predicates,
                schema,
                progress: &self.progress,
            };
            let part = match &self.files {
                Some(files) => {
                    scan.plan_files(state, files[table].clone(), parquet_filters)
                        .await
                }
                None => scan.plan(state, parquet_filters).await,
            };
            parts.extend(part.map_err(|error| DataFusionError::External(Box::new(error)))?);
        }
        let scan = hot::Scan {
            hot: &self.hot,
            tenant: &self.tenant,
            predicates,
            schema,
            progress: &self.progress,
        };
        parts.push(scan.plan(&self.ranges));
        UnionExec::try_new(parts)
    }

    /// Hot tails first, the snapshots after: what is archived in between is in both and cut off by the watermark.
    /// With a `trace`, only the shards that may hold it.
    pub(crate) async fn pin(
        tenant: &TenantId,
        trace: Option<&str>,
        hot: &Arc<dyn HotTier>,
        lake: Option<&Lake>,
    ) -> Result<Self, QueryError> {
        let tails = hot.tails(tenant, trace).await?;
        let pinned = match lake {
            Some(lake) => view(lake, tenant, hot.as_ref(), &tails).await?,
            None => None,
        };
        let watermark = |range: &HotRange| {
            pinned
                .as_ref()
                .and_then(|pinned| pinned.watermark.get(&range.shard).copied())
        };
        let from = |range: HotRange| HotRange {
            trimmed: watermark(&range)
                .unwrap_or(Seq::FIRST)
                .max(hot.expired(range.shard)),
            ..range
        };
        let ranges = tails
            .iter()
            .copied()
            .map(from)
            .filter(|range| range.trimmed < range.to)
            .collect();
        Ok(Self {
            tenant: tenant.clone(),
            hot: Arc::clone(hot),
            ranges,
            tails,
            pinned,
            progress: Progress::default(),
            files: None,
            schema: full_schema(),
        })
    }

    /// The lake of one moment, and nothing of the hot tier.
    pub(crate) fn past(tenant: &TenantId, hot: &Arc<dyn HotTier>, pinned: View) -> Self {
        let (ranges, tails, progress) = (Vec::new(), Vec::new(), Progress::default());
        let (tenant, hot) = (tenant.clone(), Arc::clone(hot));
        Self {
            tenant,
            hot,
            ranges,
            tails,
            pinned: Some(pinned),
            progress,
            files: None,
            schema: full_schema(),
        }
    }
}

/// The time after which a query checks whether it can do without the catalog.
const CATALOG_SLOW: Duration = Duration::from_secs(2);

/// Pins the lake. Returns `None` if it is unavailable and has no events of these shards anyway.
async fn view(
    lake: &Lake,
    tenant: &TenantId,
    hot: &dyn HotTier,
    tails: &[HotRange],
) -> Result<Option<View>, QueryError> {
    let mut view = Box::pin(lake.view(tenant));
    let failure = match tokio::time::timeout(CATALOG_SLOW, &mut view).await {
        Ok(Err(error)) if error.is_retryable() => Some(error),
        Ok(result) => return Ok(Some(result?)),
        Err(_elapsed) => None,
    };
    let mut is_all_hot = !tails.is_empty();
    for tail in tails {
        is_all_hot = is_all_hot && hot.has_all_events(tail.shard).await;
    }
    match failure {
        _ if is_all_hot => Ok(None),
        Some(error) => Err(error.into()),
        None => Ok(Some(view.await?)),
    }
}

/// Every column, and `_tier`.
pub(crate) fn full_schema() -> SchemaRef {
    let columns = schema_of(Column::ALL);
    let tier = Arc::new(Field::new(TIER, DataType::Utf8, false));
    Arc::new(Schema::new(
        columns
            .fields()
            .iter()
            .cloned()
            .chain([tier])
            .collect::<Vec<_>>(),
    ))
}

#[async_trait]
impl TableProvider for Events {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> Result<Vec<TableProviderFilterPushDown>> {
        Ok(vec![TableProviderFilterPushDown::Inexact; filters.len()])
    }

    async fn scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        _limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let wanted: Vec<usize> =
            projection.map_or_else(|| (0..self.schema.fields().len()).collect(), Clone::clone);
        let schema = Arc::new(self.schema.project(&wanted)?);
        // The optimizer pushes the filters into the Parquet reader; passing them here would run them twice.
        self.plan(state, &schema, &Predicates::of(filters), &[])
            .await
    }
}
