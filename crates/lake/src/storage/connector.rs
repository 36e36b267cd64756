//! The HTTP client of buckets. It counts requests, logs a summary of their failures, and obeys
//! `Retry-After`, which the retry loop of `object_store` ignores.

use std::time::Duration;

use async_trait::async_trait;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
};
use parking_lot::Mutex;
use reqwest::header::CONTENT_LENGTH;
use reqwest::{Method, StatusCode};
use tokio::time::{Instant, sleep_until};

use super::retry_after::{self, Pauses};
use super::{clock, health, is_kept};

const LOG_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct Connector {
    pub(super) delay_max: Duration,
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Service {
            inner: ReqwestConnector::default().connect(options)?,
            delay_max: self.delay_max,
            pauses: Pauses::default(),
        }))
    }
}

#[derive(Debug)]
struct Service {
    inner: HttpClient,
    delay_max: Duration,
    pauses: Pauses,
}

impl Service {
    async fn pause(&self, is_write: bool) {
        if let Some(pause) = self.pauses.current(is_write) {
            sleep_until(pause.end).await;
        }
    }
}

/// Logs one line per interval for the whole process: vended credentials make many clients.
fn log_failure(host: &str, reason: &dyn std::fmt::Display) {
    static LOG: Mutex<(Option<Instant>, u64)> = Mutex::new((None, 0));
    static FAILED_AT: Mutex<Option<Instant>> = Mutex::new(None);
    let last = FAILED_AT.lock().replace(Instant::now());
    // A single failure is ordinary, as when the server has closed an idle connection.
    if last.is_none_or(|at| at.elapsed() >= 2 * LOG_INTERVAL) {
        return tracing::debug!(host, %reason, "a request to the object store failed");
    }
    let (logged_at, failures) = &mut *LOG.lock();
    *failures += 1;
    if logged_at.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
        *logged_at = Some(Instant::now());
        let failures = std::mem::take(failures);
        tracing::warn!(host, %reason, failures, "requests to the object store fail, retrying for up to lake.s3.retry_timeout");
    }
}

#[async_trait]
impl HttpService for Service {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let is_write = !request.method().is_safe();
        self.pause(is_write).await;
        let kind = match request.uri().path() {
            path if path.ends_with(".parquet") => "data",
            path if is_kept(path) => "metadata",
            _ => "other",
        };
        let (is_get, sent) = (
            request.method() == Method::GET,
            request.body().content_length(),
        );
        let labels = [
            ("kind", kind.to_owned()),
            ("method", request.method().to_string()),
        ];
        metrics::counter!("watershed_lake_requests_total", &labels).increment(1);
        let host = request.uri().host().unwrap_or_default().to_owned();
        let requested = std::time::Instant::now();
        let response = self.inner.execute(request).await;
        let failed = |reason: &dyn std::fmt::Display| {
            log_failure(&host, reason);
            if !is_write {
                health::BUCKET.refused();
            }
        };
        let response = response.inspect_err(|error| failed(error))?;
        clock::observe(response.headers(), requested);
        let status = response.status();
        if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
            failed(&status);
        }
        let length = response.headers().get(CONTENT_LENGTH).filter(|_| is_get);
        let received = length.and_then(|length| length.to_str().ok()?.parse().ok());
        metrics::counter!("watershed_lake_request_bytes_total", &labels)
            .increment(received.unwrap_or(sent as u64));
        if let Some(delay) = retry_after::delay(status, response.headers()) {
            self.pauses
                .begin(is_write, delay.min(self.delay_max), status.as_str());
            self.pause(is_write).await;
        }
        Ok(response)
    }
}
