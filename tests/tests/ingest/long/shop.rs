//! `examples/shop` with Chromium and PostgreSQL: the figures that its visitors really produce.

mod agent;
mod browser;
mod errors;
mod metrics;
mod r2;
mod rows;
mod services;

use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};
use watershed_tests::postgres::Postgres;
use watershed_tests::server::Server;
use watershed_tests::{curl, number, target, until};

const STEPS: [&str; 5] = [
    "page_view",
    "Product Viewed",
    "Product Added",
    "Checkout Started",
    "Order Completed",
];

/// The shop's services, in a process group that ends when this is dropped.
struct Services(Child);

impl Drop for Services {
    fn drop(&mut self) {
        let group = -i64::from(self.0.id());
        drop(watershed_test_support::process::signal(group, "KILL"));
        drop(self.0.wait());
    }
}

fn run(command: &mut Command) {
    let status = command.status().expect("the program exists");
    assert!(status.success(), "{command:?}");
}

/// Follows the README in a copy of the example, with the packages that `cargo xtask prepare` installed.
/// Also returns the shop's URL.
fn open_and_visit(folder: &Path, telemetry_url: &str, database: &Postgres) -> (Services, String) {
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/shop");
    let files = "tar -C \"$0\" --exclude node_modules --exclude venv -c . | tar -x";
    run(Command::new("sh")
        .args(["-c", files])
        .arg(example)
        .current_dir(folder));
    let installed = target().join("foreign");
    let modules = installed.join("shop/node_modules");
    symlink(modules, folder.join("node_modules")).expect("a link");
    let path = format!(
        "{}:{}",
        installed.join("shop-python/bin").display(),
        std::env::var_os("PATH").expect("a search path").display()
    );
    let command = |program: &str| {
        let mut command = Command::new(program);
        command.current_dir(folder).env("PATH", &path);
        command.env("TELEMETRY_URL", telemetry_url);
        command.env("DATABASE_URL", &database.url);
        command
    };
    run(command("npm").args(["run", "build"]));
    database.psql(&std::fs::read_to_string(folder.join("schema.sql")).expect("the schema"));
    let mut start = command("bash");
    start.arg("run.sh").process_group(0).stdout(Stdio::piped());
    let mut services = Services(start.spawn().expect("bash runs"));
    let output = BufReader::new(services.0.stdout.take().expect("piped"));
    let mut lines = output.lines().map_while(Result::ok);
    let url = lines.find_map(|line| Some(line.strip_prefix("SHOP_URL=")?.to_owned()));
    let url = url.expect("the shop starts");
    std::thread::spawn(move || lines.count());
    run(command("node")
        .args(["drive.mjs", "visitors", "12"])
        .env("SHOP_URL", &url));
    (services, url)
}

fn analyse(server: &Server, kind: &str, request: &Value) -> Value {
    let url = format!("{}/v1/analytics/{kind}", server.http);
    let response = curl::post(
        &url,
        &["Content-Type: application/json"],
        request.to_string().as_bytes(),
    );
    assert_eq!(response.status, 200, "{}", response.body);
    serde_json::from_str(&response.body).expect("JSON")
}

#[tokio::test(flavor = "multi_thread")]
async fn funnel_crosses_the_sign_in_and_the_failed_payment_explains_the_loss() {
    let [data, folder] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
    let server = Server::start(data.path(), &["--set", "redaction.builtin=true"]);
    let database = rows::database();
    let (_services, shop_url) = open_and_visit(folder.path(), &server.http, &database);
    let client = server.client().await;
    let count = async |rows: &str| number(&client, &format!("SELECT count(*) FROM {rows}")).await;
    until("each service has exported the checkouts", async || {
        count("events WHERE event_name IN ('POST /api/checkout', 'POST /checkout', 'POST /charge')")
            .await
            == 3 * 8
    })
    .await;

    agent::documented_calls_find_the_slow_credit_check(&server);
    services::figures_are_those_of_the_requests(&server).await;

    let steps = STEPS.map(|event| json!({ "event": event }));
    let request = json!({ "steps": steps, "within": "1h" });
    let funnel = analyse(&server, "funnel", &request);
    let reached = [0, 1, 2, 3, 4].map(|step| funnel["groups"][0]["steps"][step]["actors"].clone());
    assert_eq!(reached, [12, 10, 8, 8, 7], "{funnel}");
    assert_eq!(count("persons").await, 12);
    assert_eq!(count("persons WHERE is_identified").await, 8);
    // Home, a password link, products, sign-in, cart, thanks.
    let views = 12 + 1 + 10 + 8 + 8 + 7;
    assert_eq!(count("events WHERE event_type = 'page'").await, views);
    let unplaced = "events WHERE event_type IN ('page', 'track', 'replay')
        AND (session_id IS NULL OR anonymous_id IS NULL)";
    assert_eq!(count(unplaced).await, 0);

    let reasons = analyse(&server, "dropoff", &json!({ "funnel": request, "step": 5 }));
    let first = &reasons["features"][0]["label"];
    assert!(first.to_string().contains("GatewayTimeout"), "{reasons}");

    rows::changes_name_their_buyer(&server, &database).await;
    browser::vitals_belong_to_their_pages(&client).await;
    browser::sessions_have_their_errors(&client).await;
    browser::secrets_are_stored_nowhere(&server, &client).await;
    metrics::service_graph_has_the_calls(&server).await;
    metrics::rates_are_those_of_the_requests(&server, &shop_url).await;
    errors::each_exception_counts_once(&server, &shop_url).await;
}
