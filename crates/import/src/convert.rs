//! The second reading of a file: its rows become batches of events.

use std::fmt::Write as _;

use watershed_schema::{Column, EventType, EventWriter};

use crate::batches::{Batch, Batches};
use crate::error::{Error, Reject};
use crate::event::{self, Event, Rest};
use crate::id_set::IdSet;
use crate::identity::Identity;
use crate::mapping::Mapped;
use crate::presets::Slot;
use crate::properties::Object;
use crate::record::Reading;
use crate::survey::{File, Import};
use crate::time::TimeFormat;
use crate::traits::Traits;

/// A result of reading a file.
#[derive(Debug)]
pub enum Output {
    /// Events to send.
    Batch(Box<Batch>),
    /// An invalid row: its line, and the reason.
    Reject(u64, String),
    /// A number of rows that are stored already.
    Stored(u64),
}

/// Takes the results of a file, and returns false to cancel.
pub type Sink<'s> = &'s mut dyn FnMut(Output) -> bool;

/// Stored rows are reported in steps of this many.
const STORED_STEP: u64 = 8_192;

struct Conversion<'c> {
    import: &'c Import,
    file: &'c File,
    stored: &'c IdSet,
    sink: Sink<'c>,
    batches: Batches,
    rest: Rest,
    /// The id of a row that has none: the digest of the file and the number of the row.
    id: String,
    rows: u64,
    unreported: u64,
}

impl Conversion<'_> {
    fn emit(&mut self, output: Output) -> Result<(), Error> {
        (self.sink)(output).then_some(()).ok_or(Error::Cancelled)
    }

    fn add(&mut self, line: u64, row: Result<&Mapped<'_, '_>, Reject>) -> Result<(), Error> {
        let (file, options) = (self.file, &self.import.options);
        self.rows += 1;
        let checked = row.and_then(|row| {
            let time = row
                .text(Slot::Time)
                .and_then(|text| options.time_format.read(text)[file.order as usize]);
            Ok((
                row,
                time,
                event::moment(row, time, options)?,
                Event::of(row, options, file.name())?,
            ))
        });
        let (row, time, time_us, event) = match checked {
            Ok(checked) => checked,
            Err(Reject(reason)) => return self.emit(Output::Reject(line, reason)),
        };
        self.id.clear();
        write!(self.id, "{}-{:09}", file.digest, self.rows).map_err(Error::damaged)?;
        // An id depends on the time as the vendor wrote it.
        let written = time.filter(|_| matches!(options.time_format, TimeFormat::Local));
        let own_id = event.id(written
            .and_then(|time| time.micros(None))
            .unwrap_or(time_us));
        let id = own_id.as_deref().unwrap_or(&self.id);
        // An earlier release may not have found the column of the id.
        let is_stored =
            self.stored.contains(id)? || (own_id.is_some() && self.stored.contains(&self.id)?);
        let added_id = file
            .added
            .contains(&self.rows)
            .then(|| format!("{id}:traits"));
        if is_stored && added_id.is_none() {
            return self.skip();
        }
        let identity = match event.ids.of_link(event.call, options.preset) {
            Some(identity) => identity,
            None => event.ids.of_event(&self.import.linked)?,
        };
        let merged = Traits::of(row, &event, options)
            .map(|traits| self.import.first_times.json(&traits, time_us));
        let traits = merged
            .as_ref()
            .map_or_else(|| row.object(Slot::Traits), Option::as_deref);
        if is_stored {
            self.skip()?;
        } else {
            let full = self.batches.add(line, time_us, |out| {
                out.str(Column::Id, id);
                out.int(Column::Timestamp, time_us);
                event.write(&identity, traits, &file.styles, &mut self.rest, out);
            })?;
            self.send(full)?;
        }
        let Some(id) = added_id else { return Ok(()) };
        if self.stored.contains(&id)? {
            return self.skip();
        }
        let full = self.batches.add(line, time_us, |out| {
            out.str(Column::Id, &id);
            out.int(Column::Timestamp, time_us);
            write_identify(&identity, traits, out);
        })?;
        self.send(full)
    }

    fn send(&mut self, batch: Option<Batch>) -> Result<(), Error> {
        batch.map_or(Ok(()), |batch| self.emit(Output::Batch(Box::new(batch))))
    }

    fn skip(&mut self) -> Result<(), Error> {
        self.unreported += 1;
        if self.unreported < STORED_STEP {
            Ok(())
        } else {
            self.report_stored()
        }
    }

    fn report_stored(&mut self) -> Result<(), Error> {
        let rows = std::mem::take(&mut self.unreported);
        self.emit(Output::Stored(rows))
    }

    fn run(&mut self) -> Result<(), Error> {
        let Import {
            options, mapping, ..
        } = self.import;
        let is_time = |name: &str| mapping.is_time(name);
        let mut reading = Reading::new(&is_time, options.encoding.as_deref());
        self.file
            .input
            .read(&mut reading, &mut |line, fields| match fields {
                Ok(fields) => mapping.events(fields, &mut |row| self.add(line, row)),
                Err(reject) => self.add(line, Err(reject)),
            })?;
        if self.rows + self.file.added.len() as u64 != self.file.rows {
            return Err(Error::damaged(
                "the file changed while it was read; remove the import and repeat it",
            ));
        }
        while let Some(batch) = self.batches.pop()? {
            self.emit(Output::Batch(Box::new(batch)))?;
        }
        self.report_stored()
    }
}

fn write_identify(identity: &Identity<'_>, traits: Option<&str>, out: &mut EventWriter<'_>) {
    for (column, value) in [
        (Column::EventType, Some(EventType::Track.as_str())),
        (Column::EventName, Some("identify")),
        (Column::ActorId, identity.actor.as_deref()),
        (Column::AnonymousId, identity.anonymous.as_deref()),
    ] {
        value.into_iter().for_each(|value| out.str(column, value));
    }
    traits
        .into_iter()
        .for_each(|json| out.json(Column::Traits, json));
}

impl Import {
    /// Turns the rows of a file into events, except those whose ids are in `stored`.
    ///
    /// # Errors
    /// [`Error`] when the file cannot be read any more, or the sink cancels.
    pub fn convert(&self, file: &File, stored: &IdSet, sink: Sink<'_>) -> Result<(), Error> {
        let mut labels = Object::default();
        labels.text("digest", &file.digest);
        labels.text("options", &self.options.summary);
        let labels = labels.finish().unwrap_or_default().to_owned();
        let mut conversion = Conversion {
            import: self,
            file,
            stored,
            sink,
            batches: Batches::new(format!("import:{}", file.import), labels),
            rest: Rest::default(),
            id: String::new(),
            rows: 0,
            unreported: 0,
        };
        conversion.run().map_err(|error| error.in_file(file.name()))
    }
}
