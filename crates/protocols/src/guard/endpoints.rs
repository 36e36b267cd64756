//! The access rule of every route and RPC. `docs/reference/endpoints.md` is generated from this table, and
//! the access matrix test is generated from that page.

use std::collections::HashMap;
use std::sync::LazyLock;

use http::Method;
use watershed_access::Access;
use watershed_sources::registry;

use crate::port::Port;
use Access::{
    Admin, AnyKey, Catalog, ClusterAdmin, Edit, Ingest, KeyAdmin, Metrics, Public, Query,
};

#[derive(Clone, Copy, Debug)]
pub(super) struct Endpoint {
    /// An HTTP method, or [`GRPC`].
    pub(super) method: &'static str,
    /// In the router's syntax, with `{name}` and `{*rest}`.
    pub(super) path: &'static str,
    pub(super) access: Access,
    /// The name of the audit event that every call produces.
    pub(super) audit: Option<&'static str>,
}

const GRPC: &str = "gRPC";
/// Its response has the key as a bearer token.
pub(super) const FLIGHT_HANDSHAKE: &str = "/arrow.flight.protocol.FlightService/Handshake";

/// The ingest paths of the source registry are added to these.
#[rustfmt::skip]
const TABLE: &[Endpoint] = &[
    get("/livez", Public),
    get("/readyz", Public),
    get("/healthz", Public),
    get("/metrics", Metrics),
    get("/openapi.json", Public),
    get("/snippet.js", Public),
    get("/watershed-client.tgz", Public),
    get("/v1/projects/{write_key}/settings", Public),
    get("/", Public),
    get("/console", Public),
    get("/console/", Public),
    get("/console/{*path}", Public),
    post("/v1/sql", Query),
    post("/v1/analytics/track", Query),
    post("/v1/analytics/funnel", Query),
    post("/v1/analytics/cohort", Query),
    post("/v1/analytics/ratio", Query),
    post("/v1/analytics/sessions", Query),
    post("/v1/analytics/paths", Query),
    post("/v1/analytics/dropoff", Query),
    get("/v1/stream", Query),
    get("/v1/traces/{id}", Query),
    get("/v1/traces/{id}/tree", Query),
    get("/v1/search/traces", Query),
    get("/v1/services", Query),
    get("/v1/services/health", Query),
    get("/v1/services/map", Query),
    get("/v1/joins", Query),
    get("/v1/sessions/{id}", Query),
    get("/v1/search", Query),
    get("/v1/search/unmatched", Query),
    get("/v1/histogram", Query),
    get("/v1/errors", Query),
    get("/v1/errors/{fingerprint}", Query),
    post("/v1/errors/{fingerprint}/status", Edit).audited("error.status_changed"),
    post("/v1/errors/{fingerprint}/merge", Edit).audited("error.merged"),
    get("/v1/logs/patterns", Query),
    get("/v1/outliers", Query),
    get("/v1/web-vitals", Query),
    get("/v1/persons", Query),
    post("/v1/search/sessions", Query),
    post("/v1/panels", Query),
    get("/v1/dashboards", Query),
    get("/v1/dashboards/{name}", Query),
    post("/v1/dashboards/{name}", Edit).audited("object.put"),
    post("/v1/dashboards/{name}/delete", Edit).audited("object.deleted"),
    get("/v1/searches", Query),
    post("/v1/searches/{name}", Edit).audited("object.put"),
    post("/v1/searches/{name}/delete", Edit).audited("object.deleted"),
    get("/v1/rules", Query),
    post("/v1/rules", Edit).audited("rules.applied"),
    post("/v1/rules/test", Query),
    post("/v1/rules/{name}/delete", Edit).audited("object.deleted"),
    post("/v1/alerts/dismiss", Edit).audited("alerts.dismissed"),
    get("/v1/silences", Query),
    post("/v1/silences/{name}", Edit).audited("object.put"),
    post("/v1/silences/{name}/delete", Edit).audited("object.deleted"),
    get("/v1/fields", Query),
    post("/v1/facets", Query),
    get("/v1/usage", Query),
    get("/v1/usage/largest", Query),
    get("/v1/tenants", Catalog),
    get("/v1/policies", Query),
    get("/v1/policy", Query),
    post("/v1/policy", Admin).audited("policy.applied"),
    post("/v1/policy/preview", Query),
    post("/v1/policy/delete", Admin).audited("policy.deleted"),
    get("/v1/cdc/checkpoint", Ingest),
    post("/v1/cdc/checkpoint", Ingest),
    get("/v1/sign-in", Public),
    post("/v1/sign-in/start", Public),
    post("/v1/sign-in/finish", Public),
    post("/v1/sign-out", AnyKey).audited("signed_out"),
    get("/v1/keys", KeyAdmin),
    post("/v1/keys", KeyAdmin).audited("key.created"),
    post("/v1/keys/{id}/revoke", KeyAdmin).audited("key.revoked"),
    get("/iceberg/{*path}", Catalog),
    get("/prometheus/api/v1/query", Query),
    post("/prometheus/api/v1/query", Query),
    get("/prometheus/api/v1/query_range", Query),
    post("/prometheus/api/v1/query_range", Query),
    get("/prometheus/api/v1/query_exemplars", Query),
    post("/prometheus/api/v1/query_exemplars", Query),
    get("/prometheus/api/v1/format_query", Query),
    post("/prometheus/api/v1/format_query", Query),
    get("/prometheus/api/v1/series", Query),
    post("/prometheus/api/v1/series", Query),
    get("/prometheus/api/v1/labels", Query),
    post("/prometheus/api/v1/labels", Query),
    get("/prometheus/api/v1/label/{name}/values", Query),
    post("/prometheus/api/v1/label/{name}/values", Query),
    get("/prometheus/api/v1/metadata", Query),
    get("/prometheus/api/v1/rules", Query),
    get("/prometheus/api/v1/alerts", Query),
    get("/prometheus/api/v1/status/buildinfo", Query),
    get("/prometheus/api/v1/status/tsdb", Query),
    get("/prometheus/-/healthy", Public),
    get("/prometheus/-/ready", Public),
    get("/jaeger/api/services", Query),
    get("/jaeger/api/services/{service}/operations", Query),
    get("/jaeger/api/operations", Query),
    get("/jaeger/api/traces", Query),
    get("/jaeger/api/traces/{id}", Query),
    get("/jaeger/api/dependencies", Query),
    get("/jaeger/api/v3/services", Query),
    get("/jaeger/api/v3/operations", Query),
    get("/jaeger/api/v3/trace-summaries", Query),
    get("/jaeger/api/v3/traces", Query),
    get("/jaeger/api/v3/traces/{id}", Query),
    get("/api/0/organizations/{organization}/chunk-upload/", Edit),
    post("/api/0/organizations/{organization}/chunk-upload/", Edit).audited("source_maps.uploaded"),
    post("/api/0/organizations/{organization}/artifactbundle/assemble/", Edit),
    post("/api/0/organizations/{organization}/releases/", Edit),
    get("/api/0/organizations/{organization}/releases/{version}/", Edit),
    Endpoint { method: "PUT", ..get("/api/0/organizations/{organization}/releases/{version}/", Edit) },
    post("/api/0/organizations/{organization}/releases/{version}/deploys/", Edit),
    get("/api/0/organizations/{organization}/repos/", Edit),
    post("/api/0/projects/{organization}/{project}/releases/", Edit),
    get("/api/0/projects/{organization}/{project}/releases/{version}/", Edit),
    Endpoint { method: "PUT", ..get("/api/0/projects/{organization}/{project}/releases/{version}/", Edit) },
    post("/mcp", Query),
    get("/v1/status", Query),
    get("/v1/cluster", ClusterAdmin),
    get("/v1/lake", ClusterAdmin),
    get("/v1/dead-letters", ClusterAdmin),
    post("/v1/dead-letters/replay", ClusterAdmin).audited("dead_letters.replayed"),
    rpc("/grpc.health.v1.Health/Check", Public),
    rpc("/grpc.health.v1.Health/Watch", Public),
    rpc("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", AnyKey),
    rpc("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", AnyKey),
    rpc("/opentelemetry.proto.collector.trace.v1.TraceService/Export", Ingest),
    rpc("/opentelemetry.proto.collector.metrics.v1.MetricsService/Export", Ingest),
    rpc("/opentelemetry.proto.collector.logs.v1.LogsService/Export", Ingest),
    rpc(FLIGHT_HANDSHAKE, Query),
    rpc("/arrow.flight.protocol.FlightService/GetFlightInfo", Query),
    rpc("/arrow.flight.protocol.FlightService/GetSchema", Query),
    rpc("/arrow.flight.protocol.FlightService/DoGet", Query),
    rpc("/arrow.flight.protocol.FlightService/DoPut", Query),
    rpc("/arrow.flight.protocol.FlightService/DoAction", Query),
    rpc("/arrow.flight.protocol.FlightService/ListActions", Query),
    rpc("/watershed.v1.IngestService/Publish", Ingest),
    rpc("/watershed.v1.IngestService/PublishStream", Ingest),
    rpc("/watershed.v1.IngestService/Send", Ingest),
    rpc("/watershed.v1.SubscribeService/Subscribe", Query),
    rpc("/watershed.v1.SubscribeService/Follow", Query),
    rpc("/watershed.v1.QueryService/Sql", Query),
    rpc("/watershed.v1.QueryService/Live", Query),
    rpc("/watershed.v1.QueryService/GetTrace", Query),
    rpc("/watershed.v1.QueryService/GetSession", Query),
    rpc("/watershed.v1.QueryService/Status", Query),
    rpc("/watershed.v1.AnalyticsService/Track", Query),
    rpc("/watershed.v1.AnalyticsService/Funnel", Query),
    rpc("/watershed.v1.AnalyticsService/Cohort", Query),
    rpc("/watershed.v1.AnalyticsService/Ratio", Query),
    rpc("/watershed.v1.AnalyticsService/Sessions", Query),
    rpc("/watershed.v1.AnalyticsService/Paths", Query),
    rpc("/watershed.v1.AnalyticsService/Dropoff", Query),
    rpc("/watershed.v1.AnalyticsService/Ask", Query),
    rpc("/watershed.v1.KeyService/CreateKey", KeyAdmin).audited("key.created"),
    rpc("/watershed.v1.KeyService/ListKeys", KeyAdmin),
    rpc("/watershed.v1.KeyService/RevokeKey", KeyAdmin).audited("key.revoked"),
    rpc("/watershed.v1.KeyService/RotateKey", KeyAdmin).audited("key.rotated"),
    rpc("/watershed.v1.ObjectService/PutObject", Edit).audited("object.put"),
    rpc("/watershed.v1.ObjectService/GetObject", Query),
    rpc("/watershed.v1.ObjectService/ListObjects", Query),
    rpc("/watershed.v1.ObjectService/DeleteObject", Edit).audited("object.deleted"),
    rpc("/watershed.v1.AlertService/ApplyRules", Edit).audited("rules.applied"),
    rpc("/watershed.v1.AlertService/DismissAlerts", Edit).audited("alerts.dismissed"),
    rpc("/watershed.v1.AlertService/ListRules", Query),
    rpc("/watershed.v1.AlertService/TestRules", Query),
    rpc("/watershed.v1.PolicyService/ListPolicies", Query),
    rpc("/watershed.v1.PolicyService/GetPolicy", Query),
    rpc("/watershed.v1.PolicyService/ApplyPolicy", Admin).audited("policy.applied"),
    rpc("/watershed.v1.PolicyService/PreviewPolicy", Query),
    rpc("/watershed.v1.PolicyService/DeletePolicy", Admin).audited("policy.deleted"),
    rpc("/watershed.v1.PolicyService/GetUsage", Query),
    rpc("/watershed.v1.PolicyService/GetLargest", Query),
    rpc("/watershed.v1.SourceMapService/UploadSourceMaps", Edit).audited("source_maps.uploaded"),
    rpc("/watershed.v1.SourceMapService/ListSourceMaps", Query),
    rpc("/watershed.v1.SourceMapService/DeleteSourceMaps", Edit).audited("source_maps.deleted"),
    rpc("/watershed.v1.LakeService/DeleteMatching", Admin).audited("rows.deleted"),
    rpc("/watershed.v1.LakeService/CountMatching", Admin),
    rpc("/watershed.v1.LakeService/DeleteRows", Admin).audited("rows.deleted"),
    rpc("/watershed.v1.LakeService/Delete", Admin).audited("rows.deleted"),
    rpc("/watershed.v1.LakeService/DeleteMany", Admin).audited("rows.deleted"),
    rpc("/watershed.v1.LakeService/PreviewDeletion", Admin),
    rpc("/watershed.v1.LakeService/RunDeletion", Admin).audited("rows.deleted"),
    rpc("/watershed.v1.LakeService/CancelDeletion", Admin).audited("deletion.cancelled"),
    rpc("/watershed.v1.LakeService/ListDeletions", Admin),
    rpc("/watershed.v1.LakeService/CountRowsToDelete", Admin),
    rpc("/watershed.v1.LakeService/CountManyToDelete", Admin),
    rpc("/watershed.v1.LakeService/ListDeadLetters", ClusterAdmin),
    rpc("/watershed.v1.LakeService/GetDeadLetter", ClusterAdmin),
    rpc("/watershed.v1.LakeService/ReplayDeadLetters", ClusterAdmin).audited("dead_letters.replayed"),
    rpc("/watershed.v1.LakeService/PurgeDeadLetters", ClusterAdmin).audited("dead_letters.purged"),
    rpc("/watershed.v1.LakeService/Maintain", ClusterAdmin).audited("lake.maintained"),
    rpc("/watershed.v1.LakeService/ListSnapshots", ClusterAdmin),
    rpc("/watershed.v1.LakeService/ListFiles", ClusterAdmin),
    rpc("/watershed.v1.LakeService/DescribeLake", ClusterAdmin),
    rpc("/watershed.v1.BackupService/Backup", ClusterAdmin).audited("backup.started"),
    rpc("/watershed.v1.ClusterService/Describe", ClusterAdmin),
    rpc("/watershed.v1.ClusterService/Drain", ClusterAdmin).audited("node.drained"),
    rpc("/watershed.v1.ClusterService/Resume", ClusterAdmin).audited("node.resumed"),
    rpc("/watershed.v1.ClusterService/Remove", ClusterAdmin).audited("node.removed"),
    rpc("/watershed.v1.ClusterService/TransferLeader", ClusterAdmin).audited("leader.transferred"),
    rpc("/watershed.v1.ClusterService/SetShards", ClusterAdmin).audited("shards.added"),
    rpc("/watershed.v1.ClusterService/Spread", ClusterAdmin).audited("tenant.spread"),
    rpc("/watershed.v1.ClusterService/ConfirmTime", ClusterAdmin).audited("time.confirmed"),
];

