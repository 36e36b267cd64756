//! Audit events: written to the log at once, and stored as events of the tenant `_audit`.
//!
//! They wait in a bounded queue until their shard accepts them, so an operator can still revoke a
//! key or drain a node while that shard is down. Refused requests are counted per minute, in a
//! bounded number of groups, so clients without a key cannot fill the disk.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use serde_json::{Map, Value, json};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use watershed_actors::Node;
use watershed_actors::now_us;
use watershed_schema::TenantId;
use watershed_sources::registry;

use crate::rights::AUDIT_TENANT;
use crate::token::redact;

const WINDOW: Duration = Duration::from_secs(60);
/// Further refusals of a window are grouped by their reason alone.
const GROUPS_MAX: usize = 100;
const QUEUE_BYTES_MAX: usize = 4 << 20;
const DETAIL_CHARS_MAX: usize = 4_096;
const BATCH_EVENTS_MAX: usize = 128;
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The longest time for which a response or a shutdown waits for the queue.
const STORE_WAIT: Duration = Duration::from_secs(3);

#[derive(Clone)]
pub(crate) struct Event {
    name: &'static str,
    at: SystemTime,
    pub(crate) key_id: Option<String>,
    pub(crate) key_name: Option<String>,
    pub(crate) is_finished: bool,
    failure: Option<String>,
    /// Whether the reason of a failure may quote a secret.
    pub(crate) hides_reason: bool,
    data: Map<String, Value>,
}

impl Event {
    pub(crate) fn new(name: &'static str, client: Option<IpAddr>) -> Self {
        Self {
            name,
            at: SystemTime::now(),
            key_id: None,
            key_name: None,
            is_finished: false,
            failure: None,
            hides_reason: false,
            data: Map::from_iter([("client".to_owned(), json!(client))]),
        }
    }

    pub(crate) fn detail(&mut self, name: &str, value: Value) {
        let text = value.to_string();
        let value = if text.len() > DETAIL_CHARS_MAX {
            shortened(&text).into()
        } else {
            value
        };
        self.data.insert(name.to_owned(), value);
    }

    /// The event `name` for the start of a long call, whose end a crash may leave unrecorded. This
    /// event then follows it in time.
    pub(crate) fn start(&mut self, name: &'static str) -> Self {
        let start = Self {
            name,
            is_finished: true,
            ..self.clone()
        };
        self.at = SystemTime::now().max(self.at + Duration::from_micros(1));
        start
    }

    pub(crate) fn fail(&mut self, reason: &str) {
        self.failure = Some(match self.hides_reason {
            true => "the reason is not recorded, because it may quote a secret".to_owned(),
            false => shortened(reason),
        });
    }

    fn outcome(&self) -> &'static str {
        match self.failure {
            Some(_) => "error",
            None if self.is_finished => "success",
            None => "unknown",
        }
    }

    pub(crate) fn log(&self) {
        let data = json!(self.data).to_string();
        tracing::info!(
            event = self.name,
            key = self.key_id,
            outcome = self.outcome(),
            reason = self.failure,
            data = %redact(&data),
            "audit"
        );
    }

    /// A native event. Its id makes a repeated append harmless.
    fn to_json(&self, node: u64) -> String {
        let event = json!({
            "id": uuid::Uuid::now_v7().to_string(),
            "event_type": "log",
            "event_name": self.name,
            "timestamp": humantime::format_rfc3339_micros(self.at).to_string(),
            "service_name": "watershed",
            "service_instance": node.to_string(),
            "actor_id": self.key_id,
            "actor_name": self.key_name,
            "outcome": self.outcome(),
            "outcome_reason": self.failure,
            "data": self.data,
        });
        redact(&event.to_string()).into_owned()
    }
}

fn shortened(text: &str) -> String {
    redact(text).chars().take(DETAIL_CHARS_MAX).collect()
}

