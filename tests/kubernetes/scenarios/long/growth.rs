//! The overlays for trying things, and the ways from one node to three.

use crate::cluster::{Cluster, target};
use crate::spans::{ALL_ENGINES, Spans};

#[test]
fn seaweedfs_needs_nothing_outside_and_keeps_its_bucket() {
    let cluster = Cluster::start();
    let image = target().join("foreign/kubernetes/images/seaweedfs.tar");
    cluster.import(&image.display().to_string());
    cluster.follow("Without a bucket");
    Spans::new(&cluster, ALL_ENGINES).survive(|| {
        cluster.sh("kubectl -n watershed delete pod seaweedfs-0
            kubectl -n watershed rollout status statefulset/seaweedfs");
    });
}

#[test]
fn single_nodes_become_three() {
    let cluster = Cluster::start();
    cluster
        .sh("deploy/k8s/install.sh deploy/k8s/overlays/single-s3 --lake s3://my-bucket/watershed");
    let mut spans = Spans::new(&cluster, ALL_ENGINES);
    spans.survive(|| ());
    spans.survive_section("From `single-s3`");
    cluster.sh("kubectl delete namespace watershed");

    cluster.sh("deploy/k8s/install.sh deploy/k8s/overlays/single");
    let mut spans = Spans::new(&cluster, &[]);
    spans.survive_section("From `single`");
    cluster.follow("Back up");
    cluster.follow("Restore");
    (spans.namespace, spans.engines) = ("restored", ALL_ENGINES);
    spans.survive(|| ());
}
