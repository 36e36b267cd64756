//! Stack traces of Go's runtime and of `pkg/errors`, which have a function and its file on two lines.

use super::{Frame, Stack, before, is_in, is_number};

const STANDARD_LIBRARY: &str = "archive bufio bytes cmp compress container context crypto database \
    encoding errors expvar flag fmt hash html image internal io iter log maps math mime net os path \
    reflect regexp runtime slices sort strconv strings sync syscall testing text time unicode vendor";

/// The file in `\t/app/cart.go:12 +0x1d`.
pub(super) fn path(line: &str) -> Option<&str> {
    let (path, rest) = line.strip_prefix('\t')?.rsplit_once(':')?;
    let is_source = matches!(path.rsplit_once('.'), Some((_, "go" | "s")));
    (is_source && is_number(before(rest, " "))).then_some(path)
}

/// Of several goroutines or wrapped errors, the first counts.
pub(super) fn read(text: &str) -> Stack<'_> {
    let mut stack = Stack::default();
    let mut is_panic = text.starts_with("panic: ");
    for (call, place) in text.lines().zip(text.lines().skip(1)) {
        let ends = ["goroutine ", "created by ", "runtime.goexit"];
        if !stack.frames.is_empty() && ends.iter().any(|end| call.starts_with(end)) {
            break;
        }
        stack.starts_at_handler |= call.starts_with("goroutine ");
        let Some(path) = path(place) else { continue };
        let name = match call.rsplit_once('(') {
            Some((name, _)) if call.ends_with(')') => name,
            _ => call,
        };
        if matches!(name, "panic" | "runtime.gopanic") {
            // The frames so far are those of the code that recovers.
            stack.frames.clear();
            is_panic = true;
        } else {
            stack.frames.push(frame(name, path));
        }
    }
    stack.starts_at_handler &= !is_panic;
    stack
}

fn frame<'a>(name: &'a str, path: &'a str) -> Frame<'a> {
    let function = name.rsplit('/').next().unwrap_or(name).replace("[...]", "");
    let is_numbered = |part: &&str| {
        let mut starts = ["", "func", "gowrap", "deferwrap"].iter();
        starts.any(|start| part.strip_prefix(start).is_some_and(is_number))
    };
    let mut parts = before(&function, "-range").rsplit('.').peekable();
    let is_closure = parts.peek().is_some_and(is_numbered);
    // Inlining puts the names of callers before that of the enclosing function.
    let enclosing = parts.find(|part| !is_numbered(part)).filter(|_| is_closure);
    Frame {
        function: match enclosing {
            Some(enclosing) => format!("{enclosing}.func").into(),
            None => before(&function, "-range").to_owned().into(),
        },
        path,
        is_library: is_in(STANDARD_LIBRARY, name)
            || ["/pkg/mod/", "/vendor/", "@v"]
                .iter()
                .any(|part| path.contains(part)),
        is_ambiguous: is_closure,
        number: name
            .rsplit_once(".func")
            .filter(|_| is_closure)
            .map_or("", |(_, number)| number),
        ..Frame::default()
    }
}
