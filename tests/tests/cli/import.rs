//! `watershed import` adds every row once, whatever happened before.

use watershed_tests::needs;
use watershed_tests::server::Server;

use crate::cli::shell::Shell;

const FLAGS: &str = "--time at --actor user --event Order";

/// Writes orders with the numbers of a range, ten on each day of 2024.
fn write(shell: &Shell, name: &str, numbers: std::ops::Range<u32>) {
    let row = |n| format!("{n},{},u{},{n}\n", 1_704_067_200 + n / 10 * 86_400, n % 2);
    let text = format!(
        "number,at,user,total\n{}",
        numbers.map(row).collect::<String>()
    );
    std::fs::write(shell.dir.path().join(name), text).expect("a writable folder");
}

/// The number of events, and the sum of their totals.
fn totals(shell: &Shell) -> String {
    let sql = "SELECT count(*), CAST(sum(json_number(properties, 'total')) AS BIGINT) FROM events";
    let output = shell.ok(&format!("watershed query --format csv \"{sql}\" | tail -1"));
    output.stdout.trim().to_owned()
}

/// The first line of a message that has a command to remove an import.
fn removal(message: &str) -> String {
    let start = message.find("watershed lake delete").expect("a command");
    message[start..]
        .lines()
        .next()
        .unwrap_or_default()
        .to_owned()
}

#[test]
fn import_reports_the_rows_that_a_rule_drops() {
    let shell = Shell::new();
    write(&shell, "orders.csv", 0..10);
    for (search, imported, dropped) in [("event_name:Order", 0, 10), ("actor_id:u1", 5, 5)] {
        let policy = format!("rules: [{{name: a, where: '{search}', drop: true}}]");
        std::fs::write(shell.dir.path().join("policy.yaml"), policy).expect("a writable folder");
        shell.ok("watershed policies apply policy.yaml --yes");
        let summary = shell
            .ok(&format!("watershed import orders.csv {FLAGS}"))
            .stderr;
        let expected = format!("imported {imported} events\n{dropped} rows were dropped by a rule");
        assert!(summary.contains(&expected), "{summary}");
        assert_eq!(summary.contains("to remove the import"), imported > 0);
    }
    assert_eq!(totals(&shell), "5,20");
}

