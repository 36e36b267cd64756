//! Behaviour on a terminal; `terminal.py` plays the user.

use watershed_tests::needs;
use watershed_tests::server::Server;

use crate::cli::shell::Shell;

fn play(scenario: &str) {
    let shell = Shell::new();
    shell.ok("watershed send --count 100");
    shell.ok(&command(&shell, scenario));
}

fn command(shell: &Shell, scenario: &str) -> String {
    let python = needs::foreign("python/bin/python");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/foreign/terminal.py");
    format!("{python:?} {script:?} {scenario} {}", shell.server.pid())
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

#[test]
fn first_key_that_locks_out_needs_a_yes() {
    play("first_key");
}

#[test]
fn deletion_asks_after_its_preview() {
    play("deletion");
}

#[test]
fn other_keys_and_scripts_are_not_asked() {
    let (admin, ingest) = (
        "an-admin-key-of-the-settings",
        "--tenant acme --scope ingest",
    );
    Shell::new().ok(&format!("watershed keys create {ingest} | grep ^ws_"));
    for flags in ["--tenant '*' --scope admin", &format!("{ingest} --yes")] {
        let shell = Shell::new();
        shell.ok(&format!("{} {flags}", command(&shell, "no_question")));
    }
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(
        &dir.path().join("data"),
        &["--set", &format!("admin_key={admin}")],
    );
    let shell = Shell { server, dir };
    let create = format!(
        "WATERSHED_KEY={admin} {} {ingest}",
        command(&shell, "no_question")
    );
    shell.ok(&format!("{create}; {create}"));
}
