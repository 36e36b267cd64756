//! Server reflection, and health by service name.

use prost::Message as _;
use prost_types::FileDescriptorSet;
use tonic::service::Routes;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;
use tonic_reflection::server::{Builder, Error};

/// OTLP is first because its `common.proto` is complete; ours has only what `watershed.v1` needs.
const DESCRIPTORS: [&[u8]; 3] = [
    include_bytes!(concat!(env!("OUT_DIR"), "/otlp.bin")),
    watershed_schema::FILE_DESCRIPTOR_SET,
    tonic_health::pb::FILE_DESCRIPTOR_SET,
];

/// Adds both versions of reflection. Python's client speaks only `v1alpha`.
pub(super) fn with_reflection(routes: Routes) -> Result<Routes, Error> {
    let builder = || {
        DESCRIPTORS.into_iter().fold(
            Builder::configure(),
            Builder::register_encoded_file_descriptor_set,
        )
    };
    Ok(routes
        .add_service(builder().build_v1()?)
        .add_service(builder().build_v1alpha()?))
}

/// Sets the health of the node and of each of its services.
pub async fn set_health(reporter: &HealthReporter, status: ServingStatus) {
    reporter.set_service_status("", status).await;
    for encoded in DESCRIPTORS {
        let set = FileDescriptorSet::decode(encoded).expect("invariant: the build wrote them");
        for file in &set.file {
            for service in &file.service {
                let name = format!("{}.{}", file.package(), service.name());
                reporter.set_service_status(name, status).await;
            }
        }
    }
}
