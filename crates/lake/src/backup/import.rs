//! Fills a new table from the manifests of a backup.
//!
//! Files of a partition spec that another engine chose are listed as unpartitioned, because that
//! spec may need a column that no longer exists. Their column bounds still allow pruning.

use std::collections::{BTreeMap, HashMap, HashSet};

use iceberg::spec::{
    DataFile, DataFileBuilder, Manifest, NestedField, PrimitiveType, Schema, Struct,
    UnboundPartitionSpec,
};
use iceberg::transaction::{ApplyTransactionAction as _, Transaction};
use iceberg::{Error, ErrorKind, TableRequirement, TableUpdate};
use watershed_schema::TenantId;
use watershed_supervision::boxed;
use xxhash_rust::xxh3::xxh3_64;

use super::{Columns, NAME_MAPPING, inside_data};
use crate::statistics::SORT_ORDER_ID;
use crate::table::WATERMARK;
use crate::{EventTable, Lake, LakeError, Partitioning, Watermark};

/// Files that a restore collects for one commit; each has about 30 KB of column metrics.
const COMMIT_FILES_MAX: usize = 1_024;
/// In an update: the schema or spec that it has just added.
const LAST_ADDED: i32 = -1;

/// A table that is being restored.
pub struct Import {
    table: EventTable,
    watermark: String,
    /// The partitioning of new files.
    by: Partitioning,
    /// A manifest with a later schema than this one supplies the columns. Backups of release
    /// 6210f52 have them nowhere else.
    schema_id: i32,
    /// Hashes of the locations that are taken.
    paths: HashSet<u64>,
    pending: BTreeMap<Option<Partitioning>, Vec<DataFileBuilder>>,
}

impl Lake {
    /// Starts restoring the table of `tenant`, or the shared one, creating it if necessary.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn import(
        &self,
        tenant: Option<TenantId>,
        columns: Option<&Columns>,
        watermark: &Watermark,
    ) -> Result<Import, LakeError> {
        self.clone().with_own_tables(tenant.clone()).await?;
        let table = match tenant {
            Some(tenant) => self.shared.beside(&crate::table_name(&tenant)?, tenant),
            None => self.shared.clone(),
        };
        let by = Partitioning::of_spec(table.load().await?.metadata().default_partition_spec());
        let import = Import {
            table,
            watermark: serde_json::to_string(watermark)?,
            by: by.unwrap_or_default(),
            schema_id: columns.map_or(0, |_| i32::MAX),
            paths: HashSet::new(),
            pending: BTreeMap::new(),
        };
        if let Some(columns) = columns {
            import
                .set_schema(&columns.schema, columns.last_column_id)
                .await?;
            if let Some(mapping) = &columns.name_mapping {
                import.set_property(NAME_MAPPING, mapping).await?;
            }
        }
        Ok(import)
    }
}

impl Import {
    /// The table.
    #[must_use]
    pub fn table(&self) -> &EventTable {
        &self.table
    }

    /// Adds the live files of a manifest and returns their new locations, in the manifest's order.
    /// The caller copies the files there before the next call.
    ///
    /// # Errors
    /// When the manifest is unreadable, or the catalog or the storage fails.
    #[boxed]
    pub async fn add(&mut self, manifest: &[u8]) -> Result<Vec<String>, LakeError> {
        if self.pending.values().map(Vec::len).sum::<usize>() >= COMMIT_FILES_MAX {
            self.commit().await?;
        }
        let manifest = Manifest::parse_avro(manifest)?;
        let schema = manifest.metadata().schema();
        if schema.schema_id() > self.schema_id {
            self.schema_id = schema.schema_id();
            self.set_schema(schema, 0).await?;
        }
        let table = self.table.load().await?;
        let location = table.metadata().location().trim_end_matches('/');
        let by = Partitioning::of_spec(manifest.metadata().partition_spec());
        let mut paths = Vec::new();
        for entry in manifest.entries().iter().filter(|entry| entry.is_alive()) {
            let name = inside_data(entry.file_path());
            let mut path = format!("{location}/data/{name}");
            if !self.paths.insert(xxh3_64(path.as_bytes())) {
                path = format!("{location}/data/{}/{name}", uuid::Uuid::now_v7());
            }
            let mut file = described(entry.data_file());
            file.file_path(path.clone());
            if by.is_none() {
                file.partition(Struct::empty());
            }
            self.pending.entry(by).or_default().push(file);
            paths.push(path);
        }
        Ok(paths)
    }

