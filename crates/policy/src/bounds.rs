//! The retention and limits that apply to a tenant, from its policy, the defaults and the settings.
//!
//! **Invariant:** a tenant's own policy can only lower what operators have set.

use std::collections::BTreeMap;
use std::time::Duration;

use watershed_documents::{Invalid, invalid};
use watershed_schema::{EVENT_TYPES, EventType};

use crate::{Bounds, Kept, Limit, Limits, Policy, Retention, Rule, Stored};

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
    /// Whether `own` is absent because the defaults themselves are the subject.
    is_of_defaults: bool,
    own: Option<&'a Stored>,
    defaults: Option<&'a Stored>,
    /// The settings for this tenant, and for all.
    named: Option<&'a Bounds>,
    usual: &'a Bounds,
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
        Self {
            is_of_defaults: false,
            own,
            defaults,
            named: settings.tenants.get(tenant),
            usual: &settings.usual,
        }
    }

    /// All that bears on a tenant without a policy or settings of its own.
    #[must_use]
    pub fn of_defaults(defaults: &'a Stored, settings: &'a Settings) -> Self {
        Self {
            is_of_defaults: true,
            ..Self::new(crate::ALL_TENANTS, None, Some(defaults), settings)
        }
    }

    /// The same with another object of the tenant, or other defaults for [`Self::of_defaults`].
    #[must_use]
    pub fn replaced(mut self, stored: &'a Stored) -> Self {
        match self.is_of_defaults {
            true => self.defaults = Some(stored),
            false => self.own = Some(stored),
        }
        self
    }

    pub(crate) fn objects(&self) -> impl Iterator<Item = &'a Stored> + use<'a> {
        self.own.into_iter().chain(self.defaults)
    }

    /// The rules in the order in which they apply.
    #[must_use]
    pub fn rules(&self) -> Vec<&'a Rule> {
        self.objects().flat_map(Stored::rules).collect()
    }

    fn of_tenant(&self) -> Option<&'a Policy> {
        self.own?.tenant.as_ref()
    }

    /// The highest values for this tenant, and for all. The first that exists counts.
    fn ceilings<T>(&self, value: impl Fn(&Retention, &Limits) -> Option<T>) -> [Option<T>; 2] {
        [(self.own, self.named), (self.defaults, Some(self.usual))].map(|(stored, settings)| {
            let granted = stored.and_then(|stored| stored.operator.as_ref());
            let granted = granted.and_then(|policy| value(&policy.retention, &policy.limits));
            granted.or_else(|| settings.and_then(|bounds| value(&bounds.retention, &bounds.limits)))
        })
    }

    /// The longest retention that the tenant may have at a time.
    fn granted(&self, kind: EventType, at_ms: i64) -> Kept {
        let [own, usual] = self.ceilings(|retention, _| retention.of(kind));
        let held = self.defaults.and_then(|stored| stored.held(kind, at_ms));
        let usual = usual.unwrap_or(Kept::Forever);
        own.unwrap_or(held.map_or(usual, |held| held.max(usual)))
    }

    /// The retention of an event type once nothing waits.
    #[must_use]
    pub fn kept(&self, kind: EventType) -> Kept {
        self.kept_at(kind, i64::MAX)
    }

    /// The retention of an event type that applies at a time.
    #[must_use]
    pub fn kept_at(&self, kind: EventType, at_ms: i64) -> Kept {
        let own = self.of_tenant().and_then(|own| own.retention.of(kind));
        let kept = own.unwrap_or(Kept::Forever).min(self.granted(kind, at_ms));
        let held = self.own.and_then(|stored| stored.held(kind, at_ms));
        held.map_or(kept, |held| held.max(kept))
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
            let own = self.of_tenant().and_then(|policy| policy.limits.all()[at]);
            let [named, usual] = self.ceilings(|_, limits| limits.all()[at]);
            let both = own.into_iter().chain(named.or(usual));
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

    /// Refuses a tenant's document that asks for more than operators have set, unless its `earlier` one
    /// did too. Its `default` retention may be longer than that of single types, which then keep their own.
    ///
    /// # Errors
    /// With the first such value.
    pub fn check(&self, earlier: &Policy) -> Result<(), Invalid> {
        let Some(own) = self.of_tenant() else {
            return Ok(());
        };
        let refuse = |field: String, wanted: String, granted: String| {
            invalid(format!(
                "{field}: {wanted} is more than {granted}; only an admin of all tenants can raise it"
            ))
        };
        let longest = EVENT_TYPES.map(|(kind, _)| self.granted(kind, i64::MAX));
        let is_new =
            |(name, wanted): &(&String, &Kept)| earlier.retention.0.get(*name) != Some(wanted);
        for (name, wanted) in own.retention.0.iter().filter(is_new) {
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
        let named = Limits::NAMES.into_iter().zip(earlier.limits.all());
        for ((name, earlier), (wanted, granted)) in named.zip(pairs) {
            if let Some((wanted, Limit(granted))) = wanted
                .filter(|_| wanted != earlier)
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
