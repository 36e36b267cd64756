//! `watershed tail` while its node has no leader.

use watershed_test_support::process::Process;
use watershed_tests::until;

use crate::operations::fleet::Fleet;
use crate::operations::load::send;

#[tokio::test(flavor = "multi_thread")]
async fn tail_outlasts_an_election() {
    let fleet = Fleet::running(3).await;
    let (node, others) = fleet.nodes.split_first().unwrap();
    let tail = |flags: &[&str]| {
        let mut command = node.command();
        Process::spawn(command.args(["tail", "--from=earliest"]).args(flags), None).unwrap()
    };
    let events = |tail: &Process| tail.log().matches("GET /item").count();
    send(node, 0).await;
    let running = tail(&["--count=128"]);
    until("the first events", async || events(&running) == 64).await;
    others.iter().for_each(|node| node.signal("STOP"));
    let is_waiting = |tail: &Process| tail.log().contains("interrupted, trying again");
    until("the interruption", async || is_waiting(&running)).await;
    let live = tail(&[
        "--count=1",
        "--lateness=1s",
        "--sql=SELECT count(*) FROM events",
    ]);
    let mut tails = [running, tail(&["--count=128"]), live];
    until("all wait", async || tails.iter().all(is_waiting)).await;
    others.iter().for_each(|node| node.signal("CONT"));
    send(node, 1).await;
    for (tail, expected) in tails.iter_mut().zip([128, 128, 0]) {
        until("its end", async || tail.status().is_some()).await;
        assert!(tail.wait().success(), "{}", tail.log());
        assert_eq!(events(tail), expected);
    }
}
