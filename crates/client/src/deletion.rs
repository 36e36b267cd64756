//! The deletion of rows.

use watershed_schema::proto::{self, deletion_request::Rows as Request};

use crate::{Client, Error};

/// The rows to delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Deletion<'a> {
    /// All rows of the tenant.
    All,
    /// The rows with this `person_id`, and those without any in the sessions that no other person shares.
    Person(&'a str),
    /// The rows with this `actor_id` or `anonymous_id`.
    Actor(&'a str),
    /// The rows of the import with this name.
    Import(&'a str),
    /// Up to 10 000 persons. Each file is rewritten once for all of them.
    Persons(&'a [String]),
    /// Up to 10 000 actors.
    Actors(&'a [String]),
    /// Up to 10 000 persons, with the rows that name no person in the traces that no other shares.
    PersonsWithTraces(&'a [String]),
    /// The rows that a search finds in a time range.
    Matching {
        /// In the language of `docs/reference/search.md`.
        search: &'a str,
        /// The first `timestamp`, in microseconds since the Unix epoch.
        from_us: i64,
        /// The last.
        to_us: i64,
    },
    /// The rows that have a text in any column, also escaped in JSON or percent-encoded.
    Text {
        /// Taken literally.
        text: &'a str,
        /// The first `timestamp`, in microseconds since the Unix epoch.
        from_us: Option<i64>,
        /// The last.
        to_us: Option<i64>,
    },
}

impl Deletion<'_> {
    /// An empty id is never sent, because a node of an earlier release would delete all rows. It
    /// would also ignore `person` and `import`, so these come with a call that it does not have.
    fn request(self) -> Result<Request, Error> {
        let many = |list: fn(&mut proto::DeleteManyRequest) -> &mut Vec<String>, ids: &[String]| {
            let mut request = proto::DeleteManyRequest::default();
            list(&mut request).extend_from_slice(ids);
            Ok(Request::Many(request))
        };
        let mut request = proto::DeleteRowsRequest::default();
        let (name, field, id) = match self {
            Self::All => {
                request.all_rows = true;
                return Ok(Request::One(request));
            }
            Self::Persons(ids) => return many(|request| &mut request.persons, ids),
            Self::Actors(ids) => return many(|request| &mut request.actors, ids),
            Self::PersonsWithTraces(ids) => {
                return many(|request| &mut request.persons_with_traces, ids);
            }
            Self::Matching {
                search,
                from_us,
                to_us,
            } => {
                let search = search.to_owned();
                return Ok(Request::Matching(proto::DeleteMatchingRequest {
                    search,
                    from_us,
                    to_us,
                }));
            }
            Self::Text {
                text,
                from_us,
                to_us,
            } => {
                let text = text.to_owned();
                return Ok(Request::Text(proto::DeleteTextRequest {
                    text,
                    from_us,
                    to_us,
                }));
            }
            Self::Person(id) => ("person", &mut request.person, id),
            Self::Actor(id) => ("actor", &mut request.actor, id),
            Self::Import(id) => ("import", &mut request.import, id),
        };
        if id.is_empty() {
            let message = format!("{name}: must not be empty");
            return Err(Error::local(tonic::Status::invalid_argument(message)));
        }
        id.clone_into(field);
        Ok(Request::One(request))
    }

    fn whole_request(self, confirmed: bool) -> Result<proto::DeletionRequest, Error> {
        let rows = Some(self.request()?);
        Ok(proto::DeletionRequest { rows, confirmed })
    }
}

impl Client {
    /// Deletes rows and returns the steps.
    ///
    /// # Errors
    /// [`Error::Status`], also for an empty id; a failed round is reported in its step.
    pub async fn delete(&self, rows: Deletion<'_>) -> Result<Vec<proto::UpkeepStep>, Error> {
        let (mut service, request) = (self.lake_service(), rows.request()?);
        let done = match (request, rows) {
            (Request::One(request), Deletion::All | Deletion::Actor(_)) => {
                service.delete_rows(request).await
            }
            (Request::One(request), _) => service.delete(request).await,
            (Request::Matching(request), _) => service.delete_matching(request).await,
            (Request::Many(request), _) => service.delete_many(request).await,
            (Request::Text(_), _) => service.run_deletion(rows.whole_request(false)?).await,
        };
        Ok(done?.into_inner().steps)
    }

    /// Like [`Client::delete`], and also for a search whose preview has `needs_confirmation`.
    ///
    /// # Errors
    /// As [`Client::delete`].
    pub async fn delete_confirmed(
        &self,
        rows: Deletion<'_>,
    ) -> Result<Vec<proto::UpkeepStep>, Error> {
        let done = self
            .lake_service()
            .run_deletion(rows.whole_request(true)?)
            .await;
        Ok(done?.into_inner().steps)
    }

    /// Describes the rows that [`Client::delete`] would delete.
    ///
    /// # Errors
    /// [`Error::Status`], also for an empty id, and from a node before release 0.1.4.
    pub async fn preview_deletion(
        &self,
        rows: Deletion<'_>,
    ) -> Result<proto::DeletionPreview, Error> {
        let preview = self
            .lake_service()
            .preview_deletion(rows.whole_request(false)?)
            .await;
        Ok(preview?.into_inner())
    }

    /// Ends one of [`Client::deletions`], and returns what it had removed. Those rows do not come back.
    ///
    /// # Errors
    /// [`Error::Status`], also if the deletion has ended.
    pub async fn cancel_deletion(&self, id: &str) -> Result<Vec<proto::UpkeepStep>, Error> {
        let request = proto::CancelDeletionRequest { id: id.to_owned() };
        let done = self.lake_service().cancel_deletion(request).await;
        Ok(done?.into_inner().steps)
    }

    /// The tenant's unfinished deletions with their progress, oldest first.
    ///
    /// # Errors
    /// [`Error::Status`].
    pub async fn deletions(&self) -> Result<Vec<proto::MaintenanceJob>, Error> {
        let request = proto::ListDeletionsRequest {};
        Ok(self
            .lake_service()
            .list_deletions(request)
            .await?
            .into_inner()
            .deletions)
    }

    /// Counts the rows that [`Client::delete`] would delete.
    ///
    /// # Errors
    /// [`Error::Status`], also for an empty id.
    pub async fn count_deleted_by(
        &self,
        rows: Deletion<'_>,
    ) -> Result<proto::CountRowsToDeleteResponse, Error> {
        let (mut service, request) = (self.lake_service(), rows.request()?);
        let counts = match request {
            Request::One(request) => service.count_rows_to_delete(request).await,
            Request::Matching(request) => service.count_matching(request).await,
            Request::Many(request) => service.count_many_to_delete(request).await,
            Request::Text(_) => {
                return Ok(self
                    .preview_deletion(rows)
                    .await?
                    .counts
                    .unwrap_or_default());
            }
        };
        Ok(counts?.into_inner())
    }

    /// Deletes the rows of one actor, or with `None` all rows of the tenant.
    ///
    /// # Errors
    /// As [`Client::delete`].
    pub async fn delete_rows(&self, actor: Option<&str>) -> Result<Vec<proto::UpkeepStep>, Error> {
        self.delete(actor.map_or(Deletion::All, Deletion::Actor))
            .await
    }

    /// Counts the rows that [`Client::delete_rows`] would delete.
    ///
    /// # Errors
    /// As [`Client::count_deleted_by`].
    pub async fn count_rows_to_delete(
        &self,
        actor: Option<&str>,
    ) -> Result<proto::CountRowsToDeleteResponse, Error> {
        let rows = actor.map_or(Deletion::All, Deletion::Actor);
        self.count_deleted_by(rows).await
    }
}
