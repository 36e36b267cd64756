//! The input of an evaluation, and the accounts of its memory and work.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use super::notes::{Note, Notes};
use crate::error::Result;
use crate::{Error, Series};

/// Memory is requested in multiples of this.
const GRANT_BYTES: usize = 64 << 10;
/// Values or buckets between two checks for cancellation: about a millisecond at most.
const WORK_PER_CHECK: usize = 20_000;

/// Limits an evaluation from outside.
pub trait Watch {
    /// Whether to stop.
    fn is_cancelled(&self) -> bool;
    /// Requests `bytes` in all for what the evaluator holds beyond its input. False refuses.
    fn resize(&self, bytes: usize) -> bool;
}

pub(crate) struct Context<'a> {
    input: Vec<Cell<Vec<Series>>>,
    watch: &'a dyn Watch,
    held_bytes: Rc<Cell<usize>>,
    granted_bytes: Cell<usize>,
    work: Cell<usize>,
    notes: RefCell<Notes>,
    pub(super) is_instant: bool,
    /// Whether the query may read a name that is due to be removed.
    pub(super) reads_name: bool,
}

/// Memory that counts as held until this is dropped.
pub(super) struct Lease {
    held_bytes: Rc<Cell<usize>>,
    bytes: usize,
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.held_bytes.update(|held| held - self.bytes);
    }
}

impl<'a> Context<'a> {
    pub(crate) fn new(
        input: Vec<Vec<Series>>,
        watch: &'a dyn Watch,
        is_instant: bool,
        reads_name: bool,
    ) -> Self {
        Self {
            input: input.into_iter().map(Cell::new).collect(),
            watch,
            held_bytes: Rc::default(),
            granted_bytes: Cell::new(0),
            work: Cell::new(WORK_PER_CHECK),
            notes: RefCell::default(),
            is_instant,
            reads_name,
        }
    }

    /// The series of a selector in the order of their labels, so that sums and ties do not depend
    /// on the order of the input.
    pub(super) fn take(&self, selector: usize) -> Result<impl Iterator<Item = Series> + use<>> {
        let series = self.input[selector].take();
        // Comparing the labels as one run of bytes is several times faster.
        let bytes: usize = series.iter().map(|series| series.labels.bytes()).sum();
        let _keys = self.lease(bytes + series.len() * size_of::<[usize; 5]>())?;
        let (mut keys, mut ends) = (Vec::with_capacity(bytes), vec![0]);
        for series in &series {
            self.work(series.labels.iter().len())?;
            for text in series.labels.iter().flat_map(|(name, value)| [name, value]) {
                keys.extend_from_slice(text.as_bytes());
                keys.push(0);
            }
            ends.push(keys.len());
        }
        let keys = ends.windows(2).map(|ends| &keys[ends[0]..ends[1]]);
        let mut order: Vec<_> = keys.zip(0_usize..).collect();
        order.sort_unstable();
        let order: Vec<_> = order.iter().map(|(_, at)| *at).collect();
        let mut series: Vec<_> = series.into_iter().map(Some).collect();
        Ok(order.into_iter().filter_map(move |at| series[at].take()))
    }

    /// Counts values that are processed, and stops a cancelled query.
    #[inline]
    pub(super) fn work(&self, values: usize) -> Result {
        self.work.update(|work| work + values);
        if self.work.get() >= WORK_PER_CHECK {
            self.work.set(0);
            if self.watch.is_cancelled() {
                return Err(Error::Cancelled);
            }
        }
        Ok(())
    }

    pub(super) fn empty_lease(&self) -> Lease {
        Lease {
            held_bytes: Rc::clone(&self.held_bytes),
            bytes: 0,
        }
    }

    pub(super) fn lease(&self, bytes: usize) -> Result<Lease> {
        let mut lease = self.empty_lease();
        self.grow(&mut lease, bytes)?;
        Ok(lease)
    }

    pub(super) fn grow(&self, lease: &mut Lease, bytes: usize) -> Result {
        lease.bytes += bytes;
        self.held_bytes.update(|held| held + bytes);
        let (held, granted) = (self.held_bytes.get(), self.granted_bytes.get());
        if held > granted || held + 16 * GRANT_BYTES < granted / 2 {
            let wanted = (held + held / 8).next_multiple_of(GRANT_BYTES);
            if !self.watch.resize(wanted) {
                return Err(Error::Memory);
            }
            self.granted_bytes.set(wanted);
        }
        Ok(())
    }

    /// Adds a warning or an info about a metric, an operator or a value.
    pub(super) fn note(&self, note: Note, subject: &str) {
        self.notes.borrow_mut().add(note, subject);
    }

    /// The warnings and the infos.
    pub(crate) fn notes(self) -> (Vec<String>, Vec<String>) {
        self.notes.into_inner().texts()
    }
}
