//! The requests of the load. OTLP is encoded once and then only gets new ids and times, so that a
//! development build can load release nodes.

use std::collections::HashSet;

use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use prost::Message;
use watershed_sample::{Random, now_ns};

/// The number of different requests of each kind.
const VARIANTS: usize = 8;

pub(crate) struct Request {
    pub(crate) path: &'static str,
    pub(crate) content_type: &'static str,
    pub(crate) body: Vec<u8>,
}

pub(crate) struct Requests {
    templates: Vec<Template>,
    events: usize,
}

impl Requests {
    /// Each request has this many events.
    pub(crate) fn new(events: usize) -> Self {
        let (mut random, mut templates) = (Random::new(1), Vec::new());
        for _ in 0..VARIANTS {
            let traces = watershed_sample::traces(&mut random, events);
            let spans = traces.resource_spans[0].scope_spans[0].spans.iter();
            let ids = spans
                .clone()
                .flat_map(|span| [&span.trace_id, &span.span_id]);
            let times = spans.flat_map(|span| [span.start_time_unix_nano, span.end_time_unix_nano]);
            templates.push(Template::new("traces", &traces, ids, times));

            let logs = watershed_sample::logs(&mut random, events);
            let records = logs.resource_logs[0].scope_logs[0].log_records.iter();
            let ids = records
                .clone()
                .flat_map(|log| [&log.trace_id, &log.span_id]);
            templates.push(Template::new(
                "logs",
                &logs,
                ids,
                records.map(|log| log.time_unix_nano),
            ));

            let metrics = watershed_sample::metrics(&mut random, events);
            let Some(Data::Sum(sum)) =
                &metrics.resource_metrics[0].scope_metrics[0].metrics[0].data
            else {
                unreachable!("the sample is a counter")
            };
            let times = sum.data_points.iter().map(|point| point.time_unix_nano);
            templates.push(Template::new(
                "metrics",
                &metrics,
                std::iter::empty(),
                times,
            ));
        }
        Self { templates, events }
    }

    /// Spans, logs, points and Segment's messages are equally likely.
    pub(crate) fn draw(&self) -> Request {
        let template = self.templates.get(fastrand::usize(..4 * VARIANTS));
        template.map_or_else(|| self.segment(), Template::renewed)
    }

    fn segment(&self) -> Request {
        let messages = Vec::from_iter((0..self.events).map(|index| {
            let (id, user) = (fastrand::u64(..), fastrand::u32(..20_000));
            let call = match index % 10 {
                0 => r#""type":"identify","traits":{"plan":"pro"}"#,
                _ => r#""type":"track","event":"Product Viewed","properties":{"price":12}"#,
            };
            format!(r#"{{{call},"messageId":"{id:x}","userId":"user-{user}","anonymousId":"visitor-{user}"}}"#)
        }));
        Request {
            path: "batch",
            content_type: "application/json",
            body: format!(r#"{{"batch":[{}]}}"#, messages.join(",")).into(),
        }
    }
}

/// An encoded request, with the offsets of its ids and times.
struct Template {
    path: &'static str,
    body: Vec<u8>,
    made_ns: u64,
    ids: Vec<usize>,
    times: Vec<usize>,
}

impl Template {
    fn new<'a>(
        path: &'static str,
        message: &impl Message,
        ids: impl Iterator<Item = &'a Vec<u8>>,
        times: impl Iterator<Item = u64>,
    ) -> Self {
        let body = message.encode_to_vec();
        let offsets = |values: HashSet<u64>| {
            Vec::from_iter(
                (0..=body.len() - 8).filter(|at| values.contains(&first_u64(&body[*at..]))),
            )
        };
        Self {
            path,
            made_ns: now_ns(),
            ids: offsets(ids.map(|id| first_u64(id)).collect()),
            times: offsets(times.collect()),
            body,
        }
    }

    fn renewed(&self) -> Request {
        let mut body = self.body.clone();
        for (offsets, shift) in [
            (&self.ids, fastrand::u64(..)),
            (&self.times, now_ns() - self.made_ns),
        ] {
            for &at in offsets {
                let value = first_u64(&body[at..]).wrapping_add(shift);
                body[at..at + 8].copy_from_slice(&value.to_le_bytes());
            }
        }
        Request {
            path: self.path,
            content_type: "application/x-protobuf",
            body,
        }
    }
}

fn first_u64(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(*bytes.first_chunk().expect("eight bytes"))
}
