//! The bins of some durations as bytes. Two such values are added by joining them, without decoding.

use arrow::array::Float64Array;

use super::{Bin, Tally, WEIGHT_ONE};

/// So many bins or bytes wait until they are added up.
const OPEN_BINS_MAX: usize = 2_048;
const ENCODED_BYTES_MAX: usize = 32 << 10;
/// The first byte of a bin with one span that was not sampled, which has only its duration.
const SINGLE: u8 = 1;
/// That of any other. Those from 2 up to it are the number of spans without sampling, before both durations.
const WEIGHTED: u8 = u8::MAX;

/// Some durations. A bin may be there several times.
#[derive(Debug, Default)]
pub struct Durations {
    open: Vec<(i64, Bin)>,
    encoded: Vec<u8>,
    /// The values that `encoded` was joined from.
    parts: usize,
}

impl Durations {
    /// Adds spans.
    pub fn add(&mut self, durations_ms: &Float64Array, weights: &Float64Array) {
        let spans = durations_ms.iter().zip(weights);
        let bins = spans.filter_map(|(ms, weight)| Bin::new(weight?, 1.0, ms?, ms?).numbered());
        self.open.extend(bins);
        if self.open.len() > OPEN_BINS_MAX {
            self.add_up();
        }
    }

    /// Adds a result of [`Self::encode`]. Of other bytes, only the start that looks like one counts.
    pub fn join(&mut self, encoded: &[u8]) {
        self.encoded.extend_from_slice(encoded);
        self.parts += 1;
        if self.encoded.len() > ENCODED_BYTES_MAX {
            self.add_up();
        }
    }

    /// With `is_kept`, it has each bin once.
    pub fn encode(&mut self, is_kept: bool) -> Vec<u8> {
        if !self.open.is_empty() || is_kept && self.parts > 1 {
            self.add_up();
        }
        let mut all = self.encoded.clone();
        for (_, bin) in &self.open {
            let is_plain = |spans: &u8| bin.weight == u128::from(*spans) * u128::from(WEIGHT_ONE);
            let first = u8::try_from(bin.spans)
                .ok()
                .filter(is_plain)
                .unwrap_or(WEIGHTED);
            all.push(first);
            if first == WEIGHTED {
                all.extend(bin.weight.to_le_bytes());
                all.extend(bin.spans.to_le_bytes());
            }
            all.extend(bin.shortest_ms.to_le_bytes());
            if first != SINGLE {
                all.extend(bin.longest_ms.to_le_bytes());
            }
        }
        all
    }

    /// The nearest rank, within 2 %.
    pub fn percentile(&mut self, percent: f64) -> Option<f64> {
        self.add_up();
        let (counts, bins) = (Vec::new(), std::mem::take(&mut self.open));
        let tally = Tally { counts, bins };
        let found = tally.percentile(percent);
        self.open = tally.bins;
        found
    }

    /// The memory in use.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.open.capacity() * size_of::<(i64, Bin)>() + self.encoded.capacity()
    }

    fn add_up(&mut self) {
        let encoded = std::mem::take(&mut self.encoded);
        let mut rest = &encoded[..];
        self.open
            .extend(std::iter::from_fn(|| decode(&mut rest)).filter_map(Bin::numbered));
        // This sort merges the parts, which are in order.
        self.open.sort_by_key(|(number, _)| *number);
        self.open.dedup_by(|(number, bin), (first, all)| {
            if number == first {
                all.add(*bin);
            }
            number == first
        });
        self.parts = 0;
    }
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (first, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(*first)
}

fn decode(bytes: &mut &[u8]) -> Option<Bin> {
    let [first] = take(bytes)?;
    let (weight, spans) = match first {
        WEIGHTED => (
            u128::from_le_bytes(take(bytes)?),
            i64::from_le_bytes(take(bytes)?),
        ),
        _ => (u128::from(first) * u128::from(WEIGHT_ONE), i64::from(first)),
    };
    let shortest_ms = f64::from_le_bytes(take(bytes)?);
    let longest_ms = match first {
        SINGLE => shortest_ms,
        _ => f64::from_le_bytes(take(bytes)?),
    };
    Some(Bin {
        weight,
        spans,
        shortest_ms,
        longest_ms,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joined_parts_have_the_percentiles_of_all_and_any_bytes_are_read() {
        let (mut all, mut joined) = (Durations::default(), Durations::default());
        for part in 0..60_u32 {
            let ms = Float64Array::from_iter_values(
                (0..part * part).map(|n| f64::from(n * n % (7 + part % 3 * 900))),
            );
            let (weights, mut own) = (
                vec![f64::from(1 + part % 7 / 6); ms.len()].into(),
                Durations::default(),
            );
            own.add(&ms, &weights);
            all.add(&ms, &weights);
            let bytes = own.encode(true);
            joined.join(&bytes);
            let mut cut = Durations::default();
            cut.join(&bytes[bytes.len().min(part as usize)..]);
            cut.percentile(50.0);
        }
        assert_eq!(joined.encode(true), all.encode(true));
        assert!(
            joined.percentile(95.0) == all.percentile(95.0)
                && all.percentile(95.0) > all.percentile(50.0)
        );
    }
}
