//! Commands that the program prints work as they are.

use crate::cli::shell::{Run, Shell};

/// The command at the end of the last message.
fn hint(run: &Run) -> String {
    let (_, command) = run.stderr.rsplit_once(":  ").expect("a hint");
    // The command must name the node itself.
    format!("WATERSHED_ENDPOINT='not an address' {command}")
}

#[test]
fn hints_keep_connection_and_filter() {
    let shell = Shell::new();
    let target = format!(
        "--endpoint {} --tenant=acme",
        shell.server.grpc.trim_start_matches("http://")
    );
    let empty = shell.ok(&format!("watershed query {target} 'SELECT id FROM events'"));
    let sent = shell.ok(&hint(&empty));
    assert_eq!(shell.ok(&hint(&sent)).stdout.lines().count(), 4);
    shell.ok(&hint(
        &shell.ok(&format!("watershed lake files {target} --partition none")),
    ));

    let tail = format!(
        "watershed tail {target} --topic 'trace.**' --where \"id <> 'it''s'\" --from earliest"
    );
    let first = shell.ok(&format!("{tail} --count 5"));
    let second = shell.ok(&hint(&first));
    assert_eq!(
        first.stdout + &second.stdout,
        shell.ok(&format!("{tail} --count 10")).stdout
    );

    let live = "--sql 'SELECT count(*) AS n FROM events' --every 100ms --lateness 100ms --from earliest --count 1";
    let first = shell.ok(&format!("watershed tail {target} {live}"));
    let send_more = format!("(for _ in 1 2 3; do sleep 1; watershed send {target}; done) &");
    assert_ne!(
        shell.ok(&format!("{send_more} {}", hint(&first))).stdout,
        first.stdout
    );
}
