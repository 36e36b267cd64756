//! `cargo xtask dist`: the files of a release for this machine's system and architecture, made
//! without a Docker daemon.

mod deb;
mod files;
mod glibc;
mod image;
mod sbom;

use std::env::consts::{ARCH, OS};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::javascript::PACKAGE;
use crate::process::output;
use files::{IS_MAC, Release, VERSION, copy, write};
use glibc::Toolchain;

/// Starts a node, and has it ingest, archive and query.
pub(crate) const TRIAL: &str = "deploy/package/try.sh";
const BUILD: [&str; 3] = ["--bin=watershed", "--release", "--frozen"];
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "share/bash-completion/completions/watershed"),
    ("zsh", "share/zsh/vendor-completions/_watershed"),
    ("fish", "share/fish/vendor_completions.d/watershed.fish"),
];

pub(crate) fn run(root: &Path, mut arguments: impl Iterator<Item = String>) -> anyhow::Result<()> {
    let target = crate::prepare::target(root);
    let (mut binary, mut out, mut level) = (None, target.join("packages"), 9);
    let mut image_only = false;
    while let Some(flag) = arguments.next() {
        if flag == "--image-only" {
            image_only = true;
            continue;
        }
        match (flag.as_str(), arguments.next()) {
            ("--binary", Some(path)) => binary = Some(PathBuf::from(path)),
            ("--out", Some(path)) => out = std::path::absolute(path)?,
            ("--compression", Some(number)) => level = number.parse()?,
            _ => anyhow::bail!(
                "usage: cargo xtask dist [--binary FILE] [--out DIR] [--compression 1-9] [--image-only]"
            ),
        }
    }
    anyhow::ensure!(!(IS_MAC && image_only), "the image is built on Linux");
    let binary = match binary {
        Some(binary) => binary,
        // The image has the libraries of this machine.
        None if IS_MAC || image_only => {
            crate::prepare::run(
                crate::without_lints()
                    .arg("build")
                    .args(BUILD)
                    .current_dir(root),
            )?;
            target.join("release/watershed")
        }
        None => build_for_old_glibc(root)?,
    };
    fs::create_dir_all(&out)?;
    let work = tempfile::tempdir_in(&out)?;
    let name = format!("watershed-{VERSION}-{ARCH}-{OS}");
    let commit_time = output(
        Command::new("git")
            .args(["log", "-1", "--format=%ct"])
            .current_dir(root),
    );
    let release = Release {
        root: root.to_owned(),
        work: work.path().to_owned(),
        prefix: work.path().join(&name),
        time: commit_time.map_or_else(|_| "0".to_owned(), |time| time.trim().to_owned()),
        level,
    };
    strip(&release, &binary)?;

    let mut names = Vec::new();
    let mut file = |name: String| {
        let path = out.join(&name);
        names.push(name);
        path
    };
    if !IS_MAC {
        image::build(&release, &file(format!("{name}.oci.tar")))?;
    }
    if image_only {
        return Ok(());
    }
    stage(&release)?;
    output(
        release
            .tar(&release.work, 0)
            .arg(format!("-Igzip -n{level}"))
            .arg("-cf")
            .arg(file(format!("{name}.tar.gz")))
            .arg(&name),
    )?;
    if !IS_MAC {
        let package = format!("watershed_{VERSION}_{}.deb", files::architecture()?);
        deb::build(&release, &file(package))?;
    }
    write(&file(format!("{name}.cdx.json")), &sbom::describe(root)?)?;
    copy(
        &root.join(PACKAGE),
        &file(format!("watershed-client-{VERSION}.tgz")),
    )?;
    let mut hash = Command::new(if IS_MAC { "shasum" } else { "sha256sum" });
    let checksums = output(
        hash.args(IS_MAC.then_some("-a256"))
            .args(&names)
            .current_dir(&out),
    )?;
    crate::report(&format!("{}:\n{checksums}", out.display()));
    write(&out.join("SHA256SUMS"), &checksums)
}

/// Returns the program, after it has worked with that glibc.
fn build_for_old_glibc(root: &Path) -> anyhow::Result<PathBuf> {
    let toolchain = Toolchain::install(root)?;
    crate::prepare::run(toolchain.build().args(BUILD).current_dir(root))?;
    let folder = crate::prepare::target(root).join(Toolchain::target());
    let binary = folder.join("release/watershed");
    glibc::check(&binary)?;
    crate::prepare::run(Command::new(root.join(TRIAL)).args(toolchain.loading(&binary)?))?;
    Ok(binary)
}

fn strip(release: &Release, binary: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(release.prefix.join("bin"))?;
    output(
        Command::new("strip")
            .arg(binary)
            .arg("-o")
            .arg(release.binary()),
    )
    .map(drop)
}

/// Lays out the files beside the binary as they are installed below `/usr` or `/usr/local`.
fn stage(release: &Release) -> anyhow::Result<()> {
    let Release { root, prefix, .. } = release;
    for (shell, path) in COMPLETIONS {
        write(
            &prefix.join(path),
            &output(Command::new(release.binary()).args(["completions", shell]))?,
        )?;
    }
    let pages = prefix.join("share/man/man1");
    output(Command::new(release.binary()).arg("man").arg(&pages))?;
    output(Command::new("gzip").arg("-9nr").arg(&pages))?;
    for (from, to) in [
        (
            "deploy/package/watershed.service",
            "lib/systemd/system/watershed.service",
        ),
        (
            "deploy/package/sysusers.conf",
            "lib/sysusers.d/watershed.conf",
        ),
        (
            "deploy/package/watershed.toml",
            "share/doc/watershed/watershed.toml",
        ),
        (PACKAGE, "share/watershed/watershed-client.tgz"),
        ("README.md", "share/doc/watershed/README.md"),
        ("docs", "share/doc/watershed/docs"),
        ("LICENSE", "share/doc/watershed/copyright"),
    ] {
        copy(&root.join(from), &prefix.join(to))?;
    }
    Ok(())
}
