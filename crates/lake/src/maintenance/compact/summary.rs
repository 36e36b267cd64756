//! A snapshot's summary: the standard counts, and the unchanged watermark, epoch and commit id.

use std::collections::HashMap;

use iceberg::spec::{DataFile, PartitionSpecRef, SnapshotSummaryCollector};
use iceberg::table::Table;

use crate::table::{COMMIT_ID, EPOCH, WATERMARK};

/// A total, and what changes it; the names are of the Iceberg specification (appendix F). Of deletes there are none.
const TOTALS: [(&str, &str, &str); 6] = [
    ("total-data-files", "added-data-files", "deleted-data-files"),
    ("total-records", "added-records", "deleted-records"),
    ("total-files-size", "added-files-size", "removed-files-size"),
    (
        "total-delete-files",
        "added-delete-files",
        "removed-delete-files",
    ),
    (
        "total-position-deletes",
        "added-position-deletes",
        "removed-position-deletes",
    ),
    (
        "total-equality-deletes",
        "added-equality-deletes",
        "removed-equality-deletes",
    ),
];

pub(crate) struct Changes<'a> {
    table: &'a Table,
    collector: SnapshotSummaryCollector,
    /// Table properties that are set together with the snapshot; its summary has them too.
    pub(crate) properties: HashMap<String, String>,
    /// The files, rows and bytes, if they do not follow from the parent's.
    pub(crate) totals: Option<[u64; 3]>,
}

impl<'a> Changes<'a> {
    pub(crate) fn new(table: &'a Table) -> Self {
        Self {
            table,
            collector: SnapshotSummaryCollector::default(),
            properties: HashMap::new(),
            totals: None,
        }
    }

    pub(crate) fn added(&mut self, file: &DataFile, spec: &PartitionSpecRef) {
        self.collector.add_file(
            file,
            self.table.metadata().current_schema().clone(),
            spec.clone(),
        );
    }

    pub(crate) fn removed(&mut self, file: &DataFile, spec: &PartitionSpecRef) {
        self.collector.remove_file(
            file,
            self.table.metadata().current_schema().clone(),
            spec.clone(),
        );
    }

    /// The summary of a child of the current snapshot of `table`.
    pub(crate) fn summary(&self, table: &Table) -> HashMap<String, String> {
        let mut summary = self.collector.build();
        let parent = table
            .metadata()
            .current_snapshot()
            .map(|snapshot| snapshot.summary());
        let number = |values: &HashMap<String, String>, name: &str| {
            values.get(name).and_then(|text| text.parse::<u64>().ok())
        };
        for (total, added, removed) in TOTALS {
            // A parent that does not know its total leaves it unknown.
            let before = parent.and_then(|parent| number(&parent.additional_properties, total));
            let (more, less) = (
                number(&summary, added).unwrap_or(0),
                number(&summary, removed).unwrap_or(0),
            );
            if let Some(now) = before.and_then(|before| (before + more).checked_sub(less)) {
                summary.insert(total.to_owned(), now.to_string());
            }
        }
        for ((total, ..), count) in TOTALS.iter().zip(self.totals.iter().flatten()) {
            summary.insert((*total).to_owned(), count.to_string());
        }
        // Readers go by the properties, and the commit id is looked for in both.
        let kept = table.metadata().properties();
        let marks = [WATERMARK, EPOCH, COMMIT_ID]
            .into_iter()
            .filter_map(|mark| Some((mark.to_owned(), kept.get(mark)?.clone())));
        summary.extend(marks.chain(self.properties.clone()));
        summary
    }
}
