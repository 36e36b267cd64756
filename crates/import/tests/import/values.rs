//! Times, numbers and ids.

use chrono::{DateTime, FixedOffset};
use proptest::prelude::*;
use serde_json::{Value, json};
use watershed_import::{Decimal, Options};

use crate::support::{assert_refused, import, options};

/// Patterns, each with the seconds that it resolves and its `--time-format`.
const FORMS: [(&str, i64, Option<&str>); 20] = [
    ("%Y-%m-%dT%H:%M:%S%:z", 1, None),
    ("%Y-%m-%d %H:%M:%S.000 UTC", 1, None),
    ("%Y/%m/%d %H:%M", 60, None),
    ("%d/%b/%Y:%H:%M:%S %z", 1, None),
    ("%a, %d %b %Y %H:%M:%S %z", 1, None),
    ("%a %b %d %Y %H:%M:%S GMT%z (Some Time)", 1, None),
    ("%a %b %e %H:%M:%S %Y", 1, None),
    ("%B %-d, %Y %-I:%M %p", 60, None),
    ("%d-%b-%y", 86_400, None),
    ("%d.%m.%Y %H:%M:%S", 1, None),
    ("%Y%m%d", 86_400, None),
    ("%Y%m%d%H%M%S", 1, None),
    ("%Y%m%dT%H%M%SZ", 1, None),
    ("%s", 1, None),
    ("%s000", 1, None),
    ("%s.0", 1, None),
    ("%s000000000", 1, None),
    ("%-m/%-d/%Y %I:%M:%S %P", 1, Some("mdy")),
    ("%d/%m/%y %H:%M", 60, Some("dmy")),
    ("%j of %Y, %Hh", 3_600, Some("%j of %Y, %Hh")),
];

fn with_format(format: Option<&str>) -> Options {
    let time_format = format.map(|format| format.parse().expect("a format"));
    Options {
        time_format: time_format.unwrap_or_default(),
        ..options()
    }
}

fn column(cells: &[&str], options: Options) -> Value {
    let rows: String = cells
        .iter()
        .map(|cell| format!("2024-03-01;{cell}\n"))
        .collect();
    let events = import(format!("at;v\n{rows}"), options)
        .expect("a valid file")
        .events;
    events
        .iter()
        .map(|event| event["properties"]["v"].clone())
        .collect()
}

proptest! {
    #![proptest_config(watershed_test_seed::properties(1, 64))]

    #[test]
    fn written_times_come_back(seconds in 400_000_000..3_000_000_000_i64, quarters in -48..56) {
        for (pattern, step, format) in FORMS {
            let seconds = seconds - seconds % step;
            let zone = FixedOffset::east_opt(if pattern.contains('z') { quarters * 900 } else { 0 }).unwrap();
            let text = DateTime::from_timestamp(seconds, 0).unwrap().with_timezone(&zone).format(pattern).to_string();
            let outcome = import(json!({ "at": text }).to_string(), with_format(format)).unwrap();
            prop_assert_eq!(outcome.shown("timestamp"), [format!("{seconds}000000")], "{}", text);
        }
    }

    #[test]
    fn amounts_come_back(thousands in -999..999, units in 0..1000, cents in 0..100, marks in prop::sample::select(&[(",", "."), (".", ","), (" ", ","), ("'", "."), ("", ",")])) {
        prop_assume!(thousands != 0);
        let cell = format!("{thousands}{}{units:03}{}{cents:02}", marks.0, marks.1);
        let expected: f64 = format!("{thousands}{units:03}.{cents:02}").parse().unwrap();
        prop_assert_eq!(column(&[&cell], options()), json!([expected]));
    }
}

#[test]
fn day_order_comes_from_the_whole_file() {
    let first = |text| {
        import(text, options())
            .unwrap()
            .shown("timestamp")
            .remove(0)
    };
    assert_eq!(first("at\n1/2/2024\n13/2/2024"), first("at\n2024-02-01"));
    assert_eq!(first("at\n1/2/2024\n2/13/2024"), first("at\n2024-01-02"));
    assert_refused(
        "at\n1/1/2024\n1/2/2024",
        options(),
        "line 3: `1/2/2024` may start with the day or with the month; pass --time-format",
    );
    assert_refused("at\n13/1/2024\n1/13/2024", options(), "--time-format");
}

#[test]
fn unclear_times_are_rejected() {
    let text =
        "at\n45352\n24-03-01\n2024-03-01 10:00 CST\n2024-02-30\n2024-03-01 13:00 pm\n10:00\n";
    assert_eq!(import(text, options()).unwrap().rejects.len(), 6);
    let excel = import("at\n45352.333333333\n", with_format(Some("excel"))).unwrap();
    assert_eq!(excel.shown("timestamp"), ["1709280000000000"]);
}

#[test]
fn cells_get_types_that_do_not_change_them() {
    let cells = [
        "7",
        "-0.50",
        "1e-05",
        "007",
        "1234567890123456789",
        "12e34",
        "+49",
        "NA",
        "TRUE",
        "[1]",
        "{x",
    ];
    let expected = json!([
        7,
        -0.5,
        1e-5,
        "007",
        "1234567890123456789",
        "12e34",
        "+49",
        null,
        true,
        [1],
        "{x"
    ]);
    assert_eq!(column(&cells, options()), expected);
    assert_eq!(
        column(&["NA", "192.168.100.200"], options()),
        json!(["NA", "192.168.100.200"])
    );
    assert_eq!(column(&["1.234", "0,5"], options()), json!([1234, 0.5]));
    assert_eq!(
        column(
            &["1.234"],
            Options {
                decimal: Some(Decimal::Point),
                ..options()
            }
        ),
        json!([1.234])
    );
    assert_refused(
        "at;v\n2024-03-01;1.234",
        options(),
        "line 2: v: `1.234` may have decimals or thousands; pass --decimal",
    );
    assert_refused(
        "at;v\n2024-03-01;1.5\n2024-03-01;1,5",
        options(),
        "--decimal",
    );
}

#[test]
fn text_among_numbers_is_reported() {
    let outcome = import(
        "at,a,b,c\n2024-03-01,1,$2,x\n2024-03-01,#DIV/0!,$3,y",
        options(),
    )
    .unwrap();
    let starts: Vec<_> = outcome.notes.iter().map(|note| &note[..9]).collect();
    assert_eq!(starts, ["line 3: a", "line 2: b"]);
    assert_eq!(column(&["1\u{a0}234"], options()), json!([1234]));
}

#[test]
fn ids_lose_the_marks_of_numbers() {
    let rows = ["17850.0", "17850", "NA", "", "007", "1.5", "1.78E+11"]
        .map(|id| format!("2024-03-01,{id}\n"));
    let options = Options {
        actor: Some("user id".to_owned()),
        ..options()
    };
    let outcome = import(format!("At, USER_ID\n{}", rows.concat()), options).unwrap();
    assert_eq!(
        outcome.shown("actor_id"),
        ["17850", "17850", "-", "-", "007", "1.5"]
    );
    assert!(outcome.rejects[0].1.contains("rounded"));
}
