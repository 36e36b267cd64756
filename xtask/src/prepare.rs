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

use crate::process::output;
use unpacked::{
    ALERTMANAGER, COLLECTOR, GECKODRIVER, JAEGER, MACHINE, NGINX, OLD_GLIBC, POSTGRESQL,
    PROMETHEUS, SEAWEEDFS, TRAEFIK, Unpacked, VALKEY,
};

const FOR_THE_GATE: [Unpacked; 4] = [PROMETHEUS, ALERTMANAGER, POSTGRESQL, SEAWEEDFS];
const FOR_LONG_TESTS: [Unpacked; 8] = [
    NGINX,
    JAEGER,
    MACHINE,
    COLLECTOR,
    TRAEFIK,
    VALKEY,
    GECKODRIVER,
    OLD_GLIBC,
];
const NEXTEST: &str = "cargo-nextest@0.9.143";
const UV: &str = "uv==0.13.15";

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
        let failed = prepare(root, all)?;
        anyhow::ensure!(failed.is_empty(), "not installed: {}", failed.join(", "));
        Ok(())
    }
}

/// Installs what is absent or was pinned otherwise; with `all`, also for the long tests.
/// Returns the names of the prerequisites that it could not install.
pub(crate) fn prepare(root: &Path, all: bool) -> anyhow::Result<Vec<&'static str>> {
    let servers = FOR_THE_GATE
        .iter()
        .chain(FOR_LONG_TESTS.iter().filter(|_| all));
    let results = (servers.map(|server| (server.name, server.install(root))))
        .chain(all.then(|| ("kubernetes", kubernetes::install(root))))
        .chain([
            ("python3", python_libraries(root, all)),
            ("node", node_libraries(root, all)),
        ]);
    let mut failed = Vec::new();
    for (name, result) in results {
        if let Err(error) = result {
            crate::report(&format!("{name} is not installed: {error:#}"));
            failed.push(name);
        }
    }
    let nextest = Command::new(env!("CARGO"))
        .args(["nextest", "--version"])
        .output()?;
    if !nextest.status.success() {
        build_nextest(&target(root).join("foreign/nextest"))?;
    }
    // The installed files are copies or hard links.
    if downloads().exists() {
        fs::remove_dir_all(downloads())?;
    }
    Ok(failed)
}

/// The examples that long tests run, and the names of their folders below `foreign`.
const EXAMPLES: [(&str, &str); 2] = [("shop", "examples/shop"), ("desk", "examples/shop/desk")];

fn python_libraries(root: &Path, all: bool) -> anyhow::Result<()> {
    output(Command::new("python3").arg("--version"))?;
    python(root)?;
    let folder = target(root).join("foreign");
    let long = ["debezium", "clickhouse", "site"].iter().filter(|_| all);
    for name in ["old-sentry", "readers"].iter().chain(long) {
        let pins = root.join(format!("tests/foreign/requirements-{name}.txt"));
        environment(&pins, &folder.join(name))?;
    }
    for (name, example) in EXAMPLES.iter().filter(|_| all) {
        let pins = root.join(example).join("requirements.txt");
        environment(&pins, &folder.join(format!("{name}-python")))?;
    }
    Ok(())
}

fn node_libraries(root: &Path, all: bool) -> anyhow::Result<()> {
    let version = output(Command::new("node").arg("--version"))?;
    let major = version.split(['v', '.']).find_map(|part| part.parse().ok());
    anyhow::ensure!(major >= Some(26_u32), "{} is too old", version.trim());
    let folder = target(root).join("foreign");
    node(
        &root.join("tests/foreign/package.json"),
        &folder.join("node"),
    )?;
    let long = ["azurite", "bundlers", "express"].iter().filter(|_| all);
    for name in ["browser", "mcp", "sentry"].iter().chain(long) {
        let pins = root.join("tests/foreign").join(name).join("package.json");
        node(&pins, &folder.join(name))?;
    }
    for (name, example) in EXAMPLES.iter().filter(|_| all) {
        node(&root.join(example).join("package.json"), &folder.join(name))?;
    }
    worker(root, &folder.join("worker"))
}

