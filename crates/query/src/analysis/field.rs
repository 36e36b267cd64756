//! A field of an event: a column, or a path into one of its payloads.

use arrow::datatypes::DataType;
use datafusion::logical_expr::{Expr, when};
use datafusion::prelude::{coalesce, col, lit};
use watershed_schema::{Column, Kind};

use super::FIELD_BYTES_MAX;
use crate::functions::json_syntax::COMPUTED_JSON;
use crate::functions::{JSON_GET, JSON_NUMBER};
use crate::messages::closest;
use crate::{QueryError, computed};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Field {
    Column(Column),
    Computed(&'static str),
    /// A JSON column and a path into it.
    Path(&'static str, String),
}

fn json_columns() -> impl Iterator<Item = &'static str> {
    let is_json = |column: &&Column| matches!(column.kind(), Kind::Json | Kind::Payload);
    let stored = Column::ALL.iter().filter(is_json);
    stored.map(|column| column.name()).chain(COMPUTED_JSON)
}

impl Field {
    /// `what` is the field of the request that names it.
    pub fn of(what: &str, text: &str) -> Result<Self, QueryError> {
        if text.len() > FIELD_BYTES_MAX {
            return Err(QueryError::invalid(
                what,
                format!("is {} bytes long, limit {FIELD_BYTES_MAX}", text.len()),
            ));
        }
        if let Some(column) = Column::from_name(text).filter(|column| column.kind() != Kind::Bytes)
        {
            return Ok(Self::Column(column));
        }
        if let Some(name) = computed::NAMES.iter().find(|name| **name == text) {
            return Ok(Self::Computed(name));
        }
        let path = text.split_once('.').and_then(|(payload, path)| {
            let payload = json_columns().find(|known| *known == payload)?;
            (!path.is_empty()).then(|| Self::Path(payload, path.to_owned()))
        });
        path.ok_or_else(|| {
            let known = Vec::from_iter(json_columns()).join(", ");
            let columns = Column::ALL.iter().map(|column| column.name());
            let columns = columns.chain(computed::NAMES.iter().copied());
            let hint = match closest(text, columns).filter(|similar| *similar != text) {
                Some(similar) => format!("did you mean {similar}?"),
                None if text.contains('.') => "a path looks like properties.plan".to_owned(),
                None => format!("perhaps properties.{text}"),
            };
            QueryError::invalid(
                what,
                format!("{text:?} is neither a column nor a path into {known}; {hint}"),
            )
        })
    }

    /// `None` for the empty text.
    pub fn optional(what: &str, text: &str) -> Result<Option<Self>, QueryError> {
        (!text.is_empty()).then(|| Self::of(what, text)).transpose()
    }

    /// As text; null where it is missing.
    pub fn text(&self) -> Expr {
        match self {
            Self::Column(column)
                if matches!(column.kind(), Kind::Text | Kind::Json | Kind::Payload) =>
            {
                col(column.name())
            }
            Self::Column(column) => {
                datafusion::logical_expr::cast(col(column.name()), DataType::Utf8)
            }
            Self::Computed(name) => datafusion::logical_expr::cast(col(*name), DataType::Utf8),
            Self::Path(payload, path) => JSON_GET.call(vec![col(*payload), lit(path)]),
        }
    }

    /// As a double; null where it is missing or no finite number.
    pub fn number(&self, what: &str) -> Result<Expr, QueryError> {
        let no_numbers =
            |name| QueryError::invalid(what, format!("{name} is a column that holds no numbers"));
        match self {
            Self::Path(payload, path) => Ok(JSON_NUMBER.call(vec![col(*payload), lit(path)])),
            Self::Column(column) => match column.kind() {
                Kind::Int | Kind::Int32 => Ok(datafusion::logical_expr::cast(
                    col(column.name()),
                    DataType::Float64,
                )),
                Kind::Float => finite(col(column.name())),
                _ => Err(no_numbers(column.name())),
            },
            Self::Computed(name) if *name == computed::row::SAMPLE_WEIGHT => Ok(col(*name)),
            Self::Computed(name) => Err(no_numbers(name)),
        }
    }
}

/// Comparisons have an order of all doubles, in which what is no number is beyond infinity.
fn finite(value: Expr) -> Result<Expr, QueryError> {
    let is_finite = value
        .clone()
        .gt_eq(lit(f64::MIN))
        .and(value.clone().lt_eq(lit(f64::MAX)));
    when(is_finite, value)
        .end()
        .map_err(|error| QueryError::of(error, 0))
}

/// The identity that an analysis follows.
#[derive(Clone, Debug, PartialEq)]
pub struct Actor {
    pub id: Expr,
    /// The field that it reads.
    pub field: String,
}

impl Actor {
    pub fn of(text: &str) -> Result<Self, QueryError> {
        let field = match text {
            "" | "person" => "person_id",
            "session" => Column::SessionId.name(),
            "trace" => Column::TraceId.name(),
            field => field,
        };
        let id = match field {
            "unlinked" => coalesce(vec![
                col(Column::ActorId.name()),
                col(Column::AnonymousId.name()),
            ]),
            field => Field::of("actor", field)?.text(),
        };
        let field = field.to_owned();
        Ok(Self { id, field })
    }

    #[must_use]
    pub fn is_person(&self) -> bool {
        self.field == computed::PERSON_ID
    }

    /// The field that its timelines read. Those of persons are made of the stored ids.
    #[must_use]
    pub fn followed(&self) -> &str {
        if self.is_person() { "" } else { &self.field }
    }
}

/// The computed columns that these fields and conditions name.
pub fn needs<'a>(
    fields: &[&str],
    conditions: impl IntoIterator<Item = &'a String>,
) -> computed::Needs {
    let mut needs = computed::Needs::default();
    fields.iter().for_each(|field| needs.add(field));
    conditions.into_iter().for_each(|text| needs.add(text));
    needs
}

/// Whether a row was read in the hot tier.
pub fn is_hot() -> Expr {
    col(crate::hot::TIER).eq(lit("hot"))
}
