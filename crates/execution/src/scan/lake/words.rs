//! Finds the conditions of a scan that the lake's word index can check.
//!
//! The index describes the rows of all tenants, so it is asked only about conditions that cannot
//! fail, which [`super::conditions`] applies before all others.

use std::sync::Arc;

use datafusion::common::{DataFusionError, Result, ScalarValue};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{
    BinaryExpr, Column as ColumnExpr, InListExpr, LikeExpr, Literal,
};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr, split_conjunction};
use watershed_lake::{FileToRead, FoundRows, LakeError, Pinned, WordCondition};
use watershed_schema::Column;
use watershed_supervision::boxed;

use super::conditions::{PATTERN_BYTES_MAX, is_comparison};
use crate::functions::shown::{IN_ANY_CASE, SHOWN_PATH, SHOWS, Test};
use crate::functions::{has_word, json_syntax};
use crate::{Optimization, runtime};

/// Further conditions of a scan are not looked up.
const PARTS_MAX: usize = 32;
/// Levels of `AND` and `OR` that are examined.
const DEPTH_MAX: usize = 64;
/// Nearly every block has a given value of these, and their dictionaries compare it quickly.
const COMMON: [Column; 4] = [
    Column::EventName,
    Column::ServiceName,
    Column::ErrorType,
    Column::HttpMethod,
];

type Expr = Arc<dyn PhysicalExpr>;

/// The words that the matching rows of a scan have.
#[derive(Clone, Debug)]
pub struct Words(Arc<WordCondition>);

impl Words {
    /// `None` if the index cannot help with this predicate.
    pub fn of(predicate: &Expr) -> Option<Self> {
        let mut all = WordCondition::TRUE;
        for part in split_conjunction(predicate)
            .into_iter()
            .filter_map(required)
            .filter(WordCondition::is_useful)
            .take(PARTS_MAX)
        {
            let more = WordCondition::all([all.clone(), part]);
            if more.is_useful() {
                all = more;
            }
        }
        (all.is_useful() && runtime::applies(Optimization::WordIndex)).then(|| Self(Arc::new(all)))
    }

    /// The number of a file's rows that may match.
    #[boxed]
    pub async fn count(&self, pinned: &Pinned, file: &FileToRead) -> Result<u64, LakeError> {
        let found = pinned.rows_with_words(file, &self.0, |_| true).await?;
        Ok(found.map_or(file.rows, |found| {
            found.iter().flatten().map(|rows| rows.len() as u64).sum()
        }))
    }

    /// The rows of some row groups that may match; `None` if its index cannot tell.
    pub(super) async fn rows(
        &self,
        pinned: &Pinned,
        file: &FileToRead,
        groups: &[bool],
    ) -> Result<Option<FoundRows>> {
        let found = pinned
            .rows_with_words(file, &self.0, |group| groups[group])
            .await;
        found.map_err(|error| DataFusionError::External(Box::new(error)))
    }
}

/// The words of every row that meets a condition; `None` if the condition may fail.
pub(super) fn required(condition: &Expr) -> Option<WordCondition> {
    within(condition, DEPTH_MAX)
}

fn within(condition: &Expr, depth_max: usize) -> Option<WordCondition> {
    let words = depth_max
        .checked_sub(1)
        .and_then(|less| of_words(condition, less));
    words.or_else(|| is_comparison(condition).then_some(WordCondition::TRUE))
}

