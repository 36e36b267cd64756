//! A short run of the misuse scenario. The latency bound needs an optimised build and a quiet
//! machine, so only the command line enforces it.

use std::time::Duration;

use watershed_chaos::misuse::Misuse;

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn misbehaving_clients_do_not_stop_a_node() {
        let server = watershed_test_support::binary();
        let dir = tempfile::tempdir().unwrap();
        let scenario = Misuse {
            seed: watershed_test_support::seed(1),
            duration: Duration::from_secs(40),
            clients: 8,
            trace_spans: 20_000,
            memory_mib: 2048,
        };
        let report = scenario.run(server, dir.path()).await.unwrap();
        println!("{report:#?}");
        assert_eq!(report.actions.len(), 15, "every action took place");
        assert_eq!(report.disturbed.failed, 0);
    }
}
