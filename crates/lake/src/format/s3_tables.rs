//! Amazon S3 Tables, whose buckets refuse to delete, list or overwrite files.

/// The warning for a lake there.
pub const S3_TABLES_WARNING: &str = "S3 Tables does not let Watershed remove files: deletion and retention \
    hide rows but do not erase them; use an ordinary bucket if rows must be erased";

/// Whether the bucket of a location has the suffix that AWS reserves for S3 Tables.
#[must_use]
pub fn is_in_s3_tables(location: &str) -> bool {
    let bucket = location.split('/').nth(2);
    bucket.is_some_and(|bucket| bucket.ends_with("--table-s3"))
}
