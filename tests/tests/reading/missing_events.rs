//! An analysis tells a count of zero from a name that no event of the tenant has.

use serde_json::{Value, json};
use watershed_tests::curl;
use watershed_tests::server::Server;

fn post(server: &Server, tenant: &str, path: &str, body: &Value) -> Value {
    let tenant = format!("X-Scope-OrgID: {tenant}");
    let headers = ["Content-Type: application/json", &tenant];
    let url = format!("{}/v1/{path}", server.http);
    let answer = curl::post(&url, &headers, body.to_string().as_bytes());
    assert_eq!(answer.status, 200, "{}", answer.body);
    serde_json::from_str(&answer.body).expect("JSON")
}

#[test]
fn every_analysis_names_its_missing_events_and_the_nearest() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &[]);
    let event = |name: &str, actor: &str| json!({ "event_type": "track", "event_name": name, "actor_id": actor });
    let own = json!([event("Signup", "ann"), event("Purchase", "bob")]);
    post(&server, "default", "native", &own);
    post(
        &server,
        "other",
        "native",
        &json!([event("Purchsae", "ann")]),
    );
    let check = |name: &str, expected: Value| {
        let (signup, step) = (json!({ "event": "Signup" }), json!({ "event": name }));
        let funnel = json!({ "steps": [signup, step], "within": "1h" });
        for (kind, body) in [
            ("track", step.clone()),
            ("dropoff", json!({ "funnel": funnel, "step": 2 })),
            ("funnel", funnel),
            (
                "cohort",
                json!({ "anchor": signup, "activity": step, "periods": 2 }),
            ),
            ("ratio", json!({ "a": signup, "b": step })),
            ("paths", json!({ "event": step })),
        ] {
            let answer = post(&server, "default", &format!("analytics/{kind}"), &body);
            assert_eq!(answer["coverage"]["missing_events"], expected, "{kind}");
        }
    };
    check("Purchase", json!([]));
    check("*", json!([]));
    check(
        "Purchsae",
        json!([{ "name": "Purchsae", "nearest": "Purchase" }]),
    );
    let (_, output) = server.cli(&["lake", "delete", "--tenant=default", "--actor=bob"]);
    assert!(output.status.success(), "{output:?}");
    check("Purchsae", json!([{ "name": "Purchsae", "nearest": null }]));
}
