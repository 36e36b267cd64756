//! A node spills what does not fit into `query_memory`.

use watershed_tests::until;

use crate::queries::node::Node;

/// 200 000 different texts of 70 bytes.
const LARGE: &str = "SELECT count(*), count(DISTINCT a.trace_id || a.id || b.trace_id || b.id) FROM events a, events b \
    WHERE b.duration_ms < 200";

#[tokio::test]
async fn large_query_spills_within_the_quota() {
    let node = Node::hot(&["query_memory=12MiB", "query_deadline=5m"]);
    node.store_numbered(1_000).await;
    node.expect_rows(&[(LARGE, "200000,200000")]);
    assert!(
        node.server
            .metric("watershed_query_disk_written_bytes_total")
            > 10e6
    );
    let used = || node.server.metric("watershed_query_disk_used_bytes");
    until("the files are gone", async || used() == 0.0).await;

    for (quota, limit) in [
        ("query_disk=1MiB", "query_disk"),
        ("query_disk=0B", "query_memory"),
    ] {
        let node = Node::hot(&["query_memory=12MiB", "query_deadline=5m", quota]);
        node.store_numbered(1_000).await;
        node.expect_errors(429, &[(LARGE, limit)]);
    }
}
