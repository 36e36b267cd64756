//! The policies for a panic in an actor or a task (`docs/internals/architecture.md` has the tree).
//!
//! Work for one request is [`isolated`]. A permanent task without a state of its own is
//! [`restarted`]. Everything else is [`essential`]: its state can be trusted only on the disk, so
//! the node ends and the next start reads it from there.

pub mod fail_points;
mod opaque;

use std::any::Any;
use std::fmt::Display;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::LazyLock;
use std::time::Duration;

use futures::FutureExt as _;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// Makes an `async fn` return a boxed future. Its code is then compiled in its own crate and at that
/// crate's level of optimisation, and not again in each crate that awaits it.
pub use async_recursion::async_recursion as boxed;
pub use fail_points::{hold, inject};
pub use opaque::Opaque;

/// The pause before a restart doubles from the first to the second.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(60);
const INJECTION_INTERVAL: Duration = Duration::from_millis(50);

/// The first failure that ends the node.
static FAILURE: LazyLock<watch::Sender<Option<String>>> = LazyLock::new(watch::Sender::default);

/// A panic that was caught, logged and counted.
#[derive(Debug)]
pub struct Panicked(String);

impl Panicked {
    fn report(task: &'static str, payload: &(dyn Any + Send)) -> Self {
        let owned = payload.downcast_ref::<String>().map(String::as_str);
        let reason = owned.or(payload.downcast_ref::<&str>().copied());
        let reason = reason.unwrap_or("a panic");
        tracing::error!(task, reason, "a task panicked");
        metrics::counter!("watershed_panics_total", "task" => task).increment(1);
        Self(reason.to_owned())
    }
}

/// Ends the node.
pub fn fail(reason: impl Display) {
    tracing::error!(%reason, "an actor failed: the node ends");
    FAILURE.send_modify(|first| {
        first.get_or_insert_with(|| reason.to_string());
    });
}

/// Returns the reason for which the node must end, once there is one.
pub async fn failure() -> String {
    let mut failure = FAILURE.subscribe();
    let reason = failure.wait_for(Option::is_some).await.ok();
    reason.and_then(|it| it.clone()).unwrap_or_default()
}

/// Runs a function whose panic concerns only its caller.
///
/// # Errors
/// When it panics.
pub fn isolate<T>(task: &'static str, work: impl FnOnce() -> T) -> Result<T, Panicked> {
    let work = AssertUnwindSafe(|| {
        inject(task);
        work()
    });
    std::panic::catch_unwind(work).map_err(|payload| Panicked::report(task, &*payload))
}

/// Like [`isolate`], for a future.
///
/// # Errors
/// When it panics.
pub async fn isolated<F: Future>(task: &'static str, work: F) -> Result<F::Output, Panicked> {
    let injection = async {
        while fail_points::injects_panics() {
            inject(task);
            sleep(INJECTION_INTERVAL).await;
        }
        std::future::pending().await
    };
    let (injection, work) = (pin!(injection), Box::pin(work));
    let first = futures::future::select(injection, work).map(|done| done.factor_first().0);
    let caught = AssertUnwindSafe(first).catch_unwind().await;
    caught.map_err(|payload| Panicked::report(task, &*payload))
}

/// Runs a task that the node cannot do without. After a panic it never returns.
pub async fn essential<F: Future>(task: &'static str, work: F) -> F::Output {
    match isolated(task, work).await {
        Ok(output) => output,
        Err(Panicked(reason)) => {
            fail(format_args!("{task}: {reason}"));
            std::future::pending().await
        }
    }
}

/// Like [`essential`], for the body of a thread.
pub fn essential_thread(task: &'static str, work: impl FnOnce()) {
    if let Err(Panicked(reason)) = isolate(task, work) {
        fail(format_args!("{task}: {reason}"));
    }
}

/// Runs a task, and starts it again after each panic.
pub async fn restarted<F: Future>(task: &'static str, mut start: impl FnMut() -> F) -> F::Output {
    let mut pause = PAUSE_MIN;
    loop {
        let began = Instant::now();
        if let Ok(output) = isolated(task, start()).await {
            return output;
        }
        if began.elapsed() > PAUSE_MAX {
            pause = PAUSE_MIN;
        }
        sleep(pause).await;
        pause = PAUSE_MAX.min(2 * pause);
    }
}
