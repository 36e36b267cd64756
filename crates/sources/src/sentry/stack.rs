//! Writes Sentry's frames as the stack trace that their runtime would print, which groups are made from.

use std::borrow::Cow;

use serde_json::json;
use serde_json::value::RawValue;
use watershed_grouping::frame_mark;
use watershed_schema::Column;

use super::{inner, list};
use crate::json::{self, Loose as _, Members, Object};
use crate::rows::Row;

/// The innermost frames of the application whose lines of code and variables are kept.
const DETAILED_FRAMES_MAX: usize = 3;
/// The lines of code that are kept on each side of a frame's own.
const CONTEXT_LINES_MAX: usize = 50;
/// The innermost frames of an exception that are kept.
const FRAMES_MAX: usize = 250;
/// The exceptions that are kept, from the reported one on.
const CHAIN_MAX: usize = 100;

/// A reported exception, with its causes.
pub(super) struct Exception<'a> {
    /// The reported one first.
    chain: Vec<Link<'a>>,
    skipped_causes: usize,
    /// Whether it is only the place where a message was captured.
    pub(super) is_message: bool,
    platform: Cow<'a, str>,
}

/// The reason why an exception is listed after the reported one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Relation {
    Cause,
    /// Python was handling it.
    Context,
    Member,
    Suppressed,
    CauseOfSuppressed,
}

struct Link<'a> {
    kind: String,
    message: Cow<'a, str>,
    handled: Option<&'a RawValue>,
    /// Its `exception_id` and `parent_id`.
    ids: [Option<i64>; 2],
    relation: Relation,
    /// The innermost last.
    frames: Vec<&'a RawValue>,
    skipped_frames: usize,
}

impl<'a> Link<'a> {
    fn of(value: &Object<'a>) -> Self {
        let name = |name| value.text(name).or_absent().filter(|text| !text.is_empty());
        let all = list::items(inner(value, "stacktrace").raw("frames"));
        let (frames, skipped_frames) = list::last(all, FRAMES_MAX);
        let mechanism = inner(value, "mechanism");
        let relation = match (&*text(&mechanism, "type"), &*text(&mechanism, "source")) {
            ("suppressed", _) => Relation::Suppressed,
            (_, "__context__") => Relation::Context,
            (_, source) if source.ends_with(']') => Relation::Member,
            _ => Relation::Cause,
        };
        Self {
            ids: ["exception_id", "parent_id"].map(|name| mechanism.int(name).or_absent()),
            relation,
            kind: Vec::from_iter(name("module").into_iter().chain(name("type"))).join("."),
            message: value.id("value").or_absent().unwrap_or_default(),
            handled: mechanism.raw("handled"),
            frames,
            skipped_frames,
        }
    }

    /// The innermost first.
    fn frames(&self) -> impl DoubleEndedIterator<Item = Object<'a>> {
        self.frames.iter().rev().copied().filter_map(Object::of)
    }

    fn is_suppressed(&self) -> bool {
        matches!(
            self.relation,
            Relation::Suppressed | Relation::CauseOfSuppressed
        )
    }

    fn kind(&self) -> &str {
        if self.kind.is_empty() {
            "Error"
        } else {
            &self.kind
        }
    }

    fn title(&self) -> String {
        format!("{}: {}", self.kind(), self.message)
    }
}

/// The thread that has crashed, or else the current or the first one, if it has frames.
fn thread_of<'a>(event: &Object<'a>) -> Option<Link<'a>> {
    let threads = list::values(event, "threads").filter_map(Object::of);
    let lacks = |thread: &Object<'_>| {
        ["crashed", "current"].map(|name| thread.bool(name).or_absent() != Some(true))
    };
    let thread = threads.min_by_key(lacks)?.only(|name| name == "stacktrace");
    Some(Link::of(&thread)).filter(|link| !link.frames.is_empty())
}

fn text<'a>(frame: &Object<'a>, name: &'static str) -> Cow<'a, str> {
    frame.id(name).or_absent().unwrap_or_default()
}

fn path<'a>(frame: &Object<'a>) -> Cow<'a, str> {
    frame
        .text("abs_path")
        .or_absent()
        .unwrap_or_else(|| text(frame, "filename"))
}

fn function<'a>(frame: &Object<'a>) -> Cow<'a, str> {
    Some(text(frame, "function"))
        .filter(|name| name != "?")
        .unwrap_or_default()
}

