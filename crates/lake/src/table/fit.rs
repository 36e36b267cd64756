//! Changes by other engines that Watershed cannot follow, each with its remedy.

use iceberg::spec::{
    FormatVersion, ManifestContentType, ManifestFile, PrimitiveType, Schema, TableMetadata,
};
use watershed_schema::{Column, Kind};

use crate::{LakeError, Partitioning, schema};

/// Checks that our field ids were given to our columns, whatever their names are now.
pub(crate) fn check_identity(metadata: &TableMetadata) -> Result<(), LakeError> {
    let first = metadata.schema_by_id(0);
    for column in Column::ALL {
        let (id, name) = (schema::id(*column), column.name());
        if let Some(field) = first.and_then(|first| first.field_by_id(id))
            && field.name != name
        {
            return Err(LakeError::Foreign(format!(
                "it was created with the field id {id} for {}, not for {name}: use a catalog without this table",
                field.name
            )));
        }
        let Some(field) = metadata.current_schema().field_by_id(id) else {
            continue;
        };
        let (ours, theirs) = (schema::primitive(column.kind()), &field.field_type);
        let fits = theirs.as_primitive_type().is_some_and(|theirs| {
            *theirs == ours || column.kind() == Kind::Int32 && *theirs == PrimitiveType::Long
        });
        if !fits {
            return Err(LakeError::Foreign(format!(
                "archiving waits, because column {} has the type {theirs}: change it back to {ours}",
                field.name
            )));
        }
    }
    Ok(())
}

/// Checks that every event has a value for each required column.
pub(crate) fn check_required(table: &Schema) -> Result<(), LakeError> {
    let mut fields = table.as_struct().fields().iter();
    let unfilled = fields
        .find(|field| field.required && !schema::column(field.id).is_some_and(Column::required));
    unfilled.map_or(Ok(()), |field| {
        Err(LakeError::Foreign(format!(
            "archiving waits, because column {} is required but events may lack it: make it optional",
            field.name
        )))
    })
}

/// The partitioning of new files.
pub(crate) fn partitioning(metadata: &TableMetadata) -> Result<Partitioning, LakeError> {
    let spec = metadata.default_partition_spec();
    Partitioning::of_spec(spec).ok_or_else(|| {
        let names = Vec::from_iter(spec.fields().iter().map(|field| field.name.as_str()));
        LakeError::Foreign(format!(
            "archiving waits, because the partitions are ({}) instead of time and event_type: \
             change the partition spec back, or restart a node, which does that",
            names.join(", ")
        ))
    })
}

/// Manifests are rewritten as those of version 2.
pub(crate) fn check_format(metadata: &TableMetadata) -> Result<(), LakeError> {
    match metadata.format_version() {
        FormatVersion::V2 => Ok(()),
        other => Err(LakeError::NotCompactable(format!(
            "deletion, retention and compaction fail, because the format version is {other}, not 2: \
             run `watershed backup`, then `watershed restore` with an empty catalog"
        ))),
    }
}

/// Rejects delete files: they apply only to older data files, so a rewrite would bring rows back.
pub(crate) fn check_deletes(manifest: &ManifestFile) -> Result<(), LakeError> {
    match manifest.content {
        ManifestContentType::Data => Ok(()),
        ManifestContentType::Deletes => Err(LakeError::NotCompactable(format!(
            "queries return removed rows, and deletion, retention, compaction and backups fail, because the table \
             has deletes in {}: apply the delete files by compacting it with the engine that wrote them",
            manifest.manifest_path
        ))),
    }
}
