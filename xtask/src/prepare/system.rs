//! `cargo xtask prepare --system`, the only task that changes the machine. It needs root on Debian 12.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::Context as _;

use super::run;
use super::unpacked::ALERTMANAGER;
use crate::process::output;

/// Debian's Alertmanager does not start without these below `/`.
const TEMPLATES: [&str; 2] = [
    "usr/share/prometheus/alertmanager/default.tmpl",
    "usr/share/prometheus/alertmanager/email.tmpl",
];

/// With `all`, also for the long tests.
pub(super) fn install(root: &Path, all: bool) -> anyhow::Result<()> {
    debian(all)?;
    if all && !has_mac_target() {
        output(Command::new("rustup").args(["target", "add", MAC_TARGET]))?;
    }
    ALERTMANAGER.install(root)?;
    for name in TEMPLATES {
        let installed = Path::new("/").join(name);
        if !installed.exists() {
            installed.parent().map(fs::create_dir_all).transpose()?;
            fs::copy(ALERTMANAGER.folder(root).join(name), installed)?;
        }
    }
    Ok(())
}

pub(crate) const MAC_TARGET: &str = "aarch64-apple-darwin";

/// Whether the toolchain has the standard library for macOS.
pub(crate) fn has_mac_target() -> bool {
    output(Command::new("rustc").args(["--print=target-libdir", "--target", MAC_TARGET]))
        .is_ok_and(|folder| Path::new(folder.trim()).exists())
}

pub(crate) fn has_templates() -> bool {
    TEMPLATES
        .iter()
        .all(|name| Path::new("/").join(name).exists())
}

/// A program from Debian's packages.
pub(crate) struct Program {
    /// The files that tests use.
    files: &'static [&'static str],
    pub(crate) packages: &'static [&'static str],
    /// Only the long tests need it.
    is_long: bool,
}

impl Program {
    /// Whether the selected tests need it and it is absent.
    pub(crate) fn is_wanted(&self, all: bool) -> bool {
        (all || !self.is_long) && !self.files.iter().all(|file| Path::new(file).exists())
    }
}

pub(crate) const IPROUTE: Program = Program {
    files: &["/usr/bin/ip", "/usr/bin/pgrep", "/usr/bin/openssl"],
    packages: &["iproute2", "procps", "openssl"],
    is_long: false,
};
/// Playwright's own browser would have to be downloaded.
pub(crate) const CHROMIUM: Program = Program {
    files: &["/usr/bin/chromium"],
    packages: &["chromium", "fonts-dejavu-core"],
    is_long: false,
};
pub(crate) const ENGINES: Program = Program {
    files: &[
        "/usr/bin/firefox-esr",
        "/usr/bin/WebKitWebDriver",
        "/usr/bin/Xvfb",
    ],
    packages: &["firefox-esr", "webkit2gtk-driver", "xvfb"],
    is_long: true,
};
pub(crate) const POSTGRESQL: Program = Program {
    files: &[
        "/usr/lib/postgresql/15/bin/postgres",
        "/usr/lib/postgresql/15/lib/wal2json.so",
    ],
    packages: &["postgresql-15", "postgresql-15-wal2json"],
    is_long: false,
};
/// The packages without `core` would start a service.
pub(crate) const MARIADB: Program = Program {
    files: &["/usr/sbin/mariadbd", "/usr/bin/mariadb"],
    packages: &["mariadb-server-core", "mariadb-client-core"],
    is_long: true,
};
pub(crate) const JAVA: Program = Program {
    files: &["/usr/bin/java"],
    packages: &["openjdk-17-jre-headless"],
    is_long: true,
};
/// The compiler runs a program from its source file.
pub(crate) const JDBC: Program = Program {
    files: &["/usr/bin/javac", "/usr/share/java/postgresql.jar"],
    packages: &["openjdk-17-jdk-headless", "libpostgresql-jdbc-java"],
    is_long: true,
};
pub(crate) const PACKAGING: Program = Program {
    files: &[
        "/usr/bin/umoci",
        "/usr/bin/systemd-sysusers",
        "/usr/bin/zstd",
    ],
    packages: &["umoci", "systemd", "zstd"],
    is_long: true,
};

fn debian(all: bool) -> anyhow::Result<()> {
    let packages: Vec<&str> = [
        IPROUTE, CHROMIUM, ENGINES, POSTGRESQL, MARIADB, JAVA, JDBC, PACKAGING,
    ]
    .iter()
    .filter(|program| program.is_wanted(all))
    .flat_map(|program| program.packages.iter().copied())
    .collect();
    if packages.is_empty() {
        return Ok(());
    }
    run(Command::new("apt-get").args(["update", "-qq"]))?;
    let install = [
        "install",
        "-y",
        "-qq",
        "--no-install-recommends",
        "--no-upgrade",
    ];
    run(Command::new("apt-get").args(install).args(&packages))
        .with_context(|| format!("packages of Debian are missing: {packages:?}"))
}
