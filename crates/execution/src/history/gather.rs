//! Collects the events with the lowest sequence numbers, as many as fit into a stream's buffer.

use arrow::array::RecordBatch;
use watershed_lake::ShardRows;
use watershed_schema::{BatchBuilder, Column, Seq};

use super::files;
use super::kept::{Kept, Sealed};
use crate::limits::allowance::Allowance;
use crate::{QueryError, encode};

/// Bytes that are compressed together. Their events are neighbours, so a page opens few others.
const SLICE_BYTES: usize = 96 << 10;

/// The events collected so far.
#[derive(Debug)]
pub(super) struct Gather {
    /// The range still needed; its end moves down whenever the buffer is full.
    wanted: ShardRows,
    slices: Vec<Sealed>,
    bytes_max: usize,
}

impl Gather {
    pub(super) fn new(wanted: &ShardRows, bytes_max: usize) -> Self {
        Self {
            wanted: wanted.clone(),
            slices: Vec::new(),
            bytes_max,
        }
    }

    pub(super) fn wanted(&self) -> &ShardRows {
        &self.wanted
    }

    /// Whether events from this number on are for later: they are beyond its end, or it is full enough to end there.
    pub(super) fn ends_before(&mut self, from: Seq) -> Result<bool, QueryError> {
        if from < self.wanted.to && from > self.wanted.from && self.bytes() >= self.bytes_max / 2 {
            self.end(from)?;
        }
        Ok(from >= self.wanted.to)
    }

    pub(super) fn add(&mut self, rows: &RecordBatch) -> Result<(), QueryError> {
        let rows = files::exactly(rows, &self.wanted)?;
        let mut order = Vec::from_iter(files::numbers(&rows)?.zip(0..));
        order.sort_unstable();
        let (seqs, order): (Vec<_>, Vec<usize>) = order.into_iter().unzip();
        // The position is not part of an event: rows of the hot tier have no such columns.
        let columns = encode::columns(&rows, |column| {
            !matches!(column, Column::Shard | Column::Sequence)
        });
        let mut at = 0;
        while at < seqs.len() {
            let (from, mut batch) = (
                at,
                BatchBuilder::new(self.wanted.tenant.clone(), SLICE_BYTES + 4_096),
            );
            while at < seqs.len() && batch.bytes() < SLICE_BYTES {
                encode::add(&mut batch, &columns, order[at]);
                at += 1;
            }
            let events = batch
                .finish()
                .map_err(|error| QueryError::Internal(format!("row in the lake: {error}")))?;
            self.slices
                .push(Sealed::new(&events, seqs[from..at].to_vec()));
        }
        while self.bytes() > self.bytes_max && self.events() > 1 {
            self.halve()?;
        }
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.slices.iter().map(Sealed::bytes).sum()
    }

    fn events(&self) -> usize {
        self.slices.iter().map(|slice| slice.seqs().len()).sum()
    }

    /// The upper half is for later.
    fn halve(&mut self) -> Result<(), QueryError> {
        let mut seqs: Vec<_> = self.slices.iter().flat_map(Sealed::seqs).copied().collect();
        let half = seqs.len().div_ceil(2);
        let (_, middle, _) = seqs.select_nth_unstable(half);
        let middle = *middle;
        self.end(middle)
    }

    /// It ends before this number.
    fn end(&mut self, to: Seq) -> Result<(), QueryError> {
        self.wanted.to = to;
        let mut below = Vec::with_capacity(self.slices.len());
        for slice in std::mem::take(&mut self.slices) {
            if slice.seqs().iter().all(|seq| *seq < to) {
                below.push(slice);
            } else if let Some(part) = slice.opened(|seq| seq < to)? {
                below.push(Sealed::new(&part.events, part.seqs));
            }
        }
        self.slices = below;
        Ok(())
    }

    /// The positions that a next pass can probably cover without overflowing.
    pub(super) fn next_span(&self) -> u64 {
        let (span, bytes_max) = (self.wanted.to.0 - self.wanted.from.0, self.bytes_max as u64);
        let bytes = (self.bytes() as u64).max(bytes_max / 16).max(1);
        (span.saturating_mul(bytes_max / 8 * 7) / bytes).max(1)
    }

    /// The collected events.
    pub(super) fn kept(self, allowance: Allowance) -> Kept {
        Kept::new(self.slices, self.wanted.to, allowance)
    }
}

#[cfg(test)]
mod tests {
    use watershed_schema::arrow::ColumnsBuilder;
    use watershed_schema::{ShardId, TenantId};

