//! The shop's request figures, against those computed from its server spans.

use serde_json::Value;
use watershed_tests::curl;
use watershed_tests::server::Server;

fn get(server: &Server, path: &str) -> Value {
    let response = curl::get(&format!("{}/v1/{path}", server.http));
    assert_eq!(response.status, 200, "{}", response.body);
    serde_json::from_str(&response.body).expect("JSON")
}

/// The durations of a service's requests, in ascending order.
async fn durations(server: &Server, service: &str) -> Vec<f64> {
    let sql = "SELECT duration_ms FROM events WHERE event_type = 'trace' AND service_name = $1
        AND (json_get(data, 'kind') = '2' OR is_root) ORDER BY 1";
    let rows = server.client().await.query_as(sql, (service,)).await;
    rows.expect("durations")
}

pub(super) async fn figures_are_those_of_the_requests(server: &Server) {
    for service in ["web", "orders", "payments"] {
        // Exporters may still be sending.
        let (report, all) = loop {
            let before = durations(server, service).await;
            let report = get(server, &format!("services?q=service_name:{service}"));
            if durations(server, service).await == before {
                break (report, before);
            }
        };
        let figures = &report["groups"][0];
        assert_eq!(figures["requests"], all.len() as f64, "{figures}");
        for percent in [50, 95, 99] {
            let exact = all[(all.len() * percent).div_ceil(100) - 1];
            let shown = figures[format!("p{percent}_ms")]
                .as_f64()
                .expect("a number");
            assert!(
                (shown / exact - 1.0).abs() <= 0.02,
                "p{percent} is {exact}: {figures}"
            );
        }
    }
    let payments = get(server, "services?service=payments");
    let mut operations = payments["groups"].as_array().expect("a list").iter();
    let charges = operations
        .find(|row| row["name"] == "POST /charge")
        .expect("charges");
    assert_eq!([&charges["requests"], &charges["error_rate"]], [8.0, 0.125]);
}
