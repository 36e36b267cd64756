//! Chooses the packs that have the events of a selection.
//!
//! **Invariant:** each event is in one of them. Product events are divided by their name between the
//! prepared packs and one scan, and all other types have a scan of their own.

use std::collections::BTreeSet;

use arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::utils::disjunction;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator, cast, when};
use datafusion::prelude::{col, lit};
use watershed_schema::{Column, EventType};

use super::{Range, Selection, Source, Step, bits};
use crate::computed::NAMES;
use crate::computed::dimensions::of_dimensions;
use crate::computed::packings::{DIMENSIONS, Packing, has_id, no_text};
use crate::computed::reading::{Input, Meaning};
use crate::computed::row::{PRODUCT_TYPES, has_product_type};
use crate::computed::visits;
use crate::hot::TIER;
use crate::timelines::Wanted;
use crate::{Optimization, runtime};

impl Selection {
    /// The part that is before the range, if it has one. It takes the condition for the first bit.
    pub(super) fn earlier(&self, first: &Expr) -> Option<Self> {
        let from_us = self.range.from_us.filter(|_| self.has_earlier)?;
        let first = Step::of(first.clone());
        let range = Range {
            from_us: None,
            to_us: Some(from_us - 1),
            ..self.range
        };
        Some(Self::of(
            &self.actor,
            range,
            self.filter.clone(),
            vec![first],
        ))
    }

    /// The label and the mark as columns of the packs of visits, if it needs those.
    fn texts_of_visits(&self) -> Result<Option<[Expr; 2]>> {
        if self.label.is_none() {
            return Ok(None);
        }
        let all = visits::texts()?;
        let own = |text: &Option<Expr>| match text {
            Some(text) => Some(col(visits::NAMES[all.iter().position(|one| one == text)?])),
            None => Some(no_text()),
        };
        Ok(own(&self.label).zip(own(&self.mark)).map(Into::into))
    }
}

/// The facts about the events of a step that follow from its conditions.
struct Known {
    events: Expr,
    name: Option<String>,
    is_product: bool,
    /// Whether the prepared packs have all that it needs.
    is_prepared: bool,
}

/// The conditions that all hold if this one does.
fn parts(condition: &Expr) -> Vec<&Expr> {
    match condition {
        Expr::BinaryExpr(BinaryExpr {
            left,
            op: Operator::And,
            right,
        }) => [parts(left), parts(right)].concat(),
        Expr::BinaryExpr(BinaryExpr {
            left,
            op: Operator::Eq,
            right,
        }) if **right == lit(true) => parts(left),
        Expr::IsTrue(inner) => parts(inner),
        other => vec![other],
    }
}

/// The text in `column = '…'`.
fn value(condition: &Expr, column: Column) -> Option<&str> {
    let Expr::BinaryExpr(BinaryExpr {
        left,
        op: Operator::Eq,
        right,
    }) = condition
    else {
        return None;
    };
    let text = right.as_literal()?.try_as_str()?;
    text.filter(|_| {
        left.try_as_col()
            .is_some_and(|own| own.name() == column.name())
    })
}

impl Known {
    fn of(selection: &Selection, step: &Step, is_first: bool, is_of_visits: bool) -> Self {
        let all = Vec::from_iter(
            selection
                .filter
                .iter()
                .chain([&step.events])
                .flat_map(parts),
        );
        let is_product = |part: &&Expr| {
            let kind = value(part, Column::EventType).and_then(EventType::from_name);
            **part == has_product_type()
                || part
                    .try_as_col()
                    .is_some_and(|own| own.name() == "is_product_event")
                || kind.is_some_and(|kind| PRODUCT_TYPES.contains(&kind))
        };
        let texts = selection.label.iter().chain(&selection.mark);
        let texts = texts.filter(|_| (is_first || !selection.labels_first_step) && !is_of_visits);
        let mut needed = (selection.filter.iter().chain([&step.events]))
            .chain(&step.condition)
            .chain(texts);
        Self {
            events: step.events.clone(),
            name: all
                .iter()
                .find_map(|part| value(part, Column::EventName))
                .map(str::to_owned),
            is_product: all.iter().any(is_product),
            is_prepared: selection.actor.is_person()
                && needed.all(|one| of_dimensions(one).is_some()),
        }
    }
}

fn any_of<'a>(steps: impl IntoIterator<Item = &'a Known>) -> Option<Expr> {
    disjunction(steps.into_iter().map(|step| step.events.clone()))
}

fn is_named(names: &BTreeSet<&str>) -> Expr {
    col(Column::EventName.name()).in_list(names.iter().copied().map(lit).collect(), false)
}

fn names_time(expr: &Expr) -> bool {
    (expr.column_refs().iter()).any(|column| column.name() == Column::Timestamp.name())
}

