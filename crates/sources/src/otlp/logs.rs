//! Log records.

use std::borrow::Cow;

use watershed_schema::wire::{Fields, Raw};
use watershed_schema::{Column, EventWriter, access_log, payload};

use super::attributes::{Attributes, count};
use super::columns::{Columns, Owner};
use super::known::Known;
use super::resource::Scope;
use super::traces::{id_bytes, write_id};
use super::walk::{self, AnyValue};
use super::work::Work;
use super::{descriptor, log_ids, truncate};
use crate::access_log::Request;
use crate::system::EventTime;
use crate::{Fault, InvalidRequest, json, level, normalize, time_unit, traceback};

#[derive(Default)]
struct Record<'a> {
    time_ns: u64,
    observed_ns: u64,
    severity: u64,
    severity_text: &'a str,
    body: Option<(&'a [u8], AnyValue<'a>)>,
    attributes: Attributes<'a>,
    dropped: u64,
    flags: u32,
    trace_id: &'a [u8],
    span_id: &'a [u8],
    event_name: &'a str,
    unknown: Option<u32>,
}

/// Stores or rejects one record.
pub(super) fn record(
    message: &[u8],
    scope: &mut Scope<'_>,
    work: &mut Work<'_>,
) -> Result<(), InvalidRequest> {
    let Some(index) = work.next_record() else {
        return Ok(());
    };
    let message = match truncate::record(message, &descriptor::LOG_RECORD, work) {
        Ok(message) => message,
        Err(fault) => {
            work.rejects.add(index, fault);
            return Ok(());
        }
    };
    let mut record = Record::default();
    let mut fields = Fields::new(&message);
    while let Some((field, raw)) = fields.next_field()? {
        if let Err(fault) = record.take(field, raw, work.context.limits.attributes_max) {
            work.rejects.add(index, fault);
            return Ok(());
        }
    }
    work.dropped_attributes(record.attributes.dropped);
    work.unknown_field("LogRecord", record.unknown);
    let id = work.digest.id(index, record.moment_ns() != 0);
    work.times.note_line(record.moment_ns(), record.observed_ns);
    let text = record.message();
    let known = Known::of(
        record.body.map(|(_, value)| value),
        text.as_deref(),
        work.has_lines,
    );
    let (time, columns) = (
        work.time(index, record.moment_ns()),
        record.columns(scope, &known),
    );
    let request = (work.context.reads_access_logs).then(|| record.request(scope, &columns));
    let is_sent = |column| columns.has(column) || scope.fills(column);
    let exception = (known.message.or(text.as_deref()).and_then(traceback::of))
        .filter(|_| !traceback::COLUMNS.into_iter().any(is_sent));
    scope.row(work, |row| {
        row.str(Column::Id, id.as_str());
        columns.write(row);
        traceback::columns(exception.as_ref()).for_each(|(column, text)| row.str(column, text));
        if let Some(Some(request)) = &request {
            request.write(row);
        }
        record.write(time, known.message.or(text.as_deref()), known.level, row);
    })
}

impl<'a> Record<'a> {
    fn take(&mut self, field: u32, raw: Raw<'a>, attributes_max: usize) -> Result<(), Fault> {
        match (field, raw) {
            (1, Raw::Fixed64(ns)) => self.time_ns = time_unit::nanos("time_unix_nano", ns)?,
            (2, Raw::Varint(number)) => self.severity = number,
            (3, Raw::Bytes(bytes)) => self.severity_text = walk::text("severity_text", bytes)?,
            (5, Raw::Bytes(bytes)) => self.body = Some((bytes, walk::any_value(bytes, 1)?)),
            (6, Raw::Bytes(bytes)) => self.attributes.add(bytes, attributes_max)?,
            (7, Raw::Varint(number)) => self.dropped = number,
            (8, Raw::Fixed32(number)) => self.flags = number,
            (9, Raw::Bytes(bytes)) => self.trace_id = id_bytes("trace_id", bytes, 16)?,
            (10, Raw::Bytes(bytes)) => self.span_id = id_bytes("span_id", bytes, 8)?,
            (11, Raw::Fixed64(ns)) => {
                self.observed_ns = time_unit::nanos("observed_time_unix_nano", ns).unwrap_or(ns);
            }
            (12, Raw::Bytes(bytes)) => self.event_name = walk::text("event_name", bytes)?,
            (1, _) => return Err(walk::wrong_signal("LogRecord", field)),
            _ => self.unknown = Some(field),
        }
        Ok(())
    }

    fn moment_ns(&self) -> u64 {
        if self.time_ns == 0 {
            self.observed_ns
        } else {
            self.time_ns
        }
    }

