//! Finds the declaration of a request's route or RPC. The routes of our own API have theirs with their handlers.
//!
//! `docs/reference/endpoints.md` is generated from all of them, and the access matrix test from that page.

use std::collections::HashMap;
use std::sync::LazyLock;

use http::Method;
use watershed_access::Access::{
    self, Admin, AnyKey, Catalog, ClusterAdmin, Edit, Ingest, KeyAdmin, Public, Query,
};
use watershed_sources::registry;

use crate::endpoint::{
    CATALOG, EDIT, Endpoint, INGEST, LOOKUP, NO_EVENTS, PUBLIC, SAMPLE, SCAN, SERIES, SUMMARY,
    needing,
};
use crate::port::Port;

const GRPC: &str = "gRPC";
/// Its response has the key as a bearer token.
pub(super) const FLIGHT_HANDSHAKE: &str = "/arrow.flight.protocol.FlightService/Handshake";

/// The console, the APIs of other projects, and gRPC.
#[rustfmt::skip]
const TABLE: &[Endpoint] = &[
    get("/v1/projects/{write_key}/settings", PUBLIC),
    get("/", PUBLIC),
    get("/console", PUBLIC),
    get("/console/", PUBLIC),
    get("/console/{*path}", PUBLIC),
    get("/iceberg/{*path}", CATALOG),
    get("/prometheus/api/v1/query", SERIES),
    post("/prometheus/api/v1/query", SERIES),
    get("/prometheus/api/v1/query_range", SERIES),
    post("/prometheus/api/v1/query_range", SERIES),
    get("/prometheus/api/v1/query_exemplars", SERIES),
    post("/prometheus/api/v1/query_exemplars", SERIES),
    get("/prometheus/api/v1/format_query", NO_EVENTS),
    post("/prometheus/api/v1/format_query", NO_EVENTS),
    get("/prometheus/api/v1/series", SERIES),
    post("/prometheus/api/v1/series", SERIES),
    get("/prometheus/api/v1/labels", SERIES),
    post("/prometheus/api/v1/labels", SERIES),
    get("/prometheus/api/v1/label/{name}/values", SERIES),
    post("/prometheus/api/v1/label/{name}/values", SERIES),
    get("/prometheus/api/v1/metadata", SERIES),
    get("/prometheus/api/v1/rules", NO_EVENTS),
    get("/prometheus/api/v1/alerts", NO_EVENTS),
    get("/prometheus/api/v1/status/buildinfo", NO_EVENTS),
    get("/prometheus/api/v1/status/tsdb", SERIES),
    get("/prometheus/-/healthy", PUBLIC),
    get("/prometheus/-/ready", PUBLIC),
    get("/jaeger/api/services", SUMMARY),
    get("/jaeger/api/services/{service}/operations", SUMMARY),
    get("/jaeger/api/operations", SUMMARY),
    get("/jaeger/api/traces", LOOKUP),
    get("/jaeger/api/traces/{id}", LOOKUP),
    get("/jaeger/api/dependencies", SAMPLE),
    get("/jaeger/api/v3/services", SUMMARY),
    get("/jaeger/api/v3/operations", SUMMARY),
    get("/jaeger/api/v3/trace-summaries", LOOKUP),
    get("/jaeger/api/v3/traces", LOOKUP),
    get("/jaeger/api/v3/traces/{id}", LOOKUP),
    get("/api/0/organizations/{organization}/chunk-upload/", EDIT),
    post("/api/0/organizations/{organization}/chunk-upload/", EDIT).audited("source_maps.uploaded"),
    post("/api/0/organizations/{organization}/artifactbundle/assemble/", EDIT),
    post("/api/0/organizations/{organization}/releases/", EDIT),
    get("/api/0/organizations/{organization}/releases/{version}/", EDIT),
    EDIT.at("PUT", "/api/0/organizations/{organization}/releases/{version}/"),
    post("/api/0/organizations/{organization}/releases/{version}/deploys/", EDIT),
    get("/api/0/organizations/{organization}/repos/", EDIT),
    post("/api/0/projects/{organization}/{project}/releases/", EDIT),
    get("/api/0/projects/{organization}/{project}/releases/{version}/", EDIT),
    EDIT.at("PUT", "/api/0/projects/{organization}/{project}/releases/{version}/"),
    post("/mcp", SCAN),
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

const fn get(path: &'static str, rule: Endpoint) -> Endpoint {
    rule.at("GET", path)
}

const fn post(path: &'static str, rule: Endpoint) -> Endpoint {
    rule.at("POST", path)
}

const fn rpc(path: &'static str, access: Access) -> Endpoint {
    needing(access).at(GRPC, path)
}

impl Endpoint {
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
    static ALL: LazyLock<Vec<Endpoint>> = LazyLock::new(|| {
        let sources = registry::ALL.iter().flat_map(|source| source.endpoints);
        let sources = sources.map(|endpoint| post(endpoint.path, INGEST));
        sources
            .chain(crate::http::endpoints())
            .chain(TABLE.iter().copied())
            .collect()
    });
    ALL.iter().copied()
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

    /// Replaces the part of a file after `start`, up to `end` or its own end. Returns whether that was needed.
    fn rewrite(name: &str, start: &str, end: &str, expected: &str) -> bool {
        let file = format!("{}/../../{name}", env!("CARGO_MANIFEST_DIR"));
        let text = std::fs::read_to_string(&file).unwrap();
        let (before, rest) = text.split_once(start).unwrap();
        let (own, after) = rest.split_at(rest.find(end).unwrap_or(rest.len()));
        let is_outdated = own != expected;
        if is_outdated {
            std::fs::write(file, [before, start, expected, after].concat()).unwrap();
        }
        is_outdated
    }

    #[test]
    fn docs_page_is_current() {
        let (mut rows, mut parameters) = (String::new(), String::new());
        for Endpoint {
            method,
            path,
            access,
            audit,
            cost,
            environment,
        } in all()
        {
            let rights = match access {
                Public | Access::Metrics => "none | -",
                AnyKey => "any | -",
                Ingest => "ingest | own",
                Query | Catalog => "query | own",
                Edit => "edit | own",
                Admin | KeyAdmin => "admin | own",
                ClusterAdmin => "admin | all",
            };
            let rest = [audit, cost, environment]
                .map(|cell| cell.unwrap_or("-"))
                .join(" | ");
            rows += &format!("| {method} | `{path}` | {rights} | {rest} |\n");
            parameters.extend(environment.map(|name| format!("  \"{path}\": \"{name}\",\n")));
        }
        let outdated = [
            rewrite("docs/reference/endpoints.md", "|---|\n", "\n\n", &rows),
            rewrite(
                "console/lib/environment.js",
                "const PARAMETERS = {\n",
                "};",
                &parameters,
            ),
        ];
        assert_eq!(
            outdated, [false; 2],
            "the page or the console was out of date and has been rewritten; commit it"
        );
    }
}
