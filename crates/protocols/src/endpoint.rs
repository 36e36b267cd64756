//! The declaration of a route or an RPC: its scope, its audit event, its cost, and how it takes an environment.
//!
//! The guard, the OpenAPI document, `docs/reference/endpoints.md`, the console and the general tests follow it.

use watershed_access::Access;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Endpoint {
    /// An HTTP method, or `gRPC`.
    pub(crate) method: &'static str,
    /// In the router's syntax, with `{name}` and `{*rest}`.
    pub(crate) path: &'static str,
    pub(crate) access: Access,
    /// The name of the audit event that every call produces.
    pub(crate) audit: Option<&'static str>,
    /// The kind of a route that reads events.
    #[cfg_attr(
        not(test),
        expect(dead_code, reason = "a test writes it to the manual")
    )]
    pub(crate) cost: Option<&'static str>,
    /// The parameter that limits it to an environment.
    #[cfg_attr(
        not(test),
        expect(dead_code, reason = "a test writes it to the console")
    )]
    pub(crate) environment: Option<&'static str>,
}

pub(crate) const PUBLIC: Endpoint = needing(Access::Public);
pub(crate) const ANY_KEY: Endpoint = needing(Access::AnyKey);
pub(crate) const METRICS: Endpoint = needing(Access::Metrics);
pub(crate) const INGEST: Endpoint = needing(Access::Ingest);
pub(crate) const CATALOG: Endpoint = needing(Access::Catalog);
pub(crate) const EDIT: Endpoint = needing(Access::Edit);
pub(crate) const ADMIN: Endpoint = needing(Access::Admin);
pub(crate) const KEY_ADMIN: Endpoint = needing(Access::KeyAdmin);
pub(crate) const CLUSTER_ADMIN: Endpoint = needing(Access::ClusterAdmin);

/// It reads few events, by a key, a word or their age.
pub(crate) const LOOKUP: Endpoint = reading("lookup");
/// Without a search, it reads prepared summaries.
pub(crate) const SUMMARY: Endpoint = reading("summary");
/// It reads a share of the events.
pub(crate) const SAMPLE: Endpoint = reading("sample");
/// It needs every event that it selects, or runs what the caller has written.
pub(crate) const SCAN: Endpoint = reading("scan");
/// It reads the index of series, and their points.
pub(crate) const SERIES: Endpoint = reading("series");
/// It needs the scope `query`, and reads no events.
pub(crate) const NO_EVENTS: Endpoint = needing(Access::Query);

pub(crate) const fn needing(access: Access) -> Endpoint {
    Endpoint {
        method: "",
        path: "",
        access,
        audit: None,
        cost: None,
        environment: None,
    }
}

const fn reading(cost: &'static str) -> Endpoint {
    Endpoint {
        cost: Some(cost),
        ..needing(Access::Query)
    }
}

impl Endpoint {
    pub(crate) const fn at(self, method: &'static str, path: &'static str) -> Self {
        Self {
            method,
            path,
            ..self
        }
    }

    pub(crate) const fn audited(self, event: &'static str) -> Self {
        Self {
            audit: Some(event),
            ..self
        }
    }

    /// The parameter is `environment`, or the search `q`.
    pub(crate) const fn environment_in(self, parameter: &'static str) -> Self {
        Self {
            environment: Some(parameter),
            ..self
        }
    }
}
