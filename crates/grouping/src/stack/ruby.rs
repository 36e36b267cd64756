//! The texts of `full_message` and `backtrace` in Ruby.

use super::{Frame, Stack, before, is_number};

const LIBRARY_PATHS: [&str; 4] = ["/gems/", "/lib/ruby/", "/vendor/", "<internal:"];

/// The reported exception counts, because Ruby makes any that is being handled its cause.
pub(super) fn read(text: &str) -> Stack<'_> {
    let mut lines = Vec::from_iter(text.lines());
    if before(text, "\n").ends_with("(most recent call last):") {
        lines.reverse();
    }
    let (mut stack, mut blocks) = (Stack::default(), Vec::new());
    for line in lines {
        let Some(frame) = frame(line) else { continue };
        if let Some((_, message)) = line.split_once("': ") {
            if !stack.frames.is_empty() {
                break;
            }
            let name = message.rsplit_once('(').map(|(_, name)| before(name, ")"));
            stack.kind = name.map(|name| before(name.trim_start_matches("\x1b[1;4m"), "\x1b"));
        }
        blocks.push(line.contains("`block ") || line.contains("'block "));
        stack.frames.push(frame);
    }
    stack.mark_built_in(|at, _| blocks[at]);
    stack
}

/// `from cart.rb:3:in 'block in Cart#price'`. Before 3.4 a backtick opens the name, which has no class.
pub(super) fn frame(line: &str) -> Option<Frame<'_>> {
    let (place, label) = line.split_once(":in ")?;
    let label = before(label.strip_prefix(['`', '\''])?, "'");
    let (path, position) = place
        .rsplit_once(':')
        .filter(|(_, number)| is_number(number))?;
    let path = path
        .split_once("from ")
        .map_or(path, |(_, path)| path)
        .trim_start();
    let name = label.rsplit(" in ").next()?.rsplit(['#', '.']).next()?;
    // Rails numbers the methods of templates differently in each process.
    let function = if name.starts_with("_app_views_") {
        ""
    } else {
        name
    };
    Some(Frame {
        function: function.into(),
        path,
        position,
        is_library: LIBRARY_PATHS.iter().any(|part| path.contains(part)),
        // `<main>` or the body of a class.
        is_ambiguous: function.starts_with('<'),
        ..Frame::default()
    })
}
