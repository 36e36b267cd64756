//! The templates of labels and annotations: the part of Go's language that rules commonly use.
//!
//! Values are only inserted. The text of a label is never read as a template.

use regex::{Regex, RegexBuilder};
use watershed_panels::Labels;

use crate::format;

const OUTPUT_BYTES_MAX: usize = 4 << 10;
const DEPTH_MAX: usize = 8;
const COMMANDS_MAX: usize = 16;
const FUNCTIONS: &str = "humanize humanize1024 humanizeDuration humanizePercentage humanizeTimestamp \
    printf toUpper toLower title stripPort reReplaceAll index eq ne lt le gt ge not and or";

#[derive(Clone, Debug)]
pub(crate) struct Template(Vec<Node>);

#[derive(Clone, Debug)]
enum Node {
    Print(Expr),
    If(Expr, Vec<Node>, Vec<Node>),
}

#[derive(Clone, Debug)]
enum Expr {
    Constant(Value),
    Value,
    Labels,
    Label(String),
    Call(&'static str, Vec<Expr>),
    Replace(Regex, Vec<Expr>),
}

#[derive(Clone, Debug, PartialEq, PartialOrd)]
enum Value {
    Text(String),
    Number(f64),
    Truth(bool),
}

struct Parser<'a> {
    rest: &'a str,
    depth: usize,
    /// The value of `.` within `with`.
    dot: Option<Expr>,
}

impl Template {
    pub(crate) fn plain(text: &str) -> Self {
        Self(vec![literal(text)])
    }

    /// Fails with the reason why the text is not understood.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        match (Parser {
            rest: text,
            depth: 0,
            dot: None,
        })
        .nodes()?
        {
            (nodes, "") => Ok(Self(nodes)),
            (_, word) => Err(format!("{word} has no if")),
        }
    }

    pub(crate) fn render(&self, labels: &Labels, value: f64) -> String {
        let mut out = String::new();
        render(&self.0, labels, value, &mut out);
        out
    }
}

fn literal(text: &str) -> Node {
    Node::Print(Expr::Constant(Value::Text(text.to_owned())))
}

impl<'a> Parser<'a> {
    fn take(&mut self, start: &str) -> bool {
        let rest = self.rest.trim_start().strip_prefix(start);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn word(&self) -> &'a str {
        let rest = self.rest.trim_start();
        let is_end = |char: char| char.is_whitespace() || "|(){}\"`".contains(char);
        &rest[..rest.find(is_end).unwrap_or(rest.len())]
    }

    fn close(&mut self) -> Result<(), String> {
        if self.take("-}}") {
            self.rest = self.rest.trim_start();
        } else if !self.take("}}") {
            return Err(format!(
                "\"{:.20}\" is not understood",
                self.rest.trim_start()
            ));
        }
        Ok(())
    }

