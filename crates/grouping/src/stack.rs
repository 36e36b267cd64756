//! Reads the stack traces of Python, JavaScript, Java and Rust.

/// A call, without its position in the file.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Frame<'a> {
    /// Empty if the function has no name.
    pub(crate) function: &'a str,
    pub(crate) path: &'a str,
    /// The line of source code, which only Python prints.
    pub(crate) code: &'a str,
    pub(crate) is_library: bool,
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
const JAVA_LIBRARIES: &[&str] = &[
    "java.",
    "javax.",
    "jakarta.",
    "jdk.",
    "sun.",
    "com.sun.",
    "kotlin.",
    "kotlinx.",
    "scala.",
    "android.",
    "org.apache.",
    "org.eclipse.",
    "org.hibernate.",
    "org.postgresql.",
    "org.springframework.",
    "com.fasterxml.",
    "com.google.",
    "com.mysql.",
    "com.zaxxer.",
    "io.grpc.",
    "io.netty.",
    "io.opentelemetry.",
    "reactor.",
];
const RUST_LIBRARIES: &[&str] = &["std", "core", "alloc", "tokio", "anyhow", "__rustc"];

/// One pass over a short path is several times faster than a search for each part.
fn is_library_path(path: &[u8]) -> bool {
    path.windows(2).enumerate().any(|(at, start)| {
        let mut parts = LIBRARY_PATHS.iter().map(|part| part.as_bytes());
        parts.any(|part| part[..2] == *start && path[at..].starts_with(part))
    })
}

impl<'a> Stack<'a> {
    pub(crate) fn of(text: &'a str) -> Self {
        let has = |frame: fn(&str) -> Option<Frame<'_>>| text.lines().find_map(frame).is_some();
        // A message can quote the stack trace of another service, so the start decides first.
        let mut stack = if text.starts_with("Traceback (") {
            Self::python(text)
        } else if text.contains("tack backtrace:") || text.trim_start().starts_with("0: ") {
            Self::rust(text)
        } else if has(call_frame) {
            Self::calls(text)
        } else {
            Self::python(text)
        };
        for frame in &mut stack.frames {
            frame.is_library |= is_library_path(frame.path.as_bytes());
        }
        stack
    }

    /// Of chained tracebacks, the last is that of the reported exception.
    fn python(text: &'a str) -> Self {
        let mut stack = Self::default();
        for line in text.lines() {
            if line.starts_with("Traceback (") {
                stack = Self::default();
            } else if let Some(frame) = python_frame(line) {
                stack.frames.push(frame);
            } else if let Some(last) = stack.frames.last_mut() {
                if !line.starts_with(' ') {
                    stack.kind = stack.kind.or_else(|| kind(line));
                } else if last.code.is_empty() && stack.kind.is_none() {
                    last.code = line.trim();
                }
            }
        }
        stack.frames.reverse();
        stack.ends_at_handler = true;
        stack
    }

    /// JavaScript, and Java, whose innermost cause counts because frameworks wrap exceptions.
    fn calls(text: &'a str) -> Self {
        let mut stack = Self {
            kind: text.lines().next().and_then(kind),
            ..Self::default()
        };
        let mut outer = Vec::new();
        for line in text.lines() {
            if let Some(cause) = line.strip_prefix("Caused by: ") {
                outer = std::mem::take(&mut stack.frames);
                (stack.kind, stack.is_cause) = (kind(cause), true);
            } else if line.trim_start().starts_with("[cause]") {
                break;
            } else if line.starts_with("\t\t") {
                // The frames of a suppressed exception.
            } else if let Some(shared) = line.strip_prefix("\t... ") {
                let count = before(shared, " ").parse().unwrap_or(0);
                let start = outer.len().saturating_sub(count);
                stack.frames.extend(outer.drain(start..));
            } else {
                stack.frames.extend(call_frame(line));
            }
        }
        stack
    }

