//! Authenticates keys against this node's copy of the control log.
//!
//! The copy may lag, so it is trusted only under a lease: the control leader must have confirmed
//! it within the last second. That bounds the life of a revoked key even on a node that is cut
//! off. An unknown key is refused only after a confirmation that started after the request, so a
//! new key works on every node at once. Without a confirmation the response is 503, which
//! exporters retry; they drop data on 401. Requests trigger the confirmations and share them, so
//! an idle node sends none. The admin key of the settings needs no confirmation.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};
use watershed_actors::{KeyLog, Node, Replica};
use watershed_cluster::{ControlView, Key};
use watershed_schema::proto::key_change::Change;
use watershed_schema::proto::{ApiKey, KeyChange, UsedKeys};

use crate::denial::Denial;
use crate::rate::{Rate, Rates};
use crate::refusal::Refusal;
use crate::settings::AuthSettings;
use crate::{now_ms, rights, token};

const LEASE: Duration = Duration::from_millis(900);
const RENEW_AFTER: Duration = Duration::from_millis(450);
/// The longest wait of a request for a confirmation; long enough for an election.
const CONFIRM_DEADLINE: Duration = Duration::from_secs(3);
/// After this, an attempt starts again, in case it waits for a frozen leader.
const ATTEMPT_DEADLINE: Duration = Duration::from_millis(1_500);
/// Bounds the load that unknown keys can put on the control leader.
const ATTEMPT_PAUSE: Duration = Duration::from_millis(20);
const REPORT_EVERY: Duration = Duration::from_secs(10);
const LAST_USE_PRECISION_MS: i64 = 3_600_000;
/// The id of the settings' admin key in logs and audit events.
const ADMIN_KEY_ID: &str = "admin_key";

pub(crate) struct Keyring {
    pub(crate) settings: AuthSettings,
    pub(crate) log: KeyLog,
    view: watch::Receiver<Arc<ControlView>>,
    admin: Option<Arc<Key>>,
    /// The start of the latest successful confirmation.
    confirmed: watch::Sender<Option<Instant>>,
    confirmation_wanted: Notify,
    usage: Mutex<BTreeMap<String, Arc<Usage>>>,
}

/// The use of one key on this node.
pub(crate) struct Usage {
    last_at_ms: AtomicI64,
    pub(crate) quota: Option<Rates>,
}

impl Usage {
    pub(crate) fn touch(&self, now_ms: i64) {
        self.last_at_ms.store(now_ms, Ordering::Relaxed);
    }
}

impl Keyring {
    pub(crate) fn new(settings: AuthSettings, log: KeyLog) -> Self {
        let admin = settings.admin_key.as_ref().map(|key| {
            let record = ApiKey {
                id: ADMIN_KEY_ID.to_owned(),
                scopes: vec![rights::ADMIN.to_owned()],
                tenants: vec![rights::ALL.to_owned()],
                ..ApiKey::default()
            };
            let sha256 = key.0.as_ref().to_vec().into();
            Arc::new(Key { record, sha256 })
        });
        Self {
            settings,
            view: log.watch(),
            log,
            admin,
            confirmed: watch::Sender::new(None),
            confirmation_wanted: Notify::new(),
            usage: Mutex::default(),
        }
    }

    pub(crate) fn has_keys(&self) -> bool {
        !self.view.borrow().keys.is_empty()
    }

    pub(crate) fn is_open(&self) -> bool {
        self.settings.is_open(self.has_keys())
    }

    fn get(&self, id: &str) -> Option<Arc<Key>> {
        self.view.borrow().keys.get(id).cloned()
    }

    /// Returns the key with this text, which may be revoked or expired.
    pub(crate) async fn identify(&self, text: &str) -> Result<Arc<Key>, Refusal> {
        let hash = token::hash(text);
        let is_it = |key: &Arc<Key>| token::matches(&hash, &key.sha256);
        if let Some(admin) = self.admin.as_ref().filter(|admin| is_it(admin)) {
            return Ok(Arc::clone(admin));
        }
        let id = token::id_of(text).ok_or(Denial::InvalidKey)?;
        let known = self.has_lease().then(|| self.get(id)).flatten();
        let key = match known {
            Some(key) => Some(key),
            None => {
                self.confirm().await?;
                self.get(id)
            }
        };
        Ok(key.filter(is_it).ok_or(Denial::InvalidKey)?)
    }

    fn has_lease(&self) -> bool {
        let age = self.confirmed.borrow().map_or(LEASE, |at| at.elapsed());
        if age > RENEW_AFTER {
            self.confirmation_wanted.notify_one();
        }
        age < LEASE
    }

