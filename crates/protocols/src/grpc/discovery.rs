//! Server reflection, and health by service name.
//!
//! Decoding all descriptors would be a third of a node's start, so it waits for a client of reflection.

use std::sync::LazyLock;

use axum::Router;
use axum::extract::Request;
use axum::routing::any;
use prost::Message;
use tonic::service::Routes;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;
use tonic_reflection::pb::{v1, v1alpha};
use tonic_reflection::server::Builder;
use tower::ServiceExt as _;

/// OTLP is first because its `common.proto` is complete; ours has only what `watershed.v1` needs.
const DESCRIPTORS: [&[u8]; 3] = [
    include_bytes!(concat!(env!("OUT_DIR"), "/otlp.bin")),
    watershed_schema::FILE_DESCRIPTOR_SET,
    tonic_health::pb::FILE_DESCRIPTOR_SET,
];
const VALID: &str = "invariant: the build wrote valid descriptors";

static REFLECTION: LazyLock<Routes> = LazyLock::new(|| {
    let builder = || {
        DESCRIPTORS.into_iter().fold(
            Builder::configure(),
            Builder::register_encoded_file_descriptor_set,
        )
    };
    Routes::new(builder().build_v1().expect(VALID))
        .add_service(builder().build_v1alpha().expect(VALID))
});

/// Both versions of reflection. Python's client speaks only `v1alpha`.
pub(super) fn routes() -> Router {
    let reflect = any(|request: Request| REFLECTION.clone().oneshot(request));
    let path = |service| format!("/{service}/{{*method}}");
    Router::new()
        .route(
            &path(v1::server_reflection_server::SERVICE_NAME),
            reflect.clone(),
        )
        .route(
            &path(v1alpha::server_reflection_server::SERVICE_NAME),
            reflect,
        )
}

/// The fields of `google.protobuf.FileDescriptorSet` that name services. Decoding skips the others.
#[derive(Message)]
struct Files {
    #[prost(message, repeated, tag = "1")]
    files: Vec<File>,
}

#[derive(Message)]
struct File {
    #[prost(string, tag = "2")]
    package: String,
    #[prost(message, repeated, tag = "6")]
    services: Vec<Service>,
}

#[derive(Message)]
struct Service {
    #[prost(string, tag = "1")]
    name: String,
}

/// Sets the health of the node and of each of its services.
pub async fn set_health(reporter: &HealthReporter, status: ServingStatus) {
    reporter.set_service_status("", status).await;
    for encoded in DESCRIPTORS {
        for file in Files::decode(encoded).expect(VALID).files {
            for service in file.services {
                let name = format!("{}.{}", file.package, service.name);
                reporter.set_service_status(name, status).await;
            }
        }
    }
}
