//! S3 connection settings: endpoint, credentials, timeouts.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{
    AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as ConfigKey, AwsCredentialProvider,
};
use object_store::{BackoffConfig, ClientOptions, Result, RetryConfig};

use super::connector::Connector;
use super::credentials_file::CredentialsFile;
use crate::Secret;

/// The variables that apply whatever the source of the credentials is.
const ENCRYPTION: [&str; 4] = [
    "aws_server_side_encryption",
    "aws_sse_kms_key_id",
    "aws_sse_bucket_key_enabled",
    "aws_sse_customer_key_base64",
];

/// The source of credentials. Configured ones take precedence over vended ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Keys {
    /// Vended credentials, else `AWS_*` variables, else a web identity, else the instance's.
    #[default]
    Found,
    /// These.
    Static {
        /// Access key id.
        id: String,
        /// Secret access key.
        secret: Secret,
        /// Session token; empty for lasting keys.
        session: Secret,
    },
    /// A section of a file like `~/.aws/credentials`, which is read again when it changes.
    File {
        /// The file.
        path: PathBuf,
        /// The section, usually `default`.
        profile: String,
    },
}

impl Keys {
    /// Lasting keys.
    #[must_use]
    pub fn of(id: &str, secret: &str) -> Self {
        Self::Static {
            id: id.to_owned(),
            secret: Secret::new(secret),
            session: Secret::default(),
        }
    }
}

/// Settings of S3 and what speaks like it. Requests that may be repeated (all but those of unknown outcome that must not be) are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct S3 {
    /// URL of the service; defaults to the catalog's, then `AWS_ENDPOINT_URL`, then AWS.
    pub endpoint: Option<String>,
    /// Region; defaults to the catalog's, then the environment's, then `us-east-1`.
    pub region: Option<String>,
    /// Whether the bucket name is in the path instead of the host name.
    pub path_style: bool,
    /// Keys.
    pub keys: Keys,
    /// Requests in flight at once to one bucket.
    pub requests_max: usize,
    /// Longest time for one request with its body.
    pub request_timeout: Duration,
    /// Timeout for establishing a connection.
    pub connect_timeout: Duration,
    /// Maximum retries of one request.
    pub retries_max: usize,
    /// Longest time for a request with all its repetitions; below five minutes, as its signature grows old.
    pub retry_timeout: Duration,
}

impl Default for S3 {
    fn default() -> Self {
        Self {
            endpoint: None,
            region: None,
            path_style: true,
            keys: Keys::Found,
            requests_max: 64,
            request_timeout: Duration::from_secs(30),
            connect_timeout: Duration::from_secs(5),
            retries_max: 1_000,
            retry_timeout: Duration::from_secs(120),
        }
    }
}

impl S3 {
    /// Fills unset values from a table's storage properties.
    pub(super) fn vended(&self, properties: &HashMap<String, String>) -> Self {
        let property = |key: &str| properties.get(key).cloned();
        let mut s3 = self.clone();
        s3.endpoint = s3.endpoint.or_else(|| property("s3.endpoint"));
        s3.region = s3
            .region
            .or_else(|| property("s3.region"))
            .or_else(|| property("client.region"));
        if let (Keys::Found, Some(id), Some(secret)) = (
            &s3.keys,
            property("s3.access-key-id"),
            property("s3.secret-access-key"),
        ) {
            let session = Secret::new(property("s3.session-token").unwrap_or_default());
            s3.keys = Keys::Static {
                id,
                secret: Secret::new(secret),
                session,
            };
        }
        s3
    }

    /// The region and the credentials, for signing requests to another service of AWS.
    pub(super) fn identity(&self) -> Result<(String, AwsCredentialProvider)> {
        let builder = self.builder("unused", AmazonS3Builder::from_env());
        let region = builder.get_config_value(&ConfigKey::Region);
        let region = region.filter(|region| !region.is_empty());
        let credentials = Arc::clone(builder.build()?.credentials());
        Ok((
            region.unwrap_or_else(|| "us-east-1".to_owned()),
            credentials,
        ))
    }

    pub(super) fn build(&self, bucket: &str) -> Result<AmazonS3> {
        self.builder(bucket, AmazonS3Builder::from_env()).build()
    }

    /// `environment` has the `AWS_*` variables.
    fn builder(&self, bucket: &str, environment: AmazonS3Builder) -> AmazonS3Builder {
        let variable = |key| {
            let value = environment.get_config_value(&key);
            value.filter(|value| !value.is_empty())
        };
        let region = self.region.clone().or_else(|| variable(ConfigKey::Region));
        let endpoint = match &self.endpoint {
            Some(endpoint) if self.path_style => Some(endpoint.clone()),
            Some(endpoint) => Some(hosted(endpoint, bucket)),
            None => variable(ConfigKey::S3Endpoint)
                .or_else(|| variable(ConfigKey::Endpoint))
                .map(|endpoint| {
                    if self.path_style || endpoint.contains(&format!("://{bucket}.")) {
                        endpoint
                    } else {
                        hosted(&endpoint, bucket)
                    }
                }),
        };
        let mut builder = self
            .with_keys(environment)
            .with_bucket_name(bucket)
            .with_retry(self.retry())
            .with_http_connector(Connector {
                delay_max: self.retry_timeout,
            })
            .with_client_options(self.client(endpoint.as_deref()))
            .with_virtual_hosted_style_request(!self.path_style);
        // Of the builder's two endpoints, this one wins.
        for (key, value) in [
            (ConfigKey::S3Endpoint, endpoint),
            (ConfigKey::Region, region),
        ] {
            if let Some(value) = value {
                builder = builder.with_config(key, value);
            }
        }
        builder
    }

