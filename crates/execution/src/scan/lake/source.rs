//! The tenant's boundary in the lake. Queries, searches, lookups and streams all read Parquet here.
//!
//! The tenant is not a condition that an optimizer could move or drop. When a file is opened, the
//! reader is given the numbers of the tenant's rows and returns no others, so the conditions and
//! projections that were pushed into the scan never see them.

use std::fmt;
use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DataFusionError, Result, internal_datafusion_err, internal_err};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::parquet::{ParquetAccessPlan, RowGroupAccess};
use datafusion::datasource::physical_plan::{
    FileOpener, FileScanConfig, FileScanConfigBuilder, FileSource, ParquetSource,
};
use datafusion::datasource::table_schema::TableSchema;
use datafusion::parquet::arrow::arrow_reader::RowSelection;
use datafusion::parquet::file::metadata::ParquetMetaData;
use datafusion::physical_expr::projection::ProjectionExprs;
use datafusion::physical_expr::{EquivalenceProperties, PhysicalSortExpr};
use datafusion::physical_expr_adapter::PhysicalExprAdapterFactory;
use datafusion::physical_plan::filter_pushdown::FilterPushdownPropagation;
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use datafusion::physical_plan::{DisplayFormatType, PhysicalExpr, SortOrderPushdownResult};
use datafusion_datasource::morsel::{MorselPlan, MorselPlanner, Morselizer};
use object_store::ObjectStore;
use watershed_lake::{FileToRead, FoundRows};
use watershed_schema::TenantId;

use super::adapter::{Dictionaries, SharedDictionaries};
use super::files::{LakeFiles, Location, bytes_of};
use super::tenant_file::row_groups;
use super::words::Words;
use super::{blame, conditions, read_ahead, tenant_rows};
use crate::scan::subset::within;

/// DataFusion's Parquet source, restricted to one tenant.
#[derive(Clone)]
pub(super) struct TenantSource {
    parquet: Arc<dyn FileSource>,
    pub(super) files: Arc<LakeFiles>,
    pub(super) tenant: TenantId,
    read_ahead: Arc<read_ahead::Shared>,
}

impl TenantSource {
    pub(super) fn new(parquet: ParquetSource, files: LakeFiles, tenant: TenantId) -> Self {
        let files = Arc::new(files);
        Self {
            parquet: Arc::new(parquet.with_parquet_file_reader_factory(Arc::clone(&files) as _)),
            files,
            tenant,
            read_ahead: Arc::default(),
        }
    }

    fn around(&self, parquet: Arc<dyn FileSource>) -> Arc<dyn FileSource> {
        Arc::new(Self {
            parquet,
            read_ahead: Arc::default(),
            ..self.clone()
        })
    }
}

impl FileSource for TenantSource {
    fn create_morselizer(
        &self,
        store: Arc<dyn ObjectStore>,
        config: &FileScanConfig,
        partition: usize,
    ) -> Result<Box<dyn Morselizer>> {
        let parquet = self.parquet.downcast_ref::<ParquetSource>();
        let parquet = parquet.ok_or_else(|| internal_datafusion_err!("not a Parquet source"))?;
        let parquet: Arc<dyn FileSource> = match parquet.filter() {
            Some(predicate) => Arc::new(parquet.with_predicate(conditions::ordered(&predicate))),
            None => Arc::clone(&self.parquet),
        };
        let opener = |adapter: Arc<dyn PhysicalExprAdapterFactory>, is_ordered| {
            let url = config.object_store_url.clone();
            let config = FileScanConfigBuilder::new(url, Arc::clone(&parquet))
                .with_limit(config.limit)
                .with_preserve_order(is_ordered)
                .with_expr_adapter(Some(adapter))
                .build();
            parquet.create_morselizer(Arc::clone(&store), &config, partition)
        };
        let opener = Box::new(Opener {
            own: opener(Arc::new(Dictionaries), config.preserve_order)?.into(),
            // Without an order, a limit would skip row groups by their rows of all tenants.
            shared: opener(Arc::new(SharedDictionaries), true)?.into(),
            files: Arc::clone(&self.files),
            tenant: self.tenant.clone(),
            words: self.filter().and_then(|predicate| Words::of(&predicate)),
        });
        Ok(self.read_ahead.around(opener, config, &self.files.pinned))
    }

