//! The way into the SQLite catalog, which injects planned faults.

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use iceberg::{Error, ErrorKind, Result, TableIdent, TableRequirement, TableUpdate};
use parking_lot::Mutex;
use watershed_catalog::SqliteCatalog;
use watershed_lake::{CommitRequest, Lake, Updates};

/// The fault of one attempt.
#[derive(Clone, Debug)]
pub enum Fault {
    /// Nothing is applied.
    Refused(ErrorKind),
    /// It is applied, and the answer is an error all the same.
    Applied(ErrorKind),
    /// Another commits right before the update.
    Overtaken(CommitRequest),
}

#[derive(Debug)]
pub struct Port {
    catalog: Arc<SqliteCatalog>,
    faults: Mutex<VecDeque<Fault>>,
    answered: tokio::sync::Notify,
}

impl Port {
    pub fn new(catalog: Arc<SqliteCatalog>) -> Self {
        Self {
            catalog,
            faults: Mutex::default(),
            answered: tokio::sync::Notify::new(),
        }
    }

    /// The next attempts go wrong like this, one after the other.
    pub fn plan(&self, faults: impl IntoIterator<Item = Fault>) {
        self.faults.lock().extend(faults);
    }

    /// Drops the faults that did not come up.
    pub fn clear(&self) {
        self.faults.lock().clear();
    }

    /// Faults that did not come up yet.
    pub fn planned(&self) -> usize {
        self.faults.lock().len()
    }

    /// Returns when an attempt was answered with an error.
    pub async fn answered(&self) {
        self.answered.notified().await;
    }

    fn next(&self) -> Option<Fault> {
        self.faults.lock().pop_front()
    }
}

fn error(kind: ErrorKind) -> Error {
    Error::new(kind, "planned by the test")
}

#[async_trait]
impl Updates for Port {
    async fn update(
        &self,
        table: &TableIdent,
        requirements: Vec<TableRequirement>,
        updates: Vec<TableUpdate>,
    ) -> Result<()> {
        let apply = self.catalog.commit_updates(table, requirements, updates);
        match self.next() {
            Some(Fault::Refused(kind)) => {
                self.answered.notify_one();
                return Err(error(kind));
            }
            Some(Fault::Applied(kind)) => {
                let applied = apply.await;
                self.answered.notify_one();
                return applied.and(Err(error(kind)));
            }
            Some(Fault::Overtaken(request)) => {
                let rival = Lake::open(Arc::clone(&self.catalog) as _)
                    .await
                    .expect("opens");
                rival.commit(&request).await.expect("the rival commits");
            }
            None => {}
        }
        apply.await.map(drop)
    }
}
