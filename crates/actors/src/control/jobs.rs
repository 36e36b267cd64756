//! The records of unfinished and failing maintenance jobs, which are objects in the control log.
//!
//! The committer writes them. The next committer continues from them, and every node reports from them.

use prost::Message as _;
use watershed_cluster::ControlView;
use watershed_schema::TenantId;
use watershed_schema::proto::MaintenanceJob;

use crate::control::objects::{ObjectError, ObjectKey, ObjectLog};

/// No API accepts objects of this kind.
const KIND: &str = "maintenance";
/// Consecutive failed rounds from which a job is reported.
pub(crate) const FAILURES_REPORTED: u32 = 3;

fn owner() -> TenantId {
    TenantId::new("_maintenance").expect("invariant: the name is valid")
}

/// All records, oldest first.
pub(crate) fn all(view: &ControlView) -> Vec<MaintenanceJob> {
    let owner = owner();
    let objects = view.objects.list(&owner, KIND);
    let mut jobs =
        Vec::from_iter(objects.filter_map(|one| MaintenanceJob::decode(one.value.clone()).ok()));
    jobs.sort_by_key(|job| job.started_us);
    jobs
}

/// The jobs that keep failing, or that left files which cannot be deleted.
pub(crate) fn failing(view: &ControlView) -> Vec<MaintenanceJob> {
    let mut jobs = all(view);
    jobs.retain(|job| job.failures >= FAILURES_REPORTED || !job.undeleted.is_empty());
    jobs
}

/// Stores the record, or removes it.
pub(crate) async fn write(
    objects: &ObjectLog,
    job: &MaintenanceJob,
    is_kept: bool,
) -> Result<(), ObjectError> {
    let (owner, name) = (owner(), format!("{}{}", job.job, job.id));
    let key = ObjectKey::new(&owner, KIND, &name)?;
    let version = match objects.get(key).await {
        Err(ObjectError::NotFound { .. }) => 0,
        found => found?.version,
    };
    if is_kept {
        objects
            .put(key, version, job.encode_to_vec().into())
            .await?;
    } else if version > 0 {
        objects.delete(key, version).await?;
    }
    Ok(())
}
