//! Recognises the statements that a session handles itself. All others go to the engine.

use super::failure::{self, Failure};
use super::lexer::{Tokens, unquoted};
use super::{copy, settings};

/// No statement about a session needs more.
const COMMAND_BYTES_MAX: usize = 2 << 10;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Command {
    Empty,
    /// A statement with rows.
    Query {
        sql: String,
        is_show: bool,
        /// Set if the rows are sent as those of `COPY`.
        copy: Option<copy::Options>,
    },
    /// With the isolation level, if it names one.
    Begin(Option<String>),
    End {
        commits: bool,
    },
    Savepoint(String),
    Release(String),
    RollbackTo(String),
    /// Without a value, it resets the setting.
    Set {
        name: String,
        value: Option<String>,
        is_local: bool,
    },
    ResetAll,
    DiscardAll,
    /// Without a name, all statements.
    Deallocate(Option<String>),
    CloseAll,
    /// It has nothing to act on here, and completes with this tag.
    Nothing(&'static str),
}

/// Reads one statement.
pub(super) fn parse(sql: &str) -> Result<Command, Failure> {
    let first = Tokens(sql).next().unwrap_or_default();
    let first = &*first.get(..16).unwrap_or(first).to_ascii_lowercase();
    let refused = |code, message: &str| {
        Err(Failure::new(
            code,
            format!("{}: {message}", first.to_uppercase()),
        ))
    };
    match first {
        "" => return Ok(Command::Empty),
        "begin" | "start" | "commit" | "end" | "rollback" | "abort" | "savepoint" | "release"
        | "set" | "reset" | "show" | "discard" | "deallocate" | "close" | "unlisten" => {}
        "copy" => {
            let (sql, options) = copy::parse(sql)?;
            return Ok(Command::Query {
                sql,
                is_show: false,
                copy: Some(options),
            });
        }
        "declare" | "fetch" | "prepare" | "execute" => {
            let message = "not supported; use the driver's prepared statements and fetch size";
            return refused(failure::NOT_SUPPORTED, message);
        }
        "insert" | "update" | "delete" | "merge" | "truncate" | "create" | "alter" | "drop"
        | "grant" | "revoke" => return refused(failure::READ_ONLY, "this connection only reads"),
        _ => return Ok(query(sql.to_owned(), false)),
    }
    if sql.len() > COMMAND_BYTES_MAX {
        let message = format!("{} bytes, limit {COMMAND_BYTES_MAX}", sql.len());
        return refused(failure::LIMIT, &message);
    }
    let tokens: Vec<_> = Tokens(sql).map(folded).collect();
    let tokens: Vec<_> = tokens.iter().map(String::as_str).collect();
    match tokens[..] {
        ["show", "all"] => {
            let sql = "SELECT name, setting, short_desc AS description FROM pg_settings";
            Ok(query(sql.to_owned(), true))
        }
        ["show", ref name @ ..] => {
            let name = settings::canonical(&setting(name).unwrap_or_default())?;
            Ok(query(
                format!("SELECT current_setting('{name}') AS \"{name}\""),
                true,
            ))
        }
        _ => about_session(&tokens).map_or_else(
            || {
                refused(
                    failure::SYNTAX,
                    &format!("this form is not supported: {sql:.200}"),
                )
            },
            Ok,
        ),
    }
}

fn query(sql: String, is_show: bool) -> Command {
    Command::Query {
        sql,
        is_show,
        copy: None,
    }
}

fn folded(token: &str) -> String {
    match token.contains(['\'', '"']) {
        true => token.to_owned(),
        false => token.to_ascii_lowercase(),
    }
}

fn about_session(tokens: &[&str]) -> Option<Command> {
    let tokens = match tokens {
        [first, "work" | "transaction", rest @ ..] if !matches!(*first, "set" | "reset") => {
            &[&[*first], rest].concat()
        }
        _ => tokens,
    };
    Some(match tokens {
        ["begin" | "start", modes @ ..] => Command::Begin(isolation(modes)?),
        ["commit" | "end"] => Command::End { commits: true },
        ["rollback" | "abort"] => Command::End { commits: false },
        ["savepoint", name] => Command::Savepoint(unquoted(name)?),
        ["release", "savepoint", name] | ["release", name] => Command::Release(unquoted(name)?),
        ["rollback", "to", "savepoint", name] | ["rollback", "to", name] => {
            Command::RollbackTo(unquoted(name)?)
        }
        [
            "set",
            "session",
            "characteristics",
            "as",
            "transaction",
            modes @ ..,
        ] => set_isolation("default_transaction_isolation", modes, false)?,
        ["set", "transaction", modes @ ..] => set_isolation("transaction_isolation", modes, true)?,
        ["set", "session", "authorization", "default"] => Command::Nothing("SET"),
        ["set", "local", rest @ ..] => set(rest, true)?,
        ["set", "session", rest @ ..] | ["set", rest @ ..] => set(rest, false)?,
        ["reset", "session", "authorization"] => Command::Nothing("RESET"),
        ["reset", "all"] => Command::ResetAll,
        ["reset", name @ ..] => assignment(setting(name)?, None, false),
        ["discard", "all"] => Command::DiscardAll,
        ["discard", "plans" | "sequences" | "temp" | "temporary"] => Command::Nothing("DISCARD"),
        ["deallocate", "prepare", name] | ["deallocate", name] => {
            Command::Deallocate((*name != "all").then_some(unquoted(name)?))
        }
        ["close", "all"] => Command::CloseAll,
        ["unlisten", _] => Command::Nothing("UNLISTEN"),
        _ => return None,
    })
}

/// The isolation level among the modes of a transaction; `None` if they are not valid.
fn isolation(mut modes: &[&str]) -> Option<Option<String>> {
    let mut level = None;
    loop {
        modes = match modes {
            [] => return Some(level),
            ["isolation", "level", "serializable", rest @ ..] => {
                level = Some("serializable".to_owned());
                rest
            }
            ["isolation", "level", first, second, rest @ ..] => {
                level = Some(format!("{first} {second}"));
                rest
            }
            ["read", "only" | "write", rest @ ..]
            | ["not", "deferrable", rest @ ..]
            | ["deferrable" | ",", rest @ ..] => rest,
            _ => return None,
        };
    }
}

fn set_isolation(name: &str, modes: &[&str], is_local: bool) -> Option<Command> {
    Some(match isolation(modes)? {
        Some(level) => assignment(name.to_owned(), Some(level), is_local),
        None => Command::Nothing("SET"),
    })
}

fn assignment(name: String, value: Option<String>, is_local: bool) -> Command {
    Command::Set {
        name,
        value,
        is_local,
    }
}

fn set(tokens: &[&str], is_local: bool) -> Option<Command> {
    let (name, value) = match tokens {
        ["time", "zone", value @ ..] => ("timezone".to_owned(), value),
        ["names", value @ ..] => ("client_encoding".to_owned(), value),
        ["schema", value @ ..] => ("search_path".to_owned(), value),
        _ => {
            let at = tokens
                .iter()
                .position(|token| matches!(*token, "=" | "to"))?;
            (setting(&tokens[..at])?, &tokens[at + 1..])
        }
    };
    let value = match value {
        [] => return None,
        ["default" | "local"] => None,
        _ => Some(joined(value)?),
    };
    Some(assignment(name, value, is_local))
}

fn setting(tokens: &[&str]) -> Option<String> {
    match tokens {
        ["time", "zone"] => Some("timezone".to_owned()),
        ["transaction", "isolation", "level"] => Some("transaction_isolation".to_owned()),
        _ => joined(tokens),
    }
}

fn joined(tokens: &[&str]) -> Option<String> {
    let parts = tokens.iter().map(|token| match *token {
        "," => Some(", ".to_owned()),
        _ => unquoted(token),
    });
    parts.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_value_is_set_as_written_and_other_words_never_panic() {
        const WORDS: [&str; 16] = [
            "SET",
            "show",
            "begin",
            "rollback",
            "to",
            "=",
            "time",
            "zone",
            "transaction",
            "isolation",
            "level",
            "'",
            "\"",
            ",",
            "ü",
            "--",
        ];
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..5_000 {
            let words = (0..random.usize(..7)).map(|_| WORDS[random.usize(..WORDS.len())]);
            let text = words.collect::<Vec<_>>().join(" ");
            drop(parse(&text));
            let sql = format!(
                "Set /**/ LOCAL a.B TO {}",
                watershed_schema::sql::literal(&text)
            );
            assert_eq!(
                parse(&sql),
                Ok(assignment("a.b".to_owned(), Some(text), true))
            );
        }
    }
}
