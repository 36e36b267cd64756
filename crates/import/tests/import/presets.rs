//! The exports of vendors.

use proptest::prelude::*;
use serde_json::{Value, json};
use watershed_import::{IdSet, Options, Preset};

use crate::support::{Outcome, import, options, resume};

const IDENTITY: &str = "event_type event_name actor_id anonymous_id data/previousId traits/plan";

fn vendor(preset: Preset) -> Options {
    Options {
        preset: Some(preset),
        time: None,
        event: None,
        ..options()
    }
}

fn posthog(event: &str, id: &str, second: u8, properties: &str) -> String {
    let time = format!("2024-03-01T10:00:0{second}Z");
    format!(
        r#"{{"event":"{event}","distinct_id":"{id}","timestamp":"{time}","properties":{{{properties}}}}}"#
    ) + "\n"
}

fn read(preset: Preset, text: &str) -> Outcome {
    let outcome = import(text, vendor(preset)).expect("a valid file");
    assert_eq!(outcome.rejects, []);
    outcome
}

#[test]
fn segment_messages_and_tables() {
    let messages = r#"{"type":"page","anonymousId":"a","messageId":"m","timestamp":"2023-05-01T10:00:01Z","originalTimestamp":"2023-05-01T10:07:00Z","writeKey":"k","properties":{"url":"https://a.example/p?utm_source=x&utm_term=t"},"context":{"campaign":{"source":"sent"}}}
        {"type":"identify","anonymousId":"a","userId":7,"timestamp":"2023-05-01","traits":{"plan":"pro"}}
        {"type":"alias","previousId":"b","userId":"7","timestamp":"2023-05-01"}"#;
    let outcome = read(Preset::Segment, messages);
    assert_eq!(
        outcome.shown(IDENTITY),
        [
            "page page_view - a - -",
            "track identify 7 a - pro",
            "track alias 7 - b -"
        ]
    );
    let columns = "id timestamp http_path campaign_source campaign_term data";
    assert_eq!(
        outcome.shown(columns)[0],
        r#"m 1682935201000000 /p sent t {"originalTimestamp":"2023-05-01T10:07:00Z"}"#
    );
    for (columns, cells, expected) in [
        (
            "event,event_text,type",
            "signed_up,Signed Up,trial",
            "track Signed Up 7 - - -",
        ),
        ("url", "/a", "page page_view 7 - - -"),
        ("plan", "pro", "track identify 7 - - pro"),
        ("previous_id", "b", "track alias 7 - b -"),
    ] {
        let table = format!("user_id,timestamp,{columns}\n7,2023-05-01,{cells}");
        assert_eq!(read(Preset::Segment, &table).shown(IDENTITY), [expected]);
    }
}

