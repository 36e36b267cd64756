//! The allocator of the program, and its settings.
#![expect(
    unsafe_code,
    reason = "jemalloc reads its settings from a named symbol"
)]

use watershed_allocator as _;

/// `MALLOC_CONF` overrides these. Archiving frees memory in blocks of all sizes: two arenas that
/// return it within a second keep a small node small.
#[unsafe(export_name = "malloc_conf")]
static SETTINGS: &[u8; 70] =
    b"narenas:2,dirty_decay_ms:1000,muzzy_decay_ms:0,background_thread:true\0";
