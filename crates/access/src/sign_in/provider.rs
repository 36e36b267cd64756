//! Requests to the provider, and the checks of its tokens (OpenID Connect Core, section 3.1.3.7).

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, DecodingKey, Validation};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::{Mutex, OnceCell};
use url::{Host, Url};

use super::identity::{self, Claims};
use super::{SignInSettings, refused};
use crate::refusal::Refusal;

const DEADLINE: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 1 << 20;
const METADATA_AGE_MAX: Duration = Duration::from_secs(3_600);
/// A token with an unknown key causes the keys to be read again, at most this often.
const METADATA_AGE_MIN: Duration = Duration::from_secs(5);
/// With a shared secret, whoever knows the client's could make tokens.
const ALGORITHMS: [Algorithm; 9] = {
    use Algorithm::{ES256, ES384, EdDSA, PS256, PS384, PS512, RS256, RS384, RS512};
    [
        RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, EdDSA,
    ]
};

/// The discovery document, with the provider's keys.
#[derive(Deserialize)]
pub(super) struct Metadata {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
    #[serde(skip)]
    keys: Vec<Jwk>,
}

#[derive(Deserialize)]
struct KeySet {
    keys: Vec<Value>,
}

#[derive(Deserialize)]
struct Tokens {
    id_token: String,
    access_token: String,
}

#[derive(Default)]
pub(super) struct Provider {
    /// Made on first use, because loading the certificate authorities takes time.
    http: OnceCell<reqwest::Client>,
    metadata: Mutex<Option<(Instant, Arc<Metadata>)>>,
}

/// Plain HTTP is only for this machine.
pub(super) fn secure_url(text: &str) -> anyhow::Result<Url> {
    let is_secure = |url: &Url| match (url.scheme(), url.host()) {
        ("https", _) | ("http", Some(Host::Domain("localhost"))) => true,
        ("http", Some(Host::Ipv4(address))) => address.is_loopback(),
        ("http", Some(Host::Ipv6(address))) => address.is_loopback(),
        _ => false,
    };
    let url = Url::parse(text).ok().filter(is_secure);
    url.with_context(|| format!("{text:.200} is not a URL with https://"))
}

fn unavailable(error: anyhow::Error) -> Refusal {
    tracing::warn!("the provider of sign-in: {error:#}");
    Refusal::Unavailable("the provider of sign-in failed; the node's log has the cause".to_owned())
}

impl Metadata {
    pub(super) fn authorization_url(&self) -> Result<Url, Refusal> {
        secure_url(&self.authorization_endpoint).map_err(unavailable)
    }

    fn keys(&self, id: Option<&String>) -> impl Iterator<Item = &Jwk> {
        self.keys
            .iter()
            .filter(move |key| id.is_none() || key.common.key_id.as_ref() == id)
    }
}

impl Provider {
    pub(super) async fn metadata(
        &self,
        settings: &SignInSettings,
    ) -> Result<Arc<Metadata>, Refusal> {
        self.metadata_within(settings, METADATA_AGE_MAX).await
    }

    async fn metadata_within(
        &self,
        settings: &SignInSettings,
        age_max: Duration,
    ) -> Result<Arc<Metadata>, Refusal> {
        let mut known = self.metadata.lock().await;
        if let Some((_, metadata)) = known.as_ref().filter(|(at, _)| at.elapsed() < age_max) {
            return Ok(Arc::clone(metadata));
        }
        let metadata = Arc::new(self.discover(&settings.issuer).await.map_err(unavailable)?);
        *known = Some((Instant::now(), Arc::clone(&metadata)));
        Ok(metadata)
    }

    async fn discover(&self, issuer: &str) -> anyhow::Result<Metadata> {
        let url = format!(
            "{}/.well-known/openid-configuration",
            issuer.trim_end_matches('/')
        );
        let mut metadata: Metadata = read(self.request(reqwest::Method::GET, &url).await?).await?;
        anyhow::ensure!(
            metadata.issuer == issuer,
            "it calls itself {:.200}, and oidc.issuer is {issuer}",
            metadata.issuer
        );
        let set: KeySet = read(
            self.request(reqwest::Method::GET, &metadata.jwks_uri)
                .await?,
        )
        .await?;
        // Keys of unknown kinds do not matter.
        metadata.keys = set
            .keys
            .into_iter()
            .filter_map(|key| serde_json::from_value(key).ok())
            .collect();
        Ok(metadata)
    }

    async fn request(
        &self,
        method: reqwest::Method,
        url: &str,
    ) -> anyhow::Result<reqwest::RequestBuilder> {
        let client = || async {
            // The provider may close an idle connection just as it is used, and a code works only once.
            let builder = reqwest::Client::builder().pool_max_idle_per_host(0);
            let builder = builder.timeout(DEADLINE);
            builder.redirect(reqwest::redirect::Policy::none()).build()
        };
        Ok(self
            .http
            .get_or_try_init(client)
            .await?
            .request(method, secure_url(url)?))
    }

