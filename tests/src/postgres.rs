//! A real PostgreSQL: a cluster of its own in a temporary folder, on a free port, without passwords.

use std::fs::File;
use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::needs;
use crate::ports::free_port;

/// Where Debian keeps its programs.
const PROGRAMS: &str = "/usr/lib/postgresql/15/bin";
const START_DEADLINE: Duration = Duration::from_secs(60);
/// Another process may take the free port before it is bound.
const PORTS_TRIED: u32 = 5;
/// Newest minor versions refuse every output plugin that is not named here; older ones refuse the setting.
const PLUGINS: (&str, &str) = (
    "output_plugin_libraries",
    "pgoutput, test_decoding, wal2json",
);
/// Test data need not be durable.
const ALWAYS: [(&str, &str); 4] = [
    ("listen_addresses", "127.0.0.1"),
    ("unix_socket_directories", ""),
    ("fsync", "off"),
    ("timezone", "UTC"),
];

/// A release of PostgreSQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// Debian's, with wal2json.
    Debian,
    /// The newest of conda-forge, which has no other plugin than its own.
    Newest,
}

/// The folder of a cluster.
#[derive(Debug)]
struct Home {
    folder: TempDir,
    release: Release,
}

impl Home {
    fn new(release: Release) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        if release == Release::Debian {
            let (user, group) = owner_of(folder.path());
            chown(folder.path(), Some(user), Some(group))
                .expect("the folder is given to who runs it");
        }
        Self { folder, release }
    }

    fn path(&self) -> &Path {
        self.folder.path()
    }

    /// One of PostgreSQL's programs, as the user who owns the folder.
    fn program(&self, name: &str) -> Command {
        let path = match self.release {
            Release::Debian => Path::new(PROGRAMS).join(name),
            Release::Newest => needs::foreign("postgresql/bin").join(name),
        };
        assert!(
            path.exists(),
            "no {}: run `cargo xtask prepare`",
            path.display()
        );
        let (owner, mut command) = (
            self.path().metadata().expect("it is there"),
            Command::new(&path),
        );
        if owner.uid() == 0 {
            // Another user could not read root's target folder, so root only looks like one.
            command = Command::new("unshare");
            command
                .args(["--map-user=1000", "--map-group=1000"])
                .arg(path);
        }
        command
            .uid(owner.uid())
            .gid(owner.gid())
            .current_dir(self.path());
        command
    }
}

/// Stopped by its process id when dropped.
#[derive(Debug)]
pub struct Postgres {
    postmaster: Child,
    home: Home,
    settings: Vec<(String, String)>,
    /// `postgres://…` of database `postgres` as its superuser `postgres`.
    pub url: String,
    /// On 127.0.0.1.
    pub port: u16,
}

impl Postgres {
    /// Starts a new cluster with `settings` of `postgresql.conf`, `wal_level = logical` for example; returns when it answers.
    /// Output plugins are allowed where they have to be.
    ///
    /// # Panics
    /// When it does not start.
    #[must_use]
    pub fn start(settings: &[(&str, &str)]) -> Self {
        Self::start_of(Release::Debian, settings)
    }

    /// The same for any release.
    ///
    /// # Panics
    /// When it does not start.
    #[must_use]
    pub fn start_of(release: Release, settings: &[(&str, &str)]) -> Self {
        let home = Home::new(release);
        let initdb = [
            "--pgdata=data",
            "--username=postgres",
            "--auth=trust",
            "--encoding=UTF8",
            "--locale=C",
            "--no-sync",
        ];
        run(home.program("initdb").args(initdb));
        Self::serve(home, Vec::new(), settings)
    }

    /// Starts a standby of this server, with its settings and these.
    ///
    /// # Panics
    /// When it does not start.
    #[must_use]
    pub fn standby(&self, settings: &[(&str, &str)]) -> Self {
        let home = Home::new(self.home.release);
        let copy = [
            "--pgdata=data",
            "--write-recovery-conf",
            "--checkpoint=fast",
            "--no-sync",
        ];
        let slot = ["--create-slot", "--slot=standby", "--dbname", &self.url];
        run(home.program("pg_basebackup").args(copy).args(slot));
        Self::serve(home, self.settings.clone(), settings)
    }

    /// A fail-over: the primary crashes, and this standby takes its address and is promoted.
    pub fn replace(&mut self, mut primary: Self) {
        primary.crash();
        self.crash();
        (self.port, self.url) = (primary.port, primary.url.clone());
        self.start_again();
        self.psql("SELECT pg_promote()");
    }

