//! The binary `watershed`: a node, and a client for everything else.

mod allocator;
mod columns;
mod commands;
mod hint;
mod loss;
mod out;
mod progress;
mod render;
mod signals;
mod statements;
mod target;
mod text;
mod time;

use std::process::ExitCode;

use clap::{CommandFactory as _, Parser, Subcommand};
use tokio::signal::unix::{SignalKind, signal};
use watershed_bench as bench;

use commands::analytics::{cohort, funnel, paths, ratio, sessions, track};
use commands::{alerts, dashboards, import, manual, policies, promql, sourcemaps, sql, usage};
use commands::{
    cdc, cluster, demo, doctor, keys, lake, query, search, send, serve, services, settings,
    sources, status, tail, trace,
};
use out::Failure;
use target::Target;

const EXAMPLES: &str = "Examples:
  watershed serve
  watershed send --count 20
  watershed query \"SELECT event_type, count(*) FROM events GROUP BY 1\"
  watershed tail --topic 'trace.**'";

/// One store for every event a product emits.
#[derive(Parser)]
#[command(name = "watershed", version, after_help = EXAMPLES)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    /// Time zone of printed times, times without an offset, and days in analytics: local, Europe/Berlin, +02:00 [default: UTC].
    #[arg(long, global = true, value_name = "ZONE", allow_hyphen_values = true)]
    tz: Option<time::Zone>,
}

