//! The threads that run SQL, with a lower priority and larger stacks than the node's own.
//!
//! The runtimes live as long as the process, so shutdown never waits for them. Streams have their
//! own, because they should not queue behind long queries. So has the work before and after a query.

use std::any::Any;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{LazyLock, Once};

use datafusion::common::runtime::{JoinSetTracer, set_join_set_tracer};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use rustix::process::{getpriority_process, setpriority_process};
use tokio::runtime::{Builder, Handle, Runtime};
use watershed_memory::Purpose;

use super::Scope;

/// Enough for the deepest statement that `syntax` accepts. Only pages that are used take memory.
const STACK_BYTES: usize = 128 << 20;

/// Added to the niceness of the process.
static NICENESS: AtomicU8 = AtomicU8::new(0);
static QUERIES: LazyLock<Runtime> = LazyLock::new(|| start("query"));
static STREAMS: LazyLock<Runtime> = LazyLock::new(|| start("stream-sql"));
static REQUESTS: LazyLock<Runtime> = LazyLock::new(|| start("request"));

pub(crate) fn cores() -> usize {
    // Each call of `available_parallelism` reads several cgroup files.
    static CORES: LazyLock<usize> =
        LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));
    *CORES
}

pub(crate) fn runtime(purpose: Purpose) -> &'static Runtime {
    match purpose {
        Purpose::Stream => &STREAMS,
        _ => &QUERIES,
    }
}

/// The threads that parse requests for reading, convert their results, and evaluate stored rules.
#[must_use]
pub fn request_threads() -> &'static Handle {
    REQUESTS.handle()
}

/// Lowers the priority of the query threads. It has no effect after the first query of the process.
pub fn set_query_niceness(niceness: u8) {
    NICENESS.store(niceness, Ordering::Relaxed);
}

fn start(name: &str) -> Runtime {
    static TRACER: Once = Once::new();
    TRACER.call_once(|| {
        set_join_set_tracer(&InheritScope).expect("invariant: no other tracer is installed");
    });
    let niceness =
        getpriority_process(None).unwrap_or(0) + i32::from(NICENESS.load(Ordering::Relaxed));
    Builder::new_multi_thread()
        .thread_name(name)
        .thread_stack_size(STACK_BYTES)
        .worker_threads(cores().max(2))
        .max_blocking_threads(32 * cores())
        // A task runs for a whole batch, so new queries and timers are looked for after each.
        .global_queue_interval(2)
        .event_interval(2)
        .on_thread_start(move || {
            // On other systems this call would apply to the whole process.
            if cfg!(target_os = "linux") && setpriority_process(None, niceness).is_err() {
                tracing::debug!("queries keep the priority of the process");
            }
        })
        .enable_all()
        .build()
        .expect("the process can start threads")
}

/// Runs `work`. If it `is_long`, another thread takes over the tasks that wait for this one.
pub(crate) fn compute<T>(is_long: bool, work: impl FnOnce() -> T) -> T {
    if is_long && Scope::entered().is_some() {
        tokio::task::block_in_place(work)
    } else {
        work()
    }
}

/// Like [`compute`], for a future that computes between its waits.
pub(crate) async fn compute_async<F: Future + Unpin>(is_long: bool, mut work: F) -> F::Output {
    std::future::poll_fn(|context| compute(is_long, || work.poll_unpin(context))).await
}

/// Passes the scope of a query on to the tasks that DataFusion spawns for it.
struct InheritScope;

type Output = Box<dyn Any + Send>;

impl JoinSetTracer for InheritScope {
    fn trace_future(&self, task: BoxFuture<'static, Output>) -> BoxFuture<'static, Output> {
        match Scope::entered() {
            Some(scope) => Box::pin(scope.enter(task)),
            None => task,
        }
    }

    fn trace_block(
        &self,
        task: Box<dyn FnOnce() -> Output + Send>,
    ) -> Box<dyn FnOnce() -> Output + Send> {
        task
    }
}
