//! The list of tools. A tool is the type of its arguments, whose doc comments the agent reads.

mod compare;
mod describe;
mod events;
mod funnel;
mod groups;
mod promql;
mod services;
mod trace;
mod wait_for;

use std::sync::{Arc, LazyLock};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use rmcp::ErrorData;
use rmcp::model::{self, JsonObject, ToolAnnotations};
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use schemars::transform::RestrictFormats;
use serde::de::DeserializeOwned;
use serde_json::Value;
use watershed_service::Refusal;

use super::arguments;
use super::call::Call;
use super::report::Report;

const PARTIAL: &str =
    "Some fields are left out, because the events are very large or have very many.";
const JOIN_REMEDY: &str = "Set the attributes user.id and session.id on a span of each request.";

type Outcome = Result<Report, Refusal>;
type Work<'a> = BoxFuture<'a, Outcome>;

trait Tool: DeserializeOwned + JsonSchema + Send + 'static {
    fn run(self, call: &Call) -> impl Future<Output = Outcome> + Send;
}

struct Entry {
    definition: model::Tool,
    start: for<'a> fn(JsonObject, &'a JsonObject, &'a Call) -> Work<'a>,
}

static TOOLS: LazyLock<[Entry; 12]> = LazyLock::new(|| {
    [
        entry::<describe::Describe>("describe"),
        entry::<events::Sql>("sql"),
        entry::<events::Search>("search"),
        entry::<trace::Trace>("trace"),
        entry::<events::Session>("session"),
        entry::<services::Services>("services"),
        entry::<groups::Errors>("errors"),
        entry::<groups::Patterns>("patterns"),
        entry::<compare::Compare>("compare"),
        entry::<funnel::Funnel>("funnel"),
        entry::<promql::Promql>("promql"),
        entry::<wait_for::WaitFor>("wait_for"),
    ]
});

fn entry<T: Tool>(name: &'static str) -> Entry {
    // Several clients understand neither references nor Rust's formats of numbers.
    let settings = SchemaSettings::draft2020_12()
        .with(|settings| settings.inline_subschemas = true)
        .with_transform(RestrictFormats::default());
    let mut schema = settings.into_generator().into_root_schema_for::<T>();
    let mut schema = std::mem::take(schema.ensure_object());
    let description = schema.remove("description");
    let description = description.as_ref().and_then(Value::as_str);
    schema.retain(|name, _| !["title", "$schema"].contains(&name.as_str()));
    schema.insert("additionalProperties".to_owned(), false.into());
    let hints = ToolAnnotations::new().read_only(true).destructive(false);
    let description = description.unwrap_or_default().replace('\n', " ");
    Entry {
        definition: model::Tool::new(name, description, Arc::new(schema))
            .with_annotations(hints.idempotent(true).open_world(false)),
        start: |arguments, schema, call| {
            async move { arguments::parse::<T>(arguments, schema)?.run(call).await }.boxed()
        },
    }
}

pub(super) fn definitions() -> Vec<model::Tool> {
    TOOLS.iter().map(|tool| tool.definition.clone()).collect()
}

pub(super) fn call<'a>(
    name: &str,
    arguments: JsonObject,
    call: &'a Call,
) -> Result<Work<'a>, ErrorData> {
    let Some(tool) = TOOLS.iter().find(|tool| tool.definition.name == name) else {
        let known = Vec::from_iter(TOOLS.iter().map(|tool| &*tool.definition.name)).join(", ");
        let message = format!("name: {name:.100} is not a tool; use one of {known}");
        return Err(ErrorData::invalid_params(message, None));
    };
    Ok((tool.start)(arguments, &tool.definition.input_schema, call))
}

/// Removes the members of an object that have these names, or that say nothing.
fn without(mut object: Value, names: &[&str]) -> Value {
    if let Some(members) = object.as_object_mut() {
        members.retain(|name, value| {
            !value.is_null()
                && value.as_array().is_none_or(|list| !list.is_empty())
                && !names.contains(&name.as_str())
        });
    }
    object
}

/// Three decimals are enough for shares and milliseconds.
fn rounded(number: f64) -> f64 {
    (number * 1000.0).round() / 1000.0
}
