//! Debezium's logical types, connectors and output formats, and wal2json format 1.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::support::{row, rows};
use super::{assert_contains, response, show};

fn converted(name: &str, value: &str) -> String {
    let request = format!(
        r#"{{"schema":{{"fields":[{{"field":"after","fields":[{{"field":"v","name":"{name}","parameters":{{"scale":"2"}}}}]}}]}},
        "payload":{{"op":"c","source":{{"table":"t"}},"after":{{"v":{value}}}}}}}"#
    );
    let after = &row("/v1/cdc", &request)["db_after"];
    after[5..after.len() - 1].to_owned()
}

fn geometry(wkb: &[u8]) -> String {
    converted(
        "io.debezium.data.geometry.Geometry",
        &format!(r#"{{"wkb":"{}","srid":4326}}"#, STANDARD.encode(wkb)),
    )
}

#[test]
fn logical_types_look_as_in_the_database() {
    for (name, value, expected) in [
        (
            "org.apache.kafka.connect.data.Decimal",
            r#""BNI=""#,
            "12.34",
        ),
        (
            "org.apache.kafka.connect.data.Decimal",
            r#""+w==""#,
            "-0.05",
        ),
        ("org.apache.kafka.connect.data.Decimal", "1.50", "1.50"),
        (
            "io.debezium.data.VariableScaleDecimal",
            r#"{"scale":-2,"value":"AQ=="}"#,
            "100",
        ),
        ("io.debezium.time.Date", "19782", r#""2024-02-29""#),
        ("io.debezium.time.Date", "null", "null"),
        (
            "io.debezium.time.MicroTime",
            "-90000000000",
            r#""-25:00:00""#,
        ),
        (
            "io.debezium.time.NanoTimestamp",
            "-100",
            r#""1969-12-31 23:59:59.9999999""#,
        ),
    ] {
        assert_eq!(converted(name, value), expected);
    }
}

#[test]
fn geometry_becomes_text_and_damage_is_harmless() {
    // A big-endian collection of a little-endian point with Z and a polygon without rings.
    let wkb = hex::decode("0000000007000000020101000080000000000000f03f00000000000004400000000000000000010300000000000000").unwrap();
    assert_eq!(
        geometry(&wkb),
        r#""SRID=4326;GEOMETRYCOLLECTION(POINT Z (1 2.5 0),POLYGON EMPTY)""#
    );
    let mut random = fastrand::Rng::with_seed(8);
    for _ in 0..500 {
        let mut damaged = wkb.clone();
        damaged[random.usize(..wkb.len())] = random.u8(..);
        serde_json::from_str::<serde_json::Value>(&geometry(&damaged)).unwrap();
    }
}

#[test]
fn redelivered_changes_keep_their_ids() {
    for change in [
        r#""source":{"table":"t","commit_lsn":"00000027:00000758:0005","change_lsn":"00000027:00000758:0003","event_serial_no":%}"#,
        r#""source":{"table":"t","scn":"212218%"}"#,
        r#""source":{"table":"t","scn":"2122185"},"after":{"N":%}"#,
        r#""source":{"collection":"t","ts_ms":1789000000000,"ord":%}"#,
        r#""source":{"collection":"t","ts_ms":1789000000000,"ord":1},"updateDescription":{"updatedFields":"%"}"#,
    ] {
        let id = |which, delivery: u8| {
            let request =
                format!(r#"{{"key":{{"id":1}},"value":{{"op":"u","ts_ms":{delivery},{change}}}}}"#);
            row("/v1/cdc", &request.replace('%', which))["id"].clone()
        };
        assert_eq!(id("1", 1), id("1", 2), "{change}");
        assert_ne!(id("1", 1), id("2", 1), "{change}");
    }
}

#[test]
fn other_shapes_are_read() {
    for (request, expected) in [
        (
            r#"{"key":{"id":"{\"$oid\":\"ab\"}"},"value":{"op":"c","after":"{\"n\":1}","source":{"collection":"t"}}}"#,
            r#"t.INSERT ab - {"n":1} -"#,
        ),
        (
            r#"{"specversion":"1.0","source":"/debezium/postgresql/s","iodebeziumop":"u","iodebeziumtable":"t","iodebeziumlsn":"16","data":{"after":{"id":1}}}"#,
            r#"t.UPDATE 1 - {"id":1} 00000000/00000010"#,
        ),
        (
            r#"{"id":1,"action":"x","value":2,"__op":"c","__table":"t"}"#,
            r#"t.INSERT 1 - {"id":1,"action":"x","value":2} -"#,
        ),
        (
            r#"{"id":1,"__deleted":"true"}"#,
            r#"unknown.DELETE 1 {"id":1} - -"#,
        ),
        (
            r#"{"schema":{"name":"s.public.t.Value"},"payload":{"id":1,"op":"x"}}"#,
            r#"t.UPSERT 1 - {"id":1,"op":"x"} -"#,
        ),
    ] {
        assert_eq!(
            show(
                &row("/v1/cdc", request),
                "event_name db_row_id db_before db_after db_lsn"
            ),
            expected
        );
    }
    assert_contains(&response("/v1/cdc", r#"{"id":1}"#), "add.fields=op,table");
}

#[test]
fn wal2json_transaction_keeps_equal_changes_apart() {
    let insert = r#"{"kind":"insert","table":"t","columnnames":["a"],"columnvalues":[1.10]}"#;
    let rows = rows(
        "/v1/cdc",
        &format!(r#"{{"xid":7,"nextlsn":"0/10","change":[{insert},{insert}]}}"#),
    );
    assert_eq!(
        show(&rows[1], "event_name transaction_id db_after"),
        r#"t.INSERT 7 {"a":1.10}"#
    );
    assert_ne!(rows[0]["id"], rows[1]["id"]);
}
