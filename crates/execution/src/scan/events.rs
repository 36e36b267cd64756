//! The table `events` of one tenant at one moment: the lake below the watermark, the hot tier from there on.

mod tiers;

use std::sync::Arc;
use std::time::Instant;

use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use async_trait::async_trait;
use datafusion::catalog::{Session, TableProvider};
use datafusion::datasource::source_as_provider;
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown, TableScan, TableType};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::union::UnionExec;
use watershed_lake::{FileToRead, Pinned, View};
use watershed_schema::arrow::schema_of;
use watershed_schema::{Column, TenantId};
use watershed_supervision::boxed;

use super::lake::tenant_file::TenantFile;
use super::predicates::Predicates;
use super::subset::Subset;
use super::{hot, lake};
use crate::hot::TIER;
use crate::{HotRange, HotTier, Progress};

pub use tiers::LAG_EVENTS_MAX;

/// The events that a query sees.
#[derive(Clone, Debug)]
pub struct Events {
    pub tenant: TenantId,
    pub hot: Arc<dyn HotTier>,
    pub ranges: Vec<HotRange>,
    /// The positions of the hot tier when the query began.
    pub tails: Vec<HotRange>,
    pub pinned: Option<View>,
    /// While it is set, `ranges` and `pinned` are not known yet; [`Events::select`] settles them.
    pub pending: Option<tiers::Pending>,
    /// A time after the last change of the shards' archived events.
    pub lake_changed: Option<Instant>,
    /// The amount read so far.
    pub progress: Progress,
    /// Restricts the scan to these files of each table.
    pub files: Option<Vec<Vec<FileToRead>>>,
    /// Whether the range of a panel or a rule does not apply, as for links and the table `persons`.
    pub is_of_all_time: bool,
    /// Does not apply to the events of all time.
    pub subset: Option<Arc<Subset>>,
    schema: SchemaRef,
}

impl Events {
    /// The events that a scan reads; `None` for another table.
    pub fn of(scan: &TableScan) -> Option<Self> {
        source_as_provider(&scan.source)
            .ok()?
            .downcast_ref::<Self>()
            .cloned()
    }

    /// The pinned tables of the lake.
    pub fn tables(&self) -> &[Pinned] {
        self.pinned.as_ref().map_or(&[], |view| &view.tables)
    }

    /// The part of these events that is in the given hot ranges and files.
    pub fn restricted(&self, ranges: Vec<HotRange>, files: Vec<Vec<FileToRead>>) -> Self {
        Self {
            ranges,
            files: Some(files),
            ..self.clone()
        }
    }

    /// Takes the files that [`Events::select`] has found, each with the index of its table.
    pub fn take_files(&mut self) -> Vec<(usize, FileToRead)> {
        let tables = self.files.take().into_iter().flatten().enumerate();
        tables
            .flat_map(|(table, files)| files.into_iter().map(move |file| (table, file)))
            .collect()
    }

    /// Scans both tiers. The result may contain rows that do not satisfy the conditions.
    #[boxed]
    pub async fn plan(
        &self,
        state: &dyn Session,
        schema: &SchemaRef,
        predicates: &Predicates,
        parquet_filters: &[Expr],
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let external = |error| DataFusionError::External(Box::new(error));
        let mut selected = match self.files {
            Some(_) => self.clone(),
            None => self.select(predicates).await.map_err(external)?,
        };
        let (files, mut parts) = (selected.files.take().unwrap_or_default(), Vec::new());
        let mut predicates = predicates.clone();
        if let Some(subset) = self.subset.as_ref().filter(|_| !self.is_of_all_time) {
            let mut all = Vec::new();
            for (pinned, files) in selected.tables().iter().zip(&files) {
                all.extend(
                    files
                        .iter()
                        .map(|file| TenantFile::new(pinned, file.clone())),
                );
            }
            let chosen = lake::choose::rows(subset, all, &self.tenant, &predicates).await;
            predicates.chosen = chosen.map_err(external)?.map(Arc::new);
        }
        let predicates = &predicates;
        for (pinned, mut files) in selected.tables().iter().zip(files) {
            if let Some(chosen) = &predicates.chosen {
                files.retain(|file| chosen.files.contains_key(&file.path));
            }
            let scan = lake::Scan {
                pinned,
                tenant: &self.tenant,
                predicates,
                schema,
                progress: &self.progress,
            };
            let part = scan.plan_files(state, files, parquet_filters);
            parts.extend(part.map_err(external)?);
        }
        let scan = hot::Scan {
            hot: &self.hot,
            tenant: &self.tenant,
            predicates,
            schema,
            progress: &self.progress,
        };
        parts.push(scan.plan(&selected.ranges));
        UnionExec::try_new(parts)
    }

    fn empty(tenant: &TenantId, hot: &Arc<dyn HotTier>) -> Self {
        Self {
            tenant: tenant.clone(),
            hot: Arc::clone(hot),
            ranges: Vec::new(),
            tails: Vec::new(),
            pinned: None,
            pending: None,
            lake_changed: None,
            progress: Progress::default(),
            files: None,
            is_of_all_time: false,
            subset: None,
            schema: full_schema(),
        }
    }

    /// The lake of one moment, and nothing of the hot tier.
    pub(crate) fn past(tenant: &TenantId, hot: &Arc<dyn HotTier>, pinned: View) -> Self {
        Self {
            pinned: Some(pinned),
            ..Self::empty(tenant, hot)
        }
    }
}

/// Every column, and `_tier`.
pub fn full_schema() -> SchemaRef {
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
