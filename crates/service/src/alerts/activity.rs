//! The query that shows whether the senders behind a rule's alerts still have data.

use std::collections::BTreeMap;

use watershed_alerts::{Activity, Origin, Rule, Sample, Source, key_of};
use watershed_panels::{Labels, Measure, QueryKind};
use watershed_query::{QueryError, search_condition, search_field};
use watershed_reports::measures::{SERVICE_FIELDS, of_services, population};

/// The words in the names of fields whose values come and go.
const TRANSIENT: &str =
    "pod container instance process pid version release session trace user actor person anonymous";

pub(super) struct Watch {
    /// SQL for the events that count as data.
    pub(super) condition: String,
    /// The fields by which they are split.
    pub(super) fields: Vec<String>,
    /// Those of them that stay when a sender is replaced.
    scope: Vec<String>,
    /// Whether a sample without these fields has no origin.
    needs_fields: bool,
    is_beside: bool,
    names_only_services: bool,
}

fn is_transient(field: &str) -> bool {
    let mut words = field.split(|char: char| !char.is_ascii_alphanumeric());
    words.any(|word| TRANSIENT.split(' ').any(|it| it.eq_ignore_ascii_case(word)))
}

fn is_of_service(field: &str) -> bool {
    let own = search_field(field).ok();
    SERVICE_FIELDS.iter().any(|it| search_field(it).ok() == own)
}

fn key(fields: &[String], labels: &Labels) -> u64 {
    key_of(labels.iter().filter(|(name, _)| fields.contains(name)))
}

impl Watch {
    /// `None` for a rule that finds missing data itself, or whose data is not known.
    pub(super) fn of(rule: &Rule) -> Result<Option<Self>, QueryError> {
        let (text, by, search, none) = (
            &rule.text,
            &rule.query.by,
            rule.query.search(),
            Labels::new(),
        );
        let measure = match (rule.source, rule.query.kind()) {
            (Source::Silent(_), _) => rule.query.measure,
            _ if text.absent => return Ok(None),
            (Source::Rows, _) => return Ok(Some(Self::of_rows())),
            (Source::Errors(_), _) => return Self::of_errors(search).map(Some),
            (Source::Totals, Ok(QueryKind::Search | QueryKind::Measure(_))) => rule.query.measure,
            _ => return Ok(None),
        };
        let is_count = measure.is_none_or(Measure::is_count);
        let is_of_lack = text.absent || is_count && text.below.is_some();
        if is_of_lack && by.is_empty() {
            return Ok(None);
        }
        let events = measure.map_or_else(|| "true".to_owned(), population);
        let own = format!("({}) AND {events}", search_condition(search, &none)?);
        let services = Vec::from_iter(by.iter().filter(|it| is_of_service(it)).cloned());
        let is_beside = is_count && !is_of_lack;
        let condition = match measure {
            _ if !is_beside => own,
            Some(Measure::FailedRequests) => events + &of_services(search, &none)?,
            _ => format!("({own}) IS NOT TRUE{}", of_services(search, &none)?),
        };
        let is_lasting = is_of_lack && !by.iter().any(|it| is_transient(it));
        Ok(Some(Self {
            condition,
            names_only_services: services.len() == by.len(),
            fields: if is_beside { &services } else { by }.clone(),
            scope: if is_lasting { by.clone() } else { services },
            needs_fields: false,
            is_beside,
        }))
    }

    /// Of a statement, only the service that a row names is known.
    fn of_rows() -> Self {
        let fields = vec![SERVICE_FIELDS[0].to_owned()];
        Self {
            condition: "true".to_owned(),
            scope: fields.clone(),
            fields,
            needs_fields: true,
            is_beside: false,
            names_only_services: false,
        }
    }

    /// An error also stops when its service dies.
    fn of_errors(search: &str) -> Result<Self, QueryError> {
        Ok(Self {
            condition: population(Measure::Requests) + &of_services(search, &Labels::new())?,
            is_beside: true,
            ..Self::of_rows()
        })
    }

    pub(super) fn origin(&self, sample: &Sample) -> Option<Origin> {
        let first = (sample.notes.get("services")).and_then(|all| all.split(", ").next());
        let of_error =
            first.map(|name| Labels::from([(SERVICE_FIELDS[0].to_owned(), name.to_owned())]));
        let labels = of_error.as_ref().unwrap_or(&sample.labels);
        let has_fields = || self.fields.iter().all(|name| labels.contains_key(name));
        (!self.needs_fields || has_fields()).then(|| Origin {
            own: key(&self.fields, labels),
            scope: key(&self.scope, labels),
        })
    }

    /// From the time of the newest event for each value of the fields, which is NaN if there is none.
    #[expect(clippy::cast_possible_truncation, reason = "whole milliseconds")]
    pub(super) fn activity<'a>(&self, all: impl Iterator<Item = (&'a Labels, f64)>) -> Activity {
        let mut newest_ms = BTreeMap::new();
        for (labels, ms) in all.filter(|(_, ms)| ms.is_finite()) {
            for fields in [&self.fields, &self.scope] {
                let known = newest_ms.entry(key(fields, labels)).or_insert(i64::MIN);
                *known = (ms as i64).max(*known);
            }
        }
        Activity {
            newest_ms,
            is_beside: self.is_beside,
            names_only_services: self.names_only_services,
        }
    }
}