    fn create_file_opener(
        &self,
        _: Arc<dyn ObjectStore>,
        _: &FileScanConfig,
        _: usize,
    ) -> Result<Arc<dyn FileOpener>> {
        internal_err!("lake files are opened by a morselizer")
    }

    fn table_schema(&self) -> &TableSchema {
        self.parquet.table_schema()
    }

    /// Each partition calls this when it starts. They take files from one queue, so they share the read-ahead.
    fn with_batch_size(&self, rows: usize) -> Arc<dyn FileSource> {
        Arc::new(Self {
            parquet: self.parquet.with_batch_size(rows),
            ..self.clone()
        })
    }

    fn filter(&self) -> Option<Arc<dyn PhysicalExpr>> {
        self.parquet.filter()
    }

    fn projection(&self) -> Option<&ProjectionExprs> {
        self.parquet.projection()
    }

    fn apply_expressions(
        &self,
        apply: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.parquet.apply_expressions(apply)
    }

    fn metrics(&self) -> &ExecutionPlanMetricsSet {
        self.parquet.metrics()
    }

    fn file_type(&self) -> &str {
        self.parquet.file_type()
    }

    fn fmt_extra(&self, format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.parquet.fmt_extra(format, f)
    }

    fn try_pushdown_filters(
        &self,
        filters: Vec<Arc<dyn PhysicalExpr>>,
        options: &ConfigOptions,
    ) -> Result<FilterPushdownPropagation<Arc<dyn FileSource>>> {
        let mut result = self.parquet.try_pushdown_filters(filters, options)?;
        result.updated_node = result.updated_node.map(|parquet| self.around(parquet));
        Ok(result)
    }

    fn try_pushdown_projection(
        &self,
        projection: &ProjectionExprs,
    ) -> Result<Option<Arc<dyn FileSource>>> {
        let result = self.parquet.try_pushdown_projection(projection)?;
        Ok(result.map(|parquet| self.around(parquet)))
    }

    fn try_pushdown_sort(
        &self,
        order: &[PhysicalSortExpr],
        known: &EquivalenceProperties,
    ) -> Result<SortOrderPushdownResult<Arc<dyn FileSource>>> {
        let result = self.parquet.try_pushdown_sort(order, known)?;
        Ok(result.map(|parquet| self.around(parquet)))
    }
}

/// Opens the files of one partition of a scan.
#[derive(Clone, Debug)]
struct Opener {
    /// For files whose statistics prove that all rows are the tenant's.
    own: Arc<dyn Morselizer>,
    shared: Arc<dyn Morselizer>,
    files: Arc<LakeFiles>,
    tenant: TenantId,
    /// The conditions that the word index can check.
    words: Option<Words>,
}

impl Morselizer for Opener {
    fn plan_file(&self, file: PartitionedFile) -> Result<Box<dyn MorselPlanner>> {
        let location = Location::of(&file)?;
        Ok(blame::on(
            self.plan(file)?,
            Arc::clone(&self.files),
            location,
        ))
    }
}

impl Opener {
    fn plan(&self, file: PartitionedFile) -> Result<Box<dyn MorselPlanner>> {
        let is_whole =
            file.range.is_none() && self.files.filter.ids.is_empty() && self.files.chosen.is_none();
        if is_whole && self.words.is_none() && self.owns(&Location::of(&file)?.file) {
            return self.own.plan_file(file);
        }
        Ok(Box::new(Step::Select(self.clone(), Box::new(file))))
    }

    fn owns(&self, file: &FileToRead) -> bool {
        file.owner.as_deref() == Some(self.tenant.as_str())
    }

