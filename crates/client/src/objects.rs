//! A tenant's stored objects, such as dashboards. Reading needs the scope `query`, and a change `edit`.

use bytes::Bytes;
use watershed_schema::proto::{
    DeleteObjectRequest, GetObjectRequest, ListObjectsRequest, Object, PutObjectRequest,
};

use crate::services::object_service_client::ObjectServiceClient;
use crate::{Error, Service};

/// Returned by [`crate::Client::objects`]. Any node serves the objects of the client's tenant.
#[derive(Clone, Debug)]
pub struct ObjectAdmin {
    service: ObjectServiceClient<Service>,
}

impl ObjectAdmin {
    pub(crate) fn new(service: Service) -> Self {
        let service = ObjectServiceClient::new(service);
        Self { service }
    }

    /// Replaces the expected version of an object, or creates it if that is 0. Returns the new version.
    ///
    /// # Errors
    /// [`Error::Status`] when the object has another version ([`Error::is_conflict`]), or a limit is exceeded.
    pub async fn put(
        &self,
        kind: &str,
        name: &str,
        expected_version: u64,
        value: impl Into<Bytes>,
    ) -> Result<u64, Error> {
        let request = PutObjectRequest {
            kind: kind.to_owned(),
            name: name.to_owned(),
            expected_version,
            value: value.into(),
        };
        let response = self.service.clone().put_object(request).await;
        Ok(response.map_err(Error::of_change)?.into_inner().version)
    }

    /// Returns an object.
    ///
    /// # Errors
    /// [`Error::Status`] when there is no such object.
    pub async fn get(&self, kind: &str, name: &str) -> Result<Object, Error> {
        let (kind, name) = (kind.to_owned(), name.to_owned());
        let request = GetObjectRequest { kind, name };
        Ok(self.service.clone().get_object(request).await?.into_inner())
    }

    /// Returns all objects of a kind, ordered by name.
    ///
    /// # Errors
    /// [`Error::Status`].
    pub async fn list(&self, kind: &str) -> Result<Vec<Object>, Error> {
        let kind = kind.to_owned();
        let request = ListObjectsRequest { kind };
        let response = self.service.clone().list_objects(request).await?;
        Ok(response.into_inner().objects)
    }

    /// Deletes the expected version of an object.
    ///
    /// # Errors
    /// [`Error::Status`] when there is no such object, or it has another version.
    pub async fn delete(&self, kind: &str, name: &str, expected_version: u64) -> Result<(), Error> {
        let request = DeleteObjectRequest {
            kind: kind.to_owned(),
            name: name.to_owned(),
            expected_version,
        };
        let response = self.service.clone().delete_object(request).await;
        response.map(drop).map_err(Error::of_change)
    }
}
