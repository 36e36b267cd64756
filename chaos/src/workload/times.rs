//! The timestamps of the events: a function of the id, so that a retry has the same bytes.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::random::Random;

const START_NS: u64 = 1_760_000_000_000_000_000;
const HOUR_S: u64 = 3_600;
/// The greatest ages of events; each applies to an equal share of them.
const AGES_MAX_S: [u64; 4] = [1, 3 * HOUR_S, 48 * HOUR_S, 90 * 24 * HOUR_S];

/// The range of the timestamps.
#[derive(Clone, Copy, Debug)]
pub enum Times {
    /// Within one hour of the past.
    OneHour,
    /// Current, late and historical events, which need partitions of every span.
    Months {
        /// The newest time, in seconds since 1970.
        until_s: u64,
    },
}

impl Times {
    pub(crate) fn months_until_now() -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        Self::Months {
            until_s: now.unwrap_or_default().as_secs(),
        }
    }

    pub(super) fn start_ns(self, id: u64) -> u64 {
        match self {
            // The upper half is the sender. All start at the same time, or most events would be late.
            Self::OneHour => START_NS + id % (1 << 32) % 1_000_000 * 1_000_000,
            Self::Months { until_s } => {
                let mut random = Random::new(id, 0);
                let age_max_s = AGES_MAX_S[random.place(AGES_MAX_S.len())];
                (until_s - random.between(0, age_max_s)) * 1_000_000_000
            }
        }
    }
}
