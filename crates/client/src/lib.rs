//! The Rust client of Watershed.
#![doc = include_str!("../README.md")]

mod alerts;
pub mod analytics;
mod backoff;
pub mod blocking;
mod builder;
mod calls;
mod client;
mod cluster;
mod context;
mod continuity;
mod credentials;
mod cursor;
mod dashboards;
mod dead_letters;
mod decode;
mod deletion;
mod error;
mod event;
mod follow;
mod item;
mod keys;
mod lake;
mod live;
mod objects;
mod params;
mod policies;
mod position;
pub mod promql;
mod publish;
mod query;
mod refused;
mod row;
mod search;
mod sender;
mod source_maps;
mod start;
mod subscription;
mod subscriptions;
mod telemetry;

pub use alerts::Alerts;
pub use builder::ClientBuilder;
pub use client::{Client, Published};
pub use cluster::ClusterAdmin;
pub use context::traceparent;
pub use credentials::{Credentials, Service};
pub use cursor::Cursor;
pub use dashboards::Dashboards;
pub use deletion::Deletion;
pub use error::Error;
pub use event::EventBuilder;
pub use follow::{Follow, Followed, Following};
pub use item::{Item, Lost};
pub use keys::KeyAdmin;
pub use lake::LakeReader;
pub use live::{LiveQuery, LiveRows, LiveStream};
pub use objects::ObjectAdmin;
pub use policies::Policies;
pub use query::QueryStream;
pub use refused::Refused;
pub use serde_json::json;
pub use source_maps::SourceMaps;
pub use start::{NoStart, Start};
pub use subscription::Subscription;
pub use subscriptions::{Change, Subscriber, Subscriptions};
pub use telemetry::{MetricsRecorder, TracingLayer};
pub use watershed_schema::proto::UpkeepStep as MaintenanceStep;
pub use watershed_schema::proto::{ApiKey, CreateKeyRequest, CreatedKey};
pub use watershed_schema::proto::{
    CohortEntry, CohortRequest, CohortResponse, Coverage, DropoffFeature, DropoffRequest,
    DropoffResponse, Estimate, EventPath, EventStep, FunnelGroup, FunnelRequest, FunnelResponse,
    FunnelStep, MissingEvent, PathsRequest, PathsResponse, Progress, RatioRequest, RatioResponse,
    SessionsPoint, SessionsRequest, SessionsResponse, TrackPoint, TrackRequest, TrackResponse,
};
pub use watershed_schema::proto::{
    CountRowsToDeleteResponse, DeadLetter, DeadLetterRow, DescribeClusterResponse,
    DescribeLakeResponse, Event, Filter, GapReason, LakeFile, LakePartition, LakeRange,
    LakeSnapshot, ListFilesResponse, MaintenanceJob, NodeStatus, Object, OnLag, Purged, Replayed,
    ReplicaStatus, ShardStatus, StatusResponse, TenantStatus, UpkeepStep,
};
pub use watershed_schema::proto::{
    DeleteSourceMapsRequest, SourceMapFile, StoredSourceMap, UploadSourceMapsRequest,
};
pub use watershed_schema::proto::{
    DeletionPreview, Loss, LossExample, LossGroup, PersonRows, SharedRows,
};
pub use watershed_schema::proto::{
    Largest, LargestResponse, PolicyChange, PolicyPreview, RetentionPreview, RetentionWait,
    RulePreview, StoredPolicy, UsageRequest, UsageResponse, UsageRow,
};
pub use watershed_schema::{self as schema, Column, Search};
pub use {arrow, bytes, futures, metrics, serde_json, tonic, tracing, tracing_subscriber};

/// Generated gRPC clients and servers.
#[allow(
    missing_docs,
    unreachable_pub,
    unused_qualifications,
    clippy::all,
    clippy::perf,
    clippy::allow_attributes_without_reason,
    clippy::missing_errors_doc,
    clippy::too_many_lines,
    clippy::semicolon_if_nothing_returned,
    reason = "generated from proto/, documented there"
)]
pub mod services {
    tonic::include_proto!("watershed.v1");
}

/// Largest message either way, bytes: a full batch fits.
pub const MESSAGE_BYTES_MAX: usize = watershed_schema::limits::BATCH_BYTES_MAX;
