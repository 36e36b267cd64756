//! The kind of an event and the ids of its user, by the rules of each vendor.

use std::borrow::Cow;
use std::io;

use crate::error::Reject;
use crate::id_set::IdSet;
use crate::mapping::Mapped;
use crate::options::{Options, Preset};
use crate::presets::Slot;

/// The kinds of Segment's messages, which the events of all vendors become.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    Track,
    Page,
    Screen,
    Identify,
    Alias,
    Group,
}

impl Call {
    /// The `type` of a message of Segment. In its tables a column of that name is a property.
    pub(crate) fn of_message(row: &Mapped<'_, '_>) -> Option<Self> {
        Some(match row.text(Slot::Call)? {
            "track" => Self::Track,
            "page" => Self::Page,
            "screen" => Self::Screen,
            "identify" => Self::Identify,
            "alias" => Self::Alias,
            "group" => Self::Group,
            _ => return None,
        })
    }

    pub(crate) fn of(row: &Mapped<'_, '_>, options: &Options, file: &str) -> Self {
        let name = row.name(options);
        let has = |slot| row.named.contains(&slot);
        match (options.preset, name) {
            (Some(Preset::Segment), _) if let Some(call) = Self::of_message(row) => call,
            // Each table has one kind, and only those of `track` have names.
            (Some(Preset::Segment), None) if !has(Slot::Name) && !has(Slot::Call) => match () {
                () if has(Slot::Linked) => Self::Alias,
                () if has(Slot::Group) => Self::Group,
                () if row
                    .fields
                    .iter()
                    .any(|field| field.name.eq_ignore_ascii_case("url")) =>
                {
                    Self::Page
                }
                () if file
                    .rsplit('/')
                    .next()
                    .is_some_and(|name| name.contains("screens")) =>
                {
                    Self::Screen
                }
                () => Self::Identify,
            },
            (_, Some("page_view"))
            | (Some(_), Some("$pageview" | "$mp_web_page_view" | "[Amplitude] Page Viewed")) => {
                Self::Page
            }
            (Some(_), Some("$screen")) | (Some(Preset::Ga4), Some("screen_view")) => Self::Screen,
            (None, Some("identify")) | (Some(_), Some("$identify" | "$set")) => Self::Identify,
            (Some(_), Some("$create_alias" | "$merge" | "$merge_dangerously")) => Self::Alias,
            (Some(Preset::PostHog), Some("$groupidentify")) => Self::Group,
            _ => Self::Track,
        }
    }
}

/// An id as text. Programs that read it as a number write `17850.0`, or lose digits in `1.23E+11`.
pub(crate) fn id<'r>(row: &'r Mapped<'_, '_>, slot: Slot) -> Result<Option<&'r str>, Reject> {
    let Some(found) = row.get(slot) else {
        return Ok(None);
    };
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let text = found.text.as_ref();
    let reject = |reason| Err(Reject::of_value(&found.field.name, text, reason));
    if text.starts_with('{') && found.field.members().is_some() {
        return reject("is an object, not an id; name one of its members");
    }
    let Some((whole, rest)) = text
        .split_once(['.', ','])
        .filter(|(whole, _)| digits(whole.trim_start_matches('-')))
    else {
        return Ok(Some(text));
    };
    match rest.split_once(['e', 'E']) {
        Some((decimals, exponent))
            if digits(decimals) && digits(exponent.trim_start_matches('+')) =>
        {
            reject("is an id that was rounded; export the column as text")
        }
        _ if matches!(rest, "0" | "00") => Ok(Some(whole)),
        _ => Ok(Some(text)),
    }
}

#[derive(Default)]
pub(crate) struct Identity<'r> {
    pub(crate) actor: Option<Cow<'r, str>>,
    pub(crate) anonymous: Option<Cow<'r, str>>,
    /// The anonymous id that an alias links.
    pub(crate) previous: Option<Cow<'r, str>>,
}

