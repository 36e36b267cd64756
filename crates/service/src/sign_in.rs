//! Sign-in, which needs no caller because it makes one's key.

use std::net::IpAddr;

use watershed_access::{Callback, Refusal};
use watershed_schema::proto::CreatedKey;
use watershed_supervision::boxed;

use crate::Service;

impl Service {
    /// Whether people can sign in with a provider.
    #[must_use]
    pub fn has_sign_in(&self) -> bool {
        self.auth().sign_in().is_ok()
    }

    /// As [`watershed_access::SignIn::start`].
    #[boxed]
    pub async fn start_sign_in(&self, redirect_url: &str) -> Result<(String, String), Refusal> {
        Box::pin(self.auth().sign_in()?.start(redirect_url)).await
    }

    /// As [`watershed_access::Auth::finish_sign_in`].
    #[boxed]
    pub async fn finish_sign_in(
        &self,
        client: Option<IpAddr>,
        callback: &Callback<'_>,
    ) -> Result<CreatedKey, Refusal> {
        self.auth().finish_sign_in(client, callback).await
    }
}
