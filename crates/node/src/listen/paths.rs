//! Classes of HTTP paths, and the explanation of a path that does not exist.

use watershed_sources::registry;

const OTLP: [&str; 3] = ["/v1/traces", "/v1/metrics", "/v1/logs"];
const PROBES: [&str; 3] = ["/livez", "/readyz", "/healthz"];
const READS: [&str; 4] = ["/v1/sql", "/v1/stream", "/metrics", "/mcp"];
const TYPO_DISTANCE_MAX: usize = 3;
const SHOWN_CHARS_MAX: usize = 100;

pub(super) fn is_probe(path: &str) -> bool {
    PROBES.contains(&path)
}

/// Whether a path serves senders and reveals no events. These routes have their own CORS rules.
pub(super) fn is_ingest(path: &str) -> bool {
    OTLP.contains(&path)
        || registry::by_path(path).is_some()
        || ["/snippet.js", "/watershed-client.tgz"].contains(&path)
        || (path.starts_with("/v1/projects/") && path.ends_with("/settings"))
}

/// Whether a path serves the files of the console. They hold no data, and once they have loaded,
/// the console can show why the API refuses its origin or host.
pub(super) fn is_console(path: &str) -> bool {
    ["/", "/console"].contains(&path) || path.starts_with("/console/")
}

pub(super) fn manages_keys(path: &str) -> bool {
    path == "/v1/keys" || path.starts_with("/v1/keys/")
}

/// Whether the body of a request to this path contains SQL.
pub(super) fn takes_sql(path: &str) -> bool {
    path == "/v1/sql" || path.starts_with("/v1/analytics/")
}

/// The message for a path without a route, with the path that was probably meant.
pub(super) fn explain_unknown(path: &str) -> String {
    let shown: String = path.chars().take(SHOWN_CHARS_MAX).collect();
    let typed = shown.trim_end_matches('/').to_ascii_lowercase();
    let sources = registry::ALL
        .iter()
        .flat_map(|source| source.endpoints)
        .map(|endpoint| endpoint.path);
    let distance = |known: &str| {
        if typed.ends_with(known) || known.strip_prefix("/v1") == Some(&typed) {
            0
        } else {
            strsim::damerau_levenshtein(known, &typed)
        }
    };
    let known = OTLP.into_iter().chain(READS).chain(PROBES).chain(sources);
    let hint = match known.min_by_key(|known| distance(known)) {
        Some(known) if distance(known) <= TYPO_DISTANCE_MAX.min(typed.len() / 3) => format!("did you mean {known}?"),
        _ => "OTLP exporters send to /v1/traces, /v1/metrics and /v1/logs (they append the path to OTEL_EXPORTER_OTLP_ENDPOINT, but not to the endpoint of a single signal); queries go to /v1/sql".to_owned(),
    };
    format!("no endpoint at {shown}; {hint}")
}
