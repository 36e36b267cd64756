//! Tests of merging and validating settings.

use super::*;

pub(super) fn with(
    environment: &[(&str, &str)],
    flags: &[(&str, &str)],
) -> Result<Config, ConfigError> {
    let own = |pairs: &[(&str, &str)]| -> Vec<(String, String)> {
        pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect()
    };
    Config::merge(None, own(environment), own(flags))
}

#[test]
fn flags_win_over_the_environment_and_that_over_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("w.toml");
    std::fs::write(
        &path,
        "shards = 2\nflush_interval = \"5m\"\nbudget = \"16MiB\"\n",
    )
    .unwrap();
    let set = |key: &str, value: &str| vec![(key.to_owned(), value.to_owned())];
    let config = Config::merge(Some(&path), set("shards", "3"), set("shards", "8")).unwrap();
    assert_eq!(
        (
            config.shards,
            config.budget.0,
            config.flush_interval.0.as_secs()
        ),
        (8, 16 << 20, 300)
    );
    assert_eq!(
        Config::merge(Some(&path), set("shards", "3"), [])
            .unwrap()
            .shards,
        3
    );
    assert_eq!(Config::merge(Some(&path), [], []).unwrap().shards, 2);
}

#[test]
fn unknown_keys_and_wrong_values_are_refused_by_name() {
    let message = |result: Result<Config, ConfigError>| result.unwrap_err().to_string();
    assert!(message(with(&[("shard", "3")], &[])).contains("shard"));
    assert!(message(with(&[], &[("budget", "much")])).contains("much"));
    assert!(message(with(&[], &[("shards", "0")])).contains("shards: must be 1 to 1024"));
    assert!(message(with(&[], &[("high_volume_tenants", "a b")])).contains("high_volume_tenants"));
}

#[test]
fn removed_optimizations_can_still_be_named() {
    let off = |names| with(&[("disabled_optimizations", names)], &[])?.optimizations_off();
    let known = off("group_by_hash,json_key_search,search,page_search");
    assert_eq!(known.unwrap(), [Optimization::Search]);
    let error = off("time_bucket").unwrap_err().to_string();
    assert!(error.contains("no optimization \"time_bucket\""), "{error}");
}

#[test]
fn what_is_printed_can_be_read_again() {
    let config = with(
        &[],
        &[("high_volume_tenants", "a,b"), ("hot_retention", "90s")],
    )
    .unwrap();
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("w.toml");
    std::fs::write(&path, config.to_toml()).unwrap();
    assert_eq!(
        Config::merge(Some(&path), [], []).unwrap().to_toml(),
        config.to_toml()
    );
}

#[test]
fn settings_of_a_table_are_variables_too_and_keep_those_of_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("w.toml");
    std::fs::write(
        &path,
        "[lake]\nwarehouse = \"s3://b/p\"\n[lake.s3]\nregion = \"eu\"\n",
    )
    .unwrap();
    let set = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    let environment = [
        set("lake_s3_path_style", "false"),
        set("lake_s3_requests", "9"),
        set("lake_s3_endpoint", "http://x"),
    ];
    let lake = Config::merge(Some(&path), environment, []).unwrap().lake;
    assert_eq!(
        (lake.warehouse.as_str(), lake.s3.region.as_str()),
        ("s3://b/p", "eu")
    );
    let listed = with(&[("lake_own_tables", "acme,big")], &[])
        .unwrap()
        .lake
        .own_tables;
    assert_eq!(listed, ["acme", "big"]);
    assert_eq!(
        (
            lake.s3.path_style,
            lake.s3.requests,
            lake.s3.endpoint.as_str()
        ),
        (false, 9, "http://x")
    );
    let unknown = with(&[("lake_s3_bukket", "x")], &[])
        .unwrap_err()
        .to_string();
    assert!(unknown.contains("bukket"), "{unknown}");
}

#[test]
fn secrets_are_not_printed_and_what_is_printed_is_no_secret() {
    let secret = |key: &'static str| (key, "do-not-tell");
    let rest = [
        ("lake_catalog", "rest"),
        ("lake_uri", "https://x"),
        ("lake_client_id", "me"),
        ("lake_s3_access_key_id", "me"),
    ];
    let secrets = [
        "lake_client_secret",
        "lake_s3_secret_access_key",
        "lake_s3_session_token",
    ]
    .map(secret);
    let config = with(&[&rest[..], &secrets[..]].concat(), &[]).unwrap();
    let printed = config.to_toml();
    assert!(
        !printed.contains("do-not-tell") && !format!("{config:?}").contains("do-not-tell"),
        "{printed}"
    );
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("w.toml");
    std::fs::write(&path, printed).unwrap();
    let refused = Config::merge(Some(&path), [], []).unwrap_err().to_string();
    assert!(refused.contains("hidden"), "{refused}");
}

#[test]
fn variables_of_kubernetes_and_of_the_client_are_not_settings() {
    assert_eq!(
        setting_of("WATERSHED_DATA_DIR").as_deref(),
        Some("data_dir")
    );
    assert_eq!(setting_of("WATERSHED_PORT_4317_TCP"), None);
    assert_eq!(
        [
            "WATERSHED_ENDPOINT",
            "WATERSHED_POSTGRES_URL",
            "WATERSHED_URL"
        ]
        .map(setting_of),
        [None, None, None]
    );
}

#[test]
fn destinations_of_alerts_may_come_from_the_environment() {
    let settings = [
        ("alerts_destinations_on_call_webhook", "http://127.0.0.1/"),
        ("alerts_destinations_on_call_tenants", "a, b"),
        ("alerts_destinations_on_call_default", "true"),
    ];
    let notifier = with(&settings, &[]).unwrap().alerts.notifier("").unwrap();
    assert_eq!(notifier.routes("b", &[])[0].name, "on_call");
    assert_eq!(notifier.routes("default", &[]), []);
}
