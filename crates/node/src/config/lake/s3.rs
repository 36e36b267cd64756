//! `[lake.s3]`: the connection to S3 and compatible stores.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use watershed_lake::Secret;
use watershed_lake::storage::{Keys, S3};

use super::set;
use crate::config::{ConfigError, DurationSetting, range};

/// Request signatures expire.
const RETRY_TIMEOUT_MAX: DurationSetting = DurationSetting::from_secs(300);

/// Connection settings of the object store.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct S3Config {
    /// URL of the service; empty means the one that the catalog provides, or AWS.
    pub endpoint: String,
    /// Region.
    pub region: String,
    /// Put the bucket name in the URL path instead of the host name.
    pub path_style: bool,
    /// Access key id. Without one, credentials come from the catalog, `AWS_*` variables, a web
    /// identity or the instance.
    pub access_key_id: String,
    /// Secret access key.
    pub secret_access_key: Secret,
    /// Session token.
    pub session_token: Secret,
    /// A file like `~/.aws/credentials` to read keys from; read again when it changes.
    pub credentials_file: String,
    /// The profile to use in `credentials_file`.
    pub credentials_profile: String,
    /// Maximum number of concurrent requests.
    pub requests: u32,
    /// Timeout of one request.
    pub request_timeout: DurationSetting,
    /// Timeout for establishing a connection.
    pub connect_timeout: DurationSetting,
    /// Maximum number of retries of one request. With the default, `retry_timeout` ends them first.
    pub retries: u32,
    /// Time limit of a request including its retries; at most `5m`.
    pub retry_timeout: DurationSetting,
}

impl Default for S3Config {
    fn default() -> Self {
        Self {
            endpoint: String::new(),
            region: String::new(),
            path_style: true,
            access_key_id: String::new(),
            secret_access_key: Secret::default(),
            session_token: Secret::default(),
            credentials_file: String::new(),
            credentials_profile: "default".to_owned(),
            requests: 64,
            request_timeout: DurationSetting::from_secs(30),
            connect_timeout: DurationSetting::from_secs(5),
            retries: 1_000,
            retry_timeout: DurationSetting::from_secs(120),
        }
    }
}

impl S3Config {
    pub(super) fn checked(&self) -> Result<S3, ConfigError> {
        if self.requests == 0 {
            return range("lake.s3.requests", "must be at least 1");
        }
        if self.retry_timeout.0 > RETRY_TIMEOUT_MAX.0 {
            return range(
                "lake.s3.retry_timeout",
                "must be at most 5m, because request signatures expire",
            );
        }
        let count = |number: u32| usize::try_from(number).unwrap_or(usize::MAX);
        Ok(S3 {
            endpoint: set(&self.endpoint),
            region: set(&self.region),
            path_style: self.path_style,
            keys: self.keys()?,
            requests_max: count(self.requests),
            request_timeout: self.request_timeout.0,
            connect_timeout: self.connect_timeout.0,
            retries_max: count(self.retries),
            retry_timeout: self.retry_timeout.0,
        })
    }

    fn keys(&self) -> Result<Keys, ConfigError> {
        let id = set(&self.access_key_id);
        if id.is_some() == self.secret_access_key.is_empty() {
            return range(
                "lake.s3.secret_access_key",
                "access_key_id and secret_access_key must be set together",
            );
        }
        match (id, set(&self.credentials_file)) {
            (Some(_), Some(_)) => range("lake.s3.credentials_file", "set either a file or keys"),
            (Some(id), None) => Ok(Keys::Static {
                id,
                secret: self.secret_access_key.clone(),
                session: self.session_token.clone(),
            }),
            (None, Some(path)) => Ok(Keys::File {
                path: PathBuf::from(path),
                profile: self.credentials_profile.clone(),
            }),
            (None, None) => Ok(Keys::Found),
        }
    }
}
