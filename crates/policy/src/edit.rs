//! Applies the rules that its events match to a batch.

use std::collections::HashMap;

use watershed_schema::payload::to_json;
use watershed_schema::wire::Malformed;
use watershed_schema::{
    BatchBuilder, BatchError, Column, EventBatch, EventWriter, Projection, Row, Value,
};
use watershed_work::{ITEM_STEPS, spend};

use crate::field::without;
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
        }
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
                        || *share < 1.0 && !sampling::is_kept(self.batch.row(at), *share);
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
        let all = Projection::new(Column::ALL);
        let mut builder = BatchBuilder::new(self.batch.tenant().clone(), self.batch.body().len());
        let (mut known, mut failed) = (HashMap::new(), None);
        for at in kept {
            let (row, fate) = (self.batch.row(at), self.rows[at]);
            spend(row.own.len());
            let mut copy = |part, skipped, to: &mut EventWriter<'_>| {
                failed = self
                    .copy(part, &all, fate.removals, skipped, to)
                    .err()
                    .or(failed);
            };
            let shared = row.shared.map(|part| {
                let place = known.entry((part.as_ptr(), fate.removals));
                *place.or_insert_with(|| builder.shared(|to| copy(part, None, to)))
            });
            let data = fate
                .sampled()
                .and_then(|share| self.weighted(row, fate.removals, share));
            builder.row(shared, |to| {
                copy(row.own, data.as_ref().map(|_| Column::Data), to);
                data.iter().for_each(|data| to.json(Column::Data, data));
            });
        }
        failed.map_or_else(
            || builder.finish().map(Some),
            |malformed| Err(malformed.into()),
        )
    }

    /// The paths to remove from a column; `None` if the whole column goes.
    fn paths(&self, removals: u128, column: Column) -> Option<Vec<&str>> {
        let (mut paths, mut left) = (Vec::new(), removals);
        while left != 0 {
            if let Action::Remove(fields) = self.actions[left.trailing_zeros() as usize] {
                spend(fields.len());
                for field in fields.iter().filter(|field| field.column == column) {
                    paths.push(field.path.as_deref()?);
                }
            }
            left &= left - 1;
        }
        Some(paths)
    }

    fn weighted(&self, row: Row<'_>, removals: u128, share: f64) -> Option<String> {
        let mut data = String::new();
        if let Some(paths) = self.paths(removals, Column::Data)
            && let Some(Value::Payload(payload)) = row.get(Column::Data).ok()?
        {
            to_json(payload, &mut data).ok()?;
            data = (!paths.is_empty())
                .then(|| without(&data, &paths))
                .flatten()
                .unwrap_or(data);
        }
        sampling::weighted(&data, share)
    }

    fn copy(
        &self,
        own: &[u8],
        all: &Projection,
        removals: u128,
        skipped: Option<Column>,
        to: &mut EventWriter<'_>,
    ) -> Result<(), Malformed> {
        let mut result = Ok(());
        Row { shared: None, own }.visit(all, |place, value| {
            let column = Column::ALL[place];
            if let Some(paths) = self
                .paths(removals, column)
                .filter(|_| skipped != Some(column))
            {
                result = result.and(copy_without(column, value, &paths, to));
            }
        })?;
        result
    }
}

fn copy_without(
    column: Column,
    value: Value<'_>,
    paths: &[&str],
    to: &mut EventWriter<'_>,
) -> Result<(), Malformed> {
    // Without escapes, a document that has a path has its last part.
    let may_have = |bytes: &[u8]| {
        let has = |part: &str| {
            spend(bytes.len());
            memchr::memmem::find(bytes, part.as_bytes()).is_some()
        };
        !paths.is_empty()
            && (has("\\")
                || paths
                    .iter()
                    .filter_map(|path| path.rsplit('.').next())
                    .any(has))
    };
    match value {
        Value::Text(json) if may_have(json.as_bytes()) => {
            to.str(column, without(json, paths).as_deref().unwrap_or(json));
        }
        Value::Payload(payload) if may_have(payload) => {
            let mut json = String::new();
            to_json(payload, &mut json)?;
            match without(&json, paths) {
                Some(json) => to.json(column, &json),
                None => to.value(column, value),
            }
        }
        _ => to.value(column, value),
    }
    Ok(())
}
