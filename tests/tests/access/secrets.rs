//! No secret of the settings is printed or logged, whichever mistake is made with it.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use toml::{Table, Value};
use watershed_test_support::{assert_contains, walk};

use crate::access::common::Reloadable;

/// Digits, so that it can be a number too.
const SECRET: &str = "7391846205";
/// One entry of each table whose names the operator chooses.
const ENTRIES: &str = "[alerts.destinations.team]\nwebhook = 'https://hooks.example'";
/// Lines with the name of a secret setting, or of a table that has one.
const MISTAKES: [&str; 10] = [
    "NAME = 'xSECRET'",
    "NAME = xSECRET",
    "NAME = SECRET",
    "NAME = SECRET.5",
    "NAME = SECRET0000000000000",
    "NAME = [SECRET]",
    "NAME = \"xSECRET",
    "NAME = \"xSECRET\\q\"",
    "NAME: 'xSECRET'",
    "NAME = 'xSECRET'\nNAME = 'xSECRET'",
];

/// The standard output and the messages.
fn run(arguments: &[&str]) -> String {
    let mut command = Command::new(watershed_tests::binary());
    let output = command.args(arguments).env_clear().output().expect("runs");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

fn paths(table: &Table) -> Vec<String> {
    let below = |(name, value): (&String, &Value)| match value {
        Value::Table(inner) => {
            Vec::from_iter(paths(inner).iter().map(|path| format!("{name}.{path}")))
        }
        _ => vec![name.clone()],
    };
    table.iter().flat_map(below).collect()
}

/// The settings whose field has the type `Secret` or the name of a secret, and the tables above them.
fn secret_settings(file: &str) -> BTreeSet<String> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates/node/src/config");
    let files = walk(&folder)
        .into_iter()
        .chain([folder.with_extension("rs")]);
    let source: String = files.flat_map(std::fs::read_to_string).collect();
    let fields = source.lines().filter_map(|line| line.split_once(": "));
    let typed = fields.filter(|(_, kind)| kind.trim_end_matches([',', '>']).ends_with("Secret"));
    let names = BTreeSet::from_iter(typed.filter_map(|(name, _)| name.rsplit(' ').next()));
    std::fs::write(file, ENTRIES).expect("written");
    let all = paths(&run(&["config", "--config", file]).parse().expect("TOML"));
    let last = |path: &str| path.rsplit('.').next().unwrap_or_default().to_owned();
    for name in &names {
        let is_known = all.iter().any(|path| last(path) == *name);
        assert!(is_known, "add the table of {name} to ENTRIES");
    }
    let is_secret = |path: &&String| {
        let endings = ["secret", "token", "password", "_key"];
        names.contains(last(path).as_str()) || endings.iter().any(|end| path.ends_with(end))
    };
    let mut found = BTreeSet::new();
    for path in all.iter().filter(is_secret) {
        let ends = path.match_indices('.').map(|(at, _)| at);
        found.extend(ends.chain([path.len()]).map(|end| path[..end].to_owned()));
    }
    found
}

#[tokio::test]
async fn no_secret_setting_is_shown_at_a_start_or_a_reload() {
    let node = Reloadable::start();
    let settings = secret_settings(&node.file);
    for name in [
        "admin_key",
        "alerts.alertmanagers",
        "alerts.destinations.team.slack",
    ] {
        assert!(settings.contains(name), "{name}: {settings:?}");
    }
    let mut shown = Vec::new();
    for name in &settings {
        for (number, mistake) in MISTAKES.iter().enumerate() {
            let text = mistake.replace("NAME", name).replace("SECRET", SECRET);
            let mut output = node.reload(&text).await;
            // A start reads the file with the same code, so one valid and one invalid file are enough.
            if number < 2 {
                output += &run(&["config", "--config", &node.file]);
            }
            shown.extend(output.contains(SECRET).then_some(text));
        }
    }
    assert!(shown.is_empty(), "{} are shown: {shown:#?}", shown.len());

    let unquoted = format!("[oidc]\nclient_secret = x{SECRET}");
    let logged = node.reload(&unquoted).await;
    let started = run(&["serve", "--config", &node.file]);
    for output in [&logged, &started] {
        assert_contains(output, "line 2, column 17: string values must be quoted");
    }
    let flagged = run(&["config", "--set", &format!("admin_key:{SECRET}")]);
    assert_contains(&flagged, "--set admin_key: KEY=VALUE");
    assert!(!(node.server.log() + &started).contains(SECRET));
}
