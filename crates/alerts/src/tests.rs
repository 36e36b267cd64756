//! Tests of files, templates, states and notifications. `tests/tests/alerts` compares with promtool.

use watershed_panels::Labels;

use crate::template::Template;
use crate::{GroupState, Phase, Route, Rule, RuleFile, RuleState, Sample, Silences};

const FILE: &str = r#"
groups:
  - name: api # a comment
    interval: 30s
    rules:
      - &slow
        alert: Slow
        expr: |
          latency > 1
        for: 0m
        labels: {severity: page, team: 7}
        annotations:
          summary: "{{ $labels.job }} takes {{ $value | humanizeDuration }}"
      - <<: *slow
        alert: Slower
        annotations:
      - record: job:up:sum
        expr: 1
      - {alert: Failing, search: "level:error", by: service, above: 10, notify: ops}
"#;

fn rule(text: &str) -> Result<Rule, String> {
    let file = RuleFile::read(format!("groups: [{{name: g, rules: [{{{text}}}]}}]").as_bytes());
    let file = file.map_err(|mistake| mistake.0)?;
    Ok(file.groups[0].compile().expect("it was checked").remove(0))
}

fn samples(jobs: &[&str]) -> Result<Vec<Sample>, String> {
    let sample = |job: &&str| Sample {
        labels: Labels::from([("job".to_owned(), (*job).to_owned())]),
        value: f64::NAN,
        ..Sample::default()
    };
    Ok(jobs.iter().map(sample).collect())
}

#[test]
fn file_is_read_in_each_encoding_and_as_its_own_json() {
    let file = RuleFile::read(FILE.as_bytes()).unwrap();
    assert_eq!(file.groups[0].rules[1].labels["team"], "7");
    let windows = format!("\u{feff}{}", FILE.replace('\n', "\r\n"));
    let wide = Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes));
    let json = serde_json::to_string_pretty(&file)
        .unwrap()
        .replace("  ", "\t");
    for bytes in [windows.as_bytes(), &wide, json.as_bytes()] {
        assert_eq!(RuleFile::read(bytes).unwrap(), file);
    }
}

#[test]
fn mistakes_name_their_place() {
    for (text, expected) in [
        ("alert: A, expr: 'up{'", "group \"g\": rule 1 (A): expr: "),
        ("alert: A, expr: 'up[5m]'", "instant vector"),
        ("alert: A, exp: up", "exp"),
        ("alert: A", "needs expr, sql, search, errors or panel"),
        ("alert: A, expr: up, sql: x", "has both sql and promql"),
        (
            "alert: A, expr: up, for: soon",
            "\"soon\" is not a duration",
        ),
        ("record: a, sql: x", "record: takes only expr and labels"),
        (
            "alert: A, search: x, absent: true, by: a, window: 2h",
            "lookback: 1h must be longer",
        ),
    ] {
        let mistake = rule(text).unwrap_err();
        assert!(mistake.contains(expected), "{text}: {mistake}");
    }
    let laughs = (1..40).map(|n| format!("  - &a{n} [*a{0}, *a{0}, *a{0}]\n", n - 1));
    let laughs = format!(
        "groups:\n- name: g\n  rules:\n   - panel:\n      query:\n       count:\n        x:\n         - &a0 [1]\n{}",
        String::from_iter(laughs).replace("  - ", "         - ")
    );
    RuleFile::read(laughs.as_bytes()).unwrap_err();
}

#[test]
fn damaged_files_and_templates_cause_no_panic() {
    let mut random = fastrand::Rng::with_seed(1);
    let words = [
        "{{",
        "}}",
        " ",
        "if ",
        "else",
        "end",
        "$value",
        "$labels.a",
        "|",
        "(",
        ")",
        "\"%.2f\"",
        "printf ",
        "é",
        "- ",
        "title",
        "`",
        "reReplaceAll \"\" ",
    ];
    let (labels, mut accepted) = (
        Labels::from([("a".to_owned(), "é{{ $value }}".to_owned())]),
        0,
    );
    for _ in 0..20_000 {
        let text = String::from_iter((0..random.usize(..12)).filter_map(|_| random.choice(words)));
        if let Ok(template) = Template::parse(&format!("{{{{{text}}}}}")) {
            assert!(template.render(&labels, 1.5).len() <= 4096);
            accepted += 1;
        }
    }
    assert!(accepted > 100, "{accepted}");
    for _ in 0..300 {
        let mut bytes = FILE.as_bytes().to_vec();
        bytes[random.usize(..FILE.len())] = random.choice(*b" \n\t:-{[&*\"\xff").unwrap();
        if let Ok(file) = RuleFile::read(&bytes) {
            assert_eq!(
                RuleFile::read(&serde_json::to_vec(&file).unwrap()).unwrap(),
                file
            );
        }
    }
}

