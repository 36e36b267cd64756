//! The wall clock, and the reasons not to trust it.
//!
//! [`now_us`] dates things. Whatever destroys data by its age takes the time from a [`Clock`].

mod readings;
mod trust;

use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::RwLock;

pub use readings::LastRun;
pub(crate) use trust::PeerTime;
pub use trust::{Clock, ClockDoubt};

/// Clocks that differ by no more than this agree.
const TOLERANCE_US: i64 = 60_000_000;

/// The time that outvotes this machine's clock: that of other clocks or, until the first comparison,
/// of the last run.
static OUTVOTING: RwLock<Option<Anchor>> = RwLock::new(None);

/// Microseconds since the epoch: by this machine's clock, or by the others if they outvote it.
#[must_use]
pub fn now_us() -> i64 {
    let (wall_us, theirs) = (wall_us(), *OUTVOTING.read());
    let differs = |theirs_us: &i64| !agree(*theirs_us, wall_us);
    // The first comparison reads no file.
    let theirs = theirs.filter(|anchor| differs(&anchor.without_sleep_us()));
    let theirs_us = theirs.map(Anchor::expected_us);
    theirs_us.filter(differs).unwrap_or(wall_us)
}

/// A time, and the clocks that cannot be set at that moment.
#[derive(Clone, Copy)]
struct Anchor {
    time_us: i64,
    steady_us: i64,
    uptime_us: Option<i64>,
}

impl Anchor {
    fn at(time_us: i64) -> Self {
        Self {
            time_us,
            steady_us: steady_us(),
            uptime_us: uptime_us(),
        }
    }

    fn without_sleep_us(self) -> i64 {
        self.time_us.saturating_add(steady_us() - self.steady_us)
    }

    /// The time plus that which has passed since.
    fn expected_us(self) -> i64 {
        let uptimes = uptime_us().zip(self.uptime_us);
        let passed_us = uptimes.map_or(0, |(now, then)| now - then);
        (self.time_us.saturating_add(passed_us)).max(self.without_sleep_us())
    }
}

fn agree(a_us: i64, b_us: i64) -> bool {
    a_us.abs_diff(b_us) <= TOLERANCE_US.unsigned_abs()
}

/// This machine's clock.
fn wall_us() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    micros(since.unwrap_or_default())
}

/// A clock that cannot be set.
fn steady_us() -> i64 {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    micros(START.elapsed())
}

/// The same with the time for which the machine was suspended, if the system reports that.
fn uptime_us() -> Option<i64> {
    let text = std::fs::read_to_string("/proc/uptime").ok()?;
    let seconds = text.split(' ').next()?.parse().ok()?;
    Duration::try_from_secs_f64(seconds).ok().map(micros)
}

fn micros(span: Duration) -> i64 {
    i64::try_from(span.as_micros()).unwrap_or(i64::MAX)
}
