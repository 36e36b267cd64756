//! Standard output, or `$PAGER` for output that does not fit the terminal.

use std::io::{self, Write as _};
use std::process::{Child, Command, Stdio};

use rustix::termios::Winsize;
use unicode_width::UnicodeWidthStr as _;

use crate::{out, progress};

/// Returns `None` if standard output is not a terminal.
pub(super) fn terminal_size() -> Option<Winsize> {
    rustix::termios::tcgetwinsize(io::stdout())
        .ok()
        .filter(|size| size.ws_col > 0)
}

pub(super) struct Output {
    may_page: bool,
    pager: Option<Child>,
    pub(super) is_closed: bool,
}

impl Output {
    pub(super) fn new(may_page: bool) -> Self {
        Self {
            may_page,
            pager: None,
            is_closed: false,
        }
    }

    pub(super) fn write(&mut self, text: &str) -> io::Result<()> {
        if text.is_empty() {
            return Ok(());
        }
        if std::mem::take(&mut self.may_page)
            && terminal_size().is_some_and(|size| overflows(text, size))
        {
            self.pager = progress::erase_for(true, start);
        }
        let Some(input) = self.pager.as_mut().and_then(|pager| pager.stdin.as_mut()) else {
            return out::data(text);
        };
        self.is_closed = input.write_all(text.as_bytes()).is_err();
        Ok(())
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        if let Some(pager) = &mut self.pager {
            drop(pager.wait());
        }
    }
}

fn overflows(text: &str, size: Winsize) -> bool {
    text.lines().count() >= size.ws_row.into()
        || text.lines().any(|line| line.width() > size.ws_col.into())
}

/// Returns `None` if `PAGER` is empty or cannot be run.
fn start() -> Option<Child> {
    let command = std::env::var_os("PAGER").unwrap_or_else(|| "less -FSX".into());
    let mut arguments = command.to_str()?.split_whitespace();
    Command::new(arguments.next()?)
        .args(arguments)
        .stdin(Stdio::piped())
        .spawn()
        .ok()
}
