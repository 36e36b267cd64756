//! Every source by name. A new one is a file of its own and a line here.
//!
//! The HTTP routes, `IngestService.Send`, `watershed sources` and `tests/sources/every_source.rs` are built
//! from this list.

use crate::otlp::Signal;
use crate::{
    Context, InvalidRequest, Transformed, cdc, do_action, do_event, ids, native_json, otlp,
    prometheus, replay, segment, sentry, snippet, tail, web_vitals,
};
use watershed_schema::limits::MESSAGE_BYTES_MAX;

/// A source of events.
#[derive(Debug)]
pub struct Source {
    /// Its name, as stored in `event_source`.
    pub name: &'static str,
    /// A short description.
    pub about: &'static str,
    /// Where it is sent to.
    pub endpoints: &'static [Endpoint],
    /// A payload to try with the first endpoint; for remote write, a sender's settings.
    pub example: &'static str,
    /// Its request and response conventions.
    pub protocol: Protocol,
    /// Whether its senders rely on the server to remove secrets. The built-in redaction is then on by
    /// default, and [stricter](crate::redact::Redaction::strict).
    pub is_redacted: bool,
    /// Whether a small request can be much work, for example through compressed parts.
    pub may_expand: bool,
}

/// A path that requests are posted to.
#[derive(Debug)]
pub struct Endpoint {
    /// Its path.
    pub path: &'static str,
    /// Largest request, bytes, compressed or not.
    pub bytes_max: usize,
    transform: Transform,
}

/// The signature of a transformer.
pub type Transform = fn(&[u8], &Context) -> Result<Transformed, InvalidRequest>;

/// The request and response conventions of a source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// By the OTLP specification; gRPC, too.
    Otlp,
    /// As Segment's libraries expect it, from browsers, too.
    Segment,
    /// JSON with a count as the answer.
    Json,
    /// The same, from browsers, too: any origin, `text/plain` of `sendBeacon`.
    Browser,
    /// Prometheus remote write: protobuf in a Snappy block.
    RemoteWrite,
    /// Sentry's envelopes, from browsers, too. The key is in the DSN.
    Sentry,
}

impl Protocol {
    /// Whether requests are JSON records, and the response counts them.
    #[must_use]
    pub fn is_json(self) -> bool {
        !matches!(self, Self::Otlp | Self::RemoteWrite | Self::Sentry)
    }

    /// Whether pages of any origin may send.
    #[must_use]
    pub fn is_open_to_browsers(self) -> bool {
        matches!(self, Self::Segment | Self::Browser | Self::Sentry)
    }
}

impl Endpoint {
    const fn new(path: &'static str, bytes_max: usize, transform: Transform) -> Self {
        Self {
            path,
            bytes_max,
            transform,
        }
    }

    /// Events of a request.
    ///
    /// # Errors
    /// [`InvalidRequest`] when the request is too big or not what it should be.
    pub fn transform(
        &self,
        request: &[u8],
        context: &Context,
    ) -> Result<Transformed, InvalidRequest> {
        if request.len() > self.bytes_max {
            return Err(InvalidRequest::TooManyBytes {
                has: request.len(),
                max: self.bytes_max,
            });
        }
        ids::unambiguous(context, |context| (self.transform)(request, context))
    }
}

/// The source with a name.
#[must_use]
pub fn by_name(name: &str) -> Option<&'static Source> {
    ALL.iter().find(|source| source.name == name)
}

/// The endpoint with a path, and whose it is.
#[must_use]
pub fn by_path(path: &str) -> Option<(&'static Source, &'static Endpoint)> {
    let path = sentry::route(path).unwrap_or(path);
    let endpoints = ALL.iter().flat_map(|source| {
        source
            .endpoints
            .iter()
            .map(move |endpoint| (source, endpoint))
    });
    endpoints
        .into_iter()
        .find(|(_, endpoint)| endpoint.path == path)
}

