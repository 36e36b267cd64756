//! The Worker, and the Durable Object, in which an invocation ran.

use std::borrow::Cow;

use watershed_schema::Column;

use super::notes::{Notes, USER};
use crate::Fault;
use crate::json::{Loose as _, Object, quoted};
use crate::rows::Row;

/// OpenTelemetry's name of a service without one. A local runtime does not name its scripts.
const UNNAMED: &str = "unknown_service";
/// No source map has a longer release.
const TAG_BYTES_MAX: usize = 512;

#[derive(Default)]
pub(super) struct Script<'a> {
    name: Option<Cow<'a, str>>,
    version: Option<Cow<'a, str>>,
    /// The name that a deployment has given to the version.
    tag: Option<Cow<'a, str>>,
    /// The class, unless it is the default export.
    pub(super) entrypoint: Option<Cow<'a, str>>,
    object: Option<Cow<'a, str>>,
    is_object: bool,
    pub(super) notes: Notes,
}

impl<'a> Script<'a> {
    /// From an item or an onset.
    pub(super) fn of(record: &Object<'a>) -> Result<Self, Fault> {
        let version = record
            .object("scriptVersion")
            .or_absent()
            .unwrap_or_default();
        let object = record.id("durableObjectId").or_absent();
        let model = record.text("executionModel").or_absent();
        Ok(Self {
            name: record
                .text("scriptName")?
                .filter(|name| !crate::normalize::is_blank(name)),
            version: record
                .text("scriptVersion")
                .or_absent()
                .or_else(|| version.text("id").or_absent()),
            tag: version
                .text("tag")
                .or_absent()
                .filter(|tag| (1..=TAG_BYTES_MAX).contains(&tag.len())),
            entrypoint: record
                .id("entrypoint")
                .or_absent()
                .filter(|name| name != "default"),
            is_object: object.is_some() || model.is_some_and(|model| model == "durableObject"),
            object,
            notes: Notes::default(),
        })
    }

    /// The same for a call with these notes. The service that the application names wins.
    pub(super) fn with<'s>(&'s self, notes: &'s Notes) -> Script<'s> {
        let [name, version, _] = notes.service.each_ref().map(Option::as_deref);
        Script {
            name: name.or(self.name.as_deref()).map(Cow::Borrowed),
            version: version.or(self.version.as_deref()).map(Cow::Borrowed),
            tag: self.tag.as_deref().map(Cow::Borrowed),
            entrypoint: self.entrypoint.as_deref().map(Cow::Borrowed),
            object: self.object.as_deref().map(Cow::Borrowed),
            is_object: self.is_object,
            notes: notes.clone(),
        }
    }

    /// The CPU time and the wall time. A local runtime has no versions, and reports zeros for no times.
    pub(super) fn times_ms(&self, end: &Object<'_>) -> Result<[Option<f64>; 2], Fault> {
        let times = [end.float("cpuTime")?, end.float("wallTime")?];
        let are_unknown = self.version.is_none() && times == [Some(0.0); 2];
        Ok(if are_unknown { [None; 2] } else { times })
    }

    pub(super) fn is_named(&self) -> bool {
        self.name.is_some()
    }

    /// Whether requests reach it only through another Worker, whose headers they may repeat.
    pub(super) fn is_inner(&self) -> bool {
        self.is_object || self.entrypoint.is_some()
    }

    pub(super) fn write(&self, row: &mut Row<'_, '_>) {
        row.text(Column::ServiceName, self.name.as_deref());
        row.text(Column::ServiceVersion, self.version.as_deref());
        row.version_tag = self.tag.as_deref().map(quoted);
        row.text(Column::CloudProvider, Some("cloudflare"));
        row.text(
            Column::DoClass,
            self.entrypoint.as_deref().filter(|_| self.is_object),
        );
        row.text(Column::DoId, self.object.as_deref());
        row.text(Column::ResourceNs, self.notes.service[2].as_deref());
        for (column, id) in USER.into_iter().zip(&self.notes.user) {
            row.text(column, id.as_deref());
        }
    }

    /// The same for a span or a log row, which the views list only with a service.
    pub(super) fn write_service(&self, row: &mut Row<'_, '_>) {
        self.write(row);
        row.text(Column::ServiceName, (!self.is_named()).then_some(UNNAMED));
    }

    /// Whether [`Self::write`] fills this column of the user.
    pub(super) fn has_user(&self, column: Column) -> bool {
        (USER.into_iter().zip(&self.notes.user)).any(|(own, id)| own == column && id.is_some())
    }

    pub(super) fn write_method(&self, method: &str, row: &mut Row<'_, '_>) {
        row.text(Column::DoMethod, self.is_object.then_some(method));
    }
}
