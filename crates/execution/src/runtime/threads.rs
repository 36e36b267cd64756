//! The threads that run SQL, with a lower priority and larger stacks than the node's own.
//!
//! The runtimes live as long as the process, so shutdown never waits for them. Streams have their
//! own, because they should not queue behind long queries. So has the work before and after a query.
//!
//! A thread cannot raise its priority again. So each kind of work has a runtime for each
//! `priority`, and a task moves to the other one before it is polled.

use std::any::Any;
use std::cell::Cell;
use std::future::poll_fn;
use std::sync::{Arc, LazyLock, Once, OnceLock};
use std::task::Poll;

use datafusion::common::runtime::{JoinSetTracer, set_join_set_tracer};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rustix::process::{getpriority_process, setpriority_process};
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;
use tokio_util::task::AbortOnDropHandle;
use watershed_memory::Purpose;

use super::{Scope, priority};

/// Enough for the deepest statement that `syntax` accepts. Only pages that are used take memory.
const STACK_BYTES: usize = 128 << 20;

/// The niceness of the low priority.
static NICENESS: OnceLock<i32> = OnceLock::new();
static QUERIES: Threads = Threads::new("query");
static STREAMS: Threads = Threads::new("stream-sql");
static REQUESTS: Threads = Threads::new("request");

thread_local! {
    /// The threads that this one belongs to, and whether its priority is low.
    static HOME: Cell<Option<(&'static Threads, bool)>> = const { Cell::new(None) };
}

pub fn cores() -> usize {
    // Each call of `available_parallelism` reads several cgroup files.
    static CORES: LazyLock<usize> =
        LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));
    *CORES
}

pub fn runtime(purpose: Purpose) -> &'static Threads {
    match purpose {
        Purpose::Stream => &STREAMS,
        _ => &QUERIES,
    }
}

/// The threads that parse requests for reading, convert their results, and evaluate stored rules.
#[must_use]
pub fn request_threads() -> &'static Threads {
    &REQUESTS
}

/// Lets queries give way to writes, with this niceness in addition to that of the calling thread.
/// `written_events` returns the events that the node has stored so far. Only the first call counts.
pub fn set_query_niceness(niceness: u8, written_events: fn() -> u64) {
    // On other systems a thread has no niceness of its own.
    if niceness > 0 && cfg!(target_os = "linux") {
        NICENESS.get_or_init(|| getpriority_process(None).unwrap_or(0) + i32::from(niceness));
        // Threads inherit the niceness of the one that starts them.
        for threads in [&QUERIES, &STREAMS, &REQUESTS] {
            threads.at(false);
        }
        priority::observe(cores(), written_events);
    }
}

/// The threads for one kind of work.
#[derive(Debug)]
pub struct Threads {
    name: &'static str,
    normal: OnceLock<Runtime>,
    low: OnceLock<Runtime>,
}

impl Threads {
    const fn new(name: &'static str) -> Self {
        Self {
            name,
            normal: OnceLock::new(),
            low: OnceLock::new(),
        }
    }

    /// Starts a task.
    pub fn spawn<T: Send + 'static>(
        &'static self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.at(priority::is_low()).spawn(movable(Box::pin(task)))
    }

    fn at(&'static self, is_low: bool) -> &'static Runtime {
        let runtime = if is_low { &self.low } else { &self.normal };
        runtime.get_or_init(|| self.start(is_low))
    }

    fn start(&'static self, is_low: bool) -> Runtime {
        static TRACER: Once = Once::new();
        TRACER.call_once(|| {
            set_join_set_tracer(&InheritScope).expect("invariant: no other tracer is installed");
        });
        Builder::new_multi_thread()
            .thread_name(self.name)
            .thread_stack_size(STACK_BYTES)
            .worker_threads(cores().max(2))
            .max_blocking_threads(32 * cores())
            // A task runs for a whole batch, so new queries and timers are looked for after each.
            .global_queue_interval(2)
            .event_interval(2)
            .on_thread_start(move || {
                HOME.set(Some((self, is_low)));
                if let Some(niceness) = NICENESS.get().filter(|_| is_low)
                    && setpriority_process(None, *niceness).is_err()
                {
                    tracing::debug!("queries keep the priority of the process");
                }
            })
            .enable_all()
            .build()
            .expect("the process can start threads")
    }
}

/// Polls a task on the threads of the current priority.
async fn movable<T: Send + 'static>(mut task: BoxFuture<'static, T>) -> T {
    let Some((threads, is_low)) = HOME.get() else {
        return task.await;
    };
    if let Some(output) = poll_while(is_low, |context| task.poll_unpin(context)).await {
        return output;
    }
    let moved = Moved(Arc::new(Mutex::new(Some(task))));
    loop {
        let (task, is_low) = (Arc::clone(&moved.0), priority::is_low());
        let part = poll_while(is_low, move |context| match &mut *task.lock() {
            Some(task) => task.poll_unpin(context),
            None => Poll::Pending,
        });
        match AbortOnDropHandle::new(threads.at(is_low).spawn(part)).await {
            Ok(Some(output)) => return output,
            Ok(None) => {}
            Err(error) => std::panic::resume_unwind(error.into_panic()),
        }
    }
}

/// Returns `None` when the priority is another one.
fn poll_while<T>(
    is_low: bool,
    mut poll: impl FnMut(&mut std::task::Context<'_>) -> Poll<T>,
) -> impl Future<Output = Option<T>> {
    poll_fn(move |context| {
        if priority::is_low() == is_low {
            poll(context).map(Some)
        } else {
            Poll::Ready(None)
        }
    })
}

/// A task that other threads poll. Like any other, it has ended once its cancellation has.
struct Moved<T>(Arc<Mutex<Option<BoxFuture<'static, T>>>>);

impl<T> Drop for Moved<T> {
    fn drop(&mut self) {
        self.0.lock().take();
    }
}

/// Runs `work`. If it `is_long`, another thread takes over the tasks that wait for this one.
pub fn compute<T>(is_long: bool, work: impl FnOnce() -> T) -> T {
    if is_long && Scope::entered().is_some() {
        tokio::task::block_in_place(work)
    } else {
        work()
    }
}

/// Like [`compute`], for a future that computes between its waits.
pub async fn compute_async<F: Future + Unpin>(is_long: bool, mut work: F) -> F::Output {
    poll_fn(|context| compute(is_long, || work.poll_unpin(context))).await
}

/// Passes the scope of a query on to the tasks that DataFusion spawns for it.
struct InheritScope;

type Output = Box<dyn Any + Send>;

impl JoinSetTracer for InheritScope {
    fn trace_future(&self, task: BoxFuture<'static, Output>) -> BoxFuture<'static, Output> {
        match Scope::entered() {
            Some(scope) => Box::pin(movable(Box::pin(scope.enter(task)))),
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
