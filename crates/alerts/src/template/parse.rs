//! Reads a template. Time and memory grow with its length only.

use super::functions::FUNCTIONS;
use super::tree::{Expr, Keyword, Node, PREDEFINED, Pipeline, Template};
use super::value::Value;

const TEXT_BYTES_MAX: usize = 64 << 10;
const DEPTH_MAX: usize = 8;
const COMMANDS_MAX: usize = 16;
const VARIABLES_MAX: usize = 64;

struct Parser<'a> {
    rest: &'a str,
    depth: usize,
    /// Those that are declared at this place.
    variables: Vec<&'a str>,
}

impl<'a> Template<'a> {
    pub(crate) fn plain(text: &'a str) -> Self {
        Self(vec![Node::Text(text)])
    }

    /// Fails with the reason why the text is not understood.
    pub(crate) fn parse(text: &'a str) -> Result<Self, String> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(format!("it has more than {TEXT_BYTES_MAX} bytes"));
        }
        let mut parser = Parser {
            rest: text,
            depth: 0,
            variables: PREDEFINED.map(|(name, _)| name).into(),
        };
        match parser.nodes()? {
            (nodes, "") => Ok(Self(nodes)),
            (_, word) => Err(format!("{word} has no if")),
        }
    }
}

impl<'a> Parser<'a> {
    fn take(&mut self, start: &str) -> bool {
        self.rest = self.rest.trim_start();
        let rest = self.rest.strip_prefix(start);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn word(&self) -> &'a str {
        let rest = self.rest.trim_start();
        let is_end = |char: char| char.is_whitespace() || "|(){}\"`,:=".contains(char);
        &rest[..rest.find(is_end).unwrap_or(rest.len())]
    }

    fn close(&mut self) -> Result<(), String> {
        if self.take("-}}") {
            self.rest = self.rest.trim_start();
        } else if !self.take("}}") {
            return Err(format!("\"{:.20}\" is not understood", self.rest));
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
    fn nodes(&mut self) -> Result<(Vec<Node<'a>>, &'a str), String> {
        let (mut nodes, outer) = (Vec::new(), self.variables.len());
        while let Some((text, rest)) = self.rest.split_once("{{") {
            let trimmed = (rest.strip_prefix('-')).filter(|it| it.starts_with(char::is_whitespace));
            nodes.push(Node::Text(trimmed.map_or(text, |_| text.trim_end())));
            self.rest = trimmed.unwrap_or(rest);
            if self.take("/*") {
                (_, self.rest) = self.rest.split_once("*/").ok_or("a comment has no end")?;
                self.close()?;
                continue;
            }
            match self.word() {
                word @ ("else" | "end") if self.take(word) => {
                    self.variables.truncate(outer);
                    return Ok((nodes, word));
                }
                "if" | "with" | "range" => nodes.push(self.nested(Self::block)?),
                _ => {
                    nodes.push(Node::Action(self.pipeline(1)?));
                    self.close()?;
                }
            }
        }
        nodes.push(Node::Text(std::mem::take(&mut self.rest)));
        Ok((nodes, ""))
    }

    fn block(&mut self) -> Result<Node<'a>, String> {
        let (name, outer) = (self.word(), self.variables.len());
        self.take(name);
        let (keyword, names_max) = match name {
            "if" => (Keyword::If, 1),
            "with" => (Keyword::With, 1),
            _ => (Keyword::Range, 2),
        };
        let head = self.pipeline(names_max)?;
        self.close()?;
        let ((body, mut word), mut other) = (self.nodes()?, Vec::new());
        if word == "else" && matches!(self.word(), "if" | "with") {
            other.push(self.nested(Self::block)?);
        } else {
            if word == "else" {
                self.close()?;
                (other, word) = self.nodes()?;
            }
            if word != "end" {
                return Err(format!("{name} has no end"));
            }
            self.close()?;
        }
        self.variables.truncate(outer);
        Ok(Node::Block(keyword, head, body, other))
    }

    fn pipeline(&mut self, names_max: usize) -> Result<Pipeline<'a>, String> {
        let (start, mut names) = (self.rest, Vec::new());
        while names.len() < names_max && self.word().starts_with('$') {
            names.push(self.word());
            self.take(self.word());
            if !self.take(",") {
                break;
            }
        }
        let declares = !names.is_empty() && self.take(":=");
        if !declares && (names.is_empty() || !self.take("=")) {
            (self.rest, names) = (start, Vec::new());
        }
        let value = self.commands()?;
        if declares {
            self.variables.extend(&names);
        }
        if self.variables.len() > VARIABLES_MAX {
            return Err(format!("it has more than {VARIABLES_MAX} variables"));
        }
        names
            .iter()
            .try_for_each(|name| self.variable(name).map(drop))?;
        Ok(Pipeline {
            names,
            declares,
            value,
        })
    }

