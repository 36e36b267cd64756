//! `watershed cluster recover`: continues from the surviving folders after a majority is lost.

use std::path::PathBuf;

use clap::Args;
use watershed_backup::Recovery;

use crate::commands::settings;
use crate::out::{self, Failure};

pub(super) const HELP: &str =
    "Use this only if the data of a majority is lost; otherwise start the missing nodes.
Stop all nodes first, and give the settings of the node that continues, including its lake.
Without --yes, nothing is changed.

Examples:
  watershed cluster recover --config node-1.toml
  watershed cluster recover --set lake_dir=lake --from node-1 --from node-4 --yes";

#[derive(Args)]
#[group(skip)]
pub(super) struct Flags {
    /// A surviving data folder; may be repeated. The first one continues [default: data_dir].
    #[arg(long, value_name = "DIR")]
    from: Vec<PathBuf>,
    /// Carry the recovery out. All other nodes are removed permanently.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    settings: settings::Flags,
}

pub(super) async fn run(mut flags: Flags) -> Result<(), Failure> {
    let mut config = flags.settings.load_storage()?;
    if !flags.from.is_empty() {
        config.data_dir = flags.from.remove(0);
    }
    let recovery = Recovery::plan(&config, &flags.from).await?;
    out::data(&recovery.report())?;
    if !flags.yes {
        return Err(Failure::refused(
            "nothing was changed; repeat the command with --yes to recover",
        ));
    }
    recovery.execute().await?;
    out::print_note(&format!(
        "recovered; start the node in {}, then add nodes with empty folders",
        config.data_dir.display()
    ));
    Ok(())
}
