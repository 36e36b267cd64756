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
