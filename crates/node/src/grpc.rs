//! The gRPC API: OTLP, `watershed.v1`, health, reflection.

mod analytics;
mod cluster;
mod dead_letters;
mod discovery;
mod follow;
mod lake;
mod lake_contents;
mod lake_deletion;
mod live;
mod lookup;
mod otlp;
mod publish;
mod query;
pub(crate) mod raw;
mod subscribe;

use std::sync::Arc;

use tonic::service::Routes;
use watershed_actors::Node;
use watershed_client::services::analytics_service_server::AnalyticsServiceServer;
use watershed_client::services::cluster_service_server::ClusterServiceServer;
use watershed_client::services::lake_service_server::LakeServiceServer;
use watershed_client::services::query_service_server::QueryServiceServer;
use watershed_lake::Lake;
use watershed_query::Engine;
use watershed_schema::limits::MESSAGE_BYTES_MAX;
use watershed_streams::Streams;

pub(crate) use discovery::set_health;
pub(crate) use lake_contents::snapshots;
pub(crate) use query::{archive_failing, shard_status};

use crate::drain::Drain;
use crate::ingest::Intake;

/// State that the services share.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) node: Node,
    pub(crate) intake: Intake,
    pub(crate) drain: Drain,
    pub(crate) streams: Streams,
    pub(crate) engine: Engine,
    pub(crate) lake: Option<Arc<Lake>>,
}

/// Returns all services except health.
pub(crate) fn routes(context: &Context) -> anyhow::Result<Routes> {
    let router = otlp::routes(context)
        .merge(publish::routes(context))
        .merge(subscribe::routes(context));
    let router = router
        .merge(follow::routes(context))
        .merge(lookup::routes(context));
    let query = QueryServiceServer::new(query::Query(context.clone()))
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let lake = LakeServiceServer::new(lake::LakeApi(context.clone()));
    let analytics = AnalyticsServiceServer::new(analytics::Analytics(context.engine.clone()));
    let cluster = ClusterServiceServer::new(cluster::Cluster(context.node.clone()));
    let routes = discovery::with_reflection(Routes::from(router))?
        .add_service(crate::backup::export::service(
            context.node.clone(),
            context.lake.clone(),
            context.drain.clone(),
        ))
        .add_service(query)
        .add_service(analytics);
    Ok(routes.add_service(lake).add_service(cluster))
}
