//! A Kubernetes of three machines that ends with its test, and a shell beside its control plane.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;
use watershed_test_support::binary;
pub(crate) use watershed_test_support::target;

use crate::readme;

pub(crate) const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const DEADLINE_S: &str = "2400";
/// Longer than any step takes on a busy machine.
const STEP_DEADLINE: Duration = Duration::from_secs(600);

pub(crate) struct Cluster {
    /// Ends the cluster when its input is closed, also if this process is killed.
    runner: Child,
    state: TempDir,
    /// The shell's folder, with a copy of `deploy`.
    work: TempDir,
    started: Instant,
}

/// Runs a command on the host.
pub(crate) fn run(command: &mut Command) {
    let status = command.status().unwrap();
    assert!(status.success(), "{command:?}: {status}");
}

fn script(name: &str, state: &Path) -> Command {
    let mut command = Command::new(Path::new(ROOT).join("tests/kubernetes/cluster").join(name));
    command
        .env("K8S_TOOLS", target().join("foreign/kubernetes"))
        .env("K8S_STATE", state);
    command
}

impl Cluster {
    /// An empty Kubernetes that has the image of the binary under test.
    pub(crate) fn start() -> Self {
        Self::with_dns_cache(30)
    }

    pub(crate) fn with_dns_cache(seconds: u32) -> Self {
        let tools = target().join("foreign/kubernetes/.installed");
        assert!(tools.exists(), "no Kubernetes: run `cargo xtask prepare`");
        let (state, work) = (TempDir::new().unwrap(), TempDir::new().unwrap());
        let runner = script("run.sh", state.path())
            .env("K8S_DEADLINE", DEADLINE_S)
            .env("K8S_DNS_CACHE", seconds.to_string())
            // A signal to the test's group must not keep it from cleaning up.
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let started = Instant::now();
        let mut cluster = Self {
            runner,
            state,
            work,
            started,
        };

        run(Command::new("cp")
            .arg("-R")
            .arg(Path::new(ROOT).join("deploy"))
            .arg(cluster.folder()));
        // Instead of waiting a minute for each check of the lake.
        let settings = cluster.folder().join("deploy/k8s/base/watershed.toml");
        let text = fs::read_to_string(&settings).unwrap();
        fs::write(settings, text + "flush_interval = \"5s\"\n").unwrap();
        cluster.build_image(&binary(), "image");

        let mut lines = BufReader::new(cluster.runner.stdout.take().unwrap()).lines();
        assert!(
            lines.any(|line| line.unwrap() == "ready"),
            "Kubernetes did not start"
        );
        cluster.import("image/*.oci.tar");
        cluster
    }

    pub(crate) fn folder(&self) -> &Path {
        self.work.path()
    }

    /// Writes the archive into a folder below the shell's.
    pub(crate) fn build_image(&self, binary: &Path, folder: &str) {
        run(Command::new(target().join("debug/xtask"))
            .args(["dist", "--image-only", "--compression", "1", "--binary"])
            .arg(binary)
            .arg("--out")
            .arg(self.folder().join(folder)));
    }

    /// Imports an image on every machine.
    pub(crate) fn import(&self, archive: &str) {
        self.sh(&format!(
            "seq 3 | xargs -P 3 -I % on.sh % ctr --namespace k8s.io images import $(realpath {archive})"
        ));
    }

    /// A program beside the control plane, where services and the bucket can be reached.
    pub(crate) fn command(&self) -> Command {
        let mut command = script("enter.sh", self.state.path());
        command.current_dir(self.folder()).stdin(Stdio::null());
        command
    }

    fn output(&self, script: &str) -> Output {
        let script = format!("trap 'kill $(jobs -p) 2> /dev/null || true' EXIT\n{script}");
        self.command()
            .args(["timeout", &STEP_DEADLINE.as_secs().to_string()])
            .args(["bash", "-euo", "pipefail", "-c", &script])
            .output()
            .unwrap()
    }

    /// Returns the output of a script, or all that it printed if it failed.
    pub(crate) fn try_sh(&self, script: &str) -> Result<String, String> {
        let output = self.output(script);
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        if output.status.success() {
            return Ok(printed);
        }
        let errors = String::from_utf8_lossy(&output.stderr);
        Err(format!("{printed}{errors}{}", output.status))
    }

    #[track_caller]
    pub(crate) fn sh(&self, script: &str) -> String {
        match self.try_sh(script) {
            Ok(output) => output,
            Err(error) => panic!("{script}\n{error}"),
        }
    }

    /// Runs a script that must fail with this reason.
    #[track_caller]
    pub(crate) fn refuses(&self, script: &str, reason: &str) {
        let error = self.try_sh(script).expect_err(script);
        assert!(error.contains(reason), "{script}\n{error}");
    }

    /// Runs the commands under a heading of the manual.
    #[track_caller]
    pub(crate) fn follow(&self, heading: &str) -> String {
        self.note(heading);
        self.sh(&readme::commands(heading))
    }

    pub(crate) fn note(&self, text: &str) {
        println!("{:4} s  {text}", self.started.elapsed().as_secs());
    }
}

/// Repeats an attempt until it succeeds.
#[track_caller]
pub(crate) fn until<T>(mut attempt: impl FnMut() -> Result<T, String>) -> T {
    let end = Instant::now() + STEP_DEADLINE / 2;
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(error) => assert!(Instant::now() < end, "timed out: {error}"),
        }
        std::thread::sleep(Duration::from_secs(1));
    }
}

const DIAGNOSIS: &str = r#"set +e
tail -n 5 "$K8S_STATE"/log/*.log
kubectl get pods --all-namespaces --output wide || exit 0
kubectl get events --all-namespaces --field-selector type=Warning | tail -n 20
kubectl get pods --all-namespaces --no-headers | while read -r namespace pod _; do
  echo "== $namespace/$pod"; kubectl -n "$namespace" logs "$pod" --tail 30 | cut -c -400
done 2>&1"#;

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let (Ok(text) | Err(text)) = self.try_sh(DIAGNOSIS);
            println!("{text}");
        }
        // `wait` closes the input.
        let status = self.runner.wait();
        self.note(&format!("Kubernetes has ended: {status:?}"));
    }
}
