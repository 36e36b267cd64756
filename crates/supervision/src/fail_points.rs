//! The places at which tests inject faults, through the variable `FAILPOINTS`.
//!
//! A development build has them, so that the program and its tests are one build. An optimised
//! build has them only with the feature `failpoints`.

use std::path::Path;
use std::time::Duration;

pub use fail::{FailScenario, eval};

/// Whether this build has fail points.
pub const ARE_BUILT: bool = cfg!(any(debug_assertions, feature = "failpoints"));
const PANIC: &str = "supervision::panic";

/// A fail point with this name. If it has a closure, the action `return` makes the function return
/// the closure's result for the action's argument. A condition may come before the closure.
#[macro_export]
macro_rules! fail_point {
    ($name:expr) => {
        drop($crate::fail_points::argument($name))
    };
    ($name:expr, $result:expr) => {
        $crate::fail_point!($name, true, $result)
    };
    ($name:expr, $condition:expr, $result:expr) => {
        if $crate::fail_points::ARE_BUILT
            && $condition
            && let Some(result) = $crate::fail_points::eval($name, $result)
        {
            return result;
        }
    };
}

/// Takes the action of a fail point, and returns the argument of a `return`.
#[inline]
#[must_use]
pub fn argument(name: &str) -> Option<String> {
    ARE_BUILT.then(|| eval(name, |argument| argument))??
}

/// Reads `FAILPOINTS`, if it is set. They apply until the result is dropped.
///
/// They simulate a crash: a panic in one ends the process at once, without cleaning up. Only the
/// panics that are injected into supervised tasks unwind.
#[must_use]
pub fn from_environment() -> Option<FailScenario<'static>> {
    std::env::var_os("FAILPOINTS").filter(|_| ARE_BUILT)?;
    std::panic::set_hook(Box::new(|panic| {
        if !(panic.payload_as_str()).is_some_and(|text| text.starts_with("injected panic")) {
            std::process::abort();
        }
    }));
    Some(FailScenario::setup())
}

/// Panics once if the folder that `supervision::panic` returns has a file `task`.
pub fn inject(task: &'static str) {
    let file = argument(PANIC).map(|folder| Path::new(&folder).join(task));
    let is_wanted = file.is_some_and(|file| std::fs::remove_file(file).is_ok());
    assert!(!is_wanted, "injected panic in {task}");
}

pub(crate) fn injects_panics() -> bool {
    argument(PANIC).is_some()
}

/// A fail point that can also wait: for as long as the file exists that it returns.
pub async fn hold(name: &'static str) {
    let Some(file) = argument(name) else {
        return;
    };
    while Path::new(&file).exists() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// A fail point that ends a [`hold`], by removing the file that it returns.
pub fn release(name: &str) {
    drop(argument(name).map(std::fs::remove_file));
}
