//! A shorter retention waits: a hold keeps the earlier one until a time, or until a confirmation.
//!
//! **Invariant:** for a day after a change, no event expires that would have stayed without it. A hold
//! is never extended, so a tenant cannot use changes to keep events for longer than it may.

use std::collections::BTreeSet;

use watershed_documents::rfc3339;
use watershed_schema::proto::RetentionWait;
use watershed_schema::{EVENT_TYPES, EventType};

use crate::stored::Hold;
use crate::{Bounds, Kept, Layers, Retention, Settings, Stored};

const WAIT_MS: i64 = 86_400_000;
/// Waits end at whole hours, which limits the holds of an object.
const HOUR_MS: i64 = 3_600_000;
/// The end of a hold that only a confirmation ends.
const CONFIRMATION: i64 = i64::MAX;

impl Stored {
    /// Adds the holds that make this object wait when it replaces the one of `before`, and drops those
    /// without an effect. Returns whether it added any.
    pub fn wait_after(&mut self, before: Layers<'_>, now_ms: i64) -> bool {
        let mut holds = std::mem::take(&mut self.holds);
        let after = before.replaced(self);
        holds.retain(|hold| {
            let kind = EventType::from_name(&hold.event_type);
            now_ms < hold.until_ms && kind.is_some_and(|kind| after.kept(kind) < hold.kept())
        });
        let (known, mut ends) = (holds.len(), before.ends_after(now_ms));
        self.holds = holds;
        let day_ms = (now_ms + WAIT_MS) / HOUR_MS * HOUR_MS + HOUR_MS;
        ends.insert(day_ms);
        for until_ms in ends.into_iter().rev() {
            // Beyond the day, only what was held already stays.
            let was_held = |kind| before.kept(kind) < before.kept_at(kind, until_ms - 1);
            let kinds = EVENT_TYPES.map(|(kind, _)| kind).into_iter();
            for kind in kinds.filter(|kind| until_ms <= day_ms || was_held(*kind)) {
                self.hold([before, before], kind, until_ms - 1, until_ms);
            }
        }
        self.holds.len() > known
    }

    /// Holds what `before` keeps at a time, if `place` keeps less with this object as its own.
    fn hold(
        &mut self,
        [before, place]: [Layers<'_>; 2],
        kind: EventType,
        at_ms: i64,
        until_ms: i64,
    ) {
        let kept = before.kept_at(kind, at_ms);
        if place.replaced(self).kept_at(kind, at_ms) < kept {
            self.holds.push(Hold {
                event_type: kind.as_str().to_owned(),
                kept_ms: match kept {
                    Kept::Millis(ms) => Some(ms),
                    Kept::Forever => None,
                },
                until_ms,
            });
        }
    }

    /// Makes the waits that ran at the time of a backup last until a confirmation.
    pub fn prolong_waits(&mut self, backup_ms: i64) {
        self.holds.retain(|hold| backup_ms < hold.until_ms);
        for hold in &mut self.holds {
            hold.until_ms = CONFIRMATION;
        }
    }

    /// Holds the retention of `lost` until a confirmation, wherever this restored object may have a
    /// shorter one. `defaults` are the lost and the restored ones; none if this object is the defaults.
    ///
    /// A restore does not know the settings of either cluster, so it assumes the worst.
    pub fn wait_after_restore(&mut self, lost: &Self, defaults: Option<[&Self; 2]>, now_ms: i64) {
        const TENANT: &str = "restored";
        let bounds = |kept| Bounds {
            retention: Retention::of_all(kept),
            ..Bounds::default()
        };
        for kept in [Kept::Forever, Kept::Millis(0)] {
            for is_named in [false, true] {
                let settings = Settings {
                    usual: bounds(kept),
                    tenants: is_named
                        .then(|| (TENANT.to_owned(), bounds(kept)))
                        .into_iter()
                        .collect(),
                };
                let layers = [0, 1].map(|at| match defaults {
                    Some(both) => Layers::new(TENANT, Some(lost), Some(both[at]), &settings),
                    None => Layers::of_defaults(lost, &settings),
                });
                for (kind, _) in EVENT_TYPES {
                    self.hold(layers, kind, now_ms, CONFIRMATION);
                }
            }
        }
    }

    /// Whether a retention may wait for a confirmation.
    #[must_use]
    pub fn awaits_confirmation(&self) -> bool {
        self.holds.iter().any(|hold| hold.until_ms == CONFIRMATION)
    }

    /// Ends the waits after a restore.
    pub fn confirm_restore(&mut self) {
        self.holds.retain(|hold| hold.until_ms != CONFIRMATION);
    }

    /// Ends the waits after changes. Returns whether there were any.
    pub fn end_waits(&mut self) -> bool {
        let known = self.holds.len();
        self.holds.retain(|hold| hold.until_ms == CONFIRMATION);
        self.holds.len() < known
    }
}

impl Layers<'_> {
    fn ends_after(&self, now_ms: i64) -> BTreeSet<i64> {
        let holds = self.objects().flat_map(|stored| &stored.holds);
        let ends = holds.map(|hold| hold.until_ms);
        ends.filter(|end| now_ms < *end).collect()
    }

    /// The shorter retentions that do not apply yet. Types with the same values share an entry.
    #[must_use]
    pub fn waits(&self, now_ms: i64) -> Vec<RetentionWait> {
        let (ends, mut waits) = (self.ends_after(now_ms), Vec::<RetentionWait>::new());
        for (kind, name) in EVENT_TYPES {
            let next = self.kept(kind);
            let Some(end) = ends
                .iter()
                .rfind(|end| next < self.kept_at(kind, **end - 1))
            else {
                continue;
            };
            let (kept, next) = (self.kept_at(kind, now_ms).to_string(), next.to_string());
            let until = match *end {
                CONFIRMATION => String::new(),
                end => rfc3339(end),
            };
            let is_same = |wait: &&mut RetentionWait| {
                [&wait.kept, &wait.next, &wait.until] == [&kept, &next, &until]
            };
            match waits.iter_mut().find(is_same) {
                Some(wait) => wait.event_types.push(name.to_owned()),
                None => waits.push(RetentionWait {
                    event_types: vec![name.to_owned()],
                    kept,
                    next,
                    until,
                    description: String::new(),
                }),
            }
        }
        for wait in &mut waits {
            let end = match wait.until.as_str() {
                "" => "an operator runs `watershed policies confirm` for the restored policy or defaults".to_owned(),
                time => format!("{time}, or until an operator runs `watershed lake maintain`"),
            };
            wait.description = format!(
                "{} stays {} until {end}; then it is {}",
                crate::change::retention_of(&wait.event_types),
                wait.kept,
                wait.next
            );
        }
        waits
    }
}
