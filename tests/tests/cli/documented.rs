//! Runs the commands of the README, the docs and `--help`, and the released client's examples.
//! Needs root, to create namespaces.

mod long;

use std::path::Path;
use std::process::{Command, Stdio};

use watershed_test_support::walk;
use watershed_tests::needs;
use watershed_tests::target;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
/// Needs three hosts and a bucket, so a long test follows it.
const PRODUCTION: &str = "docs/start/production.md";
/// An indented paragraph that starts with one of these is a script.
const PROGRAMS: &[&str] = &[
    "watershed ",
    "curl ",
    "echo ",
    "cat > ",
    "printf ",
    "export ",
    "(umask ",
    "openssl ",
    "python3 -c",
];

/// Commands that need more than one new node, with the tests that run them. Here only their
/// arguments are checked.
const NEEDS_SETUP: &[(&str, &str)] = &[
    ("watershed bench", "none: benchmarks are not tests"),
    ("watershed cdc", "pump"),
    ("cluster drain", "membership"),
    ("cluster remove", "membership"),
    ("cluster add", "membership"),
    ("cluster transfer", "membership"),
    ("0-32769-65537", "dead_letters"),
    ("--table events_", "own_tables"),
    ("s3://", "storage"),
    ("/watershed --files", "lake_damage"),
    ("3kTq9ZbX0aLm", "access"),
    ("demo --shop", "console"),
    ("events_at(", "lake_contents"),
];

/// Runs a script beside one new node.
fn run(script: &str) -> anyhow::Result<String> {
    let checked = |line: &str| match NEEDS_SETUP.iter().any(|(text, _)| line.contains(text)) {
        true => format!(
            "{} --help\n",
            line.split(" #")
                .next()
                .unwrap_or(line)
                .replace(" && ", " --help && ")
        ),
        false => format!("{line}\n"),
    };
    let script: String = script.replace("\\\n", "").lines().map(checked).collect();
    run_after("documented.sh", &script)
}

