//! A simulated product: actors reach a checkout, browse, meet harmless errors, and pay or not.

use std::f64::consts::TAU;

use chrono::{DateTime, SecondsFormat};
use fastrand::Rng;
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64_with_seed;

const MINUTE_S: f64 = 60.0;
const HOUR_S: f64 = 3_600.0;
/// 2025-01-01. Each product has a day of its own.
const FIRST_DAY_S: f64 = 1_735_689_600.0;
pub(super) const WITHIN: &str = "2h";
const WITHIN_S: f64 = 2.0 * HOUR_S;

/// A fault that stops a tenth of the actors. All of them use the gateway `b`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Cause {
    AtOnce,
    /// It shows long after the usual buyer has paid.
    Late,
    /// It meets actors that arrive one after the other.
    Brief,
}

/// The actors that go on browsing after the checkout.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Staying {
    All,
    Buyers,
    Others,
}

#[derive(Debug)]
pub(super) struct Product {
    seed: u64,
    pub(super) cause: Option<Cause>,
    actors: usize,
    /// The time in which actors arrive.
    length_s: f64,
    /// Whether the range ends with the last arrival, while some have time.
    pub(super) is_cut: bool,
    /// The chance that a visit ends with a payment.
    conversion: f64,
    /// The longest time that a buyer takes.
    delay_s: f64,
    /// The chance that an actor who has not paid comes back.
    returning: f64,
    staying: Staying,
    /// The time of a release, and the starts of a crowd and of a burst of harmless errors.
    release_s: f64,
    crowd_s: f64,
    burst_s: f64,
}

/// The events of a product, and the figures that only the simulation knows.
#[derive(Default)]
pub(super) struct Run {
    pub(super) events: Vec<Value>,
    slow_spans: usize,
    slow_by_cause: usize,
}

impl Run {
    /// The share of the slow spans that have the stalled replica, which no other span has.
    pub(super) fn stalled_share(&self) -> f64 {
        self.slow_by_cause as f64 / self.slow_spans as f64
    }
}

struct Visit {
    actor: usize,
    at_s: f64,
    is_stopped: bool,
    gateway: &'static str,
}

/// Adjacent seeds give this generator related numbers, so they are hashed.
fn generator(seed: u64, purpose: &str) -> Rng {
    Rng::with_seed(xxh3_64_with_seed(purpose.as_bytes(), seed))
}

impl Product {
    pub(super) fn new(seed: u64, cause: Option<Cause>) -> Self {
        let mut random = generator(seed, "product");
        let length_s = HOUR_S * random.choice([1.0, 6.0, 18.0]).expect("a choice");
        Self {
            seed,
            cause,
            actors: if cause.is_some() { 2_000 } else { 500 },
            length_s,
            is_cut: random.u8(..3) < if cause.is_some() { 1 } else { 2 },
            conversion: 0.5 + 0.4 * random.f64(),
            delay_s: (length_s / 2.0).min(
                random
                    .choice([50.0, 50.0, 600.0, WITHIN_S])
                    .expect("a choice"),
            ),
            returning: if cause.is_none() && random.bool() {
                0.5
            } else {
                0.0
            },
            staying: (random.choice([Staying::All, Staying::Buyers, Staying::Others]))
                .expect("a choice"),
            release_s: length_s * (0.3 + 0.5 * random.f64()),
            crowd_s: length_s * 0.9 * random.f64(),
            burst_s: length_s * 0.9 * random.f64(),
        }
    }

    fn time(&self, at_s: f64) -> String {
        let at_s = FIRST_DAY_S + 24.0 * HOUR_S * self.seed as f64 + at_s;
        #[expect(clippy::cast_possible_truncation, reason = "a date in microseconds")]
        let at = DateTime::from_timestamp_micros((at_s * 1e6) as i64).expect("a time");
        at.to_rfc3339_opts(SecondsFormat::Millis, true)
    }

    pub(super) fn range(&self) -> [String; 2] {
        [0.0, self.end_s()].map(|at_s| self.time(at_s))
    }

    fn end_s(&self) -> f64 {
        self.length_s + if self.is_cut { 0.0 } else { WITHIN_S + HOUR_S }
    }

    /// The share of those who left that the cause has stopped, once all have decided.
    pub(super) fn stopped_share(&self) -> f64 {
        0.1 / (0.1 + 0.9 * (1.0 - self.conversion))
    }

    /// The conversion of the gateway `b` minus that of `a`, once all have decided.
    pub(super) fn gateway_difference(&self) -> f64 {
        -0.2 * self.conversion
    }

    /// From 0.2 at night to 1.8 at noon.
    fn rhythm(at_s: f64) -> f64 {
        1.0 - 0.8 * (TAU * at_s / (24.0 * HOUR_S)).cos()
    }

    fn arrival(&self, random: &mut Rng) -> f64 {
        if random.f64() < 0.1 {
            return self.crowd_s + 5.0 * MINUTE_S * random.f64();
        }
        loop {
            let at_s = self.length_s * random.f64();
            if 1.8 * random.f64() < Self::rhythm(at_s) {
                return at_s;
            }
        }
    }

