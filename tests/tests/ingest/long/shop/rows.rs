//! The shop's database changes: each has the trace of its statement, and through it the buyer and the visit.

use watershed_tests::postgres::Postgres;
use watershed_tests::pump::Pump;
use watershed_tests::server::Server;
use watershed_tests::{number, until};

const SLOT: &str = "shop";

/// A database that keeps its changes for [`changes_name_their_buyer`].
pub(super) fn database() -> Postgres {
    let database = Postgres::start(&[("wal_level", "logical")]);
    database.psql(&format!(
        "SELECT pg_create_logical_replication_slot('{SLOT}', 'wal2json')"
    ));
    database
}

pub(super) async fn changes_name_their_buyer(server: &Server, database: &Postgres) {
    let _pump = Pump::start(&database.url, SLOT, &server.http, &[]);
    let client = server.client().await;
    let count = async |rows: &str| number(&client, &format!("SELECT count(*) FROM {rows}")).await;
    let changes = "(SELECT * FROM events WHERE event_type = 'cdc' AND db_table = 'orders') AS c";
    let status = "json_get(c.db_after, 'status')";
    for (service, value, expected) in [
        ("orders", "'new'", 8),
        ("orders", "'paid'", 7),
        ("orders", "'failed'", 1),
        ("worker", "'shipped'", 7),
    ] {
        let below_statement = format!(
            "{changes} JOIN events s ON s.trace_id = c.trace_id AND s.span_id = c.parent_id
            WHERE {status} = {value} AND s.service_name = '{service}' AND s.db_statement LIKE '%orders%'"
        );
        until(&below_statement, async || {
            count(&below_statement).await == expected
        })
        .await;
    }
    let by_buyer = format!(
        "{changes} JOIN events s ON s.trace_id = c.trace_id
        WHERE s.event_name = 'POST /checkout' AND s.person_id = json_get(c.db_after, 'customer')
        AND s.session_id IN (SELECT session_id FROM events WHERE event_type = 'replay')"
    );
    assert_eq!(count(&by_buyer).await, 2 * 8);
}