    fn nested<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, String>,
    ) -> Result<T, String> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(format!("it has more than {DEPTH_MAX} levels"));
        }
        let result = read(self);
        self.depth -= 1;
        result
    }

    /// Reads up to the end of the text, or through the word `else` or `end`, which it returns.
    fn nodes(&mut self) -> Result<(Vec<Node>, &'a str), String> {
        let mut nodes = Vec::new();
        while let Some((text, rest)) = self.rest.split_once("{{") {
            let trimmed = rest.strip_prefix("- ");
            nodes.push(literal(if trimmed.is_some() {
                text.trim_end()
            } else {
                text
            }));
            self.rest = trimmed.unwrap_or(rest);
            match self.word() {
                word @ ("else" | "end") if self.take(word) => return Ok((nodes, word)),
                "if" | "with" => nodes.push(self.nested(Self::branches)?),
                _ => {
                    nodes.push(Node::Print(self.pipeline()?));
                    self.close()?;
                }
            }
        }
        nodes.push(literal(std::mem::take(&mut self.rest)));
        Ok((nodes, ""))
    }

    fn branches(&mut self) -> Result<Node, String> {
        let is_with = !self.take("if") && self.take("with");
        let (condition, outer) = (self.pipeline()?, self.dot.clone());
        if is_with {
            let is_plain = matches!(condition, Expr::Label(_) | Expr::Value);
            self.dot = is_plain.then(|| condition.clone());
        }
        self.close()?;
        let (then, mut word) = self.nodes()?;
        self.dot = outer;
        let mut other = Vec::new();
        if word == "else" && self.word() == "if" {
            return Ok(Node::If(
                condition,
                then,
                vec![self.nested(Self::branches)?],
            ));
        } else if word == "else" {
            self.close()?;
            (other, word) = self.nodes()?;
        }
        if word != "end" {
            return Err("an if has no end".to_owned());
        }
        self.close().map(|()| Node::If(condition, then, other))
    }

    fn pipeline(&mut self) -> Result<Expr, String> {
        let mut result = self.command(None)?;
        for _ in 0..COMMANDS_MAX {
            if !self.take("|") {
                break;
            }
            result = self.command(Some(result))?;
        }
        Ok(result)
    }

    fn command(&mut self, piped: Option<Expr>) -> Result<Expr, String> {
        let word = self.word();
        let Some(name) = FUNCTIONS.split_whitespace().find(|name| *name == word) else {
            return piped.map_or_else(
                || self.operand(),
                |_| Err(format!("\"{word:.40}\" is not supported")),
            );
        };
        self.take(name);
        let mut arguments = Vec::new();
        while !["|", ")", "}}", "-}}"]
            .iter()
            .any(|end| self.rest.trim_start().starts_with(end))
        {
            arguments.push(self.operand()?);
        }
        arguments.extend(piped);
        match (name, &arguments[..]) {
            ("index", [Expr::Labels, Expr::Constant(Value::Text(label))]) => {
                Ok(Expr::Label(label.clone()))
            }
            ("reReplaceAll", [Expr::Constant(Value::Text(pattern)), _, _]) => {
                let regex = RegexBuilder::new(pattern).size_limit(64 << 10).build();
                let regex = regex.map_err(|_invalid| {
                    format!("\"{pattern:.40}\" is not a small regular expression")
                })?;
                Ok(Expr::Replace(regex, arguments.split_off(1)))
            }
            ("index" | "reReplaceAll", _) | (_, []) => {
                Err(format!("{name} has other arguments than it takes"))
            }
            _ => Ok(Expr::Call(name, arguments)),
        }
    }

    fn operand(&mut self) -> Result<Expr, String> {
        let text = |text: String| Ok(Expr::Constant(Value::Text(text)));
        if self.take("(") {
            let inner = self.nested(Self::pipeline)?;
            return self
                .take(")")
                .then_some(inner)
                .ok_or_else(|| "a ( has no )".to_owned());
        }
        if self.take("`") {
            let (raw, rest) = self.rest.split_once('`').ok_or("a text has no end")?;
            self.rest = rest;
            return text(raw.to_owned());
        }
        if self.rest.trim_start().starts_with('"') {
            let mut strings = serde_json::Deserializer::from_str(self.rest).into_iter();
            let string = strings
                .next()
                .and_then(Result::ok)
                .ok_or("a text is not valid")?;
            self.rest = &self.rest[strings.byte_offset()..];
            return text(string);
        }
        let word = self.word();
        self.take(word);
        let label = word
            .strip_prefix("$labels.")
            .or(word.strip_prefix(".Labels."));
        match (word, label, word.parse()) {
            (".", ..) => self
                .dot
                .clone()
                .ok_or_else(|| "a . needs a with of a label".to_owned()),
            ("$value" | ".Value", ..) => Ok(Expr::Value),
            ("$labels" | ".Labels", ..) => Ok(Expr::Labels),
            (_, Some(label), _) => Ok(Expr::Label(label.to_owned())),
            (.., Ok(number)) => Ok(Expr::Constant(Value::Number(number))),
            _ => Err(format!("\"{word:.40}\" is not supported")),
        }
    }
}

fn push(out: &mut String, text: &str) {
    out.push_str(&text[..text.floor_char_boundary(OUTPUT_BYTES_MAX.saturating_sub(out.len()))]);
}

fn render(nodes: &[Node], labels: &Labels, value: f64, out: &mut String) {
    for node in nodes {
        match node {
            Node::Print(expr) => push(out, &expr.value(labels, value).text()),
            Node::If(condition, then, other) => {
                let holds = condition.value(labels, value).is_true();
                render(if holds { then } else { other }, labels, value, out);
            }
        }
    }
}

impl Value {
    fn text(&self) -> String {
        match self {
            Self::Text(text) => text.clone(),
            Self::Number(number) => format::general(*number, None),
            Self::Truth(truth) => truth.to_string(),
        }
    }

    fn number(&self) -> f64 {
        match self {
            Self::Number(number) => *number,
            other => other.text().parse().unwrap_or(f64::NAN),
        }
    }

    fn is_true(&self) -> bool {
        ![
            Self::Text(String::new()),
            Self::Number(0.0),
            Self::Truth(false),
        ]
        .contains(self)
    }
}

