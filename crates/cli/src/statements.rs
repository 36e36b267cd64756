//! Splits SQL text into statements, and limits a statement to recent events.

/// Splits at semicolons outside of quotes and comments. Returns the finished statements and the
/// unfinished last one, without leading comments.
pub(crate) fn split(sql: &str) -> (Vec<&str>, Option<&str>) {
    let (mut finished, mut start, mut at) = (Vec::new(), None, 0);
    while let Some(next) = sql[at..].chars().next() {
        let rest = &sql[at..];
        let pairs = [
            ("--", "\n"),
            ("/*", "*/"),
            ("'", "'"),
            ("\"", "\""),
            ("`", "`"),
            ("$$", "$$"),
        ];
        let pair = pairs.into_iter().find(|(open, _)| rest.starts_with(open));
        let length = match pair {
            Some(("'", _)) if has_escapes(&sql[..at]) => escaped_length(rest),
            Some((open, close)) => rest[open.len()..]
                .find(close)
                .map(|end| open.len() + end + close.len()),
            None => Some(next.len_utf8()),
        };
        let is_comment = rest.starts_with("--") || (rest.starts_with("/*") && length.is_some());
        if next == ';' {
            finished.extend(start.take().map(|start| &sql[start..at]));
        } else if !is_comment && !next.is_whitespace() && next != '\u{feff}' {
            start.get_or_insert(at);
        }
        at += length.unwrap_or(rest.len());
    }
    (finished, start.map(|start| &sql[start..]))
}

/// Whether the literal after this text has the form `E'…'`.
fn has_escapes(before: &str) -> bool {
    before
        .strip_suffix(['e', 'E'])
        .is_some_and(|before| !before.ends_with(char::is_alphanumeric))
}

fn escaped_length(literal: &str) -> Option<usize> {
    let mut is_escaped = true;
    let end = literal.bytes().position(|byte| {
        let is_end = !is_escaped && byte == b'\'';
        is_escaped = !is_escaped && byte == b'\\';
        is_end
    });
    Some(end? + 1)
}

/// Replaces `$since` with the time. Without that placeholder, `events` has only later rows.
pub(crate) fn since(sql: &str, rfc3339: &str) -> anyhow::Result<String> {
    let time = format!("TIMESTAMP '{rfc3339}'");
    if sql.contains("$since") {
        return Ok(sql.replace("$since", &time));
    }
    let lower = sql.to_lowercase();
    anyhow::ensure!(
        !lower.contains("events_at") && !lower.contains("public.events"),
        "--since filters only the table `events`; write `timestamp >= $since` in this statement"
    );
    let (keyword, rest) = sql
        .trim_start()
        .split_once(char::is_whitespace)
        .unwrap_or((sql, ""));
    Ok(match keyword.to_lowercase().as_str() {
        "explain" | "analyze" | "verbose" => format!("{keyword} {}", since(rest, rfc3339)?),
        "describe" | "desc" | "show" => sql.to_owned(),
        _ => format!("WITH events AS (SELECT * FROM events WHERE timestamp >= {time}) ({sql}\n)"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn split_ignores_semicolons_in_quotes_and_comments() {
        let parts = [
            " ü",
            " 'a;''b'",
            " \"c;\"",
            " -- d;'\n",
            " /* ;' */",
            " $$;$$",
            r" E'\';'",
            r" LIKE'\'",
            " $1",
        ];
        let mut random = fastrand::Rng::with_seed(3);
        for _ in 0..500 {
            let mut statement = || {
                (0..random.u8(..6)).fold("SELECT".to_owned(), |text, _| {
                    text + random.choice(parts).unwrap()
                })
            };
            let [first, second, last] = [statement(), statement(), statement()];
            let script = format!("\u{feff}-- title\r\n{first};;\n{second}; {last}");
            assert_eq!(
                split(&script),
                (vec![first.as_str(), second.as_str()], Some(last.as_str()))
            );
        }
        assert_eq!(split("SELECT 1; -- end"), (vec!["SELECT 1"], None));
        assert_eq!(split("SELECT 'a;"), (vec![], Some("SELECT 'a;")));
    }
}
