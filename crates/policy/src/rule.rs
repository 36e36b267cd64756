//! A rule for arriving events.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_documents::{Invalid, at_most, invalid, is_default, one_or_many, one_or_many_schema};
use watershed_schema::sql;
use watershed_schema::sql::{DESTRUCTIVE_SEARCH, STORED_SEARCH, Sql};
use watershed_sources::removal::Field;
use watershed_traces::SAMPLED_TYPES;

const NAME_BYTES_MAX: usize = 100;
const FIELDS_MAX: usize = 50;
const FIELD_BYTES_MAX: usize = 200;
const SHARE_MIN: f64 = 0.000_001;

/// A condition with one of `drop`, `sample` and `remove`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "PolicyRule", extend("required" = ["name"]))]
pub struct Rule {
    /// Its name in previews.
    pub name: String,
    /// A search (`docs/reference/search.md`). Without one, the rule applies to all events.
    #[serde(rename = "where", skip_serializing_if = "is_default")]
    pub search: String,
    /// Stores none of the events.
    #[serde(skip_serializing_if = "is_default")]
    pub drop: bool,
    /// The share of traces that is kept, such as 0.1. With 1, later rules drop none of these events.
    #[serde(skip_serializing_if = "is_default")]
    pub sample: Option<f64>,
    /// Columns, or paths such as `attributes.http.request.header.*`.
    #[serde(skip_serializing_if = "is_default", deserialize_with = "one_or_many")]
    #[schemars(schema_with = "one_or_many_schema")]
    pub remove: Vec<String>,
}

/// The effect of a rule on the events that match it.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Keeps this share of the traces, which is 0 for `drop`.
    Keep(f64),
    Remove(Vec<Field>),
}

impl Rule {
    /// Checks the rule.
    ///
    /// # Errors
    /// The first mistake.
    pub fn action(&self) -> Result<Action, Invalid> {
        at_most("name", self.name.len(), "bytes", NAME_BYTES_MAX)?;
        at_most("remove", self.remove.len(), "fields", FIELDS_MAX)?;
        if self.name.is_empty() {
            return invalid("name: is missing");
        }
        match (self.drop, self.sample, &self.remove[..]) {
            (true, None, []) if self.search.trim().is_empty() => {
                invalid("where: is missing, so the rule would drop all events")
            }
            (true, None, []) => Ok(Action::Keep(0.0)),
            (false, Some(share), []) if (SHARE_MIN..=1.0).contains(&share) => {
                Ok(Action::Keep(share))
            }
            (false, Some(share), []) => invalid(format!(
                "sample: {share} is not a share of {SHARE_MIN} to 1; 0.1 keeps one trace in ten"
            )),
            (false, None, [_, ..]) => {
                let fields = self.remove.iter().map(|name| {
                    at_most("remove", name.len(), "bytes in a field", FIELD_BYTES_MAX)?;
                    Field::read(name).or_else(|reason| invalid(format!("remove: {reason}")))
                });
                fields.collect::<Result<_, _>>().map(Action::Remove)
            }
            _ => invalid("needs exactly one of drop, sample and remove"),
        }
    }

    /// The SQL condition for the events that it applies to.
    #[must_use]
    pub fn condition(&self) -> Sql {
        let function = if self.drop {
            DESTRUCTIVE_SEARCH
        } else {
            STORED_SEARCH
        };
        let search = sql!(
            "{function}({text})",
            function,
            text = Sql::text(&self.search)
        );
        if self.sample.is_some_and(|share| share < 1.0) {
            let types = Sql::list(SAMPLED_TYPES);
            sql!("event_type IN ({types}) AND {search}", types, search)
        } else if self.remove.is_empty() {
            search
        } else {
            // Points that lose an attribute would be mixed into one series.
            sql!("event_type <> 'metric' AND {search}", search)
        }
    }
}
