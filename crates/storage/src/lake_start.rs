//! Prepares the lake at startup without making the node depend on its availability.

use std::path::Path;
use std::time::Duration;

use backon::{ExponentialBuilder, Retryable as _};
use watershed_lake::{Lake, LakeError};

/// The longest time that the start waits for the lake.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// Creates or upgrades the tables and repairs their statistics. If that takes too long, it continues
/// in the background until it succeeds or the process ends.
///
/// An incompatible table fails the start if it is detected in time, and fails archiving otherwise.
pub(crate) async fn prepare(lake: &Lake) -> anyhow::Result<()> {
    let task = tokio::spawn(prepare_and_repair(lake.clone()));
    match tokio::time::timeout(WAIT_MAX, task).await {
        Ok(result) => result??,
        Err(_elapsed) => {
            tracing::info!("the lake is not ready yet, events stay in the hot tier until it is");
        }
    }
    Ok(())
}

async fn prepare_and_repair(lake: Lake) -> Result<(), LakeError> {
    let backoff = ExponentialBuilder::default()
        .with_jitter()
        .with_min_delay(Duration::from_millis(200));
    (|| lake.prepare())
        .retry(backoff.without_max_times())
        .when(LakeError::is_retryable)
        .notify(|error, retry_in| tracing::warn!(%error, ?retry_in, "cannot open the lake"))
        .await?;
    // Maintenance does the rest, so that all nodes' commits do not overtake its own for a long time.
    let repair = (|| lake.repair_some_statistics()).retry(backoff.with_max_times(10));
    if let Err(error) = repair.when(LakeError::is_retryable).await {
        tracing::warn!(%error, "cannot repair column bounds, retrying with the next snapshot expiry");
    }
    Ok(())
}

/// SQLite's WAL mode needs shared memory, which processes on different hosts do not have.
pub(crate) fn warn_of_network_file_system(catalog_dir: &Path) {
    let (Ok(mounts), Ok(dir)) = (
        std::fs::read_to_string("/proc/self/mounts"),
        catalog_dir.canonicalize(),
    ) else {
        return;
    };
    if let Some(file_system) = network_file_system(&mounts, &dir) {
        tracing::warn!(
            dir = %dir.display(),
            file_system,
            "the SQLite catalog is on a network file system, where access from more than one host corrupts it: put the lake into a bucket (lake.warehouse) and leave lake.dir empty"
        );
    }
}

const NETWORK_FILE_SYSTEMS: [&str; 18] = [
    "nfs",
    "nfs4",
    "cifs",
    "smb3",
    "9p",
    "afs",
    "ceph",
    "lustre",
    "gpfs",
    "beegfs",
    "gfs2",
    "ocfs2",
    "fuse.ceph-fuse",
    "fuse.glusterfs",
    "fuse.sshfs",
    "fuse.s3fs",
    "fuse.gcsfuse",
    "fuse.juicefs",
];

fn network_file_system<'a>(mounts: &'a str, dir: &Path) -> Option<&'a str> {
    let containing = mounts.lines().filter_map(|line| {
        let mut fields = line.split(' ');
        let (point, kind) = (fields.nth(1)?.replace("\\040", " "), fields.next()?);
        dir.starts_with(&point).then_some((point.len(), kind))
    });
    let (_, kind) = containing.max_by_key(|(length, _)| *length)?;
    NETWORK_FILE_SYSTEMS.contains(&kind).then_some(kind)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn innermost_mount_decides_the_file_system() {
        let mounts = "/dev/a / ext4 rw 0 0\nhost:/x /mnt/my\\040lake nfs4 rw 0 0\n/dev/b /mnt/my\\040lake/local xfs rw 0 0\n";
        let of = |dir| network_file_system(mounts, Path::new(dir));
        assert_eq!(of("/mnt/my lake/catalog"), Some("nfs4"));
        assert_eq!(of("/mnt/my lake/local/catalog"), None);
        assert_eq!(of("/mnt/my lakes"), None);
    }
}
