//! A cluster whose nodes are killed and cut off has the transitions of an undisturbed node.
//!
//! Both get the same events ahead of time. The test runs in namespaces of its own, which needs root.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use serde_json::{Value, json};
use tokio::time::sleep;
use watershed_chaos::cluster::{Cluster, FailPoints, Settings};
use watershed_chaos::network::Network;
use watershed_chaos::{isolation, settle};
use watershed_client::Client;
use watershed_test_support::require_root;
use watershed_tests::{answered, until};

use crate::alerts::node::{
    Node, Transition, labels, now_ms, send, series, time, transitions, with, write,
};
use crate::alerts::programs::Receiver;

const GROUP_RULES: usize = 25;
const SERVICES: [&str; 2] = ["cart", "web"];

const GROUPS: usize = 4;
const FAULTS: usize = 50;
const INTERVAL_MS: i64 = 10_000;
/// The input begins this long after the rules are stored.
const LEAD_MS: i64 = 15_000;
/// The number of intervals for which there is input.
const STEPS: i64 = 100;
const REQUEST_STEPS: i64 = 10;

/// Rule `n` reads only the topic `n`, and has no alert without input.
fn file(random: &mut Rng) -> String {
    let span = |steps: i64| format!("{}ms", steps * INTERVAL_MS);
    let mut rule = |number: usize| {
        let sql = format!(
            "SELECT service_name, count(*) AS value FROM events WHERE resource_id = 't{number}' GROUP BY 1"
        );
        let query = match number % GROUP_RULES {
            0 => json!({ "sql": sql, "window": span(1) }),
            1 | 2 => json!({ "expr": format!("level{{topic='t{number}'}} > 4") }),
            _ => {
                json!({ "search": format!("resource_id:t{number}"), "by": "service", "window": span(2), "above": 1 })
            }
        };
        let [hold, keep] = [(); 2].map(|()| span(random.i64(0..3)));
        let more = json!({
            "alert": format!("Rule{number}"), "for": hold, "keep_firing_for": keep,
            "annotations": { "summary": "{{ $value }}" },
        });
        with(query, more)
    };
    let groups = (0..GROUPS).map(|group| {
        let rules = Value::from_iter((0..GROUP_RULES).map(|at| rule(group * GROUP_RULES + at)));
        json!({ "name": format!("group {group}"), "interval": span(1), "rules": rules })
    });
    json!({ "groups": Value::from_iter(groups) }).to_string()
}

/// Has each node take the same input, part by part, before the rules come to it.
async fn write_input(nodes: [(&Client, &str); 2], random: &mut Rng, start_ms: i64) {
    let topics = 0..GROUPS * GROUP_RULES;
    let (gauges, counted): (Vec<_>, Vec<_>) =
        topics.partition(|number| matches!(number % GROUP_RULES, 1 | 2));
    let gauges = Vec::from_iter(gauges.iter().map(|number| {
        let values = Vec::from_iter((0..STEPS).map(|_| Some(f64::from(random.u8(..10)))));
        let labels = labels(&[("__name__", "level"), ("topic", &format!("t{number}"))]);
        series(&labels, start_ms, INTERVAL_MS, &values)
    }));
    for (_, http) in nodes {
        write(http, &gauges);
    }
    for part in 0..STEPS / REQUEST_STEPS {
        let from_ms = start_ms + part * REQUEST_STEPS * INTERVAL_MS;
        let events = Vec::from_iter((0..counted.len() as i64 * REQUEST_STEPS * 3 / 2).map(
            |number| {
                let at = time(from_ms + random.i64(0..REQUEST_STEPS * INTERVAL_MS));
                let topic = format!("t{}", random.choice(&counted).unwrap());
                json!({
                    "id": format!("{part}-{number}"), "event_type": "track", "event_name": "Step",
                    "timestamp": at, "resource_id": topic, "service_name": random.choice(SERVICES),
                })
            },
        ));
        futures::future::join_all(nodes.map(|(client, _)| send(client, &events))).await;
        assert!(now_ms() < from_ms, "the input was written too late");
    }
}

