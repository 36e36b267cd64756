//! Dashboards. Reading needs the scope `query`, and a change `edit`.

use watershed_schema::proto::Object;

use crate::{Client, Error, ObjectAdmin};

const KIND: &str = "dashboard";

/// Returned by [`Client::dashboards`]. The `value` of an object is the dashboard as JSON.
#[derive(Clone, Debug)]
pub struct Dashboards(ObjectAdmin);

impl Client {
    /// Manages the tenant's dashboards.
    #[must_use]
    pub fn dashboards(&self) -> Dashboards {
        Dashboards(self.objects())
    }
}

impl Dashboards {
    /// Returns the stored dashboards, ordered by name.
    ///
    /// # Errors
    /// [`Error::Status`].
    pub async fn list(&self) -> Result<Vec<Object>, Error> {
        self.0.list(KIND).await
    }

    /// Returns a stored dashboard, or a ready-made one with the version 0.
    ///
    /// # Errors
    /// [`Error::Status`] when there is none.
    pub async fn get(&self, name: &str) -> Result<Object, Error> {
        self.0.get(KIND, name).await
    }

    /// Stores a dashboard in YAML or JSON in place of a version, or of any with `None`. A new one
    /// replaces the version 0. Returns the new version.
    ///
    /// # Errors
    /// [`Error::Status`] when it is not valid, or has been changed ([`Error::is_conflict`]).
    pub async fn apply(&self, name: &str, version: Option<u64>, text: &str) -> Result<u64, Error> {
        let version = match version {
            Some(version) => version,
            None => match self.get(name).await {
                Err(Error::Status(status)) if status.code() == tonic::Code::NotFound => 0,
                found => found?.version,
            },
        };
        self.0.put(KIND, name, version, text.to_owned()).await
    }

    /// Deletes a version of a dashboard.
    ///
    /// # Errors
    /// [`Error::Status`] when there is none, or it has been changed.
    pub async fn delete(&self, name: &str, version: u64) -> Result<(), Error> {
        self.0.delete(KIND, name, version).await
    }
}
