//! Evictions, a lost volume, a cut-off machine and full disks, under load.

use crate::cluster::{Cluster, until};
use crate::spans::{ALL_ENGINES, Spans};

const READY: &str = "kubectl -n watershed rollout status statefulset/watershed";

#[test]
fn s3_survives_evictions_and_lost_machines_and_disks() {
    let cluster = Cluster::start();
    cluster.follow("Watershed on Kubernetes");
    let mut spans = Spans::new(&cluster, ALL_ENGINES);
    spans.survive(|| evictions(&cluster));
    spans.survive(|| lost_volume(&cluster));
    spans.survive(|| cut_off_machine(&cluster));
    full_disks(&cluster, &mut spans);
    spans.survive_section("When no pod is ready");
}

fn evictions(cluster: &Cluster) {
    cluster.sh("kubectl drain node-2 --ignore-daemonsets");
    cluster.refuses(
        "kubectl drain node-3 --ignore-daemonsets --timeout 10s",
        "disruption budget",
    );
    cluster.sh(&format!("kubectl uncordon node-2 node-3; {READY}"));
    cluster.follow("Drain a machine");
}

/// Once all pods are ready again, another may be away.
fn lost_volume(cluster: &Cluster) {
    cluster.follow("Replace a lost volume");
    cluster.sh(r#"
        machine=$(kubectl -n watershed get pod watershed-0 -o 'jsonpath={.spec.nodeName}')
        kubectl drain $machine --ignore-daemonsets"#);
    send_through(cluster, "watershed-1");
    cluster.sh(&format!("kubectl uncordon node-1 node-2 node-3; {READY}"));
}

/// Needs a quorum of every shard.
fn send_through(cluster: &Cluster, pod: &str) {
    let send = format!(
        "curl --silent --fail-with-body {pod}.watershed-cluster.watershed.svc:4318/readyz
        kubectl -n watershed exec {pod} -- watershed send --tenant demo"
    );
    until(|| cluster.try_sh(&send));
}

/// Not the first machine: the load reaches the service through it.
fn cut_off_machine(cluster: &Cluster) {
    cluster.note("cutting a machine off");
    let pod =
        cluster.sh("kubectl -n watershed get pods --field-selector spec.nodeName=node-1 -o 'jsonpath={.items[0].metadata.name}'");
    cluster.sh("ip link set node-3 down
        kubectl wait node/node-3 --for condition=Ready=Unknown --timeout 5m");
    send_through(cluster, &pod);
    cluster.sh(&format!(
        "ip link set node-3 up; kubectl wait node/node-3 --for condition=Ready --timeout 5m; {READY}"
    ));
}

/// Runs a command in the folder of each pod's volume.
fn on_volumes(cluster: &Cluster, command: &str) {
    cluster.sh(&format!(
        r#"for volume in $(kubectl -n watershed get pvc -o 'jsonpath={{.items[*].spec.volumeName}}'); do
          IFS=- read -r _ machine number <<< $volume
          on.sh $machine sh -c "cd /var/lib/volumes/$number && {command}"
        done"#
    ));
}

fn full_disks(cluster: &Cluster, spans: &mut Spans) {
    cluster.note("filling the disks");
    // Only what is free now, and not the reserve that a node releases meanwhile. The node may take the last pages first.
    let fill = r"(head -c \$((\$(stat -f -c '%a * %S' .))) /dev/zero > ballast || true)";
    on_volumes(cluster, fill);
    let log = r#"{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"severityText":"INFO"}]}]}]}"#;
    until(|| match spans.post("/v1/logs", log) {
        Err(error) if error.contains("429") => Ok(()),
        other => Err(format!("{other:?}")),
    });
    for pod in 0..3 {
        let probe = format!(
            "curl --silent --write-out ' %{{http_code}}' watershed-{pod}.watershed-cluster.watershed.svc:4318/readyz"
        );
        until(|| {
            let answer = cluster.sh(&probe);
            let is_ready_and_full = answer.contains("full") && answer.ends_with(" 200");
            is_ready_and_full.then_some(()).ok_or(answer)
        });
    }
    spans.check_sql();
    on_volumes(cluster, "rm ballast");
    spans.survive(|| ());
}
