//! Half an hour of generated points, around midnight.

use fastrand::Rng;

/// 2025-12-31T23:45:00Z.
pub(crate) const START_MS: i64 = 1_767_224_700_000;
pub(crate) const INTERVAL_MS: i64 = 15_000;
pub(crate) const STEPS: i64 = 120;
pub(crate) const BOUNDS: [f64; 5] = [0.005, 0.1, 0.25, 1.0, 10.0];
pub(crate) const QUANTILES: [f64; 3] = [0.0, 0.5, 0.99];

pub(crate) struct Resource {
    pub(crate) namespace: &'static str,
    pub(crate) service: &'static str,
    pub(crate) instance: &'static str,
    /// With 0, points are exactly on the edges of windows.
    offset_ms: i64,
}

static RESOURCES: [Resource; 3] = [
    Resource {
        namespace: "shop",
        service: "cart",
        instance: "a",
        offset_ms: 0,
    },
    Resource {
        namespace: "shop",
        service: "cart",
        instance: "b",
        offset_ms: 4_321,
    },
    Resource {
        namespace: "",
        service: "api",
        instance: "c",
        offset_ms: 11_000,
    },
];

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Kind {
    Counter,
    /// A gauge with NaN, infinity and equal values.
    Level,
    /// A gauge without equal values.
    Ratio,
    Explicit,
    Exponential,
    Summary,
}

pub(crate) struct Metric {
    pub(crate) name: &'static str,
    pub(crate) unit: &'static str,
    pub(crate) kind: Kind,
    /// The name in Prometheus.
    pub(crate) family: &'static str,
}

const fn metric(
    name: &'static str,
    unit: &'static str,
    kind: Kind,
    family: &'static str,
) -> Metric {
    Metric {
        name,
        unit,
        kind,
        family,
    }
}

static METRICS: [Metric; 7] = [
    metric("requests", "{request}", Kind::Counter, "requests_total"),
    metric("net.io", "By", Kind::Counter, "net_io_bytes_total"),
    metric("queue.depth", "", Kind::Level, "queue_depth"),
    metric("cpu.use", "1", Kind::Ratio, "cpu_use_ratio"),
    metric("http.time", "s", Kind::Explicit, "http_time_seconds"),
    metric("rpc.time", "s", Kind::Exponential, "rpc_time_seconds"),
    metric("gc.pause", "ms", Kind::Summary, "gc_pause_milliseconds"),
];

/// The counts of consecutive buckets, from an index of OTLP on.
#[derive(Clone, Default)]
pub(crate) struct Buckets {
    pub(crate) offset: i64,
    pub(crate) counts: Vec<u64>,
}

/// The value of a point. Each kind uses some of the fields.
#[derive(Clone, Default)]
pub(crate) struct Reading {
    /// Also the sum of a histogram or summary.
    pub(crate) value: f64,
    pub(crate) scale: i64,
    pub(crate) zeros: u64,
    /// Also the buckets of an explicit histogram, and the count of a summary.
    pub(crate) positive: Buckets,
    pub(crate) negative: Buckets,
    pub(crate) quantiles: [f64; 3],
}

#[derive(Clone)]
pub(crate) struct Point {
    pub(crate) resource: &'static Resource,
    pub(crate) metric: &'static Metric,
    pub(crate) route: &'static str,
    pub(crate) code: Option<u64>,
    pub(crate) time_ns: u64,
    pub(crate) is_stale: bool,
    pub(crate) reading: Reading,
}

impl Buckets {
    /// Prometheus 3.5 extrapolates a count to below zero, so native histograms start high.
    fn new(random: &mut Rng, length: usize, least: u64) -> Self {
        let offset = random.i64(-12..4);
        let counts = (0..length).map(|_| least * random.u64(1..4)).collect();
        Self { offset, counts }
    }

    fn observe(&mut self, random: &mut Rng) {
        for count in &mut self.counts {
            *count += random.u64(..5).saturating_sub(1);
        }
    }

