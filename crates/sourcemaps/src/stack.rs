//! Rewrites the frames of a JavaScript stack trace to the original code.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use schemars::JsonSchema;
use serde::Serialize;
use watershed_grouping::{CODE_PREFIX, frame_mark, is_library_path, without_mark};

use crate::Map;
use crate::expression::move_to_expression;
use crate::map::Place;
use crate::paths::decoded;

/// Further frames stay as they are.
const FRAMES_MAX: usize = 200;
/// Longer lines of code, paths and names are cut.
const TEXT_BYTES_MAX: usize = 240;
const EXCERPTS_MAX: usize = 3;
const LINES_AROUND: u32 = 5;
/// A script with a frame beyond this column is reported if it has no map.
const MINIFIED_COLUMN_MIN: u32 = 200;

/// A script that a stack trace names, with what else may identify its map.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Script<'a> {
    /// Its URL or path.
    pub path: &'a str,
    pub debug_id: Option<&'a str>,
    pub release: &'a str,
    /// The tag of a Worker's version, which is another name of its release.
    pub tag: &'a str,
    pub service: &'a str,
}

/// The lines around a frame of the application.
#[derive(Debug, Serialize, JsonSchema)]
pub struct Excerpt {
    function: String,
    file: String,
    /// The frame's line, from 1.
    line: u32,
    /// The number of the first of `lines`.
    first_line: u32,
    lines: Vec<String>,
}

/// A stack trace with its maps applied.
#[derive(Debug, Default)]
pub struct Resolved {
    /// `None` if no frame has a map.
    pub stack: Option<String>,
    pub excerpts: Vec<Excerpt>,
    /// The minified scripts that have no map.
    pub missing: BTreeSet<String>,
    /// The scripts of which a frame was rewritten.
    mapped: BTreeSet<String>,
}

impl Resolved {
    /// Whether a script is the application's, and all its frames stay as they were sent.
    #[must_use]
    pub fn is_unmapped(&self, path: &str) -> bool {
        !self.mapped.contains(path) && !is_library_path(path)
    }
}

/// `at name (place)` and `at place` of V8, `name@place` of Firefox and Safari.
pub(crate) struct Frame<'a> {
    pub(crate) path: &'a str,
    function: &'a str,
    /// From 1, as is the column.
    line: u32,
    column: u32,
}

impl<'a> Frame<'a> {
    pub(crate) fn of(text: &'a str) -> Option<Self> {
        let text = without_mark(text).0.trim().trim_end_matches([' ', '{']);
        let (call, column) = text.strip_suffix(')').unwrap_or(text).rsplit_once(':')?;
        let (call, line) = call.rsplit_once(':')?;
        let (line, column) = (line.parse().ok()?, column.parse().ok()?);
        let (function, path) = match call.strip_prefix("at ") {
            Some(call) => call
                .split_once(" (")
                .unwrap_or(("", call.trim_start_matches("async "))),
            None if call.contains(": ") => return None,
            None if call.starts_with("http") && call.contains("://") && !call.contains(' ') => call
                .split_once('@')
                .filter(|(name, _)| !name.contains("://"))
                .unwrap_or(("", call)),
            None => call.split_once('@')?,
        };
        (line > 0 && column > 0).then_some(Self {
            path,
            function,
            line,
            column,
        })
    }
}

