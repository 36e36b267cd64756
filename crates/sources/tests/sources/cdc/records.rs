//! Identity and validation of single changes.

use super::*;

/// Seen with the engine of Debezium 3.6.3: all rows of a snapshot are read at one place of the log.
#[test]
fn equal_rows_of_a_table_without_a_key_are_as_many_as_they_are() {
    let read = |who: &str| {
        format!(
            r#"{{"key":null,"value":{{"op":"r","after":{{"who":"{who}"}},"source":{{"connector":"postgresql","table":"t","lsn":7}}}}}}"#
        )
    };
    let ids = |requests: &[String]| {
        let rows = requests.iter().flat_map(|request| rows(PATH, request));
        rows.map(|mut row| row.remove("id").unwrap())
            .collect::<BTreeSet<_>>()
    };
    let (ann, bob) = (read("ann"), read("bob"));
    let snapshot = format!("{ann}\n{ann}\n{bob}\n{ann}");
    assert_eq!(ids(std::slice::from_ref(&snapshot)).len(), 4);
    assert_eq!(
        ids(&[snapshot.clone(), snapshot.clone()]).len(),
        4,
        "the same request again"
    );
    assert_eq!(
        ids(&[snapshot, ann.clone(), format!("{bob}{ann}")]).len(),
        4,
        "in other requests"
    );
    let keyed = ann.replace("null", r#"{"id":1}"#);
    assert_eq!(
        ids(&[format!("{keyed}{keyed}")]).len(),
        1,
        "a key says that it is one row"
    );
}

#[test]
fn rows_of_one_transaction_share_its_id() {
    let change = |lsn: u32, order: u32| {
        format!(
            r#"{{"op":"c","source":{{"connector":"postgresql","table":"t","txId":741,"lsn":{lsn}}},"after":{{}},
            "transaction":{{"id":"741:{lsn}","total_order":{order},"data_collection_order":1}}}}"#
        )
    };
    for change in [change(22_242_944, 1), change(22_243_088, 2)] {
        assert_eq!(row(PATH, &change)["transaction_id"], "741");
    }
}

#[test]
fn changes_that_break_a_rule() {
    reject(
        PATH,
        &[
            ("no shape", r#"{"id":1}"#, "op", "is missing"),
            ("nothing at all", "{}", "op", "is missing"),
            (
                "a status of something else",
                r#"{"status":"DONE","id":"1"}"#,
                "op",
                "is missing",
            ),
            (
                "unknown operation",
                r#"{"operation":"MERGE","table":"t"}"#,
                "operation",
                "`MERGE` is not one of",
            ),
            (
                "no table",
                r#"{"operation":"INSERT"}"#,
                "table",
                "is missing",
            ),
            ("unknown op", &envelope("x", ""), "op", "`x` is not one of"),
            (
                "no source",
                r#"{"op":"c","after":{}}"#,
                "table",
                "is missing",
            ),
            (
                "negative lsn",
                &envelope("c", r#","lsn":-5"#),
                "lsn",
                "negative",
            ),
            (
                "huge lsn",
                &envelope("c", r#","lsn":1e400"#),
                "lsn",
                "64-bit",
            ),
            (
                "payload is a list",
                r#"{"payload":[]}"#,
                "payload",
                "must be an object",
            ),
            (
                "unknown action",
                r#"{"action":"X","table":"t"}"#,
                "action",
                "`X` is not one of",
            ),
            (
                "columns are no list",
                r#"{"action":"I","table":"t","columns":{}}"#,
                "columns",
                "must be an array",
            ),
            (
                "a column is no object",
                r#"{"action":"I","table":"t","columns":[1]}"#,
                "columns",
                "list of objects",
            ),
            (
                "a column has no name",
                r#"{"action":"I","table":"t","columns":[{"value":1}]}"#,
                "name",
                "is missing",
            ),
            (
                "time is nonsense",
                r#"{"action":"I","table":"t","timestamp":"x"}"#,
                "timestamp",
                "must be a time",
            ),
        ],
    );
}