/// Returns the standard output, or the end of the messages of a script that failed. `setup` is a
/// file in `tests/foreign`, with its arguments.
fn run_after(setup: &str, script: &str) -> anyhow::Result<String> {
    watershed_test_support::require_root();
    needs::need("curl");
    needs::need("node");
    let (dir, path) = (
        tempfile::tempdir()?,
        std::env::var_os("PATH").unwrap_or_default(),
    );
    write_named_files(dir.path())?;
    let output = Command::new("unshare")
        .args([
            "--net",
            "--pid",
            "--mount-proc",
            "--kill-child",
            "bash",
            "-c",
        ])
        .arg(format!(
            "source '{ROOT}/tests/foreign/'{setup} >&2\n{script}\nexit"
        ))
        .env_clear()
        .env(
            "PATH",
            format!(
                "{}:{}:{}",
                watershed_tests::binary().with_file_name("").display(),
                needs::foreign("python/bin").display(),
                path.display()
            ),
        )
        .current_dir(&dir)
        .stdin(Stdio::null())
        .output()?;
    let messages = String::from_utf8_lossy(&output.stderr);
    anyhow::ensure!(
        output.status.success(),
        "{}",
        messages.rsplit("+ watershed").next().unwrap_or_default()
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Writes the files that the docs expect a reader to have.
fn write_named_files(dir: &Path) -> anyhow::Result<()> {
    let tls =
        rcgen::generate_simple_self_signed(["localhost", "events.example.com"].map(String::from))?;
    let page = std::fs::read_to_string(Path::new(ROOT).join("docs/operate/policies.md"))?;
    let policy = page
        .split("```")
        .find_map(|block| block.strip_prefix("yaml"));
    let map = r#"{"version":3,"sources":["a.js"],"names":[],"mappings":"AAAA"}"#;
    std::fs::create_dir(dir.join("dist"))?;
    for (name, text) in [
        ("policy.yaml", policy.unwrap_or_default().to_owned()),
        ("dist/app.js.map", map.to_owned()),
        ("cert.pem", tls.cert.pem()),
        ("ca.pem", tls.cert.pem()),
        ("key.pem", tls.signing_key.serialize_pem()),
        ("w.toml", String::new()),
    ] {
        std::fs::write(dir.join(name), text)?;
    }
    Ok(())
}

fn script_of(page: &Path) -> String {
    let text = std::fs::read_to_string(page).unwrap_or_default();
    let is_script = |block: &&str| {
        PROGRAMS
            .iter()
            .any(|program| block.starts_with(&format!("    {program}")))
    };
    let lines = text.split("\n\n").filter(is_script).flat_map(str::lines);
    lines
        .map(|line| format!("{}\n", line.strip_prefix("    ").unwrap_or(line)))
        .collect()
}

fn assert_all_run(scripts: impl Iterator<Item = String>) {
    let results: Vec<_> = scripts
        .filter(|script| !script.is_empty())
        .map(|script| run(&script))
        .collect();
    let failures: Vec<String> = results
        .iter()
        .filter_map(|result| Some(result.as_ref().err()?.to_string()))
        .collect();
    assert!(
        results.len() > 5 && failures.is_empty(),
        "{}",
        failures.join("\n")
    );
}

#[test]
fn readme_shows_the_result_of_its_example() {
    let page = Path::new(ROOT).join("README.md");
    let output = run(&script_of(&page)).unwrap();
    let text = std::fs::read_to_string(page).unwrap();
    let shown = text
        .split("```")
        .find_map(|block| block.strip_prefix("text"));
    assert!(output.ends_with(shown.unwrap()), "{output}");
}

#[test]
fn guide_stores_and_finds_a_span() {
    let output = run(&script_of(
        &Path::new(ROOT).join("docs/send/opentelemetry.md"),
    ))
    .unwrap();
    assert!(output.contains(",hello,"), "{output}");
}

#[test]
fn commands_in_the_docs_run() {
    let mut pages = walk(&Path::new(ROOT).join("docs"));
    pages.retain(|page| !page.ends_with(PRODUCTION));
    // A reader who has followed a page can still manage the node.
    assert_all_run(pages.iter().map(|page| match script_of(page) {
        script if script.contains("keys create") => script + "watershed keys list\n",
        script => script,
    }));
}

/// The first key closes a node, so a text that shows a key must show an admin key first.
#[test]
fn no_first_step_locks_the_reader_out() {
    let root = Path::new(ROOT);
    let folders = ["clients", "console", "crates", "deploy", "docs", "examples"];
    let mut files = folders.map(|name| walk(&root.join(name))).concat();
    files.push(root.join("README.md"));
    let (mut texts, mut traps) = (0, Vec::new());
    for file in files {
        let text = std::fs::read_to_string(&file).unwrap_or_default();
        let commands = text.match_indices("keys create --").map(|(at, _)| {
            let line = text[..at].rfind('\n').map_or(0, |end| end + 1);
            (
                &text[..line],
                text[line..].lines().next().unwrap_or_default(),
            )
        });
        let commands = Vec::from_iter(commands.filter(|(_, line)| !line.contains("--help")));
        let Some((before, first)) = commands.first() else {
            continue;
        };
        texts += 1;
        let is_admin = first.contains("--tenant '*' --scope admin") && !first.contains("--expires");
        let has_admin = ["admin_key", "use the admin key", "[admin key]("]
            .iter()
            .any(|step| before.contains(step));
        // Run again, it would empty the file with the only admin key.
        let overwrites = first.contains(" > ") && !first.contains("set -C");
        if !is_admin && !has_admin || overwrites {
            traps.push(format!("{}: {first}", file.display()));
        }
    }
    assert!(texts >= 4 && traps.is_empty(), "{texts} texts: {traps:#?}");
}

/// They stand for programs that were written against a release, so they must compile and run as they
/// were. Show or test a new API in a new file. `client::typescript` and the tests with `worker` in
/// their names run those in TypeScript.
#[test]
fn programs_for_the_released_clients_are_unchanged() {
    let released = [
        // 0.1.2
        ("crates/client/examples/publish.rs", 0xf7d4_b3bb),
        ("crates/client/examples/query.rs", 0x2241_979c),
        ("crates/client/examples/service.rs", 0x7c89_b58b),
        ("crates/client/examples/subscribe.rs", 0x38da_d888),
        ("crates/client/examples/trace.rs", 0x050a_06eb),
        // 0.1.3
        ("crates/client/examples/manage.rs", 0x2b61_c113),
        ("clients/typescript/test/reading.test.mjs", 0x389e_289d),
        ("clients/typescript/test/sending.test.mjs", 0x0829_d127),
        ("clients/typescript/test/types.ts", 0xd6e5_9ceb),
        ("tests/foreign/released_worker/src/cart.ts", 0x783c_2f6e),
        ("tests/foreign/released_worker/src/shop.ts", 0x1f65_ba77),
        ("tests/foreign/released_worker/src/tail.ts", 0x6e56_7dc2),
        (
            "tests/foreign/released_worker/src/watershed.ts",
            0x04bf_c930,
        ),
        // 0.1.4
        ("crates/client/examples/erase.rs", 0x4fa3_ef6f),
        ("examples/worker/src/cart.ts", 0x028f_5adb),
        ("examples/worker/src/shop.ts", 0x1edc_81cf),
        ("examples/worker/src/tail.ts", 0x6e56_7dc2),
        ("examples/worker/src/watershed.ts", 0xacbe_db20),
    ];
    for (file, checksum) in released {
        let source = std::fs::read(format!("{ROOT}/{file}")).unwrap();
        assert_eq!(crc32fast::hash(&source), checksum, "{file} was changed");
    }
}

#[test]
fn examples_of_the_released_client_run() {
    let script = format!(
        "cd {:?}; ./publish; ./query; ./trace $(watershed send 2>&1 | grep -oE '[0-9a-f]{{32}}')
        ./manage; ./erase; head -1 <(./subscribe)",
        target().join("debug/examples")
    );
    let output = run(&script).unwrap();
    for expected in [
        "accepted: 1",
        "| trace ",
        ") ms",
        "/1 ",
        "level:debug",
        "map: app.js of 1.4.0",
        "deleted maps: 1",
        "running deletions: 0",
        "the tenant's rule adds loss: true",
        "erased the text",
    ] {
        assert!(output.contains(expected), "{expected}: {output}");
    }
}
