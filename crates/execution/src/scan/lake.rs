//! The lake side of a scan: the lake selects the files, DataFusion's Parquet source reads them.
//!
//! `source` restricts every scan to the tenant's rows.

mod adapter;
mod blame;
pub(crate) mod buckets;
pub(super) mod choose;
pub mod conditions;
mod counts;
pub(crate) mod derived;
pub mod durations;
mod files;
mod folding;
pub mod portable;
mod read_ahead;
mod repeated;
mod source;
pub(crate) mod tenant_file;
mod tenant_rows;
mod tickets;
mod used_values;
pub mod words;

use std::sync::Arc;

use arrow::datatypes::{DataType, Schema, SchemaRef};
use datafusion::catalog::Session;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::{FileGroup, FileScanConfigBuilder, ParquetSource};
use datafusion::datasource::source::DataSourceExec;
use datafusion::error::Result;
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::logical_expr::{Expr, Operator, utils::conjunction};
use datafusion::physical_expr::expressions::{BinaryExpr, Column as ColumnExpr, Literal, cast};
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::physical_plan::{ExecutionPlan, PhysicalExpr};
use object_store::ObjectMeta;
use watershed_lake::{FileFilter, FileToRead, Pinned};
use watershed_schema::arrow::schema_of;
use watershed_schema::{Column, TenantId};

use super::predicates::Predicates;
use crate::hot::TIER;
use crate::{Optimization, Progress, QueryError, runtime};
use files::{LakeFiles, Location, bytes_of};
use source::TenantSource;

/// A scan of each of these snapshots, all in one; `None` when no file of any can hold a wanted row.
pub fn plan<'a>(
    tables: &'a [Pinned],
    files: Vec<Vec<FileToRead>>,
    scan: impl Fn(&'a Pinned) -> Scan<'a>,
    state: &dyn Session,
    filters: &[Expr],
) -> Result<Option<Arc<dyn ExecutionPlan>>, QueryError> {
    let mut parts = Vec::new();
    for (pinned, files) in tables.iter().zip(files) {
        parts.extend(scan(pinned).plan_files(state, files, filters)?);
    }
    union(parts)
}

fn union(
    mut parts: Vec<Arc<dyn ExecutionPlan>>,
) -> Result<Option<Arc<dyn ExecutionPlan>>, QueryError> {
    if parts.len() < 2 {
        return Ok(parts.pop());
    }
    UnionExec::try_new(parts)
        .map(Some)
        .map_err(|error| QueryError::of(error, 0))
}

/// A scan of a pinned snapshot.
pub struct Scan<'a> {
    pub pinned: &'a Pinned,
    pub tenant: &'a TenantId,
    pub predicates: &'a Predicates,
    pub schema: &'a SchemaRef,
    pub progress: &'a Progress,
}

