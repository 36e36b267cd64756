//! A day in the life of an operator: the routine operations one after the other, under load.

use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use tokio::time::sleep;
use watershed_client::{Client, ClusterAdmin};

use crate::cluster::{Cluster, Node};
use crate::history::Clock;
use crate::settle;
use crate::shell::print_note;
use crate::silence::{Episode, OPERATION_MAX};

/// The number of founders, and of the spare nodes that replace them.
pub const FOUNDERS: usize = 3;
const STEP_MAX: Duration = Duration::from_secs(90);

/// The lengths of the waits.
#[derive(Clone, Copy, Debug)]
pub struct Day {
    /// Load without changes after each operation.
    pub pause: Duration,
    /// Time for which the lake folder is missing.
    pub lake_away: Duration,
}

impl Day {
    /// Runs all operations and records them in `episodes`.
    ///
    /// # Errors
    /// When an operation does not complete.
    pub async fn run(
        self,
        cluster: &Cluster,
        clock: Clock,
        episodes: &mut Vec<Episode>,
    ) -> anyhow::Result<()> {
        let mut step =
            async |name: &'static str,
                   limit,
                   work: futures::future::LocalBoxFuture<'_, anyhow::Result<()>>| {
                print_note(name);
                let began_us = clock.us();
                work.await.context(name)?;
                sleep(self.pause).await;
                episodes.push(Episode {
                    name,
                    during_us: began_us..clock.us(),
                    limit,
                });
                anyhow::Ok(())
            };
        let (founders, spares) = cluster.nodes.split_at(FOUNDERS);
        let limit = Some(OPERATION_MAX);
        step("rolling restart", limit, Box::pin(restart_all(cluster))).await?;
        step("lost disk", limit, Box::pin(replace_disk(&founders[1]))).await?;
        for (founder, spare) in founders.iter().zip(spares) {
            step("growth", limit, Box::pin(add(spare))).await?;
            step("drain and removal", limit, Box::pin(retire(founder, spare))).await?;
        }
        step("power cut", None, Box::pin(power_cut(cluster))).await?;
        step(
            "return after the power cut",
            limit,
            Box::pin(add(&spares[2])),
        )
        .await?;
        step(
            "lake away",
            limit,
            Box::pin(hide(&cluster.lake, self.lake_away)),
        )
        .await?;
        step("TLS rollout", limit, Box::pin(roll_out_tls(cluster))).await
    }
}

async fn admin(node: &Node) -> anyhow::Result<ClusterAdmin> {
    Ok(Client::connect(&node.endpoint()).await?.cluster())
}

async fn serving(node: &Node) -> anyhow::Result<()> {
    settle::until(&format!("{} serves", node.name()), STEP_MAX, async || {
        admin(node).await?.describe().await?;
        Ok(())
    })
    .await
}

/// Waits until `node` reports a complete cluster with nothing left to move.
async fn settled(node: &Node) -> anyhow::Result<()> {
    settle::until("the cluster has settled", STEP_MAX, async || {
        let now = admin(node).await?.describe().await?;
        let open = [vec![now.next_step], now.outages, now.warnings]
            .concat()
            .join(" ");
        anyhow::ensure!(open.is_empty(), open);
        Ok(())
    })
    .await
}

async fn add(node: &Node) -> anyhow::Result<()> {
    node.start()?;
    settled(node).await
}

async fn restart_all(cluster: &Cluster) -> anyhow::Result<()> {
    for node in cluster.members() {
        anyhow::ensure!(
            node.terminate(STEP_MAX).await?,
            "{} did not stop cleanly",
            node.name()
        );
        add(node).await?;
    }
    Ok(())
}

async fn replace_disk(node: &Node) -> anyhow::Result<()> {
    let lost = node.number().context("the node has no number")?;
    node.lose_disk()?;
    node.start()?;
    serving(node).await?;
    admin(node).await?.remove(lost).await?;
    settled(node).await
}

async fn retire(node: &Node, through: &Node) -> anyhow::Result<()> {
    let number = node.number().context("the node has no number")?;
    let admin = admin(through).await?;
    admin.drain(number).await?;
    let life = node.retire();
    settle::until("the drained node is removed", STEP_MAX, async || {
        Ok(admin.remove(number).await?)
    })
    .await?;
    anyhow::ensure!(
        node.exited(life, STEP_MAX).await?,
        "the removed node did not exit by itself"
    );
    settled(through).await
}

/// Only a majority returns, and no node of its `join` list exists any more.
async fn power_cut(cluster: &Cluster) -> anyhow::Result<()> {
    cluster.members().try_for_each(Node::cut_power)?;
    cluster.members().take(2).try_for_each(Node::start)?;
    for node in cluster.members().take(2) {
        serving(node).await?;
    }
    Ok(())
}

/// Moves the lake away, as when its mount drops. Moving it back fails if a node has recreated it.
async fn hide(lake: &Path, length: Duration) -> anyhow::Result<()> {
    let away = lake.with_extension("away");
    std::fs::rename(lake, &away)?;
    sleep(length).await;
    std::fs::rename(&away, lake).context("a node wrote to the missing lake folder")
}

async fn roll_out_tls(cluster: &Cluster) -> anyhow::Result<()> {
    let mut authority = CertificateParams::new(Vec::new())?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate()?)?;
    for node in cluster.members() {
        let key = KeyPair::generate()?;
        let certificate =
            CertificateParams::new([node.address().to_string()])?.signed_by(&key, &authority)?;
        for (name, pem) in [
            ("CERT", certificate.pem()),
            ("KEY", key.serialize_pem()),
            ("CA", authority.pem()),
        ] {
            let file = cluster
                .secret
                .with_file_name(format!("{}-{name}.pem", node.name()));
            std::fs::write(&file, pem)?;
            node.set(&format!("CLUSTER_TLS_{name}_FILE"), &file.to_string_lossy());
        }
        node.set("CLUSTER_SECRET_FILE", "");
        node.set(
            "CLUSTER_PREVIOUS_SECRET_FILE",
            &cluster.secret.to_string_lossy(),
        );
    }
    restart_all(cluster).await?;
    cluster
        .members()
        .for_each(|node| node.set("CLUSTER_PREVIOUS_SECRET_FILE", ""));
    restart_all(cluster).await
}
