//! Parses a search into a tree.
//!
//! ```text
//! any  = all { "OR" all }
//! all  = list { "AND" list }
//! list = one { one }
//! one  = ( "NOT" | "-" ) one | [ field ":" ] ( "(" any ")" | [ comparison ] value )
//! ```

use std::fmt;

use super::{Mistake, Reading};

const BYTES_MAX: usize = 8 << 10;
const TERMS_MAX: usize = 100;
/// Levels of brackets and negations.
const DEPTH_MAX: usize = 8;

#[derive(Debug)]
pub(super) enum Node<'a> {
    Any(Vec<Self>),
    All(Vec<Self>),
    Not(Box<Self>),
    /// Several terms in brackets, which one event must match together.
    Bracket(Box<Self>),
    Term(Term<'a>),
    /// `Name:value` whose name is no field. It is an attribute, or text as in `KeyError:cart`.
    Attribute {
        values: Box<Self>,
        text: Text<'a>,
    },
}

impl Node<'_> {
    pub(super) fn has_negation(&self) -> bool {
        match self {
            Self::Any(nodes) | Self::All(nodes) => nodes.iter().any(Self::has_negation),
            Self::Bracket(node) | Self::Attribute { values: node, .. } => node.has_negation(),
            Self::Not(_) => true,
            Self::Term(_) => false,
        }
    }

    /// The same for the terms that are alternatives when only spaces separate them.
    fn alternative(&self) -> Option<String> {
        use super::field::{canonical, is_message, is_word};
        match self {
            Self::Attribute { values, .. } => {
                values.alternative().map(|it| it.to_lowercase() + ":")
            }
            Self::Term(term) if term.comparison.is_empty() => {
                let name = term.field?.read();
                (!is_message(&name) && !is_word(&name)).then(|| canonical(&name))
            }
            _ => None,
        }
    }
}

/// A search with the same meaning.
impl fmt::Display for Node<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let joined =
            |nodes: &[Self], by| Vec::from_iter(nodes.iter().map(Self::to_string)).join(by);
        match self {
            Self::Any(nodes) => write!(out, "({})", joined(nodes, " OR ")),
            Self::All(nodes) => write!(out, "({})", joined(nodes, " AND ")),
            Self::Not(node) => write!(out, "NOT {node}"),
            Self::Bracket(node) => node.fmt(out),
            Self::Attribute { text, .. } => text.fmt(out),
            Self::Term(term) => {
                (term.field.iter()).try_for_each(|name| write!(out, "{name}:"))?;
                write!(out, "{}{}", term.comparison, term.value)
            }
        }
    }
}

impl fmt::Display for Text<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quote = if self.is_quoted { "\"" } else { "" };
        write!(out, "{quote}{}{quote}", self.raw)
    }
}

#[derive(Debug)]
pub(super) struct Term<'a> {
    pub(super) field: Option<Text<'a>>,
    /// `<`, `<=`, `>`, `>=`, or empty.
    pub(super) comparison: &'a str,
    pub(super) value: Text<'a>,
}

/// A word, or what is between two quotes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Text<'a> {
    pub(super) at: usize,
    pub(super) raw: &'a str,
    pub(super) is_quoted: bool,
}

impl Text<'_> {
    /// In quotes, `\"`, `\\`, `\n` and `\r` are escapes. A text with any other backslash, such as a
    /// Windows path, has none but `\"`.
    pub(super) fn read(&self) -> String {
        if !self.is_quoted {
            return self.raw.to_owned();
        }
        let (mut text, mut characters) = (String::new(), self.raw.chars());
        while let Some(character) = characters.next() {
            text.push(
                match (
                    character,
                    (character == '\\').then(|| characters.next()).flatten(),
                ) {
                    (_, Some('n')) => '\n',
                    (_, Some('r')) => '\r',
                    (_, Some(escaped @ ('"' | '\\'))) => escaped,
                    ('\\', _) => return self.raw.replace("\\\"", "\""),
                    _ => character,
                },
            );
        }
        text
    }
}

pub(super) fn parse(text: &str, reading: Reading) -> Result<Node<'_>, Mistake> {
    if text.len() > BYTES_MAX {
        return Mistake::at(0, format!("has {} bytes, limit {BYTES_MAX}", text.len()));
    }
    let mut parser = Parser {
        text,
        reading,
        at: 0,
        terms: 0,
        depth: 0,
    };
    parser.skip_space();
    if parser.rest().is_empty() {
        return Ok(Node::All(Vec::new()));
    }
    let node = parser.any(None)?;
    match parser.rest() {
        "" => Ok(node),
        _ => Mistake::at(parser.at, "this ) has no ("),
    }
}

