//! Reads stack traces, and decides which frames are the application's.

pub(crate) mod calls;
mod dotnet;
mod go;
mod php;
pub(crate) mod python;
mod ruby;
mod rust;
pub(crate) mod sentry;

use std::borrow::Cow;

/// A call.
#[derive(Debug, Default)]
pub(crate) struct Frame<'a> {
    /// Empty if the function has no name.
    pub(crate) function: Cow<'a, str>,
    pub(crate) path: &'a str,
    /// The line, or `:line:column`, in the languages whose rules need it.
    pub(crate) position: &'a str,
    /// The publisher's namespace, in the languages whose paths do not show it.
    pub(crate) owner: &'a str,
    /// The line of source code, which Python prints and source maps add.
    pub(crate) code: &'a str,
    /// Tells it from other functions without a name.
    pub(crate) number: &'a str,
    pub(crate) is_library: bool,
    /// Whether its mark says that it is the application's.
    pub(crate) is_own: Option<bool>,
    /// Whether it is JavaScript.
    pub(crate) is_script: bool,
    /// Whether unrelated code has the same name, as the closures of a list of routes do.
    pub(crate) is_ambiguous: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Stack<'a> {
    /// The raising frame is the first.
    pub(crate) frames: Vec<Frame<'a>>,
    /// The type of the exception that the frames belong to, if the text names it.
    pub(crate) kind: Option<&'a str>,
    /// Whether that exception is the cause of the reported one.
    pub(crate) is_cause: bool,
    /// Whether the frames end where the exception was caught, so that their number varies.
    pub(crate) ends_at_handler: bool,
    /// Whether the frames show where an error was recorded, and not where it arose.
    pub(crate) starts_at_handler: bool,
    /// Whether frames have paths only in builds with debug symbols.
    pub(crate) has_optional_paths: bool,
}

const LIBRARY_PATHS: &[&str] = &[
    "site-packages",
    "dist-packages",
    "/lib/python",
    "\\Lib\\",
    "<frozen ",
    "node_modules",
    "-extension://",
    "/rustc/",
    "/rustlib/",
    ".cargo/registry",
    ".cargo/git",
];

/// Whether a file is in a folder of libraries.
///
/// One pass over a short path is several times faster than a search for each part.
#[must_use]
pub fn is_library_path(path: &str) -> bool {
    let path = path.as_bytes();
    path.windows(2).enumerate().any(|(at, start)| {
        let mut parts = LIBRARY_PATHS.iter().map(|part| part.as_bytes());
        parts.any(|part| part[..2] == *start && path[at..].starts_with(part))
    })
}

/// The start of the line with a frame's code, which a source map adds below it.
pub const CODE_PREFIX: &str = "      | ";
const LIBRARY_MARK: &str = " [library]";
const OWN_MARK: &str = " [app]";

/// The text after a frame that says whose it is. Empty if its path shows that.
#[must_use]
pub fn frame_mark(path: &str, is_own: bool) -> &'static str {
    match (is_own, is_library_path(path) || path.starts_with("node:")) {
        (true, true) => OWN_MARK,
        (false, false) => LIBRARY_MARK,
        _ => "",
    }
}

/// A frame without its [mark](frame_mark), and whether that says that it is the application's.
#[must_use]
pub fn without_mark(line: &str) -> (&str, Option<bool>) {
    let marked = |mark, is_own| line.strip_suffix(mark).map(|frame| (frame, Some(is_own)));
    marked(OWN_MARK, true)
        .or(marked(LIBRARY_MARK, false))
        .unwrap_or((line, None))
}

impl<'a> Stack<'a> {
    pub(crate) fn of(text: &'a str) -> Self {
        type Read = fn(&str) -> Stack<'_>;
        let common: Read = |text| Stack::common(text, calls::frame);
        let reader = |line: &str| -> Option<Read> {
            Some(match () {
                () if go::path(line).is_some() => go::read,
                () if dotnet::frame(line).is_some() => dotnet::read,
                () if php::call(line).is_some() => php::read,
                () if php::dotted_frame(line).is_some() => php::read_dotted,
                () if ruby::frame(line).is_some() => ruby::read,
                () => calls::frame(line).or(python::frame(line)).map(|_| common)?,
            })
        };
        // A message can quote the stack trace of another service. Only Python prints it last.
        let is_python = text.starts_with("Traceback (") && text.contains("File \"");
        let found = text
            .lines()
            .rev()
            .take_while(|_| !is_python)
            .filter(|line| !line.starts_with(CODE_PREFIX))
            .find_map(reader);
        found.unwrap_or(common)(text)
    }

