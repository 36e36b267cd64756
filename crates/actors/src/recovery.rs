//! Reads the logs of stopped nodes.

use std::io;
use std::path::Path;
use std::sync::Arc;

use watershed_cluster::offline::{self, LogEnd};
use watershed_cluster::{Control, ControlView};
use watershed_hot::{Options, Store};

use crate::store::{Disk, GroupStore};

const CONTROL_FILE: &str = "control.db";

/// A stored control log, including entries that may not be committed.
#[derive(Debug, Default)]
pub struct StoredControl {
    /// Members and placement.
    pub view: Arc<ControlView>,
    /// The end of the log.
    pub end: LogEnd,
}

impl StoredControl {
    /// Reads the control log in a folder of replicas; empty if there is none.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn read(folder: &Path) -> io::Result<Self> {
        let file = folder.join(CONTROL_FILE);
        if !file.exists() {
            return Ok(Self::default());
        }
        let (mut control, view) = Control::new();
        let end = offline::replay(&log(open(&file)?), &mut control)?;
        let view = Arc::clone(&view.borrow());
        Ok(Self { view, end })
    }
}

fn open(file: &Path) -> io::Result<Store> {
    Store::open(file, Options::default())
        .map_err(|error| io::Error::other(format!("{}: {error}", file.display())))
}

fn log(store: Store) -> GroupStore {
    GroupStore(Disk::new(store))
}
