//! Starts a live query at the requested events or from a token.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use watershed_actors::{Cursor, Erased};
use watershed_memory::Purpose;
use watershed_query::{LiveLimits, LiveQuery, Windows};
use watershed_schema::proto::subscribe_request::Start;
use watershed_schema::{ShardId, TenantId, proto};
use watershed_supervision::boxed;

use super::place::ResumePoints;
use super::{EventTime, Live, LiveRequest, TICK, micros};
use crate::error::StreamError;
use crate::pace::Pace;
use crate::token::{LivePlace, ShardPlace};
use crate::{Streams, hash};

/// Shortest and longest window.
const EVERY_MIN: Duration = Duration::from_millis(100);
const EVERY_MAX: Duration = Duration::from_hours(24);
/// Longest lateness.
const LATENESS_MAX: Duration = Duration::from_hours(24);
/// The time that this node gets to catch up with a token.
const CATCH_UP: Duration = Duration::from_secs(5);

/// The request of a running query, and the last deletion of each of its shards at its start.
pub(super) struct Origin {
    streams: Streams,
    tenant: TenantId,
    request: LiveRequest,
    erased: Vec<(ShardId, Erased)>,
}

impl Origin {
    /// Whether events were deleted since the start.
    pub(super) async fn is_erased(&self) -> Result<bool, StreamError> {
        for (shard, erased) in &self.erased {
            let shard = &self.streams.node.shards()[usize::from(shard.0)];
            if shard.erasure().await? > *erased {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl Live {
    /// Computes all windows that were not sent again.
    pub(super) async fn start_again(&mut self) -> Result<(), StreamError> {
        let mut live = self.origin.request.clone();
        live.request.start = Some(Start::ResumeToken(self.token().into()));
        let reclose_us = self.reclose_us.max(Some(self.windows.lock().closed_us()));
        // Frees its slot among the tenant's subscriptions.
        self.steps = Box::pin(futures::stream::empty());
        let (streams, tenant) = (self.origin.streams.clone(), self.origin.tenant.clone());
        *self = streams.live(tenant, live).await?;
        self.reclose_us = reclose_us;
        Ok(())
    }
}

impl Streams {
    /// Starts or resumes a live query.
    ///
    /// # Errors
    /// When the query is invalid, or its subscription cannot be opened.
    #[boxed]
    pub async fn live(&self, tenant: TenantId, live: LiveRequest) -> Result<Live, StreamError> {
        let query_hash = live.hash(&tenant);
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
            self.caught_up(&resumed).await?;
            request.start = Some(Start::ResumeToken(
                self.token_of_events(&tenant, &request, &resumed).into(),
            ));
        }
        let mut stream = self.open_with(tenant.clone(), request, false).await?;
        let erased = |cursor: &Cursor| {
            let shard = &self.node.shards()[usize::from(cursor.shard.0)];
            (cursor.shard, shard.known_erasure())
        };
        let origin = Box::new(Origin {
            streams: self.clone(),
            tenant,
            request: live,
            erased: stream.cursors.iter().map(erased).collect(),
        });
        // Its limit is for events that go out.
        stream.pace = Pace::new(0, 1);
        let behind = stream.behind(&self.node);
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let cursors = stream
            .cursors
            .iter()
            .map(|cursor| (cursor.shard, cursor.next));
        let places = ResumePoints::new(micros(every), cursors, &resumed);
        Ok(Live {
            time: EventTime {
                newest: BTreeMap::new(),
                behind: behind.iter().map(|cursor| cursor.shard).collect(),
            },
            windows: Arc::new(Mutex::new(windows.resumed(resumed.closed_us, resumed.late))),
            engine: self.engine.clone(),
            every,
            lateness_us: micros(lateness),
            ticks,
            came: Instant::now(),
            paused_at: Instant::now(),
            lost: resumed.lost,
            reported_positions: places.positions(),
            places,
            closed: VecDeque::new(),
            closed_memory: self.memory().empty(Purpose::Stream),
            is_resuming: !resumed.shards.is_empty() && !behind.is_empty(),
            tokens: self.tokens.clone(),
            query_hash,
            origin,
            reclose_us: None,
            reported: (resumed.late, resumed.lost),
            steps: Box::pin(stream.steps(behind)),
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

    /// Waits until this node has seen what the node had that gave the token: what is read again ends there.
    async fn caught_up(&self, place: &LivePlace) -> Result<(), StreamError> {
        for ShardPlace { shard, read, .. } in &place.shards {
            let Some(handle) = self.node.shards().get(usize::from(shard.0)) else {
                continue;
            };
            let mut positions = handle.watch();
            let seen = timeout(CATCH_UP, positions.wait_for(|now| now.tail() >= *read)).await;
            if !seen.is_ok_and(|seen| seen.is_ok()) {
                return Err(StreamError::Unavailable(format!(
                    "resume_token: shard {shard} has not come to {read} on this node yet"
                )));
            }
        }
        Ok(())
    }
}

impl LiveRequest {
    /// Binds a token to its tenant and query.
    fn hash(&self, tenant: &TenantId) -> u64 {
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let query = proto::LiveRequest {
            sql: self.sql.clone(),
            every_ms: millis(self.every),
            lateness_ms: millis(self.lateness),
            filter: Some(self.request.filter.clone().unwrap_or_default()),
            start: None,
        };
        hash(tenant, &query)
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
