//! Data goes to stdout, everything else to stderr; each failure has an exit code.

use std::io::{self, IsTerminal as _, Write};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

use watershed_client::Error;

use crate::{progress, text};

/// Whether a failure is reported as a line of the JSON log.
pub(crate) static REPORTS_JSON: AtomicBool = AtomicBool::new(false);

/// Why the program ends without success.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The request was refused or failed: 1.
    Refused(anyhow::Error),
    /// Wrong usage: 2.
    Usage(anyhow::Error),
    /// The node cannot be reached: 3.
    Unreachable(anyhow::Error),
}

impl Failure {
    pub(crate) fn report(&self) -> ExitCode {
        let (error, code) = match self {
            Self::Refused(error) => (error, 1),
            Self::Usage(error) => (error, 2),
            Self::Unreachable(error) => (error, 3),
        };
        if REPORTS_JSON.load(Ordering::Relaxed) {
            let line = serde_json::json!({
                "timestamp": humantime::format_rfc3339_micros(SystemTime::now()).to_string(),
                "level": "ERROR",
                "fields": { "message": text::plain_lines(&format!("{error:#}")) },
                "target": "watershed",
            });
            print_note(&line.to_string());
            return ExitCode::from(code);
        }
        let has_colour = io::stderr().is_terminal()
            && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
        let prefix = if has_colour {
            "\x1b[1;31mwatershed:\x1b[0m "
        } else {
            "watershed: "
        };
        print_message(prefix, &format!("{error:#}"));
        ExitCode::from(code)
    }

    pub(crate) fn usage(text: &str) -> Self {
        Self::Usage(anyhow::anyhow!("{text}"))
    }

    pub(crate) fn refused(text: &str) -> Self {
        Self::Refused(anyhow::anyhow!("{text}"))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match &error {
            Error::Endpoint(_) | Error::Tenant(_) => Self::Usage(error.into()),
            Error::Unreachable(_) => Self::Unreachable(anyhow::anyhow!(
                "{error}; check that a node is running and that --endpoint is its gRPC address"
            )),
            _ => Self::Refused(error.into()),
        }
    }
}

impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Self {
        error
            .downcast::<Error>()
            .map_or_else(Self::Refused, Self::from)
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Refused(error.into())
    }
}

/// Prints a message for people.
pub(crate) fn print_note(line: &str) {
    print_message("", line);
}

/// Whether a person can answer a question.
pub(crate) fn is_interactive() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Asks a question on the terminal. Any answer but yes is no.
pub(crate) async fn confirm(question: &str) -> bool {
    progress::erase_for(true, || drop(write!(io::stderr(), "{question} [y/N] ")));
    let (sender, answer) = tokio::sync::oneshot::channel();
    // Not a task of the runtime, which would wait for it after SIGTERM.
    std::thread::spawn(move || sender.send(io::stdin().lines().next()));
    matches!(answer.await, Ok(Some(Ok(line))) if ["y", "yes"].contains(&line.trim().to_lowercase().as_str()))
}

fn print_message(prefix: &str, line: &str) {
    progress::erase_for(false, || {
        drop(writeln!(
            io::stderr().lock(),
            "{prefix}{}",
            text::plain_lines(line)
        ));
    });
}

/// Prints data: exactly to files and pipes, with control characters escaped to a terminal. A closed
/// pipe ends the program quietly.
pub(crate) fn data(data: &str) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    let escaped = stdout.is_terminal().then(|| text::plain_lines(data));
    let written = progress::erase_for(escaped.is_some() && !data.ends_with('\n'), || {
        stdout.write_all(escaped.as_deref().unwrap_or(data).as_bytes())?;
        stdout.flush()
    });
    match written {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => std::process::exit(0),
        other => other,
    }
}
