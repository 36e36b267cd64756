//! The tracing layer and the metrics recorder.

use watershed_client::tracing_subscriber::layer::SubscriberExt as _;
use watershed_client::{metrics, traceparent, tracing, tracing_subscriber};

use crate::client::node;

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";

#[tokio::test]
async fn logs_spans_metrics_and_events_share_a_trace() {
    let (server, _dir) = node(&[]);
    let client = server.client().await;
    let recorder = client.metrics_recorder("shop");
    let subscriber = tracing_subscriber::registry().with(client.tracing_layer("shop"));
    tracing::subscriber::with_default(subscriber, || {
        let _recorder = metrics::set_default_local_recorder(&recorder);
        let remote = format!("00-{TRACE}-00f067aa0ba902b7-01");
        let _request = tracing::info_span!("request", traceparent = remote).entered();
        let _charge = tracing::info_span!("charge").entered();
        assert!(traceparent().unwrap().contains(TRACE));
        tracing::error!(attempt = 2, "card declined");
        for value in [3, 4, 100] {
            metrics::counter!("orders", "plan" => "pro").increment(2);
            metrics::histogram!("latency").record(value);
        }
        client.event("Declined").try_enqueue().unwrap();
    });
    // The second flush must not repeat the deltas.
    for _ in 0..2 {
        client.flush().await.unwrap();
    }
    let events = client.get_trace(TRACE).await.unwrap();
    assert_eq!(events.len(), 6);
    let named = |name| {
        events
            .iter()
            .find(|event| event.event_name() == name)
            .unwrap()
    };
    let (request, charge, log) = (named("request"), named("charge"), named("log"));
    assert_eq!(
        (request.parent_id(), request.outcome()),
        ("00f067aa0ba902b7", "success")
    );
    assert_eq!(
        (charge.parent_id(), charge.outcome()),
        (request.span_id(), "error")
    );
    assert_eq!(
        (log.log_level(), log.log_message(), log.span_id()),
        ("error", "card declined", charge.span_id())
    );
    assert_eq!(named("Declined").span_id(), charge.span_id());
    assert_eq!(named("orders").metric_value, Some(6.0));
    assert_eq!(
        named("latency").metric_buckets(),
        r#"{"bounds":[2.0,4.0,64.0,128.0],"counts":[0,2,0,1,0]}"#
    );
}