    fn skip(&self, file: &PartitionedFile) -> Result<Box<dyn MorselPlanner>> {
        self.files.skip(file)?;
        Ok(Box::new(Step::Done))
    }

    /// Restricts a file to the slices that may match, to the rows that may have the words, and to those of the tenant.
    async fn select(self, mut file: PartitionedFile) -> Result<Box<dyn MorselPlanner>> {
        let (pinned, location) = (&self.files.pinned, Location::of(&file)?);
        let (stored, is_own) = (&location.file, self.owns(&location.file));
        let external = |error| DataFusionError::External(Box::new(error));
        let groups = pinned.row_groups(stored, bytes_of(&file), &self.files.filter);
        let groups = groups.await.map_err(external)?;
        let footer = pinned.scan_footer(&stored.path, stored.size).await;
        let footer = footer.map_err(external)?;
        let rows = footer
            .row_groups()
            .iter()
            .zip(&groups)
            .map(|(group, is_kept)| {
                let all = 0..usize::try_from(group.num_rows()).unwrap_or(0);
                Vec::from_iter(is_kept.then_some(all))
            });
        let mut found = vec![rows.collect::<FoundRows>()];
        if let Some(chosen) =
            (self.files.chosen.as_ref()).and_then(|all| all.files.get(&stored.path))
        {
            let groups = row_groups(&footer).into_iter().map(|group| {
                let first = group.start;
                Vec::from_iter(
                    within(chosen, group).map(|rows| rows.start - first..rows.end - first),
                )
            });
            found.push(groups.collect());
        }
        if let Some(words) = &self.words {
            found.extend(words.rows(pinned, stored, &groups).await?);
        }
        if found.iter().any(|rows| rows.iter().all(Vec::is_empty)) {
            return self.skip(&file);
        }
        if !is_own {
            found.push(tenant_rows::find(pinned, stored, &self.tenant).await?);
        }
        for rows in found {
            let mut rows = access_plan(&footer, &rows)
                .ok_or_else(|| internal_datafusion_err!("a row group has a negative length"))?;
            let wanted = file.extensions.get::<ParquetAccessPlan>();
            for (group, access) in wanted.iter().flat_map(|plan| plan.inner()).enumerate() {
                match access {
                    RowGroupAccess::Scan => {}
                    RowGroupAccess::Skip => rows.skip(group),
                    RowGroupAccess::Selection(some) => rows.scan_selection(group, some.clone()),
                }
            }
            if rows.row_group_index_iter().next().is_none() {
                return self.skip(&file);
            }
            file.extensions.insert(rows);
        }
        let opener = if is_own { &self.own } else { &self.shared };
        opener.plan_file(file)
    }
}

fn access_plan(footer: &ParquetMetaData, found: &FoundRows) -> Option<ParquetAccessPlan> {
    let mut groups = Vec::new();
    for (group, ranges) in footer.row_groups().iter().zip(found.iter()) {
        let rows = usize::try_from(group.num_rows()).ok()?;
        groups.push(match &ranges[..] {
            [] => RowGroupAccess::Skip,
            [all] if all.len() == rows => RowGroupAccess::Scan,
            _ => RowGroupAccess::Selection(RowSelection::from_consecutive_ranges(
                ranges.iter().cloned(),
                rows,
            )),
        });
    }
    Some(ParquetAccessPlan::new(groups))
}

/// The choice of rows before DataFusion opens it.
#[derive(Debug)]
enum Step {
    Select(Opener, Box<PartitionedFile>),
    /// It has no row that is wanted.
    Done,
}

impl MorselPlanner for Step {
    fn plan(self: Box<Self>) -> Result<Option<MorselPlan>> {
        Ok(match *self {
            Self::Select(opener, file) => {
                Some(MorselPlan::new().with_pending_planner(opener.select(*file)))
            }
            Self::Done => None,
        })
    }
}
