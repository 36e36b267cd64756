//! The shop sends to three nodes whose lake is behind the rules of R2.

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use watershed_test_support::r2::R2;
use watershed_tests::cluster::Cluster;
use watershed_tests::{number, texts, until};

/// Passes connections to the nodes in turn, until the test ends. Returns its URL.
async fn balance(cluster: &Cluster) -> String {
    let nodes = [0, 1, 2].map(|place| cluster.node(place).http.replace("http://", ""));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    tokio::spawn(async move {
        for node in nodes.into_iter().cycle() {
            let (mut client, _) = listener.accept().await.expect("a client");
            tokio::spawn(async move {
                copy_bidirectional(&mut client, &mut TcpStream::connect(node).await?).await
            });
        }
    });
    url
}

#[tokio::test(flavor = "multi_thread")]
async fn pyiceberg_reads_every_event_of_three_nodes_once() {
    let [data, folder] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
    let r2 = R2::start().await;
    let cluster = Cluster::start_with(data.path(), 3, &r2.profile());
    cluster.settled(0).await;
    let (database, url) = (super::rows::database(), balance(&cluster).await);
    let (services, _) = super::open_and_visit(folder.path(), &url, &database);
    let client = cluster.node(0).client().await;
    let count = async |rows: &str| {
        number(
            &client,
            &format!("SELECT count(*) FROM events WHERE {rows}"),
        )
        .await
    };
    let checkouts = "event_name IN ('POST /api/checkout', 'POST /checkout', 'POST /charge')";
    until("each service has exported the checkouts", async || {
        count(checkouts).await == 3 * 8
    })
    .await;
    drop(services);
    until("all events are archived", async || {
        count("_tier = 'hot'").await == 0
    })
    .await;
    assert_eq!(count(checkouts).await, 3 * 8);
    assert_eq!(count("event_type = 'page'").await, 46);

    let seen = r2.pyiceberg();
    let rows = seen["spans"]["events"].as_array().expect("rows").iter();
    let mut theirs = Vec::from_iter(rows.filter(|row| row[0] == "default").map(|row| {
        format!(
            "{} {} {}",
            row[2],
            row[3],
            row[1].as_str().unwrap_or_default()
        )
    }));
    let sql = "SELECT arrow_cast(concat(_shard, ' ', _seq, ' ', span_id), 'Utf8') FROM events";
    let mut ours = texts(&client, sql).await;
    theirs.sort();
    ours.sort();
    assert_eq!(theirs, ours);
    assert_eq!(seen["rows"], seen["places"]);
    // The tenant has one shard, whose positions have no gap.
    let positions = number(&client, "SELECT max(_seq) - min(_seq) + 1 FROM events").await;
    assert_eq!(usize::try_from(positions), Ok(ours.len()));
    r2.usage().assert_within_rules(3);
}
