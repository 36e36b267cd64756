//! Stack traces of PHP: its own, and those of OpenTelemetry, which resemble Java's.

use super::{Frame, Stack, before, calls, is_in, is_number};

const LIBRARIES: &str = "Cake Doctrine GuzzleHttp Illuminate Laminas Laravel Livewire Monolog \
    OpenTelemetry Predis Slim Symfony Twig yii";
const CLOSURE: &str = "{closure}";

/// A file and a line.
type Place<'a> = (&'a str, &'a str);

/// The caller's place and the called function in `#0 /app/Cart.php(3): App\Store->find('hat')`.
pub(super) fn call(line: &str) -> Option<(Place<'_>, &str)> {
    let numbered = line.strip_prefix('#')?.split_once(' ');
    let (_, rest) = numbered.filter(|(number, _)| is_number(number))?;
    if let Some(name) = rest.strip_prefix("[internal function]: ") {
        return Some((("", ""), before(name, "(")));
    }
    let Some((place, name)) = rest.split_once("): ") else {
        return (rest.trim_end() == "{main}").then_some((("", ""), "{main}"));
    };
    let place = place.rsplit_once('(').filter(|(_, line)| is_number(line))?;
    Some((place, before(name, "(")))
}

/// Of chained exceptions the innermost is the first. The file of a function is on the line above it.
pub(super) fn read(text: &str) -> Stack<'_> {
    let header = before(before(text, "\n"), " in ");
    let name = before(
        header
            .split_once("Uncaught ")
            .map_or(header, |(_, rest)| rest),
        ":",
    );
    let mut stack = Stack {
        kind: Some(name).filter(|name| !name.is_empty() && !name.contains(' ')),
        is_cause: text.contains("\nNext "),
        ..Stack::default()
    };
    let mut place = ("", "");
    for line in text.lines() {
        if let Some((caller, name)) = call(line) {
            stack.frames.push(frame(name, place));
            place = caller;
        } else if !stack.frames.is_empty() {
            break;
        } else if let Some((start, number)) = line.trim_end_matches(')').rsplit_once(':')
            && is_number(number)
        {
            place = (start.rsplit(' ').next().unwrap_or(start), number);
        }
    }
    // The trace alone has no file for the raising function, which may be a library's.
    if let Some(first) = stack
        .frames
        .first_mut()
        .filter(|first| first.path.is_empty())
    {
        first.is_library = is_in(LIBRARIES, &first.function);
        first.is_ambiguous = true;
    }
    stack.mark_built_in(|_, frame| frame.function == CLOSURE);
    stack
}

pub(super) fn read_dotted(text: &str) -> Stack<'_> {
    let mut stack = calls::read(text, |line| {
        dotted_frame(line).or_else(|| built_in_frame(line))
    });
    stack.mark_built_in(|_, frame| frame.function == CLOSURE);
    stack
}

/// `at App.Cart.price(Cart.php:3)`.
pub(super) fn dotted_frame(line: &str) -> Option<Frame<'_>> {
    let call = line.trim_start().strip_prefix("at ")?.strip_suffix(')')?;
    let (name, place) = call.rsplit_once('(')?;
    let place = place.rsplit_once(':')?;
    matches!(place.0.rsplit_once('.'), Some((_, "php" | "phtml"))).then(|| frame(name, place))
}

/// It counts for `... 3 more`.
fn built_in_frame(line: &str) -> Option<Frame<'_>> {
    let call = line.trim_start().strip_prefix("at ")?;
    Some(frame(before(call, "("), ("", "")))
}

fn frame<'a>(name: &'a str, (path, position): Place<'a>) -> Frame<'a> {
    // The names of closures and anonymous classes can have a path and a line.
    let function = if name.contains("{closure") {
        CLOSURE.to_owned()
    } else {
        before(name, "@")
            .replace("->", ".")
            .replace("::", ".")
            .replace('\\', ".")
    };
    let is_in_vendor = path.contains("/vendor/") || path.contains("\\vendor\\");
    let owner = name
        .split_once(['.', '\\'])
        .filter(|_| !name.starts_with('{'));
    Frame {
        is_ambiguous: function.starts_with('{'),
        function: function.into(),
        path,
        position,
        owner: owner.map_or("", |(owner, _)| owner),
        is_library: path.is_empty() || is_in_vendor || is_in(LIBRARIES, name),
        ..Frame::default()
    }
}
