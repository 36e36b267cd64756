//! The template of a database's statement: its text without values, comments and lists of columns.

/// A longer template is cut.
const TEMPLATE_BYTES_MAX: usize = 1_000;
/// In a name with so many digits in a row, such as that of a savepoint or a partition, all digits are masked.
const GENERATED_DIGITS_MIN: usize = 3;
/// After the command, their statements have keys and values without quotes.
const OF_KEYS: [&str; 4] = ["redis", "valkey", "memcached", "aerospike"];
/// They have texts in double quotes, and escapes with a backslash.
const LIKE_MYSQL: [&str; 3] = ["mysql", "mariadb", "hive"];
const WITH_BACKSLASH: [&str; 2] = ["clickhouse", "neo4j"];
/// The words that end the columns of a `SELECT`.
const AFTER_COLUMNS: [&str; 5] = ["FROM", "UNION", "INTERSECT", "EXCEPT", "WHERE"];

/// Appends the template. The system is a value of OpenTelemetry's `db.system.name`.
pub fn write_statement_template(statement: &str, system: &str, out: &mut String) {
    let mut rest = statement.trim();
    if OF_KEYS.contains(&system) {
        let command = rest.chars().take_while(char::is_ascii_alphabetic);
        return out.extend(command.take(32).map(|one| one.to_ascii_uppercase()));
    }
    let is_json = rest.contains("\":") && (rest.starts_with('{') || system.ends_with("search"));
    let is_mysql = LIKE_MYSQL.contains(&system);
    let lexer = Lexer {
        is_json,
        has_double_quotes: is_json || is_mysql,
        has_backslash: is_json || is_mysql || WITH_BACKSLASH.contains(&system),
    };
    let (mut template, mut has_space) = (Template::default(), false);
    // The first value of a command of MongoDB is its collection.
    let mut names_collection = system == "mongodb" && is_json;
    while !rest.is_empty() && template.text.len() <= TEMPLATE_BYTES_MAX {
        let (token, length) = lexer.next(rest, template.text.chars().next_back());
        let (text, after) = rest.split_at(length);
        match token {
            Token::Space => {}
            Token::Value if names_collection && template.is_in_command() => {
                template.push(&masked(text), has_space);
            }
            Token::Value => template.push("?", has_space),
            Token::Name => template.push(&masked(text), has_space),
        }
        names_collection &= token != Token::Value;
        (rest, has_space) = (after, token == Token::Space);
    }
    let end = template.text.floor_char_boundary(TEMPLATE_BYTES_MAX);
    out.push_str(template.text[..end].trim_end_matches([';', ' ']));
    out.extend((end < template.text.len()).then_some('…'));
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Token {
    /// Also a comment.
    Space,
    /// A literal or a parameter.
    Value,
    /// A word, a quoted name or a sign.
    Name,
}

struct Lexer {
    is_json: bool,
    has_double_quotes: bool,
    has_backslash: bool,
}

fn is_in_word(one: char) -> bool {
    one.is_alphanumeric() || one == '_'
}

/// The length of the first `skipped` bytes and of the characters after them that pass a test.
fn run(text: &str, skipped: usize, test: impl Fn(char) -> bool) -> usize {
    text.len() - text[skipped..].trim_start_matches(test).len()
}

/// The length up to the end of a mark, or of all of a text that was cut before it.
fn through(text: &str, skipped: usize, mark: &str) -> usize {
    (text[skipped..].find(mark)).map_or(text.len(), |at| skipped + at + mark.len())
}

/// The length of a quoted text, in which a quote is doubled.
fn quoted(text: &str, has_backslash: bool) -> usize {
    let (bytes, mut at) = (text.as_bytes(), 1);
    while let Some(byte) = bytes.get(at) {
        match *byte {
            b'\\' if has_backslash => at += 2,
            own if own == bytes[0] && bytes.get(at + 1) == Some(&own) => at += 2,
            own if own == bytes[0] => return at + 1,
            _ => at += 1,
        }
    }
    text.len()
}

impl Lexer {
    /// The first token of a text that is not empty, and its length.
    fn next(&self, text: &str, previous: Option<char>) -> (Token, usize) {
        let mut characters = text.chars();
        let (first, second) = (characters.next().unwrap_or(' '), characters.next());
        let is_number = |one: char| is_in_word(one) || one == '.';
        let is_in_uuid = |one: char| one.is_ascii_hexdigit() || one == '-';
        match (first, second.unwrap_or(' ')) {
            _ if first.is_whitespace() => (Token::Space, run(text, 0, char::is_whitespace)),
            ('-', '-') => (Token::Space, through(text, 2, "\n")),
            ('/', '*') if !self.is_json => (Token::Space, through(text, 2, "*/")),
            ('\'', _) => (Token::Value, quoted(text, self.has_backslash)),
            ('"', _) if self.has_double_quotes => {
                let length = quoted(text, true);
                let is_key = self.is_json && text[length..].trim_start().starts_with(':');
                (if is_key { Token::Name } else { Token::Value }, length)
            }
            ('"' | '`', _) => (Token::Name, quoted(text, false)),
            ('E' | 'e', '\'') => (Token::Value, 1 + quoted(&text[1..], true)),
            ('N' | 'X' | 'x' | 'B' | 'b', '\'') => {
                (Token::Value, 1 + quoted(&text[1..], self.has_backslash))
            }
            ('$', _) if text[run(text, 1, char::is_alphabetic)..].starts_with('$') => {
                let tag = &text[..=run(text, 1, char::is_alphabetic)];
                (Token::Value, through(text, tag.len(), tag))
            }
            ('%', '(') => (Token::Value, through(text, 2, ")s")),
            ('%', 's') | ('?', _) | ('$', '0'..='9') => (Token::Value, run(text, 1, is_in_word)),
            (':' | '@', next) if is_in_word(next) && !self.is_json && previous != Some(first) => {
                let is_label = text.starts_with(':') && next.is_uppercase();
                let token = if is_label { Token::Name } else { Token::Value };
                (token, run(text, 1, is_in_word))
            }
            // Cassandra writes a UUID without quotes.
            _ if text.as_bytes().get(8) == Some(&b'-')
                && (text.get(..36)).is_some_and(|start| start.chars().all(is_in_uuid)) =>
            {
                (Token::Value, 36)
            }
            ('0'..='9', _) => (Token::Value, run(text, 0, is_number)),
            ('-', '0'..='9') if previous.is_none_or(|one| "=<>(,:[".contains(one)) => {
                (Token::Value, run(text, 1, is_number))
            }
            _ if is_in_word(first) => (Token::Name, run(text, 0, is_in_word)),
            _ => (Token::Name, first.len_utf8()),
        }
    }
}

fn masked(name: &str) -> std::borrow::Cow<'_, str> {
    let mut runs = name.split(|one: char| !one.is_ascii_digit());
    if runs.all(|digits| digits.len() < GENERATED_DIGITS_MIN) {
        return name.into();
    }
    let mut all = String::new();
    for one in name.chars() {
        match one.is_ascii_digit() {
            true if all.ends_with('?') => {}
            true => all.push('?'),
            false => all.push(one),
        }
    }
    all.into()
}

