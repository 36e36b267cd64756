//! The effect of rules on the stored events of the last 24 hours.
//!
//! A rule's condition finds its events. Whether it samples one out or removes a field from it depends on
//! the event, so some of them are read back and given to [`Fates`], as if they arrived again.
//!
//! The current rules have already changed these events. A share is therefore taken relative to the one that
//! sampled an event, and the preview names the removed fields that a condition depends on.

use std::collections::{BTreeMap, BTreeSet};

use arrow::array::{Array as _, ArrayRef, AsArray as _, RecordBatch};
use arrow::datatypes::{DataType, Float64Type, Int64Type};
use arrow::error::ArrowError;
use futures::TryStreamExt as _;
use serde::Deserialize;
use watershed_access::{Caller, Refusal};
use watershed_actors::now_us;
use watershed_policy::{Action, Fates, Rule, takes_more};
use watershed_query::{QueryError, batch_bytes};
use watershed_reports::{Reader, time};
use watershed_schema::proto::{Loss, LossExample, LossGroup, PolicyPreview};
use watershed_schema::sql::Sql;
use watershed_schema::{BatchBuilder, Column, DAY_US, EventWriter, Kind, TenantId, sql};

use super::removed::Removals;
use crate::Service;
use crate::failure::Failures;
use crate::loss;

/// The texts of a [`LossExample`].
const EXAMPLE: &str = "left(coalesce(service_name, ''), 200) AS service, \
    left(coalesce(log_message, error_message, metric_name, event_name), 200) AS example";
/// The events that are read back for one rule and tenant.
const EXAMINED_MAX: u64 = 10_000;
const EXAMINED_BYTES_MAX: usize = 32 << 20;

#[derive(Deserialize)]
struct Matches {
    /// Whether the events meet each rule's condition.
    rules: Vec<bool>,
    /// The share with which a current rule has sampled them.
    share: f64,
    events: u64,
}

/// The result of a rule for the events that were examined.
#[derive(Default)]
struct Examined {
    events: u64,
    /// By event type and service: rows and errors.
    groups: BTreeMap<(String, String), (u64, u64)>,
    examples: Loss,
    columns: BTreeSet<Column>,
}

impl Service {
    /// Adds a tenant's events to the rules of the preview, which are the last ones of `after`.
    pub(super) async fn add_rules(
        &self,
        caller: &Caller,
        tenant: &TenantId,
        [before, after]: &[Vec<&Rule>; 2],
        preview: &mut PolicyPreview,
    ) -> Result<(), Refusal> {
        let failed = |error| Failures::of(caller).query(&error);
        let (from, to) = (time(now_us() - DAY_US), time(now_us()));
        let is_recent = sql!(
            "timestamp > {from} AND timestamp <= {to}",
            from = Sql::text(&from),
            to = Sql::text(&to)
        );
        let actions = after.iter().map(|rule| rule.action());
        let actions = actions
            .collect::<Result<Vec<_>, _>>()
            .map_err(crate::objects::mistake)?;
        let share = stored_share(before);
        let groups = Box::pin(self.rule_matches(tenant, after, &is_recent, &share))
            .await
            .map_err(failed)?;
        preview.events += groups.iter().map(|group| group.events).sum::<u64>();
        let (removals, mut removed) = (Removals::of(tenant, before).await, Vec::new());
        for rule in after {
            removed.push(removals.fields_of(rule).await);
        }
        let hidden = after.len() - preview.rules.len();
        for (at, shown) in (hidden..).zip(&mut preview.rules) {
            let decides = |other: &usize| matches!(actions[*other], Action::Keep(_));
            let earlier = Vec::from_iter((0..at).filter(|other| decides(other) && decides(&at)));
            let own = Vec::from_iter(groups.iter().filter(|group| {
                group.rules[at] && !earlier.iter().any(|other| group.rules[*other])
            }));
            let expected = expected(&actions[at], &own);
            let matched: u64 = own.iter().map(|group| group.events).sum();
            let fields = earlier.iter().chain([&at]).flat_map(|rule| &removed[*rule]);
            shown.removed_fields.extend(fields.cloned());
            shown.removed_fields.sort();
            shown.removed_fields.dedup();
            shown.matched += matched;
            if !takes_more(after[at], before, after) {
                shown.dropped += expected;
                continue;
            }
            let total = shown.loss.get_or_insert_default();
            if matched == 0 {
                continue;
            }
            let overlaps =
                |other: &usize| groups.iter().any(|one| one.rules[at] && one.rules[*other]);
            let mut condition = sql!(
                "{is_recent} AND {own}",
                is_recent,
                own = after[at].condition()
            );
            for other in earlier.into_iter().filter(overlaps) {
                condition = sql!(
                    "{condition} AND ({other}) IS NOT TRUE",
                    condition,
                    other = after[other].condition()
                );
            }
            let (examined, lost) = if after[at].drop {
                (matched, self.loss(caller, tenant, condition).await?)
            } else {
                // An event that another rule drops is not changed.
                let others = (0..after.len()).filter(|other| !decides(&at) && decides(other));
                let rules = others.filter(overlaps).chain([at]);
                let rules = Vec::from_iter(rules.map(|at| (after[at], &actions[at])));
                let found = Box::pin(self.examine_rule(tenant, &condition, &rules, &share))
                    .await
                    .map_err(failed)?;
                shown
                    .columns
                    .extend(found.columns.iter().map(|column| column.name().to_owned()));
                shown.columns.sort();
                shown.columns.dedup();
                (found.events.min(matched), found.into_loss())
            };
            shown.examined += examined;
            shown.dropped += match decides(&at) && examined == matched {
                true => lost.rows,
                false => expected,
            };
            loss::add(total, lost);
        }
        Ok(())
    }