#[derive(Subcommand)]
enum Command {
    /// Run a node.
    #[command(after_help = serve::EXAMPLES)]
    Serve(settings::Flags),
    /// Start a node, send it a recorded shop session, and print the timeline.
    #[command(after_help = demo::EXAMPLES)]
    Demo(demo::Flags),
    /// Print the effective settings as TOML.
    #[command(after_help = settings::EXAMPLES)]
    Config(settings::Flags),
    /// Run SQL.
    #[command(after_help = query::EXAMPLES)]
    Query(query::Flags),
    /// Open an interactive SQL prompt.
    #[command(after_help = sql::EXAMPLES)]
    Sql(query::Flags),
    /// Run a PromQL query.
    #[command(after_help = promql::EXAMPLES)]
    Promql(promql::Flags),
    /// List, print, store and delete dashboards.
    #[command(after_help = dashboards::EXAMPLES)]
    Dashboards(dashboards::Flags),
    /// List, store, delete and test alert rules.
    #[command(after_help = alerts::EXAMPLES)]
    Alerts(alerts::Flags),
    /// Print the newest events that match a search.
    #[command(after_help = search::EXAMPLES)]
    Search(search::Flags),
    /// Count or aggregate events of one name.
    #[command(after_help = track::EXAMPLES)]
    Track(track::Flags),
    /// Show the conversion through a sequence of events.
    #[command(after_help = funnel::EXAMPLES)]
    Funnel(funnel::Flags),
    /// Show retention by cohort.
    #[command(after_help = cohort::EXAMPLES)]
    Cohort(cohort::Flags),
    /// Divide the count of one event by that of another.
    #[command(after_help = ratio::EXAMPLES)]
    Ratio(ratio::Flags),
    /// Count sessions and bounces.
    #[command(after_help = sessions::EXAMPLES)]
    Sessions(sessions::Flags),
    /// Show the most frequent sequences of events after or before an event.
    #[command(after_help = paths::EXAMPLES)]
    Paths(paths::Flags),
    /// Follow events as they are committed.
    #[command(after_help = tail::EXAMPLES)]
    Tail(tail::Flags),
    /// Show the rate, errors and latency of each service's requests.
    #[command(after_help = services::EXAMPLES)]
    Services(services::Flags),
    /// Show a trace as a waterfall.
    #[command(after_help = trace::EXAMPLES)]
    Trace(trace::Flags),
    /// Send sample telemetry.
    #[command(after_help = send::EXAMPLES)]
    Send(send::Flags),
    /// Import past events from CSV, JSON or Parquet files.
    #[command(after_help = import::EXAMPLES)]
    Import(import::Flags),
    /// List the sources with their endpoints and example payloads.
    #[command(after_help = sources::EXAMPLES)]
    Sources(sources::Flags),
    /// Upload, list and delete the source maps of JavaScript bundles.
    #[command(after_help = sourcemaps::EXAMPLES)]
    Sourcemaps(sourcemaps::Flags),
    /// Stream the changes of a database to a node.
    #[command(after_help = cdc::EXAMPLES)]
    Cdc(cdc::Flags),
    /// Show the state of each shard.
    #[command(after_help = status::EXAMPLES)]
    Status(status::Flags),
    /// Inspect and manage the nodes of the cluster.
    #[command(after_help = cluster::EXAMPLES)]
    Cluster(cluster::Flags),
    /// Inspect and maintain the lake.
    #[command(after_help = lake::EXAMPLES)]
    Lake(lake::Flags),
    /// Show the events and bytes of tenants, types, services and days.
    #[command(after_help = usage::EXAMPLES)]
    Usage(usage::Flags),
    /// Manage the retention, rules and limits of tenants.
    #[command(after_help = policies::EXAMPLES)]
    Policies(policies::Flags),
    /// Manage API keys.
    #[command(after_help = keys::EXAMPLES)]
    Keys(keys::Flags),
    /// Back up a running node or cluster, incrementally.
    #[command(after_help = commands::backup::BACKUP_EXAMPLES)]
    Backup(commands::backup::BackupFlags),
    /// Restore a backup into a new data folder.
    #[command(after_help = commands::backup::RESTORE_EXAMPLES)]
    Restore(commands::backup::RestoreFlags),
    /// Check disk, clock, ports and catalog.
    #[command(after_help = doctor::EXAMPLES)]
    Doctor(settings::Flags),
    /// Measure a node; the result is JSON.
    #[command(after_help = bench::EXAMPLES)]
    Bench(bench::Flags),
    /// Print a shell completion script.
    #[command(after_help = manual::COMPLETIONS_EXAMPLES)]
    Completions { shell: clap_complete::Shell },
    /// Write the man pages into a folder.
    #[command(after_help = manual::MAN_EXAMPLES)]
    Man { folder: std::path::PathBuf },
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    if let Some(zone) = cli.tz {
        zone.select();
    }
    match run(cli.command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}

fn run(command: Command) -> Result<(), Failure> {
    let runs_until_stopped = matches!(
        command,
        Command::Serve(_) | Command::Sql(_) | Command::Tail(_) | Command::Cdc(_)
    );
    let _progress = (!runs_until_stopped).then(progress::Progress::start);
    match command {
        Command::Sql(flags) => sql::run(&runtime()?, flags),
        Command::Import(flags) => import::run(&runtime()?, flags),
        Command::Completions { shell } => manual::completions(Cli::command(), shell),
        Command::Man { folder } => manual::man(Cli::command(), &folder),
        Command::Serve(flags) => serve::run(&flags),
        Command::Config(flags) => settings::print(&flags),
        Command::Backup(flags) => block_on(commands::backup::backup(flags)),
        Command::Restore(flags) => block_on(commands::backup::restore(flags)),
        Command::Doctor(flags) => block_on(doctor::run(&flags)),
        Command::Demo(flags) => block_on(demo::run(flags)),
        Command::Sources(flags) => sources::run(&flags),
        Command::Query(flags) => block_on(query::run(flags)),
        Command::Promql(flags) => block_on(promql::run(flags)),
        Command::Dashboards(flags) => block_on(dashboards::run(flags)),
        Command::Alerts(flags) => block_on(alerts::run(flags)),
        Command::Search(flags) => block_on(search::run(flags)),
        Command::Track(flags) => block_on(track::run(flags)),
        Command::Funnel(flags) => block_on(funnel::run(flags)),
        Command::Cohort(flags) => block_on(cohort::run(flags)),
        Command::Ratio(flags) => block_on(ratio::run(flags)),
        Command::Sessions(flags) => block_on(sessions::run(flags)),
        Command::Paths(flags) => block_on(paths::run(flags)),
        Command::Tail(flags) => block_on(tail::run(flags)),
        Command::Services(flags) => block_on(services::run(flags)),
        Command::Trace(flags) => block_on(trace::run(flags)),
        Command::Send(flags) => block_on(send::run(flags)),
        // It does one thing at a time, and waking other threads would cost much of its CPU time.
        Command::Cdc(flags) => tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?
            .block_on(Box::pin(cdc::run(flags))),
        Command::Usage(flags) => block_on(usage::run(flags)),
        Command::Policies(flags) => block_on(policies::run(flags)),
        Command::Sourcemaps(flags) => block_on(sourcemaps::run(flags)),
        Command::Keys(flags) => block_on(keys::run(flags)),
        Command::Status(flags) => block_on(status::run(flags)),
        Command::Cluster(flags) => block_on(cluster::run(flags)),
        Command::Lake(flags) => block_on(lake::run(flags)),
        Command::Bench(flags) => {
            block_on(async { Ok(out::data(&Box::pin(bench::run(flags)).await?)?) })
        }
    }
}

fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
}

/// SIGTERM ends the work by dropping it: a node that it started ends with it.
fn block_on(work: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    runtime()?.block_on(Box::pin(async {
        let mut terminate = signal(SignalKind::terminate())?;
        tokio::select! {
            done = work => done,
            _ = terminate.recv() => Err(Failure::refused("ended by SIGTERM")),
        }
    }))
}