/// The statement, or a part of it in brackets.
#[derive(Clone, Copy, Default)]
struct Level {
    /// The position of its last comma.
    comma: Option<usize>,
    /// The position of the columns of its `SELECT` or `INSERT`, while they last.
    columns: Option<usize>,
}

#[derive(Default)]
struct Template {
    text: String,
    level: Level,
    outer: Vec<Level>,
    /// The brackets that are open within the columns that are being left out.
    skipped: Option<usize>,
    follows_distinct: bool,
    has_inserted: bool,
}

impl Template {
    /// Whether the next value is that of the first key of a document, and that key names a command.
    fn is_in_command(&self) -> bool {
        let commands =
            "find insert update delete aggregate count distinct findAndModify createIndexes";
        let key = self.text.trim_matches(['{', ' ', '"', ':']);
        commands.split(' ').any(|name| name == key)
    }

    fn push(&mut self, token: &str, mut has_space: bool) {
        let is = |word: &str| token.eq_ignore_ascii_case(word);
        let (opens, closes) = (
            ["(", "[", "{"].contains(&token),
            [")", "]", "}"].contains(&token),
        );
        // `IS DISTINCT FROM` compares two values.
        let is_compared = std::mem::replace(&mut self.follows_distinct, is("DISTINCT"));
        let ends_columns = token == ";" || AFTER_COLUMNS.into_iter().any(is) && !is_compared;
        match &mut self.skipped {
            Some(0) if closes || ends_columns => (self.skipped, has_space) = (None, !closes),
            Some(depth) => return *depth = *depth + usize::from(opens) - usize::from(closes),
            None => {}
        }
        if let Some(start) = self.level.columns.take_if(|_| token == ",") {
            self.text.truncate(start);
            self.text += if self.text.ends_with('(') {
                "…"
            } else {
                " …"
            };
            self.skipped = Some(0);
            return;
        }
        let is_apart =
            has_space && !closes && token != "," && !self.text.ends_with(['(', '[', '{']);
        if is_apart && !self.text.is_empty() || self.text.ends_with(',') {
            self.text.push(' ');
        }
        self.level.comma = (token == ",")
            .then_some(self.text.len())
            .or(self.level.comma);
        self.text += token;
        if opens {
            self.outer.push(std::mem::take(&mut self.level));
            let is_insert =
                (self.text.get(..6)).is_some_and(|it| it.eq_ignore_ascii_case("INSERT"));
            let is_first = is_insert && !std::mem::replace(&mut self.has_inserted, true);
            self.level.columns = is_first.then_some(self.text.len());
        } else if closes {
            self.level = self.outer.pop().unwrap_or_default();
        } else if is("SELECT") {
            self.level = Level {
                comma: None,
                columns: Some(self.text.len()),
            };
        } else if ends_columns {
            self.level = Level::default();
        }
        self.has_inserted |= is("VALUES");
        self.drop_repetition();
    }

