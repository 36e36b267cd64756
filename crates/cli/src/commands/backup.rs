//! `watershed backup` and `watershed restore`.

use std::num::NonZeroUsize;

use bytesize::ByteSize;
use clap::Args;
use watershed_backup::{self as backup, BackupOptions, RestoreOptions, RestoredFiles, Summary};

use super::settings;
use crate::Target;
use crate::out::{self, Failure};

pub(crate) const BACKUP_EXAMPLES: &str = "Examples:
  watershed backup /mnt/backups/watershed
  watershed backup /mnt/backups/watershed --verify
  watershed backup s3://backups/watershed --keep 7 --endpoint http://node-1:4317

A bucket is reached with the lake.s3 settings, or else with the AWS_* variables.";

pub(crate) const RESTORE_EXAMPLES: &str = "Examples:
  watershed restore /mnt/backups/watershed --data-dir /var/lib/watershed
  watershed restore s3://backups/watershed --list
  watershed restore s3://backups/watershed --config watershed.toml --keep-lake
  watershed restore s3://backups/watershed --config watershed.toml --files
  watershed restore --from-lake --set lake.warehouse=s3://my-bucket/watershed

For a cluster, restore one node; the others join it with empty data folders.";

#[derive(Args)]
pub(crate) struct BackupFlags {
    /// A folder on this machine, or s3://bucket/prefix (also gs://, az://, abfss://). Files of earlier backups there are reused.
    #[arg(value_name = "DIR|URL")]
    destination: String,
    /// After a successful backup, delete all but the newest N backups of this cluster.
    #[arg(long, value_name = "N")]
    keep: Option<NonZeroUsize>,
    /// First read all files in the destination, and copy damaged ones again.
    #[arg(long)]
    verify: bool,
    /// Print the result as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: Target,
    /// TOML file with the lake.s3 settings for the destination.
    #[arg(long, value_name = "FILE")]
    config: Option<std::path::PathBuf>,
    /// A setting for the destination, for example lake_s3_endpoint=URL.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    set: Vec<String>,
}

#[derive(Args)]
pub(crate) struct RestoreFlags {
    /// The destination of `watershed backup`.
    #[arg(value_name = "DIR|URL", required_unless_present = "from_lake")]
    source: Option<String>,
    /// Use no backup: take over the configured lake of a lost cluster, with its copy of the keys, dashboards and rules.
    #[arg(long, conflicts_with_all = ["source", "list", "backup", "keep_lake"])]
    from_lake: bool,
    /// List the backups instead of restoring one.
    #[arg(long, conflicts_with_all = ["backup", "keep_lake"])]
    list: bool,
    /// The backup to restore [default: the newest].
    #[arg(long, value_name = "ID")]
    backup: Option<String>,
    /// Keep the configured lake, which survived, with the events archived since the backup.
    #[arg(long)]
    keep_lake: bool,
    /// Only replace the data files of the configured lake that are missing or damaged. Nodes can keep running.
    #[arg(long, conflicts_with_all = ["from_lake", "list", "backup", "keep_lake"])]
    files: bool,
    /// Print the result as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    settings: settings::Flags,
}

pub(crate) async fn backup(flags: BackupFlags) -> Result<(), Failure> {
    let config = settings::Flags::of(flags.config, flags.set).load_storage()?;
    let client = flags.target.connect().await?;
    let created = Box::pin(backup::create(
        &client,
        &config,
        &flags.destination,
        BackupOptions {
            keep: flags.keep,
            verify: flags.verify,
        },
    ))
    .await;
    let created = created.map_err(|error| {
        error
            .downcast::<watershed_client::Error>()
            .map_or_else(Failure::from, Failure::from)
    })?;
    warn(&created.warnings);
    if flags.json {
        return print_json(&created);
    }
    if flags.verify {
        out::print_note(&format!(
            "verified {} files: {} damaged, {} replaced",
            created.files_verified, created.files_damaged, created.files_replaced
        ));
    }
    if created.backups_deleted > 0 {
        out::print_note(&format!(
            "deleted {} older backups",
            created.backups_deleted
        ));
    }
    Ok(out::data(&format!(
        "{}; copied {} new files, {}\n",
        describe(&created.backup),
        created.files_copied,
        ByteSize(created.bytes_copied)
    ))?)
}

pub(crate) async fn restore(flags: RestoreFlags) -> Result<(), Failure> {
    let config = flags.settings.load_storage()?;
    let data_dir = config.data_dir.clone();
    let Some(source) = &flags.source else {
        let restored = backup::restore_from_lake(config).await?;
        warn(&restored.warnings);
        if flags.json {
            return print_json(&restored);
        }
        let text = format!(
            "from the lake: {} events, {} shards, {} dead letters",
            restored.events, restored.shards, restored.dead_letters
        );
        return print_restored(&text, &data_dir, restored.shards);
    };
    if flags.files {
        return restore_files(backup::restore_files(&config, source).await?, flags.json);
    }
    if flags.list {
        let backups = Box::pin(backup::list(&config, source)).await?;
        if flags.json {
            return print_json(&backups);
        }
        if backups.is_empty() {
            out::print_note(&format!("{source} has no backup"));
        }
        for backup in &backups {
            out::data(&match &backup.damage {
                Some(damage) => format!("backup {}: DAMAGED: {damage}\n", backup.id),
                None => format!("{}; cluster {}\n", describe(backup), backup.cluster_id),
            })?;
        }
        return Ok(());
    }
    let options = RestoreOptions {
        backup: flags.backup,
        keep_lake: flags.keep_lake,
    };
    let restored = Box::pin(backup::restore(config, source, &options)).await?;
    warn(&restored.warnings);
    if flags.json {
        return print_json(&restored);
    }
    print_restored(
        &describe(&restored.backup),
        &data_dir,
        restored.backup.shards,
    )
}

fn restore_files(restored: RestoredFiles, is_json: bool) -> Result<(), Failure> {
    if is_json {
        print_json(&restored)?;
    } else {
        for file in &restored.replaced {
            out::data(&format!("replaced {file}\n"))?;
        }
        out::print_note(&format!("checked {} data files", restored.files_checked));
    }
    match restored.not_in_backup.as_slice() {
        [] => Ok(()),
        files => Err(anyhow::anyhow!(
            "no backup there has a good copy of {}: start once with the setting adopt_lake=true to repair the table",
            files.join(", ")
        )
        .into()),
    }
}

fn print_restored(what: &str, data_dir: &std::path::Path, shards: usize) -> Result<(), Failure> {
    out::data(&format!("restored {what}\n"))?;
    out::print_note(&format!(
        "start `watershed serve` with the same --config and --set, the data folder {} and --shards {shards}",
        data_dir.display()
    ));
    Ok(())
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        out::print_note(&format!("warning: {warning}"));
    }
}

fn describe(backup: &Summary) -> String {
    let Summary {
        id,
        events,
        shards,
        files,
        ..
    } = backup;
    let text = format!(
        "backup {id}: {events} events, {shards} shards, {files} files, {}",
        ByteSize(backup.bytes)
    );
    match backup.files_missing {
        0 => text,
        missing => format!("{text}; INCOMPLETE: {missing} files are missing or damaged"),
    }
}

fn print_json(value: &impl serde::Serialize) -> Result<(), Failure> {
    let json = serde_json::to_string(value).map_err(anyhow::Error::from)?;
    Ok(out::data(&format!("{json}\n"))?)
}