    async fn rule_matches(
        &self,
        tenant: &TenantId,
        rules: &[&Rule],
        is_recent: &str,
        share: &str,
    ) -> Result<Vec<Matches>, QueryError> {
        let each = |text: &dyn Fn(usize) -> String| String::from_iter((0..rules.len()).map(text));
        let names = each(&|at| format!("r{at}, "));
        let sql = format!(
            "SELECT make_array({names}false) AS rules, share, count(*) AS events FROM (SELECT {}{share} AS share \
             FROM events WHERE {is_recent}) GROUP BY {names}share LIMIT 100000",
            each(&|at| format!("({}) IS TRUE AS r{at}, ", rules[at].condition())),
        );
        let reader = Reader::new((*self.engine).clone(), tenant.clone());
        reader.select(sql).await
    }

    /// Applies rules to some events that meet a condition, and returns the effect of the last.
    async fn examine_rule(
        &self,
        tenant: &TenantId,
        condition: &str,
        rules: &[(&Rule, &Action)],
        share: &str,
    ) -> Result<Examined, QueryError> {
        let names = Vec::from_iter(columns().map(|column| format!("\"{}\"", column.name())));
        let matches = (rules.iter().enumerate())
            .map(|(at, (rule, _))| format!(", ({}) IS TRUE AS r{at}", rule.condition()));
        let sql = format!(
            "SELECT {EXAMPLE}, {share} AS share, is_error{}, {} FROM events WHERE {condition} LIMIT {EXAMINED_MAX}",
            String::from_iter(matches),
            names.join(", "),
        );
        let mut batches = self.engine.sql(tenant, &sql, None).await?.batches;
        let (mut examined, mut bytes) = (Examined::default(), 0);
        while bytes < EXAMINED_BYTES_MAX
            && let Some(rows) = batches.try_next().await?
        {
            bytes += batch_bytes(&rows);
            let rows = Rows::of(&rows).map_err(QueryError::internal)?;
            for row in 0..rows.count {
                let mut batch = BatchBuilder::new(tenant.clone(), 0);
                batch.row(None, |to| rows.write(row, to));
                // As JSON, an event can be larger than a batch may be.
                let Ok(batch) = batch.finish() else { continue };
                // Without its trace state, an event is decided as at its arrival.
                let follows_sender = self.parts.node.samples_by_trace_state();
                let stored = if follows_sender { rows.share(row) } else { 1.0 };
                let relative = Vec::from_iter(rules.iter().map(|(_, action)| match action {
                    Action::Keep(share) => Some(Action::Keep(kept(*share, stored))),
                    Action::Remove(_) => None,
                }));
                let mut fates = Fates::new(&batch);
                if !follows_sender {
                    fates.ignore_trace_states();
                }
                for (at, (_, action)) in rules.iter().enumerate() {
                    fates.add(
                        relative[at].as_ref().unwrap_or(action),
                        rows.is_true(&format!("r{at}"), row)
                            .then_some(0)
                            .into_iter(),
                    );
                }
                examined.events += 1;
                let is_lost = match rules.last() {
                    Some((_, Action::Keep(_))) => fates.is_dropped(0),
                    _ if fates.is_dropped(0) => false,
                    _ => {
                        let changed = fates.changed_columns(0);
                        examined.columns.extend(&changed);
                        !changed.is_empty()
                    }
                };
                if is_lost {
                    examined.add(rows.example(row));
                }
                tokio::task::consume_budget().await;
            }
        }
        Ok(examined)
    }
}

/// The columns that an arriving event has.
fn columns() -> impl Iterator<Item = Column> {
    let others = [Column::Shard, Column::Sequence];
    Column::ALL
        .iter()
        .copied()
        .filter(move |column| !others.contains(column))
}

