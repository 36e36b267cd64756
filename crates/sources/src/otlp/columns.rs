//! Chooses one value per column from the attributes of a record or resource.
//!
//! The current name wins over a deprecated one. Of two attributes with the same name the last
//! wins, as in `json_get`.

use watershed_schema::conventions::{self, Applies};
use watershed_schema::{Column, EventWriter, Kind};

use super::attributes::{Attributes, as_text};
use super::walk::AnyValue;
use crate::normalize::{self, UrlParts};

/// The owner of the attributes. Some names mean different things at a server and at a client.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Owner {
    Resource,
    Server,
    Client,
    Log,
    Other,
}

#[derive(Default)]
pub(super) struct Columns<'a> {
    chosen: Vec<Choice<'a>>,
    /// One bit per column id, set if the column may be in `chosen`.
    seen: [u64; 4],
}

struct Choice<'a> {
    column: Column,
    rank: u8,
    value: AnyValue<'a>,
}

impl<'a> Columns<'a> {
    pub(super) fn of(attributes: &Attributes<'a>, owner: Owner, resource: &Columns<'_>) -> Self {
        let mut columns = Self {
            chosen: Vec::with_capacity(16),
            seen: [0; 4],
        };
        let mut target = None;
        for attribute in attributes.iter() {
            let Some(convention) = conventions::of(attribute.key) else {
                continue;
            };
            let applies = match convention.applies {
                Applies::Anywhere => true,
                Applies::Resource => resource.position(convention.column).is_none(),
                _ if owner == Owner::Resource => false,
                Applies::Record => true,
                Applies::Log => owner == Owner::Log,
                Applies::NotServer => owner != Owner::Server,
                Applies::NotClient => owner != Owner::Client,
                Applies::Target => {
                    target = attribute.value.text();
                    false
                }
            };
            if applies {
                columns.offer(convention.column, convention.rank, attribute.value);
            }
        }
        for url in [target, columns.text(Column::HttpUrl)]
            .into_iter()
            .flatten()
        {
            let parts = UrlParts::of(url);
            columns.or(Column::HttpHost, parts.authority);
            columns.or(Column::HttpPath, parts.path);
            columns.or(Column::HttpQuery, parts.query);
        }
        // Current conventions send `service/method` in place of two attributes.
        if columns.position(Column::RpcService).is_none()
            && columns.text(Column::RpcSystem) != Some("jsonrpc")
            && let Some((service, method)) = columns
                .text(Column::RpcMethod)
                .and_then(|name| name.trim_start_matches('/').split_once('/'))
        {
            columns.or(Column::RpcService, Some(service));
            columns.offer(Column::RpcMethod, 0, AnyValue::Text(method));
        }
        // The deployment environment.
        if resource.position(Column::ServiceNamespace).is_none() {
            columns.or(Column::ServiceNamespace, columns.text(Column::ResourceNs));
        }
        columns
    }

    #[inline]
    fn position(&self, column: Column) -> Option<usize> {
        if self.seen[usize::from(column.id() / 64)] >> (column.id() % 64) & 1 == 0 {
            return None;
        }
        self.chosen
            .iter()
            .position(|choice| choice.column == column)
    }

    pub(super) fn has(&self, column: Column) -> bool {
        self.position(column).is_some()
    }

    #[inline]
    pub(super) fn text(&self, column: Column) -> Option<&'a str> {
        self.chosen[self.position(column)?].value.text()
    }

    pub(super) fn int(&self, column: Column) -> Option<i64> {
        integer(self.chosen[self.position(column)?].value)
    }

    /// Sets a column unless it has a value of a lower rank.
    #[inline]
    pub(super) fn offer(&mut self, column: Column, rank: u8, value: AnyValue<'a>) {
        let choice = Choice {
            column,
            rank,
            value,
        };
        match (self.position(column), fits(column, value)) {
            (None, true) => {
                self.seen[usize::from(column.id() / 64)] |= 1 << (column.id() % 64);
                self.chosen.push(choice);
            }
            (Some(at), true) if rank <= self.chosen[at].rank => self.chosen[at] = choice,
            (Some(at), false) if rank == self.chosen[at].rank => {
                self.chosen.remove(at);
            }
            _ => {}
        }
    }

    /// Sets a column that has no value yet.
    #[inline]
    pub(super) fn or(&mut self, column: Column, text: Option<&'a str>) {
        if let Some(text) = text
            && self.position(column).is_none()
        {
            self.offer(column, u8::MAX, AnyValue::Text(text));
        }
    }

    pub(super) fn write(&self, row: &mut EventWriter<'_>) {
        for &Choice { column, value, .. } in &self.chosen {
            match (column.kind(), value) {
                (Kind::Int, _) => row.int(column, integer(value).unwrap_or_default()),
                (Kind::Float, _) => row.float(column, double(value).unwrap_or_default()),
                (_, AnyValue::Text(text)) => write_text(column, text, row),
                _ => write_text(column, &as_text(value), row),
            }
        }
    }
}

#[inline]
fn write_text(column: Column, text: &str, row: &mut EventWriter<'_>) {
    match column {
        Column::HttpHost => row.str(column, &normalize::host(text)),
        Column::HttpQuery => {
            if let Some(query) = normalize::query(text) {
                row.str(column, &query);
            }
        }
        Column::VitalName => row.str(
            column,
            crate::web_vitals::standard_name(text).unwrap_or(text),
        ),
        _ => row.str(column, text),
    }
}

#[inline]
fn fits(column: Column, value: AnyValue<'_>) -> bool {
    match (column.kind(), value) {
        (_, AnyValue::Empty | AnyValue::Other(_)) => false,
        (Kind::Int, _) => integer(value).is_some(),
        (Kind::Float, _) => double(value).is_some_and(f64::is_finite),
        (_, AnyValue::Text(text)) => {
            !(normalize::is_blank(text) && normalize::is_identifier(column))
        }
        _ => column != Column::EventName,
    }
}

fn integer(value: AnyValue<'_>) -> Option<i64> {
    match value {
        AnyValue::Int(number) => Some(number),
        AnyValue::Double(number) => crate::json::exact_integer(number),
        AnyValue::Text(text) => text.parse().ok(),
        _ => None,
    }
}

fn double(value: AnyValue<'_>) -> Option<f64> {
    match value {
        AnyValue::Double(number) => Some(number),
        AnyValue::Int(number) => Some(number as f64),
        AnyValue::Text(text) => text.parse().ok(),
        _ => None,
    }
}
