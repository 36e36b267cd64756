//! The path of a request through access control.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{ConnectInfo, Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use http::header::{CONTENT_LENGTH, ORIGIN, SEC_WEBSOCKET_PROTOCOL};
use http::request::Parts;
use http::{HeaderValue, Method, StatusCode};
use parking_lot::Mutex;
use tonic::{Code, Status};
use watershed_cluster::Key;
use watershed_schema::TenantId;
use watershed_schema::proto::ApiKey;
use watershed_sources::registry::{self, Protocol};

use super::audit::{Audit, Denied, Event};
use super::caller::{CALLER, Caller};
use super::denial::Denial;
use super::endpoints::{self, Access, Endpoint};
use super::keyring::Keyring;
use super::new_lake::NewLake;
use super::{body, credential, now_ms, rights, token};
use crate::listen::Port;
use crate::refusal::Refusal;
use crate::tenant;

pub(super) struct Guard {
    pub(super) port: Port,
    pub(super) keyring: Arc<Keyring>,
    pub(super) audit: Arc<Audit>,
    pub(super) new_lake: Option<NewLake>,
}

pub(super) async fn handle(
    State(guard): State<Arc<Guard>>,
    request: Request,
    next: Next,
) -> Response {
    let entries = endpoints::find(guard.port, request.uri().path());
    match entries.iter().find(|entry| entry.takes(request.method())) {
        Some(endpoint) if guard.is_public(endpoint) => next.run(request).await,
        Some(endpoint) => guard.serve(endpoint, request, next).await,
        None if guard.port == Port::Grpc => Status::unimplemented("unknown method").into_http(),
        None if entries.is_empty() => StatusCode::NOT_FOUND.into_response(),
        // A CORS preflight has no key. Only headers pass, in both directions.
        None if request.method() == Method::OPTIONS => {
            let mut response = next.run(request.map(|_| Body::empty())).await;
            response.headers_mut().remove(CONTENT_LENGTH);
            response.map(|_| Body::empty())
        }
        None => {
            let methods: Vec<_> = entries.iter().map(|entry| entry.method).collect();
            let allow = [(http::header::ALLOW, methods.join(", "))];
            (StatusCode::METHOD_NOT_ALLOWED, allow).into_response()
        }
    }
}

impl Guard {
    fn is_public(&self, endpoint: &Endpoint) -> bool {
        endpoint.access == Access::Public
            || endpoint.access == Access::Metrics && self.keyring.settings.metrics_public
    }

    async fn serve(&self, endpoint: &Endpoint, request: Request, next: Next) -> Response {
        let (mut parts, mut body) = request.into_parts();
        let key = match self.authenticate(endpoint, &mut parts, &mut body).await {
            Ok(key) => key,
            Err(denial) => return self.deny(denial, endpoint, &parts, None),
        };
        let (record, now) = (key.as_ref().map(|key| &key.record), now_ms());
        if let Err(denial) = authorize(record, endpoint, &mut parts, now) {
            return self.deny(denial, endpoint, &parts, record);
        }
        let has_subprotocol = credential::in_subprotocol(&parts.headers).is_some();
        credential::remove(&mut parts.headers);
        let caller = Arc::new(Caller {
            keyring: Arc::clone(&self.keyring),
            usage: record.map(|record| self.keyring.record_use(record, now)),
            event: Mutex::new(audit_event(record, endpoint, &parts)),
            key,
        });
        let audited = endpoint.audit.map(|_| AuditedCall {
            audit: &self.audit,
            caller: &caller,
            // An open node knows no caller, so it only logs, except for changes to keys.
            is_stored: caller.key.is_some() || endpoint.access == Access::KeyAdmin,
        });
        let handled = next.run(Request::from_parts(parts, body));
        let mut response = CALLER.scope(Arc::clone(&caller), handled).await;
        if audited.map(|call| call.finish(&response)).is_some() {
            self.audit.stored().await;
        }
        if has_subprotocol {
            let selected = HeaderValue::from_static(credential::SUBPROTOCOL);
            response
                .headers_mut()
                .insert(SEC_WEBSOCKET_PROTOCOL, selected);
        }
        body::watch(response, self.port, caller)
    }

    /// Returns the caller's key, or `None` when the node is open.
    async fn authenticate(
        &self,
        endpoint: &Endpoint,
        parts: &mut Parts,
        body: &mut Body,
    ) -> Result<Option<Arc<Key>>, Denial> {
        let keyring = &self.keyring;
        if keyring.settings.is_off() {
            return Ok(None);
        }
        let text = credential::in_headers(&parts.headers).or_else(|| {
            credential::parameter(parts, "key").find(|_| endpoint.access == Access::Ingest)
        });
        if keyring.is_open() {
            // It may be the cluster's first key. Ignoring it would select the wrong tenant.
            if text.as_deref().and_then(token::id_of).is_some() {
                keyring.confirm().await?;
            }
            if keyring.is_open() {
                if let Some(lake) = &self.new_lake {
                    lake.check(endpoint).await?;
                }
                return Ok(None);
            }
        }
        let text = match text {
            Some(text) => text,
            None => {
                let (_, source) = registry::by_path(endpoint.path)
                    .filter(|(source, _)| {
                        matches!(source.protocol, Protocol::Segment | Protocol::Browser)
                    })
                    .ok_or(Denial::MissingKey)?;
                let key = Box::pin(credential::in_body(parts, body, source.bytes_max)).await?;
                key.ok_or(Denial::MissingKey)?.into()
            }
        };
        keyring.identify(&text).await.map(Some)
    }

