//! Checks a mapped row, and writes it as an event.

use std::borrow::Cow;

use watershed_schema::limits::{FUTURE_MICROS_MAX, TIME_MICROS_MIN};
use watershed_schema::{Column, EventType, EventWriter, GeneratedId};
use watershed_sources::Visit;

use crate::error::Reject;
use crate::identity::{self, Call, Identity, Ids};
use crate::mapping::Mapped;
use crate::names;
use crate::options::{Options, Preset};
use crate::presets::Slot;
use crate::properties::{Object, Styles};
use crate::record::{self, Field};
use crate::time::Time;

/// The moment of a row whose time was read as `time`, in microseconds since 1970.
pub(crate) fn moment(
    row: &Mapped<'_, '_>,
    time: Option<Time>,
    options: &Options,
) -> Result<i64, Reject> {
    let found = row
        .get(Slot::Time)
        .ok_or_else(|| Reject("the row has no time".to_owned()))?;
    let reject = |reason| Reject::of_value(&found.field.name, &found.text, reason);
    let time = time.ok_or_else(|| reject("is not a time in a known form; see --time-format"))?;
    match time.micros(options.zone.as_ref()) {
        None => Err(reject("does not exist in the zone of --timezone")),
        Some(..TIME_MICROS_MIN) => Err(reject("is before the year 1")),
        Some(us) if us > options.now_us + FUTURE_MICROS_MAX => {
            Err(reject("is more than 24 h in the future"))
        }
        Some(us) => Ok(us),
    }
}

/// The fields of a row that have no column.
#[derive(Default)]
pub(crate) struct Rest {
    properties: Object,
    data: Object,
}

/// A valid row.
pub(crate) struct Event<'r, 'a> {
    row: &'r Mapped<'r, 'a>,
    options: &'r Options,
    pub(crate) call: Call,
    pub(crate) ids: Ids<'r>,
    name: Cow<'r, str>,
    own_id: Option<&'r str>,
    session: Option<Cow<'r, str>>,
    group: Option<&'r str>,
}