    /// Redeems a code. Returns the claims of the ID token, and those of `userinfo` if it can add any.
    pub(super) async fn claims(
        &self,
        settings: &SignInSettings,
        grant: [(&str, &str); 3],
        nonce: &str,
    ) -> Result<Vec<Claims>, Refusal> {
        let metadata = self.metadata(settings).await?;
        let tokens = self.redeem(settings, &metadata, grant).await?;
        let claims = self.verify(settings, &tokens.id_token, nonce).await?;
        let needs_more = !identity::is_complete(&claims, settings);
        let Some(url) = metadata.userinfo_endpoint.as_ref().filter(|_| needs_more) else {
            return Ok(vec![claims]);
        };
        let request = self
            .request(reqwest::Method::GET, url)
            .await
            .map_err(unavailable)?;
        let more: Claims = read(request.bearer_auth(tokens.access_token))
            .await
            .map_err(unavailable)?;
        if more.get("sub") != claims.get("sub") {
            return Err(refused("the provider's userinfo is of another subject"));
        }
        Ok(vec![claims, more])
    }

    async fn redeem(
        &self,
        settings: &SignInSettings,
        metadata: &Metadata,
        grant: [(&str, &str); 3],
    ) -> Result<Tokens, Refusal> {
        let SignInSettings {
            client_id,
            client_secret,
            ..
        } = settings;
        let mut form = Vec::from(grant);
        form.push(("grant_type", "authorization_code"));
        let mut request = self
            .request(reqwest::Method::POST, &metadata.token_endpoint)
            .await
            .map_err(unavailable)?;
        let methods = metadata.token_endpoint_auth_methods_supported.as_ref();
        if client_secret.is_empty() {
            form.push(("client_id", client_id));
        } else if methods
            .is_none_or(|methods| methods.iter().any(|name| name == "client_secret_basic"))
        {
            // RFC 6749, section 2.3.1. Not all providers decode, so what needs no encoding gets none.
            const ENCODED: &percent_encoding::AsciiSet = &NON_ALPHANUMERIC
                .remove(b'-')
                .remove(b'.')
                .remove(b'_')
                .remove(b'~');
            let [user, password] =
                [client_id, client_secret].map(|text| utf8_percent_encode(text, ENCODED));
            request = request.basic_auth(user, Some(password));
        } else {
            form.extend([
                ("client_id", client_id.as_str()),
                ("client_secret", client_secret),
            ]);
        }
        read(request.form(&form))
            .await
            .map_err(|error| match error.is::<InvalidGrant>() {
                true => refused("the provider does not accept the code; sign in again"),
                false => unavailable(error),
            })
    }

    async fn verify(
        &self,
        settings: &SignInSettings,
        token: &str,
        nonce: &str,
    ) -> Result<Claims, Refusal> {
        let header = jsonwebtoken::decode_header(token)
            .ok()
            .filter(|header| ALGORITHMS.contains(&header.alg));
        let header =
            header.ok_or_else(|| refused("the ID token has no algorithm with a public key"))?;
        let mut metadata = self.metadata(settings).await?;
        if metadata.keys(header.kid.as_ref()).next().is_none() {
            metadata = self.metadata_within(settings, METADATA_AGE_MIN).await?;
        }
        let mut validation = Validation::new(header.alg);
        validation.set_issuer(&[&settings.issuer]);
        validation.set_audience(&[&settings.client_id]);
        validation.set_required_spec_claims(&["exp", "iss", "aud", "sub"]);
        validation.validate_nbf = true;
        let mut result = Err("its key is unknown".to_owned());
        for key in metadata.keys(header.kid.as_ref()) {
            let decoded = DecodingKey::from_jwk(key)
                .and_then(|key| jsonwebtoken::decode::<Claims>(token, &key, &validation));
            result = result.or(decoded.map_err(|error| error.to_string()));
        }
        let claims = result
            .map_err(|reason| refused(format!("the ID token is invalid: {reason}")))?
            .claims;
        if claims.get("nonce").is_none_or(|own| own != nonce) {
            return Err(refused("the ID token has a wrong nonce"));
        }
        if claims
            .get("azp")
            .is_some_and(|party| *party != *settings.client_id)
        {
            return Err(refused("the ID token is for another audience"));
        }
        Ok(claims)
    }
}

#[derive(Debug, thiserror::Error)]
#[error("invalid_grant")]
struct InvalidGrant;

async fn read<T: DeserializeOwned>(request: reqwest::RequestBuilder) -> anyhow::Result<T> {
    let (mut response, mut body) = (
        request.header("accept", "application/json").send().await?,
        Vec::new(),
    );
    let (url, status) = (response.url().clone(), response.status());
    while let Some(chunk) = response.chunk().await? {
        body.extend_from_slice(&chunk);
        anyhow::ensure!(
            body.len() <= RESPONSE_BYTES_MAX,
            "{url} sends more than {RESPONSE_BYTES_MAX} bytes"
        );
    }
    if status.is_success() {
        return serde_json::from_slice(&body).with_context(|| url.to_string());
    }
    let error = serde_json::from_slice::<Value>(&body).unwrap_or_default();
    match error["error"].as_str().unwrap_or_default() {
        "invalid_grant" => Err(InvalidGrant.into()),
        code => anyhow::bail!("{url} responds with {status} {code:.100}"),
    }
}
