//! The Debian package. It creates the service's user and restarts nothing:
//! the operator decides when each node of a cluster restarts.

use std::path::Path;
use std::process::Command;

use super::files::{self, Release, VERSION, copy, write};
use crate::process::output;

const SETTINGS: &str = "etc/watershed/watershed.toml";

pub(super) fn build(release: &Release, file: &Path) -> anyhow::Result<()> {
    let tree = release.work.join("deb");
    copy(&release.prefix, &tree.join("usr"))?;
    copy(
        &release.root.join("deploy/package/watershed.toml"),
        &tree.join(SETTINGS),
    )?;
    let control = format!(
        "Package: watershed
Version: {VERSION}
Architecture: {}
Maintainer: Watershed maintainers
Installed-Size: {}
Depends: libc6 (>= 2.{}), libgcc-s1
Recommends: ca-certificates
Section: database
Priority: optional
Description: store for traces, metrics, logs and product events
 Events are rows of one table that can be queried with SQL, followed live,
 and read as Apache Iceberg.
",
        files::architecture()?,
        output(
            Command::new("du")
                .args(["-sk", "--apparent-size"])
                .arg(&tree)
        )?
        .split('\t')
        .next()
        .unwrap_or("0"),
        super::glibc::minor(&release.binary())?,
    );
    write(&tree.join("DEBIAN/control"), &control)?;
    write(&tree.join("DEBIAN/conffiles"), &format!("/{SETTINGS}\n"))?;
    let script = tree.join("DEBIAN/postinst");
    copy(&release.root.join("deploy/package/postinst"), &script)?;
    output(Command::new("chmod").arg("+x").arg(script))?;
    output(Command::new("chmod").args(["-R", files::MODE]).arg(&tree))?;
    let mut dpkg = Command::new("dpkg-deb");
    dpkg.args([
        "--root-owner-group",
        "-Zgzip",
        &format!("-z{}", release.level),
        "--build",
    ]);
    output(
        dpkg.arg(&tree)
            .arg(file)
            .env("SOURCE_DATE_EPOCH", &release.time),
    )
    .map(drop)
}
