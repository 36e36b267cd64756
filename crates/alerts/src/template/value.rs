//! The values of templates.

use std::cmp::Ordering;
use std::rc::Rc;

use watershed_panels::Labels;

use crate::format;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Value {
    Text(Rc<str>),
    Number(f64),
    Truth(bool),
    Labels(Rc<Labels>),
    /// The alert, or a series of a query.
    Sample(Rc<Labels>, f64),
    List(Rc<[Value]>),
}

impl<T: Into<String>> From<T> for Value {
    fn from(text: T) -> Self {
        Self::Text(text.into().into())
    }
}

impl Value {
    pub(super) fn text(&self) -> Rc<str> {
        match self {
            Self::Text(text) => Rc::clone(text),
            Self::Number(number) => format::general(*number, None).into(),
            Self::Truth(truth) => truth.to_string().into(),
            Self::Labels(labels) | Self::Sample(labels, _) => {
                let pairs = labels.iter().map(|(name, value)| format!("{name}:{value}"));
                format!("map[{}]", Vec::from_iter(pairs).join(" ")).into()
            }
            Self::List(all) => format!("[{} series]", all.len()).into(),
        }
    }

    pub(super) fn number(&self) -> f64 {
        match self {
            Self::Number(number) => *number,
            other => other.text().parse().unwrap_or(f64::NAN),
        }
    }

    pub(super) fn len(&self) -> Option<usize> {
        match self {
            Self::Text(text) => Some(text.len()),
            Self::Labels(labels) => Some(labels.len()),
            Self::List(all) => Some(all.len()),
            _ => None,
        }
    }

    /// The work of reading it once.
    pub(super) fn steps(&self) -> usize {
        match self {
            Self::Labels(labels) | Self::Sample(labels, _) => crate::bytes_of(labels),
            other => other.len().unwrap_or(0),
        }
    }

    pub(super) fn is_true(&self) -> bool {
        match self {
            Self::Number(number) => *number != 0.0,
            Self::Truth(truth) => *truth,
            other => other.len() != Some(0),
        }
    }

    /// The empty text for a label that it does not have.
    pub(super) fn label(&self, name: &str) -> Option<&str> {
        match self {
            Self::Labels(labels) | Self::Sample(labels, _) => {
                Some(labels.get(name).map_or("", String::as_str))
            }
            _ => None,
        }
    }

    pub(super) fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Text(one), Self::Text(other)) => Some(one.cmp(other)),
            _ => self.number().partial_cmp(&other.number()),
        }
    }
}