/// A group of refused requests.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Denied {
    pub(crate) reason: &'static str,
    pub(crate) endpoint: Option<&'static str>,
    pub(crate) key_id: Option<String>,
    pub(crate) client: Option<IpAddr>,
}

pub(crate) struct Audit {
    node: Node,
    /// JSON of the events that are not stored yet.
    queue: watch::Sender<VecDeque<String>>,
    denied: Mutex<BTreeMap<Denied, u64>>,
}

impl Audit {
    pub(crate) fn new(node: Node) -> Self {
        Self {
            node,
            queue: watch::Sender::default(),
            denied: Mutex::default(),
        }
    }

    pub(crate) fn record(&self, event: &Event) {
        event.log();
        let json = event.to_json(self.node.me_and_committer().0.0);
        self.queue.send_modify(|queue| {
            if queue.iter().map(String::len).sum::<usize>() < QUEUE_BYTES_MAX {
                queue.push_back(json);
            } else {
                report_dropped(1, "the queue is full");
            }
        });
    }

    pub(crate) fn count(&self, mut group: Denied) {
        let mut denied = self.denied.lock();
        if denied.len() >= GROUPS_MAX && !denied.contains_key(&group) {
            group = Denied {
                reason: group.reason,
                ..Denied::default()
            };
        }
        *denied.entry(group).or_default() += 1;
    }

    /// Records one event for each group of refused requests.
    pub(crate) fn close_window(&self) {
        let denied = std::mem::take(&mut *self.denied.lock());
        for (group, count) in denied {
            let mut event = Event::new("access.denied", group.client);
            event.key_id = group.key_id;
            event.fail(group.reason);
            event.detail("endpoint", group.endpoint.into());
            event.detail("count", count.into());
            self.record(&event);
        }
    }

    /// Waits a short time for the queue to be stored.
    pub(crate) async fn stored(&self) {
        let mut queue = self.queue.subscribe();
        if timeout(STORE_WAIT, queue.wait_for(VecDeque::is_empty))
            .await
            .is_err()
        {
            tracing::warn!("audit events are not stored yet; until then they are only in this log");
        }
    }

    pub(crate) async fn run(&self) {
        let windows = async {
            loop {
                sleep(WINDOW).await;
                self.close_window();
            }
        };
        tokio::join!(windows, self.store_queue());
    }

    async fn store_queue(&self) {
        let mut queue = self.queue.subscribe();
        while queue.wait_for(|queue| !queue.is_empty()).await.is_ok() {
            let events: Vec<_> = queue
                .borrow()
                .iter()
                .take(BATCH_EVENTS_MAX)
                .cloned()
                .collect();
            while let Err(error) = self.store(&events).await {
                tracing::debug!(%error, "cannot store audit events; will retry");
                sleep(RETRY_PAUSE).await;
            }
            self.queue
                .send_modify(|queue| drop(queue.drain(..events.len())));
        }
    }

    /// Bypasses rate limits and redaction rules, which are meant for tenants' events.
    async fn store(&self, events: &[String]) -> anyhow::Result<()> {
        let body = format!("[{}]", events.join(","));
        let (_, native) = registry::by_path("/v1/native").expect("invariant: it is registered");
        let context = watershed_sources::Context::new(
            TenantId::new(AUDIT_TENANT)?,
            now_us(),
            uuid::Uuid::now_v7().to_string(),
        );
        let rows = native.transform(body.as_bytes(), &context)?;
        if let Some(batch) = rows.batch {
            let permit = self.node.budget().admit(body.len())?;
            self.node.append(batch, permit).await?;
        }
        if rows.rejects.count > 0 {
            report_dropped(rows.rejects.count, &rows.rejects.summary());
        }
        Ok(())
    }
}

fn report_dropped(count: u64, reason: &str) {
    metrics::counter!("watershed_audit_dropped_total").increment(count);
    tracing::error!(
        count,
        reason,
        "audit events were not stored; they are only in this log"
    );
}
