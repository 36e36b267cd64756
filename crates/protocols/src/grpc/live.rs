//! `QueryService.Live`: rows of a live query as pieces of one Arrow IPC stream.

use std::time::Duration;

use arrow::error::ArrowError;
use arrow::ipc::writer::StreamWriter;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use tonic::Status;
use watershed_memory::Purpose;
use watershed_schema::proto::live_request::Start;
use watershed_schema::proto::{self, subscribe_request};
use watershed_service::{LiveQuery, Subscriptions};
use watershed_streams::{CONTENT_BYTES_MAX, LiveRequest, LiveUpdate};

use crate::codes::status;

pub(super) fn request_of(requested: proto::LiveRequest) -> LiveRequest {
    let start = requested.start.map(|start| match start {
        Start::Now(now) => subscribe_request::Start::Now(now),
        Start::Earliest(earliest) => subscribe_request::Start::Earliest(earliest),
        Start::TimestampUs(from_us) => subscribe_request::Start::TimestampUs(from_us),
        Start::ResumeToken(token) => subscribe_request::Start::ResumeToken(token),
    });
    LiveRequest {
        sql: requested.sql,
        every: Duration::from_millis(requested.every_ms),
        lateness: Duration::from_millis(requested.lateness_ms),
        request: proto::SubscribeRequest {
            filter: requested.filter,
            start,
            ..proto::SubscribeRequest::default()
        },
    }
}

/// The schema, then the rows of each window.
pub(super) fn ipc(
    live: LiveQuery,
    streams: Subscriptions,
) -> Result<BoxStream<'static, Result<proto::LiveResponse, Status>>, Status> {
    let mut writer = StreamWriter::try_new(Vec::new(), &live.schema).map_err(internal)?;
    let (arrow_ipc, resume_token) = (written(&mut writer), live.token.into());
    let head = proto::LiveResponse {
        arrow_ipc,
        resume_token,
        late_events: live.late,
        lost_events: live.lost,
    };
    let mut token = head.resume_token.clone();
    let rest = live.updates.map(move |update| {
        let update = update.map_err(|error| status(streams.refusal(error)))?;
        let mut whole = response(&mut writer, update).map_err(internal)?;
        whole.arrow_ipc = streams.memory().charge(Purpose::Stream, whole.arrow_ipc);
        let before = std::mem::replace(&mut token, whole.resume_token.clone());
        Ok::<_, Status>(stream::iter(split(whole, &before)).map(Ok))
    });
    Ok(stream::iter([Ok(head)]).chain(rest.try_flatten()).boxed())
}

/// A large window takes several messages. A client can decode it only with the last one, so the
/// others have the token from `before` it.
fn split(mut rest: proto::LiveResponse, before: &Bytes) -> Vec<proto::LiveResponse> {
    let mut parts = Vec::new();
    while rest.arrow_ipc.len() > CONTENT_BYTES_MAX {
        parts.push(proto::LiveResponse {
            arrow_ipc: rest.arrow_ipc.split_to(CONTENT_BYTES_MAX),
            resume_token: before.clone(),
            ..rest
        });
    }
    parts.push(rest);
    parts
}

fn response(
    writer: &mut StreamWriter<Vec<u8>>,
    update: LiveUpdate,
) -> Result<proto::LiveResponse, ArrowError> {
    let LiveUpdate {
        rows,
        late: late_events,
        lost: lost_events,
        token,
    } = update;
    rows.iter().try_for_each(|rows| writer.write(rows))?;
    Ok(proto::LiveResponse {
        arrow_ipc: written(writer),
        late_events,
        lost_events,
        resume_token: token.into(),
    })
}

fn internal(error: ArrowError) -> Status {
    Status::internal(error.to_string())
}

/// Takes the bytes written since the last call.
fn written(writer: &mut StreamWriter<Vec<u8>>) -> Bytes {
    Bytes::from(std::mem::take(writer.get_mut()))
}
