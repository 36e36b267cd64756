//! Dashboards and saved searches.

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use watershed_documents::{Invalid, Span, at_most, bounded_list, invalid, is_default};

use crate::Panel;

/// The panels of a dashboard, and of a request.
pub const PANELS_MAX: usize = 100;
const VARIABLES_MAX: usize = 16;
const VALUE_BYTES_MAX: usize = 1_024;
const REFRESH_MIN: Span = Span(5_000);
/// The parameters that every panel has.
const RESERVED: [&str; 4] = ["from", "to", "step", "window"];

/// Panels in a grid, in reading order.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(extend("required" = ["title"]))]
pub struct Dashboard {
    /// In a file, the name under which it is stored.
    #[serde(skip_serializing_if = "is_default")]
    pub name: String,
    /// In a file, the stored version that it is based on.
    #[serde(skip_serializing_if = "is_default")]
    pub version: Option<u64>,
    #[schemars(length(min = 1, max = 200))]
    pub title: String,
    #[serde(skip_serializing_if = "is_default")]
    #[schemars(length(max = VALUE_BYTES_MAX))]
    pub description: String,
    /// The time range that it opens with.
    #[serde(skip_serializing_if = "is_default")]
    pub range: Option<Span>,
    /// The time between updates, at least `5s`.
    #[serde(skip_serializing_if = "is_default")]
    pub refresh: Option<Span>,
    #[serde(skip_serializing_if = "is_default")]
    #[schemars(length(max = VARIABLES_MAX))]
    pub variables: Vec<Variable>,
    #[serde(deserialize_with = "panel_list")]
    #[schemars(with = "Vec<Panel>", length(max = PANELS_MAX))]
    pub panels: Vec<Panel>,
}

/// Reads up to [`PANELS_MAX`] panels.
///
/// # Errors
/// For anything else.
pub fn panel_list<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Panel>, D::Error> {
    bounded_list(from, "panels", PANELS_MAX)
}

/// A value that the viewer chooses.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(extend("required" = ["name"]))]
pub struct Variable {
    /// Queries use it as `$name`. It cannot be `from`, `to`, `step` or `window`.
    #[schemars(pattern("^[A-Za-z][A-Za-z0-9_]{0,63}$"))]
    pub name: String,
    /// The frequent values of this field are offered.
    #[serde(skip_serializing_if = "is_default")]
    pub field: String,
    /// The values of this PromQL label are offered.
    #[serde(skip_serializing_if = "is_default")]
    pub label: String,
    /// These values are offered.
    #[serde(skip_serializing_if = "is_default")]
    pub values: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    #[schemars(length(max = VALUE_BYTES_MAX))]
    pub default: String,
}

/// Checks the name and the value of one of `count` variables.
///
/// # Errors
/// With the first mistake.
pub fn check_variable(name: &str, value: &str, count: usize) -> Result<(), Invalid> {
    at_most("variables", count, "entries", VARIABLES_MAX)?;
    let is_word = name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name
            .chars()
            .all(|char| char.is_ascii_alphanumeric() || char == '_');
    if !is_word || name.len() > 64 || RESERVED.contains(&name) {
        return invalid(format!(
            "variables: \"{name:.64}\" must be a word of up to 64 ASCII characters, other than {}",
            RESERVED.join(", ")
        ));
    }
    at_most(name, value.len(), "bytes", VALUE_BYTES_MAX)
}

impl Dashboard {
    /// Checks the form of the dashboard and of its panels.
    ///
    /// # Errors
    /// With the first mistake.
    pub fn check(&self) -> Result<(), Invalid> {
        if self.title.trim().is_empty() {
            return invalid("title: is missing");
        }
        at_most("title", self.title.len(), "bytes", 200)?;
        at_most(
            "description",
            self.description.len(),
            "bytes",
            VALUE_BYTES_MAX,
        )?;
        if let Some(refresh) = self.refresh.filter(|refresh| *refresh < REFRESH_MIN) {
            return invalid(format!("refresh: {refresh} is less than {REFRESH_MIN}"));
        }
        if self.range == Some(Span(0)) {
            return invalid("range: must be longer than 0s");
        }
        for (at, Variable { name, default, .. }) in self.variables.iter().enumerate() {
            check_variable(name, default, self.variables.len())?;
            if self.variables[..at].iter().any(|other| other.name == *name) {
                return invalid(format!("variables: {name} is there twice"));
            }
        }
        let mut panels = self.panels.iter().zip(1..);
        panels.try_for_each(|(panel, number)| {
            panel
                .check()
                .map_err(|mistake| mistake.within(format!("panel {number}")))
        })
    }
}

/// A search with the settings of its view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct SavedSearch {
    /// The text of the search.
    pub search: String,
    /// The kind of events.
    #[serde(skip_serializing_if = "is_default")]
    pub show: String,
    /// The columns of its table.
    #[serde(skip_serializing_if = "is_default")]
    pub columns: Vec<String>,
}
