//! API key management. Every call needs the `admin` scope.

use std::time::Duration;

use watershed_schema::proto::{
    ApiKey, CreateKeyRequest, CreatedKey, ListKeysRequest, RevokeKeyRequest, RotateKeyRequest,
};

use crate::services::key_service_client::KeyServiceClient;
use crate::{Error, MESSAGE_BYTES_MAX, Service};

/// Returned by [`crate::Client::keys`]. Any node manages the keys of the whole cluster.
#[derive(Clone, Debug)]
pub struct KeyAdmin {
    service: KeyServiceClient<Service>,
}

impl KeyAdmin {
    pub(crate) fn new(service: Service) -> Self {
        let service = KeyServiceClient::new(service).max_decoding_message_size(MESSAGE_BYTES_MAX);
        Self { service }
    }

    /// Creates a key. Its secret cannot be retrieved later.
    ///
    /// # Errors
    /// [`Error::Status`] for an invalid request, or tenants that the caller does not have.
    pub async fn create(&self, request: CreateKeyRequest) -> Result<CreatedKey, Error> {
        Ok(self.service.clone().create_key(request).await?.into_inner())
    }

    /// Lists the keys that the caller may manage, oldest first.
    ///
    /// # Errors
    /// [`Error::Status`].
    pub async fn list(&self) -> Result<Vec<ApiKey>, Error> {
        let response = self.service.clone().list_keys(ListKeysRequest {}).await?;
        Ok(response.into_inner().keys)
    }

    /// Revokes a key on all nodes and ends its open streams.
    ///
    /// # Errors
    /// [`Error::Status`] when no key has this id.
    pub async fn revoke(&self, id: &str) -> Result<ApiKey, Error> {
        let request = RevokeKeyRequest { id: id.to_owned() };
        Ok(self.service.clone().revoke_key(request).await?.into_inner())
    }

    /// Creates a key with the same rights. The old key stays valid for `overlap`.
    ///
    /// # Errors
    /// [`Error::Status`] when the key is unknown, revoked or already rotated.
    pub async fn rotate(&self, id: &str, overlap: Duration) -> Result<CreatedKey, Error> {
        let request = RotateKeyRequest {
            id: id.to_owned(),
            overlap_ms: u64::try_from(overlap.as_millis()).unwrap_or(u64::MAX),
        };
        Ok(self.service.clone().rotate_key(request).await?.into_inner())
    }
}
