//! Queries give way to the node's writes, and not to other programs.

use std::fs;
use std::process::Command;

use serde_json::json;
use watershed_test_support::process::Process;
use watershed_tests::curl::Lines;
use watershed_tests::needs;
use watershed_tests::until;

use crate::queries::node::{JSON, Node};

/// The default of `query_nice`.
const NICE: i64 = 10;
/// The CPU time that shows where a query runs, in ticks of 10 ms.
const TICKS: i64 = 20;
const ENDLESS: &str =
    "SELECT max(a & b) FROM (SELECT unnest(range(900000)) a), (SELECT unnest(range(900000)) b)";

/// Keeps each core busy until it is dropped, or for three minutes.
fn busy_programs() -> Vec<Process> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let start = |_| {
        let mut command = Command::new("bash");
        command.args(["-c", "while ((SECONDS < 180)); do :; done"]);
        Process::spawn(&mut command, None).expect("bash runs")
    };
    (0..cores).map(start).collect()
}

/// The niceness and the CPU time in a file `stat` of proc(5).
fn niceness_and_ticks(stat: &str) -> (i64, i64) {
    let fields = stat.rsplit_once(')').expect("a name").1.split_whitespace();
    let fields = Vec::from_iter(fields.map(|field| field.parse().unwrap_or(0)));
    (fields[16], fields[11] + fields[12])
}

/// The CPU time of the query threads with this niceness in addition to that of the node.
fn ticks(node: &Node, added: i64) -> i64 {
    let folder = needs::proc(&node.server.pid().to_string())
        .display()
        .to_string();
    let (own, _) = niceness_and_ticks(&fs::read_to_string(format!("{folder}/stat")).expect("runs"));
    let threads = fs::read_dir(format!("{folder}/task")).expect("runs");
    threads
        .filter_map(|thread| fs::read_to_string(thread.ok()?.path().join("stat")).ok())
        .filter(|stat| stat.contains("(query)"))
        .map(|stat| niceness_and_ticks(&stat))
        .filter_map(|(niceness, ticks)| (niceness == (own + added).min(19)).then_some(ticks))
        .sum()
}

#[tokio::test]
async fn queries_beside_busy_programs_give_way_only_to_writes() {
    let node = Node::hot(&["query_deadline=3m"]);
    node.store_numbered(3).await;
    let _busy = busy_programs();
    let body = json!({ "sql": ENDLESS }).to_string();
    let _query = Lines::post(&format!("{}/v1/sql", node.server.http), &[JSON], &body);
    let runs_at_normal_priority = async || {
        until("the query runs only at the normal priority", async || {
            let (normal, low) = (ticks(&node, 0), ticks(&node, NICE));
            until("the query gets CPU time", async || {
                ticks(&node, 0) >= normal + TICKS
            })
            .await;
            ticks(&node, NICE) <= low
        })
        .await;
    };
    runs_at_normal_priority().await;
    assert_eq!(node.rows("SELECT sum(duration_ms) FROM events"), "3.0");

    let low = ticks(&node, NICE);
    let events = json!(vec![
        json!({ "event_type": "log", "event_name": "a" });
        10_000
    ]);
    until("the running query gives way to writes", async || {
        assert_eq!(node.post("/v1/native", &events).status, 200);
        ticks(&node, NICE) > low
    })
    .await;
    runs_at_normal_priority().await;
}
