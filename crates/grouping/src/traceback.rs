//! Finds the exception whose stack trace a log message contains.

use serde_json::Value;

use crate::stack::{Frame, Stack, before, calls, kind, python};

/// The lines of an exception's message that are searched for its type.
const MESSAGE_LINES_MAX: usize = 20;
/// The words of such a line that are.
const TITLE_WORDS_MAX: usize = 64;
/// The objects of a line in JSON that are searched, from the outermost.
const DEPTH_MAX: usize = 3;
const PYTHON_START: &str = "Traceback (most recent call last):";
/// Every stack trace has one of these, also as a text in JSON.
const SIGNS: [&str; 7] = [
    " at ",
    "\tat ",
    "\\tat ",
    "Traceback (",
    "goroutine ",
    "Stack trace:",
    ":in ",
];

/// The columns of an exception.
#[derive(Debug, PartialEq, Eq)]
pub struct Traceback {
    pub kind: String,
    pub message: String,
    /// From its first line to the end of the text.
    pub stack: String,
}

/// Takes a message, or a line in JSON with a stack trace in any member. It needs a type and a frame.
#[must_use]
pub fn traceback(line: &str) -> Option<Traceback> {
    let is_json = line.starts_with('{');
    if !(line.contains('\n') || (is_json && line.contains("\\n")))
        || !SIGNS.iter().any(|sign| line.contains(sign))
    {
        return None;
    }
    match is_json.then(|| serde_json::from_str(line)) {
        Some(Ok(value)) => in_json(&value, DEPTH_MAX),
        _ => in_text(line),
    }
}

fn in_json(value: &Value, depth: usize) -> Option<Traceback> {
    match value {
        Value::Object(members) => {
            let depth = depth.checked_sub(1)?;
            members.values().find_map(|member| in_json(member, depth))
        }
        // A container's runtime wraps a logger's line.
        Value::String(text) if text.starts_with('{') => {
            in_json(&serde_json::from_str(text).ok()?, depth)
        }
        Value::String(text) if text.contains('\n') => in_text(text),
        _ => None,
    }
}

fn in_text(text: &str) -> Option<Traceback> {
    let (kind, message, stack) = of_python(text).or_else(|| of_others(text))?;
    Some(Traceback {
        kind: kind.to_owned(),
        message: message.trim().to_owned(),
        stack: stack.trim_end().to_owned(),
    })
}

/// The type, the message and the stack trace.
type Found<'a> = (&'a str, &'a str, &'a str);

/// The type follows the frames of the last exception, or else of its group.
fn of_python(text: &str) -> Option<Found<'_>> {
    let start = text.find(PYTHON_START)?;
    let group = text[..start].strip_suffix("  + Exception Group ");
    let stack = &text[group.map_or(start, str::len)..];
    let last = stack.rfind(&format!("\n{PYTHON_START}")).unwrap_or(0);
    let lines = stack[last..].lines();
    let mut lines = lines.map(|line| line.strip_prefix("  | ").unwrap_or(line));
    lines.find_map(python::frame)?;
    let title = lines.find(|line| !line.starts_with(' '))?;
    let message = title.split_once(": ").map_or("", |(_, message)| message);
    Some((kind(title)?, message, stack))
}

/// The type precedes the frames.
fn of_others(text: &str) -> Option<Found<'_>> {
    let offset = |part: &str| part.as_ptr().addr() - text.as_ptr().addr();
    let first = text.lines().skip(1).find(|line| starts_frames(line))?;
    let head = text[..offset(first)].trim_end();
    let mut titles = head.lines().rev().take(MESSAGE_LINES_MAX);
    let (kind, start) = match first.trim_start().split(' ').next()? {
        "goroutine" => titles.find_map(of_go)?,
        "from" => titles.find_map(of_ruby)?,
        _ => {
            // .NET prints the causes between the reported exception and the first frame.
            let kind = (titles.filter(|line| !line.starts_with(" ---> "))).find_map(type_in)?;
            (kind, kind)
        }
    };
    let (stack, title) = (&text[offset(start)..], before(&head[offset(start)..], "\n"));
    let message = match title.split_once(": ") {
        Some((_, message)) if title.ends_with(&format!("({kind})")) => {
            message.rsplit_once(" (").map_or("", |(message, _)| message)
        }
        Some((_, message)) if first == "Stack trace:" => before(message, " in /"),
        Some((_, message)) => before(message, " ---> "),
        None => "",
    };
    (!Stack::of(stack).frames.is_empty()).then_some((kind, message, stack))
}

fn starts_frames(line: &str) -> bool {
    let call = line.trim_start();
    let is_indented = call.len() < line.len();
    let has_place = |frame: Frame<'_>| match frame.is_script {
        true => {
            frame.path == "<anonymous>"
                || (!frame.position.is_empty() && frame.path.contains(['.', '/', ':']))
        }
        false => frame.function.contains('.') && !frame.function.contains(' '),
    };
    (is_indented && call.starts_with("at ") && calls::frame(line).is_some_and(has_place))
        || (is_indented && call.starts_with("from ") && call.contains(":in "))
        || (line.starts_with("goroutine ") && line.ends_with("]:"))
        || line == "Stack trace:"
}

/// The type of a panic, and the line from where it starts.
fn of_go(line: &str) -> Option<(&str, &str)> {
    let start = &line[line
        .find("panic: ")
        .or_else(|| line.find("panic serving "))?..];
    Some(("panic", start))
}

/// As in `shop.rb:3:in 'price': no product (KeyError)`.
fn of_ruby(line: &str) -> Option<(&str, &str)> {
    let (_, name) = line.strip_suffix(')')?.rsplit_once(" (")?;
    let place = line.find(":in ")?;
    Some((
        name,
        &line[line[..place].rfind(' ').map_or(0, |at| at + 1)..],
    ))
}

/// The type in a line such as `Failed: shop.CardError: declined`.
fn type_in(line: &str) -> Option<&str> {
    let is_type = |word: &&str| {
        let name = word.trim_end_matches(':');
        // Elsewhere in a line, such a name is as likely that of a logger.
        let is_qualified = line.starts_with(name)
            && (name.rsplit_once('.')).is_some_and(|(_, end)| end.starts_with(char::is_uppercase));
        (name.len() < word.len() || line.ends_with(word) || line.contains(&format!("{name} [")))
            && (is_qualified || name.ends_with("Error") || name.ends_with("Exception"))
            && name
                .chars()
                .all(|one| one.is_alphanumeric() || "._$\\".contains(one))
    };
    let mut words = line
        .split_whitespace()
        .take(TITLE_WORDS_MAX)
        .filter(is_type);
    let first = words.next()?;
    // A logger may put `Error:` before the exception.
    let word = words.next().filter(|_| first == "Error:").unwrap_or(first);
    Some(word.trim_end_matches(':'))
}
