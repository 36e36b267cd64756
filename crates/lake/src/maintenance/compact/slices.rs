//! Divides the rows of a rewrite into slices of time, which become its row groups.
//! `docs/internals/decisions/slices.md` gives the reasons.

use std::collections::BTreeMap;

use arrow::array::AsArray as _;
use arrow::buffer::BooleanBuffer;
use arrow::datatypes::TimestampMicrosecondType;
use twox_hash::XxHash64;
use watershed_schema::Column;

use super::reader::Reader;
use super::source::{Batch, Chunks, Source};
use super::target::Target;
use crate::{LakeError, schema};

/// The slice of a row that is deleted.
const GONE: u8 = u8::MAX;
const SLICES_MAX: usize = 64;
/// The sampled rows of the shortest slice.
const SAMPLES: usize = 1_024;
/// A tenant is sliced if it has this fraction of the rows. Others would read a page in every slice.
const TENANT_SHARE: usize = 8;
/// An input is decoded once for each slice that it has rows in, and on average at most this often.
const PASSES_MAX: usize = 6;
/// A slice ends at a multiple of the first of these that fits.
const ROUND_S: [i64; 8] = [86_400, 21_600, 3_600, 600, 300, 60, 10, 1];
const BATCH: Batch = Batch {
    from_row: 0,
    bytes: 1 << 20,
    rows_max: 8_192,
};

/// The slice of each row of each input. The first slice has the tenants that are not sliced.
pub(super) struct Slices(Vec<Vec<u8>>);

impl Slices {
    /// A slice has `rows_min` to twice as many rows, unless the limits above make it longer. `gone`
    /// numbers the rows through all inputs.
    pub(super) fn of(
        inputs: &[(&Source, &Chunks)],
        to: &Target,
        rows_min: usize,
        gone: Option<&BooleanBuffer>,
    ) -> Result<Self, LakeError> {
        let unsliced = inputs.iter().map(|(source, _)| vec![0; source.rows()]);
        let mut slices = Self(unsliced.collect());
        let rows: usize = slices.0.iter().map(Vec::len).sum();
        // Metric points are read by series.
        if rows > 2 * rows_min && !to.has(Column::MetricName) {
            slices.cut(inputs, to, rows_min.max(rows / SLICES_MAX))?;
        }
        let gone = gone.into_iter().flatten();
        for (slice, is_gone) in slices.0.iter_mut().flatten().zip(gone) {
            *slice = if is_gone { GONE } else { *slice };
        }
        Ok(slices)
    }

    /// The inputs of each slice that has rows, in the order of time.
    pub(super) fn inputs(&self) -> BTreeMap<u8, Vec<usize>> {
        let mut all = BTreeMap::<_, Vec<_>>::new();
        for (input, rows) in self.0.iter().enumerate() {
            let mut has = [false; GONE as usize + 1];
            rows.iter()
                .for_each(|slice| has[usize::from(*slice)] = true);
            for slice in (0..GONE).filter(|slice| has[usize::from(*slice)]) {
                all.entry(slice).or_default().push(input);
            }
        }
        all
    }

    pub(super) fn of_row(&self, input: usize, row: usize) -> Option<u8> {
        self.0[input].get(row).copied()
    }

    fn cut(
        &mut self,
        inputs: &[(&Source, &Chunks)],
        to: &Target,
        rows_min: usize,
    ) -> Result<(), LakeError> {
        let (step, mut seen) = (rows_min.div_ceil(SAMPLES), 0);
        let mut samples = BTreeMap::<u64, Vec<i64>>::new();
        for input in inputs {
            each_row(input, to, |tenant, time_us| {
                if seen % step == 0 {
                    samples.entry(tenant).or_default().push(time_us);
                }
                seen += 1;
            })?;
        }
        samples.retain(|_, times| times.len() * step >= rows_min.max(seen / TENANT_SHARE));
        let mut times = Vec::from_iter(samples.values().flatten().copied());
        times.sort_unstable();
        let starts = starts(&times, rows_min.div_ceil(step));
        if starts.is_empty() {
            return Ok(());
        }
        for (input, slices) in inputs.iter().zip(&mut self.0) {
            let mut slices = slices.iter_mut();
            each_row(input, to, |tenant, time_us| {
                if let Some(slice) = slices.next().filter(|_| samples.contains_key(&tenant)) {
                    let number = 1 + starts.partition_point(|start| *start <= time_us);
                    *slice = u8::try_from(number).unwrap_or(0);
                }
            })?;
        }
        while self.decoded_rows() > PASSES_MAX * seen {
            let all = self.0.iter_mut().flatten();
            all.for_each(|slice| *slice = slice.div_ceil(2));
        }
        Ok(())
    }

