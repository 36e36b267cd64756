//! The API key and the tenant of a client's calls.

use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;

use crate::Error;

/// A connection that adds the key and the tenant to every call; see [`crate::Client::transport`].
pub type Service = InterceptedService<Channel, Credentials>;

/// Adds the key and the tenant to every call.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Credentials {
    authorization: Option<MetadataValue<Ascii>>,
    tenant: Option<MetadataValue<Ascii>>,
}

impl Credentials {
    pub(crate) fn set_tenant(&mut self, tenant: &str) -> Result<(), Error> {
        let invalid = |_invalid| Error::Tenant(tenant.to_owned());
        self.tenant = Some(tenant.parse().map_err(invalid)?);
        Ok(())
    }

    pub(crate) fn set_key(&mut self, key: &str) -> Result<(), Error> {
        let is_token = !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_graphic());
        let value = format!("Bearer {key}").parse().ok().filter(|_| is_token);
        let mut value: MetadataValue<Ascii> = value.ok_or_else(|| {
            Error::Endpoint("API key: must be one word of printable ASCII".to_owned())
        })?;
        // Keeps the key out of `Debug` output.
        value.set_sensitive(true);
        self.authorization = Some(value);
        Ok(())
    }
}

impl Interceptor for Credentials {
    fn call(
        &mut self,
        mut request: tonic::Request<()>,
    ) -> Result<tonic::Request<()>, tonic::Status> {
        let metadata = request.metadata_mut();
        if let Some(authorization) = &self.authorization {
            metadata.insert("authorization", authorization.clone());
        }
        if let Some(tenant) = &self.tenant {
            metadata.insert("x-scope-orgid", tenant.clone());
        }
        Ok(request)
    }
}