impl Scan<'_> {
    /// A scan of these files; `None` if there are none.
    pub(crate) fn plan_files(
        &self,
        state: &dyn Session,
        files: Vec<FileToRead>,
        filters: &[Expr],
    ) -> Result<Option<Arc<dyn ExecutionPlan>>, QueryError> {
        // A condition needs its columns, so a scan without any wants all rows of the tenant.
        let is_count = self.schema.fields().is_empty() && filters.is_empty();
        let (counted, read): (Vec<_>, Vec<_>) = files.into_iter().partition(|file| {
            is_count
                && file.owner.as_deref() == Some(self.tenant.as_str())
                && runtime::applies(Optimization::ManifestCounts)
        });
        let mut parts = Vec::new();
        if !counted.is_empty() {
            parts.push(counts::plan(self.schema, &counted, self.progress));
        }
        if let Some(first) = read.first() {
            let url = self.store(state.runtime_env(), &first.path)?;
            let files = read.into_iter().map(|file| self.partitioned(file));
            let rows = self.read(state, url, files.collect::<Result<_, _>>()?, filters);
            parts.push(rows.and_then(|rows| self.project(rows)));
        }
        let parts = parts.into_iter().collect::<Result<_>>();
        union(parts.map_err(|error| QueryError::of(error, 0))?)
    }

    /// Makes the store of this file known to the query; all files of a table are in one.
    fn store(&self, runtime: &RuntimeEnv, path: &str) -> Result<ObjectStoreUrl, QueryError> {
        let place = self.pinned.place(path)?;
        let url = match place.bucket {
            Some(bucket) => ObjectStoreUrl::parse(format!("s3://{}", bucket.replace('@', ".")))
                .map_err(|error| QueryError::of(error, 0))?,
            None => ObjectStoreUrl::local_filesystem(),
        };
        runtime.register_object_store(url.as_ref(), place.store);
        Ok(url)
    }

    fn partitioned(&self, file: FileToRead) -> Result<PartitionedFile, QueryError> {
        let location = self.pinned.place(&file.path)?.key;
        let meta = ObjectMeta {
            location,
            last_modified: Default::default(),
            size: file.size,
            e_tag: None,
            version: None,
        };
        let mut partitioned = PartitionedFile::from(meta);
        self.progress.plan_file(file.rows);
        partitioned.extensions.insert(Location::new(file));
        Ok(partitioned)
    }

    /// The wanted columns of the tenant's rows.
    fn read(
        &self,
        state: &dyn Session,
        url: ObjectStoreUrl,
        files: Vec<PartitionedFile>,
        filters: &[Expr],
    ) -> Result<Arc<dyn ExecutionPlan>> {
        // Planning and opening each file take time for every column of this schema.
        let filtered = filters
            .iter()
            .flat_map(Expr::column_refs)
            .map(|column| column.name());
        let selected = self
            .schema
            .fields()
            .iter()
            .map(|field| field.name().as_str());
        let mut columns: Vec<_> = selected
            .chain(filtered)
            .filter_map(Column::from_name)
            .chain([Column::Ns])
            .collect();
        columns.sort_unstable_by_key(|column| column.id());
        columns.dedup();
        let all = schema_of(&columns);
        let source = self.source(&all, physical(state, &all, filters)?);
        let files = self.in_pieces(files)?;
        let partitions = state.config().target_partitions().clamp(1, files.len());
        let groups = grouped(files, partitions);
        let config = FileScanConfigBuilder::new(url, Arc::new(source))
            .with_file_groups(groups)
            .with_projection_indices(Some(self.indices(&all)?))?
            .build();
        Ok(DataSourceExec::from_data_source(config))
    }

    /// A reader requests one row group after the other, so in a bucket each slice gets its own.
    fn in_pieces(&self, files: Vec<PartitionedFile>) -> Result<Vec<PartitionedFile>> {
        if self.pinned.requests_max().is_none() {
            return Ok(files);
        }
        let mut pieces = Vec::new();
        for file in files {
            let (stored, bytes) = (&Location::of(&file)?.file, bytes_of(&file));
            let count = stored.rows / self.pinned.slice_rows_max();
            let step = stored.size / count.max(1) + 1;
            if bytes.end - bytes.start < 2 * step {
                pieces.push(file);
                continue;
            }
            let starts = (0..count).map(|at| bytes.start + at * step);
            pieces.extend(starts.filter(|start| *start < bytes.end).map(|start| {
                let end = bytes.end.min(start + step);
                file.clone()
                    .with_range(start.cast_signed(), end.cast_signed())
            }));
        }
        Ok(pieces)
    }

    fn source(&self, all: &SchemaRef, predicate: Option<Arc<dyn PhysicalExpr>>) -> TenantSource {
        let opened = LakeFiles {
            pinned: self.pinned.clone(),
            progress: self.progress.clone(),
            filter: file_filter(self.tenant, self.predicates),
            chosen: self.predicates.chosen.clone(),
        };
        let mut source = ParquetSource::new(Arc::clone(all))
            .with_pushdown_filters(true)
            .with_enable_page_index(true)
            .with_bloom_filter_on_read(true);
        if let Some(predicate) = predicate {
            source = source.with_predicate(predicate);
        }
        TenantSource::new(source, opened, self.tenant.clone())
    }

    fn indices(&self, all: &Schema) -> Result<Vec<usize>> {
        let wanted = self
            .schema
            .fields()
            .iter()
            .map(|field| field.name().as_str())
            .filter(|name| *name != TIER);
        wanted.map(|name| Ok(all.index_of(name)?)).collect()
    }

    fn project(&self, rows: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
        let input = rows.schema();
        let column =
            |field: &Arc<arrow::datatypes::Field>| -> Result<(Arc<dyn PhysicalExpr>, String)> {
                let expr: Arc<dyn PhysicalExpr> = if field.name() == TIER {
                    Arc::new(Literal::new(ScalarValue::Utf8(Some("lake".to_owned()))))
                } else {
                    Arc::new(ColumnExpr::new_with_schema(field.name(), &input)?)
                };
                Ok((expr, field.name().clone()))
            };
        let columns = self
            .schema
            .fields()
            .iter()
            .map(column)
            .collect::<Result<Vec<_>>>()?;
        Ok(Arc::new(ProjectionExec::try_new(columns, rows)?))
    }
}

