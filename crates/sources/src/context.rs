//! The input of every transformer besides the request body.

use std::sync::{Arc, LazyLock};

use watershed_schema::limits::{ATTRIBUTE_VALUE_BYTES_MAX, ATTRIBUTES_MAX};
use watershed_schema::{Placeholders, TenantId};

use crate::known_series::KnownSeries;
use crate::origin::Origin;

/// Segment's own limit for a message, bytes.
pub(crate) const SEGMENT_MESSAGE_BYTES_MAX: usize = 32 * 1024;

/// Request metadata.
#[derive(Clone, Debug)]
pub struct Context {
    /// The owner of the events. Never taken from the body.
    pub tenant: TenantId,
    /// Arrival time, in microseconds since 1970.
    pub received_at_us: i64,
    /// The value of `batch_id`. Must be unique per request: records without an id and a
    /// timestamp derive their ids from it.
    pub batch_id: String,
    /// The `Idempotency-Key` header.
    pub idempotency_key: Option<Vec<u8>>,
    /// Whether records without a key get [numbered](watershed_schema::GeneratedId::numbered) ids.
    pub numbers_ids: bool,
    /// Whether metric points get `metric_series`, `metric_flags` and [ids of their own form](watershed_schema::GeneratedId::point).
    pub has_series: bool,
    /// Whether actions get `resource_name`, which makes their target part of their identity.
    pub has_targets: bool,
    /// Whether the lines of access logs fill the HTTP columns.
    pub reads_access_logs: bool,
    /// Whether the local variables in Sentry's frames are stored.
    pub keeps_variables: bool,
    /// The batches before this one are left out, because an earlier call has returned them.
    pub first_batch: usize,
    /// Limits on single records.
    pub limits: RecordLimits,
    /// The client of the request.
    pub origin: Origin,
    /// The ids that cause a warning.
    pub placeholders: Placeholders,
    /// Saves work, and changes no row.
    pub known_series: Option<Arc<KnownSeries>>,
}

impl Context {
    /// A context with the default limits and no idempotency key.
    #[must_use]
    pub fn new(tenant: TenantId, received_at_us: i64, batch_id: String) -> Self {
        static PLACEHOLDERS: LazyLock<Placeholders> = LazyLock::new(Placeholders::default);
        Self {
            tenant,
            received_at_us,
            batch_id,
            idempotency_key: None,
            numbers_ids: false,
            has_series: true,
            has_targets: true,
            reads_access_logs: true,
            keeps_variables: false,
            first_batch: 0,
            limits: RecordLimits::default(),
            origin: Origin::default(),
            placeholders: PLACEHOLDERS.clone(),
            known_series: None,
        }
    }
}

/// Configurable limits on single records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RecordLimits {
    /// Longer strings and byte strings in OTLP attributes are truncated.
    pub value_bytes_max: usize,
    /// Further attributes of an OTLP record are dropped.
    pub attributes_max: usize,
    /// Larger Segment messages are rejected.
    pub segment_message_bytes_max: usize,
}

impl Default for RecordLimits {
    fn default() -> Self {
        Self {
            value_bytes_max: ATTRIBUTE_VALUE_BYTES_MAX,
            attributes_max: ATTRIBUTES_MAX,
            segment_message_bytes_max: SEGMENT_MESSAGE_BYTES_MAX,
        }
    }
}
