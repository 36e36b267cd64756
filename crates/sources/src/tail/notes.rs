//! The facts that only the application knows of an invocation: its user, service, route and end.

use std::rc::Rc;

use watershed_grouping::FINGERPRINT_ATTRIBUTE;
use watershed_schema::Column;

use crate::attributes::Attributes;
use crate::json::{Loose as _, Object};

/// The columns of [`Notes::user`].
pub(super) const USER: [Column; 3] = [Column::ActorId, Column::AnonymousId, Column::SessionId];

type Text = Option<Rc<str>>;

/// Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct Notes {
    pub(super) user: [Text; 3],
    /// Its name, version and environment.
    pub(super) service: [Text; 3],
    pub(super) route: Text,
    /// The name of a call whose trigger the runtime does not report.
    pub(super) name: Text,
    pub(super) duration_ms: Option<f64>,
    /// The JSON of the exception that ended it.
    error: Text,
}

impl Notes {
    /// Takes in the members that `notes` has.
    pub(super) fn update(&mut self, notes: &Object<'_>) {
        let text = |of: &Object<'_>, name| of.id(name).or_absent().map(Rc::from);
        if let Some(user) = notes.object("user").or_absent() {
            self.user = ["userId", "anonymousId", "sessionId"].map(|name| text(&user, name));
        }
        if let Some(service) = notes.object("service").or_absent() {
            self.service = ["name", "version", "environment"].map(|name| text(&service, name));
        }
        self.route = text(notes, "route").or(self.route.take());
        self.name = text(notes, "name").or(self.name.take());
        self.duration_ms = notes.float("durationMs").or_absent().or(self.duration_ms);
        let error = notes.raw("error").map(|json| json.get().into());
        self.error = error.or(self.error.take());
    }

    /// Adds those of the call's span.
    pub(super) fn add_attributes(&self, to: &mut Attributes<'_>) {
        to.put_text("http.route", self.route.as_deref().map(Into::into));
        let error = self.error().unwrap_or_default();
        to.put_text(FINGERPRINT_ATTRIBUTE, error.text("fingerprint").or_absent());
    }

    pub(super) fn error(&self) -> Option<Object<'_>> {
        let json = self.error.as_deref()?;
        watershed_work::spend(json.len());
        Object::parse(json)
    }
}
