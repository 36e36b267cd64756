//! Sentry's bundles, and the source maps in them.

use std::io::{Cursor, Write as _};

use serde_json::{Value, json};
use watershed_sourcemaps::{Bundle, Map};
use zip::CompressionMethod;
use zip::write::{SimpleFileOptions, ZipWriter};

use crate::allocator::{measure, signed};
use crate::growth::faults;
use crate::parts::{enlarged, parts};

/// An archive in which each file of the manifest is `{}`.
fn archive(manifest: &Value) -> Vec<u8> {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    let options = SimpleFileOptions::default().compression_method(CompressionMethod::Stored);
    let names = manifest["files"].as_object().unwrap().keys();
    let files = names.map(|name| (name.as_str(), "{}".to_owned()));
    for (name, content) in files.chain([("manifest.json", manifest.to_string())]) {
        archive.start_file(name, options).unwrap();
        archive.write_all(content.as_bytes()).unwrap();
    }
    archive.finish().unwrap().into_inner()
}

#[test]
fn work_of_a_bundle_is_linear() {
    let manifest = json!({ "release": "1", "files": {
        "a": { "type": "source_map", "url": "~/js/app.js.map" },
        "b": { "type": "minified_source", "url": "~/js/app.js", "headers": { "Sourcemap": "app.js.map", "debug-id": "ab" } },
    } });
    assert_eq!(Bundle::open(archive(&manifest)).unwrap().maps.len(), 1);
    let faults = faults(&manifest, |manifest| {
        let bytes = archive(manifest);
        measure(|| {
            if let Ok(mut bundle) = Bundle::open(&bytes) {
                for (name, _) in std::mem::take(&mut bundle.maps) {
                    bundle.read(&name).unwrap();
                }
            }
            bytes.len()
        })
    });
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

/// A node reserves the estimate, or refuses the map, before it decodes anything.
#[test]
fn map_holds_no_more_than_its_estimate() {
    let map = json!({
        "version": 3, "sourceRoot": "r/", "sources": ["a"], "sourcesContent": ["f()\n"], "names": ["f"],
        "mappings": "AAAAA,CAAC;", "ignoreList": [0],
    });
    let sections = json!({ "sections": [
        { "offset": { "line": 0, "column": 0 }, "map": { "mappings": "" } },
        { "offset": { "line": 1, "column": 0 }, "map": map },
    ] });
    let hermes = json!({
        "sources": ["a"], "mappings": "AAAA,", "rangeMappings": "B;",
        "x_facebook_sources": [[{ "names": ["f"], "mappings": "AAA,CCA;" }]],
    });
    for document in [map, sections, hermes] {
        Map::decode(document.to_string().as_bytes()).unwrap();
        let parts = parts(&document);
        for (at, first) in parts.iter().enumerate() {
            for second in &parts[at..] {
                let file = enlarged(&document, &[first, second], 4).to_string();
                let file = file.as_bytes();
                let estimate = measure(|| Map::memory_bytes(file).unwrap_or(0));
                assert!(
                    estimate.peak_bytes < signed(file.len()) + (8 << 10),
                    "{first:?}, {second:?}: {estimate:?}"
                );
                if estimate.bytes > 0 {
                    let held = measure(|| Map::decode(file).map_or(0, |_| 0)).peak_bytes;
                    assert!(
                        held < estimate.bytes + (8 << 10),
                        "{first:?}, {second:?}: {held}, {estimate:?}"
                    );
                }
            }
        }
    }
}
