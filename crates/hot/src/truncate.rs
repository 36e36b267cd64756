//! Limits how much a checkpoint cuts off a database file.
//!
//! The file system takes a time in proportion, and appends wait for it. SQLite accepts a file that
//! is longer than its pages, as `SQLITE_FCNTL_CHUNK_SIZE` leaves it; that setting ends at 2 GiB.

#![expect(unsafe_code, reason = "rusqlite does not wrap a file's methods")]

use std::ffi::c_int;
use std::sync::OnceLock;

use rusqlite::Connection;
use rusqlite::ffi::{self, sqlite3_file, sqlite3_io_methods};

/// The most that one checkpoint cuts off.
pub(crate) const CUT_BYTES: u64 = 16 << 20;

/// SQLite's methods of a file, and their copy with [`truncate`].
static METHODS: OnceLock<(&sqlite3_io_methods, sqlite3_io_methods)> = OnceLock::new();

/// Applies to the main file only: the start of a write-ahead log that remained would be replayed.
pub(crate) fn limit(connection: &Connection) {
    let mut file = std::ptr::null_mut::<sqlite3_file>();
    // SAFETY: the call stores a pointer to the connection's file, which no other thread uses.
    let file = unsafe {
        ffi::sqlite3_file_control(
            connection.handle(),
            c"main".as_ptr(),
            ffi::SQLITE_FCNTL_FILE_POINTER,
            (&raw mut file).cast(),
        );
        file.as_mut()
    };
    let Some(file) = file else { return };
    // SAFETY: the methods of SQLite's own VFS are constants.
    let Some(own) = (unsafe { file.pMethods.as_ref() }) else {
        return;
    };
    let (original, limited) = METHODS.get_or_init(|| {
        let mut limited = *own;
        limited.xTruncate = Some(truncate);
        (own, limited)
    });
    // On macOS, the methods depend on the file system.
    if std::ptr::eq(own, *original) {
        file.pMethods = limited;
    }
}

unsafe extern "C" fn truncate(file: *mut sqlite3_file, wanted: i64) -> c_int {
    let methods = METHODS.get().map(|(original, _)| original);
    let Some((measure, cut)) = methods.and_then(|own| own.xFileSize.zip(own.xTruncate)) else {
        return ffi::SQLITE_IOERR_TRUNCATE;
    };
    let mut bytes = 0;
    // SAFETY: SQLite passes an open file, and these were its methods.
    unsafe {
        match measure(file, &raw mut bytes) {
            ffi::SQLITE_OK => cut(file, wanted.max(bytes - CUT_BYTES.cast_signed())),
            error => error,
        }
    }
}
