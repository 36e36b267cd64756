//! `GET /openapi.json`: the OpenAPI 3.1 document of our own routes.
//!
//! **Invariant:** a [`Route`] is both served and described. Its parameters, body and response come
//! from the signature of its handler, and its scope from its declaration.

mod access;
mod draft;
mod ingest;
mod route;
mod schemas;

use std::sync::OnceLock;

use http::StatusCode;
use serde_json::{Map, Value, json};

use super::answer;
use super::typed::Typed;
use crate::endpoint::{Endpoint, PUBLIC};
use crate::http::answer::Json;
pub(super) use draft::{Draft, Part};
pub(super) use route::{Route, get, post, tagged};
use schemas::Schemas;

const INTRODUCTION: &str = "\
Watershed stores events of every kind in one table, `events`. The pages `docs/…` that descriptions \
name come with its source code.

A node without API keys serves every request. Otherwise a request needs a key with the scope that \
its operation names; `admin` includes all others.

A field is a column of `events`, a computed column such as `person_id`, or a path into a JSON column \
such as `properties.plan`. `GET /v1/fields` lists them. The schema of NDJSON or of server-sent events \
is that of one line or event.

This port also serves the following, which is not described here:
";

/// The routes that follow the specification of another project, and the console. `*` ends a prefix.
#[rustfmt::skip]
const UNDESCRIBED: [(&str, &[&str]); 10] = [
    ("[OTLP](https://opentelemetry.io/docs/specs/otlp/)", &["/v1/traces", "/v1/metrics", "/v1/logs"]),
    ("[Segment's tracking API](https://segment.com/docs/connections/sources/catalog/libraries/server/http-api/)", &[
        "/v1/track", "/v1/identify", "/v1/page", "/v1/screen", "/v1/group", "/v1/alias", "/v1/batch", "/v1/import",
    ]),
    ("Segment's `analytics.js`", &["/v1/t", "/v1/i", "/v1/p", "/v1/s", "/v1/g", "/v1/a", "/v1/b", "/v1/projects/*"]),
    ("[Sentry's envelopes and uploads](https://develop.sentry.dev/sdk/data-model/envelopes/)", &["/api/{project}/envelope/", "/api/{project}/store/", "/api/0/*"]),
    ("[Prometheus remote write](https://prometheus.io/docs/specs/prw/remote_write_spec/)", &["/api/v1/write"]),
    ("[Prometheus's HTTP API](https://prometheus.io/docs/prometheus/latest/querying/api/)", &["/prometheus/*"]),
    ("[Jaeger's query API](https://www.jaegertracing.io/docs/latest/apis/)", &["/jaeger/*"]),
    ("[Iceberg's REST catalog](https://iceberg.apache.org/rest-catalog-spec/)", &["/iceberg/*"]),
    ("[Model Context Protocol](https://modelcontextprotocol.io/)", &["/mcp"]),
    ("The web console", &["/", "/console*"]),
];

pub(super) fn routes() -> Vec<Route> {
    let route = get("/openapi.json", PUBLIC, serve).named("getOpenApi", "Get this document");
    tagged("Node", [route])
}

async fn serve() -> Typed<Json<Map<String, Value>>> {
    static TEXT: OnceLock<String> = OnceLock::new();
    let text = TEXT.get_or_init(|| document().to_string());
    Typed::new(answer::respond(StatusCode::OK, answer::JSON, text.as_str()))
}

fn document() -> Value {
    let (mut schemas, mut paths, mut tags) = (Schemas::new(), json!({}), Vec::new());
    let routes = super::described().into_iter().map(|route| route.operation);
    for operation in ingest::operations().chain(routes) {
        let Endpoint {
            method,
            path,
            access,
            ..
        } = operation.endpoint;
        let tag = json!({ "name": operation.tag });
        if !tags.contains(&tag) {
            tags.push(tag);
        }
        let mut draft = Draft::new(&mut schemas);
        operation.describe(&mut draft);
        access::describe(access, path, &mut draft);
        paths[path][method.to_lowercase()] = draft.json;
    }
    let others = UNDESCRIBED.map(|(name, paths)| format!("\n* {name}: `{}`", paths.join("`, `")));
    let mut components = access::components(&mut schemas);
    components["schemas"] = schemas.finish().into();
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Watershed",
            // The document is public, and the release of a node is not.
            "version": "1",
            "description": INTRODUCTION.to_owned() + &others.concat(),
        },
        // Relative to this document, so that it also holds behind a proxy with a path prefix.
        "servers": [{ "url": "." }],
        "tags": tags,
        "paths": paths,
        "components": components,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::guard;

    #[test]
    fn every_route_is_described_or_follows_another_specification() {
        let document = document();
        for (method, path) in guard::http_endpoints() {
            let covers = |pattern: &&str| match pattern.strip_suffix('*') {
                Some(prefix) => path.starts_with(prefix),
                None => path == *pattern,
            };
            let is_other = (UNDESCRIBED.iter()).any(|(_, paths)| paths.iter().any(covers));
            let operation = &document["paths"][path][method.to_lowercase()];
            let is_described = operation["summary"]
                .as_str()
                .is_some_and(|text| !text.is_empty());
            assert_ne!(is_described, is_other, "{method} {path}");
        }
    }

    #[test]
    fn schemas_have_distinct_names_and_parameters_have_descriptions() {
        let document = document();
        // The generator adds a number to a name that is taken.
        for name in document["components"]["schemas"]
            .as_object()
            .unwrap()
            .keys()
        {
            assert!(!name.ends_with(char::is_numeric), "{name}");
        }
        let paths = document["paths"].as_object().unwrap().values();
        for operation in paths.flat_map(|methods| methods.as_object().unwrap().values()) {
            for parameter in operation["parameters"].as_array().into_iter().flatten() {
                let text = parameter.get("description").or(parameter.get("$ref"));
                assert!(text.is_some(), "{}: {parameter}", operation["operationId"]);
            }
        }
    }
}
