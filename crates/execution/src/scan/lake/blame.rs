//! Names the file that Parquet's decoder fails on. DataFusion's errors do not, and look like mistakes in SQL.

use std::fmt;
use std::sync::Arc;

use arrow::array::RecordBatch;
use datafusion::common::{DataFusionError, Result};
use datafusion_datasource::morsel::{Morsel, MorselPlan, MorselPlanner};
use futures::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use watershed_lake::{LakeError, is_undecodable};

use super::files::{LakeFiles, Location};

/// Wraps all the work on one file.
pub(super) fn on(
    planner: Box<dyn MorselPlanner>,
    files: Arc<LakeFiles>,
    location: Arc<Location>,
) -> Box<dyn MorselPlanner> {
    Box::new(Blamed(planner, File { files, location }))
}

#[derive(Clone)]
struct File {
    files: Arc<LakeFiles>,
    location: Arc<Location>,
}

impl fmt::Debug for File {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.location.file.path)
    }
}

impl File {
    fn blame(&self, error: DataFusionError) -> DataFusionError {
        if !is_undecodable(&error) {
            return error;
        }
        let damage = (self.files.pinned).note_damage(&self.location.file.path, error);
        DataFusionError::External(Box::new(LakeError::from(damage)))
    }

    fn around(&self, planner: Box<dyn MorselPlanner>) -> Box<dyn MorselPlanner> {
        Box::new(Blamed(planner, self.clone()))
    }
}

#[derive(Debug)]
struct Blamed<T>(T, File);

impl MorselPlanner for Blamed<Box<dyn MorselPlanner>> {
    fn plan(self: Box<Self>) -> Result<Option<MorselPlan>> {
        let Self(planner, file) = *self;
        let Some(mut plan) = planner.plan().map_err(|error| file.blame(error))? else {
            return Ok(None);
        };
        let morsel = |morsel| Box::new(Blamed(morsel, file.clone())) as Box<dyn Morsel>;
        let morsels = plan.take_morsels().into_iter().map(morsel).collect();
        let planners = plan.take_ready_planners().into_iter();
        let mut blamed = MorselPlan::new()
            .with_morsels(morsels)
            .with_planners(planners.map(|planner| file.around(planner)).collect());
        if let Some(pending) = plan.take_pending_planner() {
            blamed.set_pending_planner(async move {
                Ok(file.around(pending.await.map_err(|error| file.blame(error))?))
            });
        }
        Ok(Some(blamed))
    }
}

impl Morsel for Blamed<Box<dyn Morsel>> {
    fn into_stream(self: Box<Self>) -> BoxStream<'static, Result<RecordBatch>> {
        let Self(morsel, file) = *self;
        (morsel.into_stream().map_err(move |error| file.blame(error))).boxed()
    }
}
