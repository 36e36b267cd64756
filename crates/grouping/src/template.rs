//! Masks the parts of a message that look like values.

use crate::Rules;
use crate::json_line::message_in;
use crate::unspaced::{has_unspaced, is_particle, runs};

/// Replaces a value.
pub(crate) const MASK: &str = "<*>";
/// The rest of a longer message is ignored.
pub(crate) const MESSAGE_BYTES_MAX: usize = 1024;

const SPACE: u8 = 1;
const PUNCTUATION: u8 = 2;
const IN_VALUE: u8 = 4;
const CLASSES: [u8; 256] = {
    let mut classes = [0; 256];
    let mut byte = 0_u8;
    while byte < 128 {
        classes[byte as usize] = match byte {
            0..=b' ' => SPACE,
            b'=' | b',' | b';' | b'(' | b')' | b'[' | b']' | b'{' | b'}' | b'"' | b'\'' | b'|' => {
                PUNCTUATION
            }
            b'0'..=b'9' | b'@' => IN_VALUE,
            _ => 0,
        };
        byte += 1;
    }
    classes
};

/// Appends the template of a message's first line: its words between single spaces, without colour
/// codes, and with `<*>` for each run of values. That of a line in JSON is the template of its message.
///
/// Files store the results, and rules name them. A change needs a new version of the derived column.
pub fn write_template(line: &str, out: &mut String) {
    write_line(line, Rules::Current, out);
}

/// The same in release 0.1.4, where a digit masked all up to the next space. No line has changed to a
/// template that another had then, unless a bracket or a colour code ended its value.
pub fn write_earlier_template(line: &str, out: &mut String) {
    write_line(line, Rules::Of014, out);
}

fn write_line(line: &str, rules: Rules, out: &mut String) {
    let line = line.trim_start();
    write_masked(message_in(line).as_deref().unwrap_or(line), rules, out);
}

/// The same with all members of a line in JSON.
pub(crate) fn write_masked(message: &str, rules: Rules, out: &mut String) {
    let message = message.trim_start();
    let message = &message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)];
    let (bytes, start) = (message.as_bytes(), out.len());
    let (mut at, mut has_space) = (0, false);
    while let Some(&byte) = bytes.get(at) {
        let class = CLASSES[usize::from(byte)];
        let mut end = at + 1;
        if byte == 0x1b && bytes.get(end) == Some(&b'[') {
            let parameters = bytes[at + 2..]
                .iter()
                .take_while(|b| (b'0'..=b'?').contains(b));
            end += 1 + parameters.count();
            end += usize::from(bytes.get(end).is_some_and(u8::is_ascii_alphabetic));
        } else if byte == b'\n' && !message.starts_with('{') {
            break;
        } else if class == SPACE {
            has_space = out.len() > start;
        } else {
            let mut seen = class;
            while class != PUNCTUATION
                && let Some(next) = bytes.get(end).map(|next| CLASSES[usize::from(*next)])
                && next & (SPACE | PUNCTUATION) == 0
            {
                seen |= next;
                end += 1;
            }
            let has_space = std::mem::take(&mut has_space);
            let (word, is_value) = (&message[at..end], seen & IN_VALUE != 0);
            if is_value && rules == Rules::Current && has_unspaced(word) {
                push_phrases(word, has_space, start, out);
            } else {
                push_word(word, is_value, has_space, start, out);
            }
        }
        at = end;
    }
}

/// Appends a word in which a value ends where the script changes.
fn push_phrases(word: &str, has_space: bool, start: usize, out: &mut String) {
    let (kept, mut masked) = (label(word), String::new());
    for (run, is_phrase) in runs(&word[kept.len()..]) {
        let follows_value = masked.ends_with(MASK);
        if !is_phrase && run.contains(|one: char| one.is_ascii_digit() || one == '@') {
            masked.extend([label(run), MASK].into_iter().filter(|_| !follows_value));
        } else if !(follows_value && (!is_phrase || is_particle(run))) {
            masked.push_str(run);
        }
    }
    if masked == MASK {
        return push_word(word, true, has_space, start, out);
    }
    // In a list of values, only the last has the rest of the sentence.
    let rest = masked.strip_prefix(MASK).filter(|_| kept.is_empty());
    if rest.is_some() {
        push_word("", true, has_space, start, out);
    } else if has_space {
        out.push(' ');
    }
    out.extend([kept, rest.unwrap_or(&masked)]);
}

/// Appends a word or a punctuation mark to the template that begins at `start`. A value absorbs its
/// unit, further values of a list, and a value in brackets, as in `2048 B (2 KB)`.
fn push_word(word: &str, is_value: bool, has_space: bool, start: usize, out: &mut String) {
    let before = &out[start..];
    let follows_value = before.ends_with(MASK);
    if word == ")" {
        let rest = before
            .strip_suffix(MASK)
            .unwrap_or(before)
            .strip_suffix('(');
        if let Some(rest) = rest.map(str::trim_end).filter(|rest| rest.ends_with(MASK)) {
            return out.truncate(start + rest.len());
        }
    }
    let is_value = is_value || is_in_date(word) || (follows_value && is_unit(word));
    let kept = if is_value { label(word) } else { word };
    if kept.is_empty() && follows_value {
        return;
    }
    if kept.is_empty() && before.ends_with("<*>,") {
        return out.truncate(out.len() - 1);
    }
    if has_space {
        out.push(' ');
    }
    out.push_str(kept);
    if is_value {
        out.push_str(MASK);
    }
}

#[rustfmt::skip]
fn is_in_date(word: &str) -> bool {
    matches!(word, "Mon" | "Tue" | "Wed" | "Thu" | "Fri" | "Sat" | "Sun" | "Jan" | "Feb" | "Mar"
        | "Apr" | "May" | "Jun" | "Jul" | "Aug" | "Sep" | "Oct" | "Nov" | "Dec")
}

#[rustfmt::skip]
fn is_unit(word: &str) -> bool {
    matches!(word, "B" | "bytes" | "kB" | "KB" | "MB" | "GB" | "KiB" | "MiB" | "GiB"
        | "ns" | "us" | "µs" | "ms" | "s" | "sec" | "min")
}

/// The start of a word that names its value, as in `port:80` and `/orders/12`.
fn label(word: &str) -> &str {
    let mut end = 0;
    for (at, byte) in word.bytes().enumerate() {
        match byte {
            b':' if at > 0 => end = at + 1,
            b'/' if at > 0 && word.starts_with('/') => end = at + 1,
            b'0'..=b'9' | b'@' | b'.' => break,
            _ => {}
        }
    }
    &word[..end]
}
