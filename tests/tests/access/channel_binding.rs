//! `channel_binding` of `cdc postgres`, against PostgreSQL with certificates from OpenSSL.

use std::process::Command;

use watershed_tests::postgres::Postgres;
use watershed_tests::pump::Pump;
use watershed_tests::{number, until};

use crate::access::common::{COUNT, Node};

const ROLES: &str = "CREATE ROLE scram LOGIN REPLICATION PASSWORD 'secret';
    CREATE ROLE plain LOGIN REPLICATION PASSWORD 'secret';
    CREATE TABLE orders (id serial PRIMARY KEY);
    SELECT pg_create_logical_replication_slot('shop', 'wal2json');";
const ACCESS: &str = "host all scram 127.0.0.1/32 scram-sha-256
host all plain 127.0.0.1/32 password
host all postgres 127.0.0.1/32 trust
";
/// The options of `openssl req` for each way in which a certificate names its hash function.
const SIGNATURES: [&str; 4] = [
    "-newkey rsa:2048 -sha256",
    "-newkey rsa:2048 -sha1",
    "-newkey rsa:2048 -sha512 -sigopt rsa_padding_mode:pss",
    "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -sha384",
];

async fn install_certificate(postgres: &Postgres, name: usize, options: &str) {
    let script = format!(
        "openssl req -x509 -nodes -subj /CN=db {options} -keyout {name}.pem -out {name}.crt
        cat {name}.crt >>{name}.pem; chown --reference=. {name}.pem; chmod 600 {name}.pem"
    );
    let output = Command::new("sh")
        .args(["-ec", &script])
        .current_dir(postgres.psql("SHOW data_directory"))
        .output()
        .expect("sh runs");
    assert!(output.status.success(), "{output:?}");
    postgres.psql(&format!(
        "ALTER SYSTEM SET ssl_cert_file = '{name}.pem'; ALTER SYSTEM SET ssl_key_file = '{name}.pem';
        ALTER SYSTEM SET ssl = on; SELECT pg_reload_conf();"
    ));
    until("the reload", async || {
        postgres.psql("SHOW ssl_key_file") == format!("{name}.pem")
    })
    .await;
}

#[tokio::test]
async fn pump_binds_scram_to_the_certificate() {
    let node = Node::start(&[]);
    let client = node.server.client().await;
    let postgres = Postgres::start(&[("wal_level", "logical")]);
    postgres.psql(ROLES);
    std::fs::write(postgres.psql("SHOW hba_file"), ACCESS).unwrap();
    let pump = |role: &str, parameters: &str| {
        let url = format!(
            "postgres://{role}@127.0.0.1:{}/postgres?{parameters}",
            postgres.port
        );
        Pump::start(&url, "shop", &node.server.http, &[])
    };
    let fails = |role, parameters, reason| {
        let (status, message) = pump(role, parameters).ended();
        assert!(!status.success() && message.contains(reason), "{message}");
    };
    let delivers = async |parameters: &str| {
        let (before, pump) = (
            number(&client, COUNT).await,
            pump("scram:secret", parameters),
        );
        postgres.psql("INSERT INTO orders DEFAULT VALUES");
        until(parameters, async || number(&client, COUNT).await > before).await;
        assert!(pump.terminate().0.success());
    };
    let required = "channel_binding=require";
    for (name, options) in SIGNATURES.into_iter().enumerate() {
        install_certificate(&postgres, name, options).await;
        delivers(required).await;
    }
    for parameters in ["", "channel_binding=disable", "sslmode=disable"] {
        delivers(parameters).await;
    }
    fails("scram:wrong", required, "password authentication failed");
    fails(
        "scram:secret",
        "channel_binding=require&sslmode=disable",
        "does not use TLS",
    );
    for role in ["plain:secret", "postgres"] {
        fails(role, required, "does not use SCRAM");
    }
    install_certificate(&postgres, SIGNATURES.len(), "-newkey ed25519").await;
    fails("scram:secret", required, "signature algorithm");
    delivers("channel_binding=prefer").await;
}
