//! The files of a round, data and metadata: their names are noted before they are made, so that they can be removed.

use std::fmt;
use std::sync::Arc;

use iceberg::io::{FileIO, OutputFile};
use iceberg::spec::PartitionKey;
use iceberg::table::Table;
use iceberg::writer::file_writer::location_generator::{FileNameGenerator, LocationGenerator};
use parking_lot::Mutex;
use uuid::Uuid;
use watershed_schema::EventType;

use crate::derived::TEMPLATE_VERSION;
use crate::format::encoding::Grade;
use crate::format::paths::Folders;
use crate::maintenance::expire::gone;
use crate::storage::Files;
use crate::words::WORDS_VERSION;
use crate::{FileToRead, LakeError, SERIES_INDEX_VERSION};

/// The prefix of a settled file's name, which is the only record of its grade.
pub(crate) const SETTLED: &str = "settled";
/// Follows that prefix since release 0.1.3: the version of the layout.
const LAYOUT: &str = "v2-";

/// The name of a file that maintenance has written: `KIND-UUID-N.parquet`. A settled one has the
/// layout after the kind, and its [`Versions`] at the end, where release 0.1.3 ignores them.
pub(crate) struct Name<'a> {
    pub(crate) kind: &'a str,
    /// From the UUID of the round on.
    pub(crate) rest: &'a str,
}

impl<'a> Name<'a> {
    pub(crate) fn of(path: &'a str) -> Self {
        let name = path.rsplit('/').next().unwrap_or(path);
        let (kind, rest) = name.split_once('-').unwrap_or_default();
        Self {
            kind,
            rest: rest.strip_prefix(LAYOUT).unwrap_or(rest),
        }
    }
}

/// The versions of a settled file's indexes of words and of series, and of its templates: `w1-s1-t2`.
/// Release 0.1.4 reads only the last.
#[derive(Clone, Copy)]
pub(super) struct Versions {
    pub(super) words: Option<u8>,
    pub(super) series: Option<u8>,
    pub(super) templates: Option<u8>,
}

impl Versions {
    pub(super) fn written_by(files: &Files) -> Self {
        Self {
            words: Some(WORDS_VERSION),
            series: files.series_indexer.as_ref().map(|_| SERIES_INDEX_VERSION),
            templates: Some(TEMPLATE_VERSION),
        }
    }

    fn of(name: &Name<'_>) -> Self {
        let parts = name.rest.trim_end_matches(".parquet").rsplit('-');
        let of = |prefix| (parts.clone()).find_map(|part| part.strip_prefix(prefix)?.parse().ok());
        Self {
            words: of('w'),
            series: of('s'),
            templates: of('t'),
        }
    }
}

impl fmt::Display for Versions {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        (self.words.iter()).try_for_each(|version| write!(out, "w{version}-"))?;
        (self.series.iter()).try_for_each(|version| write!(out, "s{version}-"))?;
        (self.templates.iter()).try_for_each(|version| write!(out, "t{version}"))
    }
}

/// The grade of a data file.
pub(crate) fn grade_of(path: &str) -> Grade {
    match Name::of(path).kind {
        SETTLED => Grade::Settled,
        _ => Grade::Fresh,
    }
}

impl FileToRead {
    /// Whether it is in the form that it normally keeps.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        grade_of(&self.path) == Grade::Settled
    }

    pub(crate) fn may_index_series(&self) -> bool {
        Versions::of(&Name::of(&self.path)).series == Some(SERIES_INDEX_VERSION)
    }
}

/// Whether an earlier release has settled a data file, without something that its type of events needs.
pub(super) fn is_outdated(path: &str, event_type: &str, current: Versions) -> bool {
    let name = Name::of(path);
    let own = Versions::of(&name);
    let gains = own.words < current.words
        || event_type == EventType::Metric.as_str() && own.series < current.series
        || event_type == EventType::Log.as_str() && own.templates < current.templates;
    name.kind == SETTLED && gains
}

/// Whether maintenance has written a data file.
pub(super) fn is_rewritten(path: &str) -> bool {
    matches!(Name::of(path).kind, SETTLED | "compacted")
}

/// The files that a round has written. Their names contain its UUID.
#[derive(Clone, Debug)]
pub(crate) struct Written {
    folders: Folders,
    io: FileIO,
    /// The prefix of the names of fresh data files.
    kind: &'static str,
    files: Files,
    round: Uuid,
    paths: Arc<Mutex<Vec<String>>>,
}

impl Written {
    pub(crate) fn new(table: &Table, kind: &'static str, files: &Files) -> Self {
        let (folders, io) = (
            Folders(table.metadata().location().to_owned()),
            table.file_io().clone(),
        );
        Self {
            folders,
            io,
            kind,
            files: files.clone(),
            round: Uuid::now_v7(),
            paths: Arc::default(),
        }
    }

    /// The storage.
    pub(crate) fn files(&self) -> &Files {
        &self.files
    }

    /// Names of data files; the archiver's begin with a number.
    pub(crate) fn names(&self, grade: Grade) -> Names {
        Names(self.clone(), grade)
    }

    /// A new manifest. Some buckets admit only the names that Iceberg's own writers use.
    pub(crate) fn manifest(&self) -> Result<OutputFile, LakeError> {
        self.metadata(&format!("{}-m{}", self.round, self.paths().len()))
    }

    /// A new manifest list, named by the same rule.
    pub(crate) fn list(&self, snapshot_id: i64) -> Result<OutputFile, LakeError> {
        let count = self.paths().len();
        self.metadata(&format!("snap-{snapshot_id}-{count}-{}", self.round))
    }

    fn metadata(&self, name: &str) -> Result<OutputFile, LakeError> {
        let location = self.folders.0.trim_end_matches('/');
        let path = format!("{location}/metadata/{name}.avro");
        Ok(self.io.new_output(self.noted(path))?)
    }

    /// Records a file of the round, also one that another node has written.
    pub(super) fn noted(&self, path: String) -> String {
        self.paths.lock().push(path.clone());
        path
    }

    pub(crate) fn paths(&self) -> Vec<String> {
        self.paths.lock().clone()
    }

    /// Removes all of it: only for a round that is no part of any snapshot, and never will be.
    pub(crate) async fn remove_after(&self, error: LakeError) -> LakeError {
        gone::delete(&self.io, self.paths()).await;
        error
    }
}

impl LocationGenerator for Written {
    fn generate_location(&self, key: Option<&PartitionKey>, file: &str) -> String {
        self.noted(self.folders.generate_location(key, file))
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Names(Written, Grade);

impl FileNameGenerator for Names {
    fn generate_file_name(&self) -> String {
        let (round, count) = (self.0.round, self.0.paths().len());
        match self.1 {
            Grade::Fresh => format!("{}-{round}-{count}.parquet", self.0.kind),
            Grade::Settled => {
                let versions = Versions::written_by(&self.0.files);
                format!("{SETTLED}-{LAYOUT}{round}-{count}-{versions}.parquet")
            }
        }
    }
}
