//! Each policy for a panic, for the tasks that `docs/internals/architecture.md` lists with it.

use std::path::Path;

use tempfile::TempDir;
use watershed_client::{SourceMapFile, UploadSourceMapsRequest};
use watershed_test_support::assert_contains;
use watershed_tests::cluster::Cluster;
use watershed_tests::server::Server;
use watershed_tests::{curl, number, until};

const EVENT: &[u8] = br#"{"event": "Alive", "userId": "u"}"#;
const RULES: &str = "groups: [{name: g, interval: 1s, rules: [{alert: On, expr: vector(1)}]}]";

/// The names in the branch of the supervision tree that has this policy.
fn tasks(policy: &str) -> Vec<&'static str> {
    let page = include_str!("../../../docs/internals/architecture.md");
    let (_, tree) = page.split_once(policy).unwrap();
    let branch = tree
        .lines()
        .skip(1)
        .take_while(|line| line.contains("   ├") || line.contains("   └"));
    let names = branch.flat_map(|line| line.rsplit_once("─ ").unwrap().1.split(", "));
    Vec::from_iter(names.map(|name| name.split(' ').next().unwrap()))
}

fn fail_points(dir: &Path) -> String {
    format!("supervision::panic=return({})", dir.display())
}

fn start(flags: &[&str]) -> (TempDir, Server) {
    let dir = tempfile::tempdir().unwrap();
    let environment = [("FAILPOINTS", &*fail_points(dir.path()))];
    let server = Server::start_with(&dir.path().join("data"), flags, &environment).unwrap();
    (dir, server)
}

fn track(server: &Server) -> u16 {
    curl::post(&format!("{}/v1/track", server.http), &[], EVENT).status
}

fn panics(server: &Server, task: &str) -> f64 {
    server.metric(&format!("watershed_panics_total{{task=\"{task}\"}}"))
}

#[tokio::test]
async fn panic_in_a_decoder_or_a_handler_fails_one_request() {
    let (dir, server) = start(&[]);
    assert_eq!(tasks("fails one request"), ["decoder", "request"]);
    let list = |server: &Server| curl::get(&format!("{}/v1/rules", server.http)).status;
    for (task, call) in [("decoder", track as fn(&Server) -> u16), ("request", list)] {
        std::fs::write(dir.path().join(task), "").unwrap();
        assert_eq!(
            [(); 4].map(|()| call(&server)),
            [500, 200, 200, 200],
            "{task}"
        );
        assert_eq!(panics(&server, task), 1.0);
    }
}

#[tokio::test]
async fn panic_in_a_source_map_loses_no_event() {
    let (dir, server) = start(&[]);
    let client = server.client().await;
    let file = SourceMapFile {
        script: "app.js".to_owned(),
        map: r#"{"version":3,"sources":["cart.js"],"names":[],"mappings":"AAAA"}"#.into(),
    };
    let upload = UploadSourceMapsRequest {
        files: vec![file],
        ..Default::default()
    };
    client.source_maps().upload(upload).await.unwrap();
    let event =
        br#"{"event_type": "log", "event_name": "exception", "error_stack": "at f (app.js:1:1)"}"#;
    let send = || curl::post(&format!("{}/v1/native", server.http), &[], event).status;
    assert_eq!(send(), 200);
    std::fs::write(dir.path().join(tasks("leaves one stack trace")[0]), "").unwrap();
    assert_eq!([send(), send()], [200, 200]);
    assert_eq!(panics(&server, "source-map"), 1.0);
    for (file, count) in [("app.js", 1), ("cart.js", 2)] {
        let sql = format!("SELECT count(*) FROM events WHERE error_stack LIKE '%{file}%'");
        assert_eq!(number(&client, &sql).await, count);
    }
}

#[tokio::test]
async fn stateless_tasks_start_again() {
    let (dir, server) = start(&[]);
    let (client, tasks) = (server.client().await, tasks("starts again"));
    assert!(tasks.len() > 10, "{tasks:?}");
    client.alerts().apply(RULES).await.unwrap();
    // The second panic shows that a task has started again.
    for count in [1.0, 2.0] {
        for task in &tasks {
            std::fs::write(dir.path().join(task), "").unwrap();
        }
        for task in &tasks {
            until(task, async || panics(&server, task) == count).await;
        }
    }
    assert_eq!(track(&server), 200);
    client.delete_rows(Some("u")).await.unwrap();
    assert_eq!(
        number(&client, "SELECT count(*) FROM events WHERE actor_id = 'u'").await,
        0
    );
    let now_ms = chrono::Utc::now().timestamp_millis();
    until("the rule is evaluated", async || {
        let sql =
            format!("SELECT count(*) FROM events WHERE timestamp > to_timestamp_millis({now_ms})");
        number(&client, &sql).await > 0
    })
    .await;
}

/// Requests make the actors that wait for messages work.
async fn ends(server: &Server, dir: &Path, task: &str) {
    std::fs::write(dir.join(task), "").unwrap();
    let client = reqwest::Client::builder()
        .no_proxy()
        .timeout(std::time::Duration::from_millis(300));
    let client = client.build().unwrap();
    until(task, async || {
        let (stream, track) = (
            format!("{}/v1/stream", server.http),
            format!("{}/v1/track", server.http),
        );
        drop(tokio::join!(
            client.get(stream).send(),
            client.post(track).body(EVENT).send()
        ));
        server.log().contains("the node ends")
    })
    .await;
    assert_contains(&server.log(), &format!("injected panic in {task}"));
}

#[tokio::test]
async fn failure_of_any_other_ends_the_node_and_loses_nothing() {
    let tasks = tasks("ends the node");
    assert!(tasks.len() > 10, "{tasks:?}");
    for task in tasks.into_iter().filter(|task| !task.starts_with("peer")) {
        let flags = ["--set", "lake.catalog=none", "--set", "drain_timeout=1s"];
        let flags = &flags[if task == "retention" { 0 } else { 2 }..];
        let (dir, server) = start(flags);
        assert_eq!(track(&server), 200);
        ends(&server, dir.path(), task).await;
        assert_eq!(server.ended().code(), Some(1), "{task}");
        let server = Server::start(&dir.path().join("data"), flags);
        assert!(
            number(&server.client().await, "SELECT count(*) FROM events").await > 0,
            "{task}"
        );
    }
}

#[tokio::test]
async fn failure_of_a_peer_actor_ends_the_node() {
    for task in tasks("ends the node")
        .into_iter()
        .filter(|task| task.starts_with("peer"))
    {
        let dir = tempfile::tempdir().unwrap();
        let own = fail_points(dir.path());
        let cluster = Cluster::start_each_with(dir.path(), "FAILPOINTS", &[&own, ""], &[]);
        ends(cluster.node(0), dir.path(), task).await;
        until("the node has ended", async || {
            cluster.node(0).log().contains("stopped")
        })
        .await;
    }
}
