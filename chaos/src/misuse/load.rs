//! The well-behaved senders: their rate, their latency, and the events that were acknowledged.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use arrow::array::AsArray as _;
use arrow::datatypes::Int64Type;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::time::{Instant, sleep_until};
use watershed_client::Client;

use crate::workload::Times;
use crate::workload::otlp::{Exporter, spans};

const TENANT: &str = "steady";
/// Span ids of one request differ only in their last two hexadecimal digits.
const REQUEST_SPANS: u64 = 256;
const SENDERS: u32 = 8;
const DEADLINE: Duration = Duration::from_secs(10);

/// The result of one phase.
#[derive(Debug, Serialize)]
pub struct Measured {
    /// Acknowledged events per second.
    pub events_per_second: f64,
    /// The 99th percentile of the time from when a request was due until its response.
    pub p99_ms: f64,
    /// Requests that were refused or got no response.
    pub failed: usize,
}

pub(super) struct Load {
    exporter: Exporter,
    next_request: AtomicU64,
    acknowledged: Mutex<Vec<u64>>,
}

impl Load {
    pub(super) fn new(grpc: &str) -> Self {
        Self {
            exporter: Exporter::new(grpc, TENANT),
            next_request: AtomicU64::new(1),
            acknowledged: Mutex::default(),
        }
    }

    /// Sends for `duration`, at `events_per_second` or as fast as possible.
    pub(super) async fn run(&self, events_per_second: Option<f64>, duration: Duration) -> Measured {
        let (start, before) = (Instant::now(), self.acknowledged.lock().len());
        let gap =
            events_per_second.map(|rate| Duration::from_secs_f64(REQUEST_SPANS as f64 / rate));
        let sender = async |index: u32| {
            let (mut due, mut latencies) = (start + gap.unwrap_or_default() * index, Vec::new());
            while start.elapsed() < duration {
                sleep_until(due).await;
                self.send().await;
                latencies.push(due.elapsed());
                due = gap.map_or_else(Instant::now, |gap| due + gap * SENDERS);
            }
            latencies
        };
        let mut latencies = futures::future::join_all((0..SENDERS).map(&sender))
            .await
            .concat();
        latencies.sort_unstable();
        let acknowledged = self.acknowledged.lock().len() - before;
        Measured {
            events_per_second: acknowledged as f64 * REQUEST_SPANS as f64
                / start.elapsed().as_secs_f64(),
            p99_ms: latencies
                .get(latencies.len() * 99 / 100)
                .map_or(0.0, |time| time.as_secs_f64() * 1e3),
            failed: latencies.len() - acknowledged,
        }
    }

    async fn send(&self) {
        let request = self.next_request.fetch_add(1, Ordering::Relaxed);
        let first = request * REQUEST_SPANS - 1;
        if self
            .exporter
            .send(
                spans(first..first + REQUEST_SPANS, Times::OneHour),
                DEADLINE,
            )
            .await
            .is_ok()
        {
            self.acknowledged.lock().push(request);
        }
    }

    /// Checks that every acknowledged request is stored completely. Returns the number of events.
    pub(super) async fn verify(&self, grpc: &str) -> anyhow::Result<u64> {
        let client = Client::connect(grpc).await?.with_tenant(TENANT)?;
        let mut stored = HashMap::new();
        for batch in client
            .query("SELECT substr(span_id, 1, 14), count(*) FROM events GROUP BY 1")
            .await?
        {
            for (row, count) in batch
                .column(1)
                .as_primitive::<Int64Type>()
                .values()
                .iter()
                .enumerate()
            {
                let prefix = arrow::util::display::array_value_to_string(batch.column(0), row)?;
                stored.insert(u64::from_str_radix(&prefix, 16)?, count.unsigned_abs());
            }
        }
        let acknowledged = self.acknowledged.lock();
        for request in acknowledged.iter() {
            let count = stored.get(request).copied().unwrap_or(0);
            anyhow::ensure!(
                count == REQUEST_SPANS,
                "request {request} was acknowledged with {REQUEST_SPANS} events, {count} are stored"
            );
        }
        Ok(acknowledged.len() as u64 * REQUEST_SPANS)
    }
}
