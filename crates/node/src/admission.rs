//! Admission checks for writes. A request has a permit before it is decoded.

use std::path::Path;
use std::time::Duration;

use watershed_actors::Permit;
use watershed_memory::{BRIEF_WAIT, Purpose};
use watershed_schema::TenantId;

use crate::drain::Drain;
use crate::ingest::Intake;
use crate::refusal::Refusal;

/// Memory for the rows and the log entry of a request, as a multiple of its plain size.
const DECODED_FACTOR: usize = 3;

/// Admits a request of `bytes` plain bytes that has been received.
pub(crate) async fn admit(
    intake: &Intake,
    drain: &Drain,
    tenant: &TenantId,
    bytes: usize,
) -> Result<Permit, Refusal> {
    check(intake, drain, tenant)?;
    permit(intake, bytes).await
}

/// The checks that do not need the body.
pub(crate) fn check(intake: &Intake, drain: &Drain, tenant: &TenantId) -> Result<(), Refusal> {
    drain.refuse_if_begun()?;
    check_rates(intake, tenant)
}

/// The rate limits of the key and the tenant.
pub(crate) fn check_rates(intake: &Intake, tenant: &TenantId) -> Result<(), Refusal> {
    crate::auth::check_quota()?;
    intake.rates.check(tenant)?;
    Ok(())
}

/// Waits briefly for a place in the write queue and for the memory to decode a request.
pub(crate) async fn permit(intake: &Intake, bytes: usize) -> Result<Permit, Refusal> {
    let queue = intake.node.budget();
    // The largest requests neither need an empty queue nor lock small ones out.
    let permit = queue
        .admit_within(bytes.min(queue.max() / 4 * 3), BRIEF_WAIT)
        .await?;
    let memory = intake
        .memory
        .reserve(Purpose::Ingest, bytes * DECODED_FACTOR)
        .await?;
    while hold_file().is_some_and(|file| Path::new(&file).exists()) {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(permit.with_memory(memory))
}

/// A fail point: admitted requests wait while this file exists.
fn hold_file() -> Option<String> {
    fail::fail_point!("admission::hold", |file| file);
    None
}
