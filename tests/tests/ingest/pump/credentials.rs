//! Changes lose their credentials, from every sender.

use std::ffi::OsStr;

use serde_json::{Value, json};
use watershed_test_support::walk;
use watershed_tests::{curl, pyiceberg};

use super::*;

const SECRET: &str = "SECRET";

/// All columns of all events, because the files of the lake are compressed.
fn stored(server: &Server, tenant: &str) -> String {
    let headers = [
        "content-type: application/json",
        &format!("x-scope-orgid: {tenant}"),
    ];
    let answer = curl::post(
        &format!("{}/v1/sql", server.http),
        &headers,
        br#"{"sql": "SELECT * FROM events"}"#,
    );
    assert_eq!(answer.status, 200, "{}", answer.body);
    answer.body
}

pub(super) fn post(server: &Server, path: &str, tenant: &str, body: &Value) -> String {
    let headers = [
        "content-type: application/json",
        &format!("x-scope-orgid: {tenant}"),
    ];
    let answer = curl::post(
        &format!("{}{path}", server.http),
        &headers,
        body.to_string().as_bytes(),
    );
    assert_eq!(answer.status, 200, "{}", answer.body);
    answer.body
}

/// Django's secrets that the node has, in its events or in the bytes of its folder.
async fn django_secrets(environment: &[(&str, &str)]) -> (Vec<String>, usize, Pair) {
    let (postgres, dir) = (
        Postgres::start(&LOGICAL),
        tempfile::tempdir().expect("a folder"),
    );
    let server = Server::start_with(dir.path(), &[], environment).expect("starts");
    let (client, port) = (server.client().await, postgres.port.to_string());
    let pair = Pair {
        postgres,
        server,
        client,
        dir,
    };
    pyiceberg::run("django_site.py", [&port, "migrate"].map(OsStr::new));
    let _pump = pair.pump(&["--snapshot"]).await;
    let secrets = pyiceberg::run("django_site.py", [&port, "use"].map(OsStr::new));
    let secrets: Vec<String> = serde_json::from_value(secrets).expect("texts");
    pair.settle().await;
    let files = walk(pair.dir.path())
        .into_iter()
        .filter(|path| !path.ends_with("reserve"));
    let mut texts =
        Vec::from_iter(files.filter_map(|path| {
            Some(String::from_utf8_lossy(&std::fs::read(path).ok()?).into_owned())
        }));
    texts.push(stored(&pair.server, "default"));
    let found = secrets
        .iter()
        .filter(|secret| texts.iter().any(|text| text.contains(*secret)));
    (found.cloned().collect(), secrets.len(), pair)
}

#[tokio::test(flavor = "multi_thread")]
async fn no_cookie_hash_or_token_of_django_is_in_the_data_folder() {
    let (found, all, pair) = django_secrets(&[]).await;
    assert!(found.is_empty() && all > 10, "{found:?} of {all}");
    let histories = "SELECT DISTINCT string_agg(db_operation, ' ' ORDER BY db_version) FROM events
        WHERE db_table = 'django_session' AND db_row_id LIKE 'hmac:%' GROUP BY db_row_id";
    let histories = texts(&pair.client, histories).await;
    assert!(
        histories.iter().any(|it| it == "INSERT UPDATE DELETE"),
        "{histories:?}"
    );
    let users = "SELECT DISTINCT db_after.email || ' ' || db_after.password FROM events WHERE db_table = 'auth_user'";
    assert_eq!(
        texts(&pair.client, users).await,
        ["ada@example.com [redacted]"]
    );
}

/// All but the two passwords and the token of the reset, which Django stores only encoded.
#[tokio::test(flavor = "multi_thread")]
async fn same_search_finds_them_if_the_settings_keep_credentials() {
    let (found, all, _) = django_secrets(&[("WATERSHED_REDACTION_BUILTIN", "false")]).await;
    assert_eq!(found.len(), all - 3, "{found:?}");
}

