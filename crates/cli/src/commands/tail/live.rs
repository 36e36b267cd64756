//! `watershed tail --sql`: a live query's rows as its windows close.

use std::time::Duration;

use futures::TryStreamExt as _;
use watershed_client::{Client, Error, LiveQuery, LiveRows, LiveStream, Start};

use crate::hint;
use crate::out::{self, Failure};
use crate::render::{Format, Layout, Printer};

const RETRY: Duration = Duration::from_millis(500);

pub(super) fn note_interruption(error: &Error) {
    out::print_note(&format!("interrupted, trying again: {error}"));
}

/// Starts the query once the node can serve it. From then on the client reconnects by itself.
async fn open(client: &Client, query: LiveQuery) -> Result<LiveStream, Error> {
    let mut is_noted = false;
    loop {
        match client.live(query.clone()).await {
            Err(Error::Status(status)) if status.code() == tonic::Code::Unavailable => {
                if !std::mem::replace(&mut is_noted, true) {
                    note_interruption(&Error::Status(status));
                }
                tokio::time::sleep(RETRY).await;
            }
            opened => return opened,
        }
    }
}

/// Prints rows until there were `left` of them.
pub(super) async fn run(
    client: &Client,
    query: LiveQuery,
    as_json: bool,
    mut left: u64,
) -> Result<(), Failure> {
    let mut rows = open(client, query).await?;
    let format = if as_json {
        Format::Ndjson
    } else {
        Format::Table
    };
    let mut print = Printer::new(Layout {
        format,
        no_pager: true,
        ..Layout::default()
    });
    let (mut reported, mut token) = ((0, 0), bytes::Bytes::new());
    while left > 0 {
        let next = tokio::select! {
            next = rows.try_next() => next?,
            _ = tokio::signal::ctrl_c() => None,
        };
        let Some(LiveRows {
            windows,
            late,
            lost,
            resume_token,
        }) = next
        else {
            break;
        };
        // The token of a message that is cut would skip its other rows.
        if windows
            .iter()
            .map(|window| window.num_rows() as u64)
            .sum::<u64>()
            <= left
        {
            token = resume_token;
        } else {
            out::print_note("--count ends within a window; resuming repeats that window");
        }
        for window in windows {
            let shown = window.slice(
                0,
                window
                    .num_rows()
                    .min(usize::try_from(left).unwrap_or(usize::MAX)),
            );
            left -= shown.num_rows() as u64;
            print.batch(&shown)?;
        }
        print.end()?;
        if reported != (late, lost) {
            reported = (late, lost);
            out::print_note(&format!(
                "so far {late} events came after their window was closed, {lost} are not delivered"
            ));
        }
    }
    if !token.is_empty() {
        out::print_note(&format!(
            "go on with:  {}",
            hint::resume(&Start::Token(token).to_string())
        ));
    }
    Ok(())
}
