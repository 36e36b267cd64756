//! A removed field is in no column, and the other fields stay.

#![expect(clippy::unwrap_used, reason = "helpers of tests")]

mod markers;

use proptest::prelude::*;
use serde_json::{Value, json};
use watershed_schema::EventBatch;
use watershed_sources::redact::{Redaction, Rules};
use watershed_sources::removal::{Field, Removal, Rewriter};

use crate::support::rows::{Texts, send, texts};

fn removed(batch: &EventBatch, names: &[&str]) -> EventBatch {
    let fields = Vec::from_iter(names.iter().map(|name| Field::read(name).unwrap()));
    without(batch, &Vec::from_iter(&fields))
}

pub(crate) fn without(batch: &EventBatch, fields: &[&Field]) -> EventBatch {
    let (mut removal, mut rewriter) = (Removal::new(batch), Rewriter::new(batch));
    for (at, row) in batch.rows().enumerate() {
        let edits = removal.edits(at, fields).unwrap();
        rewriter.add(row, &edits).unwrap();
    }
    rewriter.finish().unwrap()
}

pub(crate) fn by_key(key: &str) -> Option<Redaction> {
    let keys = vec![key.to_owned()];
    Redaction::new(&Rules {
        keys,
        ..Rules::default()
    })
    .ok()
}

fn batch(path: &str, request: &Value) -> EventBatch {
    send(path, &request.to_string()).unwrap().batch.unwrap()
}

pub(crate) fn rows(batch: &EventBatch) -> Vec<Texts> {
    batch.rows().map(|row| texts(&row)).collect()
}

