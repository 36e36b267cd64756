//! Every source of the registry, with its example and those of `examples.json`.
//!
//! A document is a list of lines. One in protobuf has the numbers of its fields as keys.

use std::sync::LazyLock;

use serde_json::{Value, json};
use watershed_schema::TenantId;
use watershed_schema::wire::{Raw, put_raw};
use watershed_sources::redact::{Redaction, Rules};
use watershed_sources::registry::{self, Protocol, Source};
use watershed_sources::{Context, InvalidRequest, Transformed, native};
use watershed_work::interruptible;

use crate::allocator::measure;
use crate::growth::faults;
use crate::parts::{Way, enlarged, parts};

/// The name of the native events of gRPC, which have no path.
const GRPC: &str = "gRPC";

struct Example {
    path: &'static str,
    is_protobuf: bool,
    document: Value,
}

impl Example {
    fn body(&self, document: &Value) -> Vec<u8> {
        let lines = document.as_array().unwrap().iter();
        // A list of lines is repeated as a whole.
        let lines = lines.flat_map(|one| {
            one.as_array()
                .map_or(std::slice::from_ref(one), Vec::as_slice)
        });
        match self.is_protobuf {
            true => lines.flat_map(protobuf).collect(),
            false => lines
                .flat_map(|line| format!("{line}\n").into_bytes())
                .collect(),
        }
    }

    fn transform(&self, body: &[u8]) -> Result<Transformed, InvalidRequest> {
        let context = Context {
            // Without it, some requests are read twice.
            idempotency_key: Some(b"key".to_vec()),
            keeps_variables: true,
            ..Context::new(
                TenantId::default(),
                1_790_000_002_000_000,
                "batch".to_owned(),
            )
        };
        match registry::by_path(self.path) {
            Some((_, endpoint)) => endpoint.transform(body, &context),
            None => native::transform(body, &context),
        }
    }

    fn faults(&self) -> Vec<String> {
        static REDACTION: LazyLock<Redaction> =
            LazyLock::new(|| Redaction::strict(&Rules::default()).unwrap());
        let cost = |document: &Value| {
            let body = self.body(document);
            measure(|| {
                let Ok(events) = self.transform(&body) else {
                    return body.len();
                };
                let batches = events.batch.iter().chain(&events.overflow);
                let bytes: usize = batches.map(|batch| batch.body().len()).sum();
                drop(REDACTION.apply(events));
                body.len() + bytes
            })
        };
        let faults = faults(&self.document, cost).into_iter();
        faults
            .map(|fault| format!("{}: {fault}", self.path))
            .collect()
    }
}

fn protobuf(message: &Value) -> Vec<u8> {
    let mut out = Vec::new();
    for (key, values) in message.as_object().into_iter().flatten() {
        let field = key.parse().unwrap_or(999);
        for value in values
            .as_array()
            .map_or(std::slice::from_ref(values), Vec::as_slice)
        {
            let inner = protobuf(value);
            let raw = match (value.as_str(), value.as_u64(), value.as_f64()) {
                (Some(text), ..) => Raw::Bytes(text.as_bytes()),
                (_, Some(whole), _) => Raw::Varint(whole),
                (.., Some(double)) => Raw::Fixed64(double.to_bits()),
                _ => Raw::Bytes(&inner),
            };
            put_raw(&mut out, field, raw);
        }
    }
    out
}

/// Each item of an envelope is an example of its own, because the items share only its header.
fn of_registry(source: &'static Source) -> Vec<Example> {
    let lines = serde_json::Deserializer::from_str(source.example).into_iter();
    let documents = match (source.protocol, lines.collect::<Result<Vec<Value>, _>>()) {
        (Protocol::Sentry, Ok(lines)) => {
            Vec::from_iter(lines[1..].chunks(2).map(|item| json!([lines[0], item])))
        }
        (_, lines) => Vec::from_iter(lines.map(Value::from)),
    };
    let example = |document| Example {
        path: source.endpoints[0].path,
        is_protobuf: false,
        document,
    };
    documents.into_iter().map(example).collect()
}

fn examples() -> Vec<Example> {
    static MORE: LazyLock<Vec<Value>> =
        LazyLock::new(|| serde_json::from_str(include_str!("examples.json")).unwrap());
    let more = MORE.iter().map(|one| Example {
        path: one["path"].as_str().unwrap(),
        is_protobuf: one["protobuf"].is_array(),
        document: one.get("protobuf").unwrap_or(&one["lines"]).clone(),
    });
    registry::ALL
        .iter()
        .flat_map(of_registry)
        .chain(more)
        .collect()
}

#[test]
fn every_source_has_valid_examples_and_can_be_interrupted() {
    let examples = examples();
    let name = |path| registry::by_path(path).map_or(path, |(source, _)| source.name);
    for source in registry::ALL.iter().map(|source| source.name).chain([GRPC]) {
        let has_example = examples.iter().any(|example| name(example.path) == source);
        assert!(has_example, "{source} needs an entry in examples.json");
    }
    for example in &examples {
        let (path, document) = (example.path, &example.document);
        let events = example.transform(&example.body(document)).unwrap();
        assert!(events.batch.is_some(), "{path}: {document}");
        assert_eq!(events.rejects.summary(), "", "{path}: {document}");
        let last = Way::Copies(document.as_array().unwrap().len() - 1);
        let lines = parts(document).into_iter().find(|part| part.way == last);
        let body = example.body(&enlarged(document, &[&lines.unwrap()], 16));
        let ended = interruptible(|| Err(()), || example.transform(&body));
        assert!(ended.is_err(), "{path} must call watershed_work::spend");
    }
}

#[test]
fn work_of_every_source_is_linear() {
    let faults = Vec::from_iter(examples().iter().flat_map(Example::faults));
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
