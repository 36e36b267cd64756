//! Applies the rules that its events match to a batch.

use watershed_schema::wire::Malformed;
use watershed_schema::{BatchError, Column, EventBatch};
use watershed_sources::removal::{Edits, Removal, Rewriter};
use watershed_work::{ITEM_STEPS, spend};

use crate::{Action, sampling};

#[derive(Clone, Copy, Default)]
struct Fate {
    /// Set by the first rule that drops or samples the event.
    share: Option<f64>,
    is_dropped: bool,
    /// A bit for each rule that removes fields from it.
    removals: u128,
}

impl Fate {
    fn sampled(self) -> Option<f64> {
        self.share.filter(|share| *share < 1.0)
    }
}

/// The effects of rules on each event of a batch.
pub struct Fates<'a> {
    batch: &'a EventBatch,
    actions: Vec<&'a Action>,
    rows: Vec<Fate>,
    follows_sender: bool,
}

impl<'a> Fates<'a> {
    /// All events stay as they are.
    #[must_use]
    pub fn new(batch: &'a EventBatch) -> Self {
        let (actions, rows) = (Vec::new(), vec![Fate::default(); batch.len()]);
        Self {
            batch,
            actions,
            rows,
            follows_sender: true,
        }
    }

    /// Samples as release 0.1.3 does, so that traces stay whole while some nodes run it.
    pub fn ignore_trace_states(&mut self) {
        self.follows_sender = false;
    }

    /// Adds the next rule, with the indexes of the events that match it.
    pub fn add(&mut self, action: &'a Action, matches: impl Iterator<Item = usize>) {
        for at in matches {
            spend(ITEM_STEPS);
            let fate = &mut self.rows[at];
            match action {
                Action::Remove(_) => fate.removals |= 1 << self.actions.len(),
                Action::Keep(_) if fate.share.is_some() => {}
                Action::Keep(share) => {
                    fate.share = Some(*share);
                    fate.is_dropped = *share == 0.0
                        || *share < 1.0
                            && !sampling::is_kept(self.batch.row(at), *share, self.follows_sender);
                }
            }
        }
        self.actions.push(action);
    }

    /// Whether the event with this index is not stored.
    #[must_use]
    pub fn is_dropped(&self, at: usize) -> bool {
        self.rows[at].is_dropped
    }

    /// The events that stay, if any do.
    ///
    /// # Errors
    /// When the changes make the batch too large.
    pub fn apply(&self) -> Result<Option<EventBatch>, BatchError> {
        let kept = Vec::from_iter((0..self.rows.len()).filter(|at| !self.is_dropped(*at)));
        let is_changed =
            |at: &usize| self.rows[*at].removals != 0 || self.rows[*at].sampled().is_some();
        if !kept.iter().any(is_changed) {
            let is_whole = kept.len() == self.rows.len();
            return Ok(if is_whole {
                Some(self.batch.clone())
            } else {
                self.batch.select(&kept)
            });
        }
        let (mut removal, mut rewriter) = (Removal::new(self.batch), Rewriter::new(self.batch));
        for at in kept {
            let (row, mut edits) = (self.batch.row(at), self.edits(at, &mut removal)?);
            if let Some(share) = self.rows[at].sampled() {
                let data = edits.result(row, Column::Data)?.unwrap_or_default();
                if let Some(data) = sampling::weighted(row, &data, share, self.follows_sender) {
                    edits.set(Column::Data, data);
                }
            }
            rewriter.add(row, &edits)?;
        }
        rewriter.finish().map(Some)
    }

    /// The columns from which the rules remove something in the event with this index.
    #[must_use]
    pub fn changed_columns(&self, at: usize) -> Vec<Column> {
        let edits = self.edits(at, &mut Removal::new(self.batch));
        (edits.and_then(|edits| edits.columns(self.batch.row(at)))).unwrap_or_default()
    }

    fn edits(&self, at: usize, removal: &mut Removal<'a>) -> Result<Edits<'a>, Malformed> {
        let (mut fields, mut left) = (Vec::new(), self.rows[at].removals);
        if left == 0 {
            return Ok(Edits::default());
        }
        while left != 0 {
            if let Action::Remove(own) = self.actions[left.trailing_zeros() as usize] {
                spend(own.len());
                fields.extend(own);
            }
            left &= left - 1;
        }
        removal.edits(at, &fields)
    }
}
