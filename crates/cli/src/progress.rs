//! A status line on the terminal for work that takes longer than a second.

use std::io::{IsTerminal as _, Write as _, stderr};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

const INTERVAL: Duration = Duration::from_secs(1);
const ERASE_LINE: &str = "\r\x1b[K";

struct Line {
    detail: String,
    is_drawn: bool,
    /// Other output owns the cursor: a pager, or a line that is not finished.
    is_hidden: bool,
}

static LINE: Mutex<Line> = Mutex::new(Line {
    detail: String::new(),
    is_drawn: false,
    is_hidden: false,
});

/// Shows the line until it is dropped.
pub(crate) struct Progress(Option<(mpsc::Sender<()>, JoinHandle<()>)>);

impl Progress {
    pub(crate) fn start() -> Self {
        if !stderr().is_terminal() || std::env::var_os("TERM").is_some_and(|name| name == "dumb") {
            return Self(None);
        }
        set("working".to_owned());
        let (stop, stopped) = mpsc::channel();
        let started = Instant::now();
        let thread = std::thread::spawn(move || {
            while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let mut line = LINE.lock();
                if !line.is_hidden {
                    line.is_drawn = true;
                    drop(write!(
                        stderr(),
                        "{ERASE_LINE}{} ({} s)",
                        line.detail,
                        started.elapsed().as_secs()
                    ));
                }
            }
        });
        Self(Some((stop, thread)))
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            drop(thread.join());
            erase_for(false, || ());
        }
    }
}

/// Sets the text of the line.
pub(crate) fn set(detail: String) {
    LINE.lock().detail = detail;
}

/// Erases the line while `write` runs, and afterwards too if `stay_hidden`.
pub(crate) fn erase_for<T>(stay_hidden: bool, write: impl FnOnce() -> T) -> T {
    let mut line = LINE.lock();
    if std::mem::take(&mut line.is_drawn) {
        drop(write!(stderr(), "{ERASE_LINE}"));
    }
    line.is_hidden = stay_hidden;
    write()
}
