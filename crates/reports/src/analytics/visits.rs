//! Visits by their origin, with the conversions and the revenue that followed in them.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use datafusion::common::HashMap;
use serde::Serialize;
use watershed_panels::Origin;
use watershed_query::QueryError;
use watershed_query::analysis::field::{self, Actor};
use watershed_query::analysis::range::Range;
use watershed_query::analysis::visits::{price, revenue};
use watershed_query::analysis::{Entry, Texts, Timeline, filter};
use watershed_schema::proto;

use super::journeys::{Journeys, Report, gap_us, is_marked};
use super::origin;
use super::statistics::share;
use super::step::{ANY, Step};

/// Amounts are added as integers of this many units, so that a sum does not depend on the order of events.
const UNITS: f64 = 1e9;
/// With larger amounts, those sums could overflow.
const AMOUNT_MAX: f64 = 1e15;
/// An estimate of the memory of one count, in its map and in the response.
const COUNT_BYTES: usize = 160;

/// The visits to count. Those of people are followed, with the default gap.
#[derive(Clone, Debug)]
pub struct VisitsRequest {
    /// The field that they are split by.
    pub by: Origin,
    /// An SQL condition for the product events that are conversions. The default is those with revenue.
    pub conversion: Option<String>,
    /// SQL conditions for the events that form visits.
    pub filters: Vec<String>,
    /// The inclusive bounds of the visits' beginnings, in microseconds.
    pub range_us: (i64, i64),
    /// The most groups in the response.
    pub limit: usize,
}

/// The groups with the most visits.
#[derive(Debug)]
pub struct VisitsResponse {
    /// The largest first.
    pub groups: Vec<VisitGroup>,
    /// The groups beyond the limit.
    pub left_out: usize,
    /// Whether any visit has a conversion, also one in those groups.
    pub has_conversions: bool,
    /// Conversions whose revenue is no number, or too large.
    pub skipped: u64,
}

/// The visits with one value.
#[derive(Debug, Serialize)]
pub struct VisitGroup {
    /// None for visits without a page view.
    pub group: Option<String>,
    /// Their number.
    pub visits: u64,
    /// Those that have a conversion. It is unknown if the default conversion occurs nowhere.
    pub conversions: Option<u64>,
    /// Their share.
    pub conversion_rate: Option<f64>,
    /// The sum of each currency, by its code. The empty code is for amounts without one.
    pub revenue: BTreeMap<String, f64>,
}

#[derive(Debug)]
pub(super) struct Visits {
    journeys: Journeys,
    is_conversion_named: bool,
    limit: usize,
}

#[derive(Default)]
pub(super) struct Counts {
    /// All visits and those with a conversion, by their label.
    visits: HashMap<u32, (u64, u64)>,
    /// Conversions, by the label of their visit and by their [`price`].
    prices: HashMap<(u32, u32), u64>,
}

#[expect(clippy::cast_possible_truncation, reason = "the amount is bounded")]
fn units(amount: &str) -> Option<i128> {
    let amount = amount.parse::<f64>().ok()?;
    (amount.abs() <= AMOUNT_MAX).then(|| (amount * UNITS).round() as i128)
}

impl Visits {
    pub(super) fn of(request: &VisitsRequest) -> Result<Self, QueryError> {
        let actor = Actor::of("")?;
        let step = |condition: &String| {
            let (event, filters) = (ANY.to_owned(), vec![condition.clone()]);
            Step::of("conversion", Some(&proto::EventStep { event, filters }))
        };
        let conversion = request.conversion.as_ref().map(step).transpose()?;
        let mark = conversion.as_ref().map_or_else(revenue, |_| price());
        let filters = filter::check("filters", &request.filters)?;
        let conditions = conversion.iter().flat_map(|step| &step.filters);
        Ok(Self {
            is_conversion_named: request.conversion.is_some(),
            limit: request.limit,
            journeys: Journeys {
                gap_us: gap_us("")?,
                needs: field::needs(&[], filters.iter().chain(conditions)),
                actor,
                label: Some(origin::label(request.by)?),
                marked: conversion,
                mark: Some(mark.map_err(QueryError::internal)?),
                filters,
                range: Range {
                    from_us: Some(request.range_us.0),
                    to_us: Some(request.range_us.1),
                    ..Range::default()
                },
                needs_beginnings: true,
            },
        })
    }

    pub(super) fn answer(&self, counts: Counts, texts: &Texts) -> VisitsResponse {
        let has_conversions = !counts.prices.is_empty();
        let (mut sums, mut skipped) = (HashMap::<u32, BTreeMap<&str, i128>>::default(), 0);
        for ((label, price), events) in counts.prices {
            let price = texts.text(price).and_then(|price| price.split_once(' '));
            let Some((amount, currency)) = price.filter(|(amount, _)| !amount.is_empty()) else {
                continue;
            };
            match units(amount) {
                Some(units) => {
                    let sum = sums.entry(label).or_default().entry(currency).or_default();
                    *sum += units * i128::from(events);
                }
                None => skipped += events,
            }
        }
        let mut all = Vec::from_iter(counts.visits);
        all.sort_unstable_by_key(|(label, (visits, _))| (Reverse(*visits), texts.text(*label)));
        let left_out = all.len().saturating_sub(self.limit);
        let group = |(label, (visits, converted)): (u32, (u64, u64))| {
            let conversions = (has_conversions || self.is_conversion_named).then_some(converted);
            let revenue = sums.remove(&label).into_iter().flatten();
            VisitGroup {
                group: texts.text(label).map(str::to_owned),
                visits,
                conversions,
                conversion_rate: conversions.map(|converted| share(converted, visits)),
                revenue: revenue
                    .map(|(currency, sum)| (currency.to_owned(), sum as f64 / UNITS))
                    .collect(),
            }
        };
        VisitsResponse {
            groups: all.into_iter().take(self.limit).map(group).collect(),
            left_out,
            has_conversions,
            skipped,
        }
    }
}

impl Report for Visits {
    type Counts = Counts;

    fn journeys(&self) -> &Journeys {
        &self.journeys
    }

    fn add(
        &self,
        counts: &mut Counts,
        _: &Timeline,
        session: &[Entry],
    ) -> Result<usize, QueryError> {
        let label = origin::of_session(session);
        let (visits, converted) = counts.visits.entry(label).or_default();
        *visits += 1;
        *converted += u64::from(session.iter().any(is_marked));
        for entry in session.iter().filter(|entry| is_marked(entry)) {
            *counts.prices.entry((label, entry.mark)).or_default() += 1;
        }
        Ok((counts.visits.len() + counts.prices.len()) * COUNT_BYTES)
    }
}