#[test]
fn import_adds_only_what_is_missing() {
    let mut shell = Shell::new();
    write(&shell, "orders.csv", 0..400);
    let import = format!("watershed import orders.csv {FLAGS}");
    assert!(
        shell
            .ok(&format!("{import} --preview"))
            .stdout
            .contains(r#""timestamp":"2024-01-01T00:00:00Z""#)
    );
    let first = shell.ok(&import).stderr;
    assert!(first.contains("imported 400 events"), "{first}");
    assert!(
        shell
            .ok(&format!("{import} --tenant other"))
            .stderr
            .contains("imported 400 events")
    );

    // An interruption leaves some of the rows. The node then restarts, and returns few rows at once.
    shell.ok("watershed lake delete --actor u1 --tenant default");
    shell.server.kill();
    shell.server = Server::start(&shell.dir.path().join("data"), &["--set", "query_rows=64"]);
    let resumed = shell.ok(&import).stderr;
    assert!(
        resumed.contains("imported 200 events\n200 rows were imported before"),
        "{resumed}"
    );
    let copy = shell
        .ok(&format!("gzip < orders.csv | watershed import - {FLAGS}"))
        .stderr;
    assert!(
        copy.contains("imported 0 events\n400 rows were imported before"),
        "{copy}"
    );
    assert_eq!(removal(&copy), removal(&first));
    assert_eq!(totals(&shell), "400,79800");
    assert!(
        shell
            .ok("watershed import --list --format csv")
            .stdout
            .contains(",400,")
    );

    let moved = format!("{import} --timezone Europe/Berlin");
    let refused = shell.run(&moved);
    assert!(
        refused.code == Some(1) && refused.stderr.contains("other options"),
        "{refused:?}"
    );
    shell.ok(&removal(&refused.stderr));
    assert!(shell.ok(&moved).stderr.contains("imported 400 events"));
    assert_eq!(totals(&shell), "400,79800");
}

#[test]
fn import_of_overlapping_exports_uses_their_ids() {
    let shell = Shell::new();
    write(&shell, "a.csv", 0..60);
    write(&shell, "b.csv", 40..100);
    let both = shell
        .ok(&format!("watershed import a.csv b.csv {FLAGS} --id number"))
        .stderr;
    assert!(
        both.contains("imported 100 events\n20 rows were imported before"),
        "{both}"
    );
    assert_eq!(totals(&shell), "100,4950");
}

#[test]
fn import_checks_all_files_first_and_lists_rejects() {
    let shell = Shell::new();
    shell.ok("printf 'at,user,total\\n2024-07-01 12:00,u,5\\n2024-03-31 02:30,u,1\\n' > a.csv; printf 'at,user\\n1/2/2024,u\\n' > b.csv");
    let ambiguous = shell.run(&format!("watershed import a.csv b.csv {FLAGS}"));
    assert!(
        ambiguous.code == Some(2) && ambiguous.stderr.contains("b.csv: line 2"),
        "{ambiguous:?}"
    );
    assert_eq!(totals(&shell), "0,");
    let partial = shell.run(&format!(
        "watershed import a.csv {FLAGS} --timezone Europe/Berlin --rejects r"
    ));
    assert!(
        partial.code == Some(1) && partial.stderr.contains("from 2024-07-01T10:00:00Z"),
        "{partial:?}"
    );
    assert!(shell.ok("cat r").stdout.contains(r#""line":3"#));
    assert_eq!(totals(&shell), "1,5");
}

/// Each file has a few kilobytes, and 50 MB of values that take twice as much in one batch.
#[test]
fn preview_of_parquet_with_huge_values_needs_little_memory() {
    const SCRIPT: &str = r#"
import os, subprocess, sys
if len(sys.argv) > 1:
    _, status, usage = os.wait4(subprocess.Popen(sys.argv[1:], stdout=subprocess.DEVNULL).pid, 0)
    print(usage.ru_maxrss >> 10)
    sys.exit(os.waitstatus_to_exitcode(status))
import pyarrow as pa, pyarrow.parquet as pq
def texts(count, length):
    return pa.DictionaryArray.from_arrays([0] * count, ["x" * length])
def write(name, values, **options):
    rows = len(values)
    table = pa.table({"at": range(1704067200, 1704067200 + rows), "user": ["u"] * rows, "text": values})
    pq.write_table(table, name, compression="zstd", store_schema=False, **options)
write("dictionary", pa.DictionaryArray.from_arrays([0] + [1] * 10, ["x", "x" * 5000000]), dictionary_pagesize_limit=1 << 30)
write("prefixes", ["x"] + ["x" * 5000000] * 10, use_dictionary=False, column_encoding={"text": "DELTA_BYTE_ARRAY"}, data_page_size=1 << 30)
write("lists", pa.ListArray.from_arrays([0, *range(0, 1001, 100)], texts(1000, 50000)))
write("one-row", pa.ListArray.from_arrays([0, 20000], texts(20000, 15000)))
"#;
    let shell = Shell::new();
    std::fs::write(shell.dir.path().join("huge.py"), SCRIPT).expect("a writable folder");
    let python = needs::foreign("python/bin/python3");
    let script = format!("{} huge.py", python.display());
    shell.ok(&script);
    let peak_mib = |file: &str, message: &str| {
        let run = shell.run(&format!(
            "{script} watershed import {file} {FLAGS} --preview"
        ));
        assert!(run.stderr.contains(message), "{file}: {}", run.stderr);
        run.stdout.trim().parse::<u32>().expect("a number")
    };
    let base = peak_mib("one-row", "with the column text");
    for file in ["dictionary", "prefixes", "lists"] {
        let peak = peak_mib(file, "read 11 rows");
        assert!(peak < base + 70, "{file}: {peak} MiB, from {base}");
    }
}
