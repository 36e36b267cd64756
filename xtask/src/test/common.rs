//! The prerequisites that tests of many areas have. Long tests are skipped without any of them.

use std::path::Path;
use std::process::Command;

use super::prerequisites::Prerequisite;
use crate::prepare::unpacked::SEAWEEDFS;

const NEED_LINUX: &str = r"test(/\blong::/)
    | test(#alerts::limits::*) | test(=faults::a_frozen_node_is_noticed_and_costs_no_memory)
    | test(=faults::two_nodes_that_dial_each_other_use_one_session)
    | test(=limits::bodies::unfinished_grpc_messages_stay_within_the_budget)
    | test(=limits::products::products_are_stored_or_refused_and_delay_no_other_tenant)
    | test(#limits::requests::*)
    | test(=operations::busy_shard::start_reads_a_tenth_of_the_log_and_has_the_same_state)
    | test(=queries::isolation::slow_queries_block_neither_ingest_nor_shutdown) | test(#queries::priority::*)
    | test(#storage::clock::*)";
/// It is the HTTP client of the system tests, and it also prepares the S3 server.
const NEED_CURL: &str = r"test(/\blong::/) | binary(system) | test(#smoke::*)";
const NEED_PYTHON: &str = r"test(/\blong::/)
    | test(=access::clients::exporters_and_segment_send_with_a_key) | test(#alerts::destinations::*)
    | test(#alerts::formats::*) | test(=alerts::limits::group_without_space_for_its_state_still_notifies)
    | test(#alerts::messages::*) | test(=alerts::no_data::end_of_the_data_is_no_recovery_for_any_kind_of_rule)
    | test(=catalog_is_read_while_another_process_commits) | test(#cli::documented::*)
    | test(=cli::import::preview_of_parquet_with_huge_values_needs_little_memory) | test(#cli::terminal::*)
    | test(=compaction_rest::a_rest_catalog_takes_a_compaction_once) | test(#console::*) | test(#evolution::*)
    | test(=ingest::discovery::reflection_describes_otlp_as_published)
    | test(=ingest::foreign::the_python_sdk_over_grpc_and_http)
    | test(=ingest::pump::credentials::no_cookie_hash_or_token_of_django_is_in_the_data_folder)
    | test(=ingest::pump::credentials::same_search_finds_them_if_the_settings_keep_credentials)
    | test(#lake::catalogs::*)
    | test(=lake::crash::death_between_any_two_steps_of_archiving_leaves_each_event_once)
    | test(=lake::erasure::no_file_of_a_quiet_lake_keeps_deleted_rows) | test(#lake::maintenance::*)
    | test(#lake::other_engines::*) | test(#lake::own_tables::*)
    | test(=lake::persons::links_are_in_the_lake_and_in_backups)
    | test(=lake::r2::new_table_is_filled_and_doctor_names_the_refusals)
    | test(=operations::busy_shard::start_reads_a_tenth_of_the_log_and_has_the_same_state)
    | test(=operations::objects::damaged_control_snapshot_is_reported)
    | test(=partitioning::compaction_moves_old_files_into_a_coarser_default)
    | test(=partitioning::old_files_stay_readable_and_prunable)
    | test(=partitioning::what_was_staged_before_the_change_is_committed_after_it)
    | test(=periods::pyiceberg_and_duckdb_read_time_ranges_of_mixed_specs) | test(#production::*)
    | test(=queries::answers::random_statements_agree_with_duckdb)
    | test(=reading::flight::adbc_pandas_and_polars_log_in_bind_and_read)
    | test(=reading::metrics::writers::real_sdk_in_forked_workers_and_short_runs_gives_true_totals)
    | test(#reading::openapi::*) | test(=reading::postgres::drivers::adbc_loads_types_and_reads_arrow)
    | test(=reading::postgres::drivers::connectorx_reads_with_each_protocol)
    | test(=reading::postgres::drivers::duckdb_attaches_and_keeps_a_snapshot)
    | test(=reading::postgres::drivers::pool_of_asyncpg_binds_copies_and_keeps_a_snapshot)
    | test(=reading::postgres::psycopg_logs_in_binds_and_reads_all_types)
    | test(=reading::postgres::random_expressions_have_the_values_of_postgresql)
    | test(=reading::postgres::sqlalchemy_and_grafana_read_the_catalogs)
    | test(=reading::postgres::times_and_formats_agree_with_postgresql) | test(#scans::statistics::*)
    | test(=scans::words::word_index_and_derived_columns_do_not_disturb_pyiceberg_and_duckdb)
    | test(=scripts::sentry_setups) | test(#senders::first_event::*)
    | test(=senders::libraries::json_of_googles_library_gives_the_rows_of_protobuf) | test(#smoke::*)
    | test(=storage::a_catalog_file_and_a_bucket_make_a_lake)
    | test(=storage::a_rest_catalog_and_a_bucket_make_a_lake)
    | test(=storage::backup::backups_are_incremental_and_can_be_chosen_and_pruned)
    | test(#storage::backup_foreign::*)
    | test(=storage::damage::entry_that_only_the_replay_reads_is_given_up_without_a_lake)
    | test(=storage::erasure::deleted_person_is_on_no_route_and_in_no_file)
    | test(=storage::moved::released_sample_opens_in_another_location)
    | test(=storage::moved::released_sample_opens_in_its_original_location) | test(#storage::released::*)
    | test(=storage::retries::replica_that_caught_up_by_a_snapshot_recognises_retries)";
const NEED_NODE: &str = r"test(/\blong::/)
    | test(#access::clients::*) | test(#cli::documented::*) | test(#client::typescript::*) | test(#console::*)
    | test(#ingest::browser::*) | test(=ingest::foreign::the_node_sdk_over_grpc_protobuf_and_json)
    | test(#ingest::segment_browser::*) | test(#ingest::worker_example::*) | test(#ingest::workers_tail::*)
    | test(=limits::browsers::chromium_reads_only_from_allowed_origins)
    | test(=reading::mcp::conformance_suite_passes_except_as_listed)
    | test(=reading::postgres::drivers::pool_of_node_postgres_sends_parameters_without_types)
    | test(=reading::stream::a_websocket_that_is_cut_again_and_again_misses_nothing) | test(#scripts::*)
    | test(#senders::conventions::*) | test(#senders::first_event::*)
    | test(=senders::libraries::web_sdk_packed_rrweb_and_analytics_js_send_from_another_origin)
    | test(=sources::segments_own_library_for_node)";
const NEED_S3: &str = r"test(/\blong::/)
    | test(#alerts::outage::*) | test(#bucket::*) | test(#compaction_rest::*) | test(#lake::cache::*)
    | test(#lake::catalogs::*)
    | test(=lake::deletion::job::cancel_reports_the_part_that_is_gone_and_frees_its_ids)
    | test(=lake::jobs::expiry_reads_only_its_snapshots_and_removes_one_in_each_update)
    | test(=lake::jobs::failing_job_and_undeletable_file_are_reported_until_they_are_resolved)
    | test(=lake::jobs::sixteen_shards_flush_into_one_file_and_one_commit) | test(#lake::lake_compat::*)
    | test(#lake::lake_unreachable::*) | test(#lake::r2::*) | test(#lake::reads::*) | test(#lake::refusals::*)
    | test(#lake::usage::*) | test(#operations::catalog::*) | test(#operations::disaster::*)
    | test(#production::*) | test(=storage::a_catalog_file_and_a_bucket_make_a_lake)
    | test(=storage::a_rest_catalog_and_a_bucket_make_a_lake)
    | test(=storage::a_server_that_checks_signatures_knows_ours_from_a_guessers)
    | test(=storage::backup::bucket_backup_is_restored_into_a_rest_catalog)
    | test(=storage::backup::bucket_outlives_the_folder_with_its_catalog)
    | test(=storage::backup_damage::damaged_manifest_hides_no_backup_and_keeps_its_files)
    | test(=storage::backup_damage::verify_replaces_damaged_files_and_reports_lost_ones)
    | test(=storage::clock::future::table_of_a_catalog_server_continues)
    | test(=storage::clock::future::table_of_the_clusters_catalog_continues)
    | test(=storage::clock::single::difference_from_the_bucket_holds_maintenance_but_no_commit)
    | test(=storage::files_of_a_bucket_are_whole_and_read_in_ranges)
    | test(=storage::keys_from_a_file_open_a_bucket) | test(=storage::several_nodes_make_one_table)
    | test(=tenants::other_tenants_change_no_response_in_a_bucket)";

/// `failed` has the names of those that `prepare` could not install.
pub(super) fn list(root: &Path, failed: &[&str]) -> Vec<Prerequisite> {
    let lack = |is_absent: bool, remedy: &str| is_absent.then(|| remedy.to_owned());
    let linux = "they read /proc or preload a library, which needs Linux";
    let curl = "install it, as with `apt-get install curl`";
    let python = "install Python 3.11 or later, as with `apt-get install python3-venv`; \
        `cargo xtask prepare` then gets its libraries from PyPI";
    let node = "install Node.js 26 or later with npm; \
        `cargo xtask prepare` then gets its libraries from npm's registry";
    let has_curl = Command::new("curl").arg("--version").output().is_ok();
    let list = [
        ("linux", lack(!cfg!(target_os = "linux"), linux), NEED_LINUX),
        ("curl", lack(!has_curl, curl), NEED_CURL),
        ("curl", lack(!has_curl, curl), NEED_S3),
        (
            "python3",
            lack(failed.contains(&"python3"), python),
            NEED_PYTHON,
        ),
        ("node", lack(failed.contains(&"node"), node), NEED_NODE),
        (SEAWEEDFS.name, SEAWEEDFS.lack(root), NEED_S3),
    ];
    Vec::from(list.map(|(name, lack, tests)| Prerequisite { name, lack, tests }))
}