/// The insert and the deletion of one session, as each sender has them.
fn of_every_sender() -> [(&'static str, Value); 6] {
    let key = format!("key-{SECRET}");
    let inner = json!({ "plan": "pro", "keys": [{ "apiKey": SECRET }] });
    let row = json!({ "session_key": key, "password_hash": SECRET, "token_count": 3, "meta": inner, "text": inner.to_string() });
    let columns = |row: &Value| {
        Value::from_iter(
            row.as_object()
                .into_iter()
                .flatten()
                .map(|(name, value)| json!({ "name": name, "value": value })),
        )
    };
    let (old, table) = (json!({ "session_key": key }), "django_session");
    let source =
        json!({ "table": table, "connector": "mysql", "query": format!("INSERT '{SECRET}'") });
    let wal2json = |action, member: &str, row| json!({ "action": action, "table": table, member: columns(row), "pk": [{ "name": "session_key" }] });
    let native = |id, operation| {
        json!({
            "id": id, "event_type": "cdc", "event_name": "change", "db_table": table, "db_operation": operation,
            "db_row_id": key, "resource_id": format!("sessions/{key}"), "db_after": row, "data": row,
        })
    };
    [
        (
            "/v1/cdc",
            json!([
                { "operation": "INSERT", "table": table, "primaryKey": old, "after": row },
                { "operation": "DELETE", "table": table, "primaryKey": key },
            ]),
        ),
        (
            "/v1/cdc",
            json!([
                wal2json("I", "columns", &row),
                wal2json("D", "identity", &old)
            ]),
        ),
        (
            "/v1/cdc",
            json!([
                { "key": old, "value": { "op": "c", "after": row, "source": source } },
                { "key": old, "op": "d", "before": old, "source": source },
            ]),
        ),
        (
            "/v1/cdc",
            json!({ "change": [
            { "kind": "insert", "table": table, "columnnames": ["session_key", "token_count"], "columnvalues": [key, 3], "pk": { "pknames": ["session_key"] } },
            { "kind": "delete", "table": table, "oldkeys": { "keynames": ["session_key"], "keyvalues": [key] } },
        ] }),
        ),
        (
            "/v1/cdc",
            json!([
                { "operation": "INSERT", "table": "verification_token", "primaryKey": { "identifier": "a", "token": key }, "after": { "token": key, "token_count": 3 } },
                { "operation": "DELETE", "table": "verification_token", "primaryKey": { "identifier": "a", "token": key } },
            ]),
        ),
        (
            "/v1/native",
            json!([native("1", "INSERT"), native("2", "DELETE")]),
        ),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn every_sender_loses_credentials_and_keeps_a_history_under_a_digest_of_its_tenant() {
    let dir = tempfile::tempdir().unwrap();
    let (mut server, mut digests) = (Server::start(dir.path(), &[]), Vec::new());
    for (at, (path, records)) in of_every_sender().into_iter().enumerate() {
        let tenant = format!("sender-{at}");
        post(&server, path, &tenant, &records);
        let all = stored(&server, &tenant);
        assert!(!all.contains(SECRET), "{all}");
        let client = server.client().await.with_tenant(&tenant).unwrap();
        let ids = texts(&client, "SELECT db_row_id FROM events").await;
        assert!(
            ids.len() == 2 && ids[0] == ids[1] && ids[0].contains("hmac:"),
            "{ids:?}"
        );
        assert!(!digests.contains(&ids[0]));
        digests.push(ids[0].clone());
        assert!(
            number(
                &client,
                "SELECT count(*) FROM events WHERE search('db_after.token_count:3')"
            )
            .await
                > 0
        );
    }
    server.kill();
    server = Server::start(dir.path(), &[]);
    let (path, records) = &of_every_sender()[1];
    post(&server, path, "sender-0", records);
    let client = server.client().await.with_tenant("sender-0").unwrap();
    assert_eq!(
        texts(&client, "SELECT DISTINCT db_row_id FROM events").await,
        digests[..1]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn column_that_the_policy_of_its_tenant_names_stays() {
    let pair = Pair::new(
        Release::Debian,
        "CREATE TABLE links (token text PRIMARY KEY, secret text)",
    )
    .await;
    pair.client
        .policies()
        .apply("keep_columns: [links.token]")
        .await
        .unwrap();
    let plan = pair.spawn(&["--dry-run"]).ended().1;
    assert_contains(&plan, "table public.links: key: token; hidden: secret\n");
    let change = json!({ "operation": "INSERT", "table": "links", "primaryKey": "a", "after": { "token": "a", "secret": SECRET } });
    for (tenant, id) in [("default", "a"), ("other", "hmac:")] {
        post(&pair.server, "/v1/cdc", tenant, &change);
        let client = pair.client.clone().with_tenant(tenant).unwrap();
        let found = texts(
            &client,
            "SELECT db_row_id FROM events WHERE db_after.token = db_row_id",
        )
        .await;
        assert!(
            found[0].starts_with(id) && !stored(&pair.server, tenant).contains(SECRET),
            "{found:?}"
        );
    }
}
