//! The named steps of a task, and the time that each takes.

use std::time::Instant;

/// Steps that have finished, one line each.
#[derive(Default)]
pub(crate) struct Steps(Vec<String>);

impl Steps {
    pub(crate) fn run<T>(
        &mut self,
        name: &str,
        step: impl FnOnce() -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let began = Instant::now();
        let result = step()?;
        self.0
            .push(format!("{:>6} s  {name}", began.elapsed().as_secs()));
        Ok(result)
    }

    pub(crate) fn report(&self) {
        crate::report(&self.0.join("\n"));
    }
}
