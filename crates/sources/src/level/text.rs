//! The level in the header of a line of text.
//!
//! A header has times, numbers, names such as `shop.cart`, `key=value` and anything in brackets.
//! Plain words start the message, where a level's name means nothing. A wrong level is worse than
//! none, because rules drop lines by their level.

use crate::normalize::log_level;

const HEADER_BYTES_MAX: usize = 512;
const HEADER_TOKENS_MAX: usize = 16;

const ESCAPE: u8 = 0x1b;

// The classes of bytes, as bits.
const END: u8 = 0;
const UPPER: u8 = 1;
const LOWER: u8 = 2;
const OTHER: u8 = 4;

static CLASSES: [u8; 256] = {
    let (mut classes, mut byte) = ([LOWER; 256], 0_u8);
    while byte.is_ascii() {
        classes[byte as usize] = match byte {
            ..=b' ' | b'[' | b']' | b'(' | b')' | b'<' | b'>' | b'{' | b'}' => END,
            b'|' | b':' | b',' | b'=' | b'"' | b'/' => END,
            b'A'..=b'Z' => UPPER,
            b'a'..=b'z' | b'\'' => LOWER,
            _ => OTHER,
        };
        byte += 1;
    }
    classes
};

/// Whether a field holds a level. Of several, the lowest rank wins.
#[inline]
pub(super) fn rank(key: &str) -> Option<u8> {
    match key {
        "level" => Some(0),
        "severity" => Some(1),
        "log.level" => Some(2),
        "levelname" => Some(3),
        "@l" | "@level" | "Level" | "lvl" | "level_name" | "error_severity" => Some(4),
        "LogLevel" | "logLevel" | "loglevel" | "log_level" | "severity_text" => Some(5),
        _ => None,
    }
}

pub(super) fn level(line: &str) -> Option<&'static str> {
    match &line.as_bytes()[..line.len().min(HEADER_BYTES_MAX)] {
        [b'I' | b'W' | b'E' | b'F', rest @ ..] if is_time_of_klog(rest) => log_level(0, &line[..1]),
        // Go's runtime.
        _ if line.starts_with("fatal error: ") => Some("fatal"),
        bytes => Header {
            line,
            bytes,
            ..Header::default()
        }
        .level(),
    }
}

/// As in `E1231 20:12:16`. glog adds the year.
fn is_time_of_klog(bytes: &[u8]) -> bool {
    let digits = run(bytes, |byte| byte.is_ascii_digit());
    matches!((digits, &bytes[digits..]), (4 | 8, [b' ', _, _, b':', ..]))
}

#[derive(Default)]
struct Header<'a> {
    line: &'a str,
    bytes: &'a [u8],
    at: usize,
    open_brackets: usize,
    has_time: bool,
    /// Whether there was a token outside brackets.
    has_token: bool,
    /// Whether there was one other than a number, as in `db.Query error:`.
    has_name: bool,
    /// One plain word after the time may be the name of a logger.
    has_word: bool,
}