struct Parser<'a> {
    text: &'a str,
    reading: Reading,
    at: usize,
    terms: usize,
    depth: usize,
}

impl<'a> Parser<'a> {
    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    fn skip_space(&mut self) {
        self.at = self.text.len() - self.rest().trim_start().len();
    }

    fn take(&mut self, start: &str) -> bool {
        let is_there = self.rest().starts_with(start);
        self.at += if is_there { start.len() } else { 0 };
        is_there
    }

    fn is_at(&self, keyword: &str) -> bool {
        let is_edge = |next: char| next.is_whitespace() || "()\"".contains(next);
        (self.rest().strip_prefix(keyword))
            .is_some_and(|rest| rest.chars().next().is_none_or(is_edge))
    }

    fn keyword(&mut self, keyword: &str) -> bool {
        let is_there = self.is_at(keyword) && self.take(keyword);
        self.skip_space();
        is_there
    }

    fn is_at_end_of_list(&self) -> bool {
        self.rest().is_empty()
            || self.rest().starts_with(')')
            || self.is_at("AND")
            || self.is_at("OR")
    }

    /// `field` is the one before an enclosing bracket.
    fn any(&mut self, field: Option<Text<'a>>) -> Result<Node<'a>, Mistake> {
        let mut any = Vec::new();
        loop {
            let mut all = vec![self.list(field)?];
            while self.keyword("AND") {
                all.push(self.list(field)?);
            }
            any.push(only(all, Node::All));
            if !self.keyword("OR") {
                return Ok(only(any, Node::Any));
            }
        }
    }

    /// All terms must match, but values of the same field are alternatives.
    fn list(&mut self, field: Option<Text<'a>>) -> Result<Node<'a>, Mistake> {
        let mut groups: Vec<(Option<String>, Vec<Node<'a>>)> = Vec::new();
        while groups.is_empty() || !self.is_at_end_of_list() {
            let is_bracket = self.rest().starts_with('(');
            let node = self.one(field)?;
            let name = node.alternative().filter(|_| !is_bracket);
            match (groups.iter_mut()).find(|(known, _)| known.is_some() && *known == name) {
                Some((_, values)) => values.push(node),
                None => groups.push((name, vec![node])),
            }
        }
        let groups = groups
            .into_iter()
            .map(|(_, values)| only(values, Node::Any));
        Ok(only(groups.collect(), Node::All))
    }

    fn nested(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<Node<'a>, Mistake>,
    ) -> Result<Node<'a>, Mistake> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Mistake::at(
                self.at,
                format!("more than {DEPTH_MAX} levels of brackets and NOT"),
            );
        }
        let node = read(self);
        self.depth -= 1;
        node
    }

