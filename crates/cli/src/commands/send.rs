//! `watershed send`: sample telemetry over OTLP/gRPC.

use std::time::Duration;

use clap::{Args, ValueEnum};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;

use crate::out::{self, Failure};
use crate::{Target, hint, progress};
use watershed_bench::otlp::{Method, Sender};
use watershed_sample::{self as sample, Random};

pub(crate) const EXAMPLES: &str = "Examples:
  watershed send
  watershed send --kind log --count 1000 --rate 100";

#[derive(Args)]
pub(crate) struct Flags {
    #[command(flatten)]
    target: Target,
    /// Kind of record.
    #[arg(long, value_enum, default_value_t = Kind::Trace)]
    kind: Kind,
    /// Number of records.
    #[arg(long, default_value_t = 12)]
    count: usize,
    /// Records per second; 0 is unlimited.
    #[arg(long, default_value_t = 0)]
    rate: usize,
}

#[derive(Clone, Copy, ValueEnum)]
enum Kind {
    Trace,
    Log,
    Metric,
}

const BATCH: usize = 100;

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    let sender = connect(&flags.target).await?;
    let mut random = Random::new(sample::now_ns());
    let (mut sent, mut trace) = (0, None);
    let batch = if flags.rate == 0 {
        BATCH
    } else {
        flags.rate.clamp(1, BATCH)
    };
    while sent < flags.count {
        let now = batch.min(flags.count - sent);
        let response = one(&sender, flags.kind, &mut random, now, &mut trace).await;
        let response = response.map_err(|status| {
            Failure::refused(&format!("{:?}: {}", status.code(), status.message()))
        })?;
        if let Some(count) = response.metadata().get("watershed-duplicates") {
            let count = count.to_str().unwrap_or_default();
            out::print_note(&format!("{count} duplicates were not stored again"));
        }
        if let Some(partial) = response.into_inner().partial_success {
            out::print_note(&format!(
                "{} refused: {}",
                partial.rejected_spans, partial.error_message
            ));
        }
        sent += now;
        progress::set(format!("{sent} of {} records", flags.count));
        if flags.rate > 0 && sent < flags.count {
            tokio::time::sleep(Duration::from_secs_f64(now as f64 / flags.rate as f64)).await;
        }
    }
    out::print_note(&format!("{sent} records are durable"));
    if let Some(trace) = trace {
        out::print_note(&format!(
            "look at one:  {}",
            hint::command(&["trace", &trace])
        ));
    }
    Ok(())
}

async fn one(
    sender: &Sender,
    kind: Kind,
    random: &mut Random,
    count: usize,
    trace: &mut Option<String>,
) -> Result<tonic::Response<ExportTraceServiceResponse>, tonic::Status> {
    match kind {
        Kind::Trace => {
            let request = sample::traces(random, count);
            let id = &request.resource_spans[0].scope_spans[0].spans[0].trace_id;
            *trace = Some(id.iter().map(|byte| format!("{byte:02x}")).collect());
            sender.call(Method::Traces, request).await
        }
        Kind::Log => sender.call(Method::Logs, sample::logs(random, count)).await,
        Kind::Metric => {
            sender
                .call(Method::Metrics, sample::metrics(random, count))
                .await
        }
    }
}

pub(crate) async fn connect(target: &Target) -> Result<Sender, Failure> {
    let channel = target.connect().await?.transport();
    Ok(Sender {
        channel,
        compression: None,
        tenant: target.tenant.clone(),
    })
}
