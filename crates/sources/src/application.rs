//! The application that an event belongs to: `{"service":{"name":…,"version":…,"environment":…},"pageRoute":…}`.
//!
//! Both members also stay in the JSON that they came in, and a value of another type stays only there.

use std::borrow::Cow;

use watershed_schema::Column;

use crate::json::{Loose as _, Object, quoted};
use crate::rows::Row;

const ROUTE: &str = "pageRoute";
const COLUMNS: [Column; 3] = [
    Column::ServiceName,
    Column::ServiceVersion,
    Column::ResourceNs,
];

/// The values of [`COLUMNS`].
type Service<'a> = [Option<Cow<'a, str>>; 3];

fn service<'a>(object: &Object<'a>) -> Option<Service<'a>> {
    let service = object.object("service").or_absent()?;
    Some(["name", "version", "environment"].map(|name| service.id(name).or_absent()))
}

/// The application of an envelope, read once for all of its records. Their own members win.
#[derive(Default)]
pub(crate) struct Application<'a> {
    service: Service<'a>,
    route: Option<Cow<'a, str>>,
}

impl<'a> Application<'a> {
    pub(crate) fn of(envelope: &Object<'a>) -> Self {
        Self {
            service: service(envelope).unwrap_or_default(),
            route: envelope.id(ROUTE).or_absent(),
        }
    }

    /// Writes the columns that OTLP's `service.name`, `service.version` and `deployment.environment.name` have.
    pub(crate) fn write_service(&self, record: &Object<'_>, row: &mut Row<'_, '_>) {
        let own = service(record);
        for (column, value) in COLUMNS
            .into_iter()
            .zip(own.as_ref().unwrap_or(&self.service))
        {
            row.text(column, value.as_deref());
        }
    }

    /// Writes the attribute `http.route`, as a span has it, for a row whose `http_url` is that of the page.
    pub(crate) fn write_route(&self, record: &Object<'_>, row: &mut Row<'_, '_>) {
        let own = record.id(ROUTE).or_absent();
        let route = own.as_deref().or(self.route.as_deref());
        let attributes = route.map(|route| format!(r#"{{"http.route":{}}}"#, quoted(route)));
        row.composed(Column::Attributes, attributes);
    }
}