    fn one(&mut self, outer: Option<Text<'a>>) -> Result<Node<'a>, Mistake> {
        if self.is_at_end_of_list() {
            return Mistake::at(
                self.at,
                "a term is missing; to search for AND, OR or NOT, put it in quotes",
            );
        }
        // `-5` in `field:(…)` is a number, and `--force` is a word.
        let negates = |next: char| {
            !(next.is_whitespace()
                || "-)".contains(next)
                || outer.is_some() && next.is_ascii_digit())
        };
        let is_minus =
            (self.rest().strip_prefix('-')).is_some_and(|rest| rest.starts_with(negates));
        if is_minus && self.take("-") || self.keyword("NOT") {
            return self.nested(|parser| Ok(Node::Not(Box::new(parser.one(outer)?))));
        }
        let field = outer.or_else(|| self.field());
        let attribute = field.is_none().then(|| self.attribute()).flatten();
        let node = attribute.map_or_else(|| self.values(field), Ok)?;
        self.skip_space();
        Ok(node)
    }

    /// A term, or several in brackets.
    fn values(&mut self, field: Option<Text<'a>>) -> Result<Node<'a>, Mistake> {
        let start = self.at;
        Ok(if self.take("(") {
            self.skip_space();
            let node = self.nested(|parser| parser.any(field))?;
            if !self.take(")") {
                return Mistake::at(start, "this ( has no )");
            }
            match node {
                Node::All(_) => Node::Bracket(Box::new(node)),
                other => other,
            }
        } else {
            self.term(field)?
        })
    }

    /// Takes a name that is no field, its colon and its values, if they come next.
    fn attribute(&mut self) -> Option<Node<'a>> {
        let (start, terms) = (self.at, self.terms);
        let is_in_name = |one: char| one.is_alphanumeric() || "_.-".contains(one);
        let rest = self.rest().trim_start_matches(is_in_name);
        let text = |raw| Text {
            at: start,
            raw,
            is_quoted: false,
        };
        let name = text(&self.text[start..self.text.len() - rest.len()]);
        let value = rest.strip_prefix(':')?;
        let is_value = |first: char| !first.is_whitespace() && !":\\)".contains(first);
        if self.reading == Reading::Stored
            || !name.raw.starts_with(char::is_alphabetic)
            || !value.starts_with(is_value)
            || value.starts_with("//")
        {
            return None;
        }
        self.at += name.raw.len() + 1;
        let Ok(values) = self.values(Some(name)).map(Box::new) else {
            (self.at, self.terms) = (start, terms);
            return None;
        };
        let text = text(&self.text[start..self.at]);
        Some(Node::Attribute { values, text })
    }

    /// Takes a name and its colon, if they come next.
    fn field(&mut self) -> Option<Text<'a>> {
        let start = self.at;
        let name = self.quoted().ok().flatten().unwrap_or_else(|| {
            let rest = &self.text[start..];
            let end = rest.find(|next: char| next.is_whitespace() || ":\"".contains(next));
            let raw = &rest[..end.unwrap_or(rest.len())];
            self.at = start + raw.len();
            Text {
                at: start,
                raw,
                is_quoted: false,
            }
        });
        // `12:30`, `KeyError:`, `https://…` and `std::io` are text.
        let is_name = name.is_quoted
            || name
                .raw
                .starts_with(|first: char| first.is_ascii_lowercase() || first == '_')
            || super::field::is_known(name.raw);
        let is_text = (self.rest().starts_with("://") || self.rest().starts_with("::"))
            && !super::field::is_known(&name.read());
        if is_name && !is_text && self.take(":") {
            return Some(name);
        }
        self.at = start;
        None
    }

    fn term(&mut self, field: Option<Text<'a>>) -> Result<Node<'a>, Mistake> {
        self.terms += 1;
        if self.terms > TERMS_MAX {
            return Mistake::at(self.at, format!("more than {TERMS_MAX} terms"));
        }
        let mut comparisons = ["<=", ">=", "<", ">"]
            .into_iter()
            .filter(|_| field.is_some());
        let comparison = comparisons.find(|one| self.take(one)).unwrap_or_default();
        let value = match self.quoted()? {
            Some(value) => value,
            None => self.word(),
        };
        if value.is_quoted
            && self
                .rest()
                .starts_with(|next: char| !next.is_whitespace() && next != ')')
        {
            return Mistake::at(self.at, "a space must follow the closing quote");
        }
        Ok(Node::Term(Term {
            field,
            comparison,
            value,
        }))
    }

    fn quoted(&mut self) -> Result<Option<Text<'a>>, Mistake> {
        let at = self.at;
        let Some(inner) = self.rest().strip_prefix('"') else {
            return Ok(None);
        };
        let mut is_escaped = false;
        let Some(end) = inner.find(|next| {
            let is_end = next == '"' && !is_escaped;
            is_escaped = next == '\\' && !is_escaped;
            is_end
        }) else {
            return Mistake::at(at, "this quote is not closed");
        };
        self.at += end + 2;
        Ok(Some(Text {
            at,
            raw: &inner[..end],
            is_quoted: true,
        }))
    }

    /// A word keeps the brackets that it opens, as `main()` does.
    fn word(&mut self) -> Text<'a> {
        let (at, mut own) = (self.at, 0_usize);
        let end = self.rest().find(|next: char| {
            own += usize::from(next == '(');
            let is_closing = next == ')' && own == 0;
            own -= usize::from(next == ')' && own > 0);
            next.is_whitespace() || is_closing
        });
        let raw = &self.rest()[..end.unwrap_or(self.rest().len())];
        self.at += raw.len();
        Text {
            at,
            raw,
            is_quoted: false,
        }
    }
}

fn only<'a>(mut nodes: Vec<Node<'a>>, join: fn(Vec<Node<'a>>) -> Node<'a>) -> Node<'a> {
    match nodes.len() {
        1 => nodes.remove(0),
        _ => join(nodes),
    }
}
