//! Installs the programs that tests need: pinned Python environments, an Iceberg REST catalog, Kubernetes and node modules, in
//! the target folder; and programs of Debian: a browser, PostgreSQL with wal2json, MariaDB, Java.

pub(crate) mod alertmanager;
pub(crate) mod jaeger;
pub(crate) mod kubernetes;
pub(crate) mod prometheus;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;

use crate::process::output;

/// Installs what is absent or was pinned otherwise; with `all`, also for the long suites.
pub(crate) fn prepare(root: &Path, all: bool) -> anyhow::Result<()> {
    let folder = target(root).join("foreign");
    // `test` finds and reports the programs that remain missing.
    if Path::new("/usr/bin/apt-get").exists()
        && output(Command::new("id").arg("-u"))? == "0\n"
        && let Err(error) = debian(all)
            .and_then(|()| prometheus::install(root))
            .and_then(|()| unpack(root, "nginx", &nginx_path(root)))
            .and_then(|()| alertmanager::install(root))
            .and_then(|()| jaeger::install(root))
            .and_then(|()| kubernetes::install(root))
    {
        crate::report(&format!("{error:#}"));
    }
    python(root)?;
    if all {
        environment(
            &root.join("tests/foreign/requirements-debezium.txt"),
            &folder.join("debezium"),
        )?;
        environment(
            &root.join("tests/foreign/requirements-clickhouse.txt"),
            &folder.join("clickhouse"),
        )?;
        let azurite = root.join("tests/foreign/azurite/package.json");
        node(&azurite, &folder.join("azurite"))?;
        let shop = root.join("examples/shop");
        environment(&shop.join("requirements.txt"), &folder.join("shop-python"))?;
        node(&shop.join("package.json"), &folder.join("shop"))?;
    }
    environment(
        &root.join("tests/foreign/requirements-readers.txt"),
        &folder.join("readers"),
    )?;
    node(
        &root.join("tests/foreign/package.json"),
        &folder.join("node"),
    )?;
    node(
        &root.join("tests/foreign/browser/package.json"),
        &folder.join("browser"),
    )?;
    node(
        &root.join("tests/foreign/mcp/package.json"),
        &folder.join("mcp"),
    )?;
    let nextest = Command::new(env!("CARGO"))
        .args(["nextest", "--version"])
        .output()?;
    if !nextest.status.success() {
        cargo_install(NEXTEST, &folder.join("nextest"))?;
    }
    cargo_install(RUSTBERG, &folder.join("rustberg"))
}

pub(crate) fn target(root: &Path) -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), PathBuf::from)
}

/// Clients in Python.
pub(crate) fn python(root: &Path) -> anyhow::Result<()> {
    environment(
        &root.join("tests/foreign/requirements.txt"),
        &target(root).join("foreign/python"),
    )
}

fn environment(pins: &Path, folder: &Path) -> anyhow::Result<()> {
    install(pins, folder, || {
        run(Command::new("python3").args(["-m", "venv"]).arg(folder))?;
        run(
            Command::new(folder.join("bin/python")).args(["-m", "pip", "install", "--quiet", "uv"])
        )?;
        let mut uv = Command::new(folder.join("bin/uv"));
        run(uv
            .args(["pip", "install", "--quiet", "--python"])
            .arg(folder.join("bin/python"))
            .arg("-r")
            .arg(pins))
    })
}

/// Unpacks a package of Debian for one program; installing it would start a service.
fn unpack(root: &Path, package: &str, program: &Path) -> anyhow::Result<()> {
    if program.exists() {
        return Ok(());
    }
    let folder = target(root).join("foreign").join(package);
    fs::create_dir_all(&folder)?;
    let script =
        "apt-get update -qq && apt-get download -qq \"$0\" && dpkg-deb -x *.deb . && rm *.deb";
    run(Command::new("sh")
        .args(["-c", script, package])
        .current_dir(folder))
}

pub(crate) fn nginx_path(root: &Path) -> PathBuf {
    target(root).join("foreign/nginx/usr/sbin/nginx")
}

/// The REST catalog of the tests. Its build takes 13 minutes of one core.
const RUSTBERG: &[&str] = &[
    "rustberg@0.3.0",
    "--no-default-features",
    "--features=cli,storage-s3",
];
const NEXTEST: &[&str] = &["cargo-nextest@0.9.143", "--locked"];

/// Builds a program once, without optimisation or debug information.
fn cargo_install(arguments: &[&str], folder: &Path) -> anyhow::Result<()> {
    if fs::read_to_string(folder.join(MARK)).is_ok_and(|installed| installed == arguments[0]) {
        return Ok(());
    }
    let build = folder.join("build");
    run(Command::new(env!("CARGO"))
        .args(["install", "--quiet", "--debug", "--force"])
        .args(arguments)
        .arg("--root")
        .arg(folder)
        .arg("--target-dir")
        .arg(&build)
        .env("CARGO_PROFILE_DEV_DEBUG", "0"))?;
    fs::remove_dir_all(build)?;
    Ok(fs::write(folder.join(MARK), arguments[0])?)
}

pub(crate) fn node(pins: &Path, folder: &Path) -> anyhow::Result<()> {
    install(pins, folder, || {
        fs::copy(pins, folder.join("package.json"))?;
        run(Command::new("npm")
            .args(["install", "--no-audit", "--no-fund", "--silent"])
            .current_dir(folder))
    })
}

/// A program from Debian's packages.
pub(crate) struct Program {
    /// The files that tests use.
    files: &'static [&'static str],
    pub(crate) packages: &'static [&'static str],
    /// Only the long suites need it.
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
        IPROUTE, CHROMIUM, POSTGRESQL, MARIADB, JAVA, JDBC, PACKAGING,
    ]
    .iter()
    .filter(|program| program.is_wanted(all))
    .flat_map(|program| program.packages.iter().copied())
    .collect();
    if packages.is_empty() {
        return Ok(());
    }
    run(Command::new("apt-get").args(["update", "-qq"]))?;
    let install = ["install", "-y", "-qq", "--no-install-recommends"];
    run(Command::new("apt-get").args(install).args(&packages))
        .with_context(|| format!("packages of Debian are missing: {packages:?}"))
}

/// Records what was installed.
const MARK: &str = ".installed";

/// A copy of the pins beside what was installed says that it is whole.
fn install(
    pins: &Path,
    folder: &Path,
    run: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let (wanted, mark) = (fs::read(pins)?, folder.join(MARK));
    if fs::read(&mark).is_ok_and(|installed| installed == wanted) {
        return Ok(());
    }
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder)?;
    run().with_context(|| format!("foreign clients of {} are missing", pins.display()))?;
    Ok(fs::write(mark, wanted)?)
}

pub(crate) fn run(command: &mut Command) -> anyhow::Result<()> {
    crate::report(&format!("+ {command:?}"));
    let status = command.status().with_context(|| format!("{command:?}"))?;
    anyhow::ensure!(status.success(), "{command:?} failed");
    Ok(())
}