/// Applies the maps that `map_of` has for the paths of scripts. `message` is that of the error.
pub fn resolve<'m>(
    stack: &str,
    message: &str,
    has_excerpts: bool,
    map_of: impl Fn(&str) -> Option<&'m Map>,
) -> Resolved {
    let (mut resolved, mut maps) = (Resolved::default(), BTreeMap::new());
    let frames = stack
        .lines()
        .enumerate()
        .filter_map(|(at, text)| Some((at, Frame::of(text)?)));
    let mut places = BTreeMap::new();
    for (number, (at, frame)) in frames.take(FRAMES_MAX).enumerate() {
        match *maps.entry(frame.path).or_insert_with(|| map_of(frame.path)) {
            Some(map) => {
                if let Some(mut place) = map.place(frame.line - 1, frame.column - 1) {
                    if number == 0 {
                        move_to_expression(&mut place, message);
                    }
                    places.insert(at, (place, frame.function));
                    resolved.mapped.insert(frame.path.to_owned());
                }
            }
            None if frame.column >= MINIFIED_COLUMN_MIN && !is_library_path(frame.path) => {
                resolved.missing.insert(cut(frame.path).to_owned());
            }
            None => {}
        }
    }
    if places.is_empty() {
        return resolved;
    }
    let mut text = String::with_capacity(stack.len());
    for (at, line) in stack.lines().enumerate() {
        let Some((place, minified)) = places.get(&at) else {
            // The code that a sender has put below a mapped frame is the bundle's.
            if !(line.starts_with(CODE_PREFIX) && places.contains_key(&at.wrapping_sub(1))) {
                text.extend([line, "\n"]);
            }
            continue;
        };
        // Without the code, the name at the caller's position is the best there is.
        let called = places.get(&(at + 1)).and_then(|(caller, _)| caller.name);
        let function = place
            .code
            .map_or(called.unwrap_or(minified), |(code, lines)| {
                lines.function(code, place.line)
            });
        let file = decoded(file_of(place.source));
        let (function, file) = (cut(function), cut(&file));
        // With webpack, Next.js lists its own sources as if they were beside the project.
        let is_of_next = place.source.starts_with("webpack://_N_E/../") && file.starts_with("src/");
        let is_own = !place.is_ignored && !is_of_next && !is_library_path(file);
        write_frame(&mut text, function, file, place, is_own);
        let code = place
            .code
            .and_then(|(code, lines)| lines.line(code, place.line));
        if let Some(code) = code.filter(|_| is_own) {
            text.extend([CODE_PREFIX, cut(code.trim_start()), "\n"]);
        }
        if has_excerpts && is_own && resolved.excerpts.len() < EXCERPTS_MAX {
            resolved.excerpts.extend(excerpt(function, file, place));
        }
    }
    text.pop();
    Resolved {
        stack: Some(text),
        ..resolved
    }
}

fn write_frame(text: &mut String, function: &str, file: &str, place: &Place<'_>, is_own: bool) {
    let (line, column, mark) = (
        u64::from(place.line) + 1,
        u64::from(place.column) + 1,
        frame_mark(file, is_own),
    );
    let written = match function {
        "" => writeln!(text, "    at {file}:{line}:{column}{mark}"),
        _ => writeln!(text, "    at {function} ({file}:{line}:{column}){mark}"),
    };
    written.expect("invariant: a string takes any text");
}

fn excerpt(function: &str, file: &str, place: &Place<'_>) -> Option<Excerpt> {
    let (code, lines) = place
        .code
        .filter(|(code, lines)| lines.line(code, place.line).is_some())?;
    let first = place.line.saturating_sub(LINES_AROUND);
    let around = (first..=place.line + LINES_AROUND).filter_map(|number| lines.line(code, number));
    Some(Excerpt {
        function: function.to_owned(),
        file: file.to_owned(),
        line: place.line + 1,
        first_line: first + 1,
        lines: around.map(|line| cut(line).to_owned()).collect(),
    })
}

/// The start of a text, within one line.
fn cut(text: &str) -> &str {
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)]
        .lines()
        .next()
        .unwrap_or_default()
}

/// Without the scheme of a bundler, and the steps from the folder of the build.
fn file_of(source: &str) -> &str {
    let mut file = source.split_once("://").map_or(source, |(_, rest)| {
        rest.split_once('/').map_or(rest, |(_, path)| path)
    });
    // Wrangler puts that folder first, as the root of all sources.
    if let Some((root, rest)) = file.split_once("/../")
        && !is_library_path(root)
    {
        file = rest;
    }
    let steps = ["../", "./", "[project]/"];
    while let Some(rest) = steps.iter().find_map(|step| file.strip_prefix(step)) {
        file = rest;
    }
    cut(file.split('?').next().unwrap_or(file))
}
