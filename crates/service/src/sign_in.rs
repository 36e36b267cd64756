//! Sign-in, which needs no caller because it makes one's key.

use std::net::IpAddr;
use std::sync::Arc;

use watershed_access::{Callback, Refusal, SignIn};
use watershed_schema::proto::CreatedKey;

use crate::Service;

impl Service {
    fn provider(&self) -> Result<Arc<SignIn>, Refusal> {
        let off =
            || Refusal::NotFound("sign-in is off: the setting oidc.issuer is empty".to_owned());
        self.auth().sign_in().ok_or_else(off)
    }

    /// Whether people can sign in with a provider.
    #[must_use]
    pub fn has_sign_in(&self) -> bool {
        self.auth().sign_in().is_some()
    }

    /// As [`SignIn::start`].
    pub async fn start_sign_in(&self, redirect_url: &str) -> Result<(String, String), Refusal> {
        Box::pin(self.provider()?.start(redirect_url)).await
    }

    /// As [`SignIn::finish`].
    pub async fn finish_sign_in(
        &self,
        client: Option<IpAddr>,
        callback: &Callback<'_>,
    ) -> Result<CreatedKey, Refusal> {
        Box::pin(self.provider()?.finish(self.auth(), client, callback)).await
    }
}
