//! Real nodes are killed, frozen, cut off and restarted, and nothing acknowledged is lost.

use std::path::Path;
use std::process::Command;

use watershed_test_support::{assert_contains, binary, needs, require_root, seed};

/// Its plan has each of the four kinds; see `a_plan_of_each_kind`.
const SEED: &str = "14";
/// Whichever node is the committer first, it dies between two tables; see `a_seed_that_parts_tables`.
const SEED_OF_OWN: &str = "790";
const FAULTS: &str = "kill,stop,partition,restart";
const DURATION: &str = "40s";

fn chaos(server: &Path, result: &Path) -> Command {
    let mut chaos = Command::new(env!("CARGO_BIN_EXE_watershed-chaos"));
    chaos.arg("--server").arg(server).arg("--json").arg(result);
    chaos
        .arg("--python")
        .arg(needs::foreign("python/bin/python"));
    needs::need("curl");
    chaos
}

#[test]
fn nothing_acknowledged_is_lost_whatever_happens_to_a_node() {
    run(&[
        "--seed",
        SEED,
        "--duration",
        DURATION,
        "--faults",
        FAULTS,
        "--nodes",
        "3",
    ]);
}

/// Returns the report of a run that must end with `code`.
fn report_of(server: &Path, flags: &[&str], code: i32) -> serde_json::Value {
    require_root();
    let dir = tempfile::tempdir().expect("a folder");
    let result = dir.path().join("result.json");
    let status = chaos(server, &result)
        .args(flags)
        .status()
        .expect("it runs");
    let report = std::fs::read_to_string(&result).unwrap_or_default();
    assert_eq!(status.code(), Some(code), "{status}: {report}");
    serde_json::from_str(&report).expect("JSON")
}

/// Returns the report of a run that must pass. It shares the machine with other tests.
fn run(flags: &[&str]) -> serde_json::Value {
    run_alone(&[&["--silence-slack", "4s"], flags].concat())
}

/// The same with the limits of silence that the documentation promises.
fn run_alone(flags: &[&str]) -> serde_json::Value {
    let report = report_of(&binary(), flags, 0);
    let count = |name: &str| report["counts"][name].as_u64().expect("a count");
    assert!(count("acknowledged") > 500, "there was a load: {report}");
    assert!(
        count("resumed") > 5,
        "subscriptions went from node to node: {report}"
    );
    assert_eq!(
        report["readers"]
            .as_array()
            .expect("readers")
            .iter()
            .filter(|reader| **reader == "subscription")
            .count(),
        1
    );
    report
}

mod long {
    use super::*;

    /// The committer's clock is 351 days ahead, and later 312 days behind.
    const CLOCKS: &str = "--seed 1984 --duration 30s --faults clock --rate 100";
    /// Twice, a bit flips in the middle of each shard's write-ahead log while another node lags.
    const FLIPS: &str =
        "--seed 53254 --duration 20s --faults damage --rate 100 --set flush_interval=30s";

    fn run_line(flags: &str) -> serde_json::Value {
        run(&Vec::from_iter(flags.split(' ')))
    }

    /// Returns the report of a run in which release 0.1.4 must lose events.
    fn lose_with_the_release(flags: &str) -> serde_json::Value {
        let dir = tempfile::tempdir().expect("a folder");
        let server = watershed_tests::released::binary("0866123", dir.path().join("released"));
        let report = report_of(&server, &Vec::from_iter(flags.split(' ')), 1);
        assert_contains(&report["troubles"].to_string(), "Lost (node");
        report
    }

    #[test]
    fn clock_that_is_a_year_wrong_loses_nothing() {
        run_line(CLOCKS);
    }

    #[test]
    fn release_without_checks_of_clocks_loses_events_and_stops_archiving() {
        // Its orphan removal would destroy the table, which hides both.
        let flags = format!("{CLOCKS} --set lake.orphan_interval=0s");
        let problems = lose_with_the_release(&flags)["problems"].to_string();
        assert_contains(&problems, "are hot at");
    }

    #[test]
    fn flipped_bit_beside_a_lagging_node_is_reported_and_loses_nothing() {
        let report = run_line(FLIPS);
        assert!(
            report["counts"]["damage_reports"].as_u64() > Some(0),
            "{report}"
        );
    }

