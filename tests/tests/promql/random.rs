//! Random requests get the responses of Prometheus, wherever the points are stored.

use serde_json::Value;
use watershed_tests::cluster::Cluster;
use watershed_tests::server::Server;
use watershed_tests::{answered, curl, number, released};

use crate::promql::data::Point;
use crate::promql::oracle::{Oracle, write_remotely};
use crate::promql::otlp;

const STAYS_HOT: (&str, &str) = ("WATERSHED_FLUSH_INTERVAL", "1h");

fn start(dir: &tempfile::TempDir) -> Server {
    Server::start_with(dir.path(), &[], &[STAYS_HOT]).unwrap()
}

fn export(server: &Server, steps: &[Vec<Point>]) {
    for steps in steps.chunks(20) {
        let (url, body) = (
            format!("{}/v1/metrics", server.http),
            otlp::request(&steps.concat()),
        );
        let response = curl::post(&url, &[curl::PROTOBUF], &body);
        assert_eq!((response.status, response.body.as_str()), (200, ""));
    }
}

/// A deletion archives everything first.
async fn archive(server: &Server) {
    let client = server.client().await;
    answered(async || client.delete_rows(Some("no such actor")).await).await;
}

async fn check_in(tiers: &[&str], oracle: &Oracle, server: &Server) {
    let sql = "SELECT DISTINCT _tier FROM events ORDER BY 1";
    let found: Vec<String> = server.client().await.query_as(sql, ()).await.unwrap();
    assert_eq!(found, tiers);
    oracle.check(server, &tiers.join(" and ")).await;
}

fn compact(server: &Server) {
    let files = || {
        let (stats, _) = server.cli(&["lake", "stats", "--json"]);
        let stats: Value = serde_json::from_str(&stats).unwrap();
        stats["total"]["files"].as_u64().unwrap()
    };
    let before = files();
    assert!(server.cli(&["lake", "maintain"]).1.status.success());
    assert!(files() < before, "{before} files were not merged");
}

#[tokio::test(flavor = "multi_thread")]
async fn half_archived_points_answer_as_in_prometheus() {
    let (oracle, dir) = (Oracle::new(1, 60).await, tempfile::tempdir().unwrap());
    let server = start(&dir);
    let (early, late) = oracle.steps.split_at(70);
    export(&server, early);
    archive(&server).await;
    export(&server, late);
    check_in(&["hot", "lake"], &oracle, &server).await;
}

mod long;
