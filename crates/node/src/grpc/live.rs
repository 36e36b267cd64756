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
use watershed_streams::{CONTENT_BYTES_MAX, Live, LiveRequest, LiveUpdate, Streams};

use crate::refusal::Refusal;
use crate::sql::written;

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

/// The schema, then what comes.
pub(super) fn ipc(
    mut live: Live,
    streams: &Streams,
) -> Result<BoxStream<'static, Result<proto::LiveResponse, Status>>, Status> {
    let mut writer = StreamWriter::try_new(Vec::new(), &live.schema()).map_err(internal)?;
    let (arrow_ipc, resume_token) = (written(&mut writer), live.token().into());
    let head = proto::LiveResponse {
        arrow_ipc,
        resume_token,
        ..proto::LiveResponse::default()
    };
    let (mut token, memory) = (head.resume_token.clone(), streams.memory().clone());
    let rest = live.updates(streams).map(move |update| {
        let mut whole = response(&mut writer, update.map_err(Refusal::from)?).map_err(internal)?;
        whole.arrow_ipc = memory.charge(Purpose::Stream, whole.arrow_ipc);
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
    Refusal::Internal(error.to_string()).into()
}
