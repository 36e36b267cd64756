//! A small file system, and spans that fill it.

use std::fs;
use std::io::Write as _;
use std::process::Command;

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;

use crate::otlp::{spans, text};

/// The spans of [`large`].
pub const BATCH: u64 = 20;

/// A file system of 40 MiB.
#[derive(Debug)]
pub struct SmallDisk(String);

impl SmallDisk {
    /// Mounts it on a new folder.
    ///
    /// # Panics
    /// Without root.
    #[must_use]
    pub fn mount(path: String) -> Self {
        fs::create_dir(&path).expect("a folder");
        let mounted = Command::new("mount")
            .args(["-t", "tmpfs", "-o", "size=40m", "tmpfs", &path])
            .status();
        let is_mounted = mounted.is_ok_and(|status| status.success());
        assert!(is_mounted, "this test needs root, to mount a tmpfs");
        Self(path)
    }

    /// Takes all free space, as another program would.
    ///
    /// # Panics
    /// When no file can be created.
    pub fn fill(&self) {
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
#[must_use]
pub fn large(first: u64) -> ExportTraceServiceRequest {
    let (mut request, mut random) = (spans(first, BATCH), fastrand::Rng::with_seed(first));
    for span in &mut request.resource_spans[0].scope_spans[0].spans {
        let noise: String = (0..512)
            .map(|_| format!("{:016x}", random.u64(..)))
            .collect();
        span.attributes.push(text("noise", &noise));
    }
    request
}
