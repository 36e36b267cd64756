//! The exceptions in one stack trace, in a form that is the same for all SDKs.

use std::borrow::Cow;
use std::collections::HashSet;

use crate::frames::{is_in_browser, is_located};
use crate::raised::{Language, Raised};
use crate::stack::{CODE_PREFIX, Frame, Stack, before, calls, is_status, python, short_type};
use crate::{Rules, engines, installed};

/// At least one exception. `kind` and `message` are those of the reported one.
pub(crate) fn read<'a>(
    rules: Rules,
    kind: &'a str,
    message: &'a str,
    text: &'a str,
) -> Vec<Raised<'a>> {
    let mut all = split(text);
    // The order in Python's groups does not show which was reported.
    let has_titles = all[0].language == Language::Python && all.iter().any(Raised::is_group);
    let first = &mut all[0];
    // OpenTelemetry for JavaScript sends an error's code as its type.
    let is_code = first.language != Language::Python && !kind.contains(char::is_lowercase);
    if first.kind.is_empty() || !(has_titles || first.stack.is_cause || is_status(kind) || is_code)
    {
        first.kind = kind;
    }
    if !has_titles && (!first.stack.is_cause || first.message.is_empty()) {
        first.message = message.into();
    }
    if rules == Rules::Current {
        installed::adopt(&mut all);
    }
    let mut has_code = false;
    for one in &mut all {
        one.kind = short_type(one.kind).unwrap_or("");
        if rules == Rules::Current {
            engines::unify(one, !has_code);
        }
        match one.language {
            Language::Python => {}
            Language::Script | Language::Mapped => unify_script(one, &mut has_code),
            Language::Go => unify_go(one),
            Language::Other => number_lambdas(&mut one.stack.frames),
        }
    }
    all
}

/// At least one exception, as the text has it. The reported one is the first.
pub(crate) fn split(text: &str) -> Vec<Raised<'_>> {
    // The most frequent formats are recognised without reading them twice.
    let last = text.lines().rfind(|line| !line.starts_with(CODE_PREFIX));
    let last = last
        .filter(|line| line.starts_with("    at "))
        .and_then(calls::frame);
    if text.starts_with("Traceback (") && text.contains("File \"") {
        return tracebacks(text);
    } else if last.is_some_and(|frame| frame.is_script) && !text.contains("\nCaused by: ") {
        return scripts(text);
    }
    let whole = Stack::of(text);
    let first = whole.frames.first();
    if whole.ends_at_handler && first.is_some_and(|frame| !frame.is_script) {
        return tracebacks(text);
    }
    if first.map_or(text.contains("  ["), |frame| frame.is_script) && !whole.is_cause {
        return scripts(text);
    }
    let is_go = whole
        .frames
        .iter()
        .any(|frame| frame.path.rsplit('.').next() == Some("go"));
    let mut raised = Raised {
        language: if is_go { Language::Go } else { Language::Other },
        kind: whole.kind.unwrap_or(""),
        stack: whole,
        ..Raised::default()
    };
    if let Some((wrappers, cause)) = text
        .rsplit_once("\nCaused by: ")
        .filter(|_| raised.stack.is_cause)
    {
        raised.set_title(before(cause, "\n"));
        // They have the callers of a cause that arose in another thread.
        for wrapper in wrappers.rsplit("\nCaused by: ") {
            raised.stack.frames.extend(Stack::of(wrapper).frames);
        }
    }
    vec![raised]
}

/// The members of a group have a margin of `|`.
fn tracebacks(text: &str) -> Vec<Raised<'_>> {
    let new = || Raised {
        language: Language::Python,
        ..Raised::default()
    };
    let (mut all, mut last) = (Vec::new(), new());
    let has_group = text.contains("+-+---");
    for line in text.lines() {
        let inner = ["| ", "+ "]
            .iter()
            .find_map(|margin| line.trim_start().strip_prefix(margin));
        let line = inner.filter(|_| has_group).unwrap_or(line);
        if line
            .trim_start_matches("Exception Group ")
            .starts_with("Traceback (")
        {
            all.extend(
                Some(std::mem::replace(&mut last, new()))
                    .filter(|one| !one.stack.frames.is_empty()),
            );
        } else if let Some(frame) = python::frame(line) {
            last.stack.frames.push(frame);
        } else if let Some(frame) = last
            .stack
            .frames
            .last_mut()
            .filter(|_| last.kind.is_empty())
        {
            if !line.starts_with(' ') {
                last.set_title(line);
            } else if frame.code.is_empty() {
                frame.code = line.trim();
            }
        }
    }
    all.push(last);
    all.reverse();
    for one in &mut all {
        one.stack.frames.reverse();
        one.stack.mark_libraries();
    }
    all
}