    fn deny(
        &self,
        denial: Denial,
        endpoint: &Endpoint,
        parts: &Parts,
        key: Option<&ApiKey>,
    ) -> Response {
        let reason = denial.reason();
        metrics::counter!("watershed_auth_denied_total", "reason" => reason).increment(1);
        if !matches!(denial, Denial::Undecided(_)) {
            self.audit.count(Denied {
                reason,
                endpoint: Some(endpoint.path),
                key_id: key.map(|key| key.id.clone()),
                client: client(parts),
            });
        }
        match self.port {
            Port::Grpc => Status::from(denial).into_http(),
            Port::Http => denial.to_http(&parts.headers),
        }
    }
}

fn protocol(endpoint: &Endpoint) -> Option<Protocol> {
    registry::by_path(endpoint.path).map(|(source, _)| source.protocol)
}

fn client(parts: &Parts) -> Option<IpAddr> {
    let peer = parts.extensions.get::<ConnectInfo<SocketAddr>>()?;
    Some(peer.0.ip().to_canonical())
}

/// Checks the rights of the key, and leaves the tenant in the header.
fn authorize(
    key: Option<&ApiKey>,
    endpoint: &Endpoint,
    parts: &mut Parts,
    now_ms: i64,
) -> Result<(), Denial> {
    if let Some(key) = key {
        rights::check_valid(key, now_ms)?;
        rights::check_access(key, endpoint.access)?;
        if !key.origins.is_empty() {
            if !matches!(
                protocol(endpoint),
                Some(Protocol::Segment | Protocol::Browser | Protocol::Otlp)
            ) {
                return Err(Denial::PublicKey);
            }
            let origin = parts
                .headers
                .get(ORIGIN)
                .and_then(|value| value.to_str().ok());
            rights::check_origin(key, origin.unwrap_or_default())?;
        }
        if let Some(tenant) = select_tenant(key, endpoint.access, parts)? {
            let value = HeaderValue::from_str(tenant.as_str());
            let value = value.expect("invariant: a tenant name is printable ASCII");
            parts.headers.insert(tenant::NAME, value);
        }
    }
    let writes = matches!(endpoint.access, Access::Ingest | Access::Admin);
    match parts.headers.get(tenant::NAME) {
        Some(tenant) if writes && tenant == rights::AUDIT_TENANT => Err(Denial::AuditReadOnly),
        _ => Ok(()),
    }
}

/// Checks every tenant that the request names, so that it does not matter which a handler reads.
fn select_tenant(key: &ApiKey, access: Access, parts: &Parts) -> Result<Option<TenantId>, Denial> {
    let mut selected = None;
    if parts.headers.contains_key(tenant::NAME) {
        rights::check_tenant(key, selected.insert(tenant::of(&parts.headers)?))?;
    }
    for name in credential::parameter(parts, "tenant") {
        let named =
            TenantId::new(&name).map_err(|error| Refusal::Invalid(format!("tenant: {error}")))?;
        rights::check_tenant(key, &named)?;
        selected.get_or_insert(named);
    }
    if selected.is_none() && matches!(access, Access::Ingest | Access::Query | Access::Admin) {
        rights::check_tenant(key, selected.insert(rights::implied_tenant(key)?))?;
    }
    Ok(selected)
}

fn audit_event(key: Option<&ApiKey>, endpoint: &Endpoint, parts: &Parts) -> Option<Box<Event>> {
    let mut event = Event::new(endpoint.audit?, client(parts));
    event.key_id = key.map(|key| key.id.clone());
    event.key_name = key.map(|key| key.name.clone());
    if endpoint.access == Access::Admin
        && let Ok(tenant) = tenant::of(&parts.headers)
    {
        event.detail("tenant", tenant.as_str().into());
    }
    Some(Box::new(event))
}

/// Records the call when it is dropped, so that a client cannot avoid the audit by disconnecting.
struct AuditedCall<'a> {
    audit: &'a Audit,
    caller: &'a Caller,
    is_stored: bool,
}

impl AuditedCall<'_> {
    fn finish(self, response: &Response) {
        if let Some(event) = self.caller.event.lock().as_mut() {
            match Status::from_header_map(response.headers()) {
                Some(status) if status.code() != Code::Ok => event.fail(status.message()),
                _ if !response.status().is_success() => event.fail(&response.status().to_string()),
                _ => event.is_finished = true,
            }
        }
    }
}

impl Drop for AuditedCall<'_> {
    fn drop(&mut self) {
        match self.caller.event.lock().take() {
            Some(event) if self.is_stored => self.audit.record(&event),
            Some(event) => event.log(),
            None => {}
        }
    }
}