    fn serve(home: Home, mut settings: Vec<(String, String)>, more: &[(&str, &str)]) -> Self {
        settings.extend(
            more.iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned())),
        );
        for _ in 0..PORTS_TRIED {
            let port = free_port();
            let mut postmaster = postmaster(&home, port, &settings);
            if answers(&mut postmaster, &home, port) {
                return Self {
                    postmaster,
                    home,
                    settings,
                    url: url(port),
                    port,
                };
            }
        }
        panic!("PostgreSQL does not start: {}", log(home.path()))
    }

    /// An immediate shutdown: what was committed is in the log and nowhere else.
    pub fn crash(&mut self) {
        // Its process id may be another's by now.
        if matches!(self.postmaster.try_wait(), Ok(Some(_))) {
            return;
        }
        drop(watershed_test_support::process::signal(
            self.postmaster.id(),
            "QUIT",
        ));
        drop(self.postmaster.wait());
    }

    /// Starts again what has crashed, on the same port.
    ///
    /// # Panics
    /// When it does not start.
    pub fn start_again(&mut self) {
        self.postmaster = postmaster(&self.home, self.port, &self.settings);
        assert!(
            answers(&mut self.postmaster, &self.home, self.port),
            "PostgreSQL does not start: {}",
            self.log()
        );
    }

    /// Runs statements, each in a transaction of its own; what they return, a line for each row, columns apart by `|`.
    ///
    /// # Panics
    /// When a statement fails.
    pub fn psql(&self, sql: &str) -> String {
        let mut psql = self.home.program("psql");
        psql.args([
            "--no-psqlrc",
            "--quiet",
            "--no-align",
            "--tuples-only",
            "--set=ON_ERROR_STOP=1",
            "--dbname",
            &self.url,
        ]);
        psql.stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut running = psql.spawn().expect("psql runs");
        running
            .stdin
            .take()
            .expect("piped")
            .write_all(sql.as_bytes())
            .expect("psql reads");
        let output = running.wait_with_output().expect("psql ends");
        assert!(
            output.status.success(),
            "{sql}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8(output.stdout)
            .expect("UTF-8")
            .trim_end()
            .to_owned()
    }

    /// Returns the server's log.
    #[must_use]
    pub fn log(&self) -> String {
        log(self.home.path())
    }
}

impl Drop for Postgres {
    /// Immediate shutdown: a smart or fast one waits for those who follow its log.
    fn drop(&mut self) {
        self.crash();
    }
}

/// PostgreSQL refuses to run as root: then it is Debian's user `postgres`, else whoever runs the test.
fn owner_of(folder: &Path) -> (u32, u32) {
    let own = folder.metadata().expect("it is there");
    let id = |flag| {
        let output = Command::new("id")
            .args([flag, "postgres"])
            .output()
            .expect("id runs");
        let text = String::from_utf8_lossy(&output.stdout);
        text.trim().parse().unwrap_or_else(|error| {
            panic!("no user `postgres` ({error}): run `cargo xtask prepare`")
        })
    };
    if own.uid() == 0 {
        (id("-u"), id("-g"))
    } else {
        (own.uid(), own.gid())
    }
}

fn run(command: &mut Command) {
    let output = command
        .output()
        .unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
}

fn url(port: u16) -> String {
    format!("postgres://postgres@127.0.0.1:{port}/postgres")
}

/// Whether it takes connections; it does not when it ends first.
fn answers(postmaster: &mut Child, home: &Home, port: u16) -> bool {
    let (url, end) = (url(port), Instant::now() + START_DEADLINE);
    while postmaster.try_wait().expect("a process state").is_none() {
        if home
            .program("pg_isready")
            .args(["--quiet", "--dbname", &url])
            .status()
            .expect("pg_isready runs")
            .success()
        {
            return true;
        }
        assert!(
            Instant::now() < end,
            "PostgreSQL does not answer: {}",
            log(home.path())
        );
        std::thread::sleep(Duration::from_millis(20));
    }
    false
}

fn postmaster(home: &Home, port: u16, settings: &[(String, String)]) -> Child {
    let plugins = knows(home, PLUGINS.0).then_some(PLUGINS);
    let mut command = home.program("postgres");
    command.args(["-D", "data", "-p", &port.to_string()]);
    let settings = settings
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    for (name, value) in ALWAYS.into_iter().chain(plugins).chain(settings) {
        command.args(["-c", &format!("{name}={value}")]);
    }
    let log = File::create(home.path().join("log")).expect("a log");
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(log)
        .spawn()
        .expect("PostgreSQL runs")
}

/// Whether this version has a setting.
fn knows(home: &Home, setting: &str) -> bool {
    let output = home
        .program("postgres")
        .arg("--describe-config")
        .output()
        .expect("PostgreSQL says its settings");
    String::from_utf8_lossy(&output.stdout)
        .lines()
        .any(|line| line.split('\t').next() == Some(setting))
}

fn log(home: &Path) -> String {
    std::fs::read_to_string(home.join("log")).unwrap_or_default()
}
