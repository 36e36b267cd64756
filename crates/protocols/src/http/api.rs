//! JSON endpoints for traces, sessions, fields, facets, stored objects and the state of the cluster.

mod alerts;
mod changes;
mod events;
mod fields;
mod groups;
mod keys;
mod objects;
mod policies;
mod reports;
mod search;
mod sign_in;
mod status;
mod traces;

use super::openapi::Route;
pub(super) use fields::FieldType;

pub(super) fn routes() -> impl Iterator<Item = Route> {
    let routes = [
        search::routes(),
        events::routes(),
        fields::routes(),
        traces::routes(),
        groups::routes(),
        reports::routes(),
        objects::routes(),
        alerts::routes(),
        changes::routes(),
        policies::routes(),
        keys::routes(),
        sign_in::routes(),
        status::routes(),
    ];
    routes.into_iter().flatten()
}