    fn columns<'k>(&'k self, scope: &Scope<'_>, known: &'k Known<'_>) -> Columns<'k> {
        let mut columns = scope.columns(&self.attributes, Owner::Log);
        let name = Some(self.event_name).filter(|name| !name.is_empty());
        if let Some(name) = name.or(known.name) {
            columns.offer(Column::EventName, 0, AnyValue::Text(name));
        }
        columns.or(Column::EventName, Some("otel.log"));
        columns.or(Column::ServiceName, scope.workload(&self.attributes));
        for (column, text) in &known.columns {
            columns.or(*column, (!scope.fills(*column)).then_some(&**text));
        }
        columns
    }

    /// The request in a line of an access log, unless the sender describes it in attributes.
    fn request(&self, scope: &Scope<'_>, columns: &Columns<'_>) -> Option<Request<'a>> {
        let request = Request::of(self.body?.1.text()?)?;
        let mut own = access_log::COLUMNS.into_iter().chain([Column::HttpUrl]);
        let is_described = own.any(|column| columns.has(column) || scope.fills(column))
            || self.attributes.text("http.route").is_some();
        (!is_described).then_some(request)
    }

    fn write(
        &self,
        time: EventTime,
        message: Option<&str>,
        level: Option<&'static str>,
        row: &mut EventWriter<'_>,
    ) {
        write_id(row, Column::TraceId, self.trace_id);
        write_id(row, Column::SpanId, self.span_id);
        let texts = self
            .attributes
            .iter()
            .filter_map(|attribute| Some((attribute.key, attribute.value.text()?)));
        let has_ids = self
            .trace_id
            .iter()
            .chain(self.span_id)
            .any(|byte| *byte != 0)
            || log_ids::write(texts, row);
        time.write(row);
        if self.moment_ns() != 0 {
            row.int(
                Column::TimestampNs,
                i64::try_from(self.moment_ns()).unwrap_or(i64::MAX),
            );
        }
        self.attributes.write_payload(Column::Attributes, row);
        self.write_level(message.unwrap_or_default(), level, row);
        if let Some(message) = message {
            row.str(Column::LogMessage, message);
            if !has_ids {
                log_ids::write_from_message(message, row);
            }
        }
        self.write_data(time, row);
    }

    fn write_level(&self, message: &str, known: Option<&'static str>, row: &mut EventWriter<'_>) {
        if self.severity != 0 {
            row.int(Column::LogLevelNum, self.severity.cast_signed());
        }
        let own = normalize::log_level(self.severity.cast_signed(), self.severity_text);
        let own = own.or_else(|| self.level_of_attributes()).or(known);
        if let Some(level) = own.or_else(|| level::of_line(message)) {
            row.str(Column::LogLevel, level);
        }
    }

    fn level_of_attributes(&self) -> Option<&'static str> {
        let fields = self.attributes.iter().map(|one| (one.key, &one.value));
        level::of_fields(fields, |value| {
            let number = match *value {
                AnyValue::Text(name) => return Some(level::Value::Name(name)),
                AnyValue::Int(number) => number,
                AnyValue::Double(number) => json::exact_integer(number)?,
                _ => return None,
            };
            // The level of a named event is as likely that of a game or a battery.
            let is_of_logger = number % 10 == 0 && self.event_name.is_empty();
            is_of_logger.then_some(level::Value::Number(number))
        })
    }

    /// Text as it is, any other body as its JSON text.
    fn message(&self) -> Option<Cow<'a, str>> {
        match self.body {
            Some((_, AnyValue::Text(text))) => Some(text.into()),
            None | Some((_, AnyValue::Empty)) => None,
            Some((raw, _)) => {
                let mut json = String::new();
                payload::any_value_to_json(raw, &mut json)
                    .expect("invariant: the body was checked when it was parsed");
                Some(json.into())
            }
        }
    }

    fn write_data(&self, time: EventTime, row: &mut EventWriter<'_>) {
        row.otlp(Column::Data, |list| {
            if let Some((raw, value)) = self.body
                && !matches!(value, AnyValue::Text(_))
            {
                list.any("body", raw);
            }
            if !self.severity_text.is_empty() {
                list.str("severity_text", self.severity_text);
            }
            if !self.event_name.is_empty() {
                list.str("event_name", self.event_name);
            }
            count(list, "time_unix_nano", self.time_ns);
            count(list, "observed_time_unix_nano", self.observed_ns);
            count(list, "flags", self.flags.into());
            let dropped = self.dropped.saturating_add(self.attributes.dropped);
            count(list, "dropped_attributes_count", dropped);
            time.write_original(list);
        });
    }
}
