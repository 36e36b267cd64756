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
    /// Within the hour before the run, so that a retention keeps them.
    LastHour {
        /// The end of that hour, in seconds since 1970.
        until_s: u64,
    },
    /// Current, late and historical events, which need partitions of every span.
    Months {
        /// The newest time, in seconds since 1970.
        until_s: u64,
    },
}

impl Times {
    pub(crate) fn months_until_now() -> Self {
        Self::Months { until_s: now_s() }
    }

    pub(crate) fn last_hour() -> Self {
        Self::LastHour { until_s: now_s() }
    }

    pub(super) fn start_ns(self, id: u64) -> u64 {
        // The upper half is the sender. All start at the same time, or most events would be late.
        let within_hour_ns = id % (1 << 32) % 1_000_000 * 1_000_000;
        match self {
            Self::OneHour => START_NS + within_hour_ns,
            Self::LastHour { until_s } => (until_s - HOUR_S) * 1_000_000_000 + within_hour_ns,
            Self::Months { until_s } => {
                let mut random = Random::new(id, 0);
                let age_max_s = AGES_MAX_S[random.place(AGES_MAX_S.len())];
                (until_s - random.between(0, age_max_s)) * 1_000_000_000
            }
        }
    }
}

fn now_s() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.unwrap_or_default().as_secs()
}
