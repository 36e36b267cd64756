//! Formats, encodings and compression.

use std::io::{Cursor, Write as _};
use std::sync::Arc;

use arrow::array::{
    ArrayRef, FixedSizeBinaryArray, Float64Array, RecordBatch, TimestampMillisecondArray,
};
use proptest::prelude::*;
use serde_json::json;
use watershed_import::Options;

use crate::support::{assert_refused, import, import_path, options};

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder
        .write_all(bytes)
        .and_then(|()| encoder.finish())
        .expect("memory takes it")
}

proptest! {
    #![proptest_config(watershed_test_seed::properties(1, 64))]

    #[test]
    fn csv_reads_the_same_however_it_is_saved(
        notes in prop::collection::vec("x[a-z ,;|\t\n\"\\\\é東]{0,8}x", 1..5),
        delimiter in prop::sample::select(&[",", ";", "\t", "|", "  "]),
        end in prop::sample::select(&["\n", "\r\n", "\r"]),
        title in prop::sample::select(&["", "Sales at noon\n\n", "sep=;\n"]),
        has_last_end: bool,
        packing in 0..5,
    ) {
        let (mut text, mut lines) = (format!("{title}at{delimiter}note"), Vec::new());
        for note in &notes {
            text += "\n\n";
            lines.push(text.matches('\n').count() as u64 + 1);
            text += &format!("2024-03-01{delimiter}\"{}\"", note.replace('"', "\"\""));
        }
        let text = (text + if has_last_end { "\n" } else { "" }).replace('\n', end);
        let bytes = match packing {
            0 => format!("\u{feff}{text}").into_bytes(),
            1 => format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
            2 => text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            3 => gzip(text.as_bytes()),
            _ => zstd::encode_all(text.as_bytes(), 1).unwrap(),
        };
        let outcome = import(bytes, options()).unwrap();
        prop_assert_eq!(outcome.shown("properties/note"), notes);
        prop_assert_eq!(outcome.lines, lines);
    }

    #[test]
    fn json_reads_the_same_in_every_layout(notes in prop::collection::vec("[a{}\\[\\]\"\\\\\né]{0,8}", 1..5), layout in 0..4) {
        let rows: Vec<_> = notes.iter().map(|note| json!({ "at": 1_700_000_000, "note": { "list": [note] } })).collect();
        let text = match layout {
            0 => rows.iter().map(|row| format!("{row}\n")).collect(),
            1 => rows.iter().map(|row| format!("{row:#}")).collect(),
            2 => format!("{:#}", json!(rows)),
            _ => json!({ "results": rows }).to_string(),
        };
        prop_assert_eq!(import(text, options()).unwrap().shown("properties/note/list/0"), notes);
    }

    #[test]
    fn damaged_files_never_panic(start in "(at,a\n|\\{\"at\":|\\[)", rest in "[0-9aeT:/.,+ \n\"{}\\[\\]é-]{0,40}") {
        drop(import(start + &rest, options()));
    }
}

#[test]
fn rejects_name_their_lines() {
    let csv = "at,a\r\n2024-03-01,\"x\r\ny\"\r\n\r\nsoon,1\r\n2024-03-01,1,2\r\nat,a\r\n,\r\n2999-01-01,1\r\n";
    let json = "{\"at\":\"2024-03-01\"}\n\n{\"at\":\n{\"a\":1}\n";
    for (text, expected) in [
        (csv, vec![(5, "at: `soon`"), (6, "3 cells"), (9, "future")]),
        (json, vec![(3, "not a JSON object"), (4, "no time")]),
    ] {
        let outcome = import(text, options()).unwrap();
        assert_eq!(
            (outcome.events.len(), outcome.rejects.len()),
            (1, expected.len())
        );
        for ((line, reason), (expected_line, part)) in outcome.rejects.iter().zip(expected) {
            assert!(
                *line == expected_line && reason.contains(part),
                "{line}: {reason}"
            );
        }
    }
}

