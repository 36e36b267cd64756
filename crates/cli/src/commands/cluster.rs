//! `watershed cluster`: nodes and replicas, and changes of them.

mod node;
mod recover;
mod table;

use std::time::SystemTime;

use clap::{Args, Subcommand};

use crate::Target;
use crate::out::{self, Failure};
use node::{Node, until};
pub(crate) use table::problems;

pub(crate) const EXAMPLES: &str = "A new node adds itself when it starts:
  watershed serve --join HOST:PORT,… --set cluster_addr=IP:PORT --set advertise_addr=HOST:PORT \\
    --set cluster_secret_file=FILE --set lake_dir=SHARED_DIR

Examples:
  watershed cluster status
  watershed cluster shards 16
  watershed cluster spread acme 4
  watershed cluster drain 4 && watershed cluster remove 4
  watershed cluster drain watershed-4.
  watershed cluster transfer-leader --shard 7 --to 2";

#[derive(Args)]
pub(crate) struct Flags {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Show nodes, replicas, busy tenants, problems and the next step.
    Status {
        #[command(flatten)]
        target: Target,
        /// Print JSON.
        #[arg(long)]
        json: bool,
    },
    /// Add shards while the cluster runs, and wait until they are in use.
    Shards {
        #[command(flatten)]
        target: Target,
        /// The new number of shards, at most 1024. It cannot be lowered.
        count: u32,
        /// Do not wait.
        #[arg(long)]
        no_wait: bool,
    },
    /// Send a tenant's new events to a number of shards, led by different nodes where possible.
    Spread {
        #[command(flatten)]
        target: Target,
        /// The tenant.
        #[arg(value_name = "TENANT")]
        name: String,
        /// The number of its shards.
        shards: u32,
    },
    /// Cancel a drain. (A new node adds itself with `serve --join`.)
    Add(Node),
    /// Move all replicas off a node and wait until it holds none.
    Drain {
        #[command(flatten)]
        node: Node,
        /// Do not wait.
        #[arg(long)]
        no_wait: bool,
    },
    /// Remove a drained or dead node permanently; its replicas are recreated elsewhere.
    Remove(Node),
    /// Continue from the surviving data folders after a majority of the nodes is lost.
    #[command(after_help = recover::HELP)]
    Recover(recover::Flags),
    /// Wait until replicas and leaders are balanced. Balancing itself is automatic.
    Rebalance {
        #[command(flatten)]
        target: Target,
    },
    /// Confirm that the clock is right after it has jumped ahead, also of a single node. Retention then continues.
    ConfirmTime {
        #[command(flatten)]
        target: Target,
    },
    /// Hand the leadership of a shard to one of its voters.
    TransferLeader {
        #[command(flatten)]
        target: Target,
        /// The shard.
        #[arg(long)]
        shard: u32,
        /// The number of the new leader.
        #[arg(long)]
        to: u64,
    },
}

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    match flags.command {
        Command::Status { target, json } => {
            let cluster = target.connect().await?.cluster().describe().await?;
            Ok(out::data(&if json {
                table::json(&cluster)
            } else {
                table::text(&cluster)
            })?)
        }
        Command::Shards {
            target,
            count,
            no_wait,
        } => {
            let cluster = target.connect().await?.cluster();
            cluster.set_shards(count).await?;
            if no_wait {
                return Ok(());
            }
            until(&cluster, |now| {
                (now.shards < count).then(|| now.next_step.clone())
            })
            .await
        }
        Command::Spread {
            target,
            name,
            shards,
        } => {
            let cluster = target.connect().await?.cluster();
            cluster.spread(&name, shards).await?;
            let mut tenants = cluster.describe().await?.tenants;
            tenants.retain(|tenant| tenant.tenant == name);
            Ok(out::data(&table::tenants(&tenants))?)
        }
        Command::Add(node) => node.add().await,
        Command::Drain { node, no_wait } => node.drain(!no_wait).await,
        Command::Remove(node) => node.remove().await,
        Command::Recover(flags) => Box::pin(recover::run(flags)).await,
        Command::Rebalance { target } => {
            let cluster = target.connect().await?.cluster();
            until(&cluster, |now| {
                Some(now.next_step.clone()).filter(|step| !step.is_empty())
            })
            .await
        }
        Command::ConfirmTime { target } => {
            let (cluster, now) = (target.connect().await?.cluster(), SystemTime::now());
            cluster.confirm_time(now).await?;
            let now = humantime::format_rfc3339_seconds(now);
            out::print_note(&format!("confirmed that it is {now}"));
            Ok(())
        }
        Command::TransferLeader { target, shard, to } => Ok(target
            .connect()
            .await?
            .cluster()
            .transfer_leader(shard, to)
            .await?),
    }
}
