//! The fields of a search that stored events lack, because a rule has removed them.
//!
//! Made-up events of each source are given to the rules, so patterns and copies count as they do at ingest.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};
use watershed_policy::{Action, Fates, Rule};
use watershed_query::{TEMPLATE_FIELD, search_terms, stored_condition};
use watershed_schema::conventions::ATTRIBUTES;
use watershed_schema::sql::literal;
use watershed_schema::{BatchBuilder, Column, EventWriter, Kind, TenantId};
use watershed_sources::registry;

/// The name of a term without a field.
const FREE_TEXT: &str = "free text";

/// A column, or a path in its JSON.
type Place<'a> = (Column, Option<&'a str>);

/// The rules of a tenant that remove fields.
pub(super) struct Removals<'a> {
    tenant: &'a TenantId,
    actions: Vec<Action>,
    /// Those that lose all or a part.
    columns: BTreeSet<Column>,
}

impl<'a> Removals<'a> {
    pub(super) async fn of(tenant: &'a TenantId, rules: &[&Rule]) -> Self {
        let (mut actions, mut columns) = (Vec::new(), BTreeSet::new());
        let resource = Vec::from_iter(
            ATTRIBUTES
                .iter()
                .map(|(name, _)| format!("resource.{name}")),
        );
        for rule in rules {
            if let Ok(action @ Action::Remove(_)) = rule.action() {
                let named = rule.remove.iter().filter_map(|name| place(name));
                let known = (ATTRIBUTES.iter()).map(|(name, _)| (Column::Attributes, Some(*name)));
                let of_resource =
                    (resource.iter()).map(|path| (Column::Context, Some(path.as_str())));
                let places = Vec::from_iter(named.chain(known).chain(of_resource));
                columns.extend(changed(tenant, &places, std::slice::from_ref(&action)));
                actions.push(action);
                tokio::task::yield_now().await;
            }
        }
        Self {
            tenant,
            actions,
            columns,
        }
    }

    /// The fields of a rule's search that they change.
    pub(super) async fn fields_of(&self, rule: &Rule) -> BTreeSet<String> {
        let mut removed = BTreeSet::new();
        if self.actions.is_empty() {
            return removed;
        }
        for term in search_terms(&rule.search, &BTreeMap::new()).unwrap_or_default() {
            for field in term.fields {
                let of_resource = (field.strip_prefix("attributes."))
                    .map(|name| format!("resource.{name}"))
                    .filter(|path| term.condition.contains(&literal(path)));
                if field.is_empty() || field.eq_ignore_ascii_case("word") {
                    removed.extend(self.change_free_text().then(|| FREE_TEXT.to_owned()));
                } else if self.change(&field)
                    || of_resource.is_some_and(|path| self.change(&format!("context.{path}")))
                {
                    removed.insert(field);
                }
                tokio::task::yield_now().await;
            }
        }
        removed
    }

    fn change(&self, field: &str) -> bool {
        match place(field) {
            Some(path @ (column, Some(_))) if is_json(column) => {
                changed(self.tenant, &[path], &self.actions).contains(&column)
            }
            Some((column, _)) => self.columns.contains(&column),
            None => inputs(field).is_none_or(|inputs| inputs.iter().any(|one| self.change(one))),
        }
    }

    fn change_free_text(&self) -> bool {
        let sql = stored_condition("a").unwrap_or_default();
        let mut searched = sql.split([' ', '(']).filter_map(Column::from_name);
        searched.any(|column| self.columns.contains(&column))
    }
}

/// The stored fields that a computed one depends on. An unknown one may depend on any.
fn inputs(computed: &str) -> Option<&'static [&'static str]> {
    Some(match computed {
        "browser_name" | "browser_version" | "is_crawler" => &["http_user_agent"],
        "error_fingerprint" => &["error_type", "error_message", "error_stack"],
        "http_route" => &["attributes.http.route", "http_path"],
        "is_error" => &["outcome", "log_level", "http_status"],
        "is_log" | TEMPLATE_FIELD => &["log_message"],
        "is_product_event" => &[],
        "is_request" => &["data.kind", "parent_id"],
        "referrer_host" => &["http_referrer"],
        "span_kind" => &["data.kind"],
        _ => return None,
    })
}

fn place(name: &str) -> Option<Place<'_>> {
    let (column, path) = (name.split_once('.')).map_or((name, None), |(a, b)| (a, Some(b)));
    Some((Column::from_name(column)?, path))
}

fn is_json(column: Column) -> bool {
    matches!(column.kind(), Kind::Json | Kind::Payload)
}

/// The columns that the actions change in events with all plain columns and these places in JSON.
fn changed(tenant: &TenantId, places: &[Place<'_>], actions: &[Action]) -> BTreeSet<Column> {
    let mut documents = BTreeMap::<Column, Map<String, Value>>::new();
    for (column, path) in places.iter().filter(|(column, _)| is_json(*column)) {
        let members = documents.entry(*column).or_default();
        members.insert(path.unwrap_or("a").to_owned(), "1".into());
    }
    let documents = documents.into_iter();
    let documents = documents.map(|(column, members)| (column, Value::from(members).to_string()));
    let (documents, mut batch) = (
        BTreeMap::from_iter(documents),
        BatchBuilder::new(tenant.clone(), 0),
    );
    for source in registry::ALL {
        batch.row(None, |to| write(to, source.name, &documents));
    }
    let Ok(batch) = batch.finish() else {
        return documents.into_keys().collect();
    };
    let mut fates = Fates::new(&batch);
    for action in actions {
        fates.add(action, 0..batch.len());
    }
    BTreeSet::from_iter((0..batch.len()).flat_map(|row| fates.changed_columns(row)))
}

fn write(to: &mut EventWriter<'_>, source: &str, documents: &BTreeMap<Column, String>) {
    for column in Column::ALL.iter().copied() {
        match (column, column.kind(), documents.get(&column)) {
            (_, Kind::Payload, Some(json)) => to.json(column, json),
            (_, _, Some(json)) => to.str(column, json),
            (Column::Shard | Column::Sequence | Column::MetricSeries, ..)
            | (_, Kind::Json | Kind::Payload, _) => {}
            // It would make the event a line of an access log.
            (Column::StatusCode, ..) if source == "otel" => {}
            (Column::EventType, ..) => to.str(column, "log"),
            (Column::EventSource, ..) => to.str(column, source),
            (Column::HttpUrl, ..) => to.str(column, "https://1/1?1"),
            (_, Kind::Text, _) => to.str(column, "1"),
            (_, Kind::Int | Kind::Int32 | Kind::Time, _) => to.int(column, 1),
            (_, Kind::Float, _) => to.float(column, 1.0),
            (_, Kind::Bool, _) => to.bool(column, true),
            (_, Kind::Bytes, _) => to.bytes(column, b"1"),
        }
    }
}
