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
/// A range of trace ids has this many times the wanted events, so that few of those share a trace,
const RANGE_EVENTS: f64 = 64.0;
/// unless that is more than this share of the ids, which is within one page of a slice.
const RANGE_SHARE_MAX: f64 = 0.125;
/// Random ids have this many different first two digits.
const PREFIXES: usize = 256;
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
    /// The first trace id beyond the share, if that is a range of them.
    before_trace: Option<String>,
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
    prefix: Option<String>,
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
        let range = (self.before_trace.iter()).map(|end| format!("trace_id < '{end}' AND "));
        format!(
            "{}_seq % {PRIME} * 1327217885 % {PRIME} < {}",
            String::from_iter(range),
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
            before_trace: None,
        })
    }

    /// About `wanted` events that meet an SQL condition, chosen among all of them, and whether their
    /// trace ids are random.
    #[boxed]
    pub(crate) async fn draw_whole(
        &self,
        condition: &str,
        wanted: u64,
    ) -> Result<(Drawn, bool), QueryError> {
        let is_hexadecimal = |prefix: &str| {
            prefix.len() == 2 && prefix.bytes().all(|it| b"0123456789abcdef".contains(&it))
        };
        let all = self.select::<Count>(format!(
            "SELECT CASE WHEN ascii(trace_id) < 128 AND ascii(substr(trace_id, 2)) < 128 THEN left(trace_id, 2) END AS prefix,
               count(*) AS events FROM events WHERE {condition} GROUP BY 1"
        ));
        let all = all.await?;
        let events = all.iter().map(|one| one.events).sum();
        let mean = events as f64 / PREFIXES as f64;
        // Ids that begin with a time or with zeros share a prefix.
        let are_random = all.iter().all(|one| {
            one.prefix.as_deref().is_some_and(is_hexadecimal)
                && one.events as f64 <= 3.0 * mean + 8.0 * mean.sqrt()
        });
        Ok((
            self.among_all(condition, events, wanted, are_random)
                .await?,
            are_random,
        ))
    }

    /// From one range of trace ids, if those may be random and it has its share of the events.
    async fn among_all(
        &self,
        condition: &str,
        events: u64,
        wanted: u64,
        may_be_random: bool,
    ) -> Result<Drawn, QueryError> {
        let whole = self.whole(events, wanted);
        let share = (RANGE_EVENTS * whole.kept).min(RANGE_SHARE_MAX);
        if !may_be_random || whole.kept > share {
            return Ok(whole);
        }
        let end = format!("{:08x}", rounded(share * f64::from(u32::MAX)));
        let found = self
            .count(&format!("{condition} AND trace_id < '{end}'"))
            .await? as f64;
        // The events of a trace come together, so the count varies more than that of single ones.
        let expected = share * events as f64;
        if (found - expected).abs() > (10.0 * expected.sqrt()).min(expected / 5.0) {
            return Ok(whole);
        }
        Ok(Drawn {
            share,
            kept: (wanted as f64 / found).min(1.0),
            before_trace: Some(end),
            ..whole
        })
    }

    /// The same for events that only serve as a comparison. If they are many and dense and it `may_estimate`,
    /// they are not counted. Returns whether that was so, and the number of runs if they come from those.
    #[boxed]
    pub(crate) async fn draw_others(
        &self,
        condition: &str,
        wanted: u64,
        may_estimate: bool,
        may_be_random: bool,
    ) -> Result<(Drawn, bool, Option<usize>), QueryError> {
        if may_estimate
            && let Some((drawn, runs)) = self.draw_dense(condition, wanted, may_be_random).await?
        {
            return Ok((drawn, true, runs));
        }
        let events = self.count(condition).await?;
        Ok((
            self.among_all(condition, events, wanted, may_be_random)
                .await?,
            false,
            None,
        ))
    }

    async fn draw_dense(
        &self,
        condition: &str,
        wanted: u64,
        may_be_random: bool,
    ) -> Result<Option<(Drawn, Option<usize>)>, QueryError> {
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
        let in_range = self
            .among_all(condition, events, wanted, may_be_random)
            .await?;
        if in_range.before_trace.is_some() {
            return Ok(Some((in_range, None)));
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
            before_trace: None,
        };
        // With fewer, the first sample has met a burst.
        Ok((found >= wanted).then_some((drawn, Some(runs))))
    }

    fn whole(&self, events: u64, wanted: u64) -> Drawn {
        Drawn {
            reader: self.clone(),
            share: 1.0,
            kept: (wanted as f64 / events as f64).min(1.0),
            events,
            before_trace: None,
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
