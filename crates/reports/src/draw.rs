//! Draws the samples of all reports. `docs/internals/decisions/samples.md` gives the reasons.

use std::sync::Arc;

use parking_lot::Mutex;
use serde::Deserialize;
use watershed_query::{QueryError, SampleSize, Subset};
use watershed_supervision::boxed;

use crate::Reader;

/// Each run costs a page of every column.
const RUNS_MAX: usize = 48;
/// With short slices, the first sample has fewer runs of this length.
const RUN_ROWS_MIN: u64 = 64;
/// For sums of few columns, so that each part of a trend has many runs.
const RUNS_OF_SUMS: usize = 1_024;
/// No sample has more rows than this many slices.
const SLICES_MAX: u64 = 4;
/// A smaller sample is thinned out from this fraction of a slice, so that it has more traces.
const READ_FRACTION_MIN: u64 = 64;
/// A condition is common if one of this many events meets it.
const COMMON: u64 = 4;
/// Runs that have this many times more or fewer events than expected do not represent them.
const DEVIATION_MAX: f64 = 1.5;
/// An estimate of rarer events has so many runs that they would fill this many of the gaps between them.
const GAPS_FILLED: u64 = 4;
/// In fewer slices, counting them costs little more.
const ESTIMATED_SLICES_MIN: f64 = 32.0;
/// A comparison counts each run as one event, so it needs many.
const RUNS_OF_COMPARISONS: u64 = 256;
/// With short slices, it has a run for each of this many rows of a slice.
const SLICE_ROWS_PER_RUN: u64 = 32;
/// It takes runs only if one of this many events meets its condition. A tenth of them then fills
/// more than the gap between two runs.
const DENSE: u64 = 16;
const PRIME: u32 = 2_147_483_647;
/// The time from a sampled span within which the spans above and below it are sought.
pub(crate) const NEAR_US: i64 = 300_000_000;
/// The same in the direction that only a wrong clock explains.
pub(crate) const SKEW_US: i64 = 10_000_000;

/// A sample of the events that meet a condition.
pub(crate) struct Drawn {
    /// It sees the `share` of the events, of which its statements keep the part `kept`.
    pub(crate) reader: Reader,
    pub(crate) share: f64,
    pub(crate) kept: f64,
    /// All events that meet the condition.
    pub(crate) events: u64,
}

/// The number of events that meet a condition, as far as a first sample tells it.
enum Size {
    /// The files are so small that all were read.
    Known(u64),
    Common(u64),
    /// So many are in this share of the events.
    Rare {
        found: u64,
        share: f64,
    },
}

#[derive(Deserialize)]
struct Count {
    events: u64,
}

/// The estimate for all events of a figure of their `share`.
pub(crate) fn scaled(figure: u64, share: f64) -> u64 {
    rounded(figure as f64 / share) as u64
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the cast saturates"
)]
pub(crate) fn rounded(estimate: f64) -> usize {
    estimate.round() as usize
}

impl Drawn {
    /// The SQL condition for the part `kept`. It is a hash of the position, so a link gives the same result again.
    pub(crate) fn thinning(&self) -> String {
        format!(
            "_seq % {PRIME} * 1327217885 % {PRIME} < {}",
            (f64::from(PRIME) * self.kept).ceil()
        )
    }
}

impl Reader {
    /// About `wanted` events that meet an SQL condition. A large number of them is an estimate.
    #[boxed]
    pub(crate) async fn draw(&self, condition: &str, wanted: u64) -> Result<Drawn, QueryError> {
        let (size, slice_rows) = (self.size(condition).await?, self.engine.slice_rows());
        let wanted = wanted.min(SLICES_MAX * slice_rows);
        let runs_for = |found| rounded((GAPS_FILLED * slice_rows) as f64 / found as f64);
        let events = match size {
            Size::Known(events) => events,
            Size::Common(events) if events > 2 * wanted => events,
            Size::Rare { found, share }
                if share * ESTIMATED_SLICES_MIN < 1.0
                    && scaled(found, share) > 2 * wanted
                    && runs_for(found) <= RUNS_OF_SUMS =>
            {
                let share = share * SLICES_MAX as f64;
                match scaled(
                    self.sampled(share, runs_for(found))
                        .count(condition)
                        .await?,
                    share,
                ) {
                    events if events > wanted => events,
                    // The first sample has met a burst.
                    _ => self.count(condition).await?,
                }
            }
            Size::Common(_) | Size::Rare { .. } => self.count(condition).await?,
        };
        let read = wanted.max(slice_rows / READ_FRACTION_MIN);
        let share = read as f64 / events as f64;
        let reader = self.sampled(share, self.runs());
        let represents = share < 1.0
            && match size {
                Size::Known(_) => false,
                Size::Common(_) => true,
                // They may all be in one minute.
                Size::Rare { .. } => {
                    let found = reader.count(condition).await? as f64 / read as f64;
                    (1.0 / DEVIATION_MAX..DEVIATION_MAX).contains(&found)
                }
            };
        if !represents {
            return Ok(self.whole(events, wanted));
        }
        Ok(Drawn {
            reader,
            share,
            kept: (wanted as f64 / read as f64).min(1.0),
            events,
        })
    }

