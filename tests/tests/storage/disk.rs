//! Full disks, and shard files that shrink.

use std::fs;
use std::io::Write as _;
use std::process::Command;

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use tonic::Code;
use watershed_tests::otlp::{Exporter, spans, text};
use watershed_tests::until;

use crate::common::*;

const BATCH: u64 = 20;

/// A file system of 40 MiB.
pub(crate) struct SmallDisk(String);

impl SmallDisk {
    pub(crate) fn mount(path: String) -> Self {
        fs::create_dir(&path).expect("a folder");
        let mounted = Command::new("mount")
            .args(["-t", "tmpfs", "-o", "size=40m", "tmpfs", &path])
            .status();
        let is_mounted = mounted.is_ok_and(|status| status.success());
        assert!(is_mounted, "this test needs root, to mount a tmpfs");
        Self(path)
    }

    /// Takes all free space, as another program would.
    pub(crate) fn fill(&self) {
        let mut file = fs::File::create(format!("{}/ballast", self.0)).expect("a file");
        while file.write_all(&[1; 4096]).is_ok() {}
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        drop(Command::new("umount").args(["--lazy", &self.0]).status());
    }
}

/// Spans of 8 KiB each that compress badly.
fn large(first: u64) -> ExportTraceServiceRequest {
    let (mut request, mut random) = (spans(first, BATCH), fastrand::Rng::with_seed(first));
    for span in &mut request.resource_spans[0].scope_spans[0].spans {
        let noise: String = (0..512)
            .map(|_| format!("{:016x}", random.u64(..)))
            .collect();
        span.attributes.push(text("noise", &noise));
    }
    request
}

#[tokio::test(flavor = "multi_thread")]
async fn node_killed_on_a_full_disk_starts_and_frees_space() {
    let root = Root::new();
    let disk = SmallDisk::mount(root.path("disk"));
    let data = root.path("disk/data");
    let server = start(&data, &[("WATERSHED_LAKE_CATALOG", "none")]);
    let (exporter, mut sent) = (Exporter::connect(&server.grpc).await, 0);
    let refused = loop {
        match exporter.traces(large(sent)).await {
            Ok(_) => sent += BATCH,
            Err(refused) => break refused,
        }
        assert!(sent < 10_000, "the disk never fills up");
    };
    assert_eq!(refused.code(), Code::ResourceExhausted, "{refused}");
    server.kill();
    disk.fill();

    let server = start(&data, &[NO_ARCHIVING]);
    let exporter = Exporter::connect(&server.grpc).await;
    // The refused batch was not written, and a retry of the one before is recognised.
    let is_accepted = async || exporter.traces(spans(sent - BATCH, BATCH)).await.is_ok();
    while !is_accepted().await {
        let before = shards(&server).await[0].trimmed_seq;
        until("more is trimmed", async || {
            shards(&server).await[0].trimmed_seq > before || is_accepted().await
        })
        .await;
    }
    assert_stored(&server, 0..sent).await;
    assert!(shards(&server).await[0].trimmed_seq > 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_is_recognised_after_early_trimming_and_a_restart() {
    let root = Root::new();
    let disk = SmallDisk::mount(root.path("disk"));
    let data = root.path("disk/data");
    let server = start(&data, &[NO_ARCHIVING]);
    send(&server, 0..50).await;
    disk.fill();
    until_trimmed(&server).await;
    fs::remove_file(root.path("disk/ballast")).unwrap();
    let exporter = Exporter::connect(&server.grpc).await;
    until("writes are accepted", async || {
        exporter.traces(spans(50, 10)).await.is_ok()
    })
    .await;
    stop(server);
    let server = start(&data, &[]);
    send(&server, 0..50).await;
    assert_stored(&server, 0..60).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn write_that_waits_for_space_has_an_unknown_outcome() {
    let root = Root::new();
    let disk = SmallDisk::mount(root.path("disk"));
    let server = start(
        &root.path("disk/data"),
        &[NO_ARCHIVING, ("WATERSHED_DISK_RESERVE", "0B")],
    );
    let exporter = Exporter::connect(&server.grpc).await;
    exporter.traces(large(0)).await.unwrap();
    disk.fill();
    assert_eq!(
        exporter.traces(large(BATCH)).await.unwrap_err().code(),
        Code::Unavailable
    );
    assert_eq!(
        exporter.traces(large(2 * BATCH)).await.unwrap_err().code(),
        Code::ResourceExhausted
    );
    fs::remove_file(root.path("disk/ballast")).unwrap();
    until("writes are accepted", async || {
        exporter.traces(large(BATCH)).await.is_ok()
    })
    .await;
    assert_stored(&server, 0..2 * BATCH).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn shard_file_shrinks_after_trimming() {
    let root = Root::new();
    let server = start(&root.path("data"), &[NO_ARCHIVING]);
    let exporter = Exporter::connect(&server.grpc).await;
    for batch in 0..30 {
        exporter.traces(large(batch * BATCH)).await.unwrap();
    }
    assert!(shards(&server).await[0].hot_bytes > 4 << 20);
    stop(server);
    let server = start(&root.path("data"), &TRIM_AT_ONCE);
    until("the file shrinks", async || {
        shards(&server).await[0].hot_bytes < 512 << 10
    })
    .await;
    assert_stored(&server, 0..30 * BATCH).await;
}
