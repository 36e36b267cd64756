//! `watershed completions` and `watershed man`: files generated from the command line's definition.

use std::path::Path;

use anyhow::Context as _;
use clap::Command;
use clap_complete::Shell;

use crate::out::{self, Failure};

pub(crate) const COMPLETIONS_EXAMPLES: &str = "Examples:
  watershed completions bash > watershed.bash
  watershed completions zsh > _watershed";

pub(crate) const MAN_EXAMPLES: &str = "Examples:
  watershed man man1";

pub(crate) fn completions(mut command: Command, shell: Shell) -> Result<(), Failure> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "watershed", &mut script);
    Ok(out::data(&String::from_utf8_lossy(&script))?)
}

pub(crate) fn man(command: Command, folder: &Path) -> Result<(), Failure> {
    let written =
        std::fs::create_dir_all(folder).and_then(|()| clap_mangen::generate_to(command, folder));
    Ok(written.with_context(|| format!("cannot write to {}", folder.display()))?)
}
