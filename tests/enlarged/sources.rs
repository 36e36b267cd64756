//! Every source of the registry, with its examples.

use std::sync::LazyLock;

use serde_json::Value;
use watershed_sources::redact::{Redaction, Rules};
use watershed_sources::registry;
use watershed_work::interruptible;

use crate::allocator::measure;
use crate::examples::{Example, examples};
use crate::growth::faults;
use crate::parts::{Way, enlarged, parts};

/// The name of the native events of gRPC, which have no path.
const GRPC: &str = "gRPC";

impl Example {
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
