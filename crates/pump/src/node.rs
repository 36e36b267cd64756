//! The HTTP client for a node's `/v1/cdc` and its checkpoints.

use std::time::Duration;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode, Uri};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use serde::Deserialize;
use watershed_sources::cdc::checkpoint::{Progress, Resumption, Source};

use crate::tls::Verify;
use crate::{PumpError, Settings, TlsFiles};

/// The largest response has the positions of one request.
const ANSWER_BYTES_MAX: usize = 2 << 20;

pub(crate) struct Node {
    client: Client<HttpsConnector<HttpConnector>, Full<Bytes>>,
    uri: Uri,
    headers: HeaderMap,
    answer_timeout: Duration,
}

/// The response to an accepted request.
#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
pub(crate) struct Answer {
    #[serde(default)]
    pub(crate) rejected: u64,
    #[serde(default)]
    rejects: Vec<Reject>,
}

#[derive(Debug, PartialEq, Eq, Deserialize)]
struct Reject {
    record: u64,
    field: String,
    reason: String,
}

impl Answer {
    /// The first reasons in one line.
    pub(crate) fn reasons(&self) -> String {
        let reasons = self.rejects.iter().map(|reject| {
            format!(
                "change {}: {}: {}",
                reject.record, reject.field, reject.reason
            )
        });
        reasons.collect::<Vec<_>>().join("; ")
    }
}

impl Node {
    pub(crate) fn new(settings: &Settings) -> Result<Self, PumpError> {
        let uri = endpoint(&settings.to)?;
        if uri.scheme_str() == Some("http") && settings.tls != TlsFiles::default() {
            let reason = "is not encrypted, but certificate files were given; use https://";
            return Err(PumpError::setting("to", reason));
        }
        let connector = HttpsConnectorBuilder::new()
            .with_tls_config(settings.tls.config(Verify::ChainAndName)?)
            .https_or_http()
            .enable_http1()
            .build();
        Ok(Self {
            client: Client::builder(TokioExecutor::new()).build(connector),
            uri,
            headers: headers(&settings.headers)?,
            answer_timeout: settings.answer_timeout,
        })
    }

    /// Sends a request with so many changes.
    pub(crate) async fn post(&self, body: Bytes, changes: u64) -> Result<Answer, PumpError> {
        let (parts, body) = self.call(Method::POST, "", body).await?;
        match answer(parts.status, &parts.headers, &body) {
            Err(PumpError::NodeRefuses {
                status: 400,
                reason,
            }) if reason.contains("no record was taken") => {
                let reject = Reject {
                    record: 0,
                    field: "all".to_owned(),
                    reason,
                };
                Ok(Answer {
                    rejected: changes,
                    rejects: vec![reject],
                })
            }
            other => other,
        }
    }

    /// The node's knowledge of a slot; `None` if it or a proxy does not offer that.
    pub(crate) async fn resumption(
        &self,
        source: &Source,
    ) -> Result<Option<Resumption>, PumpError> {
        let pairs = [
            ("cluster", &source.cluster),
            ("database", &source.database),
            ("slot", &source.slot),
        ];
        let query = url::form_urlencoded::Serializer::new(String::new())
            .extend_pairs(pairs)
            .finish();
        let (parts, body) = self
            .call(Method::GET, &format!("/checkpoint?{query}"), Bytes::new())
            .await?;
        match parts.status.as_u16() {
            403..=405 => Ok(None),
            _ => parsed(parts.status, &parts.headers, &body).map(Some),
        }
    }

    pub(crate) async fn put_checkpoint(&self, progress: &Progress) -> Result<(), PumpError> {
        #[derive(Deserialize)]
        struct Stored {
            #[serde(rename = "is_stored")]
            _is_stored: bool,
        }
        let body = serde_json::json!(progress).to_string().into();
        let (parts, body) = self.call(Method::POST, "/checkpoint", body).await?;
        if parts.status == StatusCode::NOT_FOUND {
            return Err(PumpError::node_away(
                "this node has no checkpoints, although another had",
            ));
        }
        parsed::<Stored>(parts.status, &parts.headers, &body).map(drop)
    }