    /// Waits until this node has every change that was committed before the call.
    pub(crate) async fn confirm(&self) -> Result<(), Refusal> {
        let since = Some(Instant::now());
        let mut confirmed = self.confirmed.subscribe();
        self.confirmation_wanted.notify_one();
        match timeout(CONFIRM_DEADLINE, confirmed.wait_for(|at| *at >= since)).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(Refusal::Unavailable(
                "cannot check the API key: this node is not up to date with the control log; retry"
                    .to_owned(),
            )),
        }
    }

    pub(crate) async fn confirm_on_demand(&self) {
        loop {
            self.confirmation_wanted.notified().await;
            let started = Instant::now();
            if let Ok(Ok(_)) = timeout(ATTEMPT_DEADLINE, self.log.read()).await {
                self.confirmed.send_replace(Some(started));
            } else if self.confirmed.receiver_count() > 0 {
                self.confirmation_wanted.notify_one();
            }
            sleep(ATTEMPT_PAUSE).await;
        }
    }

    /// Returns when the key is revoked or expires; without a key, when the node stops being open.
    pub(crate) async fn ended(self: Arc<Self>, key: Option<Arc<Key>>) -> Denial {
        /// The system clock may be set in the meantime.
        const WAIT_MS_MAX: u64 = 60_000;
        let (mut view, mut sign_in) = (self.view.clone(), self.settings.sign_in.subscribe());
        loop {
            view.mark_unchanged();
            let now = now_ms();
            let expires_at_ms = match self.expiry(key.as_deref(), now) {
                Ok(at_ms) => at_ms,
                Err(denial) => return denial,
            };
            let wait = Duration::from_millis(expires_at_ms.abs_diff(now).min(WAIT_MS_MAX));
            tokio::select! {
                Ok(()) = view.changed() => {}
                Ok(()) = sign_in.changed(), if key.is_none() => {}
                () = sleep(wait), if expires_at_ms != 0 => {}
                else => return std::future::pending().await,
            }
        }
    }

    /// The current expiry of a caller's access; 0 = never.
    pub(crate) fn expiry(&self, key: Option<&Key>, now_ms: i64) -> Result<i64, Denial> {
        match key.map(|key| key.record.id.as_str()) {
            None if !self.is_open() => Err(Denial::MissingKey),
            None | Some(ADMIN_KEY_ID) => Ok(0),
            Some(id) => {
                let key = self.get(id).ok_or(Denial::InvalidKey)?;
                rights::check_valid(&key.record, now_ms)?;
                Ok(key.record.expires_at_ms)
            }
        }
    }

    pub(crate) fn usage(&self, key: &ApiKey) -> Arc<Usage> {
        let mut all = self.usage.lock();
        if let Some(usage) = all.get(&key.id) {
            return Arc::clone(usage);
        }
        let usage = Arc::new(Usage {
            last_at_ms: AtomicI64::new(0),
            quota: self.quota(key),
        });
        all.insert(key.id.clone(), Arc::clone(&usage));
        usage
    }

    fn quota(&self, key: &ApiKey) -> Option<Rates> {
        let rate = self.settings.rate_of(key);
        (rate != Rate::default()).then(|| Rates::new(rate, self.settings.burst))
    }

    /// Returns the record with the last use on this node, which the log may not have yet.
    pub(crate) fn describe(&self, key: &Key) -> ApiKey {
        let mut record = key.record.clone();
        if let Some(usage) = self.usage.lock().get(&record.id) {
            let here = usage.last_at_ms.load(Ordering::Relaxed);
            record.last_used_at_ms = record.last_used_at_ms.max(here);
        }
        record
    }

    /// Writes the first use of each key in each clock hour to the log, so busy keys share an entry.
    pub(crate) async fn report_usage(&self, node: &Node) {
        let hour = |at_ms: i64| at_ms / LAST_USE_PRECISION_MS;
        loop {
            sleep(REPORT_EVERY).await;
            let (mut ids, mut at_ms) = (Vec::new(), 0);
            self.usage.lock().retain(|id, usage| {
                let Some(key) = self.get(id) else {
                    return id == ADMIN_KEY_ID;
                };
                let used_at_ms = usage.last_at_ms.load(Ordering::Relaxed);
                if hour(used_at_ms) > hour(key.record.last_used_at_ms) {
                    ids.push(id.clone());
                    at_ms = at_ms.max(used_at_ms);
                }
                true
            });
            if ids.is_empty() || node.replicas().iter().any(Replica::is_full) {
                continue;
            }
            let change = Some(Change::Used(UsedKeys { ids }));
            if let Err(error) = self.log.change(KeyChange { at_ms, change }).await {
                tracing::debug!(%error, "cannot record the last use of keys; will retry");
            }
        }
    }
}