/// The conditions that manifests and Bloom filters can check.
pub(crate) fn file_filter(tenant: &TenantId, predicates: &Predicates) -> FileFilter {
    let Predicates {
        from_us,
        to_us,
        event_types,
        ids,
        ..
    } = predicates;
    let event_types = event_types
        .iter()
        .map(|kind| kind.as_str().to_owned())
        .collect();
    let tenant = Some(tenant.as_str().to_owned());
    FileFilter {
        from_us: *from_us,
        to_us: *to_us,
        seen_from_us: predicates.seen_from_us,
        event_types,
        tenant,
        ids: ids.clone(),
        not_null: predicates.not_null.clone(),
    }
}

/// DataFusion would work out the types and names of all operands again at each `AND` and `OR`.
fn compile(
    state: &dyn Session,
    condition: Expr,
    schema: &DFSchema,
) -> Result<Arc<dyn PhysicalExpr>> {
    match condition {
        Expr::BinaryExpr(both) if matches!(both.op, Operator::And | Operator::Or) => {
            let [left, right] = [both.left, both.right].map(|side| {
                cast(
                    compile(state, *side, schema)?,
                    schema.as_arrow(),
                    DataType::Boolean,
                )
            });
            Ok(Arc::new(BinaryExpr::new(left?, both.op, right?)))
        }
        other => state.create_physical_expr(other, schema),
    }
}

/// The filters that Parquet can check: those without `_tier`.
fn physical(
    state: &dyn Session,
    all: &SchemaRef,
    filters: &[Expr],
) -> Result<Option<Arc<dyn PhysicalExpr>>> {
    let known = |filter: &&Expr| {
        !filter
            .column_refs()
            .iter()
            .any(|column| column.name == TIER)
    };
    let Some(all_of) = conjunction(filters.iter().filter(known).cloned()) else {
        return Ok(None);
    };
    let schema = DFSchema::try_from(all.as_ref().clone())?;
    let unqualified = datafusion::common::tree_node::TreeNode::transform(all_of, |expr| {
        Ok(match expr {
            Expr::Column(column) => datafusion::common::tree_node::Transformed::yes(Expr::Column(
                datafusion::common::Column::new_unqualified(column.name),
            )),
            other => datafusion::common::tree_node::Transformed::no(other),
        })
    })?;
    compile(state, unqualified.data, &schema).map(Some)
}

fn grouped(files: Vec<PartitionedFile>, count: usize) -> Vec<FileGroup> {
    let mut out = vec![Vec::new(); count];
    for (index, file) in files.into_iter().enumerate() {
        out[index % count].push(file);
    }
    out.into_iter().map(FileGroup::new).collect()
}
