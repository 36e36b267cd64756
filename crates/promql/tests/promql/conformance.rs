//! Runs the test scripts of Prometheus, which are not in the repository.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use watershed_promql::{Answer, Error, Query, ResetHint, Series, Steps, Value, parse_duration};

use crate::common::{LOOKBACK_MS, are_equal, range, read, run, series_of};
use crate::notation::{self, samples};

const TOLERANCE: f64 = 1e-6;
const EXPERIMENTAL_FILES: [&str; 5] = [
    "extended_vectors",
    "fill-modifier",
    "info",
    "start_timestamps",
    "type_and_unit",
];
const EXPERIMENTAL_WORDS: [&str; 14] = [
    "limitk",
    "limit_ratio",
    "sort_by_label",
    "mad_over_time",
    "ts_of_",
    "double_exponential",
    "histogram_quantiles",
    "start_timestamp",
    "min_of",
    "max_of",
    "step()",
    "range()",
    "anchored",
    "smoothed",
];

/// One `eval` of a script.
struct Case<'a> {
    command: &'a str,
    expectations: Vec<&'a str>,
    lines: Vec<&'a str>,
}

fn ms(text: &str) -> i64 {
    parse_duration(text).expect(text)
}

/// Reads `at T` or `from A to B step S`, and returns the text after it.
fn steps(text: &str) -> (Steps, &str) {
    let mut rest = text;
    let mut after = |keyword: &str| {
        let value = rest.trim_start().strip_prefix(keyword)?.trim_start();
        let (value, tail) = value.split_once(' ').unwrap_or((value, ""));
        rest = tail;
        Some(ms(value))
    };
    let steps = match (after("at "), after("from "), after("to "), after("step ")) {
        (_, Some(start), Some(end), Some(step)) => range(start, end, step),
        (time, ..) => Steps::instant(time.unwrap_or(0)),
    };
    (steps, rest)
}

impl Case<'_> {
    fn expects(&self, word: &str) -> Option<&str> {
        self.expectations
            .iter()
            .find_map(|line| line.strip_prefix(word))
    }

    fn query(&self) -> (Steps, &str) {
        steps(self.command.splitn(3, ' ').nth(2).unwrap_or(""))
    }

    fn class(&self, file: &str, data: &[Series]) -> &'static str {
        let (steps, text) = self.query();
        let has = |word: &&str| text.to_lowercase().contains(word);
        if EXPERIMENTAL_FILES.contains(&file) || EXPERIMENTAL_WORDS.iter().any(has) {
            return "experimental";
        }
        let query = Query::parse(text, steps, LOOKBACK_MS);
        let input = query
            .map(|query| read(&query, steps, data))
            .unwrap_or_default();
        if input
            .iter()
            .flatten()
            .all(|series| series.histograms.values.is_empty())
        {
            return "stable, only floats";
        }
        "stable, with native histograms"
    }

    fn check(&self, data: &[Series]) -> Result<(), String> {
        let (steps, query) = self.query();
        let must_fail = self.command.starts_with("eval_fail") || self.expects("fail").is_some();
        match run(query, steps, data) {
            // A refusal does not show that the error is found.
            Err(Error::Invalid(message)) if message.ends_with("not supported") => Err(message),
            Err(_) if must_fail => Ok(()),
            Err(error) => Err(error.to_string()),
            Ok(_) if must_fail => Err("no error".into()),
            Ok(answer) => self
                .check_value(answer.value.clone(), steps)
                .and_then(|()| self.check_notes(&answer)),
        }
    }

    fn check_notes(&self, answer: &Answer) -> Result<(), String> {
        for (level, notes) in [("warn", &answer.warnings), ("info", &answer.infos)] {
            let wrong = if notes.is_empty() {
                level.into()
            } else {
                format!("no_{level}")
            };
            if self.expects(&wrong).is_some() {
                return Err(format!("expected {wrong}, got {notes:?}"));
            }
        }
        Ok(())
    }

    fn check_value(&self, value: Value, mut times: Steps) -> Result<(), String> {
        if let Some(text) = self.expects("string ") {
            let text = &text[1..=text[1..].find(['"', '`']).unwrap_or(0)];
            return (value == Value::String(text.into()))
                .then_some(())
                .ok_or(format!("got {value:?}"));
        }
        if let Some(text) = self.expects("range vector") {
            times = steps(text).0;
        }
        let mut found = series_of(value, times.start_ms);
        let parse = |line: &&str| notation::series(line, times.start_ms, times.step_ms);
        let mut expected: Vec<_> = self.lines.iter().map(parse).collect();
        expected.retain(|series| series.floats.times.len() + series.histograms.times.len() > 0);
        if self.expects("ordered").is_none() {
            found.sort_by(|a, b| a.labels.cmp(&b.labels));
            expected.sort_by(|a, b| a.labels.cmp(&b.labels));
        }
        let gauges = |all: &[Series]| -> Vec<_> {
            let histograms = all.iter().flat_map(|series| &series.histograms.values);
            histograms
                .map(|histogram| histogram.reset == ResetHint::Gauge)
                .collect()
        };
        let has_hints = self
            .lines
            .iter()
            .any(|line| line.contains("counter_reset_hint"));
        if are_equal(&found, &expected, TOLERANCE)
            && (!has_hints || gauges(&found) == gauges(&expected))
        {
            return Ok(());
        }
        Err(format!("expected {:?}, got {found:?}", self.lines))
    }
}

