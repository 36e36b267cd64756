//! `watershed serve`: a node until SIGTERM or Ctrl-C. SIGHUP reloads its settings.

use std::sync::atomic::Ordering;

use futures::StreamExt as _;
use watershed_node::Started;

use super::settings::Flags;
use crate::out::{self, Failure};
use crate::signals;

pub(crate) const EXAMPLES: &str = "Examples:
  watershed serve
  watershed serve --data-dir /var/lib/watershed --grpc-addr 0.0.0.0:4317
  watershed serve --set budget=128MiB --set high_volume_tenants=acme";

pub(crate) fn run(flags: &Flags) -> Result<(), Failure> {
    let is_json = flags.logs_json();
    out::REPORTS_JSON.store(is_json, Ordering::Relaxed);
    let config = flags.load()?;
    watershed_node::init_telemetry(&config).map_err(Failure::Usage)?;
    let _scenario = watershed_supervision::fail_points::from_environment();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()?;
    let hangups = signals::hangups(&runtime)?;
    let shutdown = signals::shutdown_signal_within(config.shutdown_limit())?;
    let ready = |started: &Started| {
        if is_json {
            started.log();
        } else {
            announce(started);
        }
    };
    let flags = flags.clone();
    let reloads = hangups.map(move |()| flags.reload());
    let served = runtime.block_on(watershed_node::serve(
        config,
        Box::pin(shutdown),
        Box::pin(reloads),
        &ready,
    ));
    // An abandoned archiving thread panics when it finds the timers gone; that is no failure.
    std::panic::set_hook(Box::new(|_| {}));
    // Dropping the runtime would wait indefinitely for a blocked thread.
    runtime.shutdown_timeout(std::time::Duration::from_millis(500));
    Ok(served?)
}

fn announce(started: &Started) {
    let Started {
        grpc_addr,
        http_addr,
        pg_addr,
        scheme,
        data_dir,
    } = started;
    out::print_note(&format!(
        "watershed is ready; data in {}",
        data_dir.display()
    ));
    out::print_note(&format!("  console     {scheme}://{http_addr}/console/"));
    if let Some(address) = pg_addr {
        out::print_note(&format!("  PostgreSQL  postgresql://{address}/default"));
    }
    out::print_note(&format!(
        "  OTLP/gRPC   OTEL_EXPORTER_OTLP_ENDPOINT={scheme}://{grpc_addr} OTEL_EXPORTER_OTLP_PROTOCOL=grpc"
    ));
    out::print_note(&format!(
        "  OTLP/HTTP   OTEL_EXPORTER_OTLP_ENDPOINT={scheme}://{http_addr} OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf"
    ));
    out::print_note(&format!(
        "  health      {scheme}://{http_addr}/readyz   metrics {scheme}://{http_addr}/metrics"
    ));
    if cfg!(debug_assertions) {
        out::print_note(
            "this development build is five to ten times slower than the program from `cargo install --locked --path crates/cli`",
        );
    }
}
