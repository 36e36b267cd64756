//! Events of a name, or any event, with conditions.

use std::collections::BTreeSet;

use datafusion::logical_expr::Expr;
use datafusion::prelude::{col, lit};
use watershed_query::QueryError;
use watershed_query::analysis::source::Source;
use watershed_query::analysis::{filter, is_product_event, timelines};
use watershed_schema::{Column, proto};

use super::NAME_BYTES_MAX;

/// The name that selects any event.
pub(super) const ANY: &str = "*";

#[derive(Clone, Debug)]
pub(crate) struct Step {
    what: String,
    pub(crate) event: String,
    pub(crate) filters: Vec<String>,
}

impl Step {
    /// `what` is the field of the request.
    pub(crate) fn of(what: &str, step: Option<&proto::EventStep>) -> Result<Self, QueryError> {
        let step = step.ok_or_else(|| QueryError::invalid(what, "is missing"))?;
        if step.event.is_empty() {
            let message = "is missing; * is any event";
            return Err(QueryError::invalid(format!("{what}.event"), message));
        }
        check_name(&format!("{what}.event"), &step.event)?;
        let filters = filter::check(&format!("{what}.filters"), &step.filters)?;
        Ok(Self {
            what: what.to_owned(),
            event: step.event.clone(),
            filters,
        })
    }

    /// The events of its name, and its filters.
    pub(crate) fn followed(&self, source: &Source) -> Result<timelines::Step, QueryError> {
        Ok(timelines::Step {
            events: named(&self.event),
            condition: filter::all_of(&format!("{}.filters", self.what), &self.filters, source)?,
        })
    }

    /// Whether an event is one of these.
    pub(crate) fn condition(&self, source: &Source) -> Result<Expr, QueryError> {
        Ok(self.followed(source)?.whole())
    }
}

pub(crate) fn check_name(what: &str, name: &str) -> Result<(), QueryError> {
    if name.len() <= NAME_BYTES_MAX {
        return Ok(());
    }
    Err(QueryError::invalid(
        what,
        format!("is {} bytes long, limit {NAME_BYTES_MAX}", name.len()),
    ))
}

/// Events that have a name, or any product event.
pub(crate) fn named(name: &str) -> Expr {
    match name {
        ANY => is_product_event(),
        _ => col(Column::EventName.name()).eq(lit(name)),
    }
}

/// Events that have the name of a step, regardless of its filters.
pub(crate) fn any_name<'a>(steps: impl IntoIterator<Item = &'a Step>) -> Expr {
    let names = BTreeSet::from_iter(steps.into_iter().map(|step| step.event.as_str()));
    let any = names.contains(ANY).then(is_product_event);
    let names = Vec::from_iter(names.into_iter().filter(|name| *name != ANY).map(lit));
    let named = (!names.is_empty()).then(|| col(Column::EventName.name()).in_list(names, false));
    named
        .into_iter()
        .chain(any)
        .reduce(Expr::or)
        .unwrap_or(lit(false))
}
