//! The status of an error group, stored as an object whose name is the fingerprint.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_access::{Access, Caller, Refusal};
use watershed_actors::ObjectError;

use super::check_fingerprint;
use crate::Service;
use crate::objects::{audited_key, refusal};

const KIND: &str = "error_status";

/// The state of the work on an error. `regressed` means that it occurred after it was resolved; it
/// is computed and cannot be set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ErrorStatus {
    #[default]
    Open,
    Resolved,
    Ignored,
    Regressed,
}

/// The value of an object.
#[derive(Serialize, Deserialize)]
struct Stored {
    status: ErrorStatus,
}

impl Service {
    /// Resolves, ignores or reopens a group.
    pub async fn set_error_status(
        &self,
        caller: &Caller,
        fingerprint: &str,
        status: ErrorStatus,
    ) -> Result<(), Refusal> {
        let tenant = caller.tenant_for(Access::Edit)?;
        check_fingerprint(fingerprint)?;
        let key = audited_key(caller, &tenant, KIND, fingerprint)?;
        let value = serde_json::json!(Stored { status });
        caller.audit_detail("status", value["status"].clone());
        let objects = self.parts.node.objects();
        let version = match objects.get(key).await {
            Err(ObjectError::NotFound { .. }) => 0,
            found => found.map_err(refusal)?.version,
        };
        match status {
            ErrorStatus::Regressed => Err(Refusal::Invalid(
                "status: \"regressed\" is not one of open, resolved, ignored".to_owned(),
            )),
            ErrorStatus::Open if version == 0 => Ok(()),
            ErrorStatus::Open => objects.delete(key, version).await.map_err(refusal),
            ErrorStatus::Resolved | ErrorStatus::Ignored => {
                let put = objects.put(key, version, value.to_string().into());
                put.await.map(drop).map_err(refusal)
            }
        }
    }

    /// The stored statuses by fingerprint, each with the microsecond at which it was set.
    pub(super) async fn error_statuses(
        &self,
        caller: &Caller,
    ) -> Result<BTreeMap<String, (ErrorStatus, i64)>, Refusal> {
        let tenant = caller.tenant_for(Access::Query)?;
        let objects = match self.parts.node.objects().list(&tenant, KIND).await {
            // No status can have been stored yet.
            Err(ObjectError::Upgrading(_)) => Vec::new(),
            listed => listed.map_err(refusal)?,
        };
        let statuses = objects.into_iter().filter_map(|object| {
            let Stored { status } = serde_json::from_slice(&object.value).ok()?;
            Some((object.name, (status, object.updated_at_ms * 1000)))
        });
        Ok(statuses.collect())
    }
}