    use super::*;
    use crate::limits::allowance::Allowances;

    /// Ten kilobytes that are kept as long as they are.
    fn incompressible(seed: u64) -> String {
        let mut random = fastrand::Rng::with_seed(seed);
        (0..10_000).map(|_| random.alphanumeric()).collect()
    }

    fn rows(seqs: &[u64]) -> RecordBatch {
        let mut batch = BatchBuilder::new(TenantId::default(), 0);
        for seq in seqs {
            batch.row(None, |row| {
                row.str(Column::Id, &format!("{seq}"));
                row.str(Column::Ns, "default");
                row.str(Column::EventType, "log");
                row.str(Column::EventName, &incompressible(*seq));
                row.int(Column::Timestamp, 1);
            });
        }
        let batch = batch.finish().unwrap();
        let mut columns = ColumnsBuilder::new(Column::ALL);
        columns
            .extend(
                batch
                    .rows()
                    .zip(seqs)
                    .map(|(row, seq)| (ShardId(3), Seq(*seq), row)),
            )
            .unwrap();
        columns.finish()
    }

    fn wanted(from: u64, to: u64) -> ShardRows {
        ShardRows {
            tenant: TenantId::default(),
            shard: ShardId(3),
            from: Seq(from),
            to: Seq(to),
            from_us: None,
        }
    }

    /// The sequence numbers of the events, and the end.
    fn reported(gather: Gather) -> (Vec<u64>, u64) {
        let mut kept = gather.kept(Allowances::default().take());
        let (mut seqs, mut at) = (Vec::new(), Seq(0));
        let mut page = kept.page(at).unwrap();
        while !page.is_over() || at < kept.to() {
            if page.is_over() {
                page = kept.page(at).unwrap();
            }
            let step = page.step(&TenantId::default(), at).unwrap();
            assert!(
                step.blocks
                    .iter()
                    .map(|(_, batch)| batch.body().len())
                    .sum::<usize>()
                    <= 2 << 20,
                "a step is short"
            );
            for (first, batch) in step.blocks {
                for (place, row) in (first.0..).zip(batch.rows()) {
                    assert_eq!(
                        row.get(Column::Id).unwrap().unwrap().as_str(),
                        Some(place.to_string().as_str())
                    );
                    seqs.push(place);
                }
            }
            at = step.to;
        }
        (seqs, at.0)
    }

    #[test]
    fn a_page_is_what_has_the_lowest_numbers_and_is_within_its_memory() {
        let mut gather = Gather::new(&wanted(10, 10_000), 4 << 20);
        // Numbers of 10 to 1 009 in another order, and what is not wanted.
        let mixed: Vec<u64> = (0..1_000).map(|n| 10 + n * 7 % 1_000).collect();
        for some in mixed.chunks(10) {
            gather.add(&rows(some)).unwrap();
            assert!(gather.bytes() <= 4 << 20);
        }
        gather.add(&rows(&[3, 20_000])).unwrap();
        let (seqs, to) = reported(gather);
        assert!(seqs.len() > 100 && seqs.len() < 500, "{}", seqs.len());
        assert_eq!(
            seqs,
            (10..10 + seqs.len() as u64).collect::<Vec<_>>(),
            "the lowest, each once"
        );
        assert_eq!(
            to,
            seqs.last().unwrap() + 1,
            "what is left begins behind them"
        );
    }

    #[test]
    fn it_ends_where_the_next_file_begins_once_it_is_full_enough() {
        let mut gather = Gather::new(&wanted(1, 100), 1 << 20);
        gather.add(&rows(&[5, 2, 9, 200])).unwrap();
        assert!(!gather.ends_before(Seq(6)).unwrap(), "it fits");
        gather.bytes_max = 50_000;
        assert!(gather.ends_before(Seq(6)).unwrap());
        assert_eq!(reported(gather), (vec![2, 5], 6));
        let empty = Gather::new(&wanted(1, 100), 1);
        assert_eq!(
            reported(empty),
            (vec![], 100),
            "nothing is there, and the whole range is covered"
        );
    }

    #[test]
    fn one_event_that_is_longer_than_a_page_is_a_page() {
        let mut gather = Gather::new(&wanted(1, 100), 1);
        gather.add(&rows(&[5, 2])).unwrap();
        gather.add(&rows(&[3])).unwrap();
        assert_eq!(
            reported(gather),
            (vec![2], 3),
            "what is left begins with the next"
        );
    }
}
