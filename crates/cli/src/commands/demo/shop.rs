//! Generated traffic of a web shop, with something to find in every view of the console.
//!
//! The last hour has all kinds of events; the same hour a week ago has traces to compare with;
//! the other days of two weeks have product events for cohorts. Between 28 and 10 minutes ago a release of the service
//! `payments` times out, and customers drop out of the checkout.

mod metrics;
mod recording;
mod traces;
mod visit;

use std::ops::Range;

use serde_json::Value;
use watershed_client::Client;
use watershed_sample::now_ns;

use crate::out::{self, Failure};
use visit::{Detail, Visit};

const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 24 * 60 * MINUTE_MS;
const DAYS: u64 = 14;
const REQUEST_EVENTS: usize = 2000;
const INCIDENT_AGO_MS: Range<u64> = 10 * MINUTE_MS..28 * MINUTE_MS;
const ENVIRONMENT: &str = "production";
/// It matches only the shop's spans, and the incident is over, so it sends no notification.
const RULES: &str = "groups:
  - name: demo-shop
    rules:
      - alert: PaymentsFail
        measure: error_rate
        search: service:payments attributes.feature.pooled_client:*
        above: 5%
";

/// The events are useful without the rule, so a key that may only ingest gets a note.
pub(super) async fn add_rule(client: &Client) {
    if let Err(error) = client.alerts().apply(RULES).await {
        out::print_note(&format!("the shop's alert rule was not stored: {error}"));
    }
}

/// Sends about `visitors` visits per hour of traffic and returns the number of events.
pub(super) async fn send(client: &Client, visitors: u64) -> Result<u64, Failure> {
    let now_ms = now_ns() / 1_000_000;
    let mut random = fastrand::Rng::with_seed(7);
    let (mut people, mut sent) = (0, 0);
    for days_ago in (0..DAYS).rev() {
        let (detail, visits) = match days_ago {
            0 => (Detail::Replay, visitors),
            7 => (Detail::Traces, visitors * 9 / 10),
            _ => (Detail::Product, visitors * random.u64(55..85) / 100),
        };
        let (known, mut events) = (people, Vec::new());
        for _ in 0..visits {
            // Recent customers are the most likely to return.
            let person = if known > 0 && random.u8(..100) < 45 {
                let newest = random.u64(1..=known);
                known - random.u64(..newest)
            } else {
                people += 1;
                people
            };
            let ago_ms = days_ago * DAY_MS + random.u64(MINUTE_MS / 2..59 * MINUTE_MS);
            let in_incident = INCIDENT_AGO_MS.contains(&ago_ms);
            let visit = Visit::new(person, now_ms - ago_ms, detail, random.fork());
            events.extend(visit.play(in_incident));
            if events.len() >= REQUEST_EVENTS {
                sent += flush(client, &mut events).await?;
            }
        }
        sent += flush(client, &mut events).await?;
    }
    Ok(sent + flush(client, &mut metrics::last_hour(now_ms, &mut random)).await?)
}

async fn flush(client: &Client, events: &mut Vec<Value>) -> Result<u64, Failure> {
    let (mut native, replay): (Vec<_>, Vec<_>) = events
        .drain(..)
        .partition(|event| event.get("event_type").is_some());
    // They are history, so rules must not count them at their arrival.
    for event in &mut native {
        event["workflow_id"] = "import:demo".into();
    }
    let mut sent = 0;
    for (path, records) in [("/v1/native", native), ("/v1/replay", replay)] {
        if !records.is_empty() {
            sent += super::send(client, path, Value::from(records).to_string()).await?;
        }
    }
    Ok(sent)
}
