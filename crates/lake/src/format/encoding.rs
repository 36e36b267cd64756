//! The Parquet encoding and Bloom filter of each column, chosen by measurement (docs/decisions).
//!
//! Parquet's default, dictionaries with zstd 3, takes twice the space because ids are all
//! different. Bloom filters take 1.2 to 2.4 bytes per row for `id`, and 1.8 to 3.7 per distinct
//! trace, session or actor. Bounds prune little for such random ids.

use parquet::basic::{Compression, Encoding, ZstdLevel};
use parquet::file::properties::{BloomFilterPosition, WriterProperties};
use parquet::schema::types::ColumnPath;
use serde::{Deserialize, Serialize};
use watershed_schema::Column;

/// The Parquet encodings of new files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Encodings {
    /// Delta and byte-stream-split encodings where they save space.
    #[default]
    Compact,
    /// Only plain and dictionary encoding, which every Parquet reader supports.
    Compatible,
}

/// The physical layout of new files.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Layout {
    pub(crate) encodings: Encodings,
    /// Rows per row group of a merged or rewritten file.
    pub(crate) group_rows_max: usize,
}

impl Default for Layout {
    fn default() -> Self {
        Self {
            encodings: Encodings::default(),
            group_rows_max: usize::try_from(GROUP_ROWS_MAX).unwrap_or(usize::MAX),
        }
    }
}

/// For what is small already.
const LEVEL: i32 = 3;
/// For ids and long texts: levels 2 to 4 search longer and find matches that cost more than they save, even of attributes.
/// Level 9 would take a quarter off those, at five times the CPU.
const LEVEL_OF_TEXT: i32 = 1;

/// Texts that are those of the row before, or begin like them, when rows are sorted by trace.
const PREFIXED: [Column; 4] = [
    Column::SessionId,
    Column::ActorId,
    Column::HttpUrl,
    Column::HttpQuery,
];
/// Ids; zstd finds what a trace's rows share as well as prefixes do.
const DISTINCT: [Column; 4] = [
    Column::Id,
    Column::TraceId,
    Column::SpanId,
    Column::ParentId,
];
/// Texts that are different in every row and alike.
const ALIKE: [Column; 3] = [Column::Attributes, Column::LogMessage, Column::Data];
/// Integers with small differences between rows.
const NEAR: [Column; 8] = [
    Column::Timestamp,
    Column::TimestampNs,
    Column::StartedAt,
    Column::EndedAt,
    Column::Sequence,
    Column::HttpRequestSize,
    Column::HttpResponseSize,
    Column::SnippetTransferSize,
];
/// Measured fractions.
const FRACTIONS: [Column; 3] = [Column::DurationMs, Column::CpuTimeMs, Column::MetricValue];

/// A column's encoding, and the level of what it leaves.
const ENCODINGS: [(&[Column], Encoding, i32); 5] = [
    (&PREFIXED, Encoding::DELTA_BYTE_ARRAY, LEVEL_OF_TEXT),
    (&DISTINCT, Encoding::DELTA_LENGTH_BYTE_ARRAY, LEVEL_OF_TEXT),
    (&NEAR, Encoding::DELTA_BINARY_PACKED, LEVEL),
    (&FRACTIONS, Encoding::BYTE_STREAM_SPLIT, LEVEL),
    (&ALIKE, Encoding::DELTA_LENGTH_BYTE_ARRAY, LEVEL_OF_TEXT),
];

/// Columns that are looked up by value and have a bloom filter.
pub(crate) const FILTERED: [Column; 4] = [
    Column::TraceId,
    Column::SessionId,
    Column::Id,
    Column::ActorId,
];
/// False positive rates. Traces, sessions and actors are looked up in every file, so their filters
/// are more precise; `id` is unique, so its filter is the largest.
const FALSE_YES: [f64; 4] = [0.001, 0.001, 0.01, 0.001];
/// Rows of a row group, Parquet's default.
pub(crate) const GROUP_ROWS_MAX: u64 = 1 << 20;

/// Writer settings for a file. Bloom filters are sized for `rows_max` distinct values, folded to
/// the actual number, and stored together before the footer.
pub(crate) fn settings(
    encodings: Encodings,
    rows_max: u64,
    page_bytes: usize,
    is_filled: impl Fn(Column) -> bool,
) -> WriterProperties {
    let mut settings = WriterProperties::builder()
        .set_compression(zstd(LEVEL))
        .set_data_page_size_limit(page_bytes)
        .set_bloom_filter_position(BloomFilterPosition::End);
    for (column, false_yes) in FILTERED.into_iter().zip(FALSE_YES) {
        let path = ColumnPath::from(column.name());
        let values_max = if is_filled(column) { rows_max } else { 0 };
        settings = settings
            .set_column_bloom_filter_fpp(path.clone(), false_yes)
            .set_column_bloom_filter_ndv(path, values_max.clamp(1, GROUP_ROWS_MAX));
    }
    for (columns, encoding, level) in ENCODINGS {
        let encoding = match encodings {
            Encodings::Compact => encoding,
            Encodings::Compatible => Encoding::PLAIN,
        };
        for column in columns {
            let path = ColumnPath::from(column.name());
            settings = settings
                .set_column_dictionary_enabled(path.clone(), false)
                .set_column_encoding(path.clone(), encoding)
                .set_column_compression(path, zstd(level));
        }
    }
    // Most columns are empty. Their compressors would cost 1.3 ms per file, and each delta encoder
    // allocates a megabyte.
    for column in Column::ALL.iter().filter(|column| !is_filled(**column)) {
        let path = ColumnPath::from(column.name());
        settings = settings
            .set_column_dictionary_enabled(path.clone(), false)
            .set_column_encoding(path.clone(), Encoding::PLAIN)
            .set_column_compression(path, Compression::UNCOMPRESSED);
    }
    settings.build()
}

fn zstd(level: i32) -> Compression {
    Compression::ZSTD(ZstdLevel::try_new(level).expect("invariant: a level that zstd has"))
}

#[cfg(test)]
mod tests {
    use watershed_schema::Kind;

    use super::*;

    #[test]
    fn an_encoding_fits_the_columns_kind() {
        for (columns, encoding, _) in ENCODINGS {
            for column in columns {
                let fits = match encoding {
                    Encoding::DELTA_BINARY_PACKED => {
                        matches!(column.kind(), Kind::Int | Kind::Int32 | Kind::Time)
                    }
                    Encoding::BYTE_STREAM_SPLIT => column.kind() == Kind::Float,
                    _ => matches!(column.kind(), Kind::Text | Kind::Json | Kind::Payload),
                };
                assert!(fits, "{} as {encoding}", column.name());
            }
        }
    }
}
