//! The HTTP client of buckets. It counts requests, and pauses all of them after a `Retry-After`, which
//! the retry loop of `object_store` ignores.

use std::time::Duration;

use async_trait::async_trait;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
};
use parking_lot::Mutex;
use reqwest::Method;
use reqwest::header::CONTENT_LENGTH;
use tokio::time::{Instant, sleep_until};

use super::{is_kept, retry_after};

#[derive(Debug)]
pub(super) struct Connector {
    pub(super) delay_max: Duration,
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Service {
            inner: ReqwestConnector::default().connect(options)?,
            delay_max: self.delay_max,
            paused_until: Mutex::default(),
        }))
    }
}

#[derive(Debug)]
struct Service {
    inner: HttpClient,
    delay_max: Duration,
    paused_until: Mutex<Option<Instant>>,
}

impl Service {
    async fn pause(&self) {
        let end = *self.paused_until.lock();
        if let Some(end) = end.filter(|end| *end > Instant::now()) {
            sleep_until(end).await;
        }
    }
}

#[async_trait]
impl HttpService for Service {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        self.pause().await;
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
        let response = self.inner.execute(request).await?;
        let length = response.headers().get(CONTENT_LENGTH).filter(|_| is_get);
        let received = length.and_then(|length| length.to_str().ok()?.parse().ok());
        metrics::counter!("watershed_lake_request_bytes_total", &labels)
            .increment(received.unwrap_or(sent as u64));
        if let Some(delay) = retry_after::delay(response.status(), response.headers()) {
            *self.paused_until.lock() = Some(Instant::now() + delay.min(self.delay_max));
            self.pause().await;
        }
        Ok(response)
    }
}
