//! Chooses the map of a script, and explains why none fits.

use std::borrow::Cow;

use crate::index::Key;
use crate::paths::{has_hash, name, parts, without_query};
use crate::{Entry, Index, Script};

/// A reason why a map with the name of a script is not that script's.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mismatch {
    Service,
    Release,
    DebugId,
    Folder,
    /// Nothing but a name such as `index.js` ties the map to the event's service.
    Unscoped,
}

struct Search<'a> {
    script: Script<'a>,
    /// The [`parts`] of its path.
    parts: Vec<Cow<'a, str>>,
    has_hash: bool,
}

/// More than the path of a map can have.
const PARTS_MAX: usize = 1_024;

impl<'a> Search<'a> {
    fn of(script: Script<'a>) -> Self {
        let parts = Vec::from_iter(parts(without_query(script.path)).take(PARTS_MAX));
        Self {
            script,
            has_hash: has_hash(&parts[0]),
            parts,
        }
    }

    /// Whether each part is the same, from the end and as far as the shorter path goes.
    fn compare(&self, entry: &Entry) -> impl Iterator<Item = bool> {
        let pairs = parts(&entry.script).zip(&self.parts);
        pairs.map(|(own, wanted)| own == *wanted)
    }

    fn mismatches(&self, entry: &Entry) -> impl Iterator<Item = Mismatch> {
        use Mismatch::{DebugId, Folder, Release, Service, Unscoped};
        let script = self.script;
        let applies = move |mismatch: &Mismatch| match mismatch {
            Service => !["", script.service].contains(&entry.service.as_str()),
            Release => !["", script.release, script.tag].contains(&entry.release.as_str()),
            DebugId => script.debug_id.is_some() && !entry.debug_id.is_empty(),
            Folder => !self.has_hash && self.compare(entry).any(|is_same| !is_same),
            Unscoped => !script.service.is_empty() && entry.is_unscoped(),
        };
        [Service, Release, DebugId, Folder, Unscoped]
            .into_iter()
            .filter(applies)
    }

    fn rank(&self, entry: &Entry) -> impl Ord + use<> {
        let common = self.compare(entry).take_while(|is_same| *is_same).count();
        (
            !entry.service.is_empty(),
            !entry.release.is_empty(),
            entry.release == self.script.release,
            !entry.project.is_empty() && entry.project == self.script.service,
            common,
            common == parts(&entry.script).count(),
        )
    }

    /// The most specific and newest map, and that of another script if it fits as well.
    fn best<'i>(&self, index: &'i Index) -> Option<(&'i Entry, Option<&'i Entry>)> {
        let fits = |entry: &&Entry| self.mismatches(entry).next().is_none();
        let fitting = || index.under(Key::Name, &self.parts[0]).filter(fits);
        let best = fitting().max_by_key(|entry| self.rank(entry))?;
        let is_rival = |other: &&Entry| {
            let projects = [other.project.as_str(), &best.project];
            let is_foreign = projects[0] != projects[1] && !projects.contains(&"");
            !self.has_hash
                && other.file != best.file
                && (is_foreign || parts(&other.script).ne(parts(&best.script)))
                && self.rank(other) == self.rank(best)
        };
        Some((best, fitting().find(is_rival)))
    }

    fn describe(&self, mismatch: Mismatch, entry: &Entry) -> String {
        let differs = |field: &str, own: &str, sent: &str| match sent {
            "" => format!("has the {field} \"{own}\", but the event has none"),
            _ => format!("has the {field} \"{own}\", but the event has \"{sent:.200}\""),
        };
        let script = self.script;
        match mismatch {
            Mismatch::Service => differs("service", &entry.service, script.service),
            Mismatch::Release if script.tag.is_empty() => {
                differs("release", &entry.release, script.release)
            }
            Mismatch::Release => differs("release", &entry.release, script.tag),
            Mismatch::DebugId => differs(
                "debug id",
                &entry.debug_id,
                script.debug_id.unwrap_or_default(),
            ),
            Mismatch::Folder => "is in another folder: upload the folder that is served".to_owned(),
            Mismatch::Unscoped => {
                "has no service, no release and no hash in its name, so it may be another service's"
                    .to_owned()
            }
        }
    }
}

impl Entry {
    /// Whether its release or its name ties it to one build.
    #[must_use]
    pub fn is_of_one_build(&self) -> bool {
        !self.release.is_empty() || has_hash(&name(&self.script))
    }

    /// Whether the events of a service get it only by its debug id.
    #[must_use]
    pub fn is_unscoped(&self) -> bool {
        self.service.is_empty() && !self.is_of_one_build()
    }
}

impl Index {
    /// The map with the script's debug id. Otherwise the most specific and newest of its service,
    /// release and path, unless that has another debug id.
    #[must_use]
    pub fn find(&self, script: Script<'_>) -> Option<&Entry> {
        let id = script.debug_id.map(str::to_ascii_lowercase);
        let by_id = id.and_then(|id| self.under(Key::DebugId, &id).next_back());
        by_id.or_else(|| {
            let (best, rival) = Search::of(script).best(self)?;
            rival.is_none().then_some(best)
        })
    }

    /// Names the closest map for a script that has none, and the difference.
    #[must_use]
    pub fn near_miss(&self, script: Script<'_>, is_minified: bool) -> Option<String> {
        let search = Search::of(script);
        if let Some((best, rival)) = search.best(self) {
            return Some(format!(
                "the maps of {} and {} both fit: upload each with its own service, or with a debug id",
                rival?.script, best.script
            ));
        }
        let distance = |entry: &&Entry| {
            let is_foreign = search.mismatches(entry).next() == Some(Mismatch::Service);
            (search.mismatches(entry).count(), is_foreign)
        };
        let closest = self
            .under(Key::Name, &search.parts[0])
            .rev()
            .min_by_key(distance);
        // A readable script often shares no more than its name with another service's.
        if let Some(entry) = closest.filter(|entry| is_minified || distance(entry).0 == 1) {
            let reasons = search
                .mismatches(entry)
                .map(|mismatch| search.describe(mismatch, entry));
            let reasons = Vec::from_iter(reasons).join("; it ");
            return Some(format!("the map of {} {reasons}", entry.script));
        }
        let releases = [script.release, script.tag]
            .into_iter()
            .filter(|_| is_minified);
        let other = releases
            .flat_map(|release| self.under(Key::Release, release))
            .find(|entry| ["", script.service].contains(&entry.service.as_str()))?;
        Some(format!(
            "the release \"{}\" has only maps of other scripts, such as {}: upload the deployed build with its scripts",
            other.release, other.script
        ))
    }
}
