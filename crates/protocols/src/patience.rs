//! Retries for senders that make none: Sentry's SDKs give an event up at the first failure.

use std::time::{Duration, Instant};

use watershed_service::Refusal;

/// Long enough for a failed node to be noticed and replaced, and shorter than the SDKs' timeouts.
const PATIENCE: Duration = Duration::from_secs(20);
/// The longest wait for a rate limit. With the time above it is still within those timeouts.
const LIMIT_PATIENCE: Duration = Duration::from_secs(8);
const PAUSE: Duration = Duration::from_millis(200);

/// Repeats an attempt while the cluster cannot serve it for the moment, if `is_patient`.
pub(crate) async fn retried<T, F>(is_patient: bool, attempt: impl Fn() -> F) -> Result<T, Refusal>
where
    F: Future<Output = Result<T, Refusal>>,
{
    let since = Instant::now();
    loop {
        match attempt().await {
            Err(Refusal::Unavailable(_) | Refusal::Overloaded { .. })
                if is_patient && since.elapsed() < PATIENCE =>
            {
                tokio::time::sleep(PAUSE).await;
            }
            result => return result,
        }
    }
}

/// Repeats a check of rate limits when they are over, if that is soon and `is_patient`.
pub(crate) async fn admitted<T>(
    is_patient: bool,
    check: impl Fn() -> Result<T, Refusal>,
) -> Result<T, Refusal> {
    let mut left = LIMIT_PATIENCE;
    loop {
        match check() {
            Err(Refusal::Limited { retry_after, .. }) if is_patient && retry_after < left => {
                let pause = retry_after.max(PAUSE);
                left = left.saturating_sub(pause);
                tokio::time::sleep(pause).await;
            }
            result => return result,
        }
    }
}
