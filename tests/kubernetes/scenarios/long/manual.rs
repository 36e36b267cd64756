//! An operator follows the manual on the overlay `s3`, under load.

use crate::cluster::Cluster;
use crate::spans::{ALL_ENGINES, Spans};

#[test]
fn cluster_is_changed_scaled_stopped_and_restored() {
    let cluster = Cluster::start();
    cluster.refuses(
        "deploy/k8s/install.sh deploy/k8s/overlays/s3",
        "needs --lake",
    );
    cluster.refuses(
        "deploy/k8s/install.sh deploy/k8s/overlays/s3 --lake my-bucket",
        "--lake my-bucket",
    );
    cluster.follow("Watershed on Kubernetes");
    let mut spans = Spans::new(&cluster, ALL_ENGINES);
    spans.survive_section("Your own overlay");
    let output = cluster.follow("Connect");
    assert!(output.contains("\"endpoints\""), "{output}");

    spans.survive_section("Add nodes");
    let status = cluster.sh("kubectl -n watershed exec watershed-0 -- watershed cluster status");
    for node in ["1", "2", "3", "4", "5"] {
        let rows = status
            .lines()
            .map(|line| Vec::from_iter(line.split_whitespace()));
        let replicas = Vec::from_iter(
            rows.filter(|row| row.len() == 12 && row[0] != "control" && row[1] == node),
        );
        let leads = replicas.iter().filter(|row| row[2] == "leader").count();
        assert_eq!((replicas.len(), leads), (12, 4), "node {node}: {status}");
    }
    cluster.refuses(
        "deploy/k8s/install.sh deploy/k8s/overlays/single",
        "one at a time",
    );
    spans.survive_section("Remove a node");
    let status = cluster.sh("kubectl -n watershed exec watershed-0 -- watershed cluster status");
    assert!(
        status.contains(" removed ") && !status.contains("warning"),
        "{status}"
    );

    spans.survive_section("Stop and start again");
    let report = cluster.follow("After the loss of all volumes");
    assert!(report.contains("restored from the lake"), "{report}");
    spans.survive(|| ());

    cluster.follow("Back up");
    cluster.follow("Restore");
    // The restored cluster needs nothing of the old one.
    cluster.sh("kubectl delete namespace watershed
        echo 'fs.rm -r /buckets/my-bucket/watershed' | weed -logtostderr shell -master 127.0.0.1:9333");
    spans.namespace = "restored";
    spans.survive(|| ());
}
