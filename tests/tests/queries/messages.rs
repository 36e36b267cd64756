//! Error responses, output formats and parameters.

use arrow::array::AsArray as _;
use arrow::ipc::reader::StreamReader;
use serde_json::json;
use watershed_client::services::query_service_client::QueryServiceClient;
use watershed_schema::proto::SqlRequest;

use crate::queries::node::Node;

#[tokio::test]
async fn mistakes_get_400_and_the_next_step() {
    let node = Node::hot(&[]);
    node.store_numbered(3).await;
    node.expect_errors(
        400,
        &[
            ("SELECT CAST(event_name AS INT) FROM events", "'a'"),
            ("SELECT event_nam FROM events", "did you mean event_name?"),
            ("SHOW TABLES", "DESCRIBE events"),
        ],
    );
    let response = node.post(
        "/v1/analytics/track",
        &json!({ "event": "a", "filters": ["plan = 'pro'"] }),
    );
    assert!(
        response
            .body
            .contains("no column plan; perhaps json_get(properties, 'plan')")
            && response.body.len() < 300,
        "{response:?}"
    );
    assert_eq!(
        node.server
            .metric("watershed_queries_failed_total{reason=\"invalid\"}"),
        4.0
    );
}

#[test]
fn only_spreadsheet_csv_neutralizes_formulas() {
    let node = Node::hot(&[]);
    let sql =
        "SELECT '=1+1' AS \"=a\", '+1' b, '-1+2'::TEXT c, '@SUM(A1)' d, '\t=1' e, -1 f, 'x=' g";
    assert_eq!(
        node.sql(sql).body,
        "=a,b,c,d,e,f,g\n=1+1,+1,-1+2,@SUM(A1),\t=1,-1,x=\n"
    );
    let safe = node.post(
        "/v1/sql",
        &json!({ "sql": sql, "format": "csv-spreadsheet" }),
    );
    assert_eq!(
        safe.body,
        "'=a,b,c,d,e,f,g\n'=1+1,'+1,'-1+2,'@SUM(A1),'\t=1,-1,x=\n"
    );
}

#[tokio::test]
async fn grpc_takes_parameters() {
    let node = Node::hot(&[]);
    node.store_numbered(3).await;
    let mut client = QueryServiceClient::new(node.server.client().await.transport());
    let request = |name: &str| SqlRequest {
        sql: "SELECT id FROM events WHERE duration_ms > $1 AND event_name = $2".to_owned(),
        params_json: vec!["1.5".to_owned(), name.to_owned()],
        ..SqlRequest::default()
    };
    let mut pieces = client
        .sql(request("\"a\""))
        .await
        .expect("runs")
        .into_inner();
    let mut bytes = Vec::new();
    while let Some(piece) = pieces.message().await.expect("a piece") {
        bytes.extend(piece.arrow_ipc);
    }
    let mut batches = StreamReader::try_new(&*bytes, None).expect("a schema");
    let batch = batches.next().expect("a batch").expect("valid");
    assert_eq!(batch.column(0).as_string::<i32>().value(0), "e2");
    let refused = client.sql(request("a")).await.expect_err("not JSON");
    assert!(refused.message().starts_with("params[1]"), "{refused}");
}
