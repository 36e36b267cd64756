//! Messages from `proto/`, without protoc.

/// Messages that are read from JSON.
const REQUESTS: [&str; 14] = [
    "TrackRequest",
    "EventStep",
    "FunnelRequest",
    "CohortRequest",
    "RatioRequest",
    "SessionsRequest",
    "PathsRequest",
    "DropoffRequest",
    "ApplyRulesRequest",
    "TestRulesRequest",
    "DismissAlertsRequest",
    "CreateKeyRequest",
    "GetPolicyRequest",
    "UsageRequest",
];
/// Messages that are written as JSON.
const ANSWERS: &[&str] = &[
    "Progress",
    "TrackResponse",
    "TrackPoint",
    "FunnelResponse",
    "FunnelGroup",
    "FunnelStep",
    "CohortResponse",
    "Cohort",
    "CohortEntry",
    "RatioResponse",
    "Estimate",
    "SessionsResponse",
    "SessionsPoint",
    "PathsResponse",
    "EventPath",
    "DropoffResponse",
    "DropoffFeature",
    "Coverage",
    "ShardCoverage",
    "MissingEvent",
    "ApplyRulesResponse",
    "ListRulesResponse",
    "RuleGroup",
    "RuleStatus",
    "Alert",
    "TestRulesResponse",
    "RuleTest",
    "DismissAlertsResponse",
    "ApiKey",
    "CreatedKey",
    "ListKeysResponse",
    "ReplayDeadLettersResponse",
    "Replayed",
    "Loss",
    "LossGroup",
    "LossExample",
    "PolicyPreview",
    "PolicyChange",
    "RetentionWait",
    "RulePreview",
    "RetentionPreview",
    "UsageResponse",
    "UsageRow",
    "LargestResponse",
    "Largest",
];
/// The rules of the JSON form that protobuf cannot express, for a message or one of its fields.
#[rustfmt::skip]
const SCHEMA_RULES: [(&str, &str); 15] = [
    ("EventStep", r#"extend("required" = ["event"])"#),
    ("FunnelRequest", r#"extend("required" = ["steps", "within"])"#),
    ("FunnelRequest.steps", "length(min = 1, max = 32)"),
    ("CohortRequest", r#"extend("required" = ["anchor", "activity", "periods"])"#),
    ("CohortRequest.periods", "range(min = 1, max = 366)"),
    ("RatioRequest", r#"extend("required" = ["a", "b"])"#),
    ("PathsRequest", r#"extend("required" = ["event"])"#),
    ("PathsRequest.depth", "range(max = 10)"),
    ("PathsRequest.limit", "range(max = 1000)"),
    ("DropoffRequest", r#"extend("required" = ["funnel", "step"])"#),
    ("DropoffRequest.step", "range(min = 2, max = 32)"),
    ("DropoffRequest.limit", "range(max = 1000)"),
    ("CreateKeyRequest", r#"extend("required" = ["scopes", "tenants"])"#),
    ("CreateKeyRequest.scopes", r#"length(min = 1), extend("items" = {"type": "string", "enum": ["ingest", "query", "edit", "admin"]})"#),
    // JSON has no NaN.
    ("Alert.value", r#"with = "Option<f64>""#),
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let files = [
        "event",
        "log",
        "control",
        "cluster",
        "keys",
        "objects",
        "peer",
        "ingest",
        "subscribe",
        "backup",
        "query",
        "loss",
        "lake",
        "analytics",
        "alerts",
        "policies",
        "source_maps",
    ]
    .map(|name| format!("watershed/v1/{name}.proto"));
    let descriptors = protox::compile(files, ["proto"])?;
    std::fs::write(
        std::path::Path::new(&std::env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?)
            .join("descriptors.bin"),
        prost::Message::encode_to_vec(&descriptors),
    )?;
    let mut config = prost_build::Config::new();
    config.bytes(["."]).include_file("protos.rs");
    config.btree_map([
        ".watershed.v1.RuleStatus",
        ".watershed.v1.Alert",
        ".watershed.v1.DismissAlertsRequest",
        ".watershed.v1.PeerAnswer",
        ".watershed.v1.DeletionPreview",
    ]);
    // These messages have the same form in gRPC and in JSON.
    for message in REQUESTS {
        config.type_attribute(
            format!(".watershed.v1.{message}"),
            "#[derive(serde::Serialize, serde::Deserialize)]",
        );
        config.type_attribute(
            format!(".watershed.v1.{message}"),
            "#[serde(default, deny_unknown_fields)]",
        );
    }
    for message in ANSWERS {
        config.type_attribute(
            format!(".watershed.v1.{message}"),
            "#[derive(serde::Serialize)]",
        );
    }
    let optional = |attribute: &str| format!("#[cfg_attr(feature = \"schemars\", {attribute})]");
    for message in REQUESTS.iter().chain(ANSWERS) {
        config.type_attribute(
            format!(".watershed.v1.{message}"),
            optional("derive(schemars::JsonSchema)"),
        );
    }
    for (name, rule) in SCHEMA_RULES {
        let path = format!(".watershed.v1.{name}");
        let attribute = optional(&format!("schemars({rule})"));
        if name.contains('.') {
            config.field_attribute(path, attribute);
        } else {
            config.type_attribute(path, attribute);
        }
    }
    config.compile_fds(descriptors)?;
    println!("cargo:rerun-if-changed=proto");
    Ok(())
}
