//! Splits SQL into tokens and statements, in one pass and without allocating.
//!
//! It accepts every text. A quote or comment without an end takes the rest, for the parser to refuse.

/// The tokens of a text, without white space and comments. Texts and names keep their quotes.
pub(super) struct Tokens<'a>(pub(super) &'a str);

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii()
}

/// The length of a text or a name whose opening quote is at `start`.
fn quoted(bytes: &[u8], start: usize, has_escapes: bool) -> usize {
    let (quote, mut at) = (bytes[start], start + 1);
    while let Some(byte) = bytes.get(at) {
        match *byte {
            b'\\' if has_escapes => at += 2,
            byte if byte == quote && bytes.get(at + 1) == Some(&quote) => at += 2,
            byte if byte == quote => return at + 1,
            _ => at += 1,
        }
    }
    bytes.len()
}

/// The length of a comment, which may contain others.
fn comment(bytes: &[u8]) -> Option<usize> {
    let (mut depth, mut at) = (1_usize, 2);
    while depth > 0 {
        match bytes.get(at..at + 2)? {
            b"/*" => (depth, at) = (depth + 1, at + 2),
            b"*/" => (depth, at) = (depth - 1, at + 2),
            _ => at += 1,
        }
    }
    Some(at)
}

/// The length of `$1` or of `$tag$ … $tag$`.
fn dollar(text: &str) -> usize {
    let end = 1 + text
        .bytes()
        .skip(1)
        .take_while(|byte| is_word(*byte))
        .count();
    if !text[end..].starts_with('$') || text.as_bytes()[1].is_ascii_digit() {
        return end;
    }
    let (tag, rest) = text.split_at(end + 1);
    rest.find(tag).map_or(text.len(), |at| at + 2 * tag.len())
}

impl<'a> Iterator for Tokens<'a> {
    type Item = &'a str;

    fn next(&mut self) -> Option<&'a str> {
        loop {
            let text = self.0.trim_ascii_start();
            let bytes = text.as_bytes();
            let (length, is_comment) = match bytes {
                [] => return None,
                [b'-', b'-', ..] => (text.find('\n').unwrap_or(text.len()), true),
                [b'/', b'*', ..] => comment(bytes).map_or((text.len(), false), |end| (end, true)),
                [b'\'' | b'"' | b'`', ..] => (quoted(bytes, 0, false), false),
                [b'e' | b'E', b'\'', ..] => (quoted(bytes, 1, true), false),
                [b'$', ..] => (dollar(text), false),
                [first, ..] if is_word(*first) => {
                    let word = bytes
                        .iter()
                        .take_while(|byte| is_word(**byte) || **byte == b'$');
                    (word.count(), false)
                }
                _ => (1, false),
            };
            let token;
            (token, self.0) = text.split_at(length);
            if !is_comment {
                return Some(token);
            }
        }
    }
}

/// The statements that are not empty, without their semicolons.
pub(super) fn statements(text: &str) -> impl Iterator<Item = &str> + Send {
    let mut tokens = Tokens(text);
    std::iter::from_fn(move || {
        let first = tokens.find(|token| *token != ";")?;
        let start = text.len() - tokens.0.len() - first.len();
        let end = match tokens.find(|token| *token == ";") {
            Some(_) => text.len() - tokens.0.len() - 1,
            None => text.len(),
        };
        Some(&text[start..end])
    })
}

/// The content of a text or a name.
pub(super) fn unquoted(token: &str) -> Option<String> {
    for quote in ["'", "\""] {
        if let Some(rest) = token.strip_prefix(quote) {
            return Some(rest.strip_suffix(quote)?.replace(&quote.repeat(2), quote));
        }
    }
    (!token.contains(['\'', '$'])).then(|| token.to_owned())
}

/// The highest number of a parameter.
pub(super) fn parameter_count(sql: &str) -> usize {
    let numbers = Tokens(sql).filter_map(|token| token.strip_prefix('$')?.parse::<u16>().ok());
    numbers.max().map_or(0, usize::from)
}

/// The numbers of the parameters that are cast to `oid[]`.
pub(super) fn lists_of_oids(sql: &str) -> impl Iterator<Item = usize> {
    let mut tokens = Tokens(sql);
    let with_rest = std::iter::from_fn(move || Some((tokens.next()?, tokens.0)));
    let lists = with_rest.filter(|(_, rest)| rest.starts_with("::oid[]"));
    lists.filter_map(|(token, _)| token.strip_prefix('$')?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn semicolons_split_only_outside_quotes_and_comments() {
        const WHOLE: [&str; 10] = [
            "a$b$",
            "$7",
            "';'''",
            "\";\"",
            r"E'\';'",
            r"'\'",
            "$$;$$",
            "$t$;$$;$t$",
            "1 /*;/*;*/;*/",
            "ü --;\n",
        ];
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..5_000 {
            let mut statement = |_| {
                let parts = (0..random.usize(1..4)).map(|_| WHOLE[random.usize(..WHOLE.len())]);
                parts.collect::<Vec<_>>().join(" ")
            };
            let written: Vec<_> = (0..3).map(&mut statement).collect();
            let text = written.join("; ;");
            assert_eq!(statements(&text).collect::<Vec<_>>(), written, "{text}");
            assert_eq!(parameter_count(&text), 7 * usize::from(text.contains("$7")));
            let damaged: String = text.chars().filter(|_| random.u8(..5) > 0).collect();
            assert!(statements(&damaged).all(|statement| !statement.is_empty()));
        }
        assert_eq!(statements(" -- ping\n; /* */").count(), 0);
    }
}