const fn get(path: &'static str, access: Access) -> Endpoint {
    Endpoint {
        method: "GET",
        path,
        access,
        audit: None,
    }
}

const fn post(path: &'static str, access: Access) -> Endpoint {
    Endpoint {
        method: "POST",
        ..get(path, access)
    }
}

const fn rpc(path: &'static str, access: Access) -> Endpoint {
    Endpoint {
        method: GRPC,
        ..get(path, access)
    }
}

impl Endpoint {
    const fn audited(self, event: &'static str) -> Self {
        Self {
            audit: Some(event),
            ..self
        }
    }

    /// Ingest and streams have limits of their own, and administration must not wait for tenants.
    pub(super) fn is_scoped(&self) -> bool {
        matches!(self.access, Query | Edit | Catalog) && !is_stream(self.path)
    }

    /// Whether this entry is the one for a request with this method.
    pub(super) fn takes(&self, method: &Method) -> bool {
        match self.method {
            GRPC => true,
            // A WebSocket over HTTP/2 starts with CONNECT.
            "GET" => matches!(*method, Method::GET | Method::HEAD | Method::CONNECT),
            own => own == method.as_str(),
        }
    }
}

/// Whether a path is that of a subscription or a live query.
#[must_use]
pub fn is_stream(path: &str) -> bool {
    let prefixes = [
        "/v1/stream",
        "/watershed.v1.SubscribeService/",
        "/watershed.v1.QueryService/Live",
    ];
    prefixes.iter().any(|prefix| path.starts_with(prefix))
}

