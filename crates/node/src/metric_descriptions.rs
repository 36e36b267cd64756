//! All metrics of a node. The doc comments become the `HELP` lines and `docs/reference/node-metrics.md`.

use metrics::{
    describe_counter as counter, describe_gauge as gauge, describe_histogram as histogram,
};

macro_rules! describe {
    ($($(#[doc = $doc:literal])+ $name:ident: $kind:ident $(by $($label:ident),+)?;)+) => {
        /// Registers the descriptions with the installed recorder.
        pub(crate) fn register() {
            $($kind!(stringify!($name), concat!($($doc),+).trim());)+
        }
    };
}

describe! {
    /// Time from a complete request to its acknowledgement.
    watershed_ack_seconds: histogram by signal;
    /// Points of `ALERTS` that were dropped, because earlier ones could not be stored.
    watershed_alert_points_dropped_total: counter;
    /// Log entries with events that this node has proposed as a leader.
    watershed_append_entries_total: counter;
    /// Bytes of committed events that wait for the lake.
    watershed_archive_backlog_bytes: gauge;
    /// The setting `archive_backlog`.
    watershed_archive_backlog_max_bytes: gauge;
    /// Writes refused because the archive backlog was full.
    watershed_archive_backlog_refusals_total: counter;
    /// Time that a commit of events waited for one of maintenance.
    watershed_archive_commit_wait_seconds: histogram;
    /// Time for which archiving has been failing.
    watershed_archive_failing_seconds: gauge;
    /// Failed attempts to archive.
    watershed_archive_failures_total: counter;
    /// Committed events that are not in the lake yet.
    watershed_archive_lag_events: gauge by shard;
    /// Age of the oldest event that is not in the lake yet.
    watershed_archive_lag_seconds: gauge by shard;
    /// Attributes beyond the limit of a record.
    watershed_attributes_dropped_total: counter by signal;
    /// Audit events that were logged but could not be stored.
    watershed_audit_dropped_total: counter;
    /// Requests refused by access control; `unavailable` means that the key could not be checked.
    watershed_auth_denied_total: counter by reason;
    /// 1 when requests need an API key, 0 when the node is open.
    watershed_auth_required: gauge;
    /// Backups that this node streamed to a client; `result` is `sent` or `failed`.
    watershed_backups_total: counter by result;
    /// The setting `budget`.
    watershed_budget_max_bytes: gauge;
    /// Bytes of requests that wait for their commit.
    watershed_budget_used_bytes: gauge;
    /// Log of a database whose changes are not stored yet, as `cdc postgres` last reported it to this node.
    watershed_cdc_lag_bytes: gauge by tenant, cluster, database, slot;
    /// Time of that report. A running command makes one every few seconds.
    watershed_cdc_report_time_seconds: gauge by tenant, cluster, database, slot;
    /// Log that the database keeps for the slot, in the same report.
    watershed_cdc_retained_bytes: gauge by tenant, cluster, database, slot;
    /// End of validity, Unix time; 0 if the file cannot be read.
    watershed_certificate_expiry_timestamp_seconds: gauge by certificate;
    /// 1 while this node doubts its clock, so that retention, snapshot expiry and orphan removal wait.
    watershed_clock_in_doubt: gauge;
    /// Largest difference from the clock of another node or the bucket; positive if this node is ahead.
    watershed_clock_offset_seconds: gauge;
    /// Nodes that are active, draining or removed.
    watershed_cluster_nodes: gauge by state;
    /// Members that this node is not connected to.
    watershed_cluster_nodes_unreachable: gauge;
    /// Connections that still use cluster_previous_secret_file.
    watershed_cluster_previous_secret_sessions: gauge;
    /// Input bytes of the merges that ran on this node.
    watershed_compaction_bytes_merged_total: counter;
    /// Input bytes of compactions.
    watershed_compaction_bytes_replaced_total: counter;
    /// Output bytes of compactions.
    watershed_compaction_bytes_written_total: counter;
    /// Input files of compactions.
    watershed_compaction_files_replaced_total: counter;
    /// Output files of compactions.
    watershed_compaction_files_written_total: counter;
    /// Committed compactions.
    watershed_compaction_rounds_total: counter;
    /// Merges that the committer gave to another node, and that failed there.
    watershed_compaction_worker_failures_total: counter;
    /// Client connections that the node closed. `reason`: idle, header_timeout, not_reading, limit.
    watershed_connections_closed_total: counter by reason;
    /// The effective connection limit.
    watershed_connections_max: gauge;
    /// Open client connections on all ports.
    watershed_connections_open: gauge;
    /// Writes of the lake's copy of the keys, stored objects and routing.
    watershed_control_copies_total: counter;
    /// 1 if this node reaches a majority of the control group.
    watershed_control_has_quorum: gauge;
    /// Number of the node that leads the control group; 0 if none.
    watershed_control_leader: gauge;
    /// Rows of purged dead letters.
    watershed_dead_letters_purged_rows_total: counter;
    /// Dead letters that were created.
    watershed_dead_letters_total: counter;
    /// Dead letters that wait to be replayed or purged.
    watershed_dead_letters: gauge;
    /// Free space on the file system of data_dir.
    watershed_disk_free_bytes: gauge;
    /// 1 while writes are refused because the disk is full.
    watershed_disk_full: gauge by shard;
    /// Size of the file system of data_dir.
    watershed_disk_size_bytes: gauge;
    /// Time for which log writes have waited without one completing.
    watershed_disk_stalled_seconds: gauge;
    /// Events that were stored.
    watershed_events_accepted_total: counter by signal;
    /// Events that the rules of policies have dropped.
    watershed_events_dropped_total: counter by signal;
    /// Events that were recognised as retries.
    watershed_events_duplicate_total: counter by signal;
    /// Invalid records in requests that were otherwise accepted.
    watershed_events_rejected_total: counter by signal;
    /// Files that were deleted with expired snapshots.
    watershed_expired_files_deleted_total: counter;
    /// Messages with events that this node has sent to the leaders of shards.
    watershed_forwards_total: counter;
    /// Size of the hot tier.
    watershed_hot_bytes: gauge by shard;
    /// Times that this node has found a file of a shard or of the control log damaged.
    watershed_hot_damage_total: counter;
    /// Replicas on this node that were found damaged since its start, until their kept files are deleted.
    watershed_hot_damaged_replicas: gauge;
    /// Events in the hot tier.
    watershed_hot_events: gauge by shard;
    /// Requests that were handed to an ingest actor, because they may take long to decode.
    watershed_ingest_jobs_total: counter;
    /// Input that was accepted with a warning. kind: dropped_attribute, truncated_value,
    /// clamped_timestamp, epoch_timestamp, unknown_field, base64_id, unknown_table, no_key, placeholder_id, split_span,
    /// near_quota, unstored_item, sampling_threshold, invalid_text, deep_value.
    watershed_ingest_warnings_total: counter by signal, kind;
    /// Size of the lake's caches on disk. `kind`: data, filters, states.
    watershed_lake_cache_disk_bytes: gauge by kind;
    /// Lookups that the lake's caches answered. `kind`: data (blocks of 64 KiB), filters, footers,
    /// manifests, metadata, states.
    watershed_lake_cache_hits_total: counter by kind;
    /// Lookups that they did not answer.
    watershed_lake_cache_misses_total: counter by kind;
    /// Files of the lake in which this node has found damage, until they are replaced or given up.
    watershed_lake_damaged_files: gauge;
    /// Files of the lake's current snapshots that were missing or truncated at this node's last
    /// check.
    watershed_lake_missing_files: gauge;
    /// Reads of a bucket that were sent a second time because the first response was late.
    watershed_lake_repeated_requests_total: counter;
    /// Bytes sent to buckets, or received from them with GET.
    watershed_lake_request_bytes_total: counter by kind, method;
    /// HTTP requests to buckets, with retries. `kind`: data, metadata, other.
    watershed_lake_requests_total: counter by kind, method;
    /// Rows that deletion or retention removed.
    watershed_lake_rows_deleted_total: counter;
    /// Files that finished rounds of the scrub have read.
    watershed_lake_scrubbed_files_total: counter;
    /// Maintenance jobs of the cluster that keep failing or cannot delete files.
    watershed_maintenance_failing_jobs: gauge;
    /// The effective `memory_budget`.
    watershed_memory_budget_bytes: gauge;
    /// The effective size of each cache outside the budget.
    watershed_memory_cache_limit_bytes: gauge by setting;
    /// Memory that is reserved in the budget. `purpose`: ingest, connections, queries, streams.
    watershed_memory_used_bytes: gauge by purpose;
    /// Attempts to send a notification of alerts; `result` is `sent` or `failed`.
    watershed_notifications_total: counter by result;
    /// Deleted orphan files.
    watershed_orphans_deleted_total: counter;
    /// Panics that were caught. Each is a defect; the log has its place.
    watershed_panics_total: counter by task;
    /// Queries of other nodes that this node has worked on.
    watershed_peer_partials_total: counter;
    /// Hot tier scans served for other nodes.
    watershed_peer_scans_total: counter;
    /// Distributed attempts that failed. Before its first row, the query starts again.
    watershed_queries_distributed_failed_total: counter;
    /// Attempts of this node's queries that ran on several nodes.
    watershed_queries_distributed_total: counter;
    /// Queries that were refused or failed, also after their first rows. `reason`: invalid,
    /// overloaded, deadline, unavailable, internal.
    watershed_queries_failed_total: counter by reason;
    /// Size of the lake files, or of their parts, that distributed queries have assigned to this node.
    watershed_query_assigned_bytes_total: counter;
    /// Size of the spill files of queries.
    watershed_query_disk_used_bytes: gauge;
    /// Bytes that queries have spilled.
    watershed_query_disk_written_bytes_total: counter;
    /// Pages of the hot tier that queries read.
    watershed_query_pages_total: counter;
    /// Rows of both tiers that queries decoded. Pages that are skipped by their bounds count too.
    watershed_query_rows_decoded_total: counter;
    /// Scans of events that this node began, each of which asks the shards for their ends.
    watershed_query_scans_total: counter;
    /// Shards that queries asked whether the hot tier has all matching events.
    watershed_query_shard_checks_total: counter;
    /// 1 if /readyz answers 200.
    watershed_ready: gauge;
    /// Ingest requests that were refused.
    watershed_requests_refused_total: counter by signal, reason;
    /// Duration of the queries of alert rules.
    watershed_rule_evaluation_seconds: histogram;
    /// Attempts to evaluate an alert rule; `result` is `ok` or `failed`.
    watershed_rule_evaluations_total: counter by result;
    /// Time by which the earliest unfinished evaluation of a rule is overdue.
    watershed_rule_lag_seconds: gauge;
    /// Queries of alert rules that this node has answered for the leader.
    watershed_rule_queries_for_leader_total: counter;
    /// Alert rules that fail or are more than a minute behind, and groups that cannot be loaded or stored.
    watershed_rules_unhealthy: gauge;
    /// 1 if the settings were invalid at the last SIGHUP.
    watershed_settings_reload_failed: gauge;
    /// 1 if the local replica is in contact with a leader (without a local replica: if there is a
    /// quorum).
    watershed_shard_has_leader: gauge by shard;
    /// 1 if this node reaches a majority of the shard's voters.
    watershed_shard_has_quorum: gauge by shard;
    /// On the leader: log entries that the slowest replica lacks; 0 elsewhere.
    watershed_shard_replica_lag_entries: gauge by shard;
    /// Replicas that do not exist or are unreachable.
    watershed_shard_replicas_missing: gauge by shard;
    /// Expired snapshots.
    watershed_snapshots_expired_total: counter;
    /// Open subscriptions and live queries.
    watershed_streams_open: gauge;
    /// The work of streams. `kind`: wake, page (read from the log), condition, encoding, window (events added to a live query).
    watershed_streams_work_total: counter by kind;
    /// Failed TLS handshakes on the client ports.
    watershed_tls_handshake_failures_total: counter;
    /// 1 while replaced TLS files are unusable and the previous ones stay in effect.
    watershed_tls_reload_failing: gauge;
    /// Failed lake maintenance jobs.
    watershed_upkeep_failures_total: counter by job;
    /// Duration of lake maintenance jobs.
    watershed_upkeep_seconds: histogram by job;
    /// Rounds in which this node failed to prepare the built-in views. The log has the first cause.
    watershed_views_failures_total: counter;
    /// This node has prepared the built-in views for the files of the last month that were settled before this Unix time.
    watershed_views_prepared_timestamp_seconds: gauge;
}