impl Header<'_> {
    fn level(mut self) -> Option<&'static str> {
        for _ in 0..HEADER_TOKENS_MAX {
            let before = self.skip_separators()?;
            let (start, is_outside) = (self.at, self.open_brackets == 0);
            if self.bytes[start].is_ascii_digit() {
                self.skip_number();
                // Access logs are frequent, and have no level.
                if let Some([b'0'..=b'9', ..]) = self.bytes[self.at..].strip_prefix(b" - - [") {
                    return None;
                }
                self.has_token |= is_outside;
                continue;
            }
            let mut classes = END;
            self.at += run(&self.bytes[start..], |byte| {
                classes |= CLASSES[usize::from(byte)];
                CLASSES[usize::from(byte)] != END
            });
            let token = self.line.get(start..self.at)?;
            let after = without_colours(&self.bytes[self.at..]);
            if after.starts_with(b"=") {
                self.at = self.bytes.len() - after.len() + 1;
                let value = self.skip_value();
                if rank(token).is_some() && !self.has_word {
                    return log_level(
                        0,
                        self.line
                            .get(value..self.at)
                            .filter(|_| self.at < HEADER_BYTES_MAX)?,
                    );
                }
            } else if let Some(level) = self.level_of(before, token, classes, after) {
                return Some(level);
            } else if is_outside && classes & OTHER == 0 && !self.is_of_header(token, classes) {
                if self.has_word || !self.has_time {
                    return None;
                }
                self.has_word = true;
            }
            self.has_token |= is_outside;
            self.has_name |= is_outside;
        }
        None
    }

    /// Moves to the next token, if the header has one. Returns the last separator other than a space.
    fn skip_separators(&mut self) -> Option<u8> {
        let mut last = b' ';
        loop {
            let byte = *self.bytes.get(self.at)?;
            match byte {
                b' ' => {}
                b'-' if self.bytes.get(self.at + 1) == Some(&b' ') => {}
                _ if CLASSES[usize::from(byte)] != END => return Some(last),
                b'[' | b'(' | b'<' | b'{' => self.open_brackets += 1,
                b']' | b')' | b'>' | b'}' => {
                    self.open_brackets = self.open_brackets.saturating_sub(1);
                }
                b'"' | b'\n' => return None,
                ESCAPE => {
                    let rest = without_colours(&self.bytes[self.at..]);
                    self.at = self.bytes.len() - rest.len();
                    continue;
                }
                _ => {}
            }
            last = if byte == b' ' { last } else { byte };
            self.at += 1;
        }
    }

    /// A date, a time, an address or an id. A long one counts as a time.
    fn skip_number(&mut self) {
        let start = self.at;
        loop {
            self.at += run(&self.bytes[self.at..], |byte| {
                CLASSES[usize::from(byte)] != END
            });
            match self.bytes[self.at..] {
                [b':' | b'/' | b',', b'0'..=b'9', ..] => self.at += 1,
                _ => break,
            }
        }
        self.has_time |= self.at - start >= "8:12PM".len();
    }

    /// Returns the start of the value.
    fn skip_value(&mut self) -> usize {
        let start = self.at;
        self.at += match &self.bytes[start..] {
            [quote @ (b'"' | b'\''), rest @ ..] => {
                let backslashes =
                    |end: usize| rest[..end].iter().rev().take_while(|byte| **byte == b'\\');
                let mut quotes = memchr::memchr_iter(*quote, rest);
                let end = quotes.find(|end| backslashes(*end).count() % 2 == 0);
                end.map_or(rest.len() + 1, |end| end + 2)
            }
            rest => run(rest, |byte| byte > b' ' && byte != b']'),
        };
        start
    }

    /// The level that a token names, if it is set apart as loggers do.
    fn level_of(&self, before: u8, token: &str, classes: u8, after: &[u8]) -> Option<&'static str> {
        let spaces = run(after, |byte| byte == b' ');
        let next = *without_colours(&after[spaces..]).first()?;
        let has_colon = after.starts_with(b":") && !after.starts_with(b"::");
        let is_in_place = self.has_time || !self.has_token;
        let is_enclosed = matches!((before, next), (b'[', b']') | (b'|', b'|') | (b'\t', b'\t'));
        let is_between = before == next && matches!(next, b'-' | b':');
        let is_level = match classes {
            // An indented line is part of a printed object.
            _ if has_colon && !self.has_time && self.bytes[0].is_ascii_whitespace() => false,
            UPPER if is_enclosed || is_between => true,
            UPPER if self.has_word => {
                let is_padded = spaces > 1 || self.bytes[..self.at - token.len()].ends_with(b"  ");
                is_padded && before != b':' || before == b']' || after.starts_with(b":  ")
            }
            // A part of a path, or the method of a request.
            UPPER if before == b'/' => next == b']',
            UPPER if token == "TRACE" && next == b'/' => false,
            UPPER => is_in_place && next != b'=' && !after.starts_with(b","),
            _ if self.has_word || !is_in_place || before == b'/' => false,
            // Monolog: `production.ERROR:`.
            _ if classes & OTHER != 0 => {
                let (_, name) = has_colon.then(|| token.rsplit_once('.'))??;
                return name
                    .bytes()
                    .all(|byte| byte.is_ascii_uppercase())
                    .then(|| named(name, after))?;
            }
            // Apache: `[core:error]`.
            _ if self.open_brackets > 0 => {
                is_enclosed || self.has_time && (before, next) == (b':', b']')
            }
            _ => is_enclosed || after.starts_with(b": ") && (before != b' ' || !self.has_name),
        };
        is_level.then(|| named(token, after))?
    }

    /// Whether a word is part of a date, the initial of Ruby's level, or Python's default logger.
    fn is_of_header(&self, word: &str, classes: u8) -> bool {
        const DATES: &[u8] = b"JanFebMarAprMayJunJulAugSepOctNovDecMonTueWedThuFriSatSun";
        match word.as_bytes() {
            [_] => classes == UPPER && self.bytes[self.at..].starts_with(b", ["),
            b"AM" | b"PM" | b"UTC" | b"GMT" | b"root" => true,
            &[a @ b'A'..=b'Z', b @ b'a'..=b'z', c] => DATES.as_chunks().0.contains(&[a, b, c]),
            _ => false,
        }
    }
}

fn named(word: &str, after: &[u8]) -> Option<&'static str> {
    match word {
        // The Go logger Logrus truncates levels to four characters.
        "TRAC" => Some("trace"),
        "DEBU" => Some("debug"),
        "FATA" | "PANI" => Some("fatal"),
        // MySQL.
        "Note" if after.starts_with(b"]") => Some("info"),
        "System" if after.starts_with(b"] [MY-") => Some("info"),
        // These are more often the name of a component, or an initial.
        "config" | "Config" | "CONFIG" | "log" | "Log" => None,
        _ if word.len() < 3 || word.starts_with('\'') || !word.is_ascii() => None,
        _ => log_level(0, word),
    }
}

/// The number of leading bytes that meet a condition.
#[inline]
fn run(bytes: &[u8], mut is_part: impl FnMut(u8) -> bool) -> usize {
    let end = bytes.iter().position(|byte| !is_part(*byte));
    end.unwrap_or(bytes.len())
}

#[inline]
fn without_colours(mut bytes: &[u8]) -> &[u8] {
    while let [ESCAPE, rest @ ..] = bytes {
        let parameters = run(rest, |byte| !byte.is_ascii_alphabetic());
        bytes = rest.get(parameters + 1..).unwrap_or_default();
    }
    bytes
}