#[test]
fn unreadable_files_are_refused_whole() {
    let packed = gzip(b"at\n2024-03-01\n");
    assert_refused(&packed[..packed.len() - 6], options(), "file: ");
    assert_refused(
        "at,a\n2024-03-01,\"x\n2024-03-02,y\n",
        options(),
        "line 2: a quote is not closed",
    );
    assert_refused("[{\"at\":\"2024-03-01\"},", options(), "cut off");
    assert_refused("day,a\n2024-03-01,1\n", options(), "`day,a`");
    let actor = Options {
        actor: Some("usr".to_owned()),
        ..options()
    };
    assert_refused(
        "at,user\n2024-03-01,1\n",
        actor,
        "--actor: there is no column `usr`. The first row has at, user",
    );
}

#[test]
fn older_encodings_are_detected_or_named() {
    let bytes = b"at;city\n2024-03-01;M\xfcnchen, Stra\xdfe der Einheit\n";
    assert_eq!(
        import(bytes, options()).unwrap().shown("properties/city"),
        ["München, Straße der Einheit"]
    );
    let named = Options {
        encoding: Some("utf-8".to_owned()),
        ..options()
    };
    assert_refused(bytes, named, "line 2 is not UTF-8");
}

#[test]
fn folders_archives_and_parquet_are_one_import() {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, bytes: &[u8]| std::fs::write(folder.path().join(name), bytes).unwrap();
    let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
    archive
        .start_file("in/b.csv.gz", zip::write::SimpleFileOptions::default())
        .unwrap();
    archive
        .write_all(&gzip(b"at,user\n13/02/2024,2\n"))
        .unwrap();
    let times = TimestampMillisecondArray::from(vec![1_700_000_000_250]).with_timezone("+02:00");
    let columns: [(_, ArrayRef); 3] = [
        (
            "key",
            Arc::new(FixedSizeBinaryArray::try_from(vec![&[0x0a; 16]]).unwrap()),
        ),
        ("at", Arc::new(times)),
        ("user", Arc::new(Float64Array::from(vec![17_850.0]))),
    ];
    let batch = RecordBatch::try_from_iter(columns).unwrap();
    let mut parquet =
        parquet::arrow::ArrowWriter::try_new(Vec::new(), batch.schema(), None).unwrap();
    parquet.write(&batch).unwrap();
    write("a.csv", b"at,user\n01/02/2024,1\n");
    write("b.zip", archive.finish().unwrap().get_ref());
    write("c.parquet", &parquet.into_inner().unwrap());
    write("_SUCCESS", b"done");
    let outcome = import_path(
        folder.path(),
        Options {
            actor: Some("user".to_owned()),
            ..options()
        },
    )
    .unwrap();
    assert_eq!(
        outcome.shown("actor_id timestamp"),
        [
            "1 1706745600000000",
            "2 1707782400000000",
            "17850 1700000000250000"
        ]
    );
    assert_eq!(
        outcome.shown("properties/key")[2],
        "0a0a0a0a-0a0a-0a0a-0a0a-0a0a0a0a0a0a"
    );
    let names = outcome.shown("workflow_id");
    assert!(
        names
            .iter()
            .all(|name| *name == names[0] && name.starts_with("import:file-"))
    );
}

#[test]
fn nested_events_get_the_fields_of_their_row() {
    let text = r#"{"visit":7,"shop":"a","hits":[{"at":1700000000,"kind":"view"},{"at":1700000001,"kind":"buy","shop":"b"}]}"#;
    for prefix in ["", "hits."] {
        let options = Options {
            time: Some(format!("{prefix}at")),
            event: None,
            event_column: Some(format!("{prefix}kind")),
            session: Some("visit".to_owned()),
            ..options()
        };
        let shown = import(text, options)
            .unwrap()
            .shown("event_name session_id properties");
        assert_eq!(shown, [r#"view 7 {"shop":"a"}"#, r#"buy 7 {"shop":"b"}"#]);
    }
}

#[test]
fn ids_depend_on_content_and_row_only() {
    let ids = |text: &str| import(text, options()).unwrap().shown("id");
    let plain = ids("at,a\n2024-03-01,1\n2024-03-01,1\n");
    assert_ne!(plain[0], plain[1]);
    assert_eq!(plain, ids("\u{feff}at;a\r\n2024-03-01;1\r\n2024-03-01;1"));
    assert_ne!(plain[0], ids("at,a\n2024-03-01,1\n2024-03-01,2\n")[0]);
}