    fn decoded_rows(&self) -> usize {
        let inputs = self.inputs().into_values().flatten();
        inputs.map(|input| self.0[input].len()).sum()
    }
}

/// Visits the hash of each row's tenant, and its time.
fn each_row(
    (source, chunks): &(&Source, &Chunks),
    to: &Target,
    mut visit: impl FnMut(u64, i64),
) -> Result<(), LakeError> {
    let columns = [Column::Ns, Column::Timestamp].map(schema::id).into_iter();
    let columns = Vec::from_iter(columns.filter_map(|id| Some((id, to.field(id)?))));
    let mut rows = Reader::new(source, chunks, &columns, BATCH);
    while let Some([tenants, times]) = rows.next()?.as_deref() {
        let times = times.as_primitive_opt::<TimestampMicrosecondType>();
        let (tenants, mut last) = (tenants.as_string_view_opt(), (None, 0));
        for (tenant, time_us) in tenants
            .into_iter()
            .flatten()
            .zip(times.into_iter().flatten())
        {
            if tenant != last.0 {
                last = (
                    tenant,
                    XxHash64::oneshot(0, tenant.unwrap_or("").as_bytes()),
                );
            }
            visit(last.1, time_us.unwrap_or(i64::MIN));
        }
    }
    Ok(())
}

/// The starts of all slices but the first, for these sorted times.
fn starts(mut times: &[i64], least: usize) -> Vec<i64> {
    let mut starts = Vec::new();
    while times.len() > 2 * least {
        let earliest = times[least].max(times[0].saturating_add(1));
        let latest = times[(2 * least).min(times.len() - least)];
        let mut round = ROUND_S.iter().filter_map(|seconds| {
            let short_by = earliest.checked_neg()?.rem_euclid(seconds * 1_000_000);
            earliest.checked_add(short_by).filter(|at| *at <= latest)
        });
        let start = round.next().unwrap_or(earliest);
        let before = times.partition_point(|time| *time < start);
        if before == 0 || before == times.len() {
            break;
        }
        starts.push(start);
        times = &times[before..];
    }
    starts
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000;

    #[test]
    fn slices_end_at_round_times() {
        let times = Vec::from_iter((7..400).map(|second| second * SECOND + 1));
        assert_eq!(
            starts(&times, 70),
            [120 * SECOND, 240 * SECOND, 320 * SECOND]
        );
    }

    #[test]
    fn slices_have_the_least_rows_and_at_most_twice_as_many() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..200 {
            let (least, mut at) = (random.usize(1..50), random.i64(-SECOND..SECOND));
            let widest = 2 << random.u8(0..40);
            let times = Vec::from_iter((0..random.usize(least..1_000)).map(|_| {
                at += random.i64(1..widest);
                at
            }));
            let starts = starts(&times, least);
            let slice = |time: &i64| starts.partition_point(|start| start <= time);
            for rows in times.chunk_by(|a, b| slice(a) == slice(b)) {
                assert!(
                    (least..=2 * least).contains(&rows.len()),
                    "{least}: {rows:?}"
                );
            }
        }
    }

    #[test]
    fn equal_and_extreme_times_stay_together() {
        for time in [i64::MIN, 0, i64::MAX] {
            assert_eq!(starts(&[time; 100], 10), [0; 0]);
        }
        assert_eq!(
            starts(&[[i64::MIN; 50], [i64::MAX; 50]].concat(), 10).len(),
            1
        );
    }
}
