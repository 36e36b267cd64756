//! What the shop's page reports: vitals by page, sessions with errors, and no secrets.

use watershed_client::Client;
use watershed_tests::{number, texts};

/// The definition of `docs/browser.md`.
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

/// Four visitors click on the wish list, and one payment fails.
pub(super) async fn sessions_have_their_errors(client: &Client) {
    let failures = "SELECT concat_ws(' ', error_type, http_method, http_path, http_status, count(*), count(DISTINCT session_id))
        FROM events WHERE event_type = 'snippet' AND outcome = 'error'
        GROUP BY error_type, http_method, http_path, http_status ORDER BY 1";
    assert_eq!(
        texts(client, failures).await,
        ["POST /api/checkout 500 1 1", "TypeError /product/2 4 4"]
    );
}

pub(super) async fn secrets_are_stored_nowhere(client: &Client) {
    let columns = texts(
        client,
        "SELECT column_name FROM information_schema.columns
         WHERE table_name = 'events' AND data_type LIKE 'Utf8%'",
    )
    .await;
    let all = format!(
        "concat(TRY_CAST(replay_data AS TEXT), \"{}\")",
        columns.join("\", \"")
    );
    let types_with = async |text: &str| {
        let sql = format!(
            "SELECT DISTINCT event_type FROM events WHERE strpos({all}, '{text}') > 0 ORDER BY 1"
        );
        texts(client, &sql).await
    };
    // The rows that would hold them are there.
    assert_eq!(
        types_with("/reset?token=").await,
        ["page", "replay", "snippet", "trace", "vital"]
    );
    assert_eq!(types_with("\"csrf\"").await, ["replay"]);
    for secret in ["reset-token-7731", "hidden-token-5150", "typed-secret"] {
        assert_eq!(types_with(secret).await, [""; 0], "{secret}");
    }
    let from_newsletter = "SELECT count(DISTINCT anonymous_id) FROM events
        WHERE event_type = 'page' AND campaign_name = 'winter' AND http_url LIKE '%utm_source=newsletter%'";
    assert_eq!(number(client, from_newsletter).await, 6);
}
