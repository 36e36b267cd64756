//! The progress, the rejects and the summary of an import.

use std::collections::BTreeSet;
use std::io::{BufWriter, Write as _};
use std::path::Path;

use anyhow::Context as _;
use chrono::SecondsFormat;
use watershed_import::{Batch, File, IdSet, Import, Output};
use watershed_schema::event_json;
use watershed_schema::proto::PublishResponse;

use crate::out::{self, Failure};
use crate::{progress, text, time};

const REJECTS_SHOWN: u64 = 20;
const NOTES_SHOWN: usize = 10;
const PREVIEW_EVENTS: u64 = 5;
const BAR_CELLS: u64 = 24;

#[derive(Default)]
pub(super) struct Report {
    rows: u64,
    added: u64,
    stored: u64,
    duplicates: u64,
    dropped: u64,
    rejected: u64,
    rejects: Option<BufWriter<std::fs::File>>,
    has_warned: bool,
    /// The imports that have the rows.
    imports: BTreeSet<String>,
    /// The months of a preview.
    months: BTreeSet<String>,
}

impl Report {
    pub(super) fn new(files: &[File], rejects: Option<&Path>) -> Result<Self, Failure> {
        let notes = files.iter().flat_map(|file| {
            file.notes
                .iter()
                .map(move |note| format!("{}: {note}", file.name()))
        });
        notes
            .take(NOTES_SHOWN)
            .for_each(|note| out::print_note(&note));
        let rows = files.iter().map(|file| file.rows).sum();
        if rows == 0 {
            return Err(Failure::refused("the files have no rows"));
        }
        let real = |path: &Path| path.canonicalize().ok();
        if rejects.and_then(real).is_some_and(|path| {
            files
                .iter()
                .any(|file| real(file.path()).as_ref() == Some(&path))
        }) {
            return Err(Failure::usage("--rejects names one of the files to import"));
        }
        let create = |path: &Path| {
            std::fs::File::create(path).with_context(|| format!("--rejects {}", path.display()))
        };
        let rejects = rejects.map(create).transpose()?.map(BufWriter::new);
        Ok(Self {
            rows,
            rejects,
            ..Self::default()
        })
    }

    /// Reads a file, and passes its batches on.
    pub(super) fn read(
        &mut self,
        import: &Import,
        file: &File,
        stored: &IdSet,
        each: &mut dyn FnMut(Batch, &mut Self) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut outcome = Ok(());
        let converted = import.convert(file, stored, &mut |output| {
            match output {
                Output::Batch(batch) => outcome = each(*batch, self),
                Output::Reject(line, reason) => outcome = self.reject(file, line, &reason),
                Output::Stored(rows) => self.stored += rows,
            }
            self.show_progress();
            outcome.is_ok()
        });
        outcome.and(converted.map_err(Failure::from))
    }

    fn show_progress(&self) {
        let done = self.added + self.stored + self.duplicates + self.dropped + self.rejected;
        let bar: String = (0..BAR_CELLS)
            .map(|cell| {
                if cell < done * BAR_CELLS / self.rows {
                    '#'
                } else {
                    '-'
                }
            })
            .collect();
        progress::set(format!("[{bar}] {done} of {} rows", self.rows));
    }

    /// Counts a file that `import` has completely.
    pub(super) fn skip(&mut self, file: &File, import: &str) {
        self.stored += file.rows;
        self.imports.insert(import.to_owned());
    }

    fn reject(&mut self, file: &File, line: u64, reason: &str) -> Result<(), Failure> {
        self.rejected += 1;
        if self.rejected <= REJECTS_SHOWN {
            out::print_note(&text::plain(&format!(
                "{}: line {line}: {reason}",
                file.name()
            )));
        }
        if let Some(rejects) = &mut self.rejects {
            writeln!(
                rejects,
                "{}",
                serde_json::json!({ "file": file.name(), "line": line, "reason": reason })
            )?;
        }
        Ok(())
    }

