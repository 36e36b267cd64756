//! The stored objects of the caller's tenant.

use bytes::Bytes;
use watershed_access::{Access, Caller, Refusal};
use watershed_actors::{ObjectError, ObjectKey};
use watershed_alerts::{Group, Silence};
use watershed_documents::{Invalid, invalid, read};
use watershed_panels::{Dashboard, READY_MADE, SavedSearch};
use watershed_schema::TenantId;
use watershed_schema::proto::{
    DeleteObjectRequest, GetObjectRequest, ListObjectsRequest, ListObjectsResponse, Object,
    PutObjectRequest, PutObjectResponse,
};
use watershed_supervision::boxed;

use crate::Service;

pub(crate) const DASHBOARD: &str = "dashboard";
pub(crate) const RULES: &str = watershed_actors::ObjectLog::RULES;
pub(crate) const SILENCE: &str = "silence";
/// The state of a group of rules, which only nodes read and write.
pub(crate) const RULE_STATE: &str = watershed_actors::ObjectLog::RULE_STATE;
const SEARCH: &str = "search";
/// The kinds that clients may use.
const KINDS: [&str; 5] = [DASHBOARD, SEARCH, RULES, SILENCE, "error_status"];

fn check_kind(kind: &str) -> Result<(), Refusal> {
    if KINDS.contains(&kind) {
        return Ok(());
    }
    Err(Refusal::Invalid(format!(
        "kind: \"{kind:.200}\" is not one of {}",
        KINDS.join(", ")
    )))
}

pub(crate) fn mistake(Invalid(message): Invalid) -> Refusal {
    Refusal::Invalid(message)
}

pub(crate) fn to_json(value: &impl serde::Serialize) -> Bytes {
    serde_json::to_vec(value)
        .expect("invariant: all keys are texts")
        .into()
}

pub(crate) fn ready_made(kind: &str, name: &str) -> Option<Object> {
    let found = READY_MADE
        .iter()
        .find(|one| kind == DASHBOARD && one.name == name)?;
    Some(Object {
        kind: kind.to_owned(),
        name: name.to_owned(),
        value: to_json(&found.dashboard()),
        ..Object::default()
    })
}

/// Checks the form of a document in YAML or JSON, and returns the JSON that is stored.
fn checked(kind: &str, name: &str, value: Bytes) -> Result<Bytes, Invalid> {
    Ok(match kind {
        DASHBOARD => {
            let dashboard = Dashboard {
                name: String::new(),
                version: None,
                ..read(&value)?
            };
            dashboard.check().map(|()| to_json(&dashboard))?
        }
        SEARCH => to_json(&read::<SavedSearch>(&value)?),
        SILENCE => to_json(&read::<Silence>(&value)?),
        RULES => match read::<Group>(&value)? {
            group if group.name == name => group.check().map(|()| to_json(&group))?,
            _ => return invalid("name: differs from that of the group"),
        },
        _ => value,
    })
}

impl Service {
    /// Creates an object, or replaces the expected version.
    #[boxed]
    pub async fn put_object(
        &self,
        caller: &Caller,
        request: PutObjectRequest,
    ) -> Result<PutObjectResponse, Refusal> {
        let tenant = caller.tenant_for(Access::Edit)?;
        let key = audited_key(caller, &tenant, &request.kind, &request.name)?;
        let value = checked(&request.kind, &request.name, request.value).map_err(mistake)?;
        let objects = self.parts.node.objects();
        if request.kind == RULES {
            self.new_rules(&read(&value).map_err(mistake)?).await?;
            self.reserve_state(&tenant, &request.name).await?;
        } else if request.kind == SILENCE {
            self.check_silence(&tenant, &request.name, read(&value).map_err(mistake)?)
                .await?;
            self.drop_old_silences(&tenant).await?;
        }
        let put = objects.put(key, request.expected_version, value);
        let version = put.await.map_err(refusal)?;
        caller.audit_detail("version", version);
        Ok(PutObjectResponse { version })
    }

    /// Returns an object. A ready-made dashboard has the version 0.
    #[boxed]
    pub async fn get_object(
        &self,
        caller: &Caller,
        request: GetObjectRequest,
    ) -> Result<Object, Refusal> {
        let tenant = caller.tenant_for(Access::Query)?;
        check_kind(&request.kind)?;
        let key = ObjectKey::new(&tenant, &request.kind, &request.name).map_err(refusal)?;

        match self.parts.node.objects().get(key).await {
            Err(error @ ObjectError::NotFound { .. }) => {
                ready_made(&request.kind, &request.name).ok_or_else(|| refusal(error))
            }
            found => found.map_err(refusal),
        }
    }

    /// Returns all objects of a kind, ordered by name.
    #[boxed]
    pub async fn list_objects(
        &self,
        caller: &Caller,
        request: ListObjectsRequest,
    ) -> Result<ListObjectsResponse, Refusal> {
        let tenant = caller.tenant_for(Access::Query)?;
        check_kind(&request.kind)?;
        let listed = self.parts.node.objects().list(&tenant, &request.kind);
        let objects = listed.await.map_err(refusal)?;
        Ok(ListObjectsResponse { objects })
    }

    /// Deletes the expected version of an object.
    #[boxed]
    pub async fn delete_object(
        &self,
        caller: &Caller,
        request: DeleteObjectRequest,
    ) -> Result<(), Refusal> {
        let tenant = caller.tenant_for(Access::Edit)?;
        let key = audited_key(caller, &tenant, &request.kind, &request.name)?;
        caller.audit_detail("version", request.expected_version);
        let deleted = self
            .parts
            .node
            .objects()
            .delete(key, request.expected_version);
        deleted.await.map_err(refusal)
    }
}

/// Checks a key, and names it in the call's audit event.
pub(crate) fn audited_key<'a>(
    caller: &Caller,
    tenant: &'a TenantId,
    kind: &'a str,
    name: &'a str,
) -> Result<ObjectKey<'a>, Refusal> {
    check_kind(kind)?;
    let key = ObjectKey::new(tenant, kind, name).map_err(refusal)?;
    caller.audit_detail("kind", kind);
    caller.audit_detail("name", name);
    Ok(key)
}

pub(crate) fn refusal(error: ObjectError) -> Refusal {
    let message = error.to_string();
    match error {
        ObjectError::Invalid(_) => Refusal::Invalid(message),
        ObjectError::NotFound { .. } => Refusal::NotFound(message),
        ObjectError::Conflict(_) => Refusal::Aborted(message),
        ObjectError::Full(_) => Refusal::Precondition(message),
        ObjectError::Upgrading(_) | ObjectError::Unavailable(_) => Refusal::Unavailable(message),
    }
}
