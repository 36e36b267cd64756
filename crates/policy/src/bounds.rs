//! The retention and limits that apply to a tenant, from its policy, the defaults and the settings.
//!
//! **Invariant:** a tenant's own policy can only lower what operators have set.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use watershed_panels::{Invalid, invalid};
use watershed_schema::{EVENT_TYPES, EventType};

use crate::{Kept, Limit, Limits, Policy, Retention};

/// The parts of a policy that a tenant cannot raise.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Bounds {
    pub retention: Retention,
    pub limits: Limits,
}

/// The value of a stored object, as JSON.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Stored {
    pub policy: Policy,
    /// Those of the last policy that an operator has applied.
    pub granted: Bounds,
}

impl Stored {
    /// A policy that an operator applies.
    #[must_use]
    pub fn granting(policy: Policy) -> Self {
        let granted = Bounds {
            retention: policy.retention.clone(),
            limits: policy.limits,
        };
        Self { policy, granted }
    }
}

/// The bounds in a node's settings.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    pub usual: Bounds,
    pub tenants: BTreeMap<String, Bounds>,
}

impl Settings {
    /// The usual retention and that of single tenants; `None` keeps events indefinitely.
    pub fn of_retention(
        usual: Option<Duration>,
        tenants: impl IntoIterator<Item = (String, Option<Duration>)>,
    ) -> Self {
        let bounds = |kept: Option<Duration>| {
            let kept = kept.map_or(Kept::Forever, |kept| {
                Kept::Millis(kept.as_millis().try_into().unwrap_or(i64::MAX))
            });
            Bounds {
                retention: Retention::of_all(kept),
                ..Bounds::default()
            }
        };
        let tenants = tenants.into_iter().map(|(name, kept)| (name, bounds(kept)));
        Self {
            usual: bounds(usual),
            tenants: tenants.collect(),
        }
    }
}

/// All that bears on one tenant.
#[derive(Clone, Copy)]
pub struct Layers<'a> {
    own: Option<&'a Policy>,
    /// The first that has a value gives the highest that the tenant may have.
    ceilings: [Option<&'a Bounds>; 4],
}

impl<'a> Layers<'a> {
    /// A value for the tenant comes before one for all, and a policy before a setting.
    #[must_use]
    pub fn new(
        tenant: &str,
        own: Option<&'a Stored>,
        defaults: Option<&'a Stored>,
        settings: &'a Settings,
    ) -> Self {
        let granted = |stored: Option<&'a Stored>| stored.map(|stored| &stored.granted);
        Self {
            own: own.map(|stored| &stored.policy),
            ceilings: [
                granted(own),
                settings.tenants.get(tenant),
                granted(defaults),
                Some(&settings.usual),
            ],
        }
    }

    fn ceiling<T>(&self, value: impl Fn(&Bounds) -> Option<T>) -> Option<T> {
        self.ceilings.into_iter().flatten().find_map(value)
    }

    /// The retention of an event type.
    #[must_use]
    pub fn kept(&self, kind: EventType) -> Kept {
        let own = self.own.and_then(|policy| policy.retention.of(kind));
        let both = own
            .into_iter()
            .chain(self.ceiling(|bounds| bounds.retention.of(kind)));
        both.min().unwrap_or(Kept::Forever)
    }

    /// The limits, each of which has a value.
    #[must_use]
    pub fn limits(&self) -> Limits {
        let [
            events_per_second,
            bytes_per_second,
            events_per_day,
            bytes_per_day,
        ] = std::array::from_fn(|at| {
            let own = self.own.and_then(|policy| policy.limits.all()[at]);
            let both = own
                .into_iter()
                .chain(self.ceiling(|bounds| bounds.limits.all()[at]));
            Some(both.min_by_key(|limit| limit.rank()).unwrap_or_default())
        });
        Limits {
            events_per_second,
            bytes_per_second,
            events_per_day,
            bytes_per_day,
        }
    }

    /// The retention of each type, and the limits.
    #[must_use]
    pub fn effective(&self) -> Bounds {
        let kept = EVENT_TYPES.map(|(kind, name)| (name.to_owned(), self.kept(kind)));
        Bounds {
            retention: Retention(kept.into()),
            limits: self.limits(),
        }
    }

    /// Refuses a policy that asks for more than operators have set. Its `default` retention may be
    /// longer than that of single types, which then keep their own.
    ///
    /// # Errors
    /// With the first such value.
    pub fn check(&self) -> Result<(), Invalid> {
        let Some(own) = self.own else {
            return Ok(());
        };
        let refuse = |field: String, wanted: String, granted: String| {
            invalid(format!(
                "{field}: {wanted} is more than {granted}; only an admin of all tenants can raise it"
            ))
        };
        let longest = EVENT_TYPES.map(|(kind, _)| self.ceiling(|bounds| bounds.retention.of(kind)));
        let longest = longest.map(|kept| kept.unwrap_or(Kept::Forever));
        for (name, wanted) in &own.retention.0 {
            let of_type = EventType::from_name(name).map(|kind| longest[kind as usize]);
            let granted = of_type.or(longest.into_iter().max());
            if let Some(granted) = granted.filter(|granted| granted < wanted) {
                return refuse(
                    format!("retention.{name}"),
                    wanted.to_string(),
                    granted.to_string(),
                );
            }
        }
        let pairs = own.limits.all().into_iter().zip(self.limits().all());
        for (name, (wanted, granted)) in Limits::NAMES.into_iter().zip(pairs) {
            if let Some((wanted, Limit(granted))) = wanted
                .zip(granted)
                .filter(|(wanted, granted)| wanted != granted)
            {
                let wanted = if wanted.0 == 0 {
                    "no limit".to_owned()
                } else {
                    wanted.0.to_string()
                };
                return refuse(format!("limits.{name}"), wanted, granted.to_string());
            }
        }
        Ok(())
    }
}
