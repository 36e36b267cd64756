//! A client for Iceberg REST catalogs such as Lakekeeper, Polaris, Nessie and Cloudflare's.
//!
//! It uses the message types of `iceberg-catalog-rest` but not its client, which ignores
//! `storage-credentials` and `Retry-After`, never renews a token and cannot commit arbitrary updates.
//! Every request has a timeout, so that a silent catalog cannot stop archiving indefinitely.

mod catalog;
mod client;
mod failure;
mod pace;
mod signature;

use std::sync::Arc;
use std::time::Duration;

use iceberg::{Catalog, Result};
use watershed_supervision::boxed;

pub use catalog::RestCatalog;
pub use failure::Failure;
pub use pace::Limits;

use crate::storage::{Files, S3};
use crate::{Secret, Updates};

/// Authentication with the catalog.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Login {
    /// No authentication.
    #[default]
    None,
    /// A bearer token.
    Token(Secret),
    /// OAuth2 client credentials, from which tokens are fetched when there is none or the last one has expired.
    Client {
        /// Client id, without a colon.
        id: String,
        /// Client secret.
        secret: Secret,
        /// Where tokens are; none means the catalog itself.
        token_uri: Option<String>,
        /// Scope; none means `catalog`.
        scope: Option<String>,
    },
    /// AWS Signature Version 4.
    Signature {
        /// The signing name, such as `glue` or `s3tables`.
        service: String,
        /// The source of the region and the credentials.
        s3: Box<S3>,
    },
}

/// Settings of a REST catalog.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Its address, without `/v1`.
    pub uri: String,
    /// The warehouse, by the name or address that the catalog knows.
    pub warehouse: Option<String>,
    /// The percent-encoded path between `/v1` and `/namespaces`; usually provided by the catalog.
    pub prefix: Option<String>,
    /// The folder of new tables, for a catalog that chooses none.
    pub location: Option<String>,
    /// Authentication.
    pub login: Login,
    /// Whether to request vended storage credentials.
    pub vended: bool,
    /// The rate limits that writes are spaced to fit.
    pub limits: Limits,
    /// Longest time for one request.
    pub request_timeout: Duration,
    /// Timeout for establishing a connection.
    pub connect_timeout: Duration,
}

/// Creates the catalog without sending a request. Must be called inside a tokio runtime.
///
/// # Errors
/// When the settings cannot be used.
#[boxed]
pub async fn catalog(settings: &Settings, files: &Files) -> Result<Arc<dyn Catalog>> {
    Ok(Arc::new(RestCatalog::new(settings, files)?) as Arc<dyn Catalog>)
}

/// The way into the same catalog for compaction ([`crate::Lake::with_updates`]).
///
/// # Errors
/// When the settings cannot be used.
pub fn updates(settings: &Settings) -> Result<Arc<dyn Updates>> {
    Ok(Arc::new(RestCatalog::new(settings, &Files::default())?))
}