fn all() -> impl Iterator<Item = Endpoint> {
    let sources = registry::ALL.iter().flat_map(|source| source.endpoints);
    sources
        .map(|endpoint| post(endpoint.path, Ingest))
        .chain(TABLE.iter().copied())
}

/// Returns the entries of a path, one for each method. As in the router, a literal path wins.
pub(super) fn find(port: Port, path: &str) -> &'static [Endpoint] {
    static BY_PATH: LazyLock<HashMap<&str, Vec<Endpoint>>> = LazyLock::new(|| {
        let mut by_path = HashMap::<_, Vec<_>>::new();
        all().for_each(|endpoint| by_path.entry(endpoint.path).or_default().push(endpoint));
        by_path
    });
    let by_pattern = || BY_PATH.get(all().find(|entry| matches(entry.path, path))?.path);
    BY_PATH
        .get(path)
        .or_else(by_pattern)
        .filter(|entries| (entries[0].method == GRPC) == (port == Port::Grpc))
        .map_or(&[], Vec::as_slice)
}

/// The rule of a route, for its description.
pub(crate) fn access_rule(method: &str, path: &str) -> Option<Access> {
    let found = all().find(|entry| entry.method == method && entry.path == path);
    found.map(|entry| entry.access)
}

/// The method and path of every route.
#[cfg(test)]
pub(crate) fn http_endpoints() -> impl Iterator<Item = (&'static str, &'static str)> {
    let routes = all().filter(|entry| entry.method != GRPC);
    routes.map(|entry| (entry.method, entry.path))
}

