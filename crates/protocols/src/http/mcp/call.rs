//! The client of a call, and links to its tenant's console.

use std::sync::Arc;

use http::request::Parts;
use url::form_urlencoded::Serializer;
use watershed_access::Access;
use watershed_schema::TenantId;
use watershed_service::{Caller, Refusal, Service};

use crate::http::Context;
use crate::http::address::Address;

#[derive(Clone)]
pub(super) struct Call {
    pub(super) service: Service,
    pub(super) caller: Arc<Caller>,
    tenant: TenantId,
    /// The address under which people reach the HTTP port.
    url: String,
}

impl Call {
    pub(super) fn new(
        context: &Context,
        caller: Arc<Caller>,
        request: &Parts,
    ) -> Result<Self, Refusal> {
        let settings = &context.settings;
        let url = if settings.external_url.is_empty() {
            let address = Address::of(request)?;
            let is_secure = settings.has_tls || address.is_secure;
            let scheme = if is_secure { "https" } else { "http" };
            format!("{scheme}://{}", address.host_and_prefix)
        } else {
            settings.external_url.trim_end_matches('/').to_owned()
        };
        Ok(Self {
            service: context.service.clone(),
            tenant: caller.tenant_for(Access::Query)?,
            caller,
            url,
        })
    }

    /// The URL of a view of the console. Empty parameters are left out.
    pub(super) fn link(&self, view: &str, parameters: &[(&str, &str)]) -> String {
        let mut query = Serializer::new(String::new());
        query.extend_pairs(parameters.iter().filter(|(_, value)| !value.is_empty()));
        query.append_pair("tenant", self.tenant.as_str());
        format!("{}/console/{view}?{}", self.url, query.finish())
    }
}
