//! Starts a live query at the requested events or from a token.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use watershed_actors::Cursor;
use watershed_memory::Purpose;
use watershed_query::{LiveLimits, LiveQuery, Windows};
use watershed_schema::proto::subscribe_request::Start;
use watershed_schema::{TenantId, proto};
use watershed_supervision::boxed;

use super::merge::Merge;
use super::time::EventTime;
use super::{Live, LiveRequest, micros};
use crate::error::StreamError;
use crate::token::LivePlace;
use crate::{Streams, hash};

/// Shortest and longest window.
const EVERY_MIN: Duration = Duration::from_millis(100);
const EVERY_MAX: Duration = Duration::from_hours(24);
/// Longest lateness.
const LATENESS_MAX: Duration = Duration::from_hours(24);

impl Live {
    /// Computes all windows that were not sent again.
    pub(super) async fn start_again(&mut self) -> Result<(), StreamError> {
        let (mut live, place) = (self.request.clone(), self.place());
        live.request.start = Some(Start::ResumeToken(
            self.streams
                .tokens
                .write_live(&place, self.query_hash)
                .into(),
        ));
        let reclose_us = self.reclose_us.max(Some(self.windows.lock().closed_us()));
        self.merge.stop();
        *self = Self {
            reclose_us,
            reported: self.reported,
            ..self.streams.start_live(self.tenant.clone(), live).await?
        };
        Ok(())
    }
}

impl Streams {
    #[boxed]
    pub(super) async fn start_live(
        &self,
        tenant: TenantId,
        live: LiveRequest,
    ) -> Result<Live, StreamError> {
        let query_hash = hash(&tenant, &live.query());
        let LiveRequest {
            sql,
            every,
            lateness,
            mut request,
        } = live.clone();
        within("every", every, EVERY_MIN, EVERY_MAX)?;
        within("lateness", lateness, Duration::ZERO, LATENESS_MAX)?;
        let compile = Box::pin(async move {
            let query = LiveQuery::compile(&sql).await?;
            Ok(Windows::new(query, micros(every), LiveLimits::default()))
        });
        let windows = self.engine.run_stream_step(compile).await?;
        let mut resumed = LivePlace {
            closed_us: i64::MIN,
            ..LivePlace::default()
        };
        if let Some(Start::ResumeToken(token)) = &request.start {
            resumed = self.tokens.read_live(token, query_hash)?;
            request.start = Some(Start::ResumeToken(
                self.token_of_events(&tenant, &request, &resumed).into(),
            ));
        }
        let stream = self.open_with(tenant.clone(), request, false).await?;
        // This node must have all that the node of the token had read.
        for place in &resumed.shards {
            if let Some(shard) = self.node.shards().get(usize::from(place.shard.0)) {
                crate::start::within(shard, place.read).await?;
            }
        }
        let time = EventTime::new(micros(every), micros(lateness), resumed.closed_us);
        let merge = Box::new(Merge::new(self, stream, time, &resumed));
        Ok(Live {
            streams: self.clone(),
            tenant,
            request: live,
            query_hash,
            windows: Arc::new(Mutex::new(windows.resumed(resumed.closed_us, resumed.late))),
            came: Instant::now(),
            idle_until_us: None,
            reclose_us: None,
            reported: (resumed.late, resumed.lost),
            reported_positions: merge.positions(),
            merge,
            closed: VecDeque::new(),
            closed_memory: self.memory().empty(Purpose::Stream),
        })
    }

    /// Where the events of the open windows begin.
    fn token_of_events(
        &self,
        tenant: &TenantId,
        request: &proto::SubscribeRequest,
        place: &LivePlace,
    ) -> Vec<u8> {
        let cursors: Vec<_> = place
            .shards
            .iter()
            .map(|place| Cursor {
                shard: place.shard,
                next: place.from,
            })
            .collect();
        let filter = request.filter.clone().unwrap_or_default();
        self.tokens.write(&cursors, hash(tenant, &filter))
    }
}

impl LiveRequest {
    /// All of it but the start.
    pub(super) fn query(&self) -> proto::LiveRequest {
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        proto::LiveRequest {
            sql: self.sql.clone(),
            every_ms: millis(self.every),
            lateness_ms: millis(self.lateness),
            filter: Some(self.request.filter.clone().unwrap_or_default()),
            start: None,
        }
    }
}

fn within(field: &str, value: Duration, min: Duration, max: Duration) -> Result<(), StreamError> {
    if (min..=max).contains(&value) {
        return Ok(());
    }
    Err(StreamError::Invalid(format!(
        "{field} is {} ms, must be {} to {} ms",
        value.as_millis(),
        min.as_millis(),
        max.as_millis()
    )))
}
