//! The programs of the Kubernetes in `tests/kubernetes`, and its demands on the machine.

use std::path::{Path, PathBuf};
use std::process::Command;

/// Holds the pinned versions.
const SCRIPT: &str = "tests/kubernetes/cluster/install.sh";
/// The cluster's scripts mount each of these on its own.
const HIERARCHIES: [&str; 9] = [
    "cpu", "cpuacct", "cpuset", "memory", "devices", "freezer", "blkio", "pids", "systemd",
];

/// Only where it can run, because it takes 1.6 GB.
pub(super) fn install(root: &Path) -> anyhow::Result<()> {
    let is_root = crate::process::output(Command::new("id").arg("-u"))? == "0\n";
    if !is_root || lack_of_cgroups().is_some() {
        return Ok(());
    }
    let (script, folder) = (root.join(SCRIPT), folder(root));
    super::install(&[&script], &folder, || {
        anyhow::ensure!(
            Command::new("micromamba").arg("--version").output().is_ok(),
            "Kubernetes comes from conda-forge: put micromamba on the PATH"
        );
        super::run(super::conda(&script).arg(&folder))
    })
}

/// Names what is missing, apart from root.
pub(crate) fn lack(root: &Path) -> Option<String> {
    lack_of_cgroups().or_else(|| {
        let is_installed = folder(root).join(super::MARK).exists();
        (!is_installed)
            .then(|| "its programs are installed with micromamba, apt and root".to_owned())
    })
}

fn lack_of_cgroups() -> Option<String> {
    let mut folders = HIERARCHIES
        .iter()
        .map(|name| Path::new("/sys/fs/cgroup").join(name));
    let absent = folders.find(|folder| folder.is_symlink() || !folder.join("tasks").exists())?;
    Some(format!(
        "it needs cgroup v1 with a hierarchy for each controller, and {} is none",
        absent.display()
    ))
}

fn folder(root: &Path) -> PathBuf {
    super::target(root).join("foreign/kubernetes")
}
