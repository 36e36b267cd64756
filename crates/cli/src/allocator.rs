//! The allocator of the program, and its settings.
#![expect(
    unsafe_code,
    reason = "jemalloc reads its settings from a named symbol"
)]

use watershed_allocator as _;

/// `MALLOC_CONF` (on macOS `_RJEM_MALLOC_CONF`) overrides these. Archiving frees memory in blocks
/// of all sizes: two arenas that return it within a second keep a small node small.
#[cfg_attr(target_os = "macos", unsafe(export_name = "_rjem_malloc_conf"))]
#[cfg_attr(not(target_os = "macos"), unsafe(export_name = "malloc_conf"))]
static SETTINGS: &[u8; 47] = b"narenas:2,dirty_decay_ms:1000,muzzy_decay_ms:0\0";