/// SQL for the share with which these rules have sampled an event. One that is older than its rule
/// has a lower weight, and counts as not sampled.
fn stored_share(rules: &[&Rule]) -> String {
    let shares = rules.iter().filter_map(|rule| Some((rule, rule.sample?)));
    if shares.clone().all(|(_, share)| share >= 1.0) {
        return "1e0".to_owned();
    }
    let cases = String::from_iter(shares.map(|(rule, share)| {
        let sampled =
            format!("CASE WHEN sample_weight * {share:e} > 0.999 THEN {share:e} ELSE 1e0 END");
        format!("WHEN {} THEN {sampled} ", rule.condition())
    }));
    format!("CASE {cases}ELSE 1e0 END")
}

/// The part of the events that a share keeps, if they were stored with another.
fn kept(share: f64, stored: f64) -> f64 {
    (share / stored).min(1.0)
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a part of a count"
)]
fn expected(action: &Action, groups: &[&Matches]) -> u64 {
    let Action::Keep(share) = action else {
        return 0;
    };
    let dropped = groups
        .iter()
        .map(|group| group.events as f64 * (1.0 - kept(*share, group.share)));
    dropped.sum::<f64>().round() as u64
}

/// The result of the query in [`Service::examine_rule`], with one Arrow type for each kind of value.
struct Rows {
    count: usize,
    stored: Vec<(Column, ArrayRef)>,
    by_name: BTreeMap<String, ArrayRef>,
}

impl Rows {
    fn of(rows: &RecordBatch) -> Result<Self, ArrowError> {
        let (mut stored, mut by_name) = (Vec::new(), BTreeMap::new());
        for (field, values) in rows.schema_ref().fields().iter().zip(rows.columns()) {
            let column = Column::from_name(field.name());
            let wanted = match column.map(Column::kind) {
                Some(Kind::Int | Kind::Int32 | Kind::Time) => DataType::Int64,
                Some(kind) => watershed_schema::arrow::data_type(kind),
                None if *field.data_type() == DataType::Boolean => DataType::Boolean,
                None if field.name() == "share" => DataType::Float64,
                None => DataType::Utf8,
            };
            let values = arrow::compute::cast(values, &wanted)?;
            stored.extend(column.map(|column| (column, values.clone())));
            by_name.insert(field.name().clone(), values);
        }
        Ok(Self {
            count: rows.num_rows(),
            stored,
            by_name,
        })
    }

    fn write(&self, row: usize, to: &mut EventWriter<'_>) {
        for (column, values) in self.stored.iter().filter(|(_, of)| of.is_valid(row)) {
            match column.kind() {
                Kind::Text | Kind::Json => to.str(*column, values.as_string::<i32>().value(row)),
                Kind::Payload => to.json(*column, values.as_string::<i32>().value(row)),
                Kind::Int | Kind::Int32 | Kind::Time => {
                    to.int(*column, values.as_primitive::<Int64Type>().value(row));
                }
                Kind::Float => to.float(*column, values.as_primitive::<Float64Type>().value(row)),
                Kind::Bool => to.bool(*column, values.as_boolean().value(row)),
                Kind::Bytes => to.bytes(*column, values.as_binary::<i32>().value(row)),
            }
        }
    }

    fn is_true(&self, name: &str, row: usize) -> bool {
        let values = self.by_name[name].as_boolean();
        values.is_valid(row) && values.value(row)
    }

    fn share(&self, row: usize) -> f64 {
        let shares = self.by_name["share"].as_primitive::<Float64Type>();
        shares.value(row)
    }

    fn example(&self, row: usize) -> LossExample {
        let text = |name: &str| self.by_name[name].as_string::<i32>().value(row).to_owned();
        LossExample {
            timestamp_us: self.by_name["timestamp"]
                .as_primitive::<Int64Type>()
                .value(row),
            event_type: text("event_type"),
            service: text("service"),
            is_error: self.is_true("is_error", row),
            text: text("example"),
        }
    }
}

impl Examined {
    fn add(&mut self, row: LossExample) {
        let key = (row.event_type.clone(), row.service.clone());
        let (rows, errors) = self.groups.entry(key).or_default();
        (*rows, *errors) = (*rows + 1, *errors + u64::from(row.is_error));
        let one = Loss {
            rows: 1,
            errors: row.is_error.into(),
            groups: Vec::new(),
            examples: vec![row],
        };
        loss::add(&mut self.examples, one);
    }

    /// It has all groups, of which [`loss::add`] takes the largest.
    fn into_loss(self) -> Loss {
        let groups = self.groups.into_iter();
        let groups = groups.map(|((event_type, service), (rows, errors))| LossGroup {
            event_type,
            service,
            rows,
            errors,
        });
        Loss {
            groups: groups.collect(),
            ..self.examples
        }
    }
}