    fn rust(text: &'a str) -> Self {
        let mut frames = Vec::<Frame<'_>>::new();
        let trace = text.rsplit_once("tack backtrace:");
        for line in trace.map_or(text, |(_, trace)| trace).lines() {
            let line = line.trim_start();
            if let (Some(path), Some(last)) = (line.strip_prefix("at "), frames.last_mut()) {
                last.path = without_position(path);
            } else if let Some((number, name)) = line.split_once(": ")
                && number.parse::<u16>().is_ok()
            {
                let name = name.split_once(" - ").map_or(name, |(_address, name)| name);
                let function = match name.rsplit_once("::h") {
                    Some((name, hash)) if hash.len() == 16 && is_hex(hash) => name,
                    _ => name,
                };
                let owner = before(before(function.trim_start_matches('<'), "::"), "[");
                frames.push(Frame {
                    function,
                    is_library: !function.contains("::") || RUST_LIBRARIES.contains(&owner),
                    ..Frame::default()
                });
            }
        }
        Self {
            frames,
            ..Self::default()
        }
    }
}

pub(crate) fn is_hex(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn before<'a>(text: &'a str, end: &str) -> &'a str {
    text.split_once(end).map_or(text, |(start, _)| start)
}

/// The type in `Type: message`.
fn kind(line: &str) -> Option<&str> {
    let name = before(line, ":").trim_end();
    let is_in_name = |character: char| character.is_alphanumeric() || "._$<>".contains(character);
    (!name.is_empty() && name.chars().all(is_in_name)).then_some(name)
}

/// Removes `:line` and `:line:column`.
fn without_position(mut place: &str) -> &str {
    for _ in 0..2 {
        if let Some((path, number)) = place.rsplit_once(':')
            && number.parse::<u32>().is_ok()
        {
            place = path;
        }
    }
    place
}

fn python_frame(line: &str) -> Option<Frame<'_>> {
    let line = line.trim_start_matches([' ', '|']);
    let (path, rest) = line.strip_prefix("File \"")?.split_once("\", line ")?;
    Some(Frame {
        function: rest.split_once(", in ").map_or("", |(_, name)| name),
        path,
        ..Frame::default()
    })
}

/// `at name (place)` and `at place` of V8, `name@place` of Firefox and Safari, `at name(place)` of Java.
fn call_frame(line: &str) -> Option<Frame<'_>> {
    let Some(call) = line.trim_start().strip_prefix("at ") else {
        let (function, place) = line.split_once('@')?;
        let function = function.rsplit('*').next()?;
        let is_frame = place.contains("://") && !function.contains(": ");
        return script_frame(function, place).filter(|frame| is_frame && frame.path != place);
    };
    let call = call.trim_end_matches([' ', '{']);
    let call = call.strip_prefix("async ").unwrap_or(call);
    if let Some((function, place)) = call.split_once(" (") {
        return script_frame(function, place.strip_suffix(')')?);
    }
    if let Some((name, place)) = call.split_once('(')
        && !name.contains(':')
    {
        // A module or a class loader precedes the class, and an address follows a generated one.
        let function = before(name, "/0x").rsplit('/').next()?;
        let is_library = JAVA_LIBRARIES.iter().any(|name| function.starts_with(name));
        return Some(Frame {
            function,
            path: without_position(before(place, ")")),
            code: "",
            is_library: is_library || function.contains("$$") || function.contains("$Proxy"),
        });
    }
    script_frame("", call).filter(|frame| frame.path != call)
}

fn script_frame<'a>(function: &'a str, place: &'a str) -> Option<Frame<'a>> {
    let path = without_position(place.trim_end());
    // V8 adds the receiver's type and an alias, which depend on the caller.
    let function = before(function, " [as ").rsplit(['.', ' ']).next()?;
    Some(Frame {
        function: if function.contains('<') { "" } else { function },
        path,
        code: "",
        is_library: path == place || path.starts_with("node:") || path.starts_with("internal/"),
    })
}
