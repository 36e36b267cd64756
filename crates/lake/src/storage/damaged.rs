//! The files in which this node has found damage. The list outlasts a restart, so that the warning
//! stays and a repair knows where to look.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::Damage;

/// More are not listed; a repair or a scrub finds them again.
const FILES_MAX: usize = 1_024;

/// Clones share the list.
#[derive(Clone, Debug, Default)]
pub(crate) struct DamagedFiles {
    files: Arc<Mutex<BTreeMap<String, Noted>>>,
    saved_in: Option<Arc<PathBuf>>,
}

#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
struct Noted {
    reason: String,
    /// The version of the file in which a second look has confirmed the damage.
    confirmed: Option<String>,
}

impl DamagedFiles {
    /// A list that cannot be read is empty.
    pub(super) fn open(path: PathBuf, is_saved: bool) -> Self {
        let saved = std::fs::read(&path).unwrap_or_default();
        Self {
            files: Arc::new(Mutex::new(
                serde_json::from_slice(&saved).unwrap_or_default(),
            )),
            saved_in: is_saved.then(|| Arc::new(path)),
        }
    }

    pub(crate) fn note(&self, file: &str, reason: impl ToString) -> Damage {
        let damage = Damage::of_table(file, reason);
        let mut files = self.files.lock();
        if files.len() < FILES_MAX && !files.contains_key(file) {
            let (reason, confirmed) = (damage.reason.clone(), None);
            files.insert(file.to_owned(), Noted { reason, confirmed });
            self.save(&files);
        }
        damage
    }

    pub(crate) fn has(&self, file: &str) -> bool {
        self.files.lock().contains_key(file)
    }

    pub(crate) fn is_confirmed(&self, file: &str, version: &str) -> bool {
        let files = self.files.lock();
        files.get(file).and_then(|it| it.confirmed.as_deref()) == Some(version)
    }

    pub(crate) fn confirm(&self, file: &str, version: String) {
        if let Some(noted) = self.files.lock().get_mut(file) {
            noted.confirmed = Some(version);
        }
    }

    pub(crate) fn forget(&self, file: &str) {
        let mut files = self.files.lock();
        if files.remove(file).is_some() {
            self.save(&files);
        }
    }

    pub(crate) fn list(&self) -> Vec<Damage> {
        let files = self.files.lock();
        let damage = |(file, noted): (&String, &Noted)| Damage::of_table(file, &noted.reason);
        files.iter().map(damage).collect()
    }

    fn save(&self, files: &BTreeMap<String, Noted>) {
        let Some(path) = self.saved_in.as_deref() else {
            return;
        };
        let saved = match serde_json::to_vec(files) {
            _ if files.is_empty() => std::fs::remove_file(path),
            json => json
                .map_err(std::io::Error::other)
                .and_then(|json| std::fs::write(path, json)),
        };
        if let Err(error) = saved {
            tracing::debug!(path = %path.display(), %error, "cannot save the list of damaged files");
        }
    }
}
