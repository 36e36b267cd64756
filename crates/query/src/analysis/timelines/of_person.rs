//! Conditions and labels that depend only on a person's traits. They need no join, and no event is read for them.

use std::sync::Arc;

use arrow::array::{AsArray as _, StringArray};
use arrow::datatypes::{DataType, Int64Type};
use datafusion::common::{HashMap, Result};
use datafusion::logical_expr::expr_rewriter::unnormalize_col;
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{Expr, cast, when};
use datafusion::prelude::lit;

use super::{Selection, Source, Timeline, bits};
use crate::QueryError;
use crate::computed::dimensions::names_only;
use crate::computed::packings::no_text;
use crate::computed::reading::{Compiled, Numbered};
use crate::computed::{PERSON, reads_packs};

/// Further results are computed each time, so that their memory needs no account.
const KNOWN_MAX: usize = 4_096;
const KNOWN_TRAITS_MAX: usize = 32;

pub(super) struct OfPerson {
    /// The steps that the person can take, or null if the filter fails, and the label.
    compiled: Compiled,
    has_label: bool,
    /// By the numbers of the traits.
    known: HashMap<Vec<u32>, Option<(u32, u32)>>,
    /// Those of the last person.
    traits: Vec<u32>,
}

fn is_own(expr: &Expr) -> bool {
    expr.any_column_refs() && names_only(expr, &[PERSON])
}

/// Removes such parts from a condition, and returns them.
fn take_own(condition: &mut Option<Expr>) -> Option<Expr> {
    let parts = condition
        .take()
        .into_iter()
        .flat_map(split_conjunction_owned);
    let (own, others): (Vec<_>, Vec<_>) = parts.partition(is_own);
    *condition = conjunction(others);
    conjunction(own)
}

impl OfPerson {
    /// Removes them from a selection.
    pub(super) fn take_from(selection: &mut Selection, source: &Source) -> Result<Option<Self>> {
        if !(selection.actor.is_person() && source.needs.has(PERSON) && reads_packs(&source.needs))
        {
            return Ok(None);
        }
        let (filter, label) = (
            take_own(&mut selection.filter),
            selection.label.take_if(|one| is_own(one)),
        );
        let steps = Vec::from_iter(
            selection
                .steps
                .iter_mut()
                .map(|step| take_own(&mut step.condition)),
        );
        if filter.is_none() && label.is_none() && steps.iter().all(Option::is_none) {
            return Ok(None);
        }
        let has_label = label.is_some();
        let steps = bits(steps.into_iter().map(|own| own.unwrap_or(lit(true))))?;
        let values = [
            when(filter.unwrap_or(lit(true)), steps).end()?,
            cast(label.unwrap_or_else(no_text), DataType::Utf8),
        ];
        Ok(Some(Self {
            compiled: source
                .packings
                .compiled(&[PERSON], values.map(unnormalize_col).into())?,
            has_label,
            known: HashMap::default(),
            traits: Vec::new(),
        }))
    }

    pub(super) fn apply(
        &mut self,
        person: &mut Timeline,
        texts: &mut Numbered,
    ) -> Result<(), QueryError> {
        texts.traits_of(person, &mut self.traits);
        let found = match self.known.get(&self.traits) {
            Some(found) => *found,
            None => {
                let json = Arc::new(StringArray::from(vec![texts.traits.json(&self.traits)]));
                let values = self
                    .compiled
                    .of(vec![json])
                    .map_err(|error| QueryError::of(error, 0))?;
                let steps = values[0]
                    .as_primitive::<Int64Type>()
                    .iter()
                    .flatten()
                    .next();
                let steps = steps.and_then(|steps| u32::try_from(steps).ok());
                let found = steps.map(|steps| (steps, texts.labels.code(values[1].as_string(), 0)));
                if self.known.len() < KNOWN_MAX && self.traits.len() <= KNOWN_TRAITS_MAX {
                    self.known.insert(self.traits.clone(), found);
                }
                found
            }
        };
        let Some((steps, label)) = found else {
            person.events.clear();
            return Ok(());
        };
        for event in &mut person.events {
            event.steps &= steps;
            if self.has_label {
                event.label = label;
            }
        }
        Ok(())
    }
}
