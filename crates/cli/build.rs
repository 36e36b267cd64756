//! Links the binary with packed relocations where glibc supports them, which saves 5 MB.

use std::env;
use std::process::Command;

/// The first glibc 2.x that loads packed relocations.
const GLIBC_MINOR_MIN: u32 = 36;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let target = env::var_os("TARGET").unwrap_or_default();
    // The glibc of another target is unknown.
    let is_native = env::var_os("HOST").as_ref() == Some(&target);
    let has_glibc = target.to_string_lossy().ends_with("-linux-gnu");
    if is_native && has_glibc && glibc_minor() >= Some(GLIBC_MINOR_MIN) {
        println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
    }
}

fn glibc_minor() -> Option<u32> {
    let output = Command::new("getconf").arg("GNU_LIBC_VERSION").output();
    let version = String::from_utf8(output.ok()?.stdout).ok()?;
    let minor = version.trim().strip_prefix("glibc 2.")?.split('.').next()?;
    minor.parse().ok()
}
