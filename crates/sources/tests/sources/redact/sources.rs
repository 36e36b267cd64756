//! Redaction of whole requests.

use super::*;

#[test]
fn json_in_columns_and_bytes_is_looked_into_and_what_cannot_be_read_disappears() {
    let redaction = usual();
    for column in [
        Column::Data,
        Column::DbBefore,
        Column::DbAfter,
        Column::LogMessage,
        Column::ReplayData,
    ] {
        let sent = r#"{"cookie":1,"n":1.10,"to":"a@b","s":"\u00e4"}"#;
        assert_eq!(
            redacted(redaction, column, sent).as_deref(),
            Some(r#"{"n":1.10,"to":"[mail]","s":"\u00e4"}"#),
            "{column:?}"
        );
    }
    for column in [Column::Data, Column::DbAfter, Column::ReplayData] {
        for cut in [r#"{"cookie":1"#, r#"{"co\u006fkie":1"#] {
            assert_eq!(redacted(redaction, column, cut), None, "{column:?}");
        }
        assert_eq!(
            redacted(redaction, column, "no json of a@b").as_deref(),
            Some("no json of [mail]"),
            "{column:?}"
        );
    }
    let picture = batch(|row| {
        row.str(Column::EventName, "to a@b");
        row.bytes(Column::ReplayData, b"\xff\x00 a@b");
    });
    assert_eq!(
        redaction
            .apply_to(&picture)
            .unwrap()
            .row(0)
            .get(Column::ReplayData)
            .unwrap(),
        picture.row(0).get(Column::ReplayData).unwrap()
    );
}

#[test]
fn json_hidden_deep_in_texts_is_no_way_around() {
    let mut text = r#"{"password":"hunter2"}"#.to_owned();
    for _ in 0..12 {
        text = serde_json::json!([text]).to_string();
        assert!(
            !redacted(usual(), Column::Data, &text)
                .unwrap()
                .contains("hunter2")
        );
    }
    let mut linear = r#"{"password":"hunter2"}"#.to_owned();
    for _ in 0..100 {
        linear = format!(
            "[\"{}\"]",
            linear.replace('\\', "\\u005c").replace('"', "\\u0022")
        );
    }
    assert!(
        !redacted(usual(), Column::Data, &linear)
            .unwrap()
            .contains("hunter2")
    );
}

#[test]
fn what_replacements_may_add_is_bounded() {
    let long = "x".repeat(256);
    let grow = rules(false, &[], &[("a", &long), ("(x+)", "$1$1$1$1$1$1$1$1")]);
    let huge = redacted(&grow, Column::LogMessage, &"a".repeat(70_000));
    assert_eq!(
        huge.as_deref(),
        Some(""),
        "emptied rather than grown to gigabytes"
    );
    let many = format!("[{}]", vec!["\"a\""; 80_000].join(","));
    assert!(redacted(&grow, Column::Data, &many).unwrap().len() < many.len() + (20 << 20));
}

#[test]
fn a_retry_has_the_same_ids_and_filters_fit_what_is_left() {
    let sent = r#"{"userId":"u","event":"to ann@acme.example","context":{"sessionId":"s-1"},"properties":{"password":"x"}}"#;
    let (before, after) = (
        send("/v1/track", sent).unwrap(),
        usual().apply(send("/v1/track", sent).unwrap()),
    );
    let (before, after) = (before.batch.unwrap(), after.batch.unwrap());
    is_whole(&before, &after);
    assert_eq!(rows(&after)[0]["event_name"], "to [mail]");
    assert_eq!(rows(&after)[0]["properties"], "{}");
    let without = rules(false, &["session_id"], &[])
        .apply_to(&before)
        .unwrap();
    assert_ne!(
        without.header().filter,
        before.header().filter,
        "a session that is no more is not found"
    );
}

#[test]
fn nothing_to_redact_is_nothing() {
    let empty = usual().apply(send("/v1/batch", r#"{"batch":[]}"#).unwrap());
    assert!(empty.batch.is_none() && empty.rejects.count == 0);
    let none = Redaction::new(&Rules::default()).unwrap();
    assert_eq!(
        redacted(&none, Column::LogMessage, "password=1").as_deref(),
        Some("password=1")
    );
}

#[test]
fn settings_are_written_like_this() {
    let text = r#"
        builtin = true
        keys = ["iban"]
        patterns = [{ pattern = "\\d{3}-\\d{2}", replacement = "***" }]
        [tenants.acme]
        keys = ["email"]
        [tenants.open]
    "#;
    let redactions = Redactions::new(&toml::from_str::<Settings>(text).unwrap()).unwrap();
    let of = |name: &str| redactions.for_tenant(&TenantId::new(name).unwrap(), false);
    let sent = r#"{"iban":1,"email":2,"cookie":3,"x":"123-45"}"#;
    assert_eq!(
        redacted(of("globex").unwrap(), Column::Data, sent).unwrap(),
        r#"{"email":2,"x":"***"}"#
    );
    assert_eq!(
        redacted(of("acme").unwrap(), Column::Data, sent).unwrap(),
        r#"{"iban":1,"cookie":3,"x":"123-45"}"#
    );
    assert!(of("open").is_none());
    assert!(
        toml::from_str::<Settings>("key = []")
            .unwrap_err()
            .to_string()
            .contains("unknown field")
    );
    assert!(
        Redactions::new(&toml::from_str("").unwrap())
            .unwrap()
            .for_tenant(&TenantId::default(), false)
            .is_none()
    );
}
