//! Nodes that can be observed before they are ready, with their logs in files.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

use tokio::sync::{Mutex, MutexGuard};
use watershed_client::{Client, ClientBuilder};
pub(crate) use watershed_test_support::assert_contains;
use watershed_test_support::process::{Port, Process};
pub(crate) use watershed_tests::binary;
use watershed_tests::{curl, needs, until};

/// The tests assert time limits, so they do not compete with each other for the CPU.
static ONE_AT_A_TIME: Mutex<()> = Mutex::const_new(());

/// A node, running or not. Its process is killed when it is dropped.
pub(crate) struct Node {
    pub(crate) binary: PathBuf,
    pub(crate) fail_points: String,
    settings: BTreeMap<&'static str, String>,
    /// The last one that was started.
    process: Option<Process>,
    _ports: [Port; 3],
}

impl Node {
    fn new(data_dir: &Path) -> Self {
        let mut settings = BTreeMap::from([
            ("data_dir", data_dir.display().to_string()),
            ("flush_interval", "2s".to_owned()),
        ]);
        let ports = ["grpc_addr", "http_addr", "cluster_addr"].map(|name| {
            let port = Port::reserve();
            settings.insert(name, port.address.to_string());
            port
        });
        Self {
            binary: binary(),
            fail_points: String::new(),
            settings,
            process: None,
            _ports: ports,
        }
    }

    pub(crate) fn setting(&self, name: &str) -> String {
        self.settings[name].clone()
    }

    pub(crate) fn set(&mut self, name: &'static str, value: &str) {
        self.settings.insert(name, value.to_owned());
    }

    pub(crate) fn unset(&mut self, name: &str) {
        self.settings.remove(name);
    }

    pub(crate) fn grpc(&self) -> String {
        format!("http://{}", self.setting("grpc_addr"))
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.setting("http_addr"))
    }

    pub(crate) fn get(&self, path: &str) -> curl::Answer {
        curl::get(&self.url(path))
    }

    /// The API key of this node's clients and commands: the setting `key`.
    pub(crate) fn key(&self) -> Option<&String> {
        self.settings.get("key")
    }

    pub(crate) async fn client(&self) -> Client {
        let builder = Client::builder(self.grpc());
        let builder = self.key().into_iter().fold(builder, ClientBuilder::key);
        builder.connect().await.expect("connects")
    }

    pub(crate) async fn number(&self) -> String {
        self.client()
            .await
            .status()
            .await
            .expect("a status")
            .node
            .to_string()
    }

    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new(&self.binary);
        for (name, value) in &self.settings {
            command.env(format!("WATERSHED_{}", name.to_uppercase()), value);
        }
        command
            .env("WATERSHED_ENDPOINT", self.grpc())
            .env("NO_COLOR", "1");
        command
    }

    /// Runs a command with this node's settings, checks its exit code, and returns all its output.
    #[track_caller]
    pub(crate) fn cli(&self, arguments: &[&str], code: i32) -> String {
        let output = self.command().args(arguments).output().expect("it runs");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(output.status.code(), Some(code), "{arguments:?}: {text}");
        text
    }

    pub(crate) fn start(&mut self) {
        let mut earlier = self.process.iter_mut();
        assert!(earlier.all(|one| one.status().is_some()), "it is running");
        let mut command = self.command();
        command.arg("serve").env("FAILPOINTS", &self.fail_points);
        self.process = Some(Process::spawn(&mut command, None).expect("it runs"));
    }

    /// The log since the last start.
    pub(crate) fn log(&self) -> String {
        self.process.as_ref().map(Process::log).unwrap_or_default()
    }

    pub(crate) async fn logged(&self, text: &str) {
        until(text, async || self.log().contains(text)).await;
    }

    /// Waits until this process reports that it serves on its ports.
    pub(crate) async fn ready(&self) {
        self.logged("watershed is ready").await;
    }

    /// Waits until `/readyz` answers 200.
    pub(crate) async fn probed(&self) {
        self.ready().await;
        until("/readyz", async || self.get("/readyz").status == 200).await;
    }

    /// Waits until all groups have a leader and three reachable voters, and nothing is to move.
    pub(crate) async fn settled(&self) {
        let cluster = self.client().await.cluster();
        until("a settled cluster", async || {
            let now = cluster.describe().await.expect("a description");
            let leaders = now
                .replicas
                .iter()
                .filter(|replica| replica.role == "leader" && replica.voters.len() == 3);
            now.next_step.is_empty() && now.warnings.is_empty() && leaders.count() == 5
        })
        .await;
    }

    /// The peak of the resident memory since the last start.
    pub(crate) fn peak_memory_mib(&self) -> u64 {
        let process = self.process.as_ref().expect("it was started");
        process.peak_memory_mib().expect("it is running")
    }

    /// The bytes that it has read from files since the last start.
    pub(crate) fn read_bytes(&self) -> u64 {
        let pid = self.process.as_ref().expect("it was started").pid();
        let counts = fs::read_to_string(needs::proc(&format!("{pid}/io"))).expect("it is running");
        let read = counts.split_whitespace().nth(1);
        read.and_then(|bytes| bytes.parse().ok()).expect("rchar")
    }

    pub(crate) fn signal(&self, name: &str) {
        let process = self.process.as_ref().expect("it was started");
        process.signal(name).expect("sent");
    }

    pub(crate) async fn exited(&mut self) -> ExitStatus {
        let process = self.process.as_mut().expect("it was started");
        until("the exit", async || process.status().is_some()).await;
        process.wait()
    }

    pub(crate) async fn stop(&mut self) {
        self.signal("TERM");
        assert!(self.exited().await.success());
    }

    pub(crate) fn kill(&mut self) {
        self.process.iter_mut().for_each(Process::kill);
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- {}\n{}", self.setting("data_dir"), self.log());
        }
    }
}