/// The columns that differ in any event.
fn changed(before: &EventBatch, after: &EventBatch) -> String {
    let mut names = Vec::new();
    for (before, after) in rows(before).into_iter().zip(rows(after)) {
        let differs =
            |(name, text): (&'static str, String)| (after.get(name) != Some(&text)).then_some(name);
        names.extend(before.into_iter().filter_map(differs));
    }
    names.sort_unstable();
    names.dedup();
    names.join(" ")
}

fn attributes(pairs: &[(&str, &str)]) -> Value {
    (pairs.iter())
        .map(|(key, text)| json!({"key": key, "value": {"stringValue": text}}))
        .collect()
}

fn span() -> EventBatch {
    let exception = [
        ("exception.message", "M-message"),
        ("exception.stacktrace", "at M-stack"),
    ];
    let span = json!({
        "traceId": "5b8efff798038103d269b633813fc60c", "spanId": "eee19b7ec3c1b174", "name": "GET",
        "attributes": attributes(&[
            ("db.query.text", "M-sql"), ("db.statement", "M-sql"), ("db.operation", "M-verb"),
            ("db.operation.batch.size", "2"), ("url.full", "https://a.test/M-path?M-query"), ("http.url", "other"),
            ("server.address", "a.test"), ("user.id", "M-user"), ("user.name", "M-name"),
            ("http.request.header.cookie", "M-cookie"), ("http.request.header.x-api-key", "M-key"),
        ]),
        "events": [{"name": "exception", "attributes": attributes(&exception)}],
    });
    let resource =
        json!({"attributes": attributes(&[("service.name", "shop"), ("host.name", "M-host")])});
    let request =
        json!({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": [span]}]}]});
    batch("/v1/traces", &request)
}

fn markers_in(batch: &EventBatch) -> Vec<String> {
    let all = format!("{:?}", rows(batch));
    let words = all.split("M-").skip(1);
    let mut words = Vec::from_iter(
        words.map(|rest| rest.chars().take_while(char::is_ascii_lowercase).collect()),
    );
    words.sort();
    words.dedup();
    words
}

#[track_caller]
fn assert_loss(before: &EventBatch, after: &EventBatch, markers: &str, columns: &str) {
    let (mut lost, left) = (markers_in(before), markers_in(after));
    lost.retain(|marker| !left.contains(marker));
    assert_eq!(
        (&*lost.join(" "), &*changed(before, after)),
        (markers, columns)
    );
}

#[test]
fn field_of_a_span_goes_with_its_copies_and_nothing_else() {
    let span = span();
    for (field, markers, columns) in [
        ("attributes.db.query.text", "sql", "attributes db_statement"),
        ("db_statement", "sql", "attributes db_statement"),
        ("db_operation", "verb", "attributes db_operation"),
        ("http_query", "query", "attributes http_query http_url"),
        (
            "attributes.url.full",
            "path query",
            "attributes http_path http_query http_url",
        ),
        ("attributes.http.url", "", "attributes"),
        (
            "attributes.user",
            "name user",
            "actor_id actor_name attributes",
        ),
        ("actor_id", "user", "actor_id attributes"),
        ("error_message", "message", "data error_message"),
        ("error_stack", "stack", "data error_stack"),
        (
            "data.events",
            "message stack",
            "data error_message error_stack",
        ),
        ("data", "", "data"),
        ("context", "host", "context host_name"),
        (
            "attributes.http.request.header.*",
            "cookie key",
            "attributes",
        ),
        ("attributes.**.*-key", "key", "attributes"),
        ("attributes.enduser.id", "", ""),
    ] {
        assert_loss(&span, &removed(&span, &[field]), markers, columns);
    }
    let left = |field| rows(&removed(&span, &[field])).remove(0);
    assert_eq!(left("http_query")["http_url"], "https://a.test/M-path");
    assert!(left("db_operation")["attributes"].contains("db.operation.batch.size"));
    let redacted = by_key("db.query.text").unwrap().apply_to(&span).unwrap();
    assert_loss(&span, &redacted, "sql", "attributes db_statement");
}

#[test]
fn structured_line_loses_a_member_in_both_forms() {
    let body =
        json!({"kvlistValue": {"values": attributes(&[("card", "M-card"), ("text", "M-text")])}});
    let records = json!([{"body": body}, {"body": {"stringValue": "M-plain"}}]);
    let lines = batch(
        "/v1/logs",
        &json!({"resourceLogs": [{"scopeLogs": [{"logRecords": records}]}]}),
    );
    for (field, markers) in [
        ("data.body.card", "card"),
        ("data.body", "card text"),
        ("log_message", "card plain text"),
    ] {
        assert_loss(
            &lines,
            &removed(&lines, &[field]),
            markers,
            "data log_message",
        );
    }
}

#[test]
fn member_of_a_database_row_leaves_data_and_the_key() {
    let row = |hash| json!({"email": "M-mail", "password_hash": hash, "login": "M-mail"});
    let change = json!({"operation": "UPDATE", "table": "users", "primaryKey": "M-mail", "before": row("M-old"), "after": row("M-new")});
    let change = batch("/v1/cdc", &change);
    let both = |members: &[&str]| {
        let names = ["db_after", "db_before"].map(|column| {
            members
                .iter()
                .map(move |member| format!("{column}.{member}"))
        });
        let names = Vec::from_iter(names.into_iter().flatten());
        removed(&change, &Vec::from_iter(names.iter().map(String::as_str)))
    };
    assert_loss(
        &change,
        &removed(&change, &["db_after.password_hash"]),
        "new",
        "data db_after",
    );
    assert_loss(
        &change,
        &both(&["password_hash"]),
        "new old",
        "data db_after db_before",
    );
    assert_loss(&change, &both(&["login"]), "", "data db_after db_before");
    let columns = "data db_after db_before db_row_id resource_id";
    assert_loss(&change, &both(&["login", "email"]), "mail", columns);
}

#[test]
fn paths_enter_lists() {
    let guests = json!([{"email": "M-first", "age": "M-age"}, [{"email": "M-second"}], 1]);
    let event = batch(
        "/v1/track",
        &json!({"userId": "u", "event": "e", "properties": {"guests": guests}}),
    );
    for (path, markers) in [
        ("guests.email", "first second"),
        ("guests.*.email", "first second"),
        ("guests[*].email", "first second"),
        ("guests[].email", "first second"),
        ("**.email", "first second"),
        ("guests[0].email", "first"),
        ("guests.1", "second"),
    ] {
        let left = removed(&event, &[&format!("properties.{path}")]);
        assert_loss(&event, &left, markers, "properties");
    }
}

#[test]
fn actions_without_their_targets_keep_distinct_identities() {
    let action =
        |target| json!({"id": "1", "verb": "add", "status": "completed", "target": target});
    let actions = batch(
        "/v1/actions",
        &json!([action("cart/a"), action("cart/b"), action("cart/a")]),
    );
    for field in [
        "action_target",
        "resource_id",
        "resource_name",
        "resource_type",
    ] {
        let ids = removed(&actions, &[field]).id_hashes().unwrap();
        assert!(ids[0] != ids[1] && ids[0] == ids[2], "{field}");
    }
}

fn leaves(path: &str, value: &Value, all: &mut Vec<(String, Value)>) {
    match value {
        Value::Object(members) => {
            (members.iter()).for_each(|(key, value)| leaves(&format!("{path}{key}."), value, all));
        }
        Value::Array(items) => items.iter().for_each(|item| leaves(path, item, all)),
        _ => all.push((path.to_owned(), value.clone())),
    }
}

proptest! {
    #![proptest_config(watershed_test_seed::properties(61, 256))]

    #[test]
    fn exactly_the_values_below_a_path_are_removed(
        document in any::<u8>().prop_map(|number| json!(number)).prop_recursive(4, 30, 4, |inner| prop_oneof![
            3 => prop::collection::btree_map("[ab\"]{1,2}(\\.[ab])?", inner.clone(), 0..4).prop_map(|map| json!(map)),
            1 => prop::collection::vec(inner, 0..3).prop_map(|items| json!(items)),
        ]),
        path in "(\\*\\*\\.)?([ab\"]|a\\*|\\*b)(\\.([ab]|\\*a\\*)){0,2}",
    ) {
        let event = batch("/v1/track", &json!({"userId": "u", "event": "e", "properties": {"p": document}}));
        let left = rows(&removed(&event, &[&format!("properties.p.{path}")])).remove(0);
        let (mut expected, mut found) = (Vec::new(), Vec::new());
        leaves("", &document, &mut expected);
        leaves("", &left["properties"].parse::<Value>().unwrap()["p"], &mut found);
        let named = path.replace("**.", "@").replace('.', "\\.").replace('*', "[^.]*").replace('@', "(.*\\.)?");
        let named = regex::Regex::new(&format!("^{named}\\.")).unwrap();
        expected.retain(|(name, _)| !named.is_match(name));
        prop_assert_eq!(found, expected);
    }
}
