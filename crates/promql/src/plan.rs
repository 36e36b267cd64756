//! A query as a tree of operations.

use regex::Regex;

use crate::steps::Reach;
use crate::{Histogram, Labels, Matcher};

/// The type of an expression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A number.
    Scalar,
    /// A sample of each series.
    Vector,
    /// A range of samples of each series.
    Matrix,
    /// A text.
    String,
}

/// An operation and its operands. A scalar is one series without labels that has all steps.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) op: Op,
    /// The vector or range first, then the other operands in the order of the query.
    pub(crate) args: Vec<Node>,
}

#[derive(Debug)]
pub(crate) enum Op {
    Number(f64),
    Time,
    /// `scalar()`.
    Scalar,
    Select(Select),
    /// `timestamp()`.
    Timestamp,
    Subquery {
        reach: Reach,
        step_ms: i64,
    },
    Over(Over),
    /// A function of each float and up to two scalars.
    Map(fn(f64, f64, f64) -> f64),
    OfHistogram(fn(&Histogram) -> f64),
    HistogramQuantile,
    HistogramFraction,
    Absent(Labels),
    Relabel(Relabel),
    Sort {
        /// By value if there are none.
        labels: Option<Vec<String>>,
        is_descending: bool,
    },
    Fold(Fold, Grouping),
    Rank(Rank, Grouping),
    CountValues(String, Grouping),
    WithScalar {
        operator: Operator,
        is_scalar_left: bool,
    },
    Join(Join),
    Set(Set, Grouping),
}

#[derive(Debug)]
pub(crate) struct Select {
    /// Its position among the selectors of the query.
    pub(crate) index: usize,
    pub(crate) matchers: Vec<Matcher>,
    pub(crate) reach: Reach,
}

/// A function of a range.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Over {
    Rate,
    Increase,
    Delta,
    Irate,
    Idelta,
    Resets,
    Changes,
    Count,
    Present,
    First,
    Last,
    FirstTime,
    LastTime,
    Sum,
    Avg,
    Floats(Statistic),
}

/// A function of a range that ignores histograms.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Statistic {
    Min,
    Max,
    MinTime,
    MaxTime,
    Stddev,
    Stdvar,
    Quantile,
    Mad,
    Deriv,
    Predict,
    Smooth,
}

/// An aggregation that needs each series only once.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Fold {
    Sum,
    Avg,
    Count,
    Group,
    Min,
    Max,
    Stddev,
    Stdvar,
}

/// An aggregation that puts the series of a group in order.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Rank {
    Top,
    Bottom,
    Limit,
    Ratio,
    Quantile,
}

/// The labels that decide which series belong together.
#[derive(Debug)]
pub(crate) struct Grouping {
    pub(crate) names: Vec<String>,
    /// Whether all labels but these count.
    pub(crate) is_without: bool,
}

impl Grouping {
    pub(crate) fn keeps(&self, name: &str) -> bool {
        self.names.iter().any(|listed| listed == name) != self.is_without
    }
}

#[derive(Debug)]
pub(crate) struct Relabel {
    pub(crate) target: String,
    pub(crate) sources: Vec<String>,
    /// The replacement, or without a pattern the separator.
    pub(crate) text: String,
    pub(crate) pattern: Option<Regex>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Binary {
    Add,
    Sub,
    Mul,
    Div,
    Mod,
    Pow,
    Atan2,
    Least,
    Greatest,
    Eq,
    Ne,
    Lt,
    Le,
    Gt,
    Ge,
    KeepBelow,
    KeepAbove,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Operator {
    pub(crate) binary: Binary,
    pub(crate) is_bool: bool,
}

/// An operator between two vectors.
#[derive(Debug)]
pub(crate) struct Join {
    pub(crate) operator: Operator,
    pub(crate) on: Grouping,
    /// The labels of `group_left` or `group_right`.
    pub(crate) copied: Option<Vec<String>>,
    pub(crate) is_group_right: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Set {
    And,
    Unless,
    Or,
}
