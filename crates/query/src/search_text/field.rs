//! The fields of a search: columns, paths into JSON, and the names of OpenTelemetry.

use watershed_schema::conventions::ATTRIBUTES;
use watershed_schema::sql::literal;
use watershed_schema::{COMPUTED, Column, Kind};

use super::Mistake;
use super::parse::Text;
use crate::functions::shown::{FOUND_KEY, IN_ANY_CASE};
use crate::messages::closest;

const MESSAGE: &str = "message";
/// The field for the template of the log message, which is no column.
pub const TEMPLATE_FIELD: &str = "template";
const SHORT_NAMES: [(&str, &str); 13] = [
    ("route", "http_route"),
    ("level", "log_level"),
    ("severity", "log_level"),
    ("service", "service_name"),
    ("env", "resource_ns"),
    ("duration", "duration_ms"),
    (MESSAGE, "log_message"),
    ("kind", "span_kind"),
    ("span.kind", "span_kind"),
    ("span.name", "event_name"),
    ("span.id", "span_id"),
    ("trace.id", "trace_id"),
    ("person.id", "person_id"),
];

/// A name in one of these namespaces of the semantic conventions is an attribute. Any other, such
/// as `main.py:12`, may be meant as text.
const NAMESPACES: &str = "client code db enduser error exception feature_flag gen_ai graphql http log \
    messaging net network otel peer rpc server session thread url user";
/// The same for attributes that a resource can have too.
const OF_RESOURCES: &str = "aws browser cloud container deployment device faas host k8s os process \
    service telemetry user_agent";

#[derive(Clone)]
pub(super) struct Field {
    pub(super) column: &'static str,
    pub(super) kind: Kind,
    pub(super) path: Option<String>,
    may_be_of_resource: bool,
    /// SQL that is read in place of the column.
    source: Option<String>,
}

impl Field {
    pub(super) fn of(name: Text<'_>) -> Result<Self, Mistake> {
        let text = name.read();
        find(&text).map_or_else(|| Mistake::at(name.at, unknown(&text)), Ok)
    }

    /// SQL for its column.
    pub(super) fn sql(&self) -> String {
        match (&self.source, self.column) {
            (Some(source), _) => source.clone(),
            (None, TEMPLATE_FIELD) => "log_template(log_message)".to_owned(),
            (None, column) => format!("\"{column}\""),
        }
    }

    /// The same field, with the values of this SQL.
    pub(super) fn read_from(self, source: impl Into<String>) -> Self {
        let source = Some(source.into());
        Self { source, ..self }
    }

    /// The places of an attribute whose name may be in any case.
    pub(super) fn in_any_case(name: &str) -> [Self; 3] {
        [Column::Attributes, Column::Properties, Column::LogMessage].map(|column| {
            let (function, column) = (IN_ANY_CASE.name(), column.name());
            Self {
                column,
                kind: Kind::Json,
                path: Some(FOUND_KEY.to_owned()),
                may_be_of_resource: false,
                source: Some(format!("{function}({column}, {})", literal(name))),
            }
        })
    }

    /// The second place of an attribute that a resource can have.
    pub(super) fn of_resource(&self) -> Option<Self> {
        let path = self.path.as_ref().filter(|_| self.may_be_of_resource)?;
        find(&format!("context.resource.{path}"))
    }
}

/// `template=a` and `template::render` stay text: stored rules may have them.
pub(super) fn is_known(name: &str) -> bool {
    find(name).is_some_and(|field| field.column != TEMPLATE_FIELD)
}

/// Whether a term of this field looks for a part of the log message.
pub(super) fn is_message(name: &str) -> bool {
    name.eq_ignore_ascii_case(MESSAGE)
}

/// Whether a term of this field is free text that begins and ends with whole words.
pub(super) fn is_word(name: &str) -> bool {
    name.eq_ignore_ascii_case("word")
}

/// The same for all names of one field.
pub(super) fn canonical(name: &str) -> String {
    let of = |field: Field| match field.path {
        Some(path) => format!("{}.{path}", field.column),
        None => field.column.to_owned(),
    };
    find(name).map_or_else(|| name.to_owned(), of)
}

fn columns() -> impl Iterator<Item = (&'static str, Kind)> {
    let stored = Column::ALL
        .iter()
        .map(|column| (column.name(), column.kind()));
    let computed = COMPUTED.iter().map(|column| (column.name, column.kind));
    stored.chain(computed).chain([(TEMPLATE_FIELD, Kind::Text)])
}

fn find(name: &str) -> Option<Field> {
    let field = |name: &str, path: Option<&str>| {
        let (column, kind) = columns().find(|(known, _)| known.eq_ignore_ascii_case(name))?;
        let is_valid =
            path.is_none_or(|path| !path.is_empty() && matches!(kind, Kind::Json | Kind::Payload));
        is_valid.then(|| Field {
            column,
            kind,
            path: path.map(str::to_owned),
            may_be_of_resource: false,
            source: None,
        })
    };
    let other_names = ATTRIBUTES
        .iter()
        .map(|(name, column)| (*name, column.name()));
    let mut other_names = SHORT_NAMES.into_iter().chain(other_names);
    if let Some((_, column)) = other_names.find(|(known, _)| known.eq_ignore_ascii_case(name)) {
        return field(column, None);
    }
    let Some((head, path)) = name.split_once('.') else {
        return field(name, None);
    };
    if (is_message(head) || head.eq_ignore_ascii_case(Column::LogMessage.name()))
        && !path.is_empty()
    {
        return Some(Field {
            column: Column::LogMessage.name(),
            ..field(Column::Attributes.name(), Some(path))?
        });
    }
    let is_in = |namespaces: &str| namespaces.split(' ').any(|known| known == head);
    field(head, Some(path)).or_else(|| {
        let may_be_of_resource = is_in(OF_RESOURCES);
        let attribute = Field {
            may_be_of_resource,
            ..field(Column::Attributes.name(), Some(name))?
        };
        (may_be_of_resource || is_in(NAMESPACES)).then_some(attribute)
    })
}

fn unknown(name: &str) -> String {
    let (head, path) = name.split_at(name.find('.').unwrap_or(name.len()));
    let is_possible =
        |(_, kind): &(_, Kind)| path.is_empty() || matches!(kind, Kind::Json | Kind::Payload);
    let meant = match closest(head, columns().filter(is_possible).map(|(name, _)| name)) {
        Some(column) => format!("{column}{path}"),
        None => format!("attributes.{name}"),
    };
    format!(
        "{name:?} is not a field; did you mean {meant}? To search for text with a colon, put it in quotes"
    )
}
