//! The messages of subscriptions and live queries as JSON, for WebSockets and server-sent events.

use arrow::array::RecordBatch;
use arrow::json::LineDelimitedWriter;
use futures::future::Either;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use watershed_memory::{MemoryBudget, Purpose};
use watershed_schema::proto::SubscribeRequest;
use watershed_service::{Refusal, Subscriptions};
use watershed_streams::{CONTENT_BYTES_MAX, JsonMessage, LiveRequest, LiveUpdate, StreamError};

pub(super) type Messages = BoxStream<'static, Result<JsonMessage, StreamError>>;

/// Opens a live query or a subscription.
pub(super) async fn open(
    streams: &Subscriptions,
    request: Either<LiveRequest, SubscribeRequest>,
) -> Result<Messages, Refusal> {
    let live = match request {
        Either::Left(request) => streams.live(request).await?,
        Either::Right(request) => {
            let messages = streams.subscribe(request).await?;
            return Ok(messages.map_ok(JsonMessage::of).boxed());
        }
    };
    let (mut token, memory) = (live.token, streams.memory().clone());
    let subscribed = JsonMessage {
        kind: "subscribed",
        members: "".into(),
        token: token.clone(),
    };
    let rows = live.updates.map(move |update| {
        let update = update?;
        let before = std::mem::replace(&mut token, update.token.clone());
        rows_messages(update, before, &memory).map(|messages| stream::iter(messages.map(Ok)))
    });
    Ok(stream::iter([Ok(subscribed)])
        .chain(rows.try_flatten())
        .boxed())
}

/// A window that is too large for one message continues in the next. Until its last part, messages
/// have `"more":true` and the token from `before` the window.
fn rows_messages(
    update: LiveUpdate,
    before: Vec<u8>,
    memory: &MemoryBudget,
) -> Result<impl Iterator<Item = JsonMessage> + use<>, StreamError> {
    let LiveUpdate {
        rows,
        late,
        lost,
        token,
    } = update;
    let mut rest = Some(memory.charge(Purpose::Stream, json_lines(&rows)?));
    Ok(std::iter::from_fn(move || {
        let mut lines = rest.take()?;
        let mut end = 0;
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            if end > 0 && end + line.len() > CONTENT_BYTES_MAX {
                break;
            }
            end += line.len();
        }
        let rows = String::from_utf8_lossy(&lines.split_to(end))
            .trim_end()
            .replace('\n', ",");
        rest = Some(lines).filter(|lines| !lines.is_empty());
        let (more, token) = if rest.is_some() {
            ("\"more\":true,", &before)
        } else {
            ("", &token)
        };
        Some(JsonMessage {
            kind: "rows",
            members: format!("\"rows\":[{rows}],\"late\":{late},\"lost\":{lost},{more}").into(),
            token: token.clone(),
        })
    }))
}

fn json_lines(windows: &[RecordBatch]) -> Result<Vec<u8>, StreamError> {
    let mut writer = LineDelimitedWriter::new(Vec::new());
    let written = windows.iter().try_for_each(|window| writer.write(window));
    written.map_err(|error| {
        StreamError::Invalid(format!("sql: JSON cannot hold this result: {error}"))
    })?;
    Ok(writer.into_inner())
}