    /// Commits the remaining files and the watermark.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn finish(mut self) -> Result<(), LakeError> {
        self.commit().await?;
        self.table.partition_by(self.by).await?;
        self.set_property(WATERMARK, &self.watermark).await
    }

    async fn commit(&mut self) -> Result<(), LakeError> {
        for (by, files) in std::mem::take(&mut self.pending) {
            if let Some(by) = by {
                self.table.partition_by(by).await?;
            } else {
                let spec = UnboundPartitionSpec::builder().build();
                let default = TableUpdate::SetDefaultSpec {
                    spec_id: LAST_ADDED,
                };
                self.update(vec![TableUpdate::AddSpec { spec }, default])
                    .await?;
            }
            let table = self.table.load().await?;
            let spec_id = table.metadata().default_partition_spec_id();
            let files: Vec<_> = (files.into_iter())
                .map(|mut file| file.partition_spec_id(spec_id).build())
                .collect::<Result<_, _>>()
                .map_err(|error| Error::new(ErrorKind::Unexpected, error.to_string()))?;
            let transaction = Transaction::new(&table);
            let marks = HashMap::from([(WATERMARK.to_owned(), self.watermark.clone())]);
            let append = transaction.fast_append().with_check_duplicate(false);
            let append = append.add_data_files(files).set_snapshot_properties(marks);
            let catalog = self.table.appending(table)?;
            append.apply(transaction)?.commit(&catalog).await?;
        }
        Ok(())
    }

    /// Makes `schema` the current one, with the columns that the table has and it lacks.
    async fn set_schema(&self, schema: &Schema, last_column_id: i32) -> Result<(), LakeError> {
        let table = self.table.load().await?;
        let mut fields = schema.as_struct().fields().to_vec();
        for field in table.metadata().current_schema().as_struct().fields() {
            if schema.field_by_id(field.id).is_none() {
                let mut field = NestedField::clone(field);
                while fields.iter().any(|other| other.name == field.name) {
                    field.name.insert_str(0, "watershed_");
                }
                field.required = false;
                fields.push(field.into());
            }
        }
        let next_id = table.metadata().current_schema_id() + 1;
        let schema = Schema::builder()
            .with_fields(fields)
            .with_schema_id(next_id)
            .build()?;
        let highest_id = schema.highest_field_id();
        let mut updates = vec![
            TableUpdate::AddSchema { schema },
            TableUpdate::SetCurrentSchema {
                schema_id: LAST_ADDED,
            },
        ];
        // A column that is added later must not get the values of a dropped one. Only a schema reserves ids.
        if last_column_id > highest_id {
            let name = format!("dropped_{last_column_id}");
            let last = NestedField::optional(last_column_id, name, PrimitiveType::String.into());
            let schema = Schema::builder().with_fields([last.into()]);
            let schema = schema.with_schema_id(next_id + 1).build()?;
            updates.push(TableUpdate::AddSchema { schema });
        }
        self.update(updates).await
    }

    async fn set_property(&self, key: &str, value: &str) -> Result<(), LakeError> {
        self.table
            .set(self.table.load().await?, &[(key, value)])
            .await
    }

    async fn update(&self, updates: Vec<TableUpdate>) -> Result<(), LakeError> {
        let table = self.table.load().await?;
        let uuid = table.metadata().uuid();
        let requirements = vec![TableRequirement::UuidMatch { uuid }];
        let catalog = self.table.updates()?;
        Ok(catalog.update(&table, requirements, updates).await?)
    }
}

/// A manifest entry without the parts that refer to its table.
fn described(file: &DataFile) -> DataFileBuilder {
    let mut builder = DataFileBuilder::default();
    builder
        .content(file.content_type())
        .file_format(file.file_format())
        .partition(file.partition().clone())
        .record_count(file.record_count())
        .file_size_in_bytes(file.file_size_in_bytes())
        .column_sizes(file.column_sizes().clone())
        .value_counts(file.value_counts().clone())
        .null_value_counts(file.null_value_counts().clone())
        .nan_value_counts(file.nan_value_counts().clone())
        .lower_bounds(file.lower_bounds().clone())
        .upper_bounds(file.upper_bounds().clone())
        .key_metadata(file.key_metadata().map(<[u8]>::to_vec))
        .split_offsets(file.split_offsets().map(<[i64]>::to_vec));
    // Its absence marks bounds that need repair.
    if file.sort_order_id().is_some() {
        builder.sort_order_id(SORT_ORDER_ID);
    }
    builder
}
