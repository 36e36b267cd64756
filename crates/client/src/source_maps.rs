//! Source maps. Listing needs the scope `query`, and a change `edit`.

use watershed_schema::proto::{
    DeleteSourceMapsRequest, ListSourceMapsRequest, StoredSourceMap, UploadSourceMapsRequest,
};

use crate::services::source_map_service_client::SourceMapServiceClient;
use crate::{Client, Error, MESSAGE_BYTES_MAX, Service};

/// Returned by [`Client::source_maps`].
#[derive(Clone, Debug)]
pub struct SourceMaps(SourceMapServiceClient<Service>);

impl Client {
    /// Manages the tenant's source maps.
    #[must_use]
    pub fn source_maps(&self) -> SourceMaps {
        SourceMaps(
            SourceMapServiceClient::new(self.transport())
                .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
    }
}

impl SourceMaps {
    /// Stores maps, and returns warnings.
    ///
    /// # Errors
    /// [`Error::Status`] with the first invalid map; none has been stored then.
    pub async fn upload(&self, request: UploadSourceMapsRequest) -> Result<Vec<String>, Error> {
        let response = self.0.clone().upload_source_maps(request).await;
        Ok(response.map_err(Error::of_change)?.into_inner().warnings)
    }

    /// Returns all maps, oldest first.
    ///
    /// # Errors
    /// [`Error::Status`].
    pub async fn list(&self) -> Result<Vec<StoredSourceMap>, Error> {
        Ok(self
            .0
            .clone()
            .list_source_maps(ListSourceMapsRequest {})
            .await?
            .into_inner()
            .maps)
    }

    /// Deletes maps, and returns their number.
    ///
    /// # Errors
    /// [`Error::Status`].
    pub async fn delete(&self, request: DeleteSourceMapsRequest) -> Result<u64, Error> {
        let response = self.0.clone().delete_source_maps(request).await;
        Ok(response.map_err(Error::of_change)?.into_inner().deleted)
    }
}