impl Expr {
    fn value(&self, labels: &Labels, value: f64) -> Value {
        let values = |all: &[Self]| {
            Vec::from_iter(
                all.iter()
                    .take(COMMANDS_MAX)
                    .map(|one| one.value(labels, value)),
            )
        };
        Value::Text(match self {
            Self::Constant(constant) => return constant.clone(),
            Self::Value => return Value::Number(value),
            Self::Call(name, arguments) => return call(name, &values(arguments)),
            Self::Label(name) => labels.get(name).cloned().unwrap_or_default(),
            Self::Labels => {
                let pairs =
                    Vec::from_iter(labels.iter().map(|(name, value)| format!("{name}:{value}")));
                format!("map[{}]", pairs.join(" "))
            }
            Self::Replace(regex, arguments) => {
                let (all, mut out, mut at) = (values(arguments), String::new(), 0);
                let (with, mut text) = (all[0].text(), String::new());
                push(&mut text, &all[1].text());
                for found in regex.captures_iter(&text) {
                    let whole = found.get_match();
                    push(&mut out, &text[at..whole.start()]);
                    if out.len() < OUTPUT_BYTES_MAX {
                        found.expand(&with[..with.floor_char_boundary(256)], &mut out);
                    }
                    at = whole.end();
                }
                push(&mut out, &text[at..]);
                out
            }
        })
    }
}

/// There is at least one argument.
fn call(name: &str, arguments: &[Value]) -> Value {
    let (first, last) = (&arguments[0], &arguments[arguments.len() - 1]);
    let (text, number) = (last.text(), last.number());
    Value::Text(match name {
        "eq" => return Value::Truth(arguments[1..].contains(first)),
        "ne" => return Value::Truth(first != last),
        "lt" => return Value::Truth(first < last),
        "le" => return Value::Truth(first <= last),
        "gt" => return Value::Truth(first > last),
        "ge" => return Value::Truth(first >= last),
        "not" => return Value::Truth(!last.is_true()),
        "and" => {
            return arguments
                .iter()
                .find(|one| !one.is_true())
                .unwrap_or(last)
                .clone();
        }
        "or" => {
            return arguments
                .iter()
                .find(|one| one.is_true())
                .unwrap_or(last)
                .clone();
        }
        "humanize" => format::humanize(number, false),
        "humanize1024" => format::humanize(number, true),
        "humanizeDuration" => format::duration(number),
        "humanizePercentage" => format::short(number * 100.0) + "%",
        "humanizeTimestamp" => format::timestamp(number),
        "toUpper" => text.to_uppercase(),
        "toLower" => text.to_lowercase(),
        "title" => String::from_iter(
            text.split_inclusive(|char: char| !char.is_alphanumeric() && char != '_')
                .map(|word| {
                    let (head, tail) = word.split_at(word.ceil_char_boundary(1));
                    head.to_uppercase() + tail
                }),
        ),
        "stripPort" => match text.rsplit_once(':') {
            Some((host, _)) if !host.contains(':') || host.ends_with(']') => {
                host.trim_matches(['[', ']']).to_owned()
            }
            _ => text,
        },
        _ => printf(&first.text(), &arguments[1..]),
    })
}

/// Flags and widths are ignored.
fn printf(pattern: &str, arguments: &[Value]) -> String {
    let (mut out, mut rest, mut arguments) = (String::new(), pattern, arguments.iter());
    while let Some((text, spec)) = rest.split_once('%') {
        push(&mut out, text);
        let verb = spec.find(|char: char| char.is_ascii_alphabetic() || char == '%');
        let Some(verb) = verb else { return out };
        let digits = spec[..verb]
            .split_once('.')
            .map(|(_, digits)| digits.parse().unwrap_or(0).min(20));
        rest = &spec[verb + 1..];
        let verb = spec.as_bytes()[verb];
        let piece = match (verb, (verb != b'%').then(|| arguments.next()).flatten()) {
            (_, None) => "%".to_owned(),
            (b'f', Some(value)) if value.number().is_finite() => {
                format!("{:.*}", digits.unwrap_or(6), value.number())
            }
            (b'd', Some(value)) => format!("{:.0}", value.number().trunc()),
            (b'g', Some(value)) => format::general(value.number(), digits),
            (b'q', Some(value)) => serde_json::Value::from(value.text()).to_string(),
            (_, Some(value)) => value.text(),
        };
        push(&mut out, &piece);
    }
    push(&mut out, rest);
    out
}