#[test]
fn screens_have_their_name_as_title() {
    let segment = |call| json!({ "type": call, "event": "e", "name": "Cart", "userId": "u", "timestamp": "2023-05-01" });
    let ga4 = json!({ "event_name": "screen_view", "event_timestamp": 1_682_935_201_000_000_i64, "user_pseudo_id": "a",
        "event_params": [{ "key": "firebase_screen", "value": { "string_value": "Cart" } }] });
    let screen = posthog("$screen", "a", 0, r#""$screen_name":"Cart""#);
    for (preset, text, expected) in [
        (
            Preset::Segment,
            segment("screen").to_string(),
            "screen_view Cart",
        ),
        (Preset::Segment, segment("track").to_string(), "e -"),
        (Preset::PostHog, screen, "screen_view Cart"),
        (Preset::Ga4, ga4.to_string(), "screen_view Cart"),
    ] {
        assert_eq!(
            read(preset, &text).shown("event_name page_title"),
            [expected]
        );
    }
}

#[test]
fn posthog_tells_devices_from_users() {
    let row = |event: &str, id: &str, properties: Value| {
        json!({ "event": event, "distinct_id": id, "timestamp": "2023-05-01", "properties": properties.to_string() }).to_string() + "\n"
    };
    let rows = [
        row("$pageview", "a", json!({})),
        row(
            "$pageview",
            "b",
            json!({ "$device_id": "c", "$is_identified": false }),
        ),
        row(
            "$identify",
            "u",
            json!({ "$anon_distinct_id": "a", "$set": { "plan": "pro" } }),
        ),
        row("Paid", "u", json!({})),
        row("$create_alias", "u", json!({ "alias": "d" })),
        row(
            "$groupidentify",
            "u",
            json!({ "$group_key": "acme", "$group_set": { "plan": "team" } }),
        ),
    ];
    let expected = [
        "page page_view - a - -",
        "page page_view - b - -",
        "track identify u a - pro",
        "track Paid u - - -",
        "track alias u - d -",
        "track group u - - team",
    ];
    assert_eq!(
        read(Preset::PostHog, &rows.concat()).shown(IDENTITY),
        expected
    );
}

#[test]
fn mixpanel_links_in_all_its_ways() {
    let row = |event: &str, mut properties: Value| {
        (properties["time"], properties["$insert_id"]) = (json!(1_700_000_000), json!("i"));
        json!({ "event": event, "properties": properties }).to_string() + "\n"
    };
    let rows = [
        row("Seen", json!({ "distinct_id": "$device:a" })),
        row(
            "Paid",
            json!({ "distinct_id": "u", "$user_id": "u", "$device_id": "a" }),
        ),
        row(
            "$identify",
            json!({ "distinct_id": "b", "$identified_id": "u", "$anon_id": "b" }),
        ),
        row("$create_alias", json!({ "distinct_id": "c", "alias": "u" })),
        row("$merge", json!({ "$distinct_ids": ["$device:d", "u"] })),
    ];
    let outcome = read(Preset::Mixpanel, &rows.concat());
    let expected = [
        "track Seen - a - -",
        "track Paid u a - -",
        "track identify u b - -",
        "track alias u - c -",
        "track alias u - d -",
    ];
    assert_eq!(outcome.shown(IDENTITY), expected);
    assert_ne!(outcome.events[0]["id"], outcome.events[1]["id"]);
}

#[test]
fn amplitude_has_json_in_cells() {
    let table = "uuid,event_time,event_type,user_id,device_id,session_id,event_properties,user_properties,city\n\
        1,2023-05-01 10:00:00.5,Paid,u,a,-1,\"{\"\"city\"\":\"\"own\"\"}\",\"{\"\"plan\"\":\"\"pro\"\"}\",Graz\n";
    let outcome = read(Preset::Amplitude, table);
    assert_eq!(
        outcome.shown(IDENTITY),
        ["track Paid u a - pro", "track identify u a - pro"]
    );
    assert_eq!(
        outcome.shown("session_id properties data/city")[0],
        r#"- {"city":"own"} Graz"#
    );
}

#[test]
fn posthog_keeps_the_person_after_a_logout_and_the_group() {
    let rows = [
        posthog("Visit", "a2", 1, r#""$device_id":"d""#),
        posthog("$identify", "u", 2, r#""$anon_distinct_id":"a2""#),
        posthog(
            "Buy",
            "u",
            3,
            r#""$device_id":"d","$groups":{"team":"t","company":"c1"}"#,
        ),
    ];
    let shown =
        read(Preset::PostHog, &rows.concat()).shown("actor_id anonymous_id context/groupId");
    assert_eq!(shown, ["- a2 -", "u a2 -", "u d c1"]);
}

#[test]
fn posthog_sets_a_trait_once_for_all_ids_of_a_person() {
    let rows = [
        posthog(
            "$set",
            "u",
            3,
            r#""$set_once":{"source":"mail","plan":"free","first":"/b","age":3}"#,
        ),
        posthog("Visit", "a", 1, r#""$set_once":{"first":"/a"}"#),
        posthog(
            "$identify",
            "u",
            2,
            r#""$anon_distinct_id":"a","$set":{"plan":"pro"},"$set_once":{"source":"ad"}"#,
        ),
    ];
    let expected = [
        r#"identify {"age":3}"#,
        r#"Visit {"first":"/a"}"#,
        r#"identify {"first":"/a"}"#,
        r#"identify {"plan":"pro","source":"ad"}"#,
    ];
    assert_eq!(
        read(Preset::PostHog, &rows.concat()).shown("event_name traits"),
        expected
    );
}

const STARRED: &str = "event,timestamp,*.event,*.uuid,*.distinct_id,*.properties.$session_id,*.properties.total,*.properties.$set.plan\n\
    Buy,2024-03-01,Buy,e1,u,s,9.5,pro\n";

#[test]
fn posthog_csv_has_flattened_columns() {
    let columns = "id event_name actor_id session_id traits/plan properties";
    let expected = [
        r#"e1 Buy u s pro {"$session_id":"s","$set":{"plan":"pro"},"total":9.5}"#,
        "e1:traits identify u - pro -",
    ];
    assert_eq!(read(Preset::PostHog, STARRED).shown(columns), expected);
    let options = Options {
        actor: Some("*.properties.$session_id".to_owned()),
        ..vendor(Preset::PostHog)
    };
    let only_starred = STARRED.replace(",timestamp", ",*.timestamp");
    assert_eq!(
        import(only_starred, options).unwrap().shown("actor_id"),
        ["s", "s"]
    );
}

#[test]
fn repeated_import_adds_only_missing_calls() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, STARRED).unwrap();
    let mut stored = IdSet::default();
    let mut again = |id| {
        stored.insert(id).unwrap();
        resume(file.path(), vendor(Preset::PostHog), &stored)
            .unwrap()
            .shown("id")
    };
    // The id that release 0.1.2 gives this row.
    assert_eq!(again("eb85fcaa08852ef3-000000001"), ["e1:traits"]);
    assert_eq!(again("e1:traits"), [""; 0]);
}

#[test]
fn latest_profile_of_each_person_becomes_a_call() {
    let rows = [("u", 1, "free"), ("u", 3, "pro"), ("v", 1, "team"), ("u", 2, "trial")].map(|(id, day, plan)| {
        let time = format!("2024-03-0{day}");
        json!({ "event": "Seen", "distinct_id": id, "timestamp": time, "person_properties": { "plan": plan } }).to_string()
    });
    let mut shown =
        read(Preset::PostHog, &rows.join("\n")).shown("event_name actor_id traits/plan");
    shown.retain(|event| event.starts_with("identify"));
    assert_eq!(shown, ["identify u pro", "identify v team"]);
}

#[test]
fn amplitude_fills_the_columns_of_a_visitor() {
    let table = "event_time,event_type,device_id,session_id,country,os_name,os_version,groups\n\
        2023-05-01,Seen,a,17,United States,ios,17.1,\"{\"\"company\"\":[\"\"c1\"\"]}\"\n\
        2023-05-01,Seen,b,17,Atlantis,Mobile Safari,16,{}\n";
    let columns = "session_id geo_country os_name os_version context/groupId";
    assert_eq!(
        read(Preset::Amplitude, table).shown(columns),
        ["a:17 US iOS 17.1 c1", "b:17 - - - -"]
    );
}

#[test]
fn amplitude_operations_become_traits_or_stay_properties() {
    let row = r#"{"event_time":"2023-05-01","event_type":"$identify","user_id":"u","user_properties":{"$set":{"a":1},"$setOnce":{"b":2},"$add":{"c":3}}}"#;
    let shown = read(Preset::Amplitude, row).shown("traits properties/user_properties/$add/c");
    assert_eq!(shown, [r#"{"a":1,"b":2} 3"#]);
}

#[test]
fn mixpanel_has_local_times_on_request() {
    let row = r#"{"event":"Seen","properties":{"time":1656662400,"$insert_id":"i"}}"#;
    let [exact, local] = ["s", "local"].map(|format| {
        let options = Options {
            zone: Some(Box::new(|local| {
                Some(local.and_utc().timestamp_micros() + 7 * 3_600_000_000)
            })),
            time_format: format.parse().unwrap(),
            ..vendor(Preset::Mixpanel)
        };
        import(row, options).unwrap()
    });
    assert_eq!(exact.shown("timestamp"), ["1656662400000000"]);
    assert!(exact.notes[0].contains("--time-format local"));
    assert_eq!(local.shown("timestamp"), ["1656687600000000"]);
    assert_eq!(
        (local.shown("id"), local.notes),
        (exact.shown("id"), vec![])
    );
}

const GA4: &str = r#"{"event_timestamp":"1700000000000001","event_name":"page_view","user_pseudo_id":"1.20","geo":{"country":"Bosnia & Herzegovina","city":"(not set)"},"event_params":[{"key":"page_location","value":{"string_value":"https://a.example/p"}},{"key":"ga_session_id","value":{"string_value":null,"int_value":"17"}},{"key":"value","value":{"double_value":9.5}},{"key":"none","value":{}}],"user_properties":[{"key":"plan","value":{"set_timestamp_micros":"1","string_value":"7"}}]}"#;

#[test]
fn ga4_has_lists_of_keys_and_values() {
    let outcome = read(Preset::Ga4, GA4);
    let columns = "event_type anonymous_id session_id http_path geo_country geo_city traits";
    let expected = [
        r#"page 1.20 1.20:17 /p BA - {"plan":"7"}"#,
        r#"track 1.20 - - - - {"plan":"7"}"#,
    ];
    assert_eq!(outcome.shown(columns), expected);
    let properties = &outcome.events[0]["properties"];
    assert_eq!(
        [&properties["ga_session_id"], &properties["value"]],
        [&json!(17), &json!(9.5)]
    );
}

#[test]
fn umami_page_views_have_no_name() {
    let table = "event_id,session_id,visit_id,url_path,url_query,event_name,created_at\n\
        1,a,v,/p,utm_source=x,,2024-03-01 10:00:00\n2,a,v,/p,,Signup,2024-03-01 10:00:01\n";
    let columns = "event_name anonymous_id session_id http_path campaign_source";
    assert_eq!(
        read(Preset::Umami, table).shown(columns),
        ["page_view a v /p x", "Signup a v /p -"]
    );
    let options = Options {
        time: Some("created_at".to_owned()),
        event_column: Some("event_name".to_owned()),
        ..options()
    };
    let shown = import(table, options)
        .unwrap()
        .shown("event_name properties/event_name");
    assert_eq!(shown, ["e -", "Signup -"]);
}

proptest! {
    #![proptest_config(watershed_test_seed::properties(1, 64))]

    /// The helper fails on an event with invalid JSON.
    #[test]
    fn reshaped_rows_keep_any_key(key in "[a-z.$\"\\\\é]{0,6}k", value in "[a-z0-9{\\[\"\\\\,.]{1,6}") {
        let quoted = |text: &str| format!("\"{}\"", text.replace('"', "\"\""));
        let table = format!("event,timestamp,{}\ne,2024-03-01,{}", quoted(&format!("*.properties.{key}")), quoted(&value));
        prop_assert!(read(Preset::PostHog, &table).events[0]["properties"].get(&key).is_some());
        let list = json!([{ "key": key, "value": { "int_value": value } }]);
        let row = json!({ "event_timestamp": "2024-03-01", "event_name": "e", "event_params": list });
        prop_assert!(read(Preset::Ga4, &row.to_string()).events[0]["properties"].get(&key).is_some());
    }
}
