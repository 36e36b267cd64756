//! The paths that occur in a file's JSON columns, by tenant, kept in the file's footer.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use arrow::array::{AsArray as _, RecordBatch};
use parquet::file::metadata::{KeyValue, ParquetMetaData};
use serde_json::value::RawValue;
use watershed_schema::Column;
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(crate) const FOOTER_KEY: &str = "watershed.fields";
/// Limits for senders that use ids as keys: all paths of a tenant, of a file, and one path.
const TENANT_PATHS_MAX: usize = 1_000;
const FILE_BYTES_MAX: usize = 64 << 10;
const PATH_BYTES_MAX: usize = 128;
const DEPTH_MAX: usize = 4;
/// The documents that are parsed for one file, and the size of each.
const SHAPES_MAX: usize = 4_096;
const DOCUMENT_BYTES_MAX: usize = 64 << 10;

/// Paths such as `attributes.http.route`, by tenant.
#[derive(Debug, Default)]
pub struct FieldNames {
    paths: BTreeMap<String, BTreeSet<String>>,
    bytes: usize,
    /// Hashes of the key sequences that were parsed.
    shapes: HashSet<u64>,
}

impl FieldNames {
    /// The columns whose paths are collected.
    pub const COLUMNS: [Column; 3] = [Column::Attributes, Column::Properties, Column::Traits];

    /// Adds the paths of rows that have the column `ns`.
    pub fn add_rows(&mut self, rows: &RecordBatch) {
        let texts = |column: Column| rows.column_by_name(column.name())?.as_string_opt::<i32>();
        for column in Self::COLUMNS {
            let Some((tenants, documents)) = texts(Column::Ns).zip(texts(column)) else {
                continue;
            };
            let mut last = None;
            for (tenant, json) in tenants
                .iter()
                .zip(documents)
                .filter_map(|(tenant, json)| tenant.zip(json))
            {
                if json.len() > DOCUMENT_BYTES_MAX || self.shapes.len() == SHAPES_MAX {
                    continue;
                }
                let seed = xxh3_64_with_seed(tenant.as_bytes(), column.id().into());
                let shape = shape(json.as_bytes(), seed);
                if last.replace(shape) != Some(shape) && self.shapes.insert(shape) {
                    self.add_members(tenant, column.name(), json, 1);
                }
            }
        }
    }

    fn add_members(&mut self, tenant: &str, parent: &str, json: &str, depth: usize) {
        let members: BTreeMap<String, &RawValue> = serde_json::from_str(json).unwrap_or_default();
        for (key, value) in members {
            let path = format!("{parent}.{key}");
            if value.get().starts_with('{') && depth < DEPTH_MAX && path.len() < PATH_BYTES_MAX {
                self.add_members(tenant, &path, value.get(), depth + 1);
            } else {
                self.add(tenant, path);
            }
        }
    }

    fn add(&mut self, tenant: &str, path: String) {
        let bytes = path.len();
        if bytes > PATH_BYTES_MAX || self.bytes >= FILE_BYTES_MAX {
            return;
        }
        let paths = self.paths.entry(tenant.to_owned()).or_insert_with(|| {
            self.bytes += tenant.len();
            BTreeSet::new()
        });
        if paths.len() < TENANT_PATHS_MAX && paths.insert(path) {
            self.bytes += bytes;
        }
    }

    /// Adds the paths that a footer lists, of one tenant or of all.
    pub fn add_footer(&mut self, footer: &ParquetMetaData, only: Option<&str>) {
        let mut entries = footer
            .file_metadata()
            .key_value_metadata()
            .into_iter()
            .flatten();
        let listed: Option<BTreeMap<String, Vec<String>>> = entries
            .find(|entry| entry.key == FOOTER_KEY)
            .and_then(|entry| serde_json::from_str(entry.value.as_ref()?).ok());
        for (tenant, paths) in listed.into_iter().flatten() {
            if only.is_none_or(|only| only == tenant) {
                paths.into_iter().for_each(|path| self.add(&tenant, path));
            }
        }
    }

    /// A tenant's paths.
    #[must_use]
    pub fn of(mut self, tenant: &str) -> BTreeSet<String> {
        self.paths.remove(tenant).unwrap_or_default()
    }

    pub(crate) fn footer_entry(&self) -> KeyValue {
        KeyValue::new(
            FOOTER_KEY.to_owned(),
            serde_json::to_string(&self.paths).ok(),
        )
    }
}

/// Hashes the quoted text before each colon and the closing braces, which is several times faster than parsing.
fn shape(json: &[u8], mut hash: u64) -> u64 {
    for at in memchr::memchr2_iter(b':', b'}', json) {
        if json[at] == b'}' {
            hash = hash.rotate_left(7) ^ 1;
        } else if let Some(before) = json[..at].trim_ascii_end().strip_suffix(b"\"") {
            let start = memchr::memrchr(b'"', before).unwrap_or(0);
            hash = hash.rotate_left(7) ^ xxhash_rust::xxh3::xxh3_64(&before[start..]);
        }
    }
    hash
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::StringArray;

    use super::*;

    fn paths(documents: Vec<String>) -> BTreeSet<String> {
        let tenants = Arc::new(StringArray::from(vec!["a"; documents.len()])) as _;
        let columns = [
            ("ns", tenants),
            ("traits", Arc::new(StringArray::from(documents)) as _),
        ];
        let mut names = FieldNames::default();
        names.add_rows(&RecordBatch::try_from_iter(columns).unwrap());
        names.of("a")
    }

    #[test]
    fn every_key_of_random_documents_is_found() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut text = |alphabet: &[char]| -> String {
            (0..random.usize(..4))
                .filter_map(|_| random.choice(alphabet))
                .collect()
        };
        let (mut documents, mut expected) = (Vec::new(), BTreeSet::new());
        for _ in 0..500 {
            let (key, value) = (text(&['a', ':', 'ü', '.']), text(&['"', ':', '\\', '{']));
            expected.extend([format!("traits.{key}"), format!("traits.in.{key}")]);
            documents.push(serde_json::json!({ &key: value, "in": { &key: [1] } }).to_string());
            documents.push(text(&['"', ':', '{', '1']));
        }
        assert_eq!(paths(documents), expected);
    }

    #[test]
    fn ids_as_keys_are_limited() {
        let documents = (0..10_000).map(|id| format!(r#"{{"{id}":1}}"#));
        assert_eq!(paths(documents.collect()).len(), TENANT_PATHS_MAX);
    }
}
