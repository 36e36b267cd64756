//! TLS of the node, the Rust client, the command line and the PostgreSQL pump.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;

use tonic::Code;
use watershed_client::Client;
use watershed_tests::authority::Authority;
use watershed_tests::postgres::Postgres;
use watershed_tests::pump::Pump;
use watershed_tests::{number, until};

use crate::access::common::{
    ADMIN, COUNT, Node, Transport, WITH_ADMIN, http, response, rights, send,
};

#[tokio::test]
async fn https_never_reaches_a_plain_node() {
    let node = Node::start(&[]);
    let address = node.server.grpc.strip_prefix("http://").unwrap();
    assert_eq!(
        send(&Client::connect(address).await.unwrap()).await,
        Code::Ok
    );
    for scheme in ["https", "HTTPS", "grpcs"] {
        let endpoint = format!("{scheme}://{address}");
        assert!(Client::connect(&endpoint).await.is_err(), "{scheme}");
        let (_, output) = node.server.cli(&["send", "--endpoint", &endpoint]);
        assert!(!output.status.success(), "{scheme}");
    }
    assert!(
        Client::builder(address)
            .ca_file(node.file("ca.pem"))
            .connect_lazy()
            .is_err()
    );
}

#[tokio::test]
async fn replaced_files_apply_to_new_connections() {
    let node = Node::start_with(Transport::Tls, &[WITH_ADMIN]);
    let connected = node.client(ADMIN);
    assert_eq!(send(&connected).await, Code::Ok);
    assert!(
        Client::connect(&node.server.grpc).await.is_err(),
        "unknown authority"
    );
    let plain = response(http().get(node.url("/livez").replace("https", "http"))).await;
    assert!(plain.text().await.unwrap().contains("use https://"));

    Authority::default().sign("127.0.0.1", &node.dir.path().join("next"));
    let replace =
        |name| std::fs::copy(node.file(&format!("next/{name}")), node.file(name)).unwrap();
    replace("cert.pem");
    assert_eq!(send(&node.client(ADMIN)).await, Code::Ok, "half replaced");
    replace("key.pem");
    assert!(node.builder(ADMIN).connect().await.is_err());
    replace("ca.pem");
    assert_eq!(send(&node.client(ADMIN)).await, Code::Ok);
    assert_eq!(send(&connected).await, Code::Ok);
    Authority::default().sign("other.example", node.dir.path());
    assert!(node.builder(ADMIN).connect().await.is_err(), "wrong name");
}

#[tokio::test]
async fn client_certificate_must_come_from_the_authority() {
    let node = Node::start_with(Transport::MutualTls, &[]);
    assert!(node.client(ADMIN).status().await.is_err());
    Authority::default().sign("127.0.0.1", &node.dir.path().join("other"));
    for (folder, is_accepted) in [(".", true), ("other", false)] {
        let (_, output) = node.server.cli(&[
            "status",
            "--ca-file",
            &node.file("ca.pem"),
            "--client-cert-file",
            &node.file(&format!("{folder}/cert.pem")),
            "--client-key-file",
            &node.file(&format!("{folder}/key.pem")),
        ]);
        assert_eq!(output.status.success(), is_accepted, "{output:?}");
    }
}

#[tokio::test]
async fn pump_follows_sslmode_and_sends_with_key_over_tls() {
    let node = Node::start_with(Transport::Tls, &[WITH_ADMIN]);
    let (key_file, ca) = (node.file("pump.key"), node.file("ca.pem"));
    std::fs::write(&key_file, node.key(rights("ingest", "acme")).await).unwrap();
    let postgres = Postgres::start(&[("wal_level", "logical")]);
    postgres.psql("CREATE TABLE orders (id serial PRIMARY KEY)");
    postgres.psql("SELECT pg_create_logical_replication_slot('shop', 'wal2json')");
    let pump = |parameters: &str| {
        let flags = ["--key-file", &key_file, "--ca-file", &ca];
        Pump::start(
            &format!("{}?{parameters}", postgres.url),
            "shop",
            &node.server.http,
            &flags,
        )
    };
    let fails = |parameters: &str, reason| {
        let (status, message) = pump(parameters).ended();
        assert!(!status.success() && message.contains(reason), "{message}");
    };
    let delivers = async |parameters: &str, is_encrypted: bool| {
        let (before, pump) = (number(&node.admin("acme"), COUNT).await, pump(parameters));
        postgres.psql("INSERT INTO orders DEFAULT VALUES");
        until(parameters, async || {
            number(&node.admin("acme"), COUNT).await > before
        })
        .await;
        let ssl = postgres
            .psql("SELECT ssl FROM pg_stat_ssl JOIN pg_replication_slots ON pid = active_pid");
        assert_eq!(ssl == "t", is_encrypted, "{parameters}");
        assert!(pump.terminate().0.success());
    };
    fails("sslmode=require", "does not offer");
    delivers("sslmode=prefer", false).await;

    let (authority, data) = (Authority::default(), postgres.psql("SHOW data_directory"));
    let install = async |host: &str| {
        authority.sign(host, format!("{data}/{host}").as_ref());
        let key = format!("{data}/{host}/key.pem");
        let owner = std::os::unix::fs::MetadataExt::uid(&std::fs::metadata(&data).unwrap());
        std::os::unix::fs::chown(&key, Some(owner), None).unwrap();
        std::fs::set_permissions(&key, Permissions::from_mode(0o600)).unwrap();
        postgres.psql(&format!(
            "ALTER SYSTEM SET ssl_cert_file = '{host}/cert.pem'"
        ));
        postgres.psql(&format!("ALTER SYSTEM SET ssl_key_file = '{key}'"));
        postgres.psql("ALTER SYSTEM SET ssl = on");
        postgres.psql("SELECT pg_reload_conf()");
        until("the reload", async || {
            postgres.psql("SHOW ssl_key_file") == key
        })
        .await;
        format!("sslrootcert={data}/{host}/ca.pem")
    };
    let root = install("other.example").await;
    delivers("sslmode=disable", false).await;
    delivers("sslmode=prefer", true).await;
    delivers("sslmode=require", true).await;
    delivers(&format!("sslmode=verify-ca&{root}"), true).await;
    fails(&format!("sslmode=verify-full&{root}"), "not valid for name");
    fails(
        &format!("sslmode=require&sslrootcert={ca}"),
        "invalid peer certificate",
    );
    delivers(
        &format!("sslmode=verify-full&{}", install("127.0.0.1").await),
        true,
    )
    .await;
}
