//! Finds the maps of a build, and the script of each.
//!
//! **Invariant:** a comment in a script only chooses among the maps in the paths that the user has named.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use watershed_sourcemaps::{MAP_BYTES_MAX, decoded, without_query};

/// Other comments, such as a debug id or a licence, can follow the one that names the map.
const LAST_LINES: usize = 8;
const SCRIPTS: [&str; 3] = [".js", ".mjs", ".cjs"];
const OTHER_MAPS: [&str; 4] = [".css.map", ".d.ts.map", ".d.mts.map", ".d.cts.map"];

const INLINE: &str =
    "scripts with an inline map, which is not uploaded; make the bundler write it to a file";
const ABSENT: &str = "scripts whose sourceMappingURL names no map in these paths";
const ORPHAN: &str = "maps without a script, which apply only to a script of the same name";
const STALE: &str = "maps that are left out, because their script names another";
const TWIN: &str =
    "scripts with the same name in several paths; upload each path with its own --service";

/// A map on disk.
pub(super) struct Found {
    pub(super) path: PathBuf,
    pub(super) script: String,
    pub(super) bytes: u64,
}

/// Files by their absolute paths, each with its name below the path that the user has given.
#[derive(Default)]
struct Build {
    maps: BTreeMap<PathBuf, String>,
    scripts: BTreeMap<PathBuf, String>,
}

/// Returns the maps, and warnings.
pub(super) fn find(paths: &[PathBuf]) -> anyhow::Result<(Vec<Found>, Vec<String>)> {
    let build = Build::of(paths)?;
    let mut warnings = BTreeMap::<&str, (usize, String)>::new();
    let mut warn = |text, name: &str| warnings.entry(text).or_insert((0, name.to_owned())).0 += 1;
    // The name and the map of each script.
    let mut pairs = BTreeMap::new();
    let has_only_folders = paths.iter().all(|path| path.is_dir());
    for (script, name) in &build.scripts {
        let url = map_url(script).with_context(|| script.display().to_string())?;
        match (build.map_of(script, url.as_deref()), url) {
            (Some(map), _) => pairs.extend([(script.clone(), (name.as_str(), map))]),
            (None, Some(url)) if has_only_folders => {
                warn(
                    if url.starts_with("data:") {
                        INLINE
                    } else {
                        ABSENT
                    },
                    name,
                );
            }
            _ => {}
        }
    }
    let used = BTreeSet::from_iter(pairs.values().map(|(_, map)| *map));
    for (map, name) in build.maps.iter().filter(|(map, _)| !used.contains(map)) {
        let script = map.with_extension("");
        if pairs.contains_key(&script) {
            warn(STALE, name);
            continue;
        }
        if !script.exists() {
            warn(ORPHAN, name);
        }
        pairs.insert(script, (name.trim_end_matches(".map"), map));
    }
    let (mut counts, mut found) = (BTreeMap::<&str, usize>::new(), Vec::new());
    for (name, _) in pairs.values() {
        *counts.entry(name).or_default() += 1;
    }
    for (script, (name, map)) in &pairs {
        let shown = || map.display().to_string();
        let bytes = fs::metadata(map).with_context(shown)?.len();
        anyhow::ensure!(
            bytes <= MAP_BYTES_MAX as u64,
            "{}: has {bytes} bytes, limit {MAP_BYTES_MAX}",
            shown()
        );
        // Under one name, the last map would replace the others and apply to their scripts.
        let script = if counts[name] > 1 {
            warn(TWIN, name);
            let here = std::env::current_dir()?;
            script
                .strip_prefix(here)
                .unwrap_or(script)
                .display()
                .to_string()
        } else {
            (*name).to_owned()
        };
        found.push(Found {
            path: (*map).clone(),
            script,
            bytes,
        });
    }
    let line = |(text, (count, first))| format!("{text} ({count}, such as {first})");
    Ok((found, warnings.into_iter().map(line).collect()))
}

impl Build {
    fn of(paths: &[PathBuf]) -> anyhow::Result<Self> {
        let (mut build, mut beside) = (Self::default(), BTreeSet::new());
        for path in paths {
            let shown = || path.display().to_string();
            if fs::metadata(path).with_context(shown)?.is_dir() {
                let root = path.canonicalize().with_context(shown)?;
                build.add_folder(&root, &root)?;
                continue;
            }
            let root = path
                .with_file_name(".")
                .canonicalize()
                .with_context(shown)?;
            build.add_file(&root, root.join(path.file_name().unwrap_or_default()));
            beside.insert(root);
        }
        for root in beside {
            for entry in fs::read_dir(&root).into_iter().flatten().flatten() {
                if entry.path().extension().is_some_and(|end| end != "map") {
                    build.add_file(&root, entry.path());
                }
            }
        }
        Ok(build)
    }

    fn add_folder(&mut self, root: &Path, folder: &Path) -> anyhow::Result<()> {
        let shown = || folder.display().to_string();
        for entry in fs::read_dir(folder).with_context(shown)? {
            let entry = entry.with_context(shown)?;
            let kind = entry.file_type()?;
            if kind.is_file() {
                self.add_file(root, entry.path());
            } else if kind.is_dir() && entry.file_name() != "node_modules" {
                self.add_folder(root, &entry.path())?;
            }
        }
        Ok(())
    }

    fn add_file(&mut self, root: &Path, path: PathBuf) {
        let name = path
            .strip_prefix(root)
            .unwrap_or(&path)
            .display()
            .to_string();
        let ends_with = |ends: &[&str]| ends.iter().any(|end| name.ends_with(end));
        if ends_with(&SCRIPTS) && path.is_file() {
            self.scripts.entry(path).or_insert(name);
        } else if ends_with(&[".map"]) && !ends_with(&OTHER_MAPS) {
            self.maps.entry(path).or_insert(name);
        }
    }

    /// The map that the script names, or else the one with its own name.
    fn map_of(&self, script: &Path, url: Option<&str>) -> Option<&PathBuf> {
        let known = |path: PathBuf| Some(self.maps.get_key_value(&path)?.0);
        let url = decoded(without_query(url.unwrap_or_default()));
        let relative = script.with_file_name(&*url).canonicalize().ok();
        let mut own = script.as_os_str().to_owned();
        own.push(".map");
        let served = || {
            let is_absolute = url.starts_with('/') || url.contains("://");
            let maps = self.maps.iter().take_while(|_| is_absolute);
            let fitting = maps.filter(|(_, name)| Path::new(&*url).ends_with(name));
            Some(fitting.max_by_key(|(_, name)| name.len())?.0)
        };
        relative
            .and_then(known)
            .or_else(|| known(own.into()))
            .or_else(served)
    }
}

/// The `sourceMappingURL` at the end of a script.
fn map_url(script: &Path) -> io::Result<Option<String>> {
    let (mut file, mut end) = (File::open(script)?, Vec::new());
    let start = file.metadata()?.len().saturating_sub(MAP_BYTES_MAX as u64);
    file.seek(SeekFrom::Start(start))?;
    file.read_to_end(&mut end)?;
    let text = String::from_utf8_lossy(&end);
    let lines = text
        .rsplit(['\n', '\r'])
        .filter(|line| !line.trim().is_empty());
    Ok(lines.take(LAST_LINES).find_map(|line| {
        let (before, url) = line.rsplit_once("sourceMappingURL=")?;
        let before = before.trim_end().strip_suffix(['#', '@'])?;
        let is_comment = before.ends_with("//") || before.ends_with("/*");
        let url = url.trim_end().trim_end_matches("*/").trim();
        (is_comment && !url.contains(['"', '\'', '`'])).then(|| url.to_owned())
    }))
}