/// Two of three faults hit the node that evaluates the rules.
async fn disturb(cluster: &Cluster, random: &mut Rng) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for number in 0..FAULTS {
        let leader = control_leader(cluster).await;
        let (place, role) = match number % 3 {
            2 => ((leader + random.usize(1..3)) % 3, "another node"),
            _ => (leader, "the leader"),
        };
        let (node, kind) = (&cluster.nodes[place], ["partition", "kill"][number % 5 % 2]);
        eprintln!("{}: {kind} of {role}, node {place}", time(now_ms()));
        *counts.entry(format!("{kind} of {role}")).or_default() += 1;
        if kind == "kill" {
            node.kill().unwrap();
        }
        for other in cluster
            .members()
            .filter(|other| kind == "partition" && other.name() != node.name())
        {
            node.cut_way_to(other.address()).unwrap();
            other.cut_way_to(node.address()).unwrap();
        }
        sleep(Duration::from_millis(random.u64(1_500..4_000))).await;
        cluster.heal().unwrap();
        settle::whole(cluster, 3).await.unwrap();
        let has_changed = control_leader(cluster).await != leader;
        *counts.entry("change of leader".to_owned()).or_default() += usize::from(has_changed);
        sleep(Duration::from_millis(random.u64(..2_000))).await;
    }
    counts
}

async fn compare() {
    let (dir, mut random) = (
        tempfile::tempdir().unwrap(),
        Rng::with_seed(watershed_tests::seed(1)),
    );
    let network = Arc::new(Network::create().unwrap());
    let receiver = Receiver::start_at(&network.service().unwrap().to_string());
    let cluster = start(dir.path(), &network, &receiver.url("hook"));
    let _logs = Logs(dir.path());
    let undisturbed = Node::start("").await;
    settle::whole(&cluster, 3).await.unwrap();
    let client = Client::connect(&cluster.nodes[0].endpoint()).await.unwrap();
    let http = format!("http://{}:4318", cluster.nodes[0].address());
    let file = file(&mut random);
    undisturbed.apply(&file).await;
    answered(async || client.alerts().apply(&file).await).await;
    let start_ms = now_ms() + LEAD_MS;
    let nodes = [
        (&undisturbed.client, &*undisturbed.server.http),
        (&client, &*http),
    ];
    write_input(nodes, &mut random, start_ms).await;
    until("the input begins", async || now_ms() > start_ms).await;

    let counts = disturb(&cluster, &mut random).await;
    let end_ms = now_ms();
    assert!(
        end_ms < start_ms + (STEPS - 10) * INTERVAL_MS,
        "the input ended"
    );
    let client = Client::connect(&cluster.nodes[0].endpoint()).await.unwrap();
    let (expected, seen) = tokio::join!(
        history("undisturbed", &undisturbed.client, end_ms),
        history("cluster", &client, end_ms)
    );
    eprintln!(
        "{} s, {counts:?}, {} transitions, {} under faults",
        (end_ms - start_ms) / 1000,
        expected.len(),
        seen.len()
    );
    let lacking = |all: &[Transition], others: &[Transition]| {
        Vec::from_iter(
            all.iter()
                .filter(|one| others.binary_search(one).is_err())
                .take(5)
                .cloned(),
        )
    };
    let twice = seen.windows(2).find(|pair| pair[0] == pair[1]);
    let (missing, added) = (lacking(&expected, &seen), lacking(&seen, &expected));
    assert!(
        seen == expected,
        "missing {missing:#?}\nadded {added:#?}\ntwice {twice:#?}"
    );
    let states = BTreeSet::from_iter(expected.iter().map(|one| one.state.as_str()));
    assert_eq!(
        Vec::from_iter(states),
        ["firing", "inactive", "pending", "resolved"]
    );
    assert!(counts["change of leader"] > FAULTS / 5);
    check_notifications(&receiver, &expected, end_ms).await;
}

