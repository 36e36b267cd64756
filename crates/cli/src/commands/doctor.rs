//! `watershed doctor`: what would keep a node from running well here.

mod cluster;

use std::io::Write as _;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use watershed_node::{check_access, check_peering};
use watershed_storage::{Severity, check_clock, check_storage};

use super::settings::Flags;
use crate::out::{self, Failure};

pub(crate) const EXAMPLES: &str =
    "Examples:\n  watershed doctor\n  watershed doctor --data-dir /var/lib/watershed";

/// Slower than this, and every acknowledgement is slow.
const FSYNC_SLOW: Duration = Duration::from_millis(20);
/// 2026-01-01: a clock before that was never set.
const CLOCK_MIN_SECONDS: u64 = 1_767_225_600;

enum Finding {
    Ok(String),
    Warn(String),
    Fail(String),
}

pub(crate) async fn run(flags: &Flags) -> Result<(), Failure> {
    let config = flags.load()?;
    let storage = check_storage(&flags.load_storage()?).await;
    let findings = [
        disk(&config.data_dir),
        // After the storage, whose responses have the time of the bucket.
        clock(&config.data_dir),
        port("grpc_addr", config.grpc_addr),
        port("http_addr", config.http_addr),
    ];
    let mut failed = 0;
    let access = match check_access(&config) {
        Ok(warnings) => warnings.into_iter().map(Finding::Warn).collect(),
        Err(error) => vec![Finding::Fail(format!("{error:#}"))],
    };
    for finding in findings
        .into_iter()
        .chain(storage.into_iter().map(of_storage))
        .chain((!config.join.is_empty()).then(|| port("cluster_addr", config.cluster_addr)))
        .chain(
            check_peering(&config)
                .err()
                .map(|error| Finding::Fail(format!("cluster: {error:#}"))),
        )
        .chain(config.retention_warnings().into_iter().map(Finding::Warn))
        .chain(access)
        .chain(cluster::check(&config).await)
    {
        let (name, text) = match finding {
            Finding::Ok(text) => ("OK  ", text),
            Finding::Warn(text) => ("WARN", text),
            Finding::Fail(text) => {
                failed += 1;
                ("FAIL", text)
            }
        };
        out::data(&format!("{name}  {text}\n"))?;
    }
    if failed > 0 {
        Err(Failure::refused(&format!("{failed} checks failed")))
    } else {
        Ok(())
    }
}

/// Writes and fsyncs an unnamed file on the disk of the data folder.
fn disk(folder: &Path) -> Finding {
    let shown = folder.display();
    let write = || -> std::io::Result<Duration> {
        let folder = std::path::absolute(folder)?;
        let existing = folder.ancestors().find(|path| path.exists());
        let mut file = tempfile::tempfile_in(existing.unwrap_or(&folder))?;
        let began = Instant::now();
        file.write_all(&[0; 16 * 1024])?;
        file.sync_all()?;
        Ok(began.elapsed())
    };
    match write() {
        Ok(took) if took > FSYNC_SLOW => Finding::Warn(format!(
            "disk: {shown}: a durable write takes {took:.1?}, acknowledgements wait for it"
        )),
        Ok(took) => Finding::Ok(format!("disk: {shown}: a durable write takes {took:.1?}")),
        Err(error) => Finding::Fail(format!("disk: {shown}: {error}")),
    }
}

fn clock(folder: &Path) -> Finding {
    let seconds = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |now| now.as_secs());
    if seconds < CLOCK_MIN_SECONDS {
        return Finding::Fail(format!(
            "clock: says {seconds} seconds since 1970, which is long ago"
        ));
    }
    let now = humantime::format_rfc3339_seconds(SystemTime::now());
    match check_clock(folder) {
        Some(doubt) => Finding::Warn(format!("clock: {now}: {doubt}")),
        None => Finding::Ok(format!("clock: {now}")),
    }
}

fn port(key: &str, address: SocketAddr) -> Finding {
    match TcpListener::bind(address) {
        Ok(_listener) => Finding::Ok(format!("{key}: {address} is free")),
        Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => Finding::Warn(format!(
            "{key}: {address} is in use; fine if that is the node itself"
        )),
        Err(error) => Finding::Fail(format!("{key}: {address}: {error}")),
    }
}

fn of_storage(finding: watershed_storage::Finding) -> Finding {
    let text = format!("{}: {}", finding.subject, finding.message);
    match finding.severity {
        Severity::Ok => Finding::Ok(text),
        Severity::Warn => Finding::Warn(text),
        Severity::Fail => Finding::Fail(text),
    }
}