    /// The reading of release 0.1.2.
    pub(crate) fn former(text: &'a str) -> Self {
        let mut stack = Self::common(text, calls::plain_frame);
        // It knew no source maps, and skipped their lines of code.
        for frame in stack.frames.iter_mut().filter(|frame| frame.is_script) {
            (frame.code, stack.ends_at_handler) = ("", false);
        }
        stack
    }

    /// Python, Rust, JavaScript or Java.
    fn common(text: &'a str, frame: fn(&str) -> Option<Frame<'_>>) -> Self {
        let mut stack = if text.starts_with("Traceback (") {
            python::read(text)
        } else if text.contains("tack backtrace:") || text.trim_start().starts_with("0: ") {
            rust::read(text)
        } else if text.lines().find_map(frame).is_some() {
            calls::read(text, frame)
        } else {
            python::read(text)
        };
        stack.mark_libraries();
        stack
    }

    pub(crate) fn mark_libraries(&mut self) {
        for frame in &mut self.frames {
            let is_known = || frame.is_library || is_library_path(frame.path);
            frame.is_library = frame.is_own.map_or_else(is_known, |is_own| !is_own);
        }
    }

    /// The frames that are not known to be a library's.
    pub(crate) fn own(&self) -> impl Iterator<Item = &Frame<'a>> {
        self.frames.iter().filter(|frame| !frame.is_library)
    }

    /// The application's innermost frame. An owner is taken for a library if it declares the type
    /// of an exception in `text`, and another owner calls it directly.
    pub(crate) fn culprit(&self, text: &str) -> Option<&Frame<'a>> {
        let Some(first) = self.own().next() else {
            return self.frames.first();
        };
        let declares = |line: &str| {
            let name = line
                .trim_start_matches("Caused by: ")
                .trim_start_matches(" ---> ");
            name.strip_prefix(first.owner)
                .is_some_and(|rest| rest.starts_with('.'))
        };
        let last = self
            .frames
            .iter()
            .rposition(|frame| frame.owner == first.owner)?;
        let caller = self.frames.get(last + 1).filter(|frame| !frame.is_library);
        caller
            .filter(|_| text.lines().any(declares))
            .or(Some(first))
    }

    /// Ruby and PHP give a built-in function the position of its caller.
    fn mark_built_in(&mut self, is_closure: impl Fn(usize, &Frame<'_>) -> bool) {
        for at in 1..self.frames.len() {
            let (frame, caller) = (&self.frames[at - 1], &self.frames[at]);
            if (frame.path, frame.position) == (caller.path, caller.position)
                && !is_closure(at - 1, frame)
            {
                self.frames[at - 1].is_library = true;
            }
        }
    }
}

/// Whether `name` is in one of the `namespaces`, which spaces separate.
fn is_in(namespaces: &str, name: &str) -> bool {
    let mut rests = namespaces
        .split(' ')
        .filter_map(|start| name.strip_prefix(start));
    rests.any(|rest| rest.starts_with(['.', '/', '\\']))
}

fn is_number(text: &str) -> bool {
    text.parse::<u32>().is_ok()
}

pub(crate) fn is_hex(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

pub(crate) fn before<'a>(text: &'a str, end: &str) -> &'a str {
    text.split_once(end).map_or(text, |(start, _)| start)
}

/// The type in `Type: message`.
pub(crate) fn kind(line: &str) -> Option<&str> {
    let name = before(line, ":").trim_end();
    let is_in_name = |character: char| character.is_alphanumeric() || "._$<>".contains(character);
    (!name.is_empty() && name.chars().all(is_in_name)).then_some(name)
}

/// Removes `:line` and `:line:column`.
fn without_position(mut place: &str) -> &str {
    for _ in 0..2 {
        if let Some((path, number)) = place.rsplit_once(':')
            && is_number(number)
        {
            place = path;
        }
    }
    place
}

/// A type without its module or package. `None` for a status, such as `500`.
#[must_use]
pub fn short_type(kind: &str) -> Option<&str> {
    let name = kind.rsplit(['.', ':', '\\']).next();
    name.filter(|_| !is_status(kind))
}

pub(crate) fn is_status(kind: &str) -> bool {
    kind == "_OTHER" || kind.bytes().all(|byte| byte.is_ascii_digit())
}

pub(crate) fn is_exception(kind: &str, message: &str, stack: &str) -> bool {
    !(stack.is_empty() && (is_status(kind) || message.is_empty()))
}