/// Each `[cause]:` or `[errors]:` starts an exception, as in the console of Node.js.
fn scripts(text: &str) -> Vec<Raised<'_>> {
    let language = if text.contains(CODE_PREFIX) {
        Language::Mapped
    } else {
        Language::Script
    };
    let new = |title| {
        let mut raised = Raised {
            language,
            ..Raised::default()
        };
        raised.set_title(title);
        raised
    };
    let (mut all, mut last) = (Vec::new(), new(before(text, "\n")));
    for line in text.lines() {
        let title = ["[cause]: ", "[errors]: "]
            .iter()
            .find_map(|label| line.trim_start().strip_prefix(label));
        if let Some(title) = title {
            all.push(std::mem::replace(&mut last, new(title)));
        } else if let Some((code, frame)) = line
            .strip_prefix(CODE_PREFIX)
            .zip(last.stack.frames.last_mut())
        {
            frame.code = code;
        } else {
            last.stack.frames.extend(calls::frame(line));
        }
    }
    all.push(last);
    for one in &mut all {
        one.stack.mark_libraries();
    }
    all
}

/// Only the first line of code in a text counts, because release 0.1.3 stored no others.
fn unify_script(raised: &mut Raised<'_>, has_code: &mut bool) {
    if raised.stack.own().next().is_some_and(is_in_browser) {
        raised.language = Language::Script;
    }
    for frame in &mut raised.stack.frames {
        // A caller without a map is taken for another publisher's script.
        frame.is_library |= raised.language == Language::Mapped && is_in_browser(frame);
        if !frame.code.is_empty() && std::mem::replace(has_code, true) {
            frame.code = "";
        }
        // The column tells most handlers of a file apart, and stays when lines move.
        if !is_located(frame) && !is_in_browser(frame) {
            frame.number = frame.position.split(':').nth(2).unwrap_or("");
        }
    }
}

/// The type depends on how a panic was recovered, and Sentry's frames have no package. A closure
/// is left out if the function around it follows, which says the same without a number.
fn unify_go(raised: &mut Raised<'_>) {
    raised.kind = "";
    let mut callers = HashSet::new();
    for frame in raised
        .stack
        .frames
        .iter_mut()
        .rev()
        .filter(|frame| !frame.is_library)
    {
        let name = frame.function.trim_end_matches(".func");
        let name = name.rsplit('.').next().unwrap_or(name).to_owned();
        let is_enclosed = name.is_empty() || !callers.insert(name);
        if frame.is_ambiguous {
            frame.is_library = is_enclosed;
        } else if let Some((_, name)) = frame.function.split_once('.') {
            frame.function = name.to_owned().into();
        }
    }
}

/// Any new lambda of a class changes the number in Java's `lambda$routes$3`. It counts only if a
/// framework calls the lambda, because nothing else tells the handlers of `routes` apart.
fn number_lambdas(frames: &mut [Frame<'_>]) {
    let (mut callers, mut caller) = (HashSet::new(), "java.");
    for frame in frames.iter_mut().rev() {
        let Cow::Borrowed(function) = frame.function else {
            continue;
        };
        let name = function.rsplit('.').next().unwrap_or(function);
        if let Some((method, number)) = name
            .strip_prefix("lambda$")
            .and_then(|rest| rest.rsplit_once('$'))
            && !caller.starts_with("java.")
            && !callers.contains(method)
        {
            frame.number = number;
        }
        callers.extend((!frame.is_library).then_some(name));
        caller = function;
    }
}