/// The transitions up to a time, once all of them are stored.
async fn history(name: &str, client: &Client, end_ms: i64) -> Vec<Transition> {
    // A slow machine may be far behind, so only a standstill fails.
    let (mut slowest_ms, mut reached_ms) = (0, 0);
    while slowest_ms + INTERVAL_MS <= end_ms {
        until("the slowest rule goes on", async || {
            sleep(Duration::from_secs(2)).await;
            let groups = answered(async || client.alerts().list().await).await.groups;
            let mut rules = Vec::from_iter(groups.iter().flat_map(|group| &group.rules));
            rules.sort_by_key(|rule| rule.evaluated_at_ms);
            let (first, behind_ms) = (rules[0], now_ms() - rules[0].evaluated_at_ms);
            eprintln!("{name}: {behind_ms} ms behind, {:?}", first.warnings);
            reached_ms = rules[rules.len() - 1].evaluated_at_ms;
            std::mem::replace(&mut slowest_ms, first.evaluated_at_ms) < slowest_ms
        })
        .await;
    }
    // A group stores its transitions in the order in which it finds them.
    let mut all = Vec::new();
    until("each group has a later transition", async || {
        sleep(Duration::from_secs(1)).await;
        all = transitions(client).await;
        let later = all.iter().filter(|one| one.at_ms > reached_ms);
        BTreeSet::from_iter(later.map(|one| &one.group)).len() == GROUPS
    })
    .await;
    all.retain(|one| one.at_ms <= end_ms);
    all
}

fn start(dir: &Path, network: &Arc<Network>, webhook: &str) -> Cluster {
    let settings = Settings {
        nodes: 3,
        spares: 0,
        server: watershed_tests::binary(),
        shards: 2,
        flush_interval: Duration::from_secs(20),
        high_volume: vec!["default".to_owned()],
        own_tables: Vec::new(),
        fail_points: FailPoints::default(),
        moves_clocks: false,
        run: "alerts".to_owned(),
    };
    let variables = [
        ("ALERTS_DESTINATIONS_HOOK_WEBHOOK", webhook.to_owned()),
        ("ALERTS_DESTINATIONS_HOOK_DEFAULT", "true".to_owned()),
        ("LAKE_WAREHOUSE", format!("file://{}/lake", dir.display())),
    ];
    Cluster::start(&settings, &variables, dir, network).unwrap()
}

/// Shows the nodes' logs when the test fails.
struct Logs<'a>(&'a Path);

impl Drop for Logs<'_> {
    fn drop(&mut self) {
        for place in (0..3).filter(|_| std::thread::panicking()) {
            let log = std::fs::read_to_string(self.0.join(format!("node-{place}.log")));
            eprintln!("--- node {place}\n{}", log.unwrap_or_default());
        }
    }
}

/// The place of the control group's leader, once all nodes name the same.
async fn control_leader(cluster: &Cluster) -> usize {
    let mut place = None;
    until("the nodes agree on a leader", async || {
        let statuses = cluster.statuses().await.into_iter();
        let mut named =
            Vec::from_iter(statuses.map(|one| cluster.place_of(one?.control_leader_node)));
        named.dedup();
        place = named[0].filter(|_| named.len() == 1);
        place.is_some()
    })
    .await;
    place.unwrap()
}

/// The webhook learns of each start and each end, with its true time, and of nothing else.
async fn check_notifications(receiver: &Receiver, transitions: &[Transition], end_ms: i64) {
    let sent = transitions
        .iter()
        .filter(|one| matches!(&*one.state, "firing" | "resolved"));
    let expected =
        BTreeSet::from_iter(sent.map(|one| (one.labels.clone(), one.state.clone(), one.at_ms)));
    let mut seen = BTreeSet::new();
    until("all notifications arrive", async || {
        for mut request in receiver.received("hook") {
            // The faults also make rules fall behind.
            if request["body"]["groupLabels"]["alertname"] == "RuleUnhealthy" {
                continue;
            }
            for alert in request["body"]["alerts"].as_array_mut().unwrap() {
                alert["labels"]
                    .as_object_mut()
                    .unwrap()
                    .remove("watershed_tenant");
                for (state, name) in [("firing", "startsAt"), ("resolved", "endsAt")] {
                    let at = chrono::DateTime::parse_from_rfc3339(alert[name].as_str().unwrap());
                    let labels = serde_json::from_value(alert["labels"].clone()).unwrap();
                    seen.insert((labels, state.to_owned(), at.unwrap().timestamp_millis()));
                }
            }
        }
        seen.retain(|(.., ms)| (0..=end_ms).contains(ms));
        seen.is_superset(&expected)
    })
    .await;
    assert_eq!(seen.difference(&expected).next(), None);
    eprintln!(
        "{} starts and ends in {} notifications",
        seen.len(),
        receiver.received("hook").len()
    );
}

#[test]
fn fifty_faults_change_no_transition_of_100_rules() {
    require_root();
    isolation::enter().unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(Box::pin(compare()));
}
