//! One node from its settings to its end.

pub(crate) mod cluster_id;
mod data_dir;
pub(crate) mod lake;
pub(crate) mod lake_start;
mod lifecycle;
mod waiting;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context as _;
use futures::future::{BoxFuture, LocalBoxFuture};
use tonic_health::ServingStatus;
use watershed_actors::{Node, Settings};
use watershed_lake::Lake;
use watershed_memory::MemoryBudget;
use watershed_query::{Engine, Limits};
use watershed_sources::redact::Redactions;
use watershed_streams::Streams;

pub(crate) use cluster_id::write_durably;

use crate::Config;
use crate::aggregates::Slices;
use crate::cluster::{self, Gauges, Presence};
use crate::drain::Drain;
use crate::hot_tier::ClusterShards;
use crate::ingest::Intake;
use crate::listen::{Port, Server};
use crate::storage::DataFolder;
use crate::{auth, grpc, http, telemetry};

/// Where a node that started can be reached.
#[derive(Clone, Debug)]
pub struct Started {
    /// gRPC.
    pub grpc_addr: SocketAddr,
    /// HTTP.
    pub http_addr: SocketAddr,
    /// `https` with TLS, otherwise `http`.
    pub scheme: &'static str,
    /// Its folder.
    pub data_dir: PathBuf,
}

impl Started {
    /// Writes the addresses to the log.
    pub fn log(&self) {
        let Self {
            grpc_addr,
            http_addr,
            ..
        } = self;
        tracing::info!(%grpc_addr, %http_addr, data_dir = %self.data_dir.display(), "watershed is ready");
    }
}

/// Runs a node until `shutdown`, then drains it: unready, streams end, what is in flight is finished and archived.
///
/// # Errors
/// When it cannot start, or an actor failed.
pub fn serve<'a>(
    config: Config,
    shutdown: BoxFuture<'a, ()>,
    started: &'a dyn Fn(&Started),
) -> LocalBoxFuture<'a, anyhow::Result<()>> {
    // The body of an `async fn` is compiled into each crate that awaits it; a boxed one only here.
    Box::pin(run(config, shutdown, started))
}

async fn run(
    config: Config,
    mut shutdown: BoxFuture<'_, ()>,
    started: &dyn Fn(&Started),
) -> anyhow::Result<()> {
    let redactions = Arc::new(Redactions::new(&config.redaction).context("redaction")?);
    let rates = config.limits.rates()?;
    let access = auth::AuthSettings::load(&config)?;
    let folder = DataFolder::open(&config)?;
    cluster::check_folder(&config.data_dir)?;
    let metrics = telemetry::recorder()?;
    let memory = MemoryBudget::new(config.memory_budget_bytes());
    let server = Server::bind(&config, &memory).await?;
    let presence = Presence::default();
    let gauges = Arc::new(Gauges::new(&config, presence.clone()));
    let opening = async {
        presence.enter("opening the lake");
        let lake = lake::open(&config, &folder).await.context("lake")?;
        auth::lost_keys::before_start(&config, &access, lake.as_deref()).await?;
        let node = start(&config, &folder, lake.clone(), &presence).await?;
        auth::lost_keys::after_start(&access, &node).await?;
        anyhow::Ok((node, lake))
    };
    let (node, lake) = tokio::select! {
        opened = Box::pin(opening) => opened?,
        never = waiting::answer(&server, &presence, Arc::clone(&gauges), config.metrics_public.then(|| metrics.clone())) => match never {},
        () = presence.removed() => anyhow::bail!(cluster::mark_removed(&config.data_dir)?),
        () = &mut shutdown => return Ok(()),
    };
    let engine = engine(&config, &node, lake.clone()).with_memory(memory.clone());
    node.aggregate_with(Arc::new(Slices::new(engine.clone())));
    let drain = Drain::new();
    let intake = Intake {
        node: node.clone(),
        record_limits: config.limits.records()?,
        redactions,
        rates,
        request_bytes_max: config.limits.request_size.0,
        memory: memory.clone(),
    };
    let streams = Streams::new(
        node.clone(),
        engine.clone(),
        cluster_id::number(&node.cluster().cluster_id)?,
        config.streams.limits(&config.connections),
        drain.token(),
    );
    let new_lake = lake.clone().filter(|_| folder.is_lake_new());
    let auth = auth::Auth::start(access, &node, new_lake);
    let http = http::Context {
        auth: auth.clone(),
        node: node.clone(),
        intake: intake.clone(),
        lake: lake.clone(),
        console_dir: config.console_dir.as_path().into(),
        grpc_port: server.address(Port::Grpc).port(),
        drain: drain.clone(),
        streams: streams.clone(),
        metrics,
        gauges,
        engine: engine.clone(),
    };
    let grpc = grpc::Context {
        node: node.clone(),
        intake,
        drain: drain.clone(),
        streams: streams.clone(),
        engine: engine.clone(),
        lake: lake.clone(),
    };
    let (health, health_service) = tonic_health::server::health_reporter();
    grpc::set_health(&health, ServingStatus::Serving).await;
    let grpc = grpc::routes(&grpc)?.add_service(health_service);
    let grpc = grpc.add_service(auth.key_service()).into_axum_router();
    server.route(Port::Grpc, auth.guard(Port::Grpc, grpc));
    server.route(Port::Http, http::router(http));
    started(&Started {
        grpc_addr: server.address(Port::Grpc),
        http_addr: server.address(Port::Http),
        scheme: if config.has_tls() { "https" } else { "http" },
        data_dir: config.data_dir.clone(),
    });
    let ended = tokio::select! {
        () = shutdown => Ok(()),
        removed = lifecycle::removed(&node, &presence, &config.data_dir) => removed,
        never = lifecycle::watch(&node, &health) => match never {},
        never = lifecycle::watch_contact(&node, &streams) => match never {},
        gone = folder.watch(&node, lake.as_deref()) => Err(gone),
        reason = node.failed() => Err(anyhow::anyhow!("an actor failed: {reason}")),
    };
    tracing::info!("draining");
    drain.begin();
    engine.shut_down();
    grpc::set_health(&health, ServingStatus::NotServing).await;
    lifecycle::shut_down(
        &node,
        server,
        auth.stop(),
        config.drain_timeout.0,
        ended.is_ok(),
    )
    .await;
    ended
}

fn engine(config: &Config, node: &Node, lake: Option<Arc<Lake>>) -> Engine {
    let limits = Limits {
        deadline: config.query_deadline.0,
        memory_bytes: config.query_memory.0,
        rows_max: config.query_rows,
    };
    Engine::new(Arc::new(ClusterShards(node.clone())), lake, limits)
        .with_concurrency(config.query_concurrency)
}

async fn start(
    config: &Config,
    folder: &DataFolder,
    lake: Option<Arc<Lake>>,
    presence: &Presence,
) -> anyhow::Result<Node> {
    let settings = Settings {
        data_dir: config.data_dir.join("shards"),
        storage: folder.storage.clone(),
        shards: data_dir::shards(&config.data_dir, config.shards)?,
        high_volume: data_dir::spread(&config.data_dir, config.tenants()?)?,
        ingest_actors: std::thread::available_parallelism().map_or(1, usize::from),
        hot_retention: config.hot_retention.0,
        flush_interval: config.flush_interval.0,
        archive_rows: config.archive_rows,
        archive_bytes: config.archive_bytes.0,
        archive_attempts: config.archive_attempts,
        maintenance: config.maintenance()?,
    };
    let membership = cluster::membership(config, settings.shards, presence).await?;
    Ok(Node::start(settings, membership, lake).await?)
}
