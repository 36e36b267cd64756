//! Error groups for a caller, and the objects that hold their statuses and merges.

use std::collections::{BTreeMap, BTreeSet};

use watershed_access::{Access, Caller, Refusal};
use watershed_actors::{ObjectError, ObjectKey};
use watershed_alerts::{ErrorChange, Sample};
use watershed_query::{Frame, QueryError};
use watershed_reports::Reader;
use watershed_reports::errors::{Change, KnownErrors, Marks, fingerprints_in, is_earlier};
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

    /// Gives a sample the fingerprints of an earlier release that `texts` name, in place of its current
    /// one. So an alert goes on over an upgrade, and a silence keeps covering it.
    pub(crate) async fn with_named_fingerprints(
        &self,
        caller: &Caller,
        samples: Vec<Sample>,
        texts: &[&str],
        frame: &Frame,
    ) -> Result<Vec<Sample>, Refusal> {
        let is_current = |value: &str| fingerprints_in(value).eq([value]) && !is_earlier(value);
        if !(samples.iter()).any(|sample| sample.labels.values().any(|value| is_current(value))) {
            return Ok(samples);
        }
        let names = &BTreeSet::from_iter(
            texts
                .iter()
                .flat_map(|text| fingerprints_in(text))
                .map(str::to_owned),
        );
        if names.is_empty() {
            return Ok(samples);
        }
        let run = |reader: Reader| async move { reader.earlier_names(names, frame).await };
        let (pairs, mut all) = (self.report(caller, run).await?, Vec::new());
        for sample in samples {
            let count = all.len();
            for (label, value) in sample.labels.iter().filter(|(_, value)| is_current(value)) {
                let own = pairs
                    .range((value.clone(), String::new())..)
                    .take_while(|(group, _)| group == value);
                for (_, name) in own {
                    let mut named = sample.clone();
                    named.labels.insert(label.clone(), name.clone());
                    all.push(named);
                }
            }
            all.extend((all.len() == count).then_some(sample));
        }
        Ok(all)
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
        let change = |marks: &Marks, current: &_| marks.set(fingerprint, status, current);
        self.mark(caller, &[fingerprint], change).await
    }

    /// Merges a group into another, or with `None` separates it again.
    #[boxed]
    pub async fn merge_error(
        &self,
        caller: &Caller,
        fingerprint: &str,
        into: Option<&str>,
    ) -> Result<(), Refusal> {
        let change = |marks: &Marks, current: &_| {
            let change = marks.merge(fingerprint, into, current)?;
            caller.audit_detail("into", into);
            Ok(change)
        };
        let names = Vec::from_iter(into.into_iter().chain([fingerprint]));
        self.mark(caller, &names, change).await
    }

    async fn mark(
        &self,
        caller: &Caller,
        names: &[&str],
        change: impl FnOnce(&Marks, &BTreeSet<String>) -> Result<Change, QueryError>,
    ) -> Result<(), Refusal> {
        let tenant = caller.tenant_for(Access::Edit)?;
        let (marks, _) = self.marks(&tenant).await?;
        let reader = Reader::new((*self.engine).clone(), tenant.clone());
        let change = change(&marks, &reader.current_groups(&marks, names).await);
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