pub(super) async fn of(selection: &Selection, source: &Source) -> Result<Vec<Input>> {
    let of_visits = selection.texts_of_visits()?;
    let known = |(at, step)| Known::of(selection, step, at == 0, of_visits.is_some());
    let steps = Vec::from_iter(selection.steps.iter().enumerate().map(known));
    let all = any_of(&steps).unwrap_or(lit(false));
    let chooser = Chooser {
        selection,
        source,
        of_visits,
    };
    let is_divided = !selection.filter.iter().any(names_time)
        && !runtime::Scope::current().is_spilling()
        && runtime::is_on(Optimization::CachedStates)
        && runtime::applies(Optimization::PreparedPacks);
    if !is_divided {
        return Ok(vec![chooser.scan(all)?]);
    }
    let mut inputs = Vec::new();
    let scanned = steps.iter().filter(|step| !step.is_prepared);
    match scanned
        .map(|step| step.name.as_deref())
        .collect::<Option<BTreeSet<_>>>()
    {
        Some(names) => {
            inputs.extend(chooser.prepared(&steps, &names)?);
            if !names.is_empty() {
                inputs.push(chooser.scan(has_product_type().and(is_named(&names)).and(all))?);
            }
        }
        None => inputs.push(chooser.scan(has_product_type().and(all))?),
    }
    let mut others = Vec::from_iter(steps.iter().filter(|step| !step.is_product));
    let names = others.iter().map(|step| step.name.as_deref());
    if let Some(names) = names
        .collect::<Option<BTreeSet<_>>>()
        .filter(|names| !names.is_empty())
    {
        let absent = (source
            .packings
            .absent_from_others(names, selection.range.condition()))
        .await?;
        others.retain(|step| !absent.contains(step.name.as_deref().unwrap_or_default()));
    }
    if let Some(others) = any_of(others) {
        inputs.push(chooser.scan((!has_product_type()).and(others))?);
    }
    Ok(inputs)
}

struct Chooser<'a> {
    selection: &'a Selection,
    source: &'a Source,
    of_visits: Option<[Expr; 2]>,
}

impl Chooser<'_> {
    fn input(&self, packing: Packing, meaning: Meaning) -> Input {
        let Range { from_us, to_us, .. } = self.selection.range;
        Input {
            packing,
            meaning,
            wanted: Wanted::within(from_us, to_us),
        }
    }

    /// A scan of the selected events that meet a condition.
    fn scan(&self, events: Expr) -> Result<Input> {
        let (selection, source) = (self.selection, self.source);
        let actor = (!selection.actor.is_person()).then(|| selection.actor.id.clone());
        let has_actor =
            (!selection.has_unknown).then(|| actor.clone().map_or_else(has_id, Expr::is_not_null));
        let condition = (selection.filter.iter().cloned().chain(has_actor)).fold(events, Expr::and);
        let are_alike = (selection.steps.windows(2)).all(|pair| pair[0].events == pair[1].events);
        let met = |step: &Step| match are_alike {
            true => step.condition.clone().unwrap_or(lit(true)),
            false => step.whole(),
        };
        let mut texts = vec![bits(selection.steps.iter().map(met))?];
        for text in [&selection.label, &selection.mark] {
            texts.push(match text.clone() {
                Some(text) if selection.labels_first_step => {
                    when(met(&selection.steps[0]), text).end()?
                }
                text => text.unwrap_or_else(no_text),
            });
        }
        texts.push(col(TIER));
        let used = texts
            .iter()
            .chain(&actor)
            .chain([&condition])
            .flat_map(Expr::column_refs);
        let is_joined = used
            .into_iter()
            .any(|column| NAMES[..4].contains(&column.name()));
        let rows = if is_joined {
            &source.events
        } else {
            &source.rows
        };
        let is_cut = names_time(&condition);
        let condition = selection
            .range
            .condition()
            .into_iter()
            .fold(condition, Expr::and);
        let packing = source.packings.rows(rows, condition, actor, texts)?;
        Ok(self.input(
            if is_cut {
                packing.cut_by_range()
            } else {
                packing
            },
            Meaning::Events(None),
        ))
    }

    /// The prepared packs, for the product events that have none of the `scanned` names.
    fn prepared(&self, steps: &[Known], scanned: &BTreeSet<&str>) -> Result<Vec<Input>> {
        let (selection, source) = (self.selection, self.source);
        let is_read = |step: &&Known| {
            !step
                .name
                .as_deref()
                .is_some_and(|name| scanned.contains(name))
        };
        let read = Vec::from_iter(steps.iter().filter(is_read));
        let Some(mut wanted) = any_of(read.iter().copied()) else {
            return Ok(Vec::new());
        };
        wanted = selection.filter.iter().cloned().fold(wanted, Expr::and);
        if !scanned.is_empty() {
            wanted = wanted.and(is_named(scanned).is_not_true());
        }
        // A step that needs other columns has a scanned name, so it has no event here.
        let own = |expr: &Expr, otherwise| of_dimensions(expr).unwrap_or(otherwise);
        let met = bits(
            selection
                .steps
                .iter()
                .map(|step| own(&step.whole(), lit(false))),
        )?;
        let [label, mark] = self.of_visits.clone().unwrap_or_else(|| {
            [&selection.label, &selection.mark].map(|text| {
                let text = text.as_ref().map(|text| own(text, no_text()));
                cast(text.unwrap_or_else(no_text), DataType::Utf8)
            })
        });
        let values = vec![
            when(own(&wanted, lit(false)), met).end()?,
            label,
            mark,
            col(TIER),
        ];
        if self.of_visits.is_some() {
            let columns = [&DIMENSIONS[..], &visits::NAMES].concat();
            let meaning = Meaning::Events(Some(source.packings.compiled(&columns, values)?));
            let packing = source.packings.visits(selection.range.condition())?;
            return Ok(vec![self.input(packing, meaning)]);
        }
        let compiled = source.packings.compiled(&DIMENSIONS, values)?;
        let names = read.iter().map(|step| step.name.as_deref());
        let names = match names.collect::<Option<BTreeSet<_>>>() {
            Some(names) => Vec::from_iter(names.into_iter().map(Some)),
            None => vec![None],
        };
        let input = |name| {
            let packing = source.packings.product(name, selection.range.condition())?;
            Ok(self.input(packing, Meaning::Events(Some(compiled.clone()))))
        };
        names.into_iter().map(input).collect()
    }
}
