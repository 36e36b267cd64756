//! A handler together with its description.

use axum::handler::Handler;
use axum::routing::{self, MethodRouter};
use serde_json::json;

use super::{Draft, Part};
use crate::endpoint::Endpoint;
use crate::http::Context;

/// A route of our own API.
pub(in crate::http) struct Route {
    pub(in crate::http) handler: MethodRouter<Context>,
    pub(in crate::http) operation: Operation,
}

/// The description of a route.
pub(in crate::http) struct Operation {
    pub(in crate::http) endpoint: Endpoint,
    pub(super) tag: &'static str,
    pub(super) id: &'static str,
    pub(super) summary: &'static str,
    pub(super) about: &'static str,
    pub(super) example_query: &'static str,
    pub(super) example_body: &'static str,
    without: &'static [&'static str],
    parts: Box<dyn Fn(&mut Draft<'_>)>,
}

/// A handler whose arguments and result all describe themselves. Axum's `Request` and `Response`
/// do not, so such a handler cannot read or write what the document lacks.
pub(in crate::http) trait Described<Arguments> {
    fn describe(draft: &mut Draft<'_>);
}

macro_rules! described {
    ($($argument:ident)*) => {
        impl<F, R, $($argument: Part),*> Described<($($argument,)*)> for F
        where
            F: FnOnce($($argument),*) -> R,
            R: Future<Output: Part>,
        {
            fn describe(draft: &mut Draft<'_>) {
                $($argument::describe(draft);)*
                R::Output::describe(draft);
            }
        }
    };
}
described!();
described!(A);
described!(A B);
described!(A B C);
described!(A B C D);
described!(A B C D E);

pub(in crate::http) fn get<H, T: 'static, A: 'static>(
    path: &'static str,
    rule: Endpoint,
    handler: H,
) -> Route
where
    H: Handler<T, Context> + Described<A>,
{
    Route {
        handler: routing::get(handler),
        operation: Operation::new(
            rule.at("GET", path),
            Box::new(H::describe as fn(&mut Draft<'_>)),
        ),
    }
}

pub(in crate::http) fn post<H, T: 'static, A: 'static>(
    path: &'static str,
    rule: Endpoint,
    handler: H,
) -> Route
where
    H: Handler<T, Context> + Described<A>,
{
    Route {
        handler: routing::post(handler),
        operation: Operation::new(
            rule.at("POST", path),
            Box::new(H::describe as fn(&mut Draft<'_>)),
        ),
    }
}

/// Puts routes under one heading of the document.
pub(in crate::http) fn tagged<const N: usize>(tag: &'static str, routes: [Route; N]) -> Vec<Route> {
    let mut routes = Vec::from(routes);
    for route in &mut routes {
        route.operation.tag = tag;
    }
    routes
}

impl Route {
    /// Generated clients name their functions after the id, so a released one must stay.
    pub(in crate::http) fn named(mut self, id: &'static str, summary: &'static str) -> Self {
        (self.operation.id, self.operation.summary) = (id, summary);
        self
    }

    pub(in crate::http) fn about(mut self, markdown: &'static str) -> Self {
        self.operation.about = markdown;
        self
    }

    /// Parameters that work together, as in a URL.
    pub(in crate::http) fn example_query(mut self, query: &'static str) -> Self {
        self.operation.example_query = query;
        self
    }

    pub(in crate::http) fn example_body(mut self, json: &'static str) -> Self {
        self.operation.example_body = json;
        self
    }

    /// Leaves out the parameters of a shared type that this handler refuses or ignores.
    pub(in crate::http) fn without(mut self, names: &'static [&'static str]) -> Self {
        self.operation.without = names;
        self
    }
}

impl Operation {
    pub(super) fn new(endpoint: Endpoint, parts: Box<dyn Fn(&mut Draft<'_>)>) -> Self {
        Self {
            endpoint,
            tag: "",
            id: "",
            summary: "",
            about: "",
            example_query: "",
            example_body: "",
            without: &[],
            parts,
        }
    }

    pub(super) fn describe(&self, draft: &mut Draft<'_>) {
        draft.json = json!({
            "operationId": self.id,
            "summary": self.summary,
            "description": self.about,
            "tags": [self.tag],
            "parameters": [],
        });
        (self.parts)(draft);
        let parameters = draft.parameter_list();
        parameters.retain(|one| self.without.iter().all(|name| one["name"] != *name));
        for (name, value) in url::form_urlencoded::parse(self.example_query.as_bytes()) {
            let found = parameters.iter_mut().find(|one| one["name"] == *name);
            let found = found.expect("invariant: an example has only parameters of its route");
            found["example"] = match found["schema"]["type"].as_str() {
                Some("array") => json!([value]),
                Some("integer" | "boolean") => serde_json::from_str(&value).unwrap_or_default(),
                _ => json!(value),
            };
        }
        if !self.example_body.is_empty() {
            let example = serde_json::from_str(self.example_body);
            draft.json["requestBody"]["content"]["application/json"]["example"] =
                example.expect("invariant: an example is JSON");
        }
    }
}
