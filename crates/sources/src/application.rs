//! The application that a page belongs to: `{"service":{"name":…,"version":…,"environment":…},"pageRoute":…}`.
//!
//! Both members also stay in the JSON that they came in, and a value of another type stays only there.

use watershed_schema::Column;

use crate::json::{Loose as _, Object, quoted};
use crate::rows::Row;

/// The members that this module reads.
pub(crate) const MEMBERS: [&str; 2] = [SERVICE, ROUTE];
const SERVICE: &str = "service";
const ROUTE: &str = "pageRoute";

/// Writes the columns that OTLP's `service.name`, `service.version` and `deployment.environment.name` have.
pub(crate) fn write_service(own: &Object<'_>, envelope: &Object<'_>, row: &mut Row<'_, '_>) {
    let service = [own, envelope]
        .into_iter()
        .find_map(|object| object.object(SERVICE).or_absent())
        .unwrap_or_default();
    for (column, name) in [
        (Column::ServiceName, "name"),
        (Column::ServiceVersion, "version"),
        (Column::ResourceNs, "environment"),
    ] {
        row.text(column, service.id(name).or_absent());
    }
}

/// Writes the attribute `http.route`, as a span has it, for a row whose `http_url` is that of the page.
pub(crate) fn write_route(own: &Object<'_>, envelope: &Object<'_>, row: &mut Row<'_, '_>) {
    let route = [own, envelope]
        .into_iter()
        .find_map(|object| object.id(ROUTE).or_absent());
    let attributes = route.map(|route| format!(r#"{{"http.route":{}}}"#, quoted(&route)));
    row.composed(Column::Attributes, attributes);
}
