//! Formats, times, and untrusted text in the output.

use serde_json::{Value, json};

use crate::cli::shell::Shell;

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";

#[test]
fn untrusted_text_stays_text() {
    let shell = Shell::new();
    let text = "=a\n\r\u{1b}[2J\u{7}\u{8}\u{9b}\u{202e}\u{2028}z";
    shell.store(json!({ "event_type": "log", "event_name": text, "service_name": text, "log_message": text, "trace_id": TRACE }));
    let sql = "'SELECT event_name, -1 AS n FROM events'";
    for (arguments, lines) in [
        ("tail --from earliest --count 1".to_owned(), 1),
        (
            "tail --from earliest --count 1 --format ndjson".to_owned(),
            1,
        ),
        (format!("trace {TRACE}"), 1),
        (format!("trace --json {TRACE}"), 1),
        (format!("query {sql}"), 5),
        (format!("query --format vertical {sql}"), 3),
        (format!("query --format ndjson {sql}"), 1),
        ("track --by service_name".to_owned(), 1),
        ("track Missing".to_owned(), 1),
    ] {
        let run = shell.ok(&format!("watershed {arguments}"));
        assert_eq!(run.stdout.lines().count(), lines, "{arguments}: {run:?}");
        let active = [
            '\r', '\u{1b}', '\u{7}', '\u{8}', '\u{9b}', '\u{202e}', '\u{2028}',
        ];
        assert!(
            !run.stdout.contains(active) && !run.stderr.contains(active),
            "{arguments}: {run:?}"
        );
        if arguments.contains("json") {
            assert_eq!(
                serde_json::from_str::<Value>(&run.stdout).unwrap()["event_name"],
                text
            );
        }
    }
    for (format, prefix) in [("csv", ""), ("csv-spreadsheet", "'")] {
        let csv = shell
            .ok(&format!("watershed query --format {format} {sql}"))
            .stdout;
        assert_eq!(csv, format!("event_name,n\n\"{prefix}{text}\",-1\n"));
    }
}

#[test]
fn deep_payloads_are_printed_whole() {
    let shell = Shell::new();
    let deep = format!("{}1{}", r#"{"a":"#.repeat(300), "}".repeat(300));
    shell.store(format!(
        r#"{{"event_type":"track","event_name":"a","trace_id":"{TRACE}","properties":{deep}}}"#
    ));
    for arguments in [
        "tail --from earliest --count 1 --format ndjson",
        &format!("trace --json {TRACE}"),
    ] {
        assert!(
            shell
                .ok(&format!("watershed {arguments}"))
                .stdout
                .contains(&deep),
            "{arguments}"
        );
    }
}

#[test]
fn since_filters_with_one_syntax_and_tz_applies() {
    let shell = Shell::new();
    shell.store(json!({ "event_type": "track", "event_name": "A", "id": "old", "timestamp": "2020-07-01T12:00:00Z" }));
    shell.store(json!({ "event_type": "track", "event_name": "A", "id": "new" }));
    let csv = |arguments: &str| {
        shell
            .ok(&format!("watershed query --format csv {arguments}"))
            .stdout
    };
    for since in ["7d", "7days", "1h30m", "2021-01-01", "2020-07-01T13:00"] {
        assert_eq!(
            csv(&format!("--since {since} 'SELECT id FROM events;'")),
            "id\nnew\n"
        );
        assert!(
            shell
                .ok(&format!("watershed track A --since {since}"))
                .stdout
                .ends_with(" 1\n")
        );
        assert!(
            !shell
                .ok(&format!("watershed tail --from {since} --count 1"))
                .stdout
                .starts_with("2020")
        );
    }
    assert_eq!(
        csv("--since 1h 'WITH a AS (SELECT id FROM events) SELECT * FROM a -- end'"),
        "id\nnew\n"
    );
    let berlin = "--tz Europe/Berlin --since 2020-07-01T13:00";
    assert_eq!(
        csv(&format!(
            "{berlin} 'SELECT id FROM events ORDER BY timestamp DESC'"
        )),
        "id\nnew\nold\n"
    );
    assert_eq!(
        csv(&format!(
            "{berlin} 'SELECT min(timestamp) AS t FROM events'"
        )),
        "t\n2020-07-01T14:00:00+02:00\n"
    );
    let local = shell
        .ok("TZ=JST-9 watershed tail --tz local --from earliest --count 1")
        .stdout;
    assert!(
        local.starts_with("2020-07-01T21:00:00.000+09:00"),
        "{local}"
    );
}

#[test]
fn sql_comes_from_a_file_or_standard_input() {
    let shell = Shell::new();
    std::fs::write(
        shell.dir.path().join("q.sql"),
        "\u{feff}-- two\r\nSELECT ';' AS a;\r\nSELECT 2 AS b;\r\n",
    )
    .unwrap();
    for arguments in [
        "query --file q.sql",
        "query < q.sql",
        "query - < q.sql",
        "sql < q.sql",
    ] {
        assert_eq!(
            shell
                .ok(&format!("watershed {arguments} --format csv"))
                .stdout,
            "a\n;\nb\n2\n"
        );
    }
}
