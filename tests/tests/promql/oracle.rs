//! A real Prometheus with the generated points, and the comparison with its responses.

use std::process::Command;

use serde_json::{Value, json};
use watershed_tests::ports::free_port;
use watershed_tests::server::Server;
use watershed_tests::{curl, until};

use crate::promql::data::{self, Point};
use crate::promql::programs::{Running, program};
use crate::promql::queries::{self, Request};
use crate::promql::remote_write;

const TOLERANCE: f64 = 1e-9;
/// The remainder of a difference of equal numbers.
const NOISE: f64 = 1e-12;

pub(crate) struct Oracle {
    /// The points of each step.
    pub(crate) steps: Vec<Vec<Point>>,
    cases: Vec<(Request, Value)>,
}

fn http() -> reqwest::Client {
    let builder = reqwest::Client::builder().no_proxy();
    builder.tls_built_in_root_certs(false).build().unwrap()
}

/// The result with its series in a fixed order, or the kind of the error.
async fn result(http: &reqwest::Client, url: &str, request: &Request) -> Value {
    let mut body = Value::Null;
    until("the shards have leaders", async || {
        let get = http.get(format!("{url}/api/v1/{}", request.path));
        let response = get.query(&request.parameters).send().await.unwrap();
        body = response.json().await.unwrap();
        body["errorType"] != "unavailable"
    })
    .await;
    if body["status"] != "success" {
        assert_eq!(body["errorType"], "execution", "{request:?}: {body}");
        return json!({ "error": "execution" });
    }
    let mut data = body["data"].take();
    let is_scalar = data["resultType"] == "scalar";
    if data.is_object() {
        data = data["result"].take();
    }
    if let Some(list) = data.as_array_mut().filter(|_| !is_scalar) {
        list.sort_by_cached_key(|one| {
            let mut labels = one.get("metric").unwrap_or(one).clone();
            labels.sort_all_objects();
            labels.to_string()
        });
    }
    data
}

/// The first place where the results differ. Times are numbers, and values are texts.
fn difference(ours: &Value, theirs: &Value) -> Option<String> {
    let number = |value: &Value| value.as_str()?.parse::<f64>().ok();
    match (ours, theirs) {
        _ if ours == theirs => return None,
        (Value::Array(ours), Value::Array(theirs)) => {
            let at = |list: &[Value], at: usize| list.get(at).cloned().unwrap_or_default();
            return (0..ours.len().max(theirs.len())).find_map(|index| {
                let found = difference(&at(ours, index), &at(theirs, index))?;
                Some(format!("[{index}]{found}"))
            });
        }
        (Value::Object(ours), Value::Object(theirs))
            if ours.len() == theirs.len() && ours.get("metric") == theirs.get("metric") =>
        {
            return ours.iter().find_map(|(key, value)| {
                let found = difference(value, theirs.get(key).unwrap_or(&Value::Null))?;
                let labels = ours.get("metric").map(Value::to_string);
                Some(format!("{}.{key}{found}", labels.unwrap_or_default()))
            });
        }
        (Value::Number(a), Value::Number(b)) if a.as_f64() == b.as_f64() => return None,
        _ => {}
    }
    if let Some((a, b)) = number(ours).zip(number(theirs))
        && (a - b).abs() <= NOISE + TOLERANCE * a.abs().min(b.abs())
    {
        return None;
    }
    let (ours, theirs) = (ours.to_string(), theirs.to_string());
    Some(format!(": {ours:.300} here, {theirs:.300} in Prometheus"))
}

pub(crate) fn write_remotely(url: &str, steps: &[Vec<Point>]) {
    let headers = [curl::PROTOBUF, "Content-Encoding: snappy"];
    for steps in steps.chunks(20) {
        let body = remote_write::request(&steps.concat());
        let response = curl::post(&format!("{url}/api/v1/write"), &headers, &body);
        assert_eq!(response.status, 204, "{}", response.body);
    }
}

/// `PROMQL_REQUESTS` replaces the number of a test.
fn setting(name: &str, default: u64) -> u64 {
    std::env::var_os(name).map_or(default, |text| text.to_str().unwrap().parse().unwrap())
}

impl Oracle {
    /// Generates points and requests, and keeps the responses of Prometheus.
    pub(crate) async fn new(seed: u64, requests: u64) -> Self {
        let mut random = fastrand::Rng::with_seed(watershed_tests::seed(seed));
        let (steps, dir) = (data::generate(&mut random), tempfile::tempdir().unwrap());
        let address = format!("127.0.0.1:{}", free_port());
        std::fs::write(dir.path().join("prometheus.yml"), "").unwrap();
        let _prometheus =
            Running::start(Command::new(program("prometheus")).current_dir(&dir).args([
                "--config.file=prometheus.yml",
                "--storage.tsdb.path=tsdb",
                "--log.level=warn",
                "--web.enable-remote-write-receiver",
                "--enable-feature=native-histograms",
                &format!("--web.listen-address={address}"),
            ]));
        let (url, http) = (format!("http://{address}"), http());
        until("Prometheus is ready", async || {
            let response = http.get(format!("{url}/-/ready")).send().await;
            response.is_ok_and(|response| response.status() == 200)
        })
        .await;
        write_remotely(&url, &steps);
        let mut cases = Vec::new();
        for _ in 0..setting("PROMQL_REQUESTS", requests) {
            let request = queries::generate(&mut random);
            let expected = result(&http, &url, &request).await;
            cases.push((request, expected));
        }
        let has_rows = |result: &Value| result.as_array().is_some_and(|list| !list.is_empty());
        let full = cases.iter().filter(|(_, result)| has_rows(result)).count();
        assert!(full * 4 > cases.len() * 3, "only {full} results have rows");
        Self { steps, cases }
    }

    /// Fails with all requests that the node answers differently.
    pub(crate) async fn check(&self, server: &Server, stage: &str) {
        let (url, http) = (format!("{}/prometheus", server.http), http());
        let mut differences = Vec::new();
        for (request, expected) in &self.cases {
            let found = difference(&result(&http, &url, request).await, expected);
            differences.extend(found.map(|found| format!("{request:?}\n    {found}")));
        }
        let (count, list) = (differences.len(), differences.join("\n"));
        assert!(count == 0, "{stage}: {count} differences\n{list}");
    }
}
