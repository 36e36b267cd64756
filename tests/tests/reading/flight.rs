//! Arrow Flight SQL.

use std::ffi::OsStr;
use std::sync::Arc;

use arrow::array::{
    ArrayRef, AsArray as _, BooleanArray, Date32Array, Decimal128Array, Float64Array, Int64Array,
    RecordBatch, StringArray, StringViewArray,
};
use arrow_flight::sql::client::FlightSqlServiceClient;
use arrow_flight::sql::{
    CommandGetExportedKeys, CommandGetPrimaryKeys, CommandGetXdbcTypeInfo,
    CommandPreparedStatementQuery, ProstMessageExt as _,
};
use arrow_flight::utils::batches_to_flight_data;
use arrow_flight::{FlightDescriptor, Ticket};
use prost::Message as _;
use serde_json::json;
use tonic::Code;
use watershed_tests::flight::{Flight, batches};
use watershed_tests::{pyiceberg, until};

use crate::reading::keyed::{ADMIN, Node};

async fn read_with_adbc(mode: &str) -> serde_json::Value {
    let node = Node::start(&[("WATERSHED_QUERY_ROWS", "30000")]).await;
    let (grpc, http) = (&node.server.grpc, &node.server.http);
    let arguments = [grpc.as_str(), http, ADMIN, &node.key, mode];
    pyiceberg::run("read_flight.py", arguments.map(OsStr::new))
}

#[tokio::test]
async fn adbc_pandas_and_polars_log_in_bind_and_read() {
    assert_eq!(read_with_adbc("features").await, 5, "the checks that ran");
}

async fn texts(flight: &Flight, ticket: &Ticket) -> Vec<String> {
    let batches = batches(flight.get(ticket.clone()).await.expect("rows")).await;
    let values = batches
        .iter()
        .flat_map(|batch| batch.column(0).as_string::<i32>());
    values.flatten().map(str::to_owned).collect()
}

#[tokio::test]
async fn ticket_has_no_rights_and_keeps_no_erased_rows() {
    let node = Node::start(&[]).await;
    let event = |actor| json!({ "event_type": "track", "event_name": "a", "actor_id": actor });
    node.send("/v1/native", &json!([event("ann"), event("bob")]));
    let with_key = |key| Flight::new(&node.server.grpc, key);
    let acme = with_key(&node.key);
    let ticket = acme
        .ticket("SELECT actor_id FROM events ORDER BY 1")
        .await
        .unwrap();
    assert_eq!(texts(&acme, &ticket).await, ["ann", "bob"]);
    // Without the header, the admin reads the tenant `default`.
    assert!(texts(&with_key(ADMIN), &ticket).await.is_empty());
    let refused = with_key("wrong").get(ticket.clone()).await.unwrap_err();
    assert_eq!(refused.code(), Code::Unauthenticated);
    node.erase("bob").await;
    assert_eq!(texts(&acme, &ticket).await, ["ann"]);
}

#[tokio::test]
async fn closing_the_call_cancels_the_query() {
    // The deadline is longer than the test waits.
    let node = Node::start(&[("WATERSHED_QUERY_DEADLINE", "1h")]).await;
    let flight = Flight::new(&node.server.grpc, &node.key);
    let event = |n: u8| json!({ "event_type": "track", "event_name": "a", "bot_score": n });
    node.send("/v1/native", &(0..100).map(event).collect());
    let endless = "SELECT max(a.bot_score + b.bot_score + c.bot_score + d.bot_score + e.bot_score + f.bot_score) \
        FROM events a, events b, events c, events d, events e, events f";
    let ticket = flight.ticket(endless).await.unwrap();
    let memory = || {
        node.server
            .metric(r#"watershed_memory_used_bytes{purpose="queries"}"#)
    };
    tokio::select! {
        result = flight.get(ticket) => panic!("{result:?}"),
        () = until("the query runs", async || memory() >= 1_048_576.0) => {}
    }
    until("the query has ended", async || memory() == 0.0).await;
}

#[tokio::test]
async fn keys_and_types_are_listed() {
    let node = Node::start(&[]).await;
    let flight = Flight::new(&node.server.grpc, &node.key);
    let mut client = FlightSqlServiceClient::new_from_inner(flight.client.clone());
    client.set_token(node.key.clone());
    let primary = client
        .get_primary_keys(CommandGetPrimaryKeys::default())
        .await;
    let exported = client
        .get_exported_keys(CommandGetExportedKeys::default())
        .await;
    let types = client
        .get_xdbc_type_info(CommandGetXdbcTypeInfo::default())
        .await;
    for (info, columns, rows) in [(primary, 6, 0), (exported, 13, 0), (types, 19, 7)] {
        let ticket = info.unwrap().endpoint.remove(0).ticket.unwrap();
        let batch = batches(flight.get(ticket).await.unwrap()).await.remove(0);
        assert_eq!((batch.num_columns(), batch.num_rows()), (columns, rows));
    }
}

/// A panic would end the node, which is built with fail points.
#[tokio::test]
async fn damaged_parameters_are_refused() {
    let node = Node::start(&[]).await;
    let flight = Flight::new(&node.server.grpc, &node.key);
    let columns: [ArrayRef; 7] = [
        Arc::new(Int64Array::from(vec![1])),
        Arc::new(StringArray::from(vec!["text"])),
        Arc::new(StringViewArray::from(vec!["longer than twelve bytes"])),
        Arc::new(BooleanArray::from(vec![None])),
        Arc::new(Float64Array::from(vec![0.5])),
        Arc::new(Date32Array::from(vec![1])),
        Arc::new(Decimal128Array::from(vec![1])),
    ];
    let row = RecordBatch::try_from_iter(columns.map(|column| ("p", column))).unwrap();
    let mut whole = batches_to_flight_data(&row.schema(), vec![row]).unwrap();
    let command = CommandPreparedStatementQuery::default().as_any();
    whole[0].flight_descriptor = Some(FlightDescriptor::new_cmd(command.encode_to_vec()));
    let (mut random, mut refused) = (fastrand::Rng::with_seed(1), 0);
    for round in 0..200 {
        let mut messages = whole.clone();
        for _ in 0..round.min(3) {
            let part = match random.u8(..3) {
                0 => &mut messages[0].data_header,
                1 => &mut messages[1].data_header,
                _ => &mut messages[1].data_body,
            };
            let (mut bytes, any) = (part.to_vec(), random.u8(..));
            bytes[random.usize(..part.len())] = random.choice([0, 0x7f, 0xff, any]).unwrap();
            *part = bytes.into();
        }
        let request = flight.request(futures::stream::iter(messages));
        if let Err(status) = flight.client.clone().do_put(request).await {
            assert!(
                round > 0 && status.code() == Code::InvalidArgument,
                "{round}: {status}"
            );
            refused += 1;
        }
    }
    assert!((20..190).contains(&refused), "{refused}");
}

mod long {
    use super::*;

    #[tokio::test]
    async fn random_statements_have_the_results_of_http() {
        let with_rows = read_with_adbc("60").await;
        assert!(with_rows.as_u64().unwrap() >= 30, "{with_rows}");
    }
}
