//! Sentry's frames of Go, Ruby and PHP are stored in the format of JavaScript. This restores their own.

use std::borrow::Cow;

use super::{before, without_mark, without_position};

/// The function and the place in `    at Cart.Price (/app/cart.go:12)`, and whether it can be the application's.
fn frame(line: &str) -> Option<(&str, &str, bool)> {
    let (call, is_own) = without_mark(line.strip_prefix("    at ")?);
    let named = call
        .strip_suffix(')')
        .and_then(|call| call.rsplit_once(" ("));
    let (name, place) = named.unwrap_or(("", call));
    Some((name, place, is_own != Some(false)))
}

fn own(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let frames = text.lines().filter_map(frame);
    frames.filter_map(|(name, place, is_own)| is_own.then_some((name, place)))
}

/// Any other text stays as it is.
pub(crate) fn in_own_format(text: &str) -> Cow<'_, str> {
    let extension = own(text)
        .next()
        .and_then(|(_, place)| without_position(place).rsplit('.').next());
    let (mut parts, mut out) = (text.split("\n  [cause]: "), String::new());
    match extension {
        Some("go") => {
            let innermost = parts.filter(|part| own(part).next().is_some()).last();
            let frames = Vec::from_iter(own(innermost.unwrap_or(text)));
            // The SDK removes the frame of a panic, but not the closure that has recovered.
            let encloses = |(name, _): &(&str, &str)| {
                frames[0]
                    .0
                    .strip_prefix(name)
                    .is_some_and(|rest| rest.starts_with('.'))
            };
            for (name, place) in frames.iter().skip(usize::from(frames.iter().any(encloses))) {
                out.extend([".", name, "()\n\t", place, "\n"]);
            }
        }
        Some("rb" | "erb" | "rake") => {
            for (name, place) in own(parts.next().unwrap_or(text)) {
                out.extend([place, ":in '", name, "'\n"]);
            }
        }
        Some("php" | "phtml") => {
            for part in parts {
                let label = if out.is_empty() { "" } else { "Caused by: " };
                out.extend([label, &before(part, "\n").replace('\\', "."), "\n"]);
                for (name, place) in own(part) {
                    out.extend([
                        "\tat ",
                        if name.is_empty() { "{main}" } else { name },
                        "(",
                        place,
                        ")\n",
                    ]);
                }
            }
        }
        _ => return text.into(),
    }
    out.into()
}