    #[test]
    fn release_without_checks_of_write_ahead_logs_loses_events() {
        lose_with_the_release(FLIPS);
    }

    #[test]
    fn random_clocks_and_damage_lose_hide_and_repeat_nothing() {
        let seed = seed(14);
        run_line(&format!(
            "--seed {seed} --duration 90s --faults clock,damage,kill --rate 200"
        ));
    }

    #[test]
    fn crowd_of_subscribers_gets_each_event_once() {
        let seed = seed(14);
        let report = run_line(&format!(
            "--seed {seed} --duration 40s --rate 200 --crowd --deletions --absences"
        ));
        assert_contains(&report["readers"].to_string(), "\"crowd\"");
    }

    #[test]
    fn kills_and_power_cuts_raise_no_alarm_of_damage() {
        let seed = seed(14);
        run_line(&format!(
            "--seed {seed} --duration 60s --faults kill,power --rate 200"
        ));
    }

    /// Each node takes another tenant for one without a table of its own, and dies or hangs between two steps of archiving, those
    /// between the tables of a commit among them.
    #[test]
    fn nothing_is_lost_or_twice_while_nodes_have_different_lists_of_own_tables() {
        let report = run(&[
            "--seed",
            SEED_OF_OWN,
            "--duration",
            DURATION,
            "--faults",
            "committer,partition",
            "--own-tables",
            "acme,globex",
        ]);
        let is_between = |exit: &serde_json::Value| {
            exit["fail_points"]
                .as_str()
                .is_some_and(|point| point.contains("lake::between_tables"))
        };
        assert!(
            report["exits"]
                .as_array()
                .expect("a list")
                .iter()
                .any(is_between),
            "a node died between two tables: {report}"
        );
    }

    #[test]
    fn random_faults_silence_no_tenant_longer_than_documented() {
        let seed = seed(14).to_string();
        run_alone(&["--seed", &seed, "--duration", DURATION, "--faults", FAULTS]);
    }

    #[test]
    fn growth_from_4_to_16_shards_under_faults_loses_and_repeats_nothing() {
        let seed = seed(14).to_string();
        let faults = "kill,partition,committer";
        let report = run(&[
            "--seed",
            &seed,
            "--duration",
            "120s",
            "--faults",
            faults,
            "--rate",
            "200",
            "--reroute",
            "--deletions",
        ]);
        // The fifth puts a tenant on eight of 16 shards.
        assert!(
            report["counts"]["reroutings"].as_u64() >= Some(5),
            "{report}"
        );
    }

    #[test]
    fn absent_subscribers_and_a_live_query_miss_nothing_while_tenants_shrink() {
        let flags = format!(
            "--seed {} --duration 120s --faults kill,partition,stop --rate 200 --reroute --deletions --absences",
            seed(14)
        );
        let report = run(&Vec::from_iter(flags.split(' ')));
        assert!(
            report["counts"]["resumed_from_lake"].as_u64() > Some(0),
            "{report}"
        );
    }

    /// `wipe` comes only once, and the load is long: in this bucket a commit can take a minute, and
    /// a compaction needs two.
    #[test]
    fn slow_and_failing_bucket_loses_and_repeats_nothing() {
        let report = run_in_a_failing_bucket("wipe", "240s");
        for name in ["files by month", "metadata after replace"] {
            assert!(report["bucket"][name].is_u64(), "no {name}: {report}");
        }
    }

    #[test]
    fn repeated_kills_in_a_failing_bucket_lose_and_repeat_nothing() {
        run_in_a_failing_bucket("kill", "90s");
    }

    fn run_in_a_failing_bucket(faults: &str, duration: &str) -> serde_json::Value {
        let report = run(&[
            "--bucket",
            "--duration",
            duration,
            "--faults",
            faults,
            "--rate",
            "200",
        ]);
        for name in ["straggler", "500 before", "500 after", "cut", "outage"] {
            assert!(report["bucket"][name].is_u64(), "no {name}: {report}");
        }
        report
    }

    #[test]
    fn an_operators_day_loses_nothing_and_silences_no_tenant() {
        let report = run(&["--rate", "40", "day", "--short"]);
        assert_eq!(
            report["silences"].as_object().expect("a map").len(),
            8,
            "{report}"
        );
    }
}