/// The caches and logs of package managers, until all is installed.
fn downloads() -> PathBuf {
    target(&crate::root()).join("downloads")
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

/// The file with the extension `lock` beside `pins` has the versions of indirect dependencies.
fn environment(pins: &Path, folder: &Path) -> anyhow::Result<()> {
    let lock = pins.with_extension("lock");
    install(&[pins, &lock], folder, || {
        run(Command::new("python3").args(["-m", "venv"]).arg(folder))?;
        run(installer(folder.join("bin/python")).args(["-m", "pip", "install", "--quiet", UV]))?;
        run(installer(folder.join("bin/uv"))
            .args(["pip", "install", "--quiet", "--python"])
            .arg(folder.join("bin/python"))
            .arg("--requirements")
            .arg(pins)
            .arg("--constraints")
            .arg(&lock))
    })
}

/// A package manager whose caches and logs stay in the target folder.
fn installer(program: impl AsRef<OsStr>) -> Command {
    let (mut command, cache) = (Command::new(program), downloads());
    command
        .env("XDG_CACHE_HOME", &cache)
        .env("npm_config_cache", cache.join("npm"))
        .env("npm_config_update_notifier", "false");
    command
}

/// The same for micromamba, which writes to the home folder whatever its settings.
fn conda(program: impl AsRef<OsStr>) -> Command {
    let (mut command, home) = (Command::new(program), downloads());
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

/// Builds it once, without optimisation or debug information.
fn build_nextest(folder: &Path) -> anyhow::Result<()> {
    if fs::read_to_string(folder.join(MARK)).is_ok_and(|installed| installed == NEXTEST) {
        return Ok(());
    }
    let build = folder.join("build");
    run(crate::without_lints()
        .args([
            "install", "--quiet", "--debug", "--force", "--locked", NEXTEST,
        ])
        .arg("--root")
        .arg(folder)
        .arg("--target-dir")
        .arg(&build)
        .env("CARGO_PROFILE_DEV_DEBUG", "0"))?;
    fs::remove_dir_all(build)?;
    Ok(fs::write(folder.join(MARK), NEXTEST)?)
}

pub(crate) fn node(pins: &Path, folder: &Path) -> anyhow::Result<()> {
    let lock = pins.with_file_name("package-lock.json");
    install(&[pins, &lock], folder, || {
        fs::copy(pins, folder.join("package.json"))?;
        fs::copy(&lock, folder.join("package-lock.json"))?;
        run(installer("npm")
            .args(["ci", "--no-audit", "--no-fund", "--loglevel=error"])
            .current_dir(folder))
    })
}

/// Built copies of the TypeScript client, of the example Worker, and of that of release 0.1.3.
fn worker(root: &Path, folder: &Path) -> anyhow::Result<()> {
    const STEPS: &str = "cd clients/typescript; npm run prepack
        cd ../../examples/worker; npm ci --no-audit --no-fund; npm run client; npm run check
        cd ../../tests/foreign/released_worker; ln -s ../../../examples/worker/node_modules .
        node_modules/.bin/tsc
        node_modules/.bin/esbuild src/shop.ts src/tail.ts --bundle --format=esm --external:cloudflare:workers --outdir=dist";
    let mut files = Vec::new();
    let mut folders = vec![
        root.join("clients/typescript"),
        root.join("examples/worker"),
        root.join("tests/foreign/released_worker"),
    ];
    while let Some(next) = folders.pop() {
        for entry in fs::read_dir(next)? {
            let path = entry?.path();
            if !path.is_dir() {
                files.push(path);
            } else if ["src", "test"].iter().any(|name| path.ends_with(name)) {
                folders.push(path);
            }
        }
    }
    files.sort();
    install(
        &Vec::from_iter(files.iter().map(PathBuf::as_path)),
        folder,
        || {
            for file in &files {
                let copy = folder.join(file.strip_prefix(root)?);
                fs::create_dir_all(copy.with_file_name(""))?;
                fs::copy(file, copy)?;
            }
            run(installer("sh")
                .args(["-ec", STEPS])
                .env("npm_config_loglevel", "error")
                .current_dir(folder))
        },
    )
}

/// Records what was installed.
const MARK: &str = ".installed";

/// A copy of the pins beside what was installed says that it is whole.
fn install(
    pins: &[&Path],
    folder: &Path,
    run: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let files = pins.iter().map(fs::read).collect::<Result<Vec<_>, _>>()?;
    let (wanted, mark) = (files.concat(), folder.join(MARK));
    if fs::read(&mark).is_ok_and(|installed| installed == wanted) {
        return Ok(());
    }
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder)?;
    run().with_context(|| format!("foreign clients of {} are missing", pins[0].display()))?;
    Ok(fs::write(mark, wanted)?)
}

pub(crate) fn run(command: &mut Command) -> anyhow::Result<()> {
    crate::report(&format!("+ {command:?}"));
    let status = command.status().with_context(|| format!("{command:?}"))?;
    anyhow::ensure!(status.success(), "{command:?} failed");
    Ok(())
}
