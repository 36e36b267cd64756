//! Reads and changes the stored objects in the control log, from any node.
//!
//! A read sees every change that was acknowledged before it. A change is proposed again while its
//! outcome is unknown; the state machine recognises the repetition.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use watershed_cluster::{Accepted, ControlView, GroupError, OBJECTS_REVISION, Refusal};
use watershed_schema::TenantId;
use watershed_schema::limits::{OBJECT_NAME_BYTES_MAX, OBJECT_VALUE_BYTES_MAX};
use watershed_schema::proto::control_command::Command;
use watershed_schema::proto::{Object, ObjectChange};
use watershed_supervision::boxed;

use crate::control::ControlHandle;
use crate::now_us;

/// Long enough for an election.
const CHANGE_DEADLINE: Duration = Duration::from_secs(10);
/// The wait for the leader to raise the minimum version when no node holds that up.
const RAISE_DEADLINE: Duration = Duration::from_secs(3);
/// Changes that a node proposes at a time: far fewer than the state machine remembers.
const CHANGES_MAX: usize = 8;

/// The reason why an operation on objects failed.
#[derive(Debug, thiserror::Error)]
pub enum ObjectError {
    /// A field of the request is invalid.
    #[error("{0}")]
    Invalid(String),
    /// There is no such object.
    #[error("name: there is no {kind} {name:?}")]
    NotFound {
        /// The kind.
        kind: String,
        /// The name.
        name: String,
    },
    /// The object does not have the expected version.
    #[error(transparent)]
    Conflict(Refusal),
    /// The tenant has no space left.
    #[error(transparent)]
    Full(Refusal),
    /// Some nodes run an older release; nothing was changed.
    #[error("objects are unavailable until all nodes run release 0.1.2 or later: {0}, then retry")]
    Upgrading(String),
    /// The control group did not answer; a change may have been applied.
    #[error("control group: {0}; retry, and read the object again after a change")]
    Unavailable(String),
}

impl From<GroupError> for ObjectError {
    fn from(error: GroupError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

/// The identity of an object, checked.
#[derive(Clone, Copy, Debug)]
pub struct ObjectKey<'a> {
    tenant: &'a TenantId,
    kind: &'a str,
    name: &'a str,
}

impl<'a> ObjectKey<'a> {
    /// Checks the name.
    ///
    /// # Errors
    /// [`ObjectError::Invalid`].
    pub fn new(tenant: &'a TenantId, kind: &'a str, name: &'a str) -> Result<Self, ObjectError> {
        check_bytes("name", name.len(), OBJECT_NAME_BYTES_MAX)?;
        if name.is_empty() || name.contains(char::is_control) {
            return Err(ObjectError::Invalid(format!(
                "name: {name:?} is empty or has a control character"
            )));
        }
        // Browsers remove them from a path.
        if matches!(name, "." | "..") {
            return Err(ObjectError::Invalid(format!("name: must not be {name:?}")));
        }
        Ok(Self { tenant, kind, name })
    }

    fn not_found(self) -> ObjectError {
        ObjectError::NotFound {
            kind: self.kind.to_owned(),
            name: self.name.to_owned(),
        }
    }
}

fn check_bytes(field: &str, bytes: usize, limit: usize) -> Result<(), ObjectError> {
    if bytes <= limit {
        return Ok(());
    }
    Err(ObjectError::Invalid(format!(
        "{field}: has {bytes} bytes, limit {limit}"
    )))
}

/// The stored objects of the cluster. Cheap to clone.
#[derive(Clone)]
pub struct ObjectLog {
    control: ControlHandle,
    changes: Arc<Semaphore>,
}

impl ObjectLog {
    /// The kind of a group of alert rules.
    pub const RULES: &str = "alert_rule";
    /// The kind of such a group's state.
    pub const RULE_STATE: &str = "alert_state";
    /// The kind of the checkpoint of a replication slot.
    pub const CHECKPOINT: &str = "cdc_checkpoint";
    /// The kind of the secret key of digests.
    pub const DIGEST_KEY: &str = "digest_key";

    pub(crate) fn new(control: ControlHandle) -> Self {
        let changes = Arc::new(Semaphore::new(CHANGES_MAX));
        Self { control, changes }
    }

    /// Returns an object.
    ///
    /// # Errors
    /// [`ObjectError`].
    #[boxed]
    pub async fn get<'a>(&'a self, key: ObjectKey<'a>) -> Result<Object, ObjectError> {
        let view = self.view().await?;
        let object = view.objects.get(key.tenant, key.kind, key.name);
        object.cloned().ok_or_else(|| key.not_found())
    }