impl<'a> Exception<'a> {
    /// SDKs attach the stack of a message as an exception without a type, or in `threads`. `None` without one.
    pub(super) fn of(event: &Object<'a>, message: Option<&Cow<'a, str>>) -> Option<Self> {
        let (kept, skipped_causes) = list::last(list::values(event, "exception"), CHAIN_MAX);
        let kept = kept.into_iter().rev().filter_map(Object::of);
        let mut chain = Vec::from_iter(kept.map(|value| Link::of(&value)));
        if chain.first().is_none_or(|first| first.frames.is_empty())
            && let Some(thread) = thread_of(event)
        {
            match chain.first_mut() {
                Some(first) => {
                    (first.frames, first.skipped_frames) = (thread.frames, thread.skipped_frames);
                }
                None => chain.push(thread),
            }
        }
        for at in 1..chain.len() {
            let [_, parent] = chain[at].ids;
            let is_below = |other: &Link<'_>| {
                other.is_suppressed() && parent.is_some() && other.ids[0] == parent
            };
            if chain[at].relation == Relation::Cause && chain[..at].iter().any(is_below) {
                chain[at].relation = Relation::CauseOfSuppressed;
            }
        }
        let (first, platform) = (chain.first_mut()?, text(event, "platform"));
        let message = message.filter(|_| first.kind.is_empty());
        if let Some(message) = message {
            first.frames.first()?;
            // Go's SDK reports a panic with a text as a message.
            (first.kind, first.message) = if platform == "go" && text(event, "level") == "fatal" {
                ("panic".to_owned(), message.clone())
            } else {
                (String::new(), "a message was captured here".into())
            };
        }
        Some(Self {
            is_message: message.is_some(),
            chain,
            skipped_causes,
            platform,
        })
    }

    /// Names the frames and causes that are left out, if there are any.
    pub(super) fn truncation(&self) -> Option<String> {
        let frames: usize = self.chain.iter().map(|link| link.skipped_frames).sum();
        let causes = self.skipped_causes;
        (frames + causes > 0).then(|| {
            format!("exception: {frames} frames beyond {FRAMES_MAX} and {causes} causes beyond {CHAIN_MAX}")
        })
    }

    pub(super) fn title(&self) -> String {
        self.chain[0].title()
    }

    pub(super) fn write(&self, data: &mut Members, row: &mut Row<'_, '_>) {
        let reported = &self.chain[0];
        if !self.is_message || !reported.kind.is_empty() {
            row.text(Column::Outcome, Some("error"));
            row.text(Column::ErrorType, Some(reported.kind()));
            row.text(
                Column::ErrorMessage,
                Some(&reported.message).filter(|text| !text.is_empty()),
            );
        }
        row.text(Column::ErrorStack, Some(self.stack().trim_end()));
        data.maybe("handled", reported.handled.map(RawValue::get));
        let own = reported
            .frames()
            .filter(|frame| frame.bool("in_app").or_absent() != Some(false));
        let keeps_variables = row.context().keeps_variables;
        let excerpts = Vec::from_iter(
            own.filter_map(|frame| excerpt(&frame, keeps_variables))
                .take(DETAILED_FRAMES_MAX),
        );
        data.maybe(
            "excerpts",
            (!excerpts.is_empty()).then(|| format!("[{}]", excerpts.join(","))),
        );
    }

    fn stack(&self) -> String {
        let mut out = String::new();
        if self.platform == "python" {
            for (at, link) in self.chain.iter().enumerate().rev() {
                out += "Traceback (most recent call last):\n";
                link.frames()
                    .rev()
                    .for_each(|frame| self.write_frame(&frame, &mut out));
                out.extend([&link.title(), "\n"]);
                out += match link.relation {
                    _ if at == 0 => "",
                    Relation::Member => "\nThe above exception is a member of a group below:\n\n",
                    Relation::Context => {
                        "\nDuring handling of the above exception, another exception occurred:\n\n"
                    }
                    _ => {
                        "\nThe above exception was the direct cause of the following exception:\n\n"
                    }
                };
            }
            return out;
        }
        for (at, link) in self.chain.iter().enumerate() {
            let (label, indent) = match (&*self.platform, link.relation) {
                _ if at == 0 => ("", ""),
                ("java", Relation::Suppressed) => ("\tSuppressed: ", "\t"),
                ("java", Relation::CauseOfSuppressed) => ("\tCaused by: ", "\t"),
                ("java", _) => ("Caused by: ", ""),
                _ => ("  [cause]: ", ""),
            };
            out.extend([label, &link.title(), "\n"]);
            for frame in link.frames() {
                out += indent;
                self.write_frame(&frame, &mut out);
            }
        }
        out
    }

    fn write_frame(&self, frame: &Object<'_>, out: &mut String) {
        let (function, path) = (function(frame), path(frame));
        let [line, column] = ["lineno", "colno"].map(|name| text(frame, name));
        let mark = match frame.bool("in_app").or_absent() {
            // A browser's SDK takes all frames for the application's.
            Some(is_own) if !is_own || self.platform != "javascript" => frame_mark(&path, is_own),
            _ => "",
        };
        let position = [&*path, &line, &column]
            .into_iter()
            .filter(|part| !part.is_empty());
        let place = || Vec::from_iter(position).join(":");
        match &*self.platform {
            "python" => {
                out.extend([
                    "  File \"",
                    &path,
                    "\", line ",
                    &line,
                    ", in ",
                    &function,
                    mark,
                    "\n",
                ]);
                let code = text(frame, "context_line");
                out.extend(
                    ["    ", code.trim(), "\n"]
                        .into_iter()
                        .filter(|_| !code.trim().is_empty()),
                );
            }
            "java" => out.extend([
                "\tat ",
                &text(frame, "module"),
                ".",
                &function,
                "(",
                &place(),
                ")",
                mark,
                "\n",
            ]),
            _ if function.is_empty() => out.extend(["    at ", &place(), mark, "\n"]),
            _ => out.extend(["    at ", &function, " (", &place(), ")", mark, "\n"]),
        }
    }
}

/// The JSON of the lines around a frame, as source maps give them.
fn excerpt(frame: &Object<'_>, keeps_variables: bool) -> Option<String> {
    let (code, line) = (
        frame.text("context_line").or_absent()?,
        frame.int("lineno").or_absent()?,
    );
    let [before, after] = ["pre_context", "post_context"].map(|name| {
        list::items(frame.raw(name)).map(|raw| json::string(raw.get()).unwrap_or_default())
    });
    let (before, _) = list::last(before, CONTEXT_LINES_MAX);
    let after = Vec::from_iter(after.take(CONTEXT_LINES_MAX));
    let first_line = line.saturating_sub_unsigned(before.len() as u64);
    let lines = [before, vec![code], after].concat();
    let excerpt = json!({ "function": function(frame), "file": path(frame), "line": line, "first_line": first_line, "lines": lines }).to_string();
    Some(match frame.raw("vars").filter(|_| keeps_variables) {
        Some(variables) => json::with_member(Some(&excerpt), "variables", variables.get()),
        None => excerpt,
    })
}