    /// About `wanted` events that meet an SQL condition, chosen one by one among all of them.
    #[boxed]
    pub(crate) async fn draw_whole(
        &self,
        condition: &str,
        wanted: u64,
    ) -> Result<Drawn, QueryError> {
        Ok(self.whole(self.count(condition).await?, wanted))
    }

    /// The same from runs, with their number, if the events are many and dense.
    #[boxed]
    pub(crate) async fn draw_runs(
        &self,
        condition: &str,
        wanted: u64,
    ) -> Result<Option<(Drawn, usize)>, QueryError> {
        let slice_rows = self.engine.slice_rows();
        let events = match self.size(condition).await? {
            Size::Common(events) => events,
            Size::Rare { found, share } if found * DENSE >= slice_rows => scaled(found, share),
            Size::Known(_) | Size::Rare { .. } => return Ok(None),
        };
        let read = (2 * wanted).max(slice_rows / READ_FRACTION_MIN);
        if events <= read {
            return Ok(None);
        }
        let runs = slice_rows
            .div_ceil(SLICE_ROWS_PER_RUN)
            .min(RUNS_OF_COMPARISONS);
        let (share, runs) = (read as f64 / events as f64, rounded(runs as f64));
        let reader = self.sampled(share, runs);
        let found = reader.count(condition).await?;
        let drawn = Drawn {
            reader,
            share,
            kept: wanted as f64 / found as f64,
            events: scaled(found, share),
        };
        // With fewer, the first sample has met a burst.
        Ok((found >= wanted).then_some((drawn, runs)))
    }

    fn whole(&self, events: u64, wanted: u64) -> Drawn {
        Drawn {
            reader: self.clone(),
            share: 1.0,
            kept: (wanted as f64 / events as f64).min(1.0),
            events,
        }
    }

    /// A reader for sums of the events that meet a condition, and the share that it sees.
    #[boxed]
    pub(crate) async fn for_sums(&self, condition: &str) -> Result<(Self, f64), QueryError> {
        let wanted = SLICES_MAX * self.engine.slice_rows();
        Ok(match self.size(condition).await? {
            Size::Common(events) if events > 2 * wanted => {
                let share = wanted as f64 / events as f64;
                (self.sampled(share, RUNS_OF_SUMS), share)
            }
            _ => (self.clone(), 1.0),
        })
    }

    pub(crate) fn within(&self, subset: impl Into<Arc<Subset>>) -> Self {
        let mut reader = self.clone();
        reader.engine = self.engine.within(subset.into());
        reader
    }

    fn runs(&self) -> usize {
        let runs = usize::try_from(self.engine.slice_rows().div_ceil(RUN_ROWS_MIN));
        runs.map_or(RUNS_MAX, |runs| runs.min(RUNS_MAX))
    }

    fn sampled(&self, share: f64, runs: usize) -> Self {
        self.within(Subset::Sample {
            size: SampleSize::Share(share),
            runs,
        })
    }

    async fn size(&self, condition: &str) -> Result<Size, QueryError> {
        let rows = self.engine.slice_rows();
        let size = SampleSize::Rows(rows, Mutex::new(1.0));
        let first = Arc::new(Subset::Sample {
            size,
            runs: self.runs(),
        });
        let found = self.within(Arc::clone(&first)).count(condition).await?;
        Ok(match first.share() {
            1.0.. => Size::Known(found),
            share if found * COMMON >= rows => Size::Common(scaled(found, share)),
            share => Size::Rare { found, share },
        })
    }

    async fn count(&self, condition: &str) -> Result<u64, QueryError> {
        let rows = self.select::<Count>(format!(
            "SELECT count(*) AS events FROM events WHERE {condition}"
        ));
        Ok(rows.await?.pop().map_or(0, |row| row.events))
    }
}
