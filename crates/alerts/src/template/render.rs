//! Renders templates within a number of steps. A step is about one byte that is read or written.

use std::collections::BTreeMap;
use std::rc::Rc;

use regex::{Regex, RegexBuilder};
use watershed_panels::Labels;

use super::functions;
use super::tree::{Expr, Keyword, Node, PREDEFINED, Pipeline, Template};
use super::value::Value;

const OUTPUT_BYTES_MAX: usize = 4 << 10;
/// For one template and one alert, and for all that one renderer does.
const TEMPLATE_STEPS_MAX: usize = 1_000_000;
const RENDERER_STEPS_MAX: usize = 32_000_000;
const NODE_STEPS: usize = 16;
/// The limits of a renderer.
const QUERIES_MAX: usize = 100;
const PATTERNS_MAX: usize = 100;
const PATTERN_BYTES_MAX: usize = 512;
/// The sizes of a compiled expression, and the steps that each takes for a byte of text.
const PATTERN_SIZES: [(usize, usize); 2] = [(8 << 10, 1), (64 << 10, 8)];

/// The data that templates can read besides their alert.
pub trait Environment {
    /// The address under which people reach the node.
    fn external_url(&self) -> &str;

    /// The series of an instant query of PromQL.
    ///
    /// # Errors
    /// With the reason, which becomes the text of the template.
    fn query(&self, text: &str) -> Result<Vec<(Labels, f64)>, String>;

    /// Whether the evaluation is still within its limits of time and memory.
    fn may_continue(&self) -> bool;
}

/// The reason why a template has no text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Failure {
    #[error("it takes more than {TEMPLATE_STEPS_MAX} steps, which is the limit")]
    TooLong,
    #[error(
        "the templates of one evaluation have used up their {RENDERER_STEPS_MAX} steps or their time"
    )]
    Exhausted,
    #[error("{0}")]
    Other(String),
}

type Result<T, E = Failure> = std::result::Result<T, E>;

/// Renders the templates of one evaluation of a rule.
pub(crate) struct Renderer<'e> {
    environment: &'e dyn Environment,
    steps: usize,
    /// The steps before the current template.
    steps_before: usize,
    patterns: BTreeMap<Rc<str>, Result<(Regex, usize)>>,
    queries: BTreeMap<Rc<str>, Result<Value>>,
}

/// The state of one template.
struct Frame<'a> {
    variables: Vec<(&'a str, Value)>,
    out: String,
}

fn other<T>(reason: impl Into<String>) -> Result<T> {
    Err(Failure::Other(reason.into()))
}

impl<'e> Renderer<'e> {
    pub(crate) fn new(environment: &'e dyn Environment) -> Self {
        Self {
            environment,
            steps: 0,
            steps_before: 0,
            patterns: BTreeMap::new(),
            queries: BTreeMap::new(),
        }
    }

    pub(crate) fn render(
        &mut self,
        template: &Template<'_>,
        labels: &Rc<Labels>,
        value: f64,
    ) -> Result<String> {
        let cut = |text: &str| text[..text.floor_char_boundary(OUTPUT_BYTES_MAX)].to_owned();
        self.steps_before = self.steps;
        if let [Node::Text(text)] = template.0[..] {
            return Ok(cut(text));
        }
        let alert = Value::Sample(Rc::clone(labels), value);
        let mut frame = Frame {
            variables: Vec::new(),
            out: String::new(),
        };
        for (name, field) in PREDEFINED {
            frame.variables.push((name, self.field(&alert, field)?));
        }
        self.nodes(&template.0, &alert, &mut frame)?;
        Ok(cut(&frame.out))
    }

    fn spend(&mut self, steps: usize) -> Result<()> {
        self.steps = self.steps.saturating_add(steps.min(TEMPLATE_STEPS_MAX));
        if self.steps - self.steps_before >= TEMPLATE_STEPS_MAX {
            Err(Failure::TooLong)
        } else if self.steps > RENDERER_STEPS_MAX {
            Err(Failure::Exhausted)
        } else {
            Ok(())
        }
    }

