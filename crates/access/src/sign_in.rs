//! Sign-in with OpenID Connect, by the code flow with PKCE (`docs/operate/sign-in.md`).
//!
//! The browser's tab keeps one random secret, from which state, nonce and verifier follow. No node
//! keeps anything, so any can finish a sign-in, and no key is ever in a URL or a cookie.

mod identity;
mod provider;
mod rules;

use std::time::Duration;

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use tokio::sync::Semaphore;
use url::Url;
use watershed_schema::proto::CreateKeyRequest;
use watershed_supervision::boxed;

use crate::refusal::Refusal;
use crate::token;
use identity::Identity;
use provider::Provider;
pub use rules::SignInRule;

/// Anyone can start a sign-in, and each makes requests to the provider.
const AT_ONCE: usize = 16;

/// The settings `[oidc]`.
#[derive(Clone, Default)]
pub struct SignInSettings {
    pub issuer: String,
    pub client_id: String,
    /// Empty for a public client.
    pub client_secret: String,
    /// The addresses of the console's page `sign-in`.
    pub redirect_urls: Vec<String>,
    pub scopes: Vec<String>,
    /// A name, or a path with dots.
    pub groups_claim: String,
    /// Whether an address without a claim about its verification is verified.
    pub trust_email: bool,
    pub key_lifetime: Duration,
    pub rules: Vec<SignInRule>,
}

/// The provider, and the rules for its identities.
pub struct SignIn {
    settings: SignInSettings,
    provider: Provider,
    turns: Semaphore,
}

/// The provider's response, and what the tab has kept.
pub struct Callback<'a> {
    pub secret: &'a str,
    pub redirect_url: &'a str,
    pub code: &'a str,
    pub state: &'a str,
    /// Empty if the provider sends none (RFC 9207).
    pub issuer: &'a str,
}

fn derive(secret: &str, purpose: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
    URL_SAFE_NO_PAD.encode(hmac::sign(&key, purpose.as_bytes()))
}

fn refused(reason: impl std::fmt::Display) -> Refusal {
    Refusal::Forbidden(format!("sign-in refused: {reason}"))
}

impl SignIn {
    /// Checks the settings, without asking the provider.
    pub fn new(settings: SignInSettings) -> anyhow::Result<Self> {
        provider::secure_url(&settings.issuer).map_err(|error| error.context("issuer"))?;
        anyhow::ensure!(
            !settings.client_id.is_empty(),
            "client_id: is required with issuer"
        );
        let is_page = |url: &String| Url::parse(url).is_ok() && url.ends_with("/console/sign-in");
        anyhow::ensure!(
            !settings.redirect_urls.is_empty() && settings.redirect_urls.iter().all(is_page),
            "redirect_urls: needs addresses such as https://watershed.example/console/sign-in"
        );
        let days = settings.key_lifetime.as_secs() / 86_400;
        anyhow::ensure!(
            settings.key_lifetime.as_secs() > 0 && days <= 90,
            "key_lifetime: must be 1s to 90d"
        );
        anyhow::ensure!(
            !settings.rules.is_empty(),
            "rules: without one, no person could sign in"
        );
        for (at, rule) in settings.rules.iter().enumerate() {
            rule.check()
                .map_err(|error| error.context(format!("rules[{at}]")))?;
        }
        Ok(Self {
            settings,
            provider: Provider::default(),
            turns: Semaphore::new(AT_ONCE),
        })
    }

    /// Returns the provider's address for the browser, and the secret that the tab must keep.
    #[boxed]
    pub async fn start(&self, redirect_url: &str) -> Result<(String, String), Refusal> {
        self.check_redirect(redirect_url)?;
        let _turn = self.turn()?;
        let metadata = self.provider.metadata(&self.settings).await?;
        let mut random = [0; 32];
        aws_lc_rs::rand::fill(&mut random).map_err(Refusal::unavailable)?;
        let secret = URL_SAFE_NO_PAD.encode(random);
        let challenge = URL_SAFE_NO_PAD.encode(token::hash(&derive(&secret, "verifier")));
        let mut url = metadata.authorization_url()?;
        url.query_pairs_mut().extend_pairs([
            ("response_type", "code"),
            ("client_id", &self.settings.client_id),
            ("redirect_uri", redirect_url),
            ("scope", &self.settings.scopes.join(" ")),
            ("state", &derive(&secret, "state")),
            ("nonce", &derive(&secret, "nonce")),
            ("code_challenge", &challenge),
            ("code_challenge_method", "S256"),
        ]);
        Ok((url.into(), secret))
    }

    /// The key that the rules give to a person.
    pub(crate) fn key_for(&self, identity: &Identity) -> Result<CreateKeyRequest, Refusal> {
        let (settings, name) = (&self.settings, identity.name());
        let Some((scopes, tenants)) = rules::rights(&settings.rules, identity) else {
            let reasons = rules::mismatches(&settings.rules, identity);
            tracing::warn!("no rule of sign-in matches {name}. {reasons}");
            return Err(refused(format!(
                "no rule gives {name} access; ask an admin, who finds the reason in the node's log"
            )));
        };
        Ok(CreateKeyRequest {
            name,
            scopes,
            tenants,
            expires_in_ms: settings.key_lifetime.as_millis().try_into().unwrap_or(1),
            ..CreateKeyRequest::default()
        })
    }

    /// Exchanges the code for an identity.
    pub(crate) async fn identify(&self, callback: &Callback<'_>) -> Result<Identity, Refusal> {
        self.check_redirect(callback.redirect_url)?;
        if callback.secret.is_empty() || callback.state != derive(callback.secret, "state") {
            return Err(refused("the state is not that of this tab; sign in again"));
        }
        if !callback.issuer.is_empty() && callback.issuer != self.settings.issuer {
            return Err(refused("the response is from another issuer"));
        }
        let _turn = self.turn()?;
        let [verifier, nonce] =
            ["verifier", "nonce"].map(|purpose| derive(callback.secret, purpose));
        let form = [
            ("code", callback.code),
            ("redirect_uri", callback.redirect_url),
            ("code_verifier", &verifier),
        ];
        let claims = self.provider.claims(&self.settings, form, &nonce).await?;
        Ok(Identity::of(&claims, &self.settings))
    }

    fn check_redirect(&self, url: &str) -> Result<(), Refusal> {
        if self.settings.redirect_urls.iter().any(|known| known == url) {
            return Ok(());
        }
        Err(refused(format!(
            "the return address {url:.200} is not in the setting oidc.redirect_urls"
        )))
    }

    fn turn(&self) -> Result<tokio::sync::SemaphorePermit<'_>, Refusal> {
        self.turns
            .try_acquire()
            .map_err(|_busy| Refusal::Overloaded {
                reason: format!("{AT_ONCE} sign-ins are under way; try again"),
                retry_after: Duration::from_secs(1),
            })
    }
}