impl<'r, 'a> Event<'r, 'a> {
    pub(crate) fn of(
        row: &'r Mapped<'r, 'a>,
        options: &'r Options,
        file: &str,
    ) -> Result<Self, Reject> {
        let call = Call::of(row, options, file);
        let view = |plain: &'static str| match row.text(Slot::Category) {
            Some(category) => format!("{category}.{plain}").into(),
            None => Cow::Borrowed(plain),
        };
        let name = match call {
            Call::Track => {
                let name = row.name(options);
                name.ok_or_else(|| Reject("the row has no event name".to_owned()))?
                    .into()
            }
            Call::Page => view("page_view"),
            Call::Screen => view("screen_view"),
            Call::Identify => "identify".into(),
            Call::Alias => "alias".into(),
            Call::Group => "group".into(),
        };
        let ids = Ids::of(row)?;
        // Amplitude's mark of an event outside any session.
        let session = identity::id(row, Slot::Session)?.filter(|id| *id != "-1");
        // These vendors name a session by its start, which two devices can share.
        let is_time = matches!(options.preset, Some(Preset::Amplitude | Preset::Ga4))
            && options.session.is_none();
        let session = session.map(|session| match ids.device().filter(|_| is_time) {
            Some(device) => format!("{device}:{session}").into(),
            None => session.into(),
        });
        Ok(Self {
            row,
            options,
            call,
            name,
            ids,
            own_id: identity::id(row, Slot::Id)?,
            session,
            group: identity::id(row, Slot::Group)?.filter(|_| call == Call::Group),
        })
    }

    pub(crate) fn has_own_id(&self) -> bool {
        self.own_id.is_some()
    }

    /// The id that the file gives the event.
    pub(crate) fn id(&self, time_us: i64) -> Option<Cow<'r, str>> {
        let own = self.own_id?;
        Some(if self.options.id.is_some() {
            // An order and its refund may have the same number.
            format!("{}:{own}", self.name).into()
        } else if self.options.preset == Some(Preset::Mixpanel) {
            // Mixpanel's id is unique only together with the name, the user and the time.
            let user = self.row.text(Slot::Distinct).unwrap_or_default();
            let parts = [
                self.name.as_bytes(),
                user.as_bytes(),
                &time_us.div_euclid(1_000_000).to_le_bytes(),
            ];
            GeneratedId::of_key(own.as_bytes(), &parts)
                .as_str()
                .to_owned()
                .into()
        } else {
            own.into()
        })
    }

    /// Whether a field at the top of the row is stored in a column only.
    pub(crate) fn has_column(&self, place: usize) -> bool {
        self.row.found.iter().any(|found| {
            found.place == Some(place)
                && match found.slot {
                    Slot::Time | Slot::Actor | Slot::Anonymous | Slot::Session | Slot::Distinct => {
                        true
                    }
                    Slot::Name => {
                        self.options.event.is_none() || self.options.event_column.is_some()
                    }
                    Slot::Id => {
                        self.options.id.is_none() && self.options.preset != Some(Preset::Mixpanel)
                    }
                    Slot::Call => Call::of_message(self.row).is_some(),
                    Slot::Linked => self.call == Call::Alias,
                    // Operations such as `$add` do not become traits.
                    Slot::Profile => {
                        self.call != Call::Group
                            && found.field.members().is_some_and(|all| {
                                self.options.preset != Some(Preset::Amplitude)
                                    || !all.iter().any(|field| field.name.starts_with('$'))
                            })
                    }
                    Slot::Traits | Slot::Context | Slot::Properties => {
                        found.field.members().is_some()
                    }
                    _ => false,
                }
        })
    }

    /// Segment's own fields go to `data`, as they do at its endpoints.
    fn is_data(&self, field: &Field<'_>) -> bool {
        const OF_TABLES: [&str; 6] = [
            "received_at",
            "sent_at",
            "original_timestamp",
            "uuid_ts",
            "loaded_at",
            "event",
        ];
        self.options.preset == Some(Preset::Segment)
            && (Call::of_message(self.row).is_some()
                || field
                    .name
                    .get(..8)
                    .is_some_and(|start| start.eq_ignore_ascii_case("context_"))
                || OF_TABLES
                    .iter()
                    .any(|name| name.eq_ignore_ascii_case(&field.name)))
    }

    /// An event has one group, so of several types the first in the alphabet counts.
    fn group_context(&self) -> Option<String> {
        let groups = self.row.get(Slot::Groups)?.field.members()?;
        let mut group = groups
            .into_iter()
            .filter(|group| group.text().is_some())
            .min_by(|a, b| a.name.cmp(&b.name))?;
        if let Some(items) = record::items(&group.raw) {
            group.raw = items.first()?.get().to_owned().into();
        }
        Some(serde_json::json!({ "groupId": group.text()? }).to_string())
    }

    fn write_rest(
        &self,
        identity: &Identity<'_>,
        traits: Option<&str>,
        styles: &Styles,
        rest: &mut Rest,
        out: &mut EventWriter<'_>,
    ) {
        let Rest { properties, data } = rest;
        properties.clear();
        data.clear();
        let nested = self
            .row
            .get(Slot::Properties)
            .and_then(|found| found.field.members())
            .unwrap_or_default();
        nested
            .iter()
            .for_each(|field| properties.field(field, styles));
        for (place, field) in self.row.fields.iter().enumerate() {
            if field.raw.is_empty() || field.name == "writeKey" || self.has_column(place) {
                continue;
            }
            let is_taken = nested.iter().any(|other| other.name == field.name);
            let object = if is_taken || self.is_data(field) {
                &mut *data
            } else {
                &mut *properties
            };
            object.field(field, styles);
        }
        if let Some(previous) = &identity.previous {
            data.text("previousId", previous);
        }
        let (group, properties) = (self.group_context(), properties.finish());
        // In a table, the other columns of an identify or group call are its traits.
        let is_table = self
            .options
            .preset
            .is_none_or(|preset| preset == Preset::Segment)
            && Call::of_message(self.row).is_none();
        let are_traits =
            is_table && traits.is_none() && matches!(self.call, Call::Identify | Call::Group);
        for (column, json) in [
            (
                if are_traits {
                    Column::Traits
                } else {
                    Column::Properties
                },
                properties,
            ),
            (Column::Traits, traits),
            (
                Column::Context,
                self.row.object(Slot::Context).or(group.as_deref()),
            ),
            (Column::Data, data.finish()),
        ] {
            json.into_iter().for_each(|json| out.json(column, json));
        }
    }

    /// Writes all columns but the id and the time.
    pub(crate) fn write(
        &self,
        identity: &Identity<'_>,
        traits: Option<&str>,
        styles: &Styles,
        rest: &mut Rest,
        out: &mut EventWriter<'_>,
    ) {
        let is_view = matches!(self.call, Call::Page | Call::Screen);
        out.str(
            Column::EventType,
            if is_view {
                EventType::Page
            } else {
                EventType::Track
            }
            .as_str(),
        );
        out.str(Column::EventName, &self.name);
        for (column, value) in [
            (Column::ActorId, identity.actor.as_deref()),
            (Column::AnonymousId, identity.anonymous.as_deref()),
            (Column::SessionId, self.session.as_deref()),
            (Column::ResourceType, self.group.map(|_| "group")),
            (Column::ResourceId, self.group),
        ] {
            value.into_iter().for_each(|value| out.str(column, value));
        }
        let (row, mut visit) = (self.row, Visit::default());
        for found in &row.found {
            match found.slot {
                Slot::Text(column @ Column::DeviceType) => {
                    visit.write(out, column, &found.text.to_lowercase());
                }
                // The mark of PostHog and Mixpanel for a visit without a referrer.
                Slot::Text(_) if found.text == "$direct" => {}
                // That of GA4 for an unknown value.
                Slot::Text(_) if found.text == "(not set)" => {}
                Slot::Country if let Some(code) = names::country(&found.text) => {
                    visit.write(out, Column::GeoCountry, code);
                }
                Slot::System if let Some(name) = names::system(&found.text) => {
                    visit.write(out, Column::OsName, name);
                    let version = row.text(Slot::SystemVersion).unwrap_or_default();
                    visit.write(out, Column::OsVersion, version);
                }
                Slot::Screen
                    if self.call == Call::Screen
                        && row.get(Slot::Text(Column::PageTitle)).is_none() =>
                {
                    visit.write(out, Column::PageTitle, &found.text);
                }
                Slot::Text(column) => visit.write(out, column, &found.text),
                _ => {}
            }
        }
        visit.write_page(
            out,
            row.text(Slot::Url),
            row.text(Slot::Path),
            row.text(Slot::Query),
        );
        visit.finish(out);
        self.write_rest(identity, traits, styles, rest, out);
    }
}