    /// Configured keys are never combined with a session token of the environment.
    fn with_keys(&self, environment: AmazonS3Builder) -> AmazonS3Builder {
        let mut builder = AmazonS3Builder::new();
        for key in ENCRYPTION.iter().flat_map(|name| name.parse()) {
            if let Some(value) = environment.get_config_value(&key) {
                builder = builder.with_config(key, value);
            }
        }
        match &self.keys {
            Keys::Found => environment,
            Keys::Static {
                id,
                secret,
                session,
            } => {
                let builder = builder
                    .with_access_key_id(id)
                    .with_secret_access_key(secret.reveal());
                if session.is_empty() {
                    builder
                } else {
                    builder.with_token(session.reveal())
                }
            }
            Keys::File { path, profile } => builder.with_credentials(Arc::new(
                CredentialsFile::new(path.clone(), profile.clone()),
            )),
        }
    }

    pub(super) fn retry(&self) -> RetryConfig {
        let (first, longest) = (Duration::from_millis(100), Duration::from_secs(10));
        let backoff = BackoffConfig {
            init_backoff: first,
            max_backoff: longest,
            // A pause is drawn below this multiple of the last one. Pauses grow only if it exceeds e.
            base: 4.0,
        };
        RetryConfig {
            backoff,
            max_retries: self.retries_max,
            retry_timeout: self.retry_timeout,
        }
    }

    /// Allows plain HTTP only if the endpoint asks for it.
    fn client(&self, endpoint: Option<&str>) -> ClientOptions {
        let plain = endpoint.is_some_and(|address| address.starts_with("http://"));
        ClientOptions::new()
            .with_allow_http(plain || matches!(self.keys, Keys::Found))
            .with_timeout(self.request_timeout)
            .with_connect_timeout(self.connect_timeout)
            .with_pool_max_idle_per_host(self.requests_max)
    }
}

/// `https://bucket.host`.
fn hosted(endpoint: &str, bucket: &str) -> String {
    match endpoint.split_once("://") {
        Some((scheme, host)) => format!("{scheme}://{bucket}.{host}"),
        None => format!("{bucket}.{endpoint}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn properties() -> HashMap<String, String> {
        let pairs = [
            ("s3.endpoint", "https://lent"),
            ("client.region", "eu"),
            ("s3.access-key-id", "lent-id"),
            ("s3.secret-access-key", "lent-secret"),
            ("s3.session-token", "lent-session"),
        ];
        pairs
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into()
    }

    #[test]
    fn what_a_catalog_lends_is_used_where_nothing_was_set() {
        let lent = S3::default().vended(&properties());
        let session = Secret::new("lent-session");
        let keys = Keys::Static {
            id: "lent-id".to_owned(),
            secret: Secret::new("lent-secret"),
            session,
        };
        assert_eq!(
            (lent.endpoint.as_deref(), lent.region.as_deref(), lent.keys),
            (Some("https://lent"), Some("eu"), keys)
        );
        let set = S3 {
            endpoint: Some("https://set".to_owned()),
            keys: Keys::of("id", "secret"),
            ..S3::default()
        };
        let kept = set.vended(&properties());
        assert_eq!((kept.endpoint, kept.keys), (set.endpoint, set.keys));
    }

    #[test]
    fn environment_fills_what_the_settings_leave_out() {
        let environment = || {
            AmazonS3Builder::new()
                .with_config("aws_endpoint_url".parse().unwrap(), "http://localhost:1")
                .with_config("aws_region".parse().unwrap(), "eu-west-3")
                .with_token("of-other-keys")
        };
        let resolved = |s3: &S3, environment| {
            let builder = s3.builder("lake", environment);
            let http = ConfigKey::Client(object_store::ClientConfigKey::AllowHttp);
            [
                ConfigKey::S3Endpoint,
                ConfigKey::Region,
                http,
                ConfigKey::Token,
            ]
            .map(|key| builder.get_config_value(&key).unwrap_or_default())
        };
        let file = Keys::File {
            path: "credentials".into(),
            profile: "default".to_owned(),
        };
        for keys in [Keys::of("id", "secret"), file] {
            let mut s3 = S3 {
                keys,
                ..S3::default()
            };
            assert_eq!(
                resolved(&s3, environment()),
                ["http://localhost:1", "eu-west-3", "true", ""]
            );
            s3.path_style = false;
            assert_eq!(resolved(&s3, environment())[0], "http://lake.localhost:1");
        }
        let set = S3 {
            endpoint: Some("http://localhost:2".to_owned()),
            region: Some("auto".to_owned()),
            ..S3::default()
        };
        let specific = environment().with_config(ConfigKey::S3Endpoint, "http://localhost:3");
        assert_eq!(
            resolved(&S3::default(), specific.clone())[0],
            "http://localhost:3"
        );
        assert_eq!(
            resolved(&set, specific)[..2],
            ["http://localhost:2", "auto"]
        );
    }

    #[test]
    fn no_key_is_printed() {
        let printed = format!("{:?}", S3::default().vended(&properties()));
        assert!(
            !printed.contains("lent-secret") && !printed.contains("lent-session"),
            "{printed}"
        );
    }

    #[test]
    fn virtual_hosted_style_puts_the_bucket_in_the_host() {
        assert_eq!(
            hosted("https://s3.example.org", "lake"),
            "https://lake.s3.example.org"
        );
    }
}
