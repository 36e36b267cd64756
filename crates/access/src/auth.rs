//! Turns a credential into a caller.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio_util::task::AbortOnDropHandle;
use watershed_actors::Node;
use watershed_cluster::Key;
use watershed_schema::TenantId;
use watershed_schema::proto::CreatedKey;
use watershed_supervision::boxed;
use watershed_supervision::restarted;

use crate::audit::Audit;
use crate::caller::Caller;
use crate::denial::Denial;
use crate::keyring::Keyring;
use crate::marker::Marker;
use crate::refusal::Refusal;
use crate::rights::Access;
use crate::settings::AuthSettings;
use crate::sign_in::{Callback, SignIn};
use crate::{now_ms, rights, token};

const MARK_AGAIN: Duration = Duration::from_secs(60);

/// The part of a request or a handshake that identifies its client.
#[derive(Clone, Copy)]
pub struct Credential<'a> {
    /// The text of an API key.
    pub key: Option<&'a str>,
    /// The origin of the page, empty if unknown. `None` where public keys are not valid.
    pub origin: Option<&'a str>,
    /// The client's address, for audit events.
    pub client: Option<IpAddr>,
    /// The route or protocol, for audit events.
    pub endpoint: &'static str,
}

/// The access control of a node. Cheap to clone; its tasks end with the last clone.
#[derive(Clone)]
pub struct Auth {
    keyring: Arc<Keyring>,
    audit: Arc<Audit>,
    _tasks: Arc<AbortOnDropHandle<()>>,
}

impl Auth {
    /// The node must have read the control log.
    pub fn start(settings: AuthSettings, node: &Node) -> Self {
        let marker = settings.marker.clone();
        let keyring = Arc::new(Keyring::new(settings, node.key_log()));
        let audit = Arc::new(Audit::new(node.clone()));
        let tasks = tokio::spawn({
            let (keyring, audit, node) = (Arc::clone(&keyring), Arc::clone(&audit), node.clone());
            async move {
                tokio::join!(
                    restarted("key-confirmation", || keyring.confirm_on_demand()),
                    restarted("key-usage", || keyring.report_usage(&node)),
                    restarted("audit", || audit.run()),
                    restarted("key-marker", || mark_first_key(&keyring, marker.clone())),
                );
            }
        });
        let auth = Self {
            keyring,
            audit,
            _tasks: Arc::new(AbortOnDropHandle::new(tasks)),
        };
        if let Some(warning) = auth.warning() {
            tracing::warn!("{warning}");
        }
        auth
    }

    fn caller(&self, endpoint: &'static str, client: Option<IpAddr>) -> Caller {
        Caller {
            keyring: Arc::clone(&self.keyring),
            audit: Arc::clone(&self.audit),
            key: None,
            is_internal: false,
            client,
            endpoint,
            wrong_origin: None,
            tenant: None,
            usage: OnceLock::new(),
            event: Mutex::default(),
        }
    }

    /// The node itself, with the rights to query and to write the events of one tenant.
    #[must_use]
    pub fn internal(&self, tenant: TenantId) -> Caller {
        Caller {
            is_internal: true,
            tenant: Some(Ok(tenant)),
            ..self.caller("internal", None)
        }
    }

    /// Identifies the client of a request or a connection. Its operations check its rights.
    #[boxed]
    pub async fn authenticate<'a>(&'a self, credential: Credential<'a>) -> Result<Caller, Refusal> {
        let mut caller = self.caller(credential.endpoint, credential.client);
        caller.key = match self.identify(credential.key).await {
            Err(Refusal::Denied(denial)) => return Err(caller.deny(denial)),
            identified => identified?,
        };
        let Some(key) = &caller.key else {
            return Ok(caller);
        };
        rights::check_valid(&key.record, now_ms()).map_err(|denial| caller.deny(denial))?;
        if !key.record.origins.is_empty() {
            caller.wrong_origin = match credential.origin {
                Some(origin) => rights::check_origin(&key.record, origin).err(),
                None => Some(Denial::PublicKey),
            };
        }
        Ok(caller)
    }

    /// Returns the caller's key, or `None` when the node is open.
    async fn identify(&self, text: Option<&str>) -> Result<Option<Arc<Key>>, Refusal> {
        let keyring = &self.keyring;
        if keyring.settings.is_off() {
            return Ok(None);
        }
        // It may be the cluster's first key. Ignoring it would select the wrong tenant.
        if keyring.is_open() && text.and_then(token::id_of).is_some() {
            keyring.confirm().await?;
        }
        if keyring.is_open() {
            return Ok(None);
        }
        let text = text.ok_or(Denial::MissingKey)?;
        keyring.identify(text).await.map(Some)
    }

    /// Whether requests need no key.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.keyring.is_open()
    }

    /// The provider of sign-in.
    pub fn sign_in(&self) -> Result<Arc<SignIn>, Refusal> {
        let off =
            || Refusal::NotFound("sign-in is off: the setting oidc.issuer is empty".to_owned());
        let provider = self.keyring.settings.sign_in.borrow().clone();
        provider.ok_or_else(off)
    }

    /// Exchanges the provider's code for an identity, and that for a key.
    #[boxed]
    pub async fn finish_sign_in(
        &self,
        client: Option<IpAddr>,
        callback: &Callback<'_>,
    ) -> Result<CreatedKey, Refusal> {
        let (sign_in, caller) = (self.sign_in()?, self.caller("sign-in", client));
        // Refusals before an identity is known are only counted, because anyone can cause them.
        let identity = sign_in
            .identify(callback)
            .await
            .inspect_err(|_| caller.count_denial("sign_in"))?;
        let call = caller.audited("signed_in", Access::KeyAdmin);
        caller.audit_name(&identity.name());
        caller.audit_detail("subject", identity.subject.as_str());
        let is_own = |name: &str| identity.has_name(name);
        let created = match sign_in.key_for(&identity) {
            Ok(request) => caller.create_personal_key(request, is_own).await,
            Err(refusal) => Err(refusal),
        };
        call.finish(created.as_ref().err().map(ToString::to_string))
            .await;
        created
    }

    /// Replaces the provider. That can close the node, which ends all callers without a key.
    ///
    /// It never opens the node, because a settings file that is empty by accident would do that.
    pub fn replace_sign_in(&self, sign_in: Option<SignIn>) -> anyhow::Result<()> {
        let (settings, was_open) = (&self.keyring.settings, self.is_open());
        let is_open = settings.is_open_with(self.keyring.has_keys(), sign_in.is_some());
        anyhow::ensure!(
            was_open || !is_open,
            "oidc.issuer: without it this node would be open to all clients, because it has no key; restart it if you want that"
        );
        settings.sign_in.send_replace(sign_in.map(Arc::new));
        if was_open && !is_open {
            tracing::info!("sign-in is on: requests without a key are now refused");
        }
        Ok(())
    }

    /// A message for the operator while the node is open to the network or closed to all clients.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        self.keyring.settings.warning(self.keyring.has_keys())
    }

    /// Stores the audit events that are still in memory.
    #[boxed]
    pub async fn stop(&self) {
        self.audit.close_window();
        self.audit.stored().await;
    }
}

/// Records outside the control log that the cluster has a key.
async fn mark_first_key(keyring: &Keyring, marker: Marker) {
    let mut view = keyring.log.watch();
    if view.wait_for(|view| !view.keys.is_empty()).await.is_err() {
        return;
    }
    while let Err(error) = marker.write() {
        tracing::warn!("cannot record that API keys exist: {error:#}");
        tokio::time::sleep(MARK_AGAIN).await;
    }
}