    fn variable(&self, name: &'a str) -> Result<Expr<'a>, String> {
        let known = self
            .variables
            .contains(&name)
            .then_some(Expr::Variable(name));
        known.ok_or_else(|| format!("the variable {name:.40} is not declared"))
    }

    fn commands(&mut self) -> Result<Expr<'a>, String> {
        let mut result = self.command(None)?;
        for _ in 0..COMMANDS_MAX {
            if !self.take("|") {
                break;
            }
            result = self.command(Some(result))?;
        }
        Ok(result)
    }

    fn command(&mut self, piped: Option<Expr<'a>>) -> Result<Expr<'a>, String> {
        let word = self.word();
        let Some((name, count)) = FUNCTIONS.iter().find(|(name, _)| *name == word) else {
            return piped.map_or_else(
                || self.operand(),
                |_| Err(format!("\"{word:.40}\" is not supported")),
            );
        };
        self.take(name);
        let (ends, mut arguments) = (["|", ")", "}}", "-}}"], Vec::new());
        while !(ends.iter()).any(|end| self.rest.trim_start().starts_with(end)) {
            arguments.push(self.operand()?);
        }
        arguments.extend(piped);
        if !count.contains(&arguments.len()) {
            return Err(format!("{name} has other arguments than it takes"));
        }
        Ok(Expr::Call(name, arguments))
    }

    fn operand(&mut self) -> Result<Expr<'a>, String> {
        if self.take("(") {
            let inner = self.nested(Self::commands)?;
            if !self.take(")") {
                return Err("a ( has no )".to_owned());
            }
            let path = self.rest.starts_with('.').then(|| self.word());
            self.rest = &self.rest[path.map_or(0, str::len)..];
            return Ok(within(inner, path.unwrap_or_default()));
        }
        if self.take("`") {
            let (raw, rest) = self.rest.split_once('`').ok_or("a text has no end")?;
            self.rest = rest;
            return Ok(Expr::Constant(raw.into()));
        }
        if self.rest.starts_with('"') {
            let mut strings = serde_json::Deserializer::from_str(self.rest).into_iter::<String>();
            let string = (strings.next().and_then(Result::ok)).ok_or("a text is not valid")?;
            self.rest = &self.rest[strings.byte_offset()..];
            return Ok(Expr::Constant(string.into()));
        }
        let word = self.word();
        self.take(word);
        let (base, path) = word.split_at(word.find('.').unwrap_or(word.len()));
        match (base, word.parse()) {
            (_, Ok(number)) => Ok(Expr::Constant(Value::Number(number))),
            ("true" | "false", _) => Ok(Expr::Constant(Value::Truth(base == "true"))),
            ("externalURL", _) => Ok(Expr::Call("externalURL", Vec::new())),
            ("", _) if !path.is_empty() => Ok(within(Expr::Dot, path)),
            _ if base.starts_with('$') => Ok(within(self.variable(base)?, path)),
            _ => Err(format!("\"{word:.40}\" is not supported")),
        }
    }
}

/// `path` is empty or starts with a dot.
fn within<'a>(base: Expr<'a>, path: &'a str) -> Expr<'a> {
    match path.get(1..) {
        None | Some("") => base,
        Some(path) => Expr::Field(Box::new(base), path),
    }
}
