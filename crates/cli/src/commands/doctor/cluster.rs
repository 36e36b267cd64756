//! The cluster checks of `watershed doctor`: the problems that the running node sees.

use std::net::{Ipv4Addr, TcpListener};
use std::time::Duration;

use clap::Parser;
use watershed_client::StatusResponse;
use watershed_node::Config;

use super::Finding;
use crate::out::Failure;
use crate::target::Target;

const DEADLINE: Duration = Duration::from_secs(5);

/// The endpoint, key and certificates in the environment.
#[derive(Parser)]
struct Environment {
    #[command(flatten)]
    target: Target,
}

pub(super) async fn check(config: &Config) -> Vec<Finding> {
    let is_running = std::fs::File::open(config.data_dir.join("lock"))
        .is_ok_and(|lock| lock.try_lock_shared().is_err());
    let is_addressed = config.grpc_addr != Config::default().grpc_addr
        && TcpListener::bind(config.grpc_addr).is_err();
    if !is_running && !is_addressed {
        return Vec::new();
    }
    match status(config).await {
        Ok(status) => findings(&status),
        Err(Failure::Refused(error))
            if error
                .downcast_ref()
                .is_some_and(watershed_client::Error::is_retryable) =>
        {
            vec![Finding::Fail(format!("cluster: {error}"))]
        }
        Err(Failure::Refused(error) | Failure::Usage(error) | Failure::Unreachable(error)) => {
            vec![Finding::Warn(format!(
                "cluster: not checked: {error}; set WATERSHED_ENDPOINT, WATERSHED_KEY or WATERSHED_CA_FILE as for `watershed status`"
            ))]
        }
    }
}

async fn status(config: &Config) -> Result<StatusResponse, Failure> {
    let mut target = Environment::try_parse_from(["doctor"])
        .map_err(anyhow::Error::from)?
        .target;
    if std::env::var_os("WATERSHED_ENDPOINT").is_none() {
        let mut address = config.grpc_addr;
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        let scheme = if config.has_tls() { "https" } else { "http" };
        target.node.endpoint = format!("{scheme}://{address}");
    }
    let request = Box::pin(async { Ok(target.connect().await?.status().await?) });
    tokio::time::timeout(DEADLINE, request)
        .await
        .unwrap_or_else(|_late| Err(Failure::refused("the node does not answer")))
}

fn findings(status: &StatusResponse) -> Vec<Finding> {
    if status.outages.is_empty() && status.warnings.is_empty() {
        return vec![Finding::Ok(format!(
            "cluster: node {} reports no problems",
            status.node
        ))];
    }
    let outages = status
        .outages
        .iter()
        .map(|text| Finding::Fail(format!("cluster: {text}")));
    outages
        .chain(
            status
                .warnings
                .iter()
                .map(|text| Finding::Warn(format!("cluster: {text}"))),
        )
        .collect()
}
