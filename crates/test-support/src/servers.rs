//! Third-party servers, on free ports: an S3 server (moto), a REST catalog (rustberg), and PyIceberg.

pub mod azurite;
pub mod seaweed;

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use watershed_lake::storage::{Keys, S3};

pub const BUCKET: &str = "lake";
/// These are started on a machine that is busy with other tests.
const START_MAX: Duration = Duration::from_secs(120);

/// A program that `cargo xtask prepare` installed.
fn foreign(name: &str) -> PathBuf {
    let path = crate::target().join("foreign").join(name);
    assert!(
        path.exists(),
        "{} is missing: run `cargo xtask prepare --all`",
        path.display()
    );
    path
}

/// A child process; ended with the value.
struct Process {
    child: Child,
    log: PathBuf,
}

impl Process {
    fn spawn(command: &mut Command, dir: &Path) -> Self {
        let log = dir.join("log");
        let file = File::create(&log).expect("a log");
        let child = command
            .current_dir(dir)
            .stdout(Stdio::null())
            .stderr(file)
            .spawn();
        Self {
            child: child.unwrap_or_else(|error| panic!("{command:?}: {error}")),
            log,
        }
    }

    fn wait_for<T>(&mut self, what: &str, mut seen: impl FnMut(&str) -> Option<T>) -> T {
        let end = Instant::now() + START_MAX;
        loop {
            let log = std::fs::read_to_string(&self.log).unwrap_or_default();
            if let Some(found) = seen(&log) {
                return found;
            }
            let ended = self.child.try_wait().expect("a child");
            assert!(
                ended.is_none() && Instant::now() < end,
                "{what} did not start ({ended:?}): {log}"
            );
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// The address that a server in Python reports.
    fn address(&mut self, what: &str) -> SocketAddr {
        self.wait_for(what, |log| {
            let (line, _) = log.split_once("Running on http://")?.1.split_once('\n')?;
            line.trim().parse().ok()
        })
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

/// An S3 server with one bucket.
pub struct Moto {
    pub address: SocketAddr,
    _process: Process,
    _dir: tempfile::TempDir,
}

impl Moto {
    pub fn start() -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        let mut command = Command::new(foreign("python/bin/moto_server"));
        command
            .args(["-H", "127.0.0.1", "-p", "0"])
            .env("PYTHONUNBUFFERED", "1");
        let mut process = Process::spawn(&mut command, dir.path());
        let address = process.address("moto");
        let moto = Self {
            address,
            _process: process,
            _dir: dir,
        };
        moto.create_bucket(BUCKET);
        moto
    }

    pub fn create_bucket(&self, name: &str) {
        assert_eq!(get(self.address, "PUT", &format!("/{name}")), Some(200));
    }

    pub fn s3(&self) -> S3 {
        s3_at(self.address)
    }
}

/// S3 behind an address, with keys that moto does not check and little patience.
pub fn s3_at(address: SocketAddr) -> S3 {
    S3 {
        endpoint: Some(format!("http://{address}")),
        region: Some("us-east-1".to_owned()),
        keys: Keys::of("test", "test"),
        request_timeout: Duration::from_secs(5),
        retry_timeout: Duration::from_secs(20),
        ..S3::default()
    }
}

/// A REST catalog over the bucket, in memory.
pub struct Rustberg {
    pub address: SocketAddr,
    _process: Process,
    _dir: tempfile::TempDir,
}

impl Rustberg {
    pub fn start(moto: &Moto) -> Self {
        Self::over(moto.address, BUCKET, ("test", "test"))
    }

    /// The catalog of a bucket on any S3 server.
    pub fn over(s3: SocketAddr, bucket: &str, (id, secret): (&str, &str)) -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        let config = format!(
            "[rate_limit]\nenabled = false\n[storage.properties]\n\"s3.endpoint\" = \"http://{s3}\"\n\"s3.region\" = \"us-east-1\"\n\
             \"s3.path-style-access\" = \"true\"\n\"s3.access-key-id\" = \"{id}\"\n\"s3.secret-access-key\" = \"{secret}\"\n"
        );
        std::fs::write(dir.path().join("config.toml"), config).expect("a file");
        let address = free();
        let mut command = Command::new(foreign("rustberg/bin/rustberg"));
        command.args([
            "-c",
            "config.toml",
            "--host",
            "127.0.0.1",
            "-p",
            &address.port().to_string(),
        ]);
        command.args([
            "--dev",
            "--insecure-http",
            "--no-auth",
            "--catalog-url",
            "memory://",
        ]);
        command
            .args(["-w", &format!("s3://{bucket}/rest"), "--log-level", "warn"])
            .env("TMPDIR", dir.path());
        let mut process = Process::spawn(&mut command, dir.path());
        let pid = process.child.id();
        process.wait_for("rustberg", |_| listens(pid, address).then_some(()));
        process.wait_for("rustberg", |_| {
            get(address, "GET", "/ready").filter(|status| *status == 200)
        });
        Self {
            address,
            _process: process,
            _dir: dir,
        }
    }
}

/// A proxy before a catalog that checks SigV4 signatures with botocore.
pub struct SignatureProxy {
    pub address: SocketAddr,
    _process: Process,
    _dir: tempfile::TempDir,
}

impl SignatureProxy {
    /// `signer` has the service, the region, the key's id, its secret and the session token.
    pub fn start(catalog: SocketAddr, signer: [&str; 5]) -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        let mut command = Command::new(foreign("python/bin/python"));
        command.arg(script("signature_proxy.py"));
        let mut process = Process::spawn(command.arg(catalog.to_string()).args(signer), dir.path());
        Self {
            address: process.address("the proxy"),
            _process: process,
            _dir: dir,
        }
    }
}

/// Whether the socket at this address belongs to the process: another may have taken the port.
fn listens(pid: u32, address: SocketAddr) -> bool {
    let descriptors = std::fs::read_dir(format!("/proc/{pid}/fd"))
        .into_iter()
        .flatten()
        .flatten();
    let open: Vec<_> = descriptors
        .filter_map(|entry| entry.path().read_link().ok())
        .collect();
    let sockets = std::fs::read_to_string(format!("/proc/{pid}/net/tcp")).unwrap_or_default();
    sockets.lines().skip(1).any(|line| {
        let fields: Vec<_> = line.split_whitespace().collect();
        fields[1].ends_with(&format!(":{:04X}", address.port()))
            && open.contains(&format!("socket:[{}]", fields[9]).into())
    })
}

/// A port that was free a moment ago.
fn free() -> SocketAddr {
    TcpListener::bind(("127.0.0.1", 0))
        .and_then(|listener| listener.local_addr())
        .expect("a free port")
}

/// Status of the answer to a request without a body.
fn get(address: SocketAddr, method: &str, path: &str) -> Option<u16> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(START_MAX)).ok()?;
    write!(stream, "{method} {path} HTTP/1.1\r\nHost: {address}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n").ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    answer.split(' ').nth(1)?.parse().ok()
}

/// Of the workspace, from whichever crate.
fn script(name: &str) -> PathBuf {
    let places = Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .map(|folder| folder.join("tests/foreign").join(name));
    places
        .into_iter()
        .find(|place| place.exists())
        .expect("a script of the workspace")
}

/// PyIceberg's view of the lake of a catalog with these properties.
pub fn pyiceberg(mut properties: Value, moto: Option<&Moto>) -> Value {
    let script = script("count_lake.py");
    if let Some(moto) = moto {
        properties["s3.endpoint"] = json!(format!("http://{}", moto.address));
        properties["s3.region"] = json!("us-east-1");
        properties["s3.access-key-id"] = json!("test");
        properties["s3.secret-access-key"] = json!("test");
    }
    let output = Command::new(foreign("python/bin/python"))
        .arg(script)
        .arg(properties.to_string())
        .output()
        .expect("python");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    serde_json::from_slice(&output.stdout).expect("JSON")
}