pub(crate) struct Fleet {
    pub(crate) nodes: Vec<Node>,
    dir: tempfile::TempDir,
    _turn: MutexGuard<'static, ()>,
}

impl Fleet {
    /// Nodes that are not started yet; a single one has no cluster settings.
    pub(crate) async fn new(count: usize) -> Self {
        let turn = ONE_AT_A_TIME.lock().await;
        let dir = tempfile::tempdir().expect("a folder");
        let nodes = (0..count)
            .map(|index| Node::new(&dir.path().join(format!("node-{index}"))))
            .collect();
        let mut fleet = Self {
            nodes,
            dir,
            _turn: turn,
        };
        if count > 1 {
            let join: Vec<_> = fleet
                .nodes
                .iter()
                .map(|node| node.setting("cluster_addr"))
                .collect();
            fs::write(fleet.path("secret"), "the first secret of a test").expect("written");
            fleet.set("join", &join.join(","));
            fleet.set("cluster_secret_file", &fleet.path("secret"));
            let warehouse = format!("file://{}", fleet.path("lake/warehouse"));
            fleet.set("lake_warehouse", &warehouse);
            fleet.set("high_volume_tenants", "default");
            for (node, address) in fleet.nodes.iter_mut().zip(join) {
                node.set("advertise_addr", &address);
            }
        }
        fleet
    }

    pub(crate) async fn running(count: usize) -> Self {
        let mut fleet = Self::new(count).await;
        fleet.start().await;
        fleet
    }

    /// Release 0.1.0 cannot be its own catalog.
    pub(crate) fn use_catalog_file(&mut self) {
        self.set("lake_dir", &self.path("lake"));
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }

    pub(crate) fn set(&mut self, name: &'static str, value: &str) {
        for node in &mut self.nodes {
            node.set(name, value);
        }
    }

    pub(crate) async fn start(&mut self) {
        self.nodes.iter_mut().for_each(Node::start);
        for node in &self.nodes {
            node.ready().await;
        }
        if self.nodes.len() > 1 {
            self.nodes[0].settled().await;
        }
    }
}
