//! Deployments of the released image and manifests are upgraded in place.

use std::path::PathBuf;
use std::process::Command;

use crate::cluster::{Cluster, ROOT, run, target};
use crate::spans::{ALL_ENGINES, Spans};

const RELEASE: &str = "6210f52";
const READY: &str = "kubectl -n watershed rollout status statefulset/watershed";

/// Adds the released manifests, in `released/`, and their image.
fn add_release(cluster: &Cluster) {
    let releases = std::env::var_os("TEST_RELEASES")
        .map_or_else(|| target().join("foreign/releases"), PathBuf::from);
    let binary = cluster.folder().join("watershed");
    run(Command::new("zstd")
        .args(["--quiet", "--decompress"])
        .arg(releases.join(format!("watershed-{RELEASE}.zst")))
        .arg("-o")
        .arg(&binary));
    run(Command::new("chmod").arg("+x").arg(&binary));
    run(Command::new("git")
        .args(["archive", "--prefix=released/", "--output"])
        .arg(cluster.folder().join("released.tar"))
        .args([RELEASE, "deploy/k8s"])
        .current_dir(ROOT));
    cluster.build_image(&binary, "released");
    // `dist` names every image after this checkout's version.
    let version = env!("CARGO_PKG_VERSION");
    cluster.sh(&format!(
        "tar -xf released.tar; mkdir layout; cd layout; tar -xf ../released/*.oci.tar
        sed -i 's/watershed:{version}/watershed:0.1.0/g' index.json manifest.json; tar -cf ../old.tar *"
    ));
    cluster.import("old.tar");
}

/// The new image runs, and has these settings.
fn assert_upgraded(cluster: &Cluster, settings: &[&str]) {
    let output = cluster.sh("kubectl -n watershed exec watershed-0 -- watershed --version
        kubectl -n watershed exec watershed-0 -- watershed config --config /etc/watershed/watershed.toml");
    for line in settings.iter().chain(&[env!("CARGO_PKG_VERSION")]) {
        assert!(
            output.contains(&format!("{line}\n")),
            "no {line} in {output}"
        );
    }
}

#[test]
fn released_deployments_keep_their_events_keys_and_shards() {
    let cluster = Cluster::start();
    add_release(&cluster);

    cluster.sh(&format!(
        "kubectl apply -k released/deploy/k8s/overlays/single; {READY}"
    ));
    let mut spans = Spans::new(&cluster, &[]);
    spans.survive(|| drop(cluster.sh("deploy/k8s/install.sh deploy/k8s/overlays/single")));
    assert_upgraded(&cluster, &["shards = 4"]);
    // The namespace was part of the released manifests.
    spans.survive(|| {
        cluster.sh(
            "kubectl delete -k deploy/k8s/overlays/single --cascade=foreground
            deploy/k8s/install.sh deploy/k8s/overlays/single",
        );
    });
    cluster.sh("kubectl delete namespace watershed");

    cluster.sh(&format!(
        "kubectl apply -k released/deploy/k8s/overlays/three-nodes; {READY}"
    ));
    let mut spans = Spans::new(&cluster, &[]);
    spans.survive(|| {
        // A likely first attempt. It stops at one pod, which waits for its secret.
        cluster.sh("kubectl apply -k deploy/k8s/overlays/three-nodes");
        cluster.follow("Upgrade");
    });
    assert_upgraded(
        &cluster,
        &[
            "shards = 16",
            "hot_max_age = \"0s\"",
            "hot_max_size = \"0B\"",
        ],
    );
    spans.engines = ALL_ENGINES;
    spans.survive_section("Add a lake to `three-nodes`");
}
