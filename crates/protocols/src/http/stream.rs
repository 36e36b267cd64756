//! `/v1/stream`: subscriptions for browsers and curl. WebSocket when the client asks for one, else server-sent events.

mod commands;
mod events;
mod form;
mod output;
mod socket;

use axum::extract::ws::WebSocketUpgrade;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::{RawQuery, State};
use axum::response::IntoResponse as _;
use http::HeaderMap;
use http::header::UPGRADE;
use watershed_service::Refusal;

use super::openapi::{Route, get, tagged};
use super::typed::Typed;
use super::{Authenticated, Context, answer};
use crate::endpoint::SCAN;
use crate::headers::TENANT;

/// Longest message of a client, bytes: as many patterns as a stream may have, each as long as one may be.
const COMMAND_BYTES_MAX: usize = 512 << 10;
/// Commands are short, and the default of 128 KiB is allocated for every connection.
const READ_BUFFER_BYTES: usize = 4 << 10;

pub(super) fn routes() -> Vec<Route> {
    let route = get("/v1/stream", SCAN, stream)
        .named("streamEvents", "Follow events or a live query")
        .about("The response does not end. The `id` of each event is a token from which a new request continues without a loss. A WebSocket to this address carries several subscriptions (`docs/reference/streams.md`).")
        .example_query("topic=log.**&from=earliest");
    tagged("Query", [route])
}

async fn stream(
    State(context): State<Context>,
    caller: Authenticated,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Typed<form::Stream> {
    let opened = async {
        let query = commands::Query::parse(query.as_deref().unwrap_or_default())?;
        check_tenants(&headers, &query.tenant)?;
        Ok((context.service.subscriptions(&caller).await?, query))
    };
    Typed::new(match (opened.await, upgrade) {
        (Err(refusal), _) => answer::refusal_json(&refusal),
        (Ok((_, query)), Ok(_)) if query.sql.is_some() => {
            let reason =
                "sql: over a WebSocket it is in the message `subscribe`, not in the address";
            answer::refusal_json(&Refusal::Invalid(reason.to_owned()))
        }
        (Ok((streams, _)), Ok(upgrade)) => {
            let access = caller.ended();
            upgrade
                .read_buffer_size(READ_BUFFER_BYTES)
                .max_frame_size(COMMAND_BYTES_MAX)
                .max_message_size(COMMAND_BYTES_MAX)
                .on_upgrade(move |socket| socket::run(socket, streams, access))
        }
        (Ok(_), Err(rejection)) if headers.contains_key(UPGRADE) => rejection.into_response(),
        (Ok((streams, query)), Err(_no_upgrade)) => events::respond(streams, query, &headers).await,
    })
}

/// A proxy that sets the header must not be bypassed through the URL.
fn check_tenants(headers: &HeaderMap, in_url: &[String]) -> Result<(), Refusal> {
    let header = headers.get(TENANT);
    if header.is_some_and(|header| in_url.iter().any(|name| header != name)) {
        return Err(Refusal::Invalid(format!(
            "tenant: differs from the header {TENANT}"
        )));
    }
    if in_url.iter().any(|name| *name != in_url[0]) {
        return Err(Refusal::Invalid(
            "tenant: is repeated with different values; send it once".to_owned(),
        ));
    }
    Ok(())
}
