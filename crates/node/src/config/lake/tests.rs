//! Tests of the lake settings.

use watershed_lake::storage::Keys;

use super::*;

fn parsed(text: &str) -> LakeConfig {
    toml::from_str(text).unwrap()
}

fn rest(text: &str) -> rest::Settings {
    match parsed(text).catalog().unwrap() {
        Catalog::Rest(settings) => *settings,
        other => panic!("{other:?}"),
    }
}

fn refusal(text: &str) -> String {
    let config = parsed(text);
    let whole = config
        .catalog()
        .map(drop)
        .and_then(|()| config.buckets().map(drop));
    let whole = whole.and_then(|()| config.partitioning().map(drop));
    whole
        .and_then(|()| config.own_tables().map(drop))
        .unwrap_err()
        .to_string()
}

#[test]
fn default_lake_is_in_the_data_folder() {
    assert!(matches!(
        parsed("").catalog().unwrap(),
        Catalog::Sqlite(None)
    ));
    assert_eq!(parsed("").buckets().unwrap(), S3::default());
}

#[test]
fn limits_are_those_of_r2_or_as_set() {
    let limits =
        |uri: &str, more: &str| rest(&format!("catalog = 'rest'\nuri = '{uri}'\n{more}")).limits;
    assert_eq!(limits("https://x", ""), rest::Limits::default());
    assert_eq!(limits(R2_CATALOG, ""), rest::Limits::R2);
    for uri in ["https://x", R2_CATALOG] {
        assert_eq!(limits(uri, "commits_per_minute = 7").commits, 7);
    }
}

#[test]
fn r2_follows_from_account_bucket_and_token() {
    let text = "profile = \"r2\"\naccount = \"acc\"\nbucket = \"buc\"\ntoken = \"t\"\n";
    let settings = rest(text);
    assert_eq!(
        settings.uri,
        "https://catalog.cloudflarestorage.com/acc/buc"
    );
    assert_eq!(
        (settings.warehouse.as_deref(), settings.vended),
        (Some("acc_buc"), true)
    );
    assert_eq!(settings.login, Login::Token(Secret::new("t")));
    let s3 = parsed(text).buckets().unwrap();
    assert_eq!(
        s3.endpoint.as_deref(),
        Some("https://acc.r2.cloudflarestorage.com")
    );
    assert_eq!(
        (s3.region.as_deref(), s3.path_style, s3.keys),
        (Some("auto"), true, Keys::Found)
    );
    let own = format!(
        "{text}uri = \"https://x\"\n[s3]\naccess_key_id = \"a\"\nsecret_access_key = \"b\"\n"
    );
    assert_eq!(
        (rest(&own).uri.as_str(), rest(&own).vended),
        ("https://x", false)
    );
}

#[test]
fn client_credentials_are_a_login() {
    let login =
        rest("catalog = \"rest\"\nuri = \"https://x\"\nclient_id = \"a\"\nclient_secret = \"b\"\n")
            .login;
    assert!(matches!(login, Login::Client { id, .. } if id == "a"));
}

#[test]
fn what_does_not_go_together_is_refused_by_name() {
    let cases = [
        ("catalog = \"hive\"", "lake.catalog"),
        ("catalog = \"rest\"", "lake.uri"),
        ("catalog = \"rest\"\nuri = \"x\"", "lake.uri"),
        ("uri = \"https://x\"", "lake.uri"),
        ("warehouse = \"hdfs://x\"", "lake.warehouse"),
        ("profile = \"minio\"", "lake.profile"),
        ("bucket = \"x\"", "lake.profile"),
        ("profile = \"r2\"", "lake.account"),
        (
            "profile = \"r2\"\naccount = \"a\"\nbucket = \"b\"",
            "lake.token",
        ),
        (
            "catalog = \"rest\"\nuri = \"https://x\"\nclient_id = \"a\"",
            "lake.client_secret",
        ),
        (
            "catalog = \"rest\"\nuri = \"https://x\"\ntoken = \"t\"\nclient_id = \"a\"\nclient_secret = \"b\"",
            "lake.token",
        ),
        (
            "catalog = \"rest\"\nuri = \"https://x\"\ntoken_file = \"/nowhere\"",
            "lake.token_file",
        ),
        (
            "token = \"t\"\ntoken_file = \"/nowhere\"",
            "lake.token_file",
        ),
        ("signing_name = \"glue\"", "lake.signing_name"),
        ("location = \"s3://b/p\"", "lake.location"),
        (
            "catalog = \"rest\"\nuri = \"https://x\"\nsigning_region = \"eu\"",
            "lake.signing_name: is required",
        ),
        (
            "catalog = \"rest\"\nuri = \"https://x\"\nsigning_name = \"a b\"",
            "lake.signing_name: \"a b\"",
        ),
        (
            "catalog = \"rest\"\nuri = \"https://x\"\nsigning_name = \"glue\"\ntoken = \"t\"",
            "lake.signing_name: excludes",
        ),
        ("partition = \"week\"", "lake.partition"),
        (
            "own_tables = [\"acme\", \"a b\"]",
            "lake.own_tables: \"a b\"",
        ),
        ("own_tables = [\"%\"]", "lake.own_tables"),
        (
            "catalog = \"none\"\nown_tables = [\"acme\"]",
            "lake.own_tables: there is no lake",
        ),
        ("[s3]\naccess_key_id = \"a\"", "lake.s3.secret_access_key"),
        ("[s3]\nrequests = 0", "lake.s3.requests"),
        ("[s3]\nretry_timeout = \"10m\"", "lake.s3.retry_timeout"),
    ];
    for (text, key) in cases {
        let refused = refusal(text);
        assert!(refused.starts_with(key), "{text}: {refused}");
    }
}