    async fn call(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<(http::response::Parts, Bytes), PumpError> {
        let answered =
            tokio::time::timeout(self.answer_timeout, self.exchange(method, path, body)).await;
        answered.unwrap_or_else(|_elapsed| {
            Err(PumpError::node_away(format!(
                "no response within {:?}",
                self.answer_timeout
            )))
        })
    }

    async fn exchange(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<(http::response::Parts, Bytes), PumpError> {
        let mut request = (Request::builder()
            .method(method)
            .uri(format!("{}{path}", self.uri)))
        .body(Full::new(body))
        .map_err(|error| PumpError::node_away(error.to_string()))?;
        *request.headers_mut() = self.headers.clone();
        let response = self
            .client
            .request(request)
            .await
            .map_err(|error| PumpError::node_away(chain(&error)))?;
        let (parts, body) = response.into_parts();
        let body = Limited::new(body, ANSWER_BYTES_MAX)
            .collect()
            .await
            .map_err(|error| PumpError::node_away(error.to_string()))?;
        Ok((parts, body.to_bytes()))
    }
}

fn endpoint(to: &str) -> Result<Uri, PumpError> {
    let wrong = |reason: String| PumpError::setting("to", reason);
    let uri: Uri = format!("{}/v1/cdc", to.trim_end_matches('/'))
        .parse()
        .map_err(|error| {
            wrong(format!(
                "must be http://host:port or https://host:port: {error}"
            ))
        })?;
    match (uri.scheme_str(), uri.authority()) {
        (Some("http" | "https"), Some(_)) => Ok(uri),
        _ => Err(wrong(format!(
            "must be http://host:port or https://host:port, is {to}"
        ))),
    }
}

fn headers(given: &[(String, String)]) -> Result<HeaderMap, PumpError> {
    let mut headers = HeaderMap::new();
    headers.insert(
        CONTENT_TYPE,
        HeaderValue::from_static("application/x-ndjson"),
    );
    for (name, value) in given {
        // The value may be a secret: it is not shown.
        let wrong = |what: String| PumpError::setting("headers", format!("{name}: {what}"));
        let key: HeaderName = name.parse().map_err(|error| wrong(format!("{error}")))?;
        let mut value = HeaderValue::from_str(value).map_err(|error| wrong(error.to_string()))?;
        value.set_sensitive(true);
        headers.insert(key, value);
    }
    Ok(headers)
}

/// An error and what caused it: the outermost says little.
fn chain(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(": ")
}

fn answer(status: StatusCode, headers: &HeaderMap, body: &[u8]) -> Result<Answer, PumpError> {
    #[derive(Deserialize)]
    struct Accepted {
        #[serde(rename = "accepted")]
        _accepted: u64,
    }
    parsed::<Accepted>(status, headers, body)?;
    serde_json::from_slice(body)
        .map_err(|error| PumpError::node_away(format!("invalid response: {error}")))
}

/// A success must be a response of ours: a proxy's page is no acknowledgement.
fn parsed<'a, T: Deserialize<'a>>(
    status: StatusCode,
    headers: &HeaderMap,
    body: &'a [u8],
) -> Result<T, PumpError> {
    if let (StatusCode::OK, Ok(ours)) = (status, serde_json::from_slice(body)) {
        return Ok(ours);
    }
    let reason = String::from_utf8_lossy(body)
        .chars()
        .take(300)
        .collect::<String>();
    if status.is_success() {
        return Err(PumpError::NodeRefuses {
            status: status.as_u16(),
            reason: format!("the response is not from a Watershed node: {reason}"),
        });
    }
    if status.is_server_error()
        || [StatusCode::TOO_MANY_REQUESTS, StatusCode::REQUEST_TIMEOUT].contains(&status)
    {
        return Err(PumpError::NodeAway {
            reason: format!("{status}: {reason}"),
            retry_after: retry_after(headers),
        });
    }
    Err(PumpError::NodeRefuses {
        status: status.as_u16(),
        reason,
    })
}

fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    headers
        .get(RETRY_AFTER)?
        .to_str()
        .ok()?
        .parse()
        .ok()
        .map(Duration::from_secs)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answered(status: u16, body: &str) -> Result<Answer, PumpError> {
        let mut headers = HeaderMap::new();
        headers.insert(RETRY_AFTER, HeaderValue::from_static("7"));
        answer(
            StatusCode::from_u16(status).unwrap(),
            &headers,
            body.as_bytes(),
        )
    }

    #[test]
    fn only_a_nodes_answer_acknowledges() {
        assert_eq!(
            answered(200, r#"{"accepted":3,"rejected":0,"rejects":[]}"#).unwrap(),
            Answer::default()
        );
        let partly = r#"{"accepted":2,"rejected":1,"rejects":[{"record":1,"field":"table","reason":"is missing"}]}"#;
        assert_eq!(
            answered(200, partly).unwrap().reasons(),
            "change 1: table: is missing"
        );
        for (status, body) in [
            (200, "<html>"),
            (204, ""),
            (200, "{}"),
            (302, ""),
            (400, "bad"),
            (401, ""),
            (404, ""),
            (413, ""),
        ] {
            let error = answered(status, body).unwrap_err();
            assert!(
                matches!(error, PumpError::NodeRefuses { .. }) && !error.is_retryable(),
                "{status} {body}: {error}"
            );
        }
        for status in [429, 408, 500, 502, 503, 504] {
            let error = answered(status, "later").unwrap_err();
            let PumpError::NodeAway { retry_after, .. } = &error else {
                panic!("{status}: {error}")
            };
            assert_eq!(
                (*retry_after, error.is_retryable()),
                (Some(Duration::from_secs(7)), true)
            );
        }
    }

    #[test]
    fn where_to_is_checked() {
        assert_eq!(
            endpoint("http://127.0.0.1:4318/").unwrap(),
            "http://127.0.0.1:4318/v1/cdc"
        );
        for (to, reason) in [
            ("ftp://n", "must be http://"),
            ("n:4318", "must be http://"),
            ("", "must be http://"),
        ] {
            assert!(
                endpoint(to).unwrap_err().to_string().contains(reason),
                "{to}"
            );
        }
        let secret = headers(&[("a b".into(), "secret".into())])
            .unwrap_err()
            .to_string();
        assert!(
            secret.contains("a b") && !secret.contains("secret"),
            "{secret}"
        );
    }
}