    pub(super) fn run(&self) -> Run {
        let (mut random, mut run) = (generator(self.seed, "visits"), Run::default());
        let mut arrivals = Vec::from_iter((0..self.actors).map(|_| self.arrival(&mut random)));
        arrivals.sort_by(f64::total_cmp);
        let first_brief = random.usize(..self.actors * 7 / 10);
        for (actor, at_s) in arrivals.into_iter().enumerate() {
            let is_stopped = match self.cause {
                None => false,
                Some(Cause::Brief) => {
                    actor % 2 == 1 && (first_brief..first_brief + self.actors / 5).contains(&actor)
                }
                Some(_) => actor % 10 == 1,
            };
            let mut visit = Visit {
                actor,
                at_s,
                is_stopped,
                gateway: ["a", "b"][actor % 2],
            };
            while !self.visit(&visit, &mut random, &mut run) && random.f64() < self.returning {
                visit.at_s += 0.3 * self.length_s * random.f64();
                if visit.at_s > self.end_s() {
                    break;
                }
            }
        }
        run
    }

    /// Returns whether the actor pays.
    fn visit(&self, visit: &Visit, random: &mut Rng, run: &mut Run) -> bool {
        let (user, at_s) = (format!("u{}-{}", self.seed, visit.actor), visit.at_s);
        let pays = !visit.is_stopped && random.f64() < self.conversion;
        let paid_s = at_s + self.delay_s * (0.2 + 0.8 * random.f64());
        let step = |name, at_s| json!({ "event_type": "track", "event_name": name, "timestamp": self.time(at_s), "actor_id": user });
        let mut checkout = step("Checkout", at_s);
        checkout["properties"] = json!({
            "version": self.version(at_s), "gateway": visit.gateway, "items": random.u8(1..6), "coupon": random.u8(..40),
        });
        run.events.push(checkout);
        run.events.extend(pays.then(|| step("Paid", paid_s)));

        let mut request = self.request("POST /checkout", at_s + 1.0, &user, random);
        if visit.is_stopped {
            (request["duration_ms"], request["attributes"]["replica"]) =
                (json!(3_000), json!("stalled"));
        }
        let mut charge = request.clone();
        (charge["parent_id"], charge["span_id"]) =
            (request["span_id"].clone(), json!("2".repeat(16)));
        (charge["service_name"], charge["event_name"]) = (json!("bank"), json!("charge"));
        charge["actor_id"] = Value::Null;
        if visit.is_stopped {
            charge["error_type"] = json!("Timeout");
            if self.cause == Some(Cause::Late) {
                let after_s = MINUTE_S * (3.0 + 17.0 * random.f64());
                charge["timestamp"] = json!(self.time(at_s + after_s));
            }
        }
        let mut spans = vec![request, charge];

        let end_s = match (self.staying, pays) {
            (Staying::Others, true) => paid_s.min(at_s + 10.0 * MINUTE_S),
            (Staying::Buyers, false) => at_s + MINUTE_S,
            _ => at_s + 10.0 * MINUTE_S,
        };
        // Large products poll less often, to save time.
        let pause_s = if self.cause.is_some() { 600.0 } else { 120.0 };
        let mut poll_s = at_s + pause_s * random.f64();
        while poll_s < end_s {
            spans.push(self.request("GET /inbox", poll_s, &user, random));
            poll_s += pause_s;
        }
        let help_s = at_s + MINUTE_S * (2.0 + 6.0 * random.f64());
        if help_s < end_s && random.bool() {
            let mut help = self.request("GET /help", help_s, &user, random);
            help["service_name"] = json!("help");
            spans.push(help);
        }
        let [from, to] = self.range();
        for span in &spans {
            let at = span["timestamp"].as_str().expect("a time");
            if span["duration_ms"] == 3_000 && (from.as_str()..=to.as_str()).contains(&at) {
                run.slow_spans += 1;
                run.slow_by_cause += usize::from(span["attributes"]["replica"] == "stalled");
            }
        }
        run.events.extend(spans);
        pays
    }

    fn version(&self, at_s: f64) -> &'static str {
        if at_s < self.release_s { "1.0" } else { "2.0" }
    }

    /// The root of a trace, which is slow or fails by chance. Errors are more frequent at night.
    fn request(&self, name: &str, at_s: f64, user: &str, random: &mut Rng) -> Value {
        let is_burst = (self.burst_s..self.burst_s + self.length_s / 20.0).contains(&at_s);
        let failing = if is_burst {
            0.5
        } else {
            0.1 - 0.04 * Self::rhythm(at_s)
        };
        let error = if is_burst { "CacheMiss" } else { "PollError" };
        json!({
            "event_type": "trace", "event_name": name, "timestamp": self.time(at_s), "actor_id": user,
            "trace_id": format!("{:032x}", random.u128(..)), "span_id": "1".repeat(16), "data": { "kind": 2 },
            "service_name": "web", "service_version": self.version(at_s),
            "duration_ms": if random.f64() < 0.05 { 3_000 } else { random.u32(5..500) },
            "error_type": (name != "POST /checkout" && random.f64() < failing).then_some(error),
            "attributes": {
                "replica": format!("r{}", random.u8(..5)), "cache": if is_burst { "cold" } else { "warm" },
                "job": if at_s % HOUR_S < 15.0 * MINUTE_S { "running" } else { "idle" }, "rows": random.u32(..1_000),
            },
        })
    }
}
