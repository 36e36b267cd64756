//! Unpacks Debian's Alertmanager. That build does not start without its templates in `/usr/share`.

use std::fs;
use std::path::{Path, PathBuf};

use super::{target, unpack};

const PACKAGE: &str = "prometheus-alertmanager";
const TEMPLATES: [&str; 2] = ["default.tmpl", "email.tmpl"];
const SHARED: &str = "usr/share/prometheus/alertmanager";

fn folder(root: &Path) -> PathBuf {
    target(root).join("foreign").join(PACKAGE)
}

fn program(root: &Path) -> PathBuf {
    folder(root).join("usr/bin").join(PACKAGE)
}

pub(crate) fn is_installed(root: &Path) -> bool {
    let shared = Path::new("/").join(SHARED);
    program(root).exists() && TEMPLATES.iter().all(|name| shared.join(name).exists())
}

/// The target folder may outlive the machine's other files, so each part is checked separately.
pub(super) fn install(root: &Path) -> anyhow::Result<()> {
    unpack(root, PACKAGE, &program(root))?;
    let shared = Path::new("/").join(SHARED);
    fs::create_dir_all(&shared)?;
    for name in TEMPLATES {
        if !shared.join(name).exists() {
            fs::copy(folder(root).join(SHARED).join(name), shared.join(name))?;
        }
    }
    Ok(())
}
