//! Mistakes get a short message with the next step.

use serde_json::json;

use crate::cli::shell::Shell;

#[test]
fn mistakes_get_a_suggestion() {
    let shell = Shell::new();
    assert!(
        shell
            .ok("watershed query 'SELECT id FROM events'")
            .stderr
            .contains("this tenant has no events")
    );
    shell.store(json!({ "event_type": "track", "event_name": "Signup", "actor_id": "a" }));
    let wrong_port = format!("query --endpoint {} 'SELECT 1'", shell.server.http);
    for (arguments, code, expected) in [
        ("config --set sharts=5", 2, "did you mean shards?"),
        (
            "config --set own_tables=a",
            2,
            "did you mean lake.own_tables?",
        ),
        (
            "config --set lake.s3.regoin=a",
            2,
            "did you mean lake.s3.region?",
        ),
        ("config --set lake.partition=weekly", 2, "lake.partition"),
        ("config --set query_memory=much", 2, "query_memory: `much`"),
        (
            "tail --from soon",
            2,
            "expected now, earliest, a resume token, a time",
        ),
        (
            "query --columns idd 'SELECT id FROM events'",
            2,
            "did you mean id?",
        ),
        ("query 'SELECT event_nam FROM events'", 1, "event_name"),
        ("query 'SELECT cuont(*) FROM events'", 1, "count"),
        (&wrong_port, 1, "gRPC"),
        (
            "query 'SELECT id FROM events WHERE false'",
            0,
            "no rows\nmost frequent event names: Signup (1)",
        ),
        (
            "track Sigup",
            0,
            "no event is named Sigup; did you mean Signup?",
        ),
        (
            "track Signup --where \"outcome = 'error'\"",
            0,
            "1 events named Signup exist",
        ),
        (
            "funnel Signup signup --within 1hour",
            0,
            "no event is named signup; did you mean Signup?",
        ),
        ("cohort Signup Login", 0, "no event is named Login"),
        ("ratio Signup Login", 0, "no event is named Login"),
        ("lake dead-letters list", 0, "no dead letters"),
    ] {
        let run = shell.run(&format!("watershed {arguments}"));
        assert!(
            run.code == Some(code) && run.stderr.contains(expected) && run.stderr.len() < 400,
            "{arguments}: {run:?}"
        );
    }
}

#[test]
fn settings_are_read_as_people_write_them() {
    let shell = Shell::new();
    let file = "\u{feff}query_memory = \"0.5 GiB\"\r\n[lake]\r\nmaintenance_deadline = \"7m\"\r\n";
    std::fs::write(shell.dir.path().join("w.toml"), file).unwrap();
    let settings = shell
        .ok("watershed config --config w.toml --set 'lake.own_tables=a, b' --set hot-retention=1h")
        .stdout;
    for line in [
        r#"query_memory = "512MiB""#,
        r#"_deadline = "7m""#,
        r#"own_tables = ["a", "b"]"#,
        r#"hot_retention = "1h""#,
    ] {
        assert!(settings.contains(line), "{line}: {settings}");
    }
}

#[test]
fn doctor_finds_what_serve_refuses() {
    let shell = Shell::new();
    shell.ok("printf short > short; printf 'a secret of at least 16 bytes' > secret");
    let address = format!("127.0.0.1:{}", watershed_tests::ports::free_port());
    let cluster =
        format!("--set join={address} --set advertise_addr={address} --set lake.catalog=none");
    let taken = shell.server.grpc.trim_start_matches("http://");
    let tls = "--set cluster_tls_cert_file=short --set cluster_tls_key_file=short --set cluster_tls_ca_file=short";
    let mut missed = Vec::new();
    for flags in [
        "--data-dir short".to_owned(),
        "--set log=a=b=c".to_owned(),
        "--set umask=9".to_owned(),
        "--set admin_key_file=short".to_owned(),
        "--set tls_cert_file=short --set tls_key_file=short".to_owned(),
        format!("{cluster} --set cluster_addr={address} --set cluster_secret_file=short"),
        format!("{cluster} --set cluster_addr={address} {tls}"),
        format!("{cluster} --set cluster_addr={taken} --set cluster_secret_file=secret"),
    ] {
        for command in ["doctor", "serve"] {
            let ports = "--grpc-addr 127.0.0.1:0 --http-addr 127.0.0.1:0";
            let run = shell.run(&format!(
                "rm -rf watershed-data; timeout 20 watershed {command} {ports} {flags}"
            ));
            if !matches!(run.code, Some(1 | 2)) && !run.stdout.contains("is in use") {
                missed.push(format!("{command} {flags}"));
            }
        }
    }
    assert!(missed.is_empty(), "{missed:#?}");
}
