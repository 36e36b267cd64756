//! Gives an error of Firefox or Safari the frames and the words that it has in Chromium.

use crate::frames::{is_in_browser, is_minified};
use crate::raised::{Change, Language, Raised};
use crate::stack::{Frame, before};

/// The types of the errors that only an engine or the DOM raises, other than `TypeError` and `ReferenceError`.
const BUILT_IN: &str = "DataCloneError HierarchyRequestError InvalidCharacterError InvalidStateError \
    NotFoundError QuotaExceededError RangeError SecurityError SyntaxError URIError";

/// The starts of the messages of one error in Firefox and Safari, and the message in Chromium.
#[rustfmt::skip]
const WORDINGS: [(&[&str], &str); 8] = [
    (&["JSON.parse: unexpected end of data", "JSON Parse error: Unexpected EOF"], "Unexpected end of JSON input"),
    (&["invalid date", "Invalid Date", "date value is not finite"], "Invalid time value"),
    (&["malformed URI sequence", "URI error"], "URI malformed"),
    (&["invalid array length", "Array length must be"], "Invalid array length"),
    (&["URL constructor: "], INVALID_URL),
    (&["NetworkError when attempting to fetch resource.", "Load failed"], "Failed to fetch"),
    (&["too much recursion", "Maximum call stack size exceeded."], "Maximum call stack size exceeded"),
    (&["reduce of empty array"], "Reduce of empty array with no initial value"),
];
const INVALID_URL: &str = "Failed to construct 'URL': Invalid URL";

/// Removes the frames that Chromium does not list.
pub(crate) fn remove_frames(raised: &mut Raised<'_>) {
    if !may_be_of_browser(raised) {
        return;
    }
    let (frames, kind) = (&mut raised.stack.frames, raised.kind);
    let count = frames.len();
    // An error of the engine has arisen in a constructor, and is not made by it.
    let creator = frames.iter().position(|frame| !constructs(frame, kind));
    let is_of_engine = matches!(kind, "TypeError" | "ReferenceError");
    frames.drain(..creator.filter(|_| !is_of_engine).unwrap_or(0));
    let mut callee = None;
    frames.retain(|frame| {
        let is_kept = (callee.as_deref()).is_none_or(|callee| !ends_function(frame, callee));
        if is_kept && !frame.is_library {
            callee = Some(frame.function.clone());
        }
        is_kept
    });
    if frames.len() < count {
        raised.change = Change::Joined;
    }
}

/// Also replaces a message that the engine has worded.
pub(crate) fn unify(raised: &mut Raised<'_>, code_counts: bool) {
    remove_frames(raised);
    let first = raised.stack.own().next();
    let Some(first) = first.filter(|_| may_be_of_browser(raised)) else {
        return;
    };
    let kind = match raised.kind {
        "InternalError" if raised.message == "too much recursion" => "RangeError",
        kind => kind,
    };
    let is_built_in = BUILT_IN.split(' ').any(|name| name == kind);
    let (message, change) = if code_counts && !first.code.is_empty() {
        // The line of code says what has failed.
        let is_of_engine = is_built_in && !raises(first.code);
        (is_of_engine.then(String::new), Change::Renamed)
    } else if !is_built_in && kind != "TypeError" {
        return;
    } else if let Some(shared) = shared_words(&raised.message, is_minified(&raised.stack)) {
        (Some(shared.to_owned()), Change::Renamed)
    } else {
        (of_chromium(&raised.message), Change::Joined)
    };
    if let Some(message) = message {
        (raised.kind, raised.message) = (kind, message.into());
        raised.change = raised.change.max(change);
    }
}

/// After a source map, only the frames of Node.js show that a stack trace is not a browser's.
fn may_be_of_browser(raised: &Raised<'_>) -> bool {
    let is_of_server = |frame: &Frame<'_>| {
        ["/", "node:", "file:"]
            .iter()
            .any(|start| frame.path.starts_with(start))
            || frame.path.contains(":\\")
    };
    match (raised.language, raised.stack.own().next()) {
        (Language::Script | Language::Mapped, Some(first)) if is_in_browser(first) => true,
        (Language::Mapped, Some(_)) => !raised.stack.frames.iter().any(is_of_server),
        _ => false,
    }
}