    /// Returns a tenant's objects of one kind, ordered by name.
    ///
    /// # Errors
    /// [`ObjectError`].
    #[boxed]
    pub async fn list(&self, tenant: &TenantId, kind: &str) -> Result<Vec<Object>, ObjectError> {
        let view = self.view().await?;
        Ok(view.objects.list(tenant, kind).cloned().collect())
    }

    /// Replaces the expected version of an object, or creates it if that is 0. Returns the new version.
    ///
    /// # Errors
    /// [`ObjectError`].
    #[boxed]
    pub async fn put<'a>(
        &'a self,
        key: ObjectKey<'a>,
        expected_version: u64,
        value: Bytes,
    ) -> Result<u64, ObjectError> {
        check_bytes("value", value.len(), OBJECT_VALUE_BYTES_MAX)?;
        match self.change(key, expected_version, Some(value)).await? {
            Accepted::Version(version) => Ok(version),
            Accepted::Done | Accepted::Node(_) => Err(GroupError::Unknown.into()),
        }
    }

    /// Waits briefly until all nodes use the changes that were acknowledged, also where they read
    /// their own replica without a confirmation.
    #[boxed]
    pub async fn await_all_nodes(&self) {
        Box::pin(self.control.refresh_all()).await;
    }

    /// Deletes the expected version of an object.
    ///
    /// # Errors
    /// [`ObjectError`].
    #[boxed]
    pub async fn delete<'a>(
        &'a self,
        key: ObjectKey<'a>,
        expected_version: u64,
    ) -> Result<(), ObjectError> {
        self.change(key, expected_version, None).await.map(drop)
    }

    async fn change(
        &self,
        key: ObjectKey<'_>,
        expected_version: u64,
        value: Option<Bytes>,
    ) -> Result<Accepted, ObjectError> {
        let no_leader = || GroupError::NoLeader(CHANGE_DEADLINE);
        let proposed = timeout(CHANGE_DEADLINE, async {
            let _permit = self.changes.acquire().await;
            let command = Command::ObjectChange(ObjectChange {
                tenant: key.tenant.as_str().to_owned(),
                kind: key.kind.to_owned(),
                name: key.name.to_owned(),
                expected_version,
                value,
                after_changes: self.view().await?.objects.changes(),
                at_us: now_us(),
                request_id: uuid::Uuid::new_v4().as_u64_pair().1,
            });
            let attempt = |_leader, _left| self.control.propose(command.clone());
            let retry = |error: &GroupError| !matches!(error, GroupError::Stopped(_));
            let route = self.control.route();
            let outcome = route.until_led(CHANGE_DEADLINE, no_leader, attempt, retry);
            outcome.await.map_err(ObjectError::from)
        });
        let outcome = proposed.await.map_err(|_elapsed| no_leader())??;
        outcome.map_err(|refusal| match refusal {
            Refusal::NotFound => key.not_found(),
            Refusal::Conflict { .. } => ObjectError::Conflict(refusal),
            Refusal::TooManyObjects { .. }
            | Refusal::TenantFull { .. }
            | Refusal::ClusterFull { .. } => ObjectError::Full(refusal),
            Refusal::Forgotten
            | Refusal::Invalid
            | Refusal::TableMoved
            | Refusal::TooOld { .. } => ObjectError::Unavailable(refusal.to_string()),
        })
    }

    /// The current state, if the cluster's minimum version has objects.
    async fn view(&self) -> Result<Arc<ControlView>, ObjectError> {
        let has_objects = |view: &Arc<ControlView>| view.minimum.revision >= OBJECTS_REVISION;
        let (view, me) = (self.control.fresh().await?, self.control.route().me);
        if has_objects(&view) {
            return Ok(view);
        }
        let older = view
            .current_nodes()
            .filter(|(id, node)| *id != me && node.revision < OBJECTS_REVISION);
        let older = view.node_names(older.map(|(id, _)| id));
        if !older.is_empty() {
            return Err(ObjectError::Upgrading(format!("upgrade or remove {older}")));
        }
        let raised = timeout(RAISE_DEADLINE, self.control.wait_for(has_objects)).await;
        raised.ok().flatten().ok_or_else(|| {
            ObjectError::Upgrading(
                "see `watershed cluster status` for a node that is older or unreachable".to_owned(),
            )
        })
    }
}
