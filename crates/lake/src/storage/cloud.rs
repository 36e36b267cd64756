//! The services that hold buckets, and the clients of those that are not S3.
//!
//! Google Cloud Storage and Azure take their addresses and credentials from the standard variables.
//! Limits, retries and timeouts are those of the S3 settings.

use std::sync::Arc;

use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::limit::LimitStore;
use object_store::{ClientConfigKey, ObjectStore, Result};

use super::S3;
use super::connector::Connector;
use super::multipart::AbortOnDrop;

/// The schemes of buckets, for messages.
pub const BUCKET_SCHEMES: &str = "s3://, gs://, az:// or abfss://";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cloud {
    S3,
    Google,
    Azure,
}

/// Whether the location has the scheme of an object store, and names a bucket.
#[must_use]
pub fn is_in_bucket(location: &str) -> bool {
    location.split_once("://").is_some_and(|(scheme, rest)| {
        Cloud::of(scheme).is_some() && !rest.is_empty() && !rest.starts_with('/')
    })
}

impl Cloud {
    pub(super) fn of(scheme: &str) -> Option<Self> {
        match scheme {
            "s3" | "s3a" | "s3n" => Some(Self::S3),
            "gs" => Some(Self::Google),
            "az" | "abfs" | "abfss" => Some(Self::Azure),
            _ => None,
        }
    }

    /// Opens a bucket without sending a request. Azure's may be `CONTAINER@ACCOUNT.dfs.core.windows.net`.
    pub(super) fn open(self, bucket: &str, s3: &S3) -> Result<Arc<dyn ObjectStore>> {
        let connector = Connector {
            delay_max: s3.retry_timeout,
        };
        // Set one by one, so that the client's options from the variables stay.
        let timeouts = [
            (ClientConfigKey::Timeout, s3.request_timeout),
            (ClientConfigKey::ConnectTimeout, s3.connect_timeout),
        ]
        .map(|(key, timeout)| (key, format!("{}ms", timeout.as_millis())));
        let store: Box<dyn ObjectStore> = match self {
            Self::S3 => Box::new(s3.build(bucket)?),
            Self::Google => {
                let mut builder = GoogleCloudStorageBuilder::from_env().with_bucket_name(bucket);
                for (key, value) in timeouts {
                    builder = builder.with_config(GoogleConfigKey::Client(key), value);
                }
                let builder = builder.with_retry(s3.retry());
                Box::new(builder.with_http_connector(connector).build()?)
            }
            Self::Azure => {
                let url = format!("abfss://{bucket}");
                let mut builder = MicrosoftAzureBuilder::from_env().with_url(url);
                for (key, value) in timeouts {
                    builder = builder.with_config(AzureConfigKey::Client(key), value);
                }
                let builder = builder.with_retry(s3.retry());
                Box::new(builder.with_http_connector(connector).build()?)
            }
        };
        let store = LimitStore::new(AbortOnDrop(store), s3.requests_max);
        Ok(Arc::new(store))
    }
}
