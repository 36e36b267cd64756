//! The documented rules of Cloudflare R2 and its catalog, as proxies before real servers.
//!
//! Each rule names its page in `src/content/docs` of the repository `cloudflare/cloudflare-docs`.
//! Statuses and error types are from those pages; the messages are ours.

mod bucket;
mod catalog;
mod usage;

use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value, json};

pub use catalog::error as catalog_error;
pub use usage::{Class, Usage};

use crate::proxy::{Fault, ProxiedRequest, Proxy};
use crate::servers::seaweed::WRITER;
use crate::servers::{RestCatalog, Seaweed, pyiceberg};
pub use catalog::READ_ONLY_TOKEN;
use catalog::{ACCOUNT, TOKEN};

pub use crate::servers::BUCKET;

#[derive(Default)]
struct State {
    is_lenient: bool,
    bucket: bucket::Rules,
    catalog: catalog::Rules,
    usage: Usage,
}

impl State {
    fn of_bucket(&mut self, request: &ProxiedRequest) -> Option<Fault> {
        let refusal = self.bucket.check(request).err();
        self.usage.count(bucket::kind(request), refusal.as_ref());
        refusal
    }

    fn of_catalog(&mut self, request: &ProxiedRequest) -> Option<Fault> {
        let refusal = if self.is_lenient {
            None
        } else {
            self.catalog.check(request).err()
        };
        self.usage.count(catalog::kind(request), refusal.as_ref());
        refusal.or_else(|| Some(catalog::forward(request)))
    }
}

/// A bucket with its catalog; the servers end with the value.
pub struct R2 {
    pub bucket: Proxy,
    catalog: Proxy,
    state: Arc<Mutex<State>>,
    _servers: (RestCatalog, Seaweed),
}

impl R2 {
    pub async fn start() -> Self {
        let seaweed = Seaweed::start();
        let catalog = RestCatalog::start(&seaweed);
        let state = Arc::new(Mutex::new(State::default()));
        let (first, second) = (Arc::clone(&state), Arc::clone(&state));
        Self {
            bucket: Proxy::start(seaweed.address, move |request| {
                first.lock().of_bucket(request)
            })
            .await,
            catalog: Proxy::start(catalog.address, move |request| {
                second.lock().of_catalog(request)
            })
            .await,
            state,
            _servers: (catalog, seaweed),
        }
    }

    /// Turns the catalog's rules off or on.
    pub fn set_lenient(&self, is_lenient: bool) {
        self.state.lock().is_lenient = is_lenient;
    }

    /// The requests since the start or the last [`Self::take_usage`].
    pub fn usage(&self) -> Usage {
        self.state.lock().usage.clone()
    }

    pub fn take_usage(&self) -> Usage {
        std::mem::take(&mut self.state.lock().usage)
    }

    /// The variables of a node with `profile = "r2"` and vended credentials.
    pub fn profile(&self) -> Vec<(&'static str, &'static str)> {
        vec![
            ("WATERSHED_LAKE_DIR", ""),
            ("WATERSHED_LAKE_PROFILE", "r2"),
            ("WATERSHED_LAKE_ACCOUNT", ACCOUNT),
            ("WATERSHED_LAKE_BUCKET", BUCKET),
            ("WATERSHED_LAKE_TOKEN", TOKEN),
            ("WATERSHED_LAKE_URI", self.uri().leak()),
            ("WATERSHED_LAKE_S3_ENDPOINT", self.endpoint().leak()),
            // A client without vended credentials finds these, and no metadata service is contacted.
            ("AWS_ACCESS_KEY_ID", "unknown"),
            ("AWS_SECRET_ACCESS_KEY", "unknown"),
        ]
    }

    /// The variables for reaching the bucket with keys.
    pub fn keys(&self) -> Vec<(&'static str, &'static str)> {
        vec![
            ("WATERSHED_LAKE_S3_ENDPOINT", self.endpoint().leak()),
            ("WATERSHED_LAKE_S3_REGION", "auto"),
            ("WATERSHED_LAKE_S3_ACCESS_KEY_ID", WRITER.0),
            ("WATERSHED_LAKE_S3_SECRET_ACCESS_KEY", WRITER.1),
        ]
    }

    /// PyIceberg's view of the lake, under the same rules.
    pub fn pyiceberg(&self) -> Value {
        let properties = json!({
            "type": "rest",
            "uri": self.uri(),
            "warehouse": format!("{ACCOUNT}_{BUCKET}"),
            "token": TOKEN,
            "s3.endpoint": self.endpoint(),
            "s3.region": "auto",
            "s3.access-key-id": WRITER.0,
            "s3.secret-access-key": WRITER.1,
        });
        pyiceberg(properties, None)
    }

    fn uri(&self) -> String {
        format!("http://{}/{ACCOUNT}/{BUCKET}", self.catalog.address)
    }

    fn endpoint(&self) -> String {
        format!("http://{}", self.bucket.address)
    }
}
