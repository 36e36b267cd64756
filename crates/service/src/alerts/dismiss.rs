//! Ends alerts whose data will not return.

use watershed_access::{Access, Caller, Refusal};
use watershed_actors::{ObjectError, ObjectKey};
use watershed_alerts::GroupState;
use watershed_memory::request;
use watershed_schema::proto::{DismissAlertsRequest, DismissAlertsResponse};
use watershed_supervision::boxed;

use super::now_ms;
use crate::Service;
use crate::objects::{RULE_STATE, refusal};

impl Service {
    /// Ends the alerts without data that have all the labels of the request. The task of their
    /// group starts again from the new state, and tells their destinations.
    #[boxed]
    pub async fn dismiss_alerts(
        &self,
        caller: &Caller,
        request: DismissAlertsRequest,
    ) -> Result<DismissAlertsResponse, Refusal> {
        let (tenant, objects) = (caller.tenant_for(Access::Edit)?, self.parts.node.objects());
        let mut dismissed = 0;
        for mut stored in objects.list(&tenant, RULE_STATE).await.map_err(refusal)? {
            let name = stored.name.clone();
            let key = ObjectKey::new(&tenant, RULE_STATE, &name).map_err(refusal)?;
            loop {
                request::check()?;
                let changed = request::compute(|| {
                    let mut state = GroupState::decode(&stored.value).unwrap_or_default();
                    let count = state.dismiss(&request.labels, now_ms());
                    (count > 0).then(|| (count as u64, state.encode(now_ms())))
                });
                let Some((count, value)) = changed else { break };
                match objects.put(key, stored.version, value.into()).await {
                    Ok(_) => break dismissed += count,
                    Err(ObjectError::Conflict(_)) => {
                        stored = objects.get(key).await.map_err(refusal)?;
                    }
                    Err(error) => return Err(refusal(error)),
                }
            }
        }
        caller.audit_detail("dismissed", dismissed);
        Ok(DismissAlertsResponse { dismissed })
    }
}
