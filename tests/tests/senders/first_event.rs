//! The first event in other languages: the documented variables and gRPC subscription.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};
use watershed_tests::server::Server;
use watershed_tests::{curl, needs, ports, texts};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// The first line of a page that contains a text.
fn documented(page: &str, text: &str) -> String {
    let page = std::fs::read_to_string(format!("{ROOT}/{page}")).expect("the page");
    page.lines()
        .find(|line| line.contains(text))
        .expect(text)
        .to_owned()
}

fn shell(script: &str) -> Command {
    let path = format!(
        "{}:{}",
        needs::foreign("python/bin").display(),
        std::env::var_os("PATH").expect("a path").display()
    );
    needs::need("curl");
    needs::need("node");
    let mut command = Command::new("sh");
    command.args(["-ec", script]).env_clear().env("PATH", path);
    command
}

#[tokio::test(flavor = "multi_thread")]
async fn documented_variables_work_with_stock_sdks() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &[]);
    let variables = documented("docs/send/opentelemetry.md", "export OTEL_")
        .replace("http://127.0.0.1:4318", &server.http);
    let python = r#"opentelemetry-instrument python -c 'from opentelemetry import trace; trace.get_tracer("t").start_span("python").end()'"#;
    let node = r#"OTEL_NODE_RESOURCE_DETECTORS=env node -e 'const sdk = new (require("@opentelemetry/sdk-node").NodeSDK)(); sdk.start();
        require("@opentelemetry/api").trace.getTracer("t").startSpan("node").end(); sdk.shutdown()'"#;
    let mut both = shell(&format!("{variables}\n{python}\n{node}"));
    let output = both.current_dir(needs::foreign("node")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let spans = "SELECT event_name || ' ' || service_name FROM events WHERE event_type = 'trace' ORDER BY 1";
    assert_eq!(
        texts(&server.client().await, spans).await,
        ["node shop", "python shop"]
    );
}

/// Activates an environment with only the packages that `pip install grpcio-tools` installs.
const EMPTY_ENVIRONMENT: &str = r#"
packages() { python -c 'import site; print(site.getsitepackages()[0])'; }
from=$(packages); python -m venv --without-pip empty; . empty/bin/activate; to=$(packages)
mkdir "$to/google"
for name in grpc grpc_tools google/protobuf google/_upb setuptools typing_extensions.py; do ln -s "$from/$name" "$to/$name"; done
if python -c 'import opentelemetry' 2>/dev/null; then exit 1; fi"#;

struct Ended(Child);

impl Drop for Ended {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

#[test]
fn generated_python_client_gets_whole_events_beyond_a_large_one_and_a_restart() {
    let (dir, work) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    for name in ["proto", "examples"] {
        std::os::unix::fs::symlink(format!("{ROOT}/{name}"), work.path().join(name)).unwrap();
    }
    let address = format!("127.0.0.1:{}", ports::free_port());
    let server = Server::start(dir.path(), &["--grpc-addr", &address]);
    let log = |server: &Server, text: &str| {
        let service =
            json!({"attributes": [{"key": "service.name", "value": {"stringValue": "shop"}}]});
        let logs = json!({"resourceLogs": [{"resource": service, "scopeLogs": [{"logRecords": [{"body": {"stringValue": text}}]}]}]});
        let sent = curl::post(
            &format!("{}/v1/logs", server.http),
            &["content-type: application/json"],
            logs.to_string().as_bytes(),
        );
        assert_eq!(sent.status, 200, "{}", sent.body);
    };
    let large = "x".repeat(5 << 20);
    log(&server, &large);
    log(&server, "after");

    let generate = documented("docs/reference/streams.md", "grpc_tools.protoc");
    let follow = documented("docs/reference/streams.md", "subscribe.py 127")
        .replace("127.0.0.1:4317", &address);
    let mut python = shell(&format!(
        "{EMPTY_ENVIRONMENT}\n{generate}\nexec env {follow}"
    ));
    let mut python = Ended(
        python
            .current_dir(&work)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap(),
    );
    let mut lines = BufReader::new(python.0.stdout.take().unwrap()).lines();
    let mut expect = |text: &str| {
        let event: Value = serde_json::from_str(&lines.next().unwrap().unwrap()).unwrap();
        assert_eq!(
            [&event["event_type"], &event["service_name"]],
            ["log", "shop"]
        );
        assert!(event["log_message"] == text, "{text:.20}");
    };
    expect(&large);
    expect("after");
    server.kill();
    let server = Server::start(dir.path(), &["--grpc-addr", &address]);
    log(&server, "restarted");
    expect("restarted");
}
