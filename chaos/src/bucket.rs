//! A slow and failing S3 server for the lake, and the settings of nodes and readers that use it.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::{Value, json};
use watershed_test_support::proxy::{Fault, ProxiedRequest, Proxy};
use watershed_test_support::servers::Seaweed;

const REGION: &str = "us-east-1";
const KEY: &str = "test";
const DELAY: Fault = Fault::Late(Duration::from_millis(40));
/// The longer one outlasts the nodes' request timeout, so a write may arrive after its retry.
const STRAGGLERS: [Fault; 2] = [
    Fault::Late(Duration::from_secs(1)),
    Fault::Late(Duration::from_secs(6)),
];
/// The seconds of each half minute in which all requests are refused.
const OUTAGE_S: std::ops::Range<u64> = 26..30;

/// SeaweedFS behind a proxy; both end with the value.
pub(crate) struct Bucket {
    plan: Arc<Mutex<Plan>>,
    proxy: Proxy,
    _server: Seaweed,
}

struct Plan {
    random: fastrand::Rng,
    began: Instant,
    /// Faults are drawn without replacement, so that a short run has each.
    deck: Vec<(&'static str, Fault)>,
    counts: BTreeMap<String, u64>,
}

impl Bucket {
    /// Returns when the server listens.
    pub(crate) async fn start(address: Ipv4Addr, seed: u64) -> Self {
        let server = Seaweed::start();
        let plan = Arc::new(Mutex::new(Plan {
            random: fastrand::Rng::with_seed(seed),
            began: Instant::now(),
            deck: Vec::new(),
            counts: BTreeMap::new(),
        }));
        let shared = Arc::clone(&plan);
        let next = move |request: &ProxiedRequest| Some(shared.lock().next(request));
        Self {
            plan,
            proxy: Proxy::start_at(address, server.address, next).await,
            _server: server,
        }
    }

    fn url(&self) -> String {
        format!("http://{}", self.proxy.address)
    }

    /// Variables without their prefix. The intervals let compaction and expiry run during the load.
    pub(crate) fn node_settings(&self) -> Vec<(&'static str, String)> {
        let settings = [
            ("LAKE_WAREHOUSE", "s3://lake/chaos"),
            ("LAKE_S3_ENDPOINT", &self.url()),
            ("LAKE_S3_REGION", REGION),
            ("LAKE_S3_ACCESS_KEY_ID", KEY),
            ("LAKE_S3_SECRET_ACCESS_KEY", KEY),
            ("LAKE_S3_REQUEST_TIMEOUT", "4s"),
            ("LAKE_COMPACTION_INTERVAL", "5s"),
            ("LAKE_SNAPSHOT_RETENTION", "60s"),
            ("LAKE_EXPIRY_INTERVAL", "20s"),
        ];
        settings
            .map(|(name, value)| (name, value.to_owned()))
            .into()
    }

    /// Properties of PyIceberg's catalog.
    pub(crate) fn reader_properties(&self) -> Value {
        json!({
            "s3.endpoint": self.url(), "s3.region": REGION,
            "s3.access-key-id": KEY, "s3.secret-access-key": KEY,
        })
    }

    /// Ends the failures, but not the delay. Returns the counts of requests, faults and written files.
    pub(crate) fn heal(&self) -> BTreeMap<String, u64> {
        self.proxy.plan(|_| Some(DELAY));
        self.plan.lock().counts.clone()
    }
}

impl Plan {
    fn next(&mut self, request: &ProxiedRequest) -> Fault {
        let (name, fault) = self.draw();
        let is_written = request.method == "PUT" && !matches!(fault, Fault::Refused(_));
        let file = is_written.then(|| kind_of_file(request)).flatten();
        for name in file.into_iter().chain([name.to_owned()]) {
            *self.counts.entry(name).or_default() += 1;
        }
        fault
    }

    fn draw(&mut self) -> (&'static str, Fault) {
        if OUTAGE_S.contains(&(self.began.elapsed().as_secs() % OUTAGE_S.end)) {
            return ("outage", Fault::Refused(503));
        }
        if self.deck.is_empty() {
            let [short, long] = STRAGGLERS;
            for (count, name, fault) in [
                (88, "requests", DELAY),
                (1, "straggler", short),
                (1, "straggler", long),
                (4, "500 before", Fault::Refused(500)),
                (3, "500 after", Fault::Applied(500)),
                (3, "cut", Fault::CutAfter),
            ] {
                self.deck.extend(vec![(name, fault); count]);
            }
            self.random.shuffle(&mut self.deck);
        }
        self.deck.pop().expect("invariant: it was just filled")
    }
}

/// The period of a data file, or the last operation in a metadata file.
fn kind_of_file(ProxiedRequest { path, body, .. }: &ProxiedRequest) -> Option<String> {
    if path.ends_with(".parquet") {
        let path = path.replace("%3D", "=");
        let mut periods = ["hour", "day", "month"].into_iter();
        let period = periods.find(|period| path.contains(&format!("{period}=")))?;
        return Some(format!("files by {period}"));
    }
    let metadata: Value = serde_json::from_slice(body).ok()?;
    let snapshots = metadata["snapshots"].as_array()?.iter();
    let newest = snapshots.max_by_key(|snapshot| snapshot["sequence-number"].as_u64())?;
    let operation = newest["summary"]["operation"].as_str()?;
    Some(format!("metadata after {operation}"))
}
