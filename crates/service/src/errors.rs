//! Error groups for a caller, and the objects that hold their statuses and merges.

use std::collections::BTreeMap;

use watershed_access::{Access, Caller, Refusal};
use watershed_actors::{ObjectError, ObjectKey};
use watershed_alerts::{ErrorChange, Sample};
use watershed_query::{Frame, QueryError};
use watershed_reports::Reader;
use watershed_reports::errors::{Change, KnownErrors, Marks};
use watershed_schema::TenantId;
use watershed_supervision::boxed;

use crate::objects::{audited_key, refusal};
use crate::{ErrorDetails, ErrorGroups, ErrorStatus, Selection, Service};

const KIND: &str = "error_status";

impl Service {
    /// Lists the groups. Counting their persons reads the whole range a second time.
    #[boxed]
    pub async fn errors(
        &self,
        caller: &Caller,
        selection: &Selection,
        status: Option<ErrorStatus>,
        counts_persons: bool,
    ) -> Result<ErrorGroups, Refusal> {
        let marks = &self.completed_marks(caller, selection).await?;
        let run = |reader: Reader| async move {
            reader
                .errors(selection, marks, status, counts_persons)
                .await
        };
        self.report(caller, run).await
    }

    /// Describes one group. If the selection has none of its events, `may_move` finds its last occurrence.
    #[boxed]
    pub async fn error(
        &self,
        caller: &Caller,
        selection: &Selection,
        fingerprint: &str,
        may_move: bool,
    ) -> Result<ErrorDetails, Refusal> {
        let marks = &self.completed_marks(caller, selection).await?;
        let run = |reader: Reader| async move {
            match reader.error(selection, marks, fingerprint).await? {
                None if may_move => reader.last_of_error(selection, marks, fingerprint).await,
                found => Ok(found),
            }
        };
        let events = if may_move {
            "stored exception"
        } else {
            "exception in the time range"
        };
        let missing = || Refusal::NotFound(format!("fingerprint: no {events} has {fingerprint}"));
        let mut details = self.report(caller, run).await?.ok_or_else(missing)?;
        Box::pin(
            self.describe_occurrences(&caller.tenant_for(Access::Query)?, &mut details.occurrences),
        )
        .await;
        Ok(details)
    }

    /// The groups that a rule for errors reports, and a warning if it may miss some.
    pub(crate) async fn changed_errors(
        &self,
        caller: &Caller,
        search: &str,
        frame: &Frame,
        wanted: ErrorChange,
        known: &KnownErrors,
    ) -> Result<(Vec<Sample>, Option<String>), Refusal> {
        let selection = &Selection {
            search: search.to_owned(),
            from_us: frame.from_us + 1,
            to_us: frame.to_us,
        };
        let marks = &self.completed_marks(caller, selection).await?;
        let run = |reader: Reader| async move {
            reader
                .changed_errors(selection, frame, marks, wanted, known)
                .await
        };
        self.report(caller, run).await
    }

    /// Resolves, ignores or reopens a group.
    #[boxed]
    pub async fn set_error_status(
        &self,
        caller: &Caller,
        fingerprint: &str,
        status: ErrorStatus,
    ) -> Result<(), Refusal> {
        caller.audit_detail("status", serde_json::json!(status));
        self.mark(caller, |marks| marks.set(fingerprint, status))
            .await
    }

    /// Merges a group into another, or with `None` separates it again.
    #[boxed]
    pub async fn merge_error(
        &self,
        caller: &Caller,
        fingerprint: &str,
        into: Option<&str>,
    ) -> Result<(), Refusal> {
        let change = |marks: &Marks| {
            let change = marks.merge(fingerprint, into)?;
            caller.audit_detail("into", into);
            Ok(change)
        };
        self.mark(caller, change).await
    }

    async fn mark(
        &self,
        caller: &Caller,
        change: impl FnOnce(&Marks) -> Result<Change, QueryError>,
    ) -> Result<(), Refusal> {
        let tenant = caller.tenant_for(Access::Edit)?;
        let change = change(&self.marks(&tenant).await?.0);
        let (name, mark) = change.map_err(|error| Refusal::Invalid(error.to_string()))?;
        let (key, objects) = (
            audited_key(caller, &tenant, KIND, &name)?,
            self.parts.node.objects(),
        );
        let version = match objects.get(key).await {
            Err(ObjectError::NotFound { .. }) => 0,
            found => found.map_err(refusal)?.version,
        };
        match mark {
            None if version == 0 => Ok(()),
            None => objects.delete(key, version).await.map_err(refusal),
            Some(mark) => {
                let value = serde_json::json!(mark).to_string();
                objects
                    .put(key, version, value.into())
                    .await
                    .map(drop)
                    .map_err(refusal)
            }
        }
    }

    /// The marks, with those of earlier fingerprints passed on.
    async fn completed_marks(
        &self,
        caller: &Caller,
        selection: &Selection,
    ) -> Result<Marks, Refusal> {
        let tenant = caller.tenant_for(Access::Query)?;
        let (mut marks, versions) = self.marks(&tenant).await?;
        let all = &mut marks;
        let run = |reader: Reader| async move { reader.find_successors(selection, all).await };
        for (name, mark) in self.report(caller, run).await? {
            let key = ObjectKey::new(&tenant, KIND, &name).map_err(refusal)?;
            let value = serde_json::json!(mark).to_string();
            if let Err(error) = self
                .parts
                .node
                .objects()
                .put(key, versions[&name], value.into())
                .await
            {
                // The next request tries again.
                tracing::debug!(%error, "the successors of an error group were not stored");
                break;
            }
        }
        Ok(marks)
    }

    /// The stored marks, and the version of each.
    async fn marks(&self, tenant: &TenantId) -> Result<(Marks, BTreeMap<String, u64>), Refusal> {
        let objects = match self.parts.node.objects().list(tenant, KIND).await {
            // None can have been stored yet.
            Err(ObjectError::Upgrading(_)) => Vec::new(),
            listed => listed.map_err(refusal)?,
        };
        let all = objects.iter();
        let marks = Marks::new(all.map(|one| (&*one.name, &*one.value, one.updated_at_ms * 1000)));
        let versions = objects.into_iter().map(|one| (one.name, one.version));
        Ok((marks, versions.collect()))
    }
}
