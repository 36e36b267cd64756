//! `cargo xtask dist`: the files of a release, made without a network or a Docker daemon.

mod deb;
mod files;
mod image;
mod sbom;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::javascript::PACKAGE;
use crate::process::output;
use files::{Release, VERSION, copy, write};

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
    if binary.is_none() {
        crate::cargo(&["build", "--bin=watershed", "--release", "--frozen"])?;
    }
    fs::create_dir_all(&out)?;
    let work = tempfile::tempdir_in(&out)?;
    let name = format!("watershed-{VERSION}-{}-linux", std::env::consts::ARCH);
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
    strip(
        &release,
        &binary.unwrap_or_else(|| target.join("release/watershed")),
    )?;

    let names = [
        format!("{name}.tar.gz"),
        format!("watershed_{VERSION}_{}.deb", files::architecture()?),
        format!("{name}.oci.tar"),
        format!("{name}.cdx.json"),
        format!("watershed-client-{VERSION}.tgz"),
    ];
    let [archive, package, image, sbom, client] = names.each_ref().map(|name| out.join(name));
    image::build(&release, &image)?;
    if image_only {
        return Ok(());
    }
    stage(&release)?;
    output(
        release
            .tar(&release.work, 0)
            .arg(format!("-Igzip -n{level}"))
            .arg("-cf")
            .arg(archive)
            .arg(&name),
    )?;
    deb::build(&release, &package)?;
    write(&sbom, &sbom::describe(root)?)?;
    copy(&root.join(PACKAGE), &client)?;
    let checksums = output(Command::new("sha256sum").args(&names).current_dir(&out))?;
    crate::report(&format!("{}:\n{checksums}", out.display()));
    write(&out.join("SHA256SUMS"), &checksums)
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
