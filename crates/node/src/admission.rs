//! What every request that writes must pass before it is decoded.

use watershed_actors::Permit;
use watershed_schema::TenantId;

use crate::drain::Drain;
use crate::ingest::Intake;
use crate::refusal::Refusal;

pub(crate) fn admit(
    intake: &Intake,
    drain: &Drain,
    tenant: &TenantId,
    bytes: usize,
) -> Result<Permit, Refusal> {
    drain.refuse_if_begun()?;
    let limit = intake.request_bytes_max;
    if bytes > limit {
        return Err(Refusal::TooLarge(format!(
            "request has {bytes} bytes, limit {limit}"
        )));
    }
    crate::auth::check_quota()?;
    intake.rates.check(tenant)?;
    Ok(intake.node.budget().admit(bytes)?)
}
