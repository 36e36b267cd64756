//! The gRPC API: OTLP, `watershed.v1`, Arrow Flight SQL, health, reflection.

mod alerts;
mod analytics;
mod call;
mod cluster;
mod discovery;
mod flight;
mod follow;
mod keys;
mod lake;
mod live;
mod lookup;
mod objects;
mod otlp;
mod policies;
mod publish;
mod query;
pub mod raw;
mod source_maps;
mod subscribe;

use tonic::service::Routes;
use watershed_client::services::alert_service_server::AlertServiceServer;
use watershed_client::services::analytics_service_server::AnalyticsServiceServer;
use watershed_client::services::backup_service_server::BackupServiceServer;
use watershed_client::services::cluster_service_server::ClusterServiceServer;
use watershed_client::services::key_service_server::KeyServiceServer;
use watershed_client::services::lake_service_server::LakeServiceServer;
use watershed_client::services::object_service_server::ObjectServiceServer;
use watershed_client::services::policy_service_server::PolicyServiceServer;
use watershed_client::services::query_service_server::QueryServiceServer;
use watershed_client::services::source_map_service_server::SourceMapServiceServer;
use watershed_schema::limits::MESSAGE_BYTES_MAX;
use watershed_service::Service;

use crate::sql::REQUEST_BYTES_MAX;
use call::Api;
pub use discovery::set_health;

/// Returns all services except health. Each method needs an entry in `guard/endpoints.rs`.
pub(crate) fn routes(service: &Service) -> Routes {
    let raw = otlp::routes(service)
        .merge(publish::routes(service))
        .merge(subscribe::routes(service))
        .merge(flight::routes(service))
        .merge(follow::routes(service))
        .merge(lookup::routes(service))
        .merge(discovery::routes());
    let api = || Api(service.clone());
    Routes::from(raw)
        .add_service(AlertServiceServer::new(api()))
        .add_service(
            AnalyticsServiceServer::new(api()).max_decoding_message_size(REQUEST_BYTES_MAX),
        )
        .add_service(BackupServiceServer::new(api()).max_decoding_message_size(MESSAGE_BYTES_MAX))
        .add_service(ClusterServiceServer::new(api()))
        .add_service(KeyServiceServer::new(api()))
        .add_service(LakeServiceServer::new(api()))
        .add_service(ObjectServiceServer::new(api()))
        .add_service(PolicyServiceServer::new(api()))
        .add_service(
            SourceMapServiceServer::new(api()).max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(QueryServiceServer::new(api()).max_encoding_message_size(MESSAGE_BYTES_MAX))
}