fn of_words(condition: &Expr, depth_max: usize) -> Option<WordCondition> {
    if let Some([text, test, before @ ..]) = arguments(condition, SHOWS) {
        let test = Test::of(constant(test)?)?;
        let is_plain =
            column(text) == Some(test.column) && before.iter().all(|it| it.is::<ColumnExpr>());
        let is_quick = test.pattern.len() <= PATTERN_BYTES_MAX && !test.is_slow();
        return (is_plain && is_quick).then(|| of_test(&test));
    }
    if let Some([text, word]) = arguments(condition, "has_word") {
        let word = constant(word).filter(|word| has_word::is_word(word))?;
        return Some(WordCondition::has_words(indexed(text)?, word));
    }
    if let Some([json, path, value]) = arguments(condition, "json_has") {
        let column = constant(path).and(column(document(json)));
        let column = column.filter(|column| WordCondition::COLUMNS.contains(column))?;
        return Some(WordCondition::has_words(column, constant(value)?));
    }
    if let Some([text, pattern]) = arguments(condition, "contains_ignoring_case") {
        return Some(WordCondition::is_like(indexed(text)?, constant(pattern)?));
    }
    if let Some(like) = condition.downcast_ref::<LikeExpr>() {
        let pattern = constant(like.pattern()).filter(|text| text.len() <= PATTERN_BYTES_MAX)?;
        let column = indexed(like.expr()).filter(|_| !like.negated())?;
        return Some(WordCondition::is_like(column, pattern));
    }
    if let Some(list) = condition.downcast_ref::<InListExpr>() {
        let values = list.list().iter().map(|value| equal(list.expr(), value));
        let values: Option<Vec<_>> = values.collect();
        return values.filter(|_| !list.negated()).map(WordCondition::any);
    }
    let binary = condition.downcast_ref::<BinaryExpr>()?;
    let (left, right) = (binary.left(), binary.right());
    let both = || Some([within(left, depth_max)?, within(right, depth_max)?]);
    match binary.op() {
        Operator::And => both().map(WordCondition::all),
        Operator::Or => both().map(WordCondition::any),
        Operator::Eq => equal(left, right).or_else(|| equal(right, left)),
        _ => None,
    }
}

fn of_test(test: &Test<'_>) -> WordCondition {
    let parts = WordCondition::is_like(test.column, test.pattern);
    let words = test.words.iter();
    let words = WordCondition::all(words.map(|word| WordCondition::has_words(test.column, word)));
    WordCondition::all(match test.column {
        Column::LogMessage => [parts.of_shown(), words],
        Column::HttpPath => [parts.of_shown(), words.of_shown()],
        _ => [parts, words],
    })
}

/// The JSON that has all values of this one.
fn document(json: &Expr) -> &Expr {
    match arguments(json, IN_ANY_CASE.name()) {
        Some([whole, path]) if constant(path).is_some() => whole,
        _ => json,
    }
}

fn equal(text: &Expr, value: &Expr) -> Option<WordCondition> {
    let value = constant(value)?;
    if let Some([path]) = arguments(text, SHOWN_PATH.name()) {
        let path = column(path).filter(|column| *column == Column::HttpPath)?;
        return Some(WordCondition::has_words(path, value).of_shown());
    }
    if column(text) == Some(Column::Id) {
        return Some(WordCondition::has_id(value));
    }
    if let Some(key) = column(text).and_then(|column| WordCondition::has_key(column, value)) {
        return Some(key);
    }
    let column = indexed(text).filter(|column| !COMMON.contains(column))?;
    Some(WordCondition::has_words(column, value))
}

/// The column whose index has all words of this text.
fn indexed(mut text: &Expr) -> Option<Column> {
    if let Some([inner]) = arguments(text, "lower") {
        text = inner;
    }
    if let Some([json, path]) = arguments(text, "json_get") {
        text = constant(path).map(|_| json)?;
    } else if let Some([json, path]) = arguments(text, "json_extract") {
        text = json_syntax::dotted(constant(path)?).ok().map(|_| json)?;
    }
    column(text).filter(|column| WordCondition::COLUMNS.contains(column))
}

/// Functions are wrapped, so only their names identify them.
fn arguments<'a>(expr: &'a Expr, function: &str) -> Option<&'a [Expr]> {
    let call = expr.downcast_ref::<ScalarFunctionExpr>()?;
    (call.name() == function).then(|| call.args())
}

pub(crate) fn column(expr: &Expr) -> Option<Column> {
    Column::from_name(expr.downcast_ref::<ColumnExpr>()?.name())
}

pub(crate) fn constant(expr: &Expr) -> Option<&str> {
    match expr.downcast_ref::<Literal>()?.value() {
        ScalarValue::Utf8(text) => text.as_deref(),
        _ => None,
    }
}
