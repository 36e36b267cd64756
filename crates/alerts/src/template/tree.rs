//! The syntax tree of a template. It borrows its texts.

use super::value::Value;

pub(crate) struct Template<'a>(pub(super) Vec<Node<'a>>);

pub(super) enum Node<'a> {
    Text(&'a str),
    /// Prints the value, unless it is assigned.
    Action(Pipeline<'a>),
    /// The head, the body, and the part after `else`.
    Block(Keyword, Pipeline<'a>, Vec<Node<'a>>, Vec<Node<'a>>),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Keyword {
    If,
    With,
    Range,
}

/// A value, and the variables that get it.
pub(super) struct Pipeline<'a> {
    pub(super) names: Vec<&'a str>,
    /// With `:=`.
    pub(super) declares: bool,
    pub(super) value: Expr<'a>,
}

pub(super) enum Expr<'a> {
    Constant(Value),
    Dot,
    Variable(&'a str),
    /// A path such as `Labels.job` in a value.
    Field(Box<Expr<'a>>, &'a str),
    Call(&'static str, Vec<Expr<'a>>),
}

/// The variables that every template has, and the fields of `.` that they stand for.
pub(super) const PREDEFINED: [(&str, &str); 5] = [
    ("$", ""),
    ("$labels", "Labels"),
    ("$value", "Value"),
    ("$externalLabels", "ExternalLabels"),
    ("$externalURL", "ExternalURL"),
];