#[test]
fn with_names_a_label_and_skips_an_empty_one() {
    let text =
        "a {{- with $labels.b }} on {{ . }}{{ end }}{{ with $labels.c }} in {{ . }}{{ end }}";
    let labels = Labels::from([("b".to_owned(), "x".to_owned())]);
    assert_eq!(
        Template::parse(text).unwrap().render(&labels, 1.0),
        "a on x"
    );
    assert!(Template::parse("{{ . }}").is_err());
}

#[test]
fn label_is_never_read_as_a_template_and_unknown_syntax_is_reported() {
    let labels = Labels::from([("a".to_owned(), "{{ $value }}".to_owned())]);
    assert_eq!(
        Template::parse("{{ $labels.a }}")
            .unwrap()
            .render(&labels, 1.0),
        "{{ $value }}"
    );
    let rule =
        rule(r#"alert: A, expr: up, annotations: {a: '{{ with query "up" }}x{{ end }}'}"#).unwrap();
    assert_eq!(
        rule.warnings,
        ["a: is used as plain text, because \"query\" is not supported"]
    );
}

#[test]
fn state_that_is_stored_after_each_step_has_the_same_transitions() {
    let rule = rule("alert: A, expr: up, for: 2s, keep_firing_for: 2s").unwrap();
    let mut random = fastrand::Rng::with_seed(2);
    let (mut kept, mut stored) = (RuleState::new(&rule, 0), GroupState::default());
    stored.rules.insert(String::new(), kept.clone());
    let mut phases = std::collections::BTreeSet::new();
    for second in 1..500 {
        let jobs = Vec::from_iter(["a", "b"].into_iter().filter(|_| random.bool()));
        let result = if random.u8(..20) == 0 {
            Err("broken".to_owned())
        } else {
            samples(&jobs)
        };
        let changes = kept.step(&rule, second * 1000, result.clone());
        assert_eq!(
            stored
                .rules
                .get_mut("")
                .unwrap()
                .step(&rule, second * 1000, result),
            changes
        );
        stored = GroupState::decode(&stored.encode(1 << 20).unwrap()).unwrap();
        phases.extend(changes.iter().map(|change| change.phase));
    }
    assert_eq!(phases.len(), 6);
}

#[test]
fn notifications_are_grouped_repeated_silenced_and_resolved() {
    let rule = rule("alert: A, expr: up").unwrap();
    let route = Route {
        name: "ops".to_owned(),
        repeat_ms: 100,
    };
    let silence = br#"{"matchers": "{job=~\"b|c\"}", "starts_at_ms": 200, "ends_at_ms": 400}"#;
    let (silences, mut state) = (
        Silences::from_iter([&silence[..]]),
        RuleState::new(&rule, 0),
    );
    let mut send = |now, jobs: &[&str]| {
        state.step(&rule, now, samples(jobs));
        let due = state.due(&route, &silences, now);
        assert_eq!(
            due,
            state.due(&route, &silences, now + 1),
            "a retry is the same"
        );
        due.iter()
            .for_each(|sent| state.delivered("ops", sent, now));
        state.forget(std::slice::from_ref(&route), &silences, now);
        let alerts = due.into_iter().flat_map(|sent| sent.alerts);
        Vec::from_iter(alerts.map(|one| format!("{} {}", one.labels["job"], one.phase().as_str())))
    };
    assert_eq!(send(10, &["a", "b"]), ["a firing", "b firing"]);
    assert!(send(20, &["a", "b"]).is_empty());
    assert_eq!(send(110, &["a", "b"]), ["a firing", "b firing"]);
    assert_eq!(send(210, &["a", "b", "c"]), ["a firing"]);
    assert_eq!(send(220, &["c"]), ["a resolved", "b resolved"]);
    assert!(send(390, &["c"]).is_empty());
    assert_eq!(send(400, &["c"]), ["c firing"]);
    assert_eq!(state.retire(410)[0].phase, Phase::Resolved);
}

#[test]
fn too_many_alerts_fail_the_rule_and_keep_its_alerts() {
    let rule = rule("alert: A, sql: x").unwrap();
    let mut state = RuleState::new(&rule, 0);
    state.step(&rule, 1, samples(&["a", "a"]));
    let jobs = Vec::from_iter((0..1001).map(|job| job.to_string()));
    let changes = state.step(
        &rule,
        2,
        samples(&Vec::from_iter(jobs.iter().map(String::as_str))),
    );
    assert_eq!(
        changes[0].reason,
        "more than 1000 alerts, which is the limit"
    );
    assert_eq!(state.alerts.len(), 1);
}