    fn nodes<'a>(&mut self, nodes: &[Node<'a>], dot: &Value, frame: &mut Frame<'a>) -> Result<()> {
        let outer = frame.variables.len();
        for node in nodes {
            if frame.out.len() >= OUTPUT_BYTES_MAX {
                break;
            }
            self.spend(NODE_STEPS)?;
            match node {
                Node::Text(text) => self.print(text, frame)?,
                Node::Action(action) => {
                    let value = self.value(&action.value, dot, frame)?;
                    if action.names.is_empty() {
                        self.print(&value.text(), frame)?;
                    }
                    frame.assign(action, &[value]);
                }
                Node::Block(keyword, head, body, other) => {
                    let (value, before) =
                        (self.value(&head.value, dot, frame)?, frame.variables.len());
                    frame.assign(head, &[value.clone(), value.clone()]);
                    match keyword {
                        _ if !value.is_true() => self.nodes(other, dot, frame)?,
                        Keyword::If => self.nodes(body, dot, frame)?,
                        Keyword::With => self.nodes(body, &value, frame)?,
                        Keyword::Range => {
                            for entry in self.entries(&value)? {
                                frame.variables.truncate(before);
                                frame.assign(head, &entry);
                                self.nodes(body, &entry[1], frame)?;
                            }
                        }
                    }
                    frame.variables.truncate(before);
                }
            }
        }
        frame.variables.truncate(outer);
        Ok(())
    }

    fn print(&mut self, text: &str, frame: &mut Frame<'_>) -> Result<()> {
        self.spend(text.len())?;
        frame.out.push_str(text);
        Ok(())
    }

    /// The keys and the values of a range.
    fn entries(&mut self, value: &Value) -> Result<Vec<[Value; 2]>> {
        self.spend(value.steps() + NODE_STEPS * value.len().unwrap_or(0))?;
        match value {
            Value::Labels(labels) => Ok(Vec::from_iter(
                labels.iter().map(|(name, text)| [name.into(), text.into()]),
            )),
            Value::List(all) => Ok(Vec::from_iter(
                (all.iter().zip(0..)).map(|(one, at)| [Value::Number(at.into()), one.clone()]),
            )),
            _ => other("range needs labels or the result of a query"),
        }
    }

    fn field(&self, of: &Value, name: &str) -> Result<Value> {
        Ok(match (of, name) {
            (_, "") => of.clone(),
            (Value::Sample(labels, _), "Labels") => Value::Labels(Rc::clone(labels)),
            (Value::Sample(_, value), "Value") => Value::Number(*value),
            (Value::Sample(..), "ExternalLabels") => Value::Labels(Rc::default()),
            (Value::Sample(..), "ExternalURL") => self.environment.external_url().into(),
            (Value::Labels(_), _) => of.label(name).unwrap_or_default().into(),
            _ => return other(format!("there is no field {name:.40}")),
        })
    }

    fn value(&mut self, expr: &Expr<'_>, dot: &Value, frame: &Frame<'_>) -> Result<Value> {
        self.spend(NODE_STEPS)?;
        match expr {
            Expr::Constant(constant) => Ok(constant.clone()),
            Expr::Dot => Ok(dot.clone()),
            Expr::Variable(name) => {
                let found = frame.variables.iter().rfind(|(known, _)| known == name);
                Ok(found.expect("invariant: it is declared").1.clone())
            }
            Expr::Field(base, path) => {
                let mut value = self.value(base, dot, frame)?;
                let mut rest = *path;
                // The name of a label may have dots.
                while let (Value::Sample(..), Some((name, more))) = (&value, rest.split_once('.')) {
                    (value, rest) = (self.field(&value, name)?, more);
                }
                self.spend(path.len())?;
                self.field(&value, rest)
            }
            Expr::Call(name @ ("and" | "or"), arguments) => {
                let mut last = Value::Truth(false);
                for argument in arguments {
                    last = self.value(argument, dot, frame)?;
                    if last.is_true() == (*name == "or") {
                        break;
                    }
                }
                Ok(last)
            }
            Expr::Call(name, arguments) => {
                let mut values = Vec::new();
                for argument in arguments {
                    values.push(self.value(argument, dot, frame)?);
                    self.spend(values[values.len() - 1].steps())?;
                }
                self.call(name, &values)
            }
        }
    }

    fn call(&mut self, name: &str, arguments: &[Value]) -> Result<Value> {
        match (name, arguments) {
            ("externalURL", _) => Ok(self.environment.external_url().into()),
            ("query", [text]) => self.query(text.text()),
            ("match", [pattern, text]) => {
                let ((regex, weight), text) = (self.pattern(pattern.text())?, text.text());
                self.spend(weight * text.len())?;
                Ok(Value::Truth(regex.is_match(&text)))
            }
            ("reReplaceAll", [pattern, with, text]) => {
                self.replace(pattern.text(), &with.text(), &text.text())
            }
            _ => {
                if name == "sortByLabel" {
                    self.spend(4 * NODE_STEPS * arguments[1].steps())?;
                }
                functions::call(name, arguments).map_err(Failure::Other)
            }
        }
    }

    fn query(&mut self, text: Rc<str>) -> Result<Value> {
        if let Some(known) = self.queries.get(&text) {
            return known.clone();
        }
        if self.queries.len() == QUERIES_MAX {
            return other(format!(
                "an evaluation runs more than {QUERIES_MAX} queries"
            ));
        }
        let sample = |(labels, value)| Value::Sample(Rc::new(labels), value);
        let found = self.environment.query(&text).map_err(Failure::Other);
        let found = found.map(|all| Value::List(all.into_iter().map(sample).collect()));
        self.queries.entry(text).or_insert(found).clone()
    }

    fn pattern(&mut self, text: Rc<str>) -> Result<(Regex, usize)> {
        if let Some(known) = self.patterns.get(&text) {
            return known.clone();
        }
        if self.patterns.len() == PATTERNS_MAX || !self.environment.may_continue() {
            return Err(Failure::Exhausted);
        }
        let short = Some(&*text).filter(|text| text.len() <= PATTERN_BYTES_MAX);
        let translated = short.and_then(watershed_promql::translate_regex);
        let compiled = PATTERN_SIZES.into_iter().find_map(|(bytes, weight)| {
            let mut builder = RegexBuilder::new(translated.as_ref()?);
            let regex = builder.size_limit(bytes).dfa_size_limit(bytes).build();
            Some((regex.ok()?, weight))
        });
        let invalid =
            || Failure::Other(format!("\"{text:.40}\" is not a small regular expression"));
        let compiled = compiled.ok_or_else(invalid);
        self.patterns.entry(text).or_insert(compiled).clone()
    }

    /// Each search may read the whole rest of the text.
    fn replace(&mut self, pattern: Rc<str>, with: &str, text: &str) -> Result<Value> {
        let ((regex, weight), mut out, mut at) = (self.pattern(pattern)?, String::new(), 0);
        let (mut matches, groups) = (regex.captures_iter(text), with.matches('$').count());
        loop {
            self.spend(NODE_STEPS + weight * (text.len() - at))?;
            let Some(found) = matches.next() else {
                return Ok((out + &text[at..]).into());
            };
            let whole = found.get_match();
            self.spend(with.len() + groups * whole.len())?;
            out.push_str(&text[at..whole.start()]);
            found.expand(with, &mut out);
            at = whole.end();
        }
    }
}

impl<'a> Frame<'a> {
    /// Gives the variables of a pipeline the last of these values.
    fn assign(&mut self, pipeline: &Pipeline<'a>, values: &[Value]) {
        for (name, value) in pipeline.names.iter().rev().zip(values.iter().rev()) {
            let known = self.variables.iter_mut().rfind(|(known, _)| known == name);
            match known.filter(|_| !pipeline.declares) {
                Some((_, known)) => *known = value.clone(),
                None => self.variables.push((name, value.clone())),
            }
        }
    }
}