/// The ids of a row, as the vendor names them.
pub(crate) struct Ids<'r> {
    user: Option<&'r str>,
    device: Option<&'r str>,
    distinct: Option<&'r str>,
    linked: Option<&'r str>,
    is_identified: Option<bool>,
}

/// Mixpanel marks the ids of devices.
fn unmarked(id: &str) -> &str {
    id.strip_prefix("$device:").unwrap_or(id)
}

impl<'r> Ids<'r> {
    pub(crate) fn of(row: &'r Mapped<'_, '_>) -> Result<Self, Reject> {
        let distinct = id(row, Slot::Distinct)?;
        let flag = row
            .text(Slot::IsIdentified)
            .and_then(|flag| flag.parse().ok());
        Ok(Self {
            user: id(row, Slot::Actor)?,
            device: id(row, Slot::Anonymous)?,
            distinct: distinct.map(unmarked),
            linked: id(row, Slot::Linked)?.map(unmarked),
            is_identified: if distinct == distinct.map(unmarked) {
                flag
            } else {
                Some(false)
            },
        })
    }

    /// The id that the row's traits belong to.
    pub(crate) fn person(&self) -> Option<&'r str> {
        self.user.or(self.distinct).or(self.device)
    }

    /// The id within which a vendor's session ids are unique.
    pub(crate) fn device(&self) -> Option<&'r str> {
        self.device.or(self.user)
    }

    /// `None` if the row does not show whether its distinct id is a user's.
    fn is_anonymous(&self) -> Option<bool> {
        let by_others = || match self.user {
            Some(_) => Some(false),
            None => self.device.map(|device| Some(device) == self.distinct),
        };
        self.is_identified.map(|flag| !flag).or_else(by_others)
    }

    /// The ids of an identify or alias call.
    pub(crate) fn of_link(&self, call: Call, preset: Option<Preset>) -> Option<Identity<'r>> {
        let (own, linked) = (self.user.or(self.distinct).map(Cow::Borrowed), self.linked?);
        let (actor, previous) = match call {
            Call::Identify => {
                return Some(Identity {
                    actor: own,
                    anonymous: Some(linked.into()),
                    previous: None,
                });
            }
            Call::Alias if let Ok(mut pair) = serde_json::from_str::<[String; 2]>(linked) => {
                // The id of a device is marked, or else a UUID and longer than most others.
                pair.sort_by_key(|id| (id.starts_with("$device:"), id.len() >= 36));
                (
                    Some(pair[0].clone().into()),
                    Some(unmarked(&pair[1]).to_owned().into()),
                )
            }
            Call::Alias
                if self.distinct.is_some()
                    && self
                        .is_anonymous()
                        .unwrap_or(preset == Some(Preset::Mixpanel)) =>
            {
                (Some(linked.into()), self.distinct.map(Cow::Borrowed))
            }
            Call::Alias if Some(linked) == self.user => (own, self.distinct.map(Cow::Borrowed)),
            Call::Alias => (own, Some(linked.into())),
            _ => return None,
        };
        let anonymous = self
            .device
            .filter(|_| self.distinct.is_none())
            .map(Cow::Borrowed);
        Some(Identity {
            actor,
            anonymous,
            previous,
        })
    }

    /// The ids of any other event. `linked` has the ids that the import links to a user.
    pub(crate) fn of_event(&self, linked: &IdSet) -> io::Result<Identity<'r>> {
        let is_anonymous = match (self.distinct, self.is_anonymous()) {
            (None, _) => false,
            (_, Some(true)) => true,
            _ if self.is_identified.is_some() || self.user.is_some() => false,
            // After a logout, the anonymous id differs from that of the device.
            (Some(distinct), _) => linked.contains(distinct)?,
        };
        let (actor, anonymous) = if is_anonymous {
            (self.user, self.distinct)
        } else {
            (self.user.or(self.distinct), self.device)
        };
        Ok(Identity {
            actor: actor.map(Cow::Borrowed),
            anonymous: anonymous.map(Cow::Borrowed),
            previous: None,
        })
    }
}
