//! Google's protobuf library, and libraries in a browser.

use std::process::Command;

use base64::Engine as _;
use serde_json::Value;
use watershed_schema::TenantId;
use watershed_sources::{Context, Warning, registry};
use watershed_tests::server::Server;
use watershed_tests::{browser, needs, texts};

#[test]
fn json_of_googles_library_gives_the_rows_of_protobuf() {
    let output = Command::new(needs::foreign("python/bin/python"))
        .args([
            concat!(env!("CARGO_MANIFEST_DIR"), "/foreign/otlp_json_pairs.py"),
            "20",
            "80",
        ])
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let context = Context::new(TenantId::default(), 1_790_000_000_000_000, "b".into());
    let mut rows = 0;
    for pair in serde_json::from_slice::<Vec<Value>>(&output.stdout).unwrap() {
        let (_, endpoint) = registry::by_path(pair["path"].as_str().unwrap()).unwrap();
        let mut stored = |request: &[u8]| {
            let done = endpoint.transform(request, &context).unwrap();
            assert_eq!(done.rejects.summary(), "");
            assert_eq!(
                done.warnings.count(Warning::UnknownField),
                0,
                "{:?}",
                done.warnings
            );
            done.batch
                .inspect(|batch| rows += batch.len())
                .map(|batch| batch.body().clone())
        };
        let protobuf =
            base64::engine::general_purpose::STANDARD.decode(pair["protobuf"].as_str().unwrap());
        let expected = stored(&protobuf.unwrap());
        for json in pair["json"]
            .as_array()
            .unwrap()
            .iter()
            .filter_map(Value::as_str)
        {
            assert!(stored(json.as_bytes()) == expected, "{json}");
        }
    }
    assert!(rows > 1000, "{rows}");
}

#[tokio::test(flavor = "multi_thread")]
async fn web_sdk_packed_rrweb_and_analytics_js_send_from_another_origin() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(&dir.path().join("node"), &[]);
    let sent = browser::run("senders.mjs", &[&server.http]);
    let client = server.client().await;
    let others = "SELECT concat_ws(' ', event_name, http_path, outcome) FROM events WHERE event_type <> 'replay' ORDER BY 1";
    assert_eq!(
        texts(&client, others).await,
        ["Ordered /cart", "click /cart success"]
    );

    let replay = "SELECT arrow_cast(replay_data, 'Utf8') FROM events WHERE event_type = 'replay' ORDER BY replay_sequence";
    let events = texts(&client, replay).await;
    assert_eq!(sent["packed"], events.len());
    let file = dir.path().join("events.json");
    std::fs::write(&file, format!("[{}]", events.join(","))).unwrap();
    let played = browser::run("play.mjs", &[file.to_str().unwrap()]);
    assert!(
        played["text"].as_str().unwrap().contains("Grüße"),
        "{played}"
    );
}
