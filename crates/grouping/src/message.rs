//! The part of a message that tells apart the errors of one place in the code.

use crate::Rules;
use crate::stack::before;
use crate::template::{MASK, MESSAGE_BYTES_MAX, write_masked};
use crate::unspaced::has_unspaced;

/// Minifiers assign names up to this length, differently in each build.
pub(crate) const MINIFIED_BYTES_MAX: usize = 3;
/// Parts of the messages in which JavaScript engines quote source code.
const QUOTES_CODE: [&str; 5] = [" is not ", " is undefined", " is null", "Cannot ", "can't "];

/// The words that say little about a failure.
const FILLERS: &str = "a an are argument assertion be can cannot could error exception expected failed \
    failure field for has have in invalid invariant is missing must not of on parameter required \
    should the to unable violation was while with";
const SUBJECT_WORDS: usize = 2;

/// Appends the first words of a message that are neither values nor [`FILLERS`]. Later ones are too
/// often names, each of which would get a group.
pub(crate) fn write_subject(message: &str, rules: Rules, out: &mut String) {
    let mut template = String::new();
    write_masked(message, rules, &mut template);
    if template.starts_with('{') {
        return out.push_str(&template);
    }
    let is_unspaced = rules == Rules::Current && has_unspaced(&template);
    if is_unspaced {
        template = without_quoted(&template);
    }
    let unquoted = template.replace("n't", "");
    let words = unquoted
        .split(['"', '\'', '`'])
        .step_by(2)
        .flat_map(|part| part.split(' '));
    let mut left = SUBJECT_WORDS;
    for whole in words {
        let word = whole.trim_matches(|character: char| !character.is_alphabetic());
        if word.is_empty() || FILLERS.split(' ').any(|one| one.eq_ignore_ascii_case(word)) {
            continue;
        }
        out.extend([word, " "]);
        // The rest of a word with a value may be no more than its unit.
        left -= usize::from(!(is_unspaced && whole.contains(MASK) && has_unspaced(word)));
        if left == 0 {
            break;
        }
    }
}

/// Masks the text between the quotation marks of Chinese and Japanese.
fn without_quoted(mut rest: &str) -> String {
    let mut plain = String::new();
    while let Some((start, quoted)) = rest.split_once(['“', '‘', '「', '『', '《'])
        && let Some((_, end)) = quoted.split_once(['”', '’', '」', '』', '》'])
    {
        plain.extend([start, MASK]);
        rest = end;
    }
    plain + rest
}

/// Appends the template of a message without its values in double quotes. That of a script is the
/// same in all builds, and for common errors in all browsers.
pub(crate) fn write(message: &str, is_script: bool, rules: Rules, out: &mut String) {
    let message = message.trim_start();
    let message = &message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)];
    let plain = if !is_script {
        without_values(message)
    } else if message.starts_with("Minified React error #") {
        // The number is the message.
        return out.push_str(before(message, ";"));
    } else if let Some((value, property)) = access(message) {
        format!("{value} has no {property}")
    } else if let Some(name) = message.strip_prefix("Can't find variable: ") {
        without_short_names(&format!("{name} is not defined"))
    } else if quotes_code(message) {
        // Safari adds the whole call.
        without_short_names(&without_values(before(message, ". (In '")))
    } else {
        without_values(message)
    };
    if rules == Rules::Current && has_unspaced(&plain) && !plain.starts_with('{') {
        return write_masked(&without_quoted(&plain), rules, out);
    }
    write_masked(&plain, rules, out);
}

pub(crate) fn quotes_code(message: &str) -> bool {
    QUOTES_CODE.iter().any(|part| message.contains(part))
        || message.starts_with("Can't find variable: ")
}

/// `undefined` or `null`, and the property that was read or set on it.
fn access(message: &str) -> Option<(&str, &str)> {
    let of_v8 = ["Cannot read properties of ", "Cannot set properties of "];
    if let Some(rest) = of_v8.iter().find_map(|start| message.strip_prefix(start)) {
        return Some((before(rest, " "), rest.split('\'').nth(1)?));
    }
    if let Some(rest) = message.strip_prefix("can't access property ") {
        let property = before(rest.trim_start_matches('"'), ",");
        return Some((rest.rsplit(' ').next()?, before(property, "\"")));
    }
    let (value, code) = message.split_once(" is not an object (evaluating '")?;
    let code = before(code.strip_suffix("')")?, "=").trim_end();
    let property = match code.strip_suffix(']') {
        Some(code) => code
            .rsplit('[')
            .next()
            .filter(|index| index.parse::<u32>().is_ok()),
        None => code.rsplit_once('.').map(|(_, name)| name),
    };
    Some((value, property?))
}

/// JSON keeps its strings, because they are its message.
fn without_values(message: &str) -> String {
    let (mut plain, mut rest) = (String::new(), message);
    while let Some((start, quoted)) = rest.split_once(" \"")
        && !start.contains('{')
        && let Some((_, end)) = quoted.split_once('"')
    {
        plain.extend([start, " \"", MASK, "\""]);
        rest = end;
    }
    plain + rest
}

/// Minifiers rename variables, but not properties.
fn without_short_names(message: &str) -> String {
    let is_outside = |character: char| !character.is_alphanumeric() && !"_$".contains(character);
    let mut plain = String::new();
    for part in message.split_inclusive(is_outside) {
        let name = part.trim_end_matches(is_outside);
        let is_property = plain.ends_with('.') || plain.ends_with("property '");
        let is_kept = is_property || name.len() > MINIFIED_BYTES_MAX;
        plain.push_str(if is_kept { part } else { &part[name.len()..] });
    }
    plain
}