fn load(data: &mut Vec<Series>, command: &str, lines: &[&str]) {
    let step_ms = ms(command.split_whitespace().nth(1).unwrap_or(""));
    // Lines with `@st` hold start times.
    let lines = lines.iter().filter(|line| !line.contains("@st"));
    let mut added: Vec<_> = lines
        .map(|line| notation::series(line, 0, step_ms))
        .collect();
    if command.starts_with("load_with_nhcb") {
        added.extend(notation::as_native(&added));
    }
    for series in added {
        let Some(known) = data.iter_mut().find(|known| known.labels == series.labels) else {
            data.push(series);
            continue;
        };
        let both = [&*known, &series];
        let floats = both.iter().flat_map(|of| {
            of.floats
                .times
                .iter()
                .copied()
                .zip(of.floats.values.clone())
        });
        let histograms = both.iter().flat_map(|of| {
            of.histograms
                .times
                .iter()
                .copied()
                .zip(of.histograms.values.clone())
        });
        (known.floats, known.histograms) = (
            samples(floats.collect::<BTreeMap<_, _>>()),
            samples(histograms.collect::<BTreeMap<_, _>>()),
        );
    }
}

/// The line, class and outcome of each evaluation of a script.
fn run_script(name: &str, text: &str) -> Vec<(usize, &'static str, Result<(), String>)> {
    let is_command = |line: &str| {
        ["load ", "load_with", "eval ", "eval_", "clear"]
            .iter()
            .any(|word| line.starts_with(word))
    };
    let lines = (1..).zip(text.lines().map(str::trim));
    let lines: Vec<_> = lines
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
        .collect();
    let (mut data, mut outcomes) = (Vec::new(), Vec::new());
    for block in lines.chunk_by(|_, (_, next)| !is_command(next)) {
        let (number, command) = block[0];
        let lines = block[1..].iter().map(|(_, line)| *line);
        if command.starts_with("clear") {
            data.clear();
        } else if command.starts_with("load") {
            load(&mut data, command, &lines.collect::<Vec<_>>());
        } else {
            let case = Case {
                command,
                expectations: lines
                    .clone()
                    .filter_map(|line| line.strip_prefix("expect "))
                    .collect(),
                lines: lines.filter(|line| !line.starts_with("expect ")).collect(),
            };
            outcomes.push((number, case.class(name, &data), case.check(&data)));
        }
    }
    outcomes
}

fn folder() -> PathBuf {
    let beside = || Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../shared/data/promqltest");
    std::env::var_os("TEST_PROMQL").map_or_else(beside, PathBuf::from)
}

/// Whether a list such as `3,10-12` has a number.
fn lists(list: &str, number: usize) -> bool {
    list.split(',').any(|part| {
        let (from, to) = part.split_once('-').unwrap_or((part, part));
        (from.parse().expect(list)..=to.parse().expect(list)).contains(&number)
    })
}

#[test]
fn scripts_of_prometheus_pass_except_as_listed() {
    let files = fs::read_dir(folder())
        .expect("set TEST_PROMQL to the folder of the scripts (see CONTRIBUTING.md)");
    let known = include_str!("differences.txt")
        .lines()
        .filter(|line| !line.starts_with('#'));
    let known: Vec<Vec<_>> = known
        .map(|line| line.split_whitespace().collect())
        .collect();
    let (mut counts, mut surprises) = (BTreeMap::<_, (usize, usize)>::new(), Vec::new());
    for path in files.map(|file| file.unwrap().path()) {
        let Some(name) = path
            .file_name()
            .unwrap()
            .to_str()
            .unwrap()
            .strip_suffix(".test")
        else {
            continue;
        };
        for (line, class, outcome) in run_script(name, &fs::read_to_string(&path).unwrap()) {
            let (passed, all) = counts.entry(class).or_default();
            (*passed, *all) = (*passed + usize::from(outcome.is_ok()), *all + 1);
            if known
                .iter()
                .any(|entry| entry[0] == name && lists(entry[1], line))
                == outcome.is_ok()
            {
                surprises.push(format!("{name} {line}: {outcome:?}"));
            }
        }
    }
    assert!(surprises.is_empty(), "{}\n{counts:?}", surprises.join("\n"));
    let page = include_str!("../../../../docs/reference/promql.md");
    assert_eq!(counts.len(), 3);
    for (class, (passed, all)) in counts {
        let row = format!("| {class} | {all} | {passed} |");
        assert!(page.contains(&row), "docs/reference/promql.md lacks {row}");
    }
}
