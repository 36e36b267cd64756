//! The trigger of an invocation: a request, a schedule, a queue, an alarm, an email or another
//! worker.

use std::borrow::Cow;

use watershed_schema::Column;

use super::request::Request;
use super::script::Script;
use super::span::Kind;
use crate::Fault;
use crate::json::{Loose as _, Members, Object};
use crate::rows::Row;

/// The `event` of an item, or the `info` of an onset.
pub(super) struct Invocation<'a> {
    event: Object<'a>,
    request: Request<'a>,
    method: Option<Cow<'a, str>>,
}

/// The member that only this kind of event has.
const SHAPES: [(&str, &str); 9] = [
    ("request", "fetch"),
    ("cron", "scheduled"),
    ("queue", "queue"),
    ("batchSize", "queue"),
    ("mailFrom", "email"),
    ("rpcMethod", "rpc"),
    ("consumedEvents", "tail"),
    ("getWebSocketEvent", "hibernatableWebSocket"),
    ("scheduledTime", "alarm"),
];

impl<'a> Invocation<'a> {
    pub(super) fn of(event: Object<'a>) -> Self {
        let request = Request::of(&event);
        let method = event.text("rpcMethod").or_absent();
        Self {
            event,
            request,
            method,
        }
    }

    /// A stream reports the method of an RPC later, as an attribute.
    pub(super) fn streamed(event: Object<'a>, method: Option<Cow<'a, str>>) -> Self {
        let request = Request::streamed(&event);
        Self {
            event,
            request,
            method,
        }
    }

    /// A type that is named, else what the shape says.
    pub(super) fn kind(&self) -> Cow<'a, str> {
        let named = self.event.text("type").or_absent();
        let shaped = || {
            SHAPES
                .iter()
                .find(|(member, _)| self.event.has(member))
                .map(|(_, kind)| Cow::Borrowed(*kind))
        };
        named.or_else(shaped).unwrap_or(Cow::Borrowed("invocation"))
    }

    /// Cloudflare's own id of a request.
    pub(super) fn ray(&self) -> Option<Cow<'a, str>> {
        self.header("cf-ray")
            .filter(|ray| !ray.is_empty())
            .or_else(|| self.event.id("rayId").or_absent())
    }

    pub(super) fn header(&self, name: &'static str) -> Option<Cow<'a, str>> {
        self.request.header(name)
    }

    pub(super) fn status(&self) -> Result<Option<i64>, Fault> {
        self.event
            .object("response")?
            .unwrap_or_default()
            .int("status")
    }

    /// The name of its span, such as `GET /carts/:id`, `Cart.add` or `queue orders`.
    pub(super) fn span_name(&self, script: &Script<'_>) -> String {
        let class = |separator| {
            script
                .entrypoint
                .as_ref()
                .map_or_else(String::new, |class| format!("{class}{separator}"))
        };
        if let Some(route) = self.request.route(script.notes.route.as_deref()) {
            return class(" ") + &route;
        }
        let subject = self.queue().or_else(|| self.event.text("cron").or_absent());
        let subject = subject.map_or_else(String::new, |subject| format!(" {subject}"));
        class(".") + &self.handler() + &subject
    }

    pub(super) fn span_kind(&self) -> Kind {
        if self.kind() == "queue" {
            Kind::Consumer
        } else {
            Kind::Server
        }
    }

    /// The method that the runtime called.
    fn handler(&self) -> Cow<'a, str> {
        self.method.clone().unwrap_or_else(|| self.kind())
    }

    pub(super) fn write(&self, script: &Script<'_>, row: &mut Row<'_, '_>) {
        self.request.write(row);
        if self.kind() == "queue" {
            self.write_queue(row);
        }
        row.text(Column::RpcMethod, self.method.as_deref());
        script.write_method(&self.handler(), row);
    }

    /// `queue` in an item, `queueName` in a stream, and `queue.queueName` in the reference system.
    fn queue(&self) -> Option<Cow<'a, str>> {
        let inner = || {
            self.event
                .object("queue")
                .or_absent()?
                .text("queueName")
                .or_absent()
        };
        let mut names = ["queue", "queueName"].into_iter();
        names
            .find_map(|name| self.event.text(name).or_absent())
            .or_else(inner)
    }

    fn write_queue(&self, row: &mut Row<'_, '_>) {
        let inner = self.event.object("queue").or_absent().unwrap_or_default();
        row.text(Column::MsgSystem, Some("cloudflare_queues"));
        row.text(Column::MsgDestination, self.queue());
        row.int(
            Column::MsgBatchSize,
            self.event
                .int("batchSize")
                .or_absent()
                .or_else(|| inner.int("batchSize").or_absent()),
        );
    }

    /// The event without what it must not keep: credentials in headers.
    pub(super) fn write_data(&self, data: &mut Members) {
        let mut event = self.event.rest(&["request", "type"]);
        event.maybe("request", self.request.kept());
        for name in ["cron", "scheduledTime"] {
            data.maybe(
                name,
                self.event.raw(name).map(serde_json::value::RawValue::get),
            );
        }
        data.maybe("event", event.finish());
    }
}