fn raises(code: &str) -> bool {
    code.contains("throw") || code.contains("Error(") || code.contains("Exception(")
}

/// Whether it is the constructor of a subclass of `Error`.
fn constructs(frame: &Frame<'_>, kind: &str) -> bool {
    if frame.code.is_empty() {
        let name = &*frame.function;
        return name.starts_with(char::is_uppercase)
            && (name == kind || name.ends_with("Error") || name.ends_with("Exception"));
    }
    let is_class = frame.code.contains("class ") && frame.code.contains(" extends ");
    is_class || frame.code.starts_with("super(")
}

/// Safari lists an `async` function a second time, just after its end. A source map turns that into a
/// closing bracket or the next declaration.
fn ends_function(frame: &Frame<'_>, callee: &str) -> bool {
    let (code, name) = (frame.code, &*frame.function);
    let start = before(before(before(code, "("), "="), "{");
    let mut words = start.split(' ').filter(|word| !word.is_empty());
    let is_declaration = words.clone().next().is_some_and(|word| {
        [
            "async", "class", "const", "export", "function", "let", "var",
        ]
        .contains(&word)
    });
    let opens = code.ends_with('{') && !name.is_empty() && words.any(|word| word == name);
    (code.starts_with('}') && !code.contains('('))
        || (name != callee && (opens || (is_declaration && frame.position.ends_with(":1"))))
}

/// The same words for the messages whose details only Chromium has. Minified functions need those.
fn shared_words(message: &str, is_minified: bool) -> Option<&'static str> {
    let is_json = message.ends_with(" is not valid JSON")
        || [
            "JSON.parse: unexpected character",
            "JSON.parse: unexpected keyword",
        ]
        .iter()
        .chain(&[
            "JSON Parse error: Unrecognized token",
            "JSON Parse error: Unexpected identifier",
        ])
        .any(|start| message.starts_with(start));
    // Firefox names the variable, as its older versions do for any access.
    let name = (message.strip_suffix(" is null")).or(message.strip_suffix(" is undefined"));
    let is_destructuring = message.starts_with("Cannot destructure property ")
        || message == "Right side of assignment cannot be destructured"
        || name
            .is_some_and(|name| !name.contains([' ', '.']) || name == "(destructured parameter)");
    if is_json {
        Some("not valid JSON text")
    } else {
        (is_destructuring && !is_minified).then_some("Cannot destructure")
    }
}

fn of_chromium(message: &str) -> Option<String> {
    let iterated = match message.strip_prefix("can't access property Symbol.iterator, ") {
        Some(rest) => Some(before(rest, " is ")),
        None => (message.split_once(" is not an object (evaluating '"))
            .and_then(|(_, code)| Some(code.strip_suffix("')")?.split_once(" of ")?.1)),
    };
    if let Some(name) = iterated {
        return Some(format!("{name} is not iterable"));
    }
    if let Some((start, _)) = message.split_once(" is not a valid selector")
        && !message.starts_with("Failed to execute")
    {
        // Safari does not name the method.
        let (call, selector) = (start.split_once(": '"))
            .unwrap_or(("Document.querySelector", start.trim_start_matches('\'')));
        let (owner, method) = call.split_once('.')?;
        return Some(format!(
            "Failed to execute '{method}' on '{owner}': '{selector} is not a valid selector."
        ));
    }
    if message.contains(" cannot be parsed as a URL") {
        return Some(INVALID_URL.to_owned());
    }
    let (_, wording) = (WORDINGS.iter())
        .find(|(starts, _)| starts.iter().any(|start| message.starts_with(start)))?;
    // Sentry's SDK adds the host of a failed request.
    let host = (message.rfind(" (")).filter(|_| *wording == "Failed to fetch");
    Some(format!("{wording}{}", host.map_or("", |at| &message[at..])))
}
