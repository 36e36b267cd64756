//! Access control: one middleware in front of both routers.
//!
//! It looks a request up in the table of [`endpoints`], authenticates its key, checks scope,
//! origin and tenant, and writes the tenant into `x-scope-orgid`. Handlers read only that header
//! and never see a key. A route without a table entry is not served in any mode.
//!
//! The few things that handlers need from the caller (its quota, details for the audit event, the
//! end of a WebSocket) go through a task-local value; see [`caller`].

mod audit;
mod body;
mod caller;
mod credential;
mod denial;
mod endpoints;
mod grant;
mod keyring;
pub(crate) mod lost_keys;
mod middleware;
mod new_lake;
mod rights;
mod service;
mod settings;
mod token;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use tokio_util::task::AbortOnDropHandle;
use watershed_actors::Node;
use watershed_actors::now_us;
use watershed_client::services::key_service_server::KeyServiceServer;
use watershed_lake::Lake;

pub(crate) use caller::{
    access_ended, audit_detail, audit_failure, check_quota, disclose, is_operator, quota,
};
pub(crate) use denial::Denial;
pub(crate) use rights::AUDIT_TENANT;
pub(crate) use settings::AuthSettings;
pub use settings::check_access;
pub(crate) use token::Redacting;

use crate::listen::Port;
use audit::Audit;
use keyring::Keyring;
use lost_keys::Marker;
use middleware::Guard;
use new_lake::NewLake;

const MARK_AGAIN: Duration = Duration::from_secs(60);

/// The access control of a node. Cheap to clone; its tasks end with the last clone.
#[derive(Clone)]
pub(crate) struct Auth {
    keyring: Arc<Keyring>,
    audit: Arc<Audit>,
    new_lake: Option<NewLake>,
    _tasks: Arc<AbortOnDropHandle<()>>,
}

impl Auth {
    /// The node must have read the control log. `new_lake` is one that its folder has not used before.
    pub(crate) fn start(settings: AuthSettings, node: &Node, new_lake: Option<Arc<Lake>>) -> Self {
        let marker = settings.marker.clone();
        let keyring = Arc::new(Keyring::new(settings, node.key_log()));
        let audit = Arc::new(Audit::new(node.clone()));
        let tasks = tokio::spawn({
            let (keyring, audit, node) = (Arc::clone(&keyring), Arc::clone(&audit), node.clone());
            async move {
                tokio::join!(
                    keyring.confirm_on_demand(),
                    keyring.report_usage(&node),
                    audit.run(),
                    mark_first_key(&keyring, marker),
                );
            }
        });
        let auth = Self {
            keyring,
            audit,
            new_lake: new_lake.map(|lake| NewLake {
                lake,
                node: node.clone(),
            }),
            _tasks: Arc::new(AbortOnDropHandle::new(tasks)),
        };
        if let Some(warning) = auth.warning() {
            tracing::warn!("{warning}");
        }
        auth
    }

    /// Puts every route of a port behind the middleware.
    pub(crate) fn guard(&self, port: Port, router: Router) -> Router {
        let guard = Arc::new(Guard {
            port,
            keyring: Arc::clone(&self.keyring),
            audit: Arc::clone(&self.audit),
            new_lake: self.new_lake.clone(),
        });
        router.route_layer(axum::middleware::from_fn_with_state(
            guard,
            middleware::handle,
        ))
    }

    pub(crate) fn key_service(&self) -> KeyServiceServer<service::KeyApi> {
        KeyServiceServer::new(service::KeyApi(Arc::clone(&self.keyring)))
    }

    /// A message for the operator while the node is open to the network or closed to all clients.
    pub(crate) fn warning(&self) -> Option<String> {
        self.keyring.settings.warning(self.keyring.has_keys())
    }

    /// Stores the audit events that are still in memory.
    pub(crate) async fn stop(&self) {
        self.audit.close_window();
        self.audit.stored().await;
    }
}

/// Records outside the control log that the cluster has a key.
async fn mark_first_key(keyring: &Keyring, marker: Marker) {
    let required = metrics::gauge!("watershed_auth_required");
    required.set(u8::from(!keyring.is_open()));
    let mut view = keyring.log.watch();
    if view.wait_for(|view| !view.keys.is_empty()).await.is_err() {
        return;
    }
    required.set(u8::from(!keyring.is_open()));
    while let Err(error) = marker.write() {
        tracing::warn!("cannot record that API keys exist: {error:#}");
        tokio::time::sleep(MARK_AGAIN).await;
    }
}

fn now_ms() -> i64 {
    now_us() / 1000
}
