//! The cost of API keys and of TLS, as ratios of server CPU time per span.
//!
//! Four nodes run side by side and get the same requests in turns, so changes in the machine's
//! speed affect all of them alike. The second open node shows the noise of the measurement.

use anyhow::Context as _;
use clap::Args;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use serde_json::{Value, json};
use watershed_client::{Client, CreateKeyRequest};
use watershed_sample::{self as sample, Random};

use crate::otlp::{Method, Sender};
use crate::procfs;
use crate::spawned::{self, Spawned};

#[derive(Args)]
pub(super) struct Flags {
    /// Requests to each node.
    #[arg(long, default_value_t = 4_000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    requests: u32,
    /// Spans in a request.
    #[arg(long, default_value_t = 512)]
    batch: usize,
}

#[derive(Clone, Copy, PartialEq)]
enum Mode {
    Open,
    Key,
    KeyAndTls,
}

struct Variant {
    node: Spawned,
    sender: Sender,
    cpu_before_us: u64,
    _certificates: tempfile::TempDir,
}

impl Variant {
    async fn start(mode: Mode, set: &[String]) -> anyhow::Result<Self> {
        // Archiving would hide the cost of the request path.
        let mut settings = vec!["lake_catalog=none".to_owned()];
        let folder = tempfile::tempdir()?;
        let [cert, key] = ["cert.pem", "key.pem"].map(|name| folder.path().join(name));
        if mode == Mode::KeyAndTls {
            let pair = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
            std::fs::write(&cert, pair.cert.pem())?;
            std::fs::write(&key, pair.signing_key.serialize_pem())?;
            settings.push(format!("tls_cert_file={}", cert.display()));
            settings.push(format!("tls_key_file={}", key.display()));
        }
        settings.extend_from_slice(set);
        let node = spawned::start(&settings)?;
        let mut builder = Client::builder(node.endpoint());
        if mode == Mode::KeyAndTls {
            builder = builder.ca_file(cert);
        }
        if mode != Mode::Open {
            let request = CreateKeyRequest {
                scopes: vec!["ingest".to_owned()],
                tenants: vec!["default".to_owned()],
                ..CreateKeyRequest::default()
            };
            let keys = builder.clone().connect().await?.keys();
            builder = builder.key(keys.create(request).await?.secret);
        }
        Ok(Self {
            sender: Sender {
                channel: builder.connect().await?.transport(),
                compression: None,
                tenant: None,
            },
            cpu_before_us: cpu_us(&node)?,
            node,
            _certificates: folder,
        })
    }
}

fn cpu_us(node: &Spawned) -> anyhow::Result<u64> {
    procfs::cpu_us(node.pid()).context("cannot read the CPU time of the node")
}

pub(super) async fn run(flags: &Flags, set: &[String]) -> anyhow::Result<Value> {
    let mut variants = Vec::new();
    for mode in [Mode::Open, Mode::Key, Mode::KeyAndTls, Mode::Open] {
        variants.push(Variant::start(mode, set).await?);
    }
    let mut random = Random::new(sample::now_ns());
    for number in 0..flags.requests as usize {
        let request = sample::traces(&mut random, flags.batch);
        for turn in 0..variants.len() {
            let sender = &variants[(number + turn) % variants.len()].sender;
            let _: ExportTraceServiceResponse =
                sender.send(Method::Traces, request.clone()).await?;
        }
    }
    let spans = flags.requests as usize * flags.batch;
    let cost = |at: usize| {
        let used_us = cpu_us(&variants[at].node)? - variants[at].cpu_before_us;
        anyhow::Ok(used_us as f64 / spans as f64)
    };
    let (first, key, tls, second) = (cost(0)?, cost(1)?, cost(2)?, cost(3)?);
    let open = first.midpoint(second);
    Ok(json!({
        "bench": "access",
        "spans": spans,
        "batch": flags.batch,
        "server_cpu_us_per_span": { "open": open, "key": key, "key_and_tls": tls },
        "ratio": { "key": key / open, "key_and_tls": tls / open, "noise": second / first },
    }))
}