/// All sources.
pub const ALL: &[Source] = &[
    Source {
        name: "otel",
        about: "OpenTelemetry traces, metrics and logs: OTLP over gRPC and HTTP",
        endpoints: &[
            Endpoint::new("/v1/traces", MESSAGE_BYTES_MAX, |request, context| {
                otlp::transform_any(Signal::Traces, request, context)
            }),
            Endpoint::new("/v1/metrics", MESSAGE_BYTES_MAX, |request, context| {
                otlp::transform_any(Signal::Metrics, request, context)
            }),
            Endpoint::new("/v1/logs", MESSAGE_BYTES_MAX, |request, context| {
                otlp::transform_any(Signal::Logs, request, context)
            }),
        ],
        example: include_str!("../payloads/otel.json"),
        protocol: Protocol::Otlp,
        is_redacted: false,
        may_expand: false,
    },
    Source {
        name: prometheus::SOURCE,
        about: "Prometheus remote write 1.0 and 2.0",
        endpoints: &[
            Endpoint::new("/api/v1/write", MESSAGE_BYTES_MAX, prometheus::transform),
            Endpoint::new(
                "/prometheus/api/v1/write",
                MESSAGE_BYTES_MAX,
                prometheus::transform,
            ),
        ],
        example: include_str!("../payloads/prometheus.yml"),
        protocol: Protocol::RemoteWrite,
        is_redacted: false,
        may_expand: true,
    },
    Source {
        name: "segment",
        about: "Segment's tracking API: track, identify, page, screen, group, alias, batches",
        endpoints: SEGMENT,
        example: include_str!("../payloads/segment.json"),
        protocol: Protocol::Segment,
        is_redacted: false,
        may_expand: false,
    },
    Source {
        name: "cdc",
        about: "Changes of a database: Debezium, wal2json, or plain",
        endpoints: &[Endpoint::new(
            "/v1/cdc",
            cdc::REQUEST_BYTES_MAX,
            cdc::transform,
        )],
        example: include_str!("../payloads/cdc.json"),
        protocol: Protocol::Json,
        is_redacted: false,
        may_expand: false,
    },
    Source {
        name: "workers_tail",
        about: "Workers Tail: items as a Cloudflare tail worker receives them",
        endpoints: &[Endpoint::new(
            "/v1/tail",
            tail::REQUEST_BYTES_MAX,
            tail::transform,
        )],
        example: include_str!("../payloads/workers_tail.json"),
        protocol: Protocol::Json,
        is_redacted: false,
        may_expand: false,
    },
    Source {
        name: "do_event",
        about: "Domain events with EPCIS fields; native events, too, when they have an `event_type`",
        endpoints: &[Endpoint::new(
            "/v1/events",
            MESSAGE_BYTES_MAX,
            do_event::transform,
        )],
        example: include_str!("../payloads/do_event.json"),
        protocol: Protocol::Json,
        is_redacted: false,
        may_expand: false,
    },
    Source {
        name: "do_action",
        about: "Actions that ran to their end: who did what to what, and what came of it",
        endpoints: &[Endpoint::new(
            "/v1/actions",
            MESSAGE_BYTES_MAX,
            do_action::transform,
        )],
        example: include_str!("../payloads/do_action.json"),
        protocol: Protocol::Json,
        is_redacted: false,
        may_expand: false,
    },
    Source {
        name: "native",
        about: "Events by the names of the columns; gRPC, too",
        endpoints: &[Endpoint::new(
            "/v1/native",
            MESSAGE_BYTES_MAX,
            native_json::transform,
        )],
        example: include_str!("../payloads/native.json"),
        protocol: Protocol::Json,
        is_redacted: false,
        may_expand: false,
    },
    Source {
        name: "web_vitals",
        about: "Web vitals: metrics of the web-vitals library",
        endpoints: &[Endpoint::new(
            "/v1/vitals",
            web_vitals::REQUEST_BYTES_MAX,
            web_vitals::transform,
        )],
        example: include_str!("../payloads/web_vitals.json"),
        protocol: Protocol::Browser,
        is_redacted: false,
        may_expand: false,
    },
    Source {
        name: "replay",
        about: "Session replay: events of rrweb",
        endpoints: &[Endpoint::new(
            "/v1/replay",
            replay::REQUEST_BYTES_MAX,
            replay::transform,
        )],
        example: include_str!("../payloads/replay.json"),
        protocol: Protocol::Browser,
        is_redacted: false,
        may_expand: true,
    },
    Source {
        name: "snippet",
        about: "Requests of a page: resource timing entries, as /snippet.js sends them",
        endpoints: &[Endpoint::new(
            "/v1/snippet",
            snippet::REQUEST_BYTES_MAX,
            snippet::transform,
        )],
        example: include_str!("../payloads/snippet.json"),
        protocol: Protocol::Browser,
        is_redacted: false,
        may_expand: false,
    },
    Source {
        name: sentry::SOURCE,
        about: "Errors, messages, logs and spans of Sentry's SDKs",
        endpoints: &[
            Endpoint::new(sentry::PATH, sentry::REQUEST_BYTES_MAX, sentry::transform),
            Endpoint::new(
                sentry::STORE_PATH,
                sentry::REQUEST_BYTES_MAX,
                sentry::transform_event,
            ),
        ],
        example: include_str!("../payloads/sentry.txt"),
        protocol: Protocol::Sentry,
        is_redacted: true,
        may_expand: false,
    },
];

/// The short paths are those of `analytics.js`.
const SEGMENT: &[Endpoint] = &[
    Endpoint::new("/v1/track", segment::REQUEST_BYTES_MAX, segment::track),
    Endpoint::new(
        "/v1/identify",
        segment::REQUEST_BYTES_MAX,
        segment::identify,
    ),
    Endpoint::new("/v1/page", segment::REQUEST_BYTES_MAX, segment::page),
    Endpoint::new("/v1/screen", segment::REQUEST_BYTES_MAX, segment::screen),
    Endpoint::new("/v1/group", segment::REQUEST_BYTES_MAX, segment::group),
    Endpoint::new("/v1/alias", segment::REQUEST_BYTES_MAX, segment::alias),
    Endpoint::new("/v1/batch", segment::REQUEST_BYTES_MAX, segment::batch),
    Endpoint::new("/v1/import", segment::REQUEST_BYTES_MAX, segment::batch),
    Endpoint::new("/v1/t", segment::REQUEST_BYTES_MAX, segment::track),
    Endpoint::new("/v1/i", segment::REQUEST_BYTES_MAX, segment::identify),
    Endpoint::new("/v1/p", segment::REQUEST_BYTES_MAX, segment::page),
    Endpoint::new("/v1/s", segment::REQUEST_BYTES_MAX, segment::screen),
    Endpoint::new("/v1/g", segment::REQUEST_BYTES_MAX, segment::group),
    Endpoint::new("/v1/a", segment::REQUEST_BYTES_MAX, segment::alias),
    Endpoint::new("/v1/b", segment::REQUEST_BYTES_MAX, segment::batch),
];