    /// Merges neighbours, as an SDK does when it lowers the scale.
    fn halve(&mut self) {
        let (first, offset) = (self.offset, self.offset >> 1);
        for (count, index) in std::mem::take(&mut self.counts).into_iter().zip(first..) {
            let at = usize::try_from((index >> 1) - offset).unwrap();
            self.counts.resize(at + 1, 0);
            self.counts[at] += count;
        }
        self.offset = offset;
    }
}

impl Reading {
    fn new(random: &mut Rng, kind: Kind) -> Self {
        let mut reading = Self::default();
        match kind {
            Kind::Explicit => reading.positive = Buckets::new(random, BOUNDS.len() + 1, 0),
            Kind::Summary => reading.positive = Buckets::new(random, 1, 0),
            Kind::Exponential => {
                (reading.scale, reading.zeros) = (random.i64(1..4), random.u64(..500));
                reading.positive = Buckets::new(random, 9, 2_000);
                let length = random.usize(..3);
                reading.negative = Buckets::new(random, length, 1_000);
            }
            Kind::Counter | Kind::Level | Kind::Ratio => {}
        }
        reading
    }

    pub(crate) fn count(&self) -> u64 {
        let counts = self.positive.counts.iter().chain(&self.negative.counts);
        self.zeros + counts.sum::<u64>()
    }

    fn advance(&mut self, random: &mut Rng, kind: Kind) {
        let is_rare = random.u32(..40) == 0;
        match kind {
            Kind::Level if is_rare => {
                self.value = random.choice([f64::NAN, f64::NAN, f64::INFINITY]).unwrap();
            }
            Kind::Level => self.value = f64::from(random.i32(-6..12)) / 4.0,
            Kind::Ratio => self.value = random.f64(),
            // Prometheus has no lower scale.
            Kind::Exponential if is_rare && self.scale == -4 => {}
            Kind::Exponential if is_rare => {
                self.scale -= 1;
                self.positive.halve();
                self.negative.halve();
            }
            _ if is_rare => *self = Self::new(random, kind),
            Kind::Counter => self.value += f64::from(random.u32(..100).saturating_sub(20)),
            _ => {
                self.value += 3.0 * random.f64();
                self.zeros += u64::from(kind == Kind::Exponential && random.bool());
                self.positive.observe(random);
                self.negative.observe(random);
                self.quantiles = QUANTILES.map(|quantile| 9.0 * quantile + random.f64());
            }
        }
    }
}

/// Adds a series to the steps. Some of its gaps are longer than the lookback, and some begin with a marker.
fn add_series(random: &mut Rng, mut point: Point, steps: &mut [Vec<Point>]) {
    let mut silent = random.u32(..60).saturating_sub(40);
    for (points, step) in steps.iter_mut().zip(0..) {
        point.reading.advance(random, point.metric.kind);
        if silent > 0 {
            silent -= 1;
            continue;
        }
        let offset_ms = point.resource.offset_ms;
        let time_ms = START_MS + step * INTERVAL_MS + offset_ms;
        let jitter_ns = random.u64(..=offset_ms.unsigned_abs() * 10_000);
        point.time_ns = time_ms.unsigned_abs() * 1_000_000 + jitter_ns;
        if random.u32(..30) == 0 {
            silent = random.choice([1, 1, 3, 8, 25]).unwrap();
        }
        point.is_stale = silent > 0 && random.bool();
        points.push(point.clone());
    }
}

/// The points of each step.
pub(crate) fn generate(random: &mut Rng) -> Vec<Vec<Point>> {
    let mut steps = Vec::from_iter((0..STEPS).map(|_| Vec::new()));
    for resource in &RESOURCES {
        for metric in &METRICS {
            for (route, code) in [
                ("/cart", Some(200)),
                ("/cart", Some(500)),
                ("/ü/{id}", None),
            ] {
                let point = Point {
                    resource,
                    metric,
                    route,
                    code,
                    time_ns: 0,
                    is_stale: false,
                    reading: Reading::new(random, metric.kind),
                };
                add_series(random, point, &mut steps);
            }
        }
    }
    steps
}
