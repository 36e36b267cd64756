//! Tracebacks of Python.

use super::{Frame, Stack, kind, without_mark};

/// Of chained tracebacks, the last is that of the reported exception.
pub(super) fn read(text: &str) -> Stack<'_> {
    let mut stack = Stack::default();
    for line in text.lines() {
        if line.starts_with("Traceback (") {
            stack = Stack::default();
        } else if let Some(frame) = frame(line) {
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

pub(crate) fn frame(line: &str) -> Option<Frame<'_>> {
    let (line, is_own) = without_mark(line.trim_start_matches([' ', '|']));
    let (path, rest) = line.strip_prefix("File \"")?.split_once("\", line ")?;
    Some(Frame {
        function: rest.split_once(", in ").map_or("", |(_, name)| name).into(),
        path,
        is_own,
        ..Frame::default()
    })
}
