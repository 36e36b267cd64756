//! Helpers of these tests.

use std::path::Path;

use serde_json::Value;
use watershed_import::{Error, IdSet, Import, Options, Output};
use watershed_schema::event_json;

/// For files with the columns `at` and `user`.
pub(crate) fn options() -> Options {
    Options {
        time: Some("at".to_owned()),
        event: Some("e".to_owned()),
        now_us: 4_000_000_000_000_000,
        ..Options::default()
    }
}

#[derive(Debug, Default, PartialEq)]
pub(crate) struct Outcome {
    /// In the order of their lines.
    pub(crate) events: Vec<Value>,
    pub(crate) lines: Vec<u64>,
    pub(crate) notes: Vec<String>,
    pub(crate) rejects: Vec<(u64, String)>,
}

impl Outcome {
    /// For each event, the values at these JSON pointers.
    pub(crate) fn shown(&self, pointers: &str) -> Vec<String> {
        let text = |value: Option<&Value>| match value {
            Some(Value::String(text)) => text.clone(),
            other => other.map_or("-".to_owned(), Value::to_string),
        };
        let show = |event: &Value| {
            pointers
                .split(' ')
                .map(|pointer| text(event.pointer(&format!("/{pointer}"))))
                .collect::<Vec<_>>()
                .join(" ")
        };
        self.events.iter().map(show).collect()
    }
}

pub(crate) fn import_path(path: &Path, options: Options) -> Result<Outcome, Error> {
    resume(path, options, &IdSet::default())
}

/// Imports the rows that are not `stored`.
pub(crate) fn resume(path: &Path, options: Options, stored: &IdSet) -> Result<Outcome, Error> {
    let (mut import, mut outcome) = (Import::new(options), Outcome::default());
    for file in import.survey(path, "file", &|_, _| {})? {
        let mut events = Vec::new();
        outcome.notes.extend(file.notes.clone());
        import.convert(&file, stored, &mut |output| {
            match output {
                Output::Batch(batch) => events.extend(
                    batch
                        .lines
                        .iter()
                        .zip(batch.events.rows())
                        .map(|(line, row)| {
                            let mut members = String::new();
                            event_json::members(&row, &mut members).expect("a valid row");
                            (
                                *line,
                                serde_json::from_str::<Value>(&format!("{{{members}}}"))
                                    .expect("JSON"),
                            )
                        }),
                ),
                Output::Reject(line, reason) => outcome.rejects.push((line, reason)),
                Output::Stored(_) => {}
            }
            true
        })?;
        events.sort_by_key(|(line, _)| *line);
        outcome.lines.extend(events.iter().map(|(line, _)| line));
        outcome
            .events
            .extend(events.into_iter().map(|(_, event)| event));
    }
    Ok(outcome)
}

pub(crate) fn import(content: impl AsRef<[u8]>, options: Options) -> Result<Outcome, Error> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, content)?;
    import_path(file.path(), options)
}

#[track_caller]
pub(crate) fn assert_refused(content: impl AsRef<[u8]>, options: Options, expected: &str) {
    let message = import(content, options).expect_err(expected).to_string();
    assert!(message.contains(expected), "{message}");
}
