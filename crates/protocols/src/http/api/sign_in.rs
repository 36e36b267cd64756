//! The console's calls to sign a person in and out (`docs/operate/sign-in.md`).

use std::net::SocketAddr;

use axum::Extension;
use axum::extract::{ConnectInfo, State};
use http::HeaderValue;
use http::header::CACHE_CONTROL;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_access::Callback;
use watershed_schema::proto::CreatedKey;

use crate::endpoint::{ANY_KEY, PUBLIC};
use crate::http::answer::Json;
use crate::http::openapi::{Part, Route, get, post, tagged};
use crate::http::typed::{ApiError, JsonBody, Sorted, sorted};
use crate::http::{Authenticated, Context};

pub(super) fn routes() -> Vec<Route> {
    let routes = [
        get("/v1/sign-in", PUBLIC, offer).named("getSignIn", "Find out whether people can sign in"),
        post("/v1/sign-in/start", PUBLIC, start)
            .named("startSignIn", "Get the provider's address for a sign-in")
            .example_body(r#"{"redirect_url": "https://watershed.example/console/sign-in"}"#),
        post("/v1/sign-in/finish", PUBLIC, finish)
            .named("finishSignIn", "Exchange the provider's code for a key")
            .example_body(r#"{"redirect_url": "https://watershed.example/console/sign-in", "secret": "s", "code": "c", "state": "t"}"#),
        post("/v1/sign-out", ANY_KEY.audited("signed_out"), sign_out).named("signOut", "Revoke the request's key if a sign-in has made it"),
    ];
    tagged("Sign-in", routes)
}

#[derive(Serialize, JsonSchema)]
struct SignInOffer {
    /// Whether the settings name a provider.
    is_enabled: bool,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct SignInStart {
    /// One of the setting `oidc.redirect_urls`.
    redirect_url: String,
}

#[derive(Serialize, JsonSchema)]
struct StartedSignIn {
    /// The address to open in the browser.
    url: String,
    /// The client keeps it until the provider redirects back.
    secret: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct SignInFinish {
    /// As at the start.
    redirect_url: String,
    /// From the start.
    secret: String,
    /// The provider's parameter.
    code: String,
    /// The provider's parameter.
    state: String,
    /// The provider's parameter, if it sends one.
    #[serde(default)]
    iss: String,
}

#[derive(Serialize, JsonSchema)]
struct SignedOut {
    /// Keys that were created in another way stay valid.
    is_revoked: bool,
}

type Peer = Option<Extension<ConnectInfo<SocketAddr>>>;

impl Part for Peer {}

fn secret<T: Serialize>(value: T) -> Sorted<T> {
    let mut response = sorted(value);
    response
        .0
        .headers_mut()
        .insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

async fn offer(
    State(Context { service, .. }): State<Context>,
) -> Result<Json<SignInOffer>, ApiError> {
    Ok(Json(SignInOffer {
        is_enabled: service.has_sign_in(),
    }))
}

async fn start(
    State(Context { service, .. }): State<Context>,
    body: JsonBody<SignInStart>,
) -> Result<Sorted<StartedSignIn>, ApiError> {
    let (url, kept) = service.start_sign_in(&body.parse()?.redirect_url).await?;
    Ok(secret(StartedSignIn { url, secret: kept }))
}

async fn finish(
    State(Context { service, .. }): State<Context>,
    peer: Peer,
    body: JsonBody<SignInFinish>,
) -> Result<Sorted<CreatedKey>, ApiError> {
    let request = body.parse()?;
    let callback = Callback {
        secret: &request.secret,
        redirect_url: &request.redirect_url,
        code: &request.code,
        state: &request.state,
        issuer: &request.iss,
    };
    let client = peer.map(|Extension(ConnectInfo(address))| address.ip().to_canonical());
    Ok(secret(service.finish_sign_in(client, &callback).await?))
}

async fn sign_out(caller: Authenticated) -> Result<Json<SignedOut>, ApiError> {
    Ok(Json(SignedOut {
        is_revoked: caller.sign_out().await?,
    }))
}
