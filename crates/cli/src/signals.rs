//! SIGTERM, Ctrl-C and SIGHUP.

use std::future::Future;
use std::io;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};

/// Ready at SIGTERM or Ctrl-C.
pub(crate) fn shutdown_signal() -> io::Result<impl Future<Output = ()>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}

/// An item for each SIGHUP, which no longer ends the process.
pub(crate) fn hangups(
    runtime: &tokio::runtime::Runtime,
) -> io::Result<impl futures::Stream<Item = ()> + use<>> {
    let _context = runtime.enter();
    let mut hangup = signal(SignalKind::hangup())?;
    Ok(futures::stream::poll_fn(move |context| {
        hangup.poll_recv(context)
    }))
}

/// Like [`shutdown_signal`], and exits the process `limit` after the signal, or at a second one.
///
/// The signals are handled on a thread of their own, which a hanging disk cannot block.
pub(crate) fn shutdown_signal_within(limit: Duration) -> io::Result<impl Future<Output = ()>> {
    const EXIT_INTERRUPTED: i32 = 130;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let (mut terminate, mut interrupt) = {
        let _context = runtime.enter();
        (
            signal(SignalKind::terminate())?,
            signal(SignalKind::interrupt())?,
        )
    };
    let mut next = async move || {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    };
    let (tx, rx) = tokio::sync::oneshot::channel::<()>();
    std::thread::Builder::new()
        .name("signals".to_owned())
        .spawn(move || {
            runtime.block_on(next());
            drop(tx);
            let second = runtime.block_on(async { tokio::time::timeout(limit, next()).await });
            std::process::exit(if second.is_ok() { EXIT_INTERRUPTED } else { 0 });
        })?;
    Ok(async { drop(rx.await) })
}
