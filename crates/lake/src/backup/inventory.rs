//! The contents of a lake whose cluster is lost.

use std::time::SystemTime;

use iceberg::spec::{ManifestContentType, Operation};
use watershed_schema::proto::DeadLetter;
use watershed_supervision::boxed;

use crate::format::side_files::DEAD_LETTER_ENDING;
use crate::integrity::watermark_at;
use crate::storage::failed;
use crate::{Lake, LakeError, Pinned};

impl Lake {
    /// The rows in the current data files of all tables.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn row_count(&self) -> Result<u64, LakeError> {
        let mut rows = 0;
        for table in self.pin_all().await? {
            let manifests = table.manifests().await?;
            let data = (manifests.iter()).filter(|one| one.content == ManifestContentType::Data);
            let counts = data.flat_map(|one| [one.added_rows_count, one.existing_rows_count]);
            rows += counts.flatten().sum::<u64>();
        }
        Ok(rows)
    }
}

impl Pinned {
    /// The time of the last commit of new events, unless its snapshot has expired.
    #[must_use]
    pub fn last_archived(&self) -> Option<SystemTime> {
        let snapshots = self.table.metadata().snapshots();
        let appends = snapshots.filter(|one| {
            one.summary().operation == Operation::Append && watermark_at(one).is_some()
        });
        appends
            .filter_map(|one| Some(one.timestamp().ok()?.into()))
            .max()
    }

    /// The [`DeadLetter::file`] of each file in the folder of dead letters.
    ///
    /// # Errors
    /// When the storage fails.
    #[boxed]
    pub async fn dead_letter_files(&self) -> Result<Vec<String>, LakeError> {
        let path = self.dead_letter_path(&DeadLetter::default());
        let (folder, ending) = path.rsplit_once('/').unwrap_or((&path, ""));
        let place = self.place(folder)?;
        let listed = place.store.list_with_delimiter(Some(&place.key)).await;
        let files = listed.map_err(|error| failed(folder, error))?.objects;
        let names = (files.iter()).filter_map(|one| one.location.filename()?.strip_suffix(ending));
        let names = names.filter(|name| name.ends_with(DEAD_LETTER_ENDING));
        Ok(names.map(str::to_owned).collect())
    }
}
