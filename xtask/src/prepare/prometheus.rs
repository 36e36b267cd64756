//! Unpacks Prometheus 3, promtool, VictoriaMetrics and vmalert from Debian's unstable suite, whose
//! builds also run on Debian 12. Prometheus 2 has other query results and no remote write 2.0.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{run, target};

const PROGRAMS: [&str; 4] = ["prometheus", "promtool", "victoria-metrics", "vmalert"];

/// Uses the mirror that apt has for Debian 12, with package lists of its own: the machine's stay as they are.
const SCRIPT: &str = r#"
set -e
mkdir -p apt/lists/partial apt/cache
apt-get update -qq
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Codename: bookworm' | head -n 1)
echo "deb $mirror sid main" > apt/sources.list
set -- -qq -o Dir::Etc::sourcelist="$PWD/apt/sources.list" -o Dir::Etc::sourceparts=- \
    -o Dir::State::lists="$PWD/apt/lists" -o Dir::Cache="$PWD/apt/cache"
apt-get "$@" update
apt-get "$@" download prometheus promtool victoria-metrics
for package in *.deb; do dpkg-deb -x "$package" .; done
rm -r apt *.deb
"#;

fn folder(root: &Path) -> PathBuf {
    target(root).join("foreign/prometheus")
}

pub(crate) fn is_installed(root: &Path) -> bool {
    let programs = folder(root).join("usr/bin");
    PROGRAMS.iter().all(|name| programs.join(name).exists())
}

pub(super) fn install(root: &Path) -> anyhow::Result<()> {
    if is_installed(root) {
        return Ok(());
    }
    let folder = folder(root);
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir_all(&folder)?;
    run(Command::new("sh").args(["-c", SCRIPT]).current_dir(folder))
}
