//! Installs the programs that tests need into the target folder: Python environments, node modules,
//! servers and Kubernetes. Only [`system`] changes anything else.

pub(crate) mod kubernetes;
pub(crate) mod system;
pub(crate) mod unpacked;

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;

use unpacked::{ALERTMANAGER, JAEGER, NGINX, PROMETHEUS, SEAWEEDFS};

/// Runs `cargo xtask prepare`.
pub(crate) fn task(root: &Path, flags: impl Iterator<Item = String>) -> anyhow::Result<()> {
    let (mut all, mut is_system) = (false, false);
    for flag in flags {
        match flag.as_str() {
            "--all" => all = true,
            "--system" => is_system = true,
            _ => anyhow::bail!("usage: cargo xtask prepare [--all] [--system]"),
        }
    }
    if is_system {
        system::install(root, all)
    } else {
        prepare(root, all)
    }
}

/// Installs what is absent or was pinned otherwise; with `all`, also for the long suites.
pub(crate) fn prepare(root: &Path, all: bool) -> anyhow::Result<()> {
    let folder = target(root).join("foreign");
    // `test` finds and reports the programs that remain missing.
    let long = [NGINX, JAEGER, SEAWEEDFS].into_iter().filter(|_| all);
    let servers = [PROMETHEUS, ALERTMANAGER].into_iter().chain(long);
    let results = servers.map(|server| server.install(root));
    for error in results
        .chain([kubernetes::install(root)])
        .filter_map(Result::err)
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
        run(installer(folder.join("bin/python")).args(["-m", "pip", "install", "--quiet", "uv"]))?;
        let mut uv = installer(folder.join("bin/uv"));
        run(uv
            .args(["pip", "install", "--quiet", "--python"])
            .arg(folder.join("bin/python"))
            .arg("-r")
            .arg(pins))
    })
}

/// A package manager whose caches and logs stay in the target folder.
fn installer(program: impl AsRef<OsStr>) -> Command {
    let (mut command, cache) = (
        Command::new(program),
        target(&crate::root()).join("downloads"),
    );
    command
        .env("XDG_CACHE_HOME", &cache)
        .env("npm_config_cache", cache.join("npm"))
        .env("npm_config_update_notifier", "false");
    command
}

/// The same for micromamba, which writes to the home folder whatever its settings.
fn conda(program: impl AsRef<OsStr>) -> Command {
    let (mut command, home) = (
        Command::new(program),
        target(&crate::root()).join("downloads"),
    );
    let settings = std::env::home_dir().map(|own| own.join(".condarc"));
    command
        .envs(
            settings
                .filter(|file| file.exists())
                .map(|file| ("CONDARC", file)),
        )
        .envs(["HOME", "XDG_CACHE_HOME"].map(|name| (name, &home)))
        .env("MAMBA_ROOT_PREFIX", home.join("mamba"));
    command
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
        run(installer("npm")
            .args(["install", "--no-audit", "--no-fund", "--silent"])
            .current_dir(folder))
    })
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
