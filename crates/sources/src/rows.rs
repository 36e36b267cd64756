//! Turns the records of a JSON request into rows. Ids, times, system columns and rejects are
//! handled here for every source.

use std::net::IpAddr;

use serde_json::value::RawValue;
use watershed_schema::conventions::LEVELS;
use watershed_schema::limits::RECORD_BYTES_MAX;
use watershed_schema::{Column, EventType, EventWriter, GeneratedId, Kind, Shared};

use crate::batches::{Allowance, Batches};
use crate::ids::{RequestDigest, Times};
use crate::json::{self, Object, mismatch, searchable, with_member};
use crate::normalize::{self, UrlParts};
use crate::system::{EventTime, storable, write_shared};
use crate::visit::Visit;
use crate::{Context, Fault, InvalidRequest, Rejects, Transformed, Warning, Warnings, traceback};

/// A request of records that all become one type of event: an object, an array of objects, or one object a line.
///
/// # Errors
/// [`InvalidRequest`] when the request is not JSON, nested too deep, or holds more records than a batch may.
pub(crate) fn transform(
    source: &'static str,
    kind: EventType,
    request: &[u8],
    context: &Context,
    write: impl Fn(&Object<'_>, &mut Row<'_, '_>) -> Result<(), Fault>,
) -> Result<Transformed, InvalidRequest> {
    let mut rows = Rows::new(source, request, context);
    let text = json::decoded(request, &mut rows.warnings)?;
    for record in json::records(&text)? {
        rows.record(record, |record, rows| {
            rows.add(kind, |row| write(record, row))
        });
    }
    rows.finish()
}

/// The rows of one request.
pub(crate) struct Rows<'c> {
    context: &'c Context,
    source: &'static str,
    digest: RequestDigest,
    times: Times,
    batches: Batches,
    /// Set once the request exceeds a limit.
    refusal: Option<InvalidRequest>,
    pub(crate) warnings: Warnings,
    shared: Vec<(&'static str, EventType, Shared)>,
    rejects: Rejects,
    records: u64,
}

impl<'c> Rows<'c> {
    /// `source` goes to `event_source`.
    pub(crate) fn new(source: &'static str, request: &[u8], context: &'c Context) -> Self {
        Self {
            context,
            source,
            digest: RequestDigest::of(request, context),
            times: Times::default(),
            batches: Batches::new(context, Allowance::of(request.len()), request.len()),
            refusal: None,
            warnings: Warnings::default(),
            shared: Vec::new(),
            rejects: Rejects::default(),
            records: 0,
        }
    }

    /// Takes the next record of the request: `each` adds its rows; a fault makes it a reject.
    pub(crate) fn record<'a>(
        &mut self,
        raw: &'a RawValue,
        each: impl FnOnce(&Object<'a>, &mut Self) -> Result<(), Fault>,
    ) {
        if self.refusal.is_some() {
            return;
        }
        let object = match raw.get().len() {
            ..=RECORD_BYTES_MAX => {
                Object::of(raw).ok_or_else(|| ("record", mismatch("an object", raw.get())))
            }
            bytes => Err((
                "record",
                format!("has {bytes} bytes, limit {RECORD_BYTES_MAX}"),
            )),
        };
        match object.and_then(|object| each(&object, self)) {
            Ok(()) => self.skip(),
            Err(fault) => self.reject(fault),
        }
    }

    /// Rejects the next record.
    pub(crate) fn reject(&mut self, fault: Fault) {
        self.reject_part(fault);
        self.skip();
    }

    /// Rejects one of several events in the current record.
    pub(crate) fn reject_part(&mut self, fault: Fault) {
        self.rejects.add(self.records, fault);
    }

    pub(crate) fn is_refused(&self) -> bool {
        self.refusal.is_some()
    }

    pub(crate) fn warn(&mut self, kind: Warning) {
        self.warn_of(kind, self.records);
    }

    /// Warns of an earlier record.
    pub(crate) fn warn_of(&mut self, kind: Warning, record: u64) {
        self.warn_with(kind, || format!("record {record}"));
    }

    pub(crate) fn warn_with(&mut self, kind: Warning, example: impl FnOnce() -> String) {
        self.warnings.add(kind, 1, example);
    }

    /// The position of the current record.
    pub(crate) fn index(&self) -> u64 {
        self.records
    }

    /// Counts a record that is no event and no reject.
    pub(crate) fn skip(&mut self) {
        self.records += 1;
    }

    /// Writes one event. It must be given an id, a name and a time; after a fault there is nothing of it.
    pub(crate) fn add(
        &mut self,
        kind: EventType,
        write: impl FnOnce(&mut Row<'_, '_>) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        self.add_from(self.source, kind, write)
    }

    /// Writes one event of another source.
    pub(crate) fn add_from(
        &mut self,
        source: &'static str,
        kind: EventType,
        write: impl FnOnce(&mut Row<'_, '_>) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        match self.batches.advance() {
            Ok(true) => self.shared.clear(),
            Ok(false) => {}
            Err(refusal) => {
                self.refusal = Some(refusal);
                return Ok(());
            }
        }
        let shared = self.shared(source, kind);
        let (context, digest, ordinal) = (
            self.context,
            self.digest,
            self.batches.rows() as u64 + self.rejects.count,
        );
        self.batches.current.try_row(Some(shared), |out| {
            let mut row = Row {
                out,
                context,
                digest,
                times: &mut self.times,
                ordinal,
                time: EventTime::received(context),
                data: None,
                version_tag: None,
                has_stack: false,
                has_exception: false,
                logged: None,
                visit: is_of_visitor(source).then(Visit::default),
                // The URL of a timed request is that of the resource.
                page_column: match kind {
                    EventType::Snippet => Column::HttpReferrer,
                    _ => Column::HttpUrl,
                },
                named_address: None,
                is_from_app: false,
                placeholder: None,
            };
            write(&mut row)?;
            row.time
                .report(self.records, "milliseconds", &mut self.warnings);
            if let Some(id) = row.placeholder.take() {
                self.warnings.add(Warning::PlaceholderId, 1, || id);
            }
            row.close();
            Ok(())
        })
    }

    fn shared(&mut self, source: &'static str, kind: EventType) -> Shared {
        let known = self
            .shared
            .iter()
            .find(|known| (known.0, known.1) == (source, kind))
            .map(|known| known.2);
        known.unwrap_or_else(|| {
            let shared = self
                .batches
                .current
                .shared(|row| write_shared(row, self.context, kind, source));
            self.shared.push((source, kind, shared));
            shared
        })
    }

    pub(crate) fn finish(self) -> Result<Transformed, InvalidRequest> {
        match self.refusal {
            Some(refusal) => Err(refusal),
            None => Ok(Transformed {
                is_ambiguous: self.times.are_ambiguous(),
                ..self.batches.finish(self.rejects, self.warnings)?
            }),
        }
    }
}

/// Whether the events of a source get the columns of [`Visit`].
fn is_of_visitor(source: &str) -> bool {
    matches!(source, "segment" | "snippet" | "web_vitals")
}

/// One event under construction. Each column at most once.
pub(crate) struct Row<'w, 'b> {
    out: &'w mut EventWriter<'b>,
    context: &'w Context,
    digest: RequestDigest,
    times: &'w mut Times,
    ordinal: u64,
    time: EventTime,
    data: Option<String>,
    /// The JSON of another name of the release. Source maps need it, so it is stored with a stack trace.
    pub(crate) version_tag: Option<String>,
    has_stack: bool,
    has_exception: bool,
    /// The exception in its message.
    logged: Option<[String; 3]>,
    visit: Option<Visit>,
    /// The column that has the URL of the visitor's page.
    page_column: Column,
    named_address: Option<IpAddr>,
    is_from_app: bool,
    /// An id of the event that identifies no person.
    placeholder: Option<String>,
}

impl Row<'_, '_> {
    pub(crate) fn context(&self) -> &Context {
        self.context
    }

    /// A resource's id under its owner, `{ns}/…`.
    pub(crate) fn owned(&self, id: &str) -> String {
        [self.context.tenant.as_str(), "/", id].concat()
    }

    /// The same for an id that may already include its owner, and then stays as it is.
    pub(crate) fn qualified(&self, id: &str) -> String {
        let is_qualified = id
            .strip_prefix(self.context.tenant.as_str())
            .is_some_and(|rest| rest.starts_with('/'));
        if is_qualified {
            id.to_owned()
        } else {
            self.owned(id)
        }
    }

    /// The sender's own id. Ids come first: readers that want only the id stop there.
    pub(crate) fn id(&mut self, id: &str) {
        self.out.str(Column::Id, id);
    }

    /// An id from a natural key; `group` is what its neighbours share (a trace, a session).
    pub(crate) fn id_of(&mut self, group: &str, key: &[&str]) {
        let parts: Vec<_> = key.iter().map(|part| part.as_bytes()).collect();
        watershed_work::spend(group.len() + parts.iter().map(|part| part.len()).sum::<usize>());
        self.out.str(
            Column::Id,
            GeneratedId::of_key(group.as_bytes(), &parts).as_str(),
        );
    }

    /// An id for a record without a key, from the request and the record's position in it.
    pub(crate) fn id_of_position(&mut self, own_time: Option<i64>) {
        let id = self.position(own_time);
        self.id(id.as_str());
    }

    /// The id that [`Self::id_of_position`] writes.
    pub(crate) fn position(&mut self, own_time: Option<i64>) -> GeneratedId {
        self.times.are_relied_on |= own_time.is_some();
        self.digest.id(self.ordinal, own_time.is_some())
    }

    /// Writes the level of a log line and its number, if the name is that of one.
    pub(crate) fn level(&mut self, name: &str) {
        let level = normalize::log_level(0, name);
        let mut numbers = LEVELS.iter().zip((1..).step_by(4));
        self.text(Column::LogLevel, level);
        self.int(
            Column::LogLevelNum,
            numbers
                .find(|(names, _)| Some(names[0]) == level)
                .map(|(_, number)| number),
        );
    }

    pub(crate) fn name(&mut self, name: &str) {
        self.out.str(Column::EventName, name);
    }

    /// When it happened, microseconds; unknown is when it arrived. Too far ahead is replaced and kept in `data`.
    pub(crate) fn time(&mut self, us: Option<i64>) -> Result<(), Fault> {
        let us = us.map(|us| storable("timestamp", us)).transpose()?;
        let time = us.map_or(EventTime::received(self.context), |us| {
            self.times.note(us);
            EventTime::of_us(us, self.context)
        });
        time.write(self.out);
        self.time = time;
        Ok(())
    }

    pub(crate) fn text(&mut self, column: Column, value: Option<impl AsRef<str>>) {
        if let Some(value) = value {
            self.put_text(column, value.as_ref());
        }
    }

    /// Writes the message of a log line, and the exception in it unless the event gets another.
    pub(crate) fn log_message(&mut self, message: Option<impl AsRef<str>>) {
        self.logged = (message.as_ref()).and_then(|message| traceback::of(message.as_ref()));
        self.text(Column::LogMessage, message);
    }

    fn put_text(&mut self, column: Column, value: &str) {
        watershed_work::spend(value.len());
        self.has_stack |= column == Column::ErrorStack;
        self.has_exception |= traceback::COLUMNS.contains(&column);
        if !normalize::is_identifier(column) {
            self.out.str(column, value);
        } else if let Some(id) = normalize::identifier(column, value) {
            self.out.str(column, &id);
            if matches!(column, Column::ActorId | Column::AnonymousId)
                && self.context.placeholders.contains(&id)
            {
                self.placeholder = Some(format!("`{}`", crate::excerpt(&id)));
            }
        }
        if let Some(visit) = &mut self.visit {
            visit.note(column, value);
            let is_query = column == Column::HttpQuery && self.page_column == Column::HttpUrl;
            if column == self.page_column || is_query {
                visit.note_page(value);
            }
        }
    }

    /// Sets the address that the event names, and whether an app on the visitor's device sent it.
    pub(crate) fn sender(&mut self, named_address: Option<IpAddr>, is_from_app: bool) {
        (self.named_address, self.is_from_app) = (named_address, is_from_app);
    }

    /// Writes `http_url` and its parts.
    pub(crate) fn url(&mut self, url: Option<&str>) {
        self.text(Column::HttpUrl, url);
        self.url_parts(
            &url.filter(|url| !url.is_empty())
                .map(UrlParts::of)
                .unwrap_or_default(),
        );
    }

    pub(crate) fn url_parts(&mut self, parts: &UrlParts<'_>) {
        self.text(Column::HttpHost, parts.authority.map(normalize::host));
        self.text(Column::HttpPath, parts.path);
        self.text(Column::HttpQuery, parts.query.and_then(normalize::query));
    }

    /// Writes `http_url` and the parts that a URL parser found in it.
    pub(crate) fn parsed_url(&mut self, url: &str, parsed: Option<&url::Url>) {
        self.text(Column::HttpUrl, Some(url));
        if let Some(parsed) = parsed {
            self.url_parts(&UrlParts {
                authority: parsed.host_str(),
                path: Some(parsed.path()),
                query: parsed.query(),
            });
        }
    }

    pub(crate) fn int(&mut self, column: Column, value: Option<i64>) {
        value
            .into_iter()
            .for_each(|value| self.out.int(column, value));
    }

    pub(crate) fn float(&mut self, column: Column, value: Option<f64>) {
        value
            .into_iter()
            .for_each(|value| self.out.float(column, value));
    }

    pub(crate) fn bool(&mut self, column: Column, value: Option<bool>) {
        value
            .into_iter()
            .for_each(|value| self.out.bool(column, value));
    }

    pub(crate) fn bytes(&mut self, column: Column, value: &[u8]) {
        self.out.bytes(column, value);
    }

    /// JSON text, as it was sent. `data` has a method of its own.
    pub(crate) fn json(&mut self, column: Column, value: Option<&RawValue>) {
        assert!(
            column != Column::Data,
            "invariant: data goes through Row::data"
        );
        value
            .into_iter()
            .for_each(|value| self.json_text(column, value.get()));
    }

    fn json_text(&mut self, column: Column, text: &str) {
        match column.kind() {
            Kind::Payload => self.out.json(column, &searchable(text)),
            _ => self.out.str(column, &searchable(text)),
        }
    }

    /// JSON text that was put together. `data` has a method of its own.
    pub(crate) fn composed(&mut self, column: Column, json: Option<impl AsRef<str>>) {
        json.into_iter()
            .for_each(|json| self.json_text(column, json.as_ref()));
    }

    /// The `data` column as JSON text.
    pub(crate) fn data(&mut self, json: Option<String>) {
        self.data = json;
    }

    fn close(mut self) {
        let logged = self.logged.take().filter(|_| !self.has_exception);
        traceback::columns(logged.as_ref()).for_each(|(column, text)| self.put_text(column, text));
        if let Some(mut visit) = self.visit {
            let origin = &self.context.origin;
            let country = origin.country(self.named_address, self.is_from_app);
            visit.write(self.out, Column::GeoCountry, &country.unwrap_or_default());
            visit.write(
                self.out,
                Column::HttpUserAgent,
                origin.browser().unwrap_or_default(),
            );
            visit.finish(self.out);
        }
        if let Some(tag) = self.version_tag.filter(|_| self.has_stack) {
            self.data = Some(with_member(self.data.as_deref(), "version_tag", &tag));
        }
        let original = self
            .time
            .original_ns
            .map(|ns| with_member(self.data.as_deref(), "original_timestamp", &ns.to_string()));
        original
            .or(self.data)
            .into_iter()
            .for_each(|data| self.out.json(Column::Data, &searchable(&data)));
    }
}
