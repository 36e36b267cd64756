//! The aggregates that are in use, so that their states can be computed before the next request.

use std::sync::Arc;
use std::time::{Duration, Instant};

use hashlink::LinkedHashMap;
use parking_lot::Mutex;
use watershed_lake::{FileFilter, LakeError, Pinned};
use watershed_schema::TenantId;
use watershed_supervision::boxed;

use super::ahead::Ahead;
use super::gather::Gather;
use super::recipe::Recipe;
use super::times::Times;
use crate::Progress;
use crate::scan::lake::portable::FilePart;

const USES_MAX: usize = 256;
const TENANT_USES_MAX: usize = 64;
/// The longest description of a recipe that is remembered.
const RECIPE_BYTES_MAX: usize = 16 << 10;
/// A range that ends longer before now does not move.
const LAG_US_MAX: i64 = 600_000_000;
/// An aggregate is in use for the length of its range, and at most this long.
const IDLE_MAX: Duration = Duration::from_secs(3 * 86_400);

/// The last use of an aggregate whose range ends now.
#[derive(Clone, Debug)]
pub struct Use {
    recipe: Arc<Recipe>,
    filter: FileFilter,
    pub time_zone: Option<String>,
    /// `None` for all time.
    length_us: Option<i64>,
    at: Instant,
    is_repeated: bool,
    ahead: Arc<Mutex<Ahead>>,
}

/// The uses of all tenants, the oldest first.
#[derive(Debug, Default)]
pub struct InUse(Mutex<LinkedHashMap<u128, Use>>);

impl InUse {
    pub(super) fn note(&self, gather: &Gather, time_zone: Option<&String>) {
        let (now_us, Gather { recipe, times, .. }) =
            (chrono::Utc::now().timestamp_micros(), gather);
        if times.to_us.is_some_and(|to| to < now_us - LAG_US_MAX) || recipe.key.1 > RECIPE_BYTES_MAX
        {
            return;
        }
        let mut all = self.0.lock();
        let one = Use {
            recipe: Arc::clone(recipe),
            filter: gather.filter.clone(),
            time_zone: time_zone.cloned(),
            length_us: times.from_us.map(|from| now_us.saturating_sub(from)),
            at: Instant::now(),
            is_repeated: all.remove(&recipe.key.0).is_some(),
            ahead: Arc::default(),
        };
        let own = || {
            all.iter()
                .filter(|(_, other)| other.tenant() == &recipe.tenant)
        };
        let crowded = own().next().filter(|_| own().count() >= TENANT_USES_MAX);
        let oldest = crowded.or(all.front().filter(|_| all.len() >= USES_MAX));
        if let Some(key) = oldest.map(|(key, _)| *key) {
            all.remove(&key);
        }
        all.insert(recipe.key.0, one);
    }

    /// Starts a round for those that were used twice, and not within `idle`. The others keep their own
    /// states ready.
    pub fn waiting(&self, idle: Duration) -> Vec<Use> {
        let mut all = self.0.lock();
        all.retain(|_, one| {
            let length = one
                .length_us
                .map(|us| Duration::from_micros(us.max(0).cast_unsigned()));
            one.at.elapsed() <= length.unwrap_or(IDLE_MAX).min(IDLE_MAX)
        });
        let waiting = all
            .values()
            .rev()
            .filter(|one| one.is_repeated && one.at.elapsed() >= idle)
            .filter(|one| one.ahead.lock().start_round());
        waiting.cloned().collect()
    }
}

impl Use {
    pub fn tenant(&self) -> &TenantId {
        &self.recipe.tenant
    }

    /// The states that the same request would need of a table now.
    #[boxed]
    pub async fn again(&self, pinned: &Pinned) -> Result<Gather, LakeError> {
        let now_us = chrono::Utc::now().timestamp_micros();
        let from_us = self.length_us.map(|length| now_us.saturating_sub(length));
        let filter = FileFilter {
            from_us,
            to_us: None,
            seen_from_us: None,
            ..self.filter.clone()
        };
        let parts = pinned
            .files(&filter)
            .await?
            .into_iter()
            .map(|file| FilePart {
                bytes: 0..file.size,
                file,
            });
        Ok(Gather {
            recipe: Arc::clone(&self.recipe),
            times: Times {
                from_us,
                ..Times::default()
            },
            filter,
            pinned: pinned.clone(),
            parts: parts.collect(),
            progress: Progress::default(),
            ahead: Some(Arc::clone(&self.ahead)),
            recent_us: None,
        })
    }
}
