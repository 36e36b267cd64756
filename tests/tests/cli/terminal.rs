//! Behaviour on a terminal; `terminal.py` plays the user.

use watershed_tests::target;

use crate::cli::shell::Shell;

fn play(scenario: &str) {
    let shell = Shell::new();
    shell.ok("watershed send --count 100");
    let python = target().join("foreign/python/bin/python");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/foreign/terminal.py");
    shell.ok(&format!(
        "{python:?} {script:?} {scenario} {}",
        shell.server.pid()
    ));
}

#[test]
fn prompt_completes_cancels_and_keeps_history() {
    play("prompt");
}

#[test]
fn tables_fit_and_long_ones_are_paged() {
    play("tables");
}

#[test]
fn colour_obeys_no_color() {
    play("colour");
}

#[test]
fn slow_commands_show_progress() {
    play("progress");
}
