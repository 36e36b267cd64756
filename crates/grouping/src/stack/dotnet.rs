//! The text of `Exception.ToString` in .NET.

use super::{Frame, Stack, before, is_in, kind};

const LIBRARIES: &str = "Amazon AutoMapper Azure Castle Dapper Grpc Hangfire MassTransit MediatR \
    Microsoft MongoDB MySqlConnector Newtonsoft Npgsql OpenTelemetry Polly Serilog StackExchange \
    Swashbuckle System";

/// The frames of the innermost exception come first, and those of its wrappers continue them.
pub(super) fn read(text: &str) -> Stack<'_> {
    let mut stack = Stack {
        kind: kind(before(before(text, "\n"), " (0x")),
        has_optional_paths: true,
        ..Stack::default()
    };
    for line in text.lines() {
        if let Some(frame) = frame(line) {
            stack.frames.push(frame);
        } else if let Some((_, inner)) = line.rsplit_once("---> ") {
            if !stack.frames.is_empty() {
                // A further exception of an `AggregateException`.
                break;
            }
            if let Some(inner) = kind(before(inner, " (0x")) {
                (stack.kind, stack.is_cause) = (Some(inner), true);
            }
        }
    }
    // Packages have no symbols, or paths that a reproducible build starts with `/_/`.
    let rank = |frame: &Frame<'_>| (!frame.path.is_empty(), !frame.path.starts_with("/_/"));
    let best = stack.own().map(rank).max();
    for frame in &mut stack.frames {
        frame.is_library |= Some(rank(frame)) < best;
    }
    stack
}

/// `at Shop.Cart.Price(String code) in /src/Cart.cs:line 3`, where the file is optional.
pub(super) fn frame(line: &str) -> Option<Frame<'_>> {
    let (name, rest) = line
        .trim_start_matches(' ')
        .strip_prefix("at ")?
        .split_once('(')?;
    let (parameters, rest) = rest.split_once(')')?;
    let path = rest
        .split_once(" in ")
        .and_then(|(_, place)| place.rsplit_once(":line "));
    // Java has a file in the brackets, or one of these.
    let is_java = ["Native Method", "Unknown Source"].contains(&parameters);
    let has_parameters =
        parameters.is_empty() || (parameters.contains(' ') && !parameters.contains(':'));
    if name.ends_with(' ') || is_java || !(has_parameters || path.is_some()) {
        return None;
    }
    // Lambdas and state machines have the name of their method in `<>`, among numbered names.
    let (class, generated) = name.split_at(name.find('<').unwrap_or(name.len()));
    let method = generated
        .split('<')
        .map(|part| before(part, ">"))
        .find(|part| !part.is_empty());
    let class = class
        .split(['[', ']'])
        .step_by(2)
        .collect::<String>()
        .replace('+', ".");
    Some(Frame {
        function: (class + method.unwrap_or("")).into(),
        path: path.map_or("", |(path, _)| path),
        owner: before(name, "."),
        // Methods that are compiled at run time have no class.
        is_library: is_in(LIBRARIES, name) || !name.contains('.'),
        is_ambiguous: method == Some("Main"),
        ..Frame::default()
    })
}
