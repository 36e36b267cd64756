//! Settings of sign-in.

use serde::{Deserialize, Serialize};
use watershed_access::{SignIn, SignInRule, SignInSettings};
use watershed_lake::Secret;

use super::{ConfigError, DurationSetting, range};

/// Sign-in with OpenID Connect; `WATERSHED_OIDC_CLIENT_SECRET` is `client_secret`. Give all nodes the same.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct OidcConfig {
    /// The provider's issuer, such as `https://accounts.google.com`. Empty: no sign-in.
    pub issuer: String,
    /// The client that is registered with the provider.
    pub client_id: String,
    /// Its secret. Empty for a public client.
    pub client_secret: Secret,
    /// The console's addresses with `/console/sign-in`, as they are registered with the provider.
    pub redirect_urls: Vec<String>,
    /// The scopes to request from the provider. Some send groups only with `groups`, and others refuse that scope.
    pub scopes: Vec<String>,
    /// The claim that lists a person's groups, or a path to it such as `realm_access.roles`.
    pub groups_claim: String,
    /// Count an address as verified if the provider sends no claim about that. Set it only if people cannot choose their address there.
    pub trust_email: bool,
    /// Time after which a person must sign in again.
    pub key_lifetime: DurationSetting,
    /// The tenants and scopes of groups, domains and addresses: `[[oidc.rules]]`, in the file only.
    pub rules: Vec<SignInRule>,
}

impl Default for OidcConfig {
    fn default() -> Self {
        Self {
            issuer: String::new(),
            client_id: String::new(),
            client_secret: Secret::default(),
            redirect_urls: Vec::new(),
            scopes: vec!["openid".to_owned(), "email".to_owned()],
            groups_claim: "groups".to_owned(),
            trust_email: false,
            key_lifetime: DurationSetting::from_secs(12 * 3_600),
            rules: Vec::new(),
        }
    }
}

impl OidcConfig {
    pub(crate) fn sign_in(&self) -> Result<Option<SignIn>, ConfigError> {
        if self.issuer.is_empty() {
            return Ok(None);
        }
        if !self.scopes.iter().any(|scope| scope == "openid") {
            return range("oidc.scopes", "must have openid");
        }
        let sign_in = SignIn::new(SignInSettings {
            issuer: self.issuer.clone(),
            client_id: self.client_id.clone(),
            client_secret: self.client_secret.reveal().to_owned(),
            redirect_urls: self.redirect_urls.clone(),
            scopes: self.scopes.clone(),
            groups_claim: self.groups_claim.clone(),
            trust_email: self.trust_email,
            key_lifetime: self.key_lifetime.0,
            rules: self.rules.clone(),
        });
        sign_in
            .map(Some)
            .or_else(|error| range("oidc", &format!("{error:#}")))
    }
}
