//! Damages the files of the hot tier, and sends events that make a node read them.

use std::fs::{self, File};
use std::io::Read as _;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use watershed_client::Client;

use crate::{answered, number, texts, until};

/// The events of one request, and so of one entry of a log.
pub const REQUEST: u64 = 20;
/// Requests of [`send_large`] that push all earlier ones out of a replica's memory.
pub const BEYOND_MEMORY: u64 = 14;

/// A text that occurs only in request `number`, and that compression leaves as it is.
#[must_use]
pub fn marker(number: u64) -> String {
    noise(number, 48)
}

fn noise(seed: u64, chars: usize) -> String {
    let mut random = fastrand::Rng::with_seed(seed);
    (0..chars).map(|_| random.alphanumeric()).collect()
}

/// Sends requests one after the other. The ids of the events are their numbers.
pub async fn send(client: &Client, requests: Range<u64>) {
    send_padded(client, requests, 150).await;
}

/// The same with 400 kB in each request.
pub async fn send_large(client: &Client, requests: Range<u64>) {
    send_padded(client, requests, 20_000).await;
}

async fn send_padded(client: &Client, requests: Range<u64>, padding: usize) {
    for request in requests {
        let event = |id: u64| {
            let padding = noise(u64::MAX - id, padding);
            json!({
                "id": id.to_string(), "event_type": "track", "event_name": "Click", "actor_id": format!("actor-{request}"),
                "properties": { "marker": marker(request), "padding": padding },
            })
        };
        let body = Value::from_iter(ids(request..request + 1).map(event)).to_string();
        let send = async || {
            client
                .send_detailed("/v1/native", body.clone().into())
                .await
        };
        assert_eq!(answered(send).await.accepted, REQUEST);
    }
}

/// The ids of the events of these requests.
#[must_use]
pub fn ids(requests: Range<u64>) -> Range<u64> {
    requests.start * REQUEST..requests.end * REQUEST
}

/// The ids of all stored events, in order. Each must have the position that it got in a new shard.
///
/// # Panics
/// When one has another, or the query fails permanently.
pub async fn stored(client: &Client) -> Vec<u64> {
    const MOVED: &str = "SELECT count(*) FROM events WHERE CAST(id AS BIGINT) + 1 <> _seq";
    answered(async || client.query(MOVED).await).await;
    assert_eq!(
        number(client, MOVED).await,
        0,
        "events keep their positions"
    );
    stored_anywhere(client).await
}

/// The same for a shard in which audit events take positions too.
///
/// # Panics
/// When the query fails permanently.
pub async fn stored_anywhere(client: &Client) -> Vec<u64> {
    const ALL: &str = "SELECT id FROM events ORDER BY _seq";
    answered(async || client.query(ALL).await).await;
    let all = texts(client, ALL).await;
    all.iter().map(|id| id.parse().expect("a number")).collect()
}

/// The write-ahead log of a database.
#[must_use]
pub fn wal(database: &Path) -> PathBuf {
    format!("{}-wal", database.display()).into()
}

/// Flips one bit.
///
/// # Panics
/// When the file is shorter.
pub fn flip(file: &Path, at: usize) {
    let mut bytes = fs::read(file).expect("the file");
    bytes[at] ^= 1;
    fs::write(file, bytes).expect("written");
}

/// Flips a bit in every copy of a text in a database and its write-ahead log, also while a node has
/// them open. Returns whether there was one.
///
/// # Panics
/// When a file cannot be written.
#[must_use]
pub fn flip_text(database: &Path, text: &str) -> bool {
    // Both first: the node may replace them after the first bit. A checkpoint copies from the first to the second.
    let open = |path: PathBuf| File::options().read(true).write(true).open(path);
    let files = [wal(database), database.to_owned()].map(open);
    let mut is_found = false;
    for mut file in files.into_iter().flatten() {
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes).expect("readable");
        // The end of a page may divide it.
        for half in text.as_bytes().chunks_exact(text.len() / 2) {
            let places = (0..).zip(bytes.windows(half.len()));
            for (at, _) in places.filter(|(_, found)| found[0] == half[0] && *found == half) {
                file.write_all_at(&[half[0] ^ 1], at).expect("written");
                is_found = true;
            }
        }
    }
    is_found
}

/// Damages the snapshot in a running node's control log, and writes the object `large` until the node
/// has to read that snapshot for its next one.
pub async fn control_snapshot(client: &Client, file: &Path) {
    let has_flipped = async || flip_text(file, "this data folder needs Watershed");
    until("the control log has a snapshot", has_flipped).await;
    let objects = client.objects();
    for round in 0..36 {
        // After an unknown outcome, the version is another one.
        let put = async || {
            let version = objects.list("error_status").await?.pop();
            let version = version.map_or(0, |object| object.version);
            let value = vec![round; 256 << 10];
            match objects.put("error_status", "large", version, value).await {
                Err(error) if error.is_conflict() => Ok(0),
                put => put,
            }
        };
        answered(put).await;
    }
}
