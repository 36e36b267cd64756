//! Lists the files of a view in its page, so that the browser requests them all at once instead of
//! discovering them import by import.

use std::path::Path;

use bytes::Bytes;

use super::read;

/// The place for the links in `index.html`.
const MARKER: &str = "<!-- preload -->";
const ENTRY: &str = "main.js";
/// The view of `/console/`.
const FIRST_VIEW: &str = "overview";

/// Adds links to the modules and the style sheet of a view. An unknown view gets none of its own.
pub(super) async fn add(page: &[u8], folder: &Path, view: &str) -> Bytes {
    let view = if view.is_empty() { FIRST_VIEW } else { view };
    let mut links = String::new();
    let style = format!("views/{view}/style.css");
    if read(folder, &style).await.is_some() {
        links += &format!("<link rel=\"preload\" as=\"style\" href=\"{style}\">");
    }
    let mut modules = vec![ENTRY.to_owned(), format!("views/{view}/view.js")];
    let mut next = 0;
    while let Some(name) = modules.get(next).cloned() {
        next += 1;
        let Some(source) = read(folder, &name).await else {
            continue;
        };
        if name != ENTRY {
            links += &format!("<link rel=\"modulepreload\" href=\"{name}\">");
        }
        for import in imports(&name, &String::from_utf8_lossy(&source)) {
            if !modules.contains(&import) {
                modules.push(import);
            }
        }
    }
    let page = String::from_utf8_lossy(page);
    page.replacen(MARKER, &links, 1).into()
}

/// The static imports of a formatted module, as paths within the console.
fn imports(module: &str, source: &str) -> Vec<String> {
    let resolve = |line: &str| {
        let (_, relative) = line.strip_suffix("\";")?.rsplit_once(" from \"")?;
        let mut parts: Vec<_> = module.split('/').collect();
        parts.pop();
        for part in relative.split('/') {
            match part {
                "." => {}
                ".." => _ = parts.pop()?,
                _ => parts.push(part),
            }
        }
        Some(parts.join("/"))
    };
    source.lines().filter_map(resolve).collect()
}