    /// A list of values or of rows has one template for any length.
    fn drop_repetition(&mut self) {
        let Some((before, item)) = self.level.comma.map(|at| self.text.split_at(at)) else {
            return;
        };
        let item = item[1..].trim_start();
        if item.starts_with(['?', '(', '{', '[']) && before.ends_with(item) {
            self.text.truncate(before.len());
            self.level.comma = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn template(statement: &str, system: &str) -> String {
        let mut out = String::new();
        write_statement_template(statement, system, &mut out);
        out
    }

    #[test]
    fn values_and_columns_are_left_out_and_tables_stay() {
        let cases = r#"postgresql | SELECT "a"."id", coalesce(b, 1), c IS DISTINCT FROM d FROM "a" WHERE "a"."id" = %s LIMIT 21 | SELECT … FROM "a" WHERE "a"."id" = ? LIMIT ?
postgresql | select count(*) from t1 where a in (1, -2,3.5e3) and b = 'it''s' /*traceparent='00-ab'*/; | select count(*) from t1 where a in (?) and b = ?
postgresql | SELECT a FROM t WHERE p = 'C:\' AND q = E'a\'b' AND r = $x$ ' $x$ AND s IN ($1::int, $2::int) | SELECT a FROM t WHERE p = ? AND q = ? AND r = ? AND s IN (?::int)
postgresql | INSERT INTO t (a, b) VALUES (1, 'x'), (2, 'y'), (%(a)s, :b) RETURNING id | INSERT INTO t (…) VALUES (?) RETURNING id
postgresql | INSERT INTO t VALUES (1, now()), (2, now()) | INSERT INTO t VALUES (?, now())
postgresql | SELECT a FROM (SELECT a, b FROM u) x ORDER BY a, b | SELECT a FROM (SELECT … FROM u) x ORDER BY a, b
postgresql | SAVEPOINT "s139871_x12" | SAVEPOINT "s?_x?"
postgresql | UPDATE t SET a = 1, b = 'cut | UPDATE t SET a = ?, b = ?
mysql | SELECT * FROM `u` WHERE n = "Ann" AND m = 'a\'b' | SELECT * FROM `u` WHERE n = ? AND m = ?
microsoft.sql_server | SELECT [u].[a], [u].[b] FROM [u] WHERE [u].[n] = N'Ann' AND c = @__p_0 | SELECT … FROM [u] WHERE [u].[n] = ? AND c = ?
cassandra | SELECT a FROM t WHERE id = fc9e6679-7425-40de-944b-e07fc1f90ae7 | SELECT a FROM t WHERE id = ?
neo4j | MATCH (p:Person {name: 'Ann'}) RETURN p | MATCH (p:Person {name: ?}) RETURN p
redis | set session:ann secret | SET
mongodb | {"find": "users", "filter": {"mail": {"$in": ["a", "b"]}, "age": 7}} | {"find": "users", "filter": {"mail": {"$in": [?]}, "age": ?}}
mongodb | {"mail": "ann"} | {"mail": ?}"#;
        for line in cases.lines() {
            let [system, statement, expected] = Vec::from_iter(line.split(" | "))[..] else {
                panic!("{line}");
            };
            assert_eq!(template(statement, system), expected);
        }
    }

    #[test]
    fn template_depends_on_no_value_and_is_bounded() {
        let mut random = fastrand::Rng::with_seed(1);
        let parts = Vec::from_iter(
            "'|\"|\\|$|$$|(|)|[|}|,|--|/*|%(|é|7|-|:|SELECT|INSERT|FROM|\":| |?".split('|'),
        );
        let mut text =
            |count| String::from_iter((0..count).filter_map(|_| random.choice(&parts).copied()));
        for round in 0..3_000 {
            let values = (0..=round % 7).map(|_| format!("'{}'", text(6).replace('\'', "a''b")));
            let list = Vec::from_iter(values).join(",");
            let statement = format!("DELETE FROM t WHERE a IN ({list}) AND b > {round}");
            assert_eq!(
                template(&statement, "postgresql"),
                "DELETE FROM t WHERE a IN (?) AND b > ?"
            );
            let any = text(if round % 100 == 0 { 5_000 } else { 12 });
            for system in ["postgresql", "mysql", "mongodb", "redis"] {
                assert!(template(&any, system).len() <= TEMPLATE_BYTES_MAX + 3);
            }
        }
    }
}
