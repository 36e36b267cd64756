//! Resolves a location to its object store and key.
//!
//! A catalog builds a storage for each table that it loads. They all share the open stores, by bucket and
//! credentials, so that a load opens no new connections.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use anyhow::Context as _;
use iceberg::{Error, ErrorKind, Result};
use object_store::ObjectStore;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use parking_lot::Mutex;

use super::cloud::{BUCKET_SCHEMES, Cloud};
use super::{S3, failed};

/// Open stores, one per bucket and credentials. Vended credentials change about hourly.
const OPEN_STORES_MAX: usize = 16;

/// A file's store and its name there.
#[derive(Clone, Debug)]
pub struct ObjectLocation {
    /// The store.
    pub store: Arc<dyn ObjectStore>,
    /// The name in it.
    pub key: Path,
    /// The bucket; none for a file of this machine.
    pub bucket: Option<String>,
}

/// Detects that the folder of a lake is missing or was replaced. Without it, a write would create
/// the folder again below an empty mount point.
pub trait Guard: std::fmt::Debug + Send + Sync {
    /// Checks the folder. Blocks for as long as a network mount hangs.
    ///
    /// # Errors
    /// The reason why the lake must not be used now.
    fn check(&self) -> std::io::Result<()>;

    /// The result of the last check, without I/O.
    ///
    /// # Errors
    /// As [`Guard::check`].
    fn status(&self) -> std::io::Result<()>;
}

pub(super) async fn check(guard: Option<Arc<dyn Guard>>) -> Result<()> {
    let Some(guard) = guard else { return Ok(()) };
    let checked = tokio::task::spawn_blocking(move || guard.check()).await;
    checked
        .map_err(std::io::Error::other)
        .flatten()
        .map_err(|error| Error::new(ErrorKind::PreconditionFailed, error.to_string()))
}

type Open = VecDeque<((Cloud, String, S3), Arc<dyn ObjectStore>)>;

/// This machine's files and all buckets. Clones share what is open.
#[derive(Clone, Debug)]
pub(super) struct Stores {
    /// Without settings no bucket is opened, so that nothing looks for credentials by accident.
    s3: Option<S3>,
    local: Arc<dyn ObjectStore>,
    open: Arc<Mutex<Open>>,
    /// Replaces the clients of buckets.
    pub(super) buckets: Option<Arc<dyn ObjectStore>>,
    pub(super) guard: Option<Arc<dyn Guard>>,
}

impl Default for Stores {
    fn default() -> Self {
        Self::new(None)
    }
}

impl Stores {
    pub(super) fn new(s3: Option<S3>) -> Self {
        Self {
            s3,
            local: Arc::new(LocalFileSystem::new()),
            open: Arc::default(),
            buckets: None,
            guard: None,
        }
    }

    /// Accesses local files through another store.
    pub(super) fn with_local(self, local: Arc<dyn ObjectStore>) -> Self {
        Self { local, ..self }
    }

    /// Applies the storage properties that a catalog returned for a table.
    pub(super) fn vended(&self, properties: &HashMap<String, String>) -> Self {
        Self {
            s3: self.s3.as_ref().map(|s3| s3.vended(properties)),
            ..self.clone()
        }
    }

    pub(super) fn find(&self, location: &str) -> Result<ObjectLocation> {
        let Some((scheme, rest)) = location.split_once("://") else {
            return self.file(location, location.strip_prefix("file:").unwrap_or(location));
        };
        match Cloud::of(scheme) {
            Some(cloud) => self.object(cloud, location, rest),
            None if scheme == "file" => self.file(location, rest),
            None => Err(Error::new(
                ErrorKind::FeatureUnsupported,
                format!("storage: {location}: must begin with file://, {BUCKET_SCHEMES}"),
            )),
        }
    }

    fn file(&self, location: &str, path: &str) -> Result<ObjectLocation> {
        let key =
            Path::parse(path.trim_start_matches('/')).map_err(|error| failed(location, error))?;
        Ok(ObjectLocation {
            store: Arc::clone(&self.local),
            key,
            bucket: None,
        })
    }

    fn object(&self, cloud: Cloud, location: &str, rest: &str) -> Result<ObjectLocation> {
        let (bucket, key) = rest.split_once('/').unwrap_or((rest, ""));
        let key =
            Path::parse(key.trim_start_matches('/')).map_err(|error| failed(location, error))?;
        let store = self
            .bucket(cloud, bucket)
            .map_err(|error| failed(location, error))?;
        Ok(ObjectLocation {
            store,
            key,
            bucket: Some(bucket.to_owned()),
        })
    }

    fn bucket(&self, cloud: Cloud, bucket: &str) -> anyhow::Result<Arc<dyn ObjectStore>> {
        if let Some(store) = &self.buckets {
            return Ok(Arc::clone(store));
        }
        let settings = self.s3.as_ref().context("no buckets are configured")?;
        let mut open = self.open.lock();
        if let Some((_, store)) = open
            .iter()
            .find(|((of, name, s3), _)| *of == cloud && name == bucket && s3 == settings)
        {
            return Ok(Arc::clone(store));
        }
        let store = cloud.open(bucket, settings)?;
        open.truncate(OPEN_STORES_MAX - 1);
        open.push_front((
            (cloud, bucket.to_owned(), settings.clone()),
            Arc::clone(&store),
        ));
        Ok(store)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn places() -> Stores {
        Stores::new(Some(S3 {
            keys: crate::storage::Keys::of("id", "secret"),
            ..S3::default()
        }))
    }

    #[test]
    fn a_location_names_its_store_and_key() {
        let found = places()
            .find("s3://lake/a/event_type=%2E%2E/1.parquet")
            .expect("found");
        assert_eq!(
            (found.bucket.as_deref(), found.key.as_ref()),
            (Some("lake"), "a/event_type=%2E%2E/1.parquet")
        );
        for file in ["file:///tmp/a", "file:/tmp/a", "/tmp/a"] {
            let found = places().find(file).expect("found");
            assert_eq!(
                (found.bucket, found.key.as_ref()),
                (None, "tmp/a"),
                "{file}"
            );
        }
        let other = places()
            .find("hdfs://lake/a")
            .expect_err("unknown")
            .to_string();
        assert!(other.contains("hdfs://lake/a"), "{other}");
    }

    #[test]
    fn no_bucket_is_opened_without_settings() {
        let error = Stores::default().find("s3://lake/a").unwrap_err();
        assert!(error.to_string().contains("no buckets"), "{error}");
    }

    #[test]
    fn a_bucket_stays_open_and_new_credentials_open_it_again() {
        let places = places();
        let same = |a: &ObjectLocation, b: &ObjectLocation| Arc::ptr_eq(&a.store, &b.store);
        let first = places.find("s3://lake/a").expect("found");
        assert!(same(
            &first,
            &places
                .vended(&HashMap::new())
                .find("s3://lake/b")
                .expect("found")
        ));
        assert!(!same(&first, &places.find("s3://other/a").expect("found")));
        let lent = HashMap::from([("s3.region".to_owned(), "eu-central-1".to_owned())]);
        assert!(!same(
            &first,
            &places.vended(&lent).find("s3://lake/a").expect("found")
        ));
        for n in 0..2 * OPEN_STORES_MAX {
            places.find(&format!("s3://lake-{n}/a")).expect("found");
        }
        assert_eq!(places.open.lock().len(), OPEN_STORES_MAX);
    }
}
