//! The reports of the shop's page: vitals by page, sessions with errors, and no secrets.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use watershed_client::Client;
use watershed_tests::server::Server;
use watershed_tests::{curl, number, texts};

/// The definition of `docs/reference/browser.md`.
const FINAL_VITALS: &str = "(SELECT *, row_number() OVER (
      PARTITION BY vital_name, coalesce(span_id, id) ORDER BY timestamp DESC, vital_value DESC) AS age
    FROM events WHERE event_type = 'vital') WHERE age = 1";

pub(super) async fn vitals_belong_to_their_pages(client: &Client) {
    let by_page = format!(
        "SELECT concat_ws(' ', vital_name, http_path, count(*)) FROM {FINAL_VITALS}
         AND vital_name IN ('FCP', 'LCP', 'TTFB') GROUP BY vital_name, http_path ORDER BY 1"
    );
    // All load the home page, and one a password link before it.
    let loads =
        ["FCP", "LCP", "TTFB"].map(|name| [format!("{name} / 12"), format!("{name} /reset 1")]);
    assert_eq!(texts(client, &by_page).await, loads.concat());
    // Pay blocks the page for 250 ms. On a busy machine, another interaction can be slower.
    let count = async |rows: &str| {
        number(
            client,
            &format!("SELECT count(*) FROM {FINAL_VITALS} AND {rows}"),
        )
        .await
    };
    assert!(count("vital_name = 'INP' AND vital_value >= 248").await >= 8);
    assert!(count("vital_name = 'INP' AND http_path = '/cart'").await > 0);
    assert_eq!(
        count("vital_name = 'INP' AND http_path = '/thanks'").await,
        0
    );
}

/// Four visitors click on the wish list, and one payment is refused. The console counts both as errors.
pub(super) async fn sessions_have_their_errors(client: &Client) {
    let failures = "SELECT concat_ws(' ', error_type, http_path, http_status, count(*), count(DISTINCT session_id))
        FROM events WHERE event_type = 'snippet' AND (outcome = 'error' OR http_status >= 400)
        GROUP BY error_type, http_path, http_status ORDER BY 1";
    assert_eq!(
        texts(client, failures).await,
        ["/api/checkout 402 1 1", "TypeError /product/2 4 4"]
    );
}

pub(super) async fn secrets_are_stored_nowhere(server: &Server, client: &Client) {
    let sql = "SELECT *, CAST(replay_data AS TEXT) AS recording FROM events";
    let request = json!({ "sql": sql, "format": "ndjson" }).to_string();
    let url = format!("{}/v1/sql", server.http);
    let all = curl::post(
        &url,
        &["Content-Type: application/json"],
        request.as_bytes(),
    )
    .body;
    let types_with = |text: &str| {
        let rows = all.lines().filter(|row| row.contains(text));
        let rows = rows.map(|row| serde_json::from_str::<Value>(row).expect("JSON"));
        let types = rows.map(|row| row["event_type"].as_str().expect("a type").to_owned());
        Vec::from_iter(types.collect::<BTreeSet<_>>()).join(" ")
    };
    // The rows that would hold them are there.
    assert_eq!(types_with("token="), "page replay snippet trace vital");
    assert_eq!(types_with("csrf"), "replay");
    for secret in ["reset-token-7731", "hidden-token-5150", "typed-secret"] {
        assert_eq!(types_with(secret), "", "{secret}");
    }
    let from_newsletter = "SELECT count(DISTINCT anonymous_id) FROM events
        WHERE event_type = 'page' AND campaign_name = 'winter' AND http_url LIKE '%utm_source=newsletter%'";
    assert_eq!(number(client, from_newsletter).await, 6);
}
