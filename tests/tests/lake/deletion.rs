//! A deletion takes exactly what was meant, shows that first, and is a job with an id.

mod job;
mod oracle;
mod persons;
mod preview;
mod random;
mod secrets;

use serde_json::{Value, json};
use watershed_client::{Client, UpkeepStep};
use watershed_tests::server::Server;
use watershed_tests::{answered, texts};

/// Sends native events, and returns how many were new.
async fn send(client: &Client, events: impl IntoIterator<Item = Value>) -> u64 {
    let body = Value::from_iter(events).to_string().into_bytes();
    let sent = answered(async || client.send_detailed("/v1/native", body.clone()).await).await;
    assert_eq!(sent.rejected, 0, "{sent:?}");
    sent.accepted - sent.duplicates
}

/// A log line with these further columns.
fn line(id: &str, more: &Value) -> Value {
    let mut event = json!({ "id": id, "event_type": "log", "event_name": "line" });
    (event.as_object_mut().expect("an object"))
        .extend(more.as_object().expect("an object").clone());
    event
}

async fn ids(client: &Client) -> Vec<String> {
    texts(client, "SELECT id FROM events ORDER BY id").await
}

fn removed(steps: &[UpkeepStep]) -> u64 {
    assert!(steps.iter().all(|step| step.failed.is_empty()), "{steps:?}");
    steps.iter().map(|step| step.rows_removed).sum()
}

/// The exit code of `lake delete` for the tenant `default`, and all that it prints.
fn delete(server: &Server, flags: &[&str]) -> (i32, String) {
    let (out, output) = server.cli(&[&["lake", "delete", "--tenant=default"], flags].concat());
    let notes = String::from_utf8_lossy(&output.stderr);
    (
        output.status.code().expect("an exit code"),
        format!("{notes}{out}"),
    )
}