fn matches(pattern: &str, path: &str) -> bool {
    let mut segments = path.split('/');
    for expected in pattern.split('/') {
        match segments.next() {
            Some(_) if expected.starts_with("{*") => return true,
            Some(segment) if segment == expected || expected.starts_with('{') => {}
            _ => return false,
        }
    }
    segments.next().is_none()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use prost::Message as _;

    use super::*;

    fn listed(is_grpc: bool) -> BTreeSet<String> {
        all()
            .filter(|endpoint| (endpoint.method == GRPC) == is_grpc)
            .map(|endpoint| endpoint.path.to_owned())
            .collect()
    }

    fn assert_same(served: &BTreeSet<String>, listed: &BTreeSet<String>) {
        let (missing, stale) = (served - listed, listed - served);
        assert!(
            missing.is_empty() && stale.is_empty(),
            "not in the table: {missing:?}; not served: {stale:?}"
        );
    }

    #[test]
    fn every_route_has_an_entry() {
        // axum lists its routes only in `Debug` output.
        let debug = format!("{:?}", crate::http::routes());
        let (routes, _) = debug.split_once("fallback_router").unwrap();
        let paths = routes.split('"').filter(|text| text.starts_with('/'));
        assert_same(&paths.map(str::to_owned).collect(), &listed(false));
    }

    #[test]
    fn every_rpc_has_an_entry() {
        let sets = [
            include_bytes!(concat!(env!("OUT_DIR"), "/otlp.bin")).as_slice(),
            watershed_schema::FILE_DESCRIPTOR_SET,
            tonic_health::pb::FILE_DESCRIPTOR_SET,
            tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
            tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
        ];
        let files = |set| prost_types::FileDescriptorSet::decode(set).unwrap().file;
        let mut served = BTreeSet::new();
        for file in sets.into_iter().flat_map(files) {
            for service in &file.service {
                let prefix = format!("/{}.{}/", file.package(), service.name());
                served.extend(service.method.iter().map(|rpc| prefix.clone() + rpc.name()));
            }
        }
        // Flight has no descriptors here; the access matrix test calls each of its entries.
        let mut listed = listed(true);
        listed.retain(|path| !path.starts_with("/arrow.flight."));
        assert_same(&served, &listed);
    }

    #[test]
    fn similar_paths_have_no_entry() {
        assert_eq!(find(Port::Http, "/v1/traces")[0].access, Ingest);
        assert_eq!(find(Port::Http, "/v1/traces/ab")[0].access, Query);
        for path in ["/v1/traces/a/b", "/livez/", "//livez", "/consoles/a", ""] {
            assert!(find(Port::Http, path).is_empty(), "{path}");
        }
        assert!(find(Port::Grpc, "/livez").is_empty());
    }

    #[test]
    fn docs_page_is_current() {
        let file = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../docs/reference/endpoints.md"
        );
        let page = std::fs::read_to_string(file).unwrap();
        let header = "| Method | Path | Scope | Tenants | Audit event |\n|---|---|---|---|---|\n";
        let mut expected = page.split_once(header).unwrap().0.to_owned() + header;
        for Endpoint {
            method,
            path,
            access,
            audit,
        } in all()
        {
            let rights = match access {
                Public | Metrics => "none | -",
                AnyKey => "any | -",
                Ingest => "ingest | own",
                Query | Catalog => "query | own",
                Edit => "edit | own",
                Admin | KeyAdmin => "admin | own",
                ClusterAdmin => "admin | all",
            };
            let audit = audit.unwrap_or("-");
            expected += &format!("| {method} | `{path}` | {rights} | {audit} |\n");
        }
        if page != expected {
            std::fs::write(file, expected).unwrap();
            panic!("docs/reference/endpoints.md was out of date and has been rewritten; commit it");
        }
    }
}