    pub(super) fn response(
        &mut self,
        file: &File,
        response: &PublishResponse,
        lines: &[u64],
    ) -> Result<(), Failure> {
        let rejected = self.rejected + response.rejected;
        for reason in &response.reasons {
            let named = reason
                .strip_prefix("event ")
                .and_then(|rest| rest.split_once(": "));
            match named.and_then(|(index, reason)| {
                Some((lines.get(index.parse::<usize>().ok()?)?, reason))
            }) {
                Some((line, reason)) => self.reject(file, *line, reason)?,
                None if !std::mem::replace(&mut self.has_warned, true) => out::print_note(reason),
                None => {}
            }
        }
        self.rejected = rejected;
        self.duplicates += response.duplicates;
        self.dropped += response.dropped;
        let added = response.accepted - response.duplicates - response.dropped;
        self.added += added;
        if added > 0 {
            self.imports.insert(file.import.clone());
        }
        self.show_progress();
        Ok(())
    }

    pub(super) fn preview(&mut self, batch: &Batch) -> Result<(), Failure> {
        let wanted = usize::try_from(PREVIEW_EVENTS.saturating_sub(self.added)).unwrap_or(0);
        for row in batch.events.rows().take(wanted) {
            let mut members = String::new();
            event_json::members(&row, &mut members).map_err(anyhow::Error::from)?;
            // People check times, and cannot read microseconds.
            let us = row
                .get(watershed_schema::Column::Timestamp)
                .ok()
                .flatten()
                .and_then(|time| time.as_int())
                .unwrap_or(0);
            let readable = format!(
                "\"timestamp\":\"{}\"",
                time::format_micros(us, SecondsFormat::AutoSi)
            );
            out::data(&format!(
                "{{{}}}\n",
                members.replacen(&format!("\"timestamp\":{us}"), &readable, 1)
            ))?;
        }
        let start = chrono::DateTime::from_timestamp_micros(batch.events.header().min_timestamp_us);
        self.months
            .extend(start.map(|start| start.format("%Y-%m").to_string()));
        self.added += batch.lines.len() as u64;
        Ok(())
    }

    pub(super) fn finish(
        mut self,
        files: &[File],
        is_preview: bool,
        removal: &dyn Fn(&str) -> String,
    ) -> Result<(), Failure> {
        self.rejects
            .as_mut()
            .map_or(Ok(()), |rejects| rejects.flush())?;
        let times = || {
            files
                .iter()
                .filter_map(|file| file.range_us)
                .flat_map(<[i64; 2]>::from)
        };
        let time = |us| time::format_micros(us, SecondsFormat::Secs);
        let range = times()
            .min()
            .zip(times().max())
            .map(|(first, last)| format!(", from {} to {}", time(first), time(last)));
        out::print_note(&format!(
            "read {} rows in {} file(s){}",
            self.rows,
            files.len(),
            range.unwrap_or_default()
        ));
        out::print_note(&match is_preview {
            true => format!(
                "{} events in {} month(s) would be imported; nothing was sent",
                self.added,
                self.months.len()
            ),
            false => format!("imported {} events", self.added),
        });
        for (count, what) in [
            (self.stored, "were imported before"),
            (
                self.dropped,
                "were dropped by a rule of the tenant's policy",
            ),
            (
                self.duplicates,
                "have the id of another event, and were not stored again",
            ),
        ] {
            if count > 0 {
                out::print_note(&format!("{count} rows {what}"));
            }
        }
        for import in &self.imports {
            out::print_note(&format!("to remove the import:  {}", removal(import)));
        }
        match (
            self.rejected,
            self.rejects.is_none() && self.rejected > REJECTS_SHOWN,
        ) {
            (0, _) => Ok(()),
            (count, true) => Err(Failure::refused(&format!(
                "{count} rows were rejected; --rejects FILE lists all of them"
            ))),
            (count, false) => Err(Failure::refused(&format!("{count} rows were rejected"))),
        }
    }
}
