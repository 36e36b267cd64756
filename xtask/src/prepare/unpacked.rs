//! Servers that are unpacked from the packages of Debian and conda-forge into the target folder.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;

use super::{conda, run, target};

/// A folder below `foreign`.
pub(crate) struct Unpacked {
    pub(crate) name: &'static str,
    source: Source,
    /// The file that is unpacked last.
    program: &'static str,
}

enum Source {
    /// A suite and its packages.
    Debian(&'static str, &'static [&'static str]),
    /// Packages with spaces between them, and whether they need their dependencies.
    CondaForge(&'static str, bool),
    /// A script that builds it from Debian's sources.
    Built(&'static str),
}

pub(crate) const NGINX: Unpacked = Unpacked {
    name: "nginx",
    source: Source::Debian("bookworm", &["nginx"]),
    program: "usr/sbin/nginx",
};
pub(crate) const ALERTMANAGER: Unpacked = Unpacked {
    name: "prometheus-alertmanager",
    source: Source::Debian("bookworm", &["prometheus-alertmanager"]),
    program: "usr/bin/prometheus-alertmanager",
};
/// These builds also run on Debian 12, whose Prometheus 2 has other query results and no remote write 2.0.
/// The suite keeps only its newest version, so only the major version can be pinned.
pub(crate) const PROMETHEUS: Unpacked = Unpacked {
    name: "prometheus",
    source: Source::Debian(
        "sid",
        &["prometheus=3.*", "promtool=3.*", "victoria-metrics=1.*"],
    ),
    program: "usr/bin/vmalert",
};
/// The programs that `docs/send/machine.md` installs, and the libraries that a small system lacks.
pub(crate) const MACHINE: Unpacked = Unpacked {
    name: "machine",
    source: Source::Debian(
        "bookworm",
        &[
            "prometheus",
            "prometheus-node-exporter",
            "syslog-ng-core",
            "syslog-ng-mod-http",
            "libivykis0",
            "libnet1",
            "libpcre3",
            "libwrap0",
        ],
    ),
    program: "usr/sbin/syslog-ng",
};
pub(crate) const COLLECTOR: Unpacked = Unpacked {
    name: "collector",
    source: Source::Built("tests/foreign/collector/build.sh"),
    program: "otelcol",
};
/// For the build of Jaeger UI that it serves.
pub(crate) const JAEGER: Unpacked = Unpacked {
    name: "jaeger",
    source: Source::CondaForge("jaeger-query=1.31.0", false),
    program: "bin/jaeger-query",
};
/// The proxy of the drills.
pub(crate) const TRAEFIK: Unpacked = Unpacked {
    name: "traefik",
    source: Source::CondaForge("traefik=3.7.1", false),
    program: "bin/traefik",
};
/// Debian has no driver for its Firefox.
pub(crate) const GECKODRIVER: Unpacked = Unpacked {
    name: "geckodriver",
    source: Source::CondaForge("geckodriver=0.37.1", false),
    program: "bin/geckodriver",
};
/// The queue of the shop's support desk.
pub(crate) const VALKEY: Unpacked = Unpacked {
    name: "valkey",
    source: Source::CondaForge("valkey-server=9.1.0", false),
    program: "bin/valkey-server",
};
/// Change capture is also tested against the newest release.
pub(crate) const POSTGRESQL: Unpacked = Unpacked {
    name: "postgresql",
    source: Source::CondaForge("postgresql=18", true),
    program: "bin/postgres",
};
pub(crate) const CARGO_DENY: Unpacked = Unpacked {
    name: "cargo-deny",
    source: Source::CondaForge("cargo-deny=0.19.0", false),
    program: "bin/cargo-deny",
};
pub(crate) const ACTIONLINT: Unpacked = Unpacked {
    name: "actionlint",
    source: Source::CondaForge("actionlint=1.7.12", false),
    program: "bin/actionlint",
};
pub(crate) const SHELLCHECK: Unpacked = Unpacked {
    name: "shellcheck",
    source: Source::CondaForge("shellcheck=0.11.0", true),
    program: "bin/shellcheck",
};
/// A C compiler with the oldest glibc that packages support.
pub(crate) const OLD_GLIBC: Unpacked = Unpacked {
    name: "old-glibc",
    source: Source::CondaForge(
        if cfg!(target_arch = "aarch64") {
            "gcc_impl_linux-aarch64=14.3 sysroot_linux-aarch64=2.28"
        } else {
            "gcc_impl_linux-64=14.3 sysroot_linux-64=2.28"
        },
        true,
    ),
    program: if cfg!(target_arch = "aarch64") {
        "bin/aarch64-conda-linux-gnu-gcc"
    } else {
        "bin/x86_64-conda-linux-gnu-gcc"
    },
};
pub(crate) const SEAWEEDFS: Unpacked = Unpacked {
    name: "seaweedfs",
    source: Source::CondaForge("seaweedfs=4.18", false),
    program: "bin/weed",
};

impl Unpacked {
    pub(super) fn folder(&self, root: &Path) -> PathBuf {
        target(root).join("foreign").join(self.name)
    }

    /// The way to get it, if it is absent.
    pub(crate) fn lack(&self, root: &Path) -> Option<String> {
        let source = match self.source {
            Source::Debian(..) | Source::Built(_) => {
                "Debian, which needs apt with the sources of Debian 12"
            }
            Source::CondaForge(..) => "conda-forge, which needs micromamba on the PATH",
        };
        let is_installed = self.folder(root).join(self.program).exists();
        (!is_installed).then(|| format!("`cargo xtask prepare` gets it from {source}"))
    }

    /// Installs it, and returns the path of its program.
    pub(crate) fn program(&self, root: &Path) -> anyhow::Result<PathBuf> {
        self.install(root)
            .with_context(|| format!("{} is missing", self.name))?;
        Ok(std::path::absolute(self.folder(root).join(self.program))?)
    }

    pub(super) fn install(&self, root: &Path) -> anyhow::Result<()> {
        if self.lack(root).is_none() {
            return Ok(());
        }
        let folder = self.folder(root);
        if folder.exists() {
            fs::remove_dir_all(&folder)?;
        }
        match self.source {
            Source::Debian(suite, packages) => {
                run(Command::new(root.join("tests/foreign/debian.sh"))
                    .arg(folder)
                    .arg(suite)
                    .args(packages))
            }
            Source::Built(script) => {
                run(Command::new(root.join(script)).arg(std::path::absolute(folder)?))
            }
            Source::CondaForge(packages, has_dependencies) => run(conda("micromamba")
                .args(["create", "--quiet", "--yes"])
                .args(packages.split(' '))
                .args((!has_dependencies).then_some("--no-deps"))
                .args(["--override-channels", "--channel=conda-forge", "--prefix"])
                .arg(folder)),
        }
    }
}
