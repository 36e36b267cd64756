//! Takes an optimized scan apart, and builds it again over some of its files.

use std::ops::Range;
use std::sync::Arc;

use datafusion::common::{Result, internal_datafusion_err};
use datafusion::datasource::physical_plan::{
    FileScanConfig, FileScanConfigBuilder, FileSource as _,
};
use datafusion::datasource::source::DataSourceExec;
use datafusion::error::DataFusionError;
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::physical_expr::projection::ProjectionExprs;
use datafusion::physical_plan::PhysicalExpr;
use serde::{Deserialize, Serialize};
use watershed_lake::{FileFilter, FileToRead, Pinned};
use watershed_schema::TenantId;

use super::files::{Location, bytes_of};
use super::source::TenantSource;
use super::{Scan, grouped};
use crate::Progress;
use crate::plans::Plan;

/// The leaf of a plan that reads the lake.
pub struct LakeScan<'a> {
    pub config: &'a FileScanConfig,
    pub pinned: &'a Pinned,
    pub tenant: &'a TenantId,
    pub filter: &'a FileFilter,
    pub progress: &'a Progress,
}

/// The row groups of a file that start within some bytes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FilePart {
    pub file: FileToRead,
    pub bytes: Range<u64>,
}

impl<'a> LakeScan<'a> {
    /// `None` for another operator.
    pub fn of(node: &'a Plan) -> Option<Self> {
        let source = node.downcast_ref::<DataSourceExec>()?.data_source();
        let config = source.downcast_ref::<FileScanConfig>()?;
        let source = config.file_source.downcast_ref::<TenantSource>()?;
        Some(Self {
            config,
            pinned: &source.files.pinned,
            tenant: &source.tenant,
            filter: &source.files.filter,
            progress: &source.files.progress,
        })
    }

    /// The parts that it reads, by path. Those that are adjacent are one.
    pub fn parts(&self) -> Result<Vec<FilePart>> {
        let groups = self.config.file_groups.iter();
        let mut files = Vec::from_iter(groups.flat_map(|group| group.iter()));
        files.sort_by_key(|file| (&file.object_meta.location, bytes_of(file).start));
        let mut parts = Vec::<FilePart>::new();
        for scanned in files {
            let (file, bytes) = (Location::of(scanned)?.file.clone(), bytes_of(scanned));
            match parts.last_mut() {
                Some(last) if last.bytes.end == bytes.start && last.file.path == file.path => {
                    last.bytes.end = bytes.end;
                }
                _ => parts.push(FilePart { file, bytes }),
            }
        }
        Ok(parts)
    }
}

impl Scan<'_> {
    /// A scan with expressions that the optimizer has pushed into another one.
    pub fn rebuild(
        &self,
        runtime: &RuntimeEnv,
        parts: &[FilePart],
        partitions: usize,
        predicate: Option<Arc<dyn PhysicalExpr>>,
        projection: &ProjectionExprs,
    ) -> Result<Plan> {
        let external = |error| DataFusionError::External(Box::new(error));
        let url = match parts.first() {
            Some(part) => self.store(runtime, &part.file.path).map_err(external)?,
            None => ObjectStoreUrl::local_filesystem(),
        };
        let mut files = Vec::new();
        for FilePart { file, bytes } in parts {
            let file = self.partitioned(file.clone()).map_err(external)?;
            files.push(file.with_range(bytes.start.cast_signed(), bytes.end.cast_signed()));
        }
        let source = self
            .source(self.schema, predicate)
            .try_pushdown_projection(projection)?;
        let source =
            source.ok_or_else(|| internal_datafusion_err!("the scan takes no projection"))?;
        let config = FileScanConfigBuilder::new(url, source)
            .with_file_groups(grouped(self.in_pieces(files)?, partitions));
        Ok(DataSourceExec::from_data_source(config.build()))
    }
}
