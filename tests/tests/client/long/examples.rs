//! The example service, built from the packaged crate by `cargo xtask package`.

use std::process::Command;

use watershed_tests::{target, texts};

use crate::client::node;

#[tokio::test]
async fn packaged_service_resumes_after_its_restart() {
    assert!(
        include_str!("../../../../crates/client/examples/service.rs")
            .lines()
            .count()
            <= 40
    );
    let (server, _data) = node(&[]);
    let dir = tempfile::tempdir().unwrap();
    let client = server.client().await.with_tenant("shop").unwrap();
    for run in 1..=2 {
        let mut service = Command::new(target().join("debug/packaged-service"));
        let output = service
            .arg(&server.grpc)
            .current_dir(&dir)
            .output()
            .expect("run `cargo xtask package`");
        assert!(output.status.success(), "{output:?}");
        let ids = texts(
            &client,
            "SELECT id FROM events WHERE event_name = 'OrderPlaced' ORDER BY _seq",
        )
        .await;
        let expected = format!("{run} orders, 1 buyers\nshipping {} for 42\n", ids[run - 1]);
        assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
    }
    let sql = "SELECT count(DISTINCT event_type) FROM events WHERE trace_id IS NOT NULL GROUP BY trace_id";
    assert_eq!(client.query_as::<u64>(sql, ()).await.unwrap(), [4, 4]);
}
