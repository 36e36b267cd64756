//! A `tracing` layer that stores spans and logs in the columns that OTLP fills.

use std::sync::Arc;
use std::time::{Instant, SystemTime};

use serde_json::{Map, Value};
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;
use tracing_subscriber::registry::{LookupSpan, SpanRef};
use watershed_schema::{Column, EventType};

use crate::Client;
use crate::context::{self, SpanContext};
use crate::credentials::Credentials;
use crate::row::Row;
use crate::sender::Running;

/// Stores spans as `trace` events and `tracing` events as `log` events; fields become `attributes`.
///
/// A span fails if an `ERROR` event happens in it. A span that is created with a `traceparent`
/// field continues that remote trace. The layer never blocks: records that do not fit into the
/// queue are reported to the client's error handler and by [`Client::flush`].
#[derive(Debug)]
pub struct TracingLayer {
    sender: Arc<Running>,
    credentials: Credentials,
    service_name: String,
}

impl Client {
    /// Returns a layer for a `tracing_subscriber` registry.
    #[must_use]
    pub fn tracing_layer(&self, service_name: &str) -> TracingLayer {
        TracingLayer {
            sender: Arc::clone(self.sender.running()),
            credentials: self.credentials.clone(),
            service_name: service_name.to_owned(),
        }
    }
}

struct OpenSpan {
    context: SpanContext,
    parent_id: Option<u64>,
    started_at: SystemTime,
    clock: Instant,
    fields: Fields,
    error: Option<String>,
}

impl TracingLayer {
    fn send(&self, mut row: Row, fields: Fields) {
        row.text(Column::ServiceName, &self.service_name);
        if !fields.0.is_empty() {
            row.payload_text(Column::Attributes, &Value::Object(fields.0).to_string());
        }
        self.sender
            .queue
            .enqueue_or_report(&self.credentials, row.as_bytes());
    }
}

fn with_open<S: for<'a> LookupSpan<'a>, T>(
    span: Option<SpanRef<'_, S>>,
    access: impl FnOnce(&mut OpenSpan) -> T,
) -> Option<T> {
    span?.extensions_mut().get_mut().map(access)
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for TracingLayer {
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, spans: Context<'_, S>) {
        let Some(span) = spans.span(id).filter(|_| !context::is_muted()) else {
            return;
        };
        let mut fields = Fields::default();
        attributes.record(&mut fields);
        let remote = fields.0.get("traceparent").and_then(Value::as_str);
        let parent = remote
            .and_then(SpanContext::from_traceparent)
            .or_else(|| with_open(span.parent(), |parent| parent.context));
        let context = SpanContext {
            trace_id: parent
                .map_or_else(|| uuid::Uuid::new_v4().as_u128(), |parent| parent.trace_id),
            span_id: fastrand::u64(1..),
        };
        span.extensions_mut().replace(OpenSpan {
            context,
            parent_id: parent.map(|parent| parent.span_id),
            started_at: SystemTime::now(),
            clock: Instant::now(),
            fields,
            error: None,
        });
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, spans: Context<'_, S>) {
        // Outside the span's lock: formatting a value may log.
        let mut fields = Fields::default();
        values.record(&mut fields);
        with_open(spans.span(id), |span| span.fields.0.extend(fields.0));
    }

    fn on_enter(&self, id: &Id, spans: Context<'_, S>) {
        with_open(spans.span(id), |span| context::enter(span.context));
    }

    fn on_exit(&self, id: &Id, spans: Context<'_, S>) {
        with_open(spans.span(id), |span| context::exit(span.context));
    }

    fn on_event(&self, event: &tracing::Event<'_>, spans: Context<'_, S>) {
        if context::is_muted() {
            return;
        }
        let mut fields = Fields::default();
        event.record(&mut fields);
        let message = match fields.0.remove("message") {
            Some(Value::String(text)) => text,
            other => other.map(|value| value.to_string()).unwrap_or_default(),
        };
        let level = *event.metadata().level();
        let (name, severity) = match level {
            Level::TRACE => ("trace", 1),
            Level::DEBUG => ("debug", 5),
            Level::INFO => ("info", 9),
            Level::WARN => ("warn", 13),
            Level::ERROR => ("error", 17),
        };
        let mut row = Row::new(EventType::Log, "log");
        row.text(Column::LogLevel, name);
        row.int(Column::LogLevelNum, severity);
        row.text(Column::LogMessage, &message);
        row.text(Column::LogLogger, event.metadata().target());
        with_open(spans.event_span(event), |span| {
            span.context.write(&mut row);
            if level == Level::ERROR {
                span.error.get_or_insert(message);
            }
        });
        self.send(row, fields);
    }

    fn on_close(&self, id: Id, spans: Context<'_, S>) {
        let Some(span) = spans.span(&id) else { return };
        let Some(open) = span.extensions_mut().remove::<OpenSpan>() else {
            return;
        };
        let duration = open.clock.elapsed();
        let mut row = Row::new(EventType::Trace, span.name());
        open.context.write(&mut row);
        if let Some(parent_id) = open.parent_id {
            row.text(Column::ParentId, &format!("{parent_id:016x}"));
        }
        row.int(Column::IsRoot, open.parent_id.is_none().into());
        row.time(Column::Timestamp, open.started_at);
        row.time(Column::StartedAt, open.started_at);
        row.time(Column::EndedAt, open.started_at + duration);
        row.float(Column::DurationMs, duration.as_secs_f64() * 1e3);
        match &open.error {
            Some(message) => {
                row.text(Column::Outcome, "error");
                row.text(Column::ErrorMessage, message);
            }
            None => row.text(Column::Outcome, "success"),
        }
        self.send(row, open.fields);
    }
}

#[derive(Default)]
struct Fields(Map<String, Value>);

impl Fields {
    fn insert(&mut self, field: &Field, value: impl Into<Value>) {
        self.0.insert(field.name().to_owned(), value.into());
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        self.insert(field, format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.insert(field, value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.insert(field, value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.insert(field, value);
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        if value.is_finite() {
            self.insert(field, value);
        } else {
            self.record_debug(field, &value);
        }
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.insert(field, value);
    }
}
