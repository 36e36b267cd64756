//! Tests of files, templates, states and notifications. `tests/tests/alerts` compares with promtool.

mod messages;

use std::rc::Rc;

use watershed_panels::Labels;
use watershed_schema::DeletedRows;

use crate::template::{Failure, Renderer, Template};
use crate::{
    Environment, Erased, Group, GroupState, Matches, Phase, Rule, RuleError, RuleFile, RuleState,
    Sample,
};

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
    let rule = file.groups[0].new_rules().next().expect("a rule");
    rule.map_err(|mistake| mistake.0)
}

#[test]
fn thresholds_have_the_unit_of_their_values() {
    let ratio = "panel: {query: {sql: s}, unit: ratio}";
    for (query, threshold, value, reading) in [
        ("measure: error_rate", "above: 5%", 0.714, "71.4%, above 5%"),
        ("measure: error_rate", "above: 0", 0.001, "0.1%, above 0%"),
        (
            "measure: latency_p95",
            "above: 0.5 s",
            1_500.0,
            "1.5 s, above 500 ms",
        ),
        (
            "measure: request_rate",
            "below: 10",
            2.0,
            "2/min, below 10/min",
        ),
        ("search: a", "above: 20", 123_456.0, "123456, above 20"),
        ("expr: up", "above: 5%", 0.5, "0.5, above 0.05"),
        (ratio, "above: 0.02", 0.5, "50%, above 2%"),
    ] {
        let rule = rule(&format!("alert: A, {query}, {threshold}")).unwrap();
        assert!(rule.accepts(value) && rule.warnings.is_empty(), "{query}");
        assert_eq!(rule.reading(value), reading);
    }
    let stored = rule(&format!("alert: A, {ratio}, above: 5")).unwrap();
    assert_eq!(
        stored.warnings,
        ["above: 5 means 500%; for 5 percent, write 5%"]
    );
    for (text, mistake) in [
        (
            "measure: error_rate, above: 5",
            "above: 5 needs its unit, which is %",
        ),
        (
            "measure: lcp, above: 2500",
            "above: 2500 needs its unit, which is ms or s",
        ),
        (
            "measure: error_rate, above: 5ms",
            "above: the unit ms does not fit",
        ),
        (
            "measure: requests, below: 5%",
            "below: the unit % does not fit",
        ),
        ("measure: requests", "measure: needs above or below"),
        (
            "measure: requests, above: many",
            "above: must be a finite number",
        ),
        ("measure: requests, sql: s, above: 1", "has both"),
    ] {
        let found = rule(&format!("alert: A, {text}")).unwrap_err();
        assert!(found.contains(mistake), "{found}");
    }
}

#[test]
fn transitions_of_missing_data_are_stored_in_phases_that_releases_know() {
    let (rule, mut state) = (RuleState::default(), GroupState::default());
    let phases = [
        (Phase::Firing, 1, None),
        (Phase::NoData, 2, Some(1)),
        (Phase::Resumed, 3, None),
    ];
    state
        .outbox
        .extend(phases.map(|(phase, at_ms, no_data_ms)| {
            let alert = crate::Alert {
                fired_ms: Some(1),
                no_data_ms,
                ..crate::Alert::default()
            };
            rule.change(phase, at_ms, &alert)
        }));
    let json = serde_json::to_string(&state).unwrap();
    assert_eq!(json.matches(r#""phase":"firing""#).count(), 3);
    assert_eq!(GroupState::decode(&state.clone().encode(3)).unwrap(), state);
}

/// Each query has two series.
struct Node;

impl Environment for Node {
    fn external_url(&self) -> &str {
        "http://node"
    }

    fn query(&self, _: &str) -> Result<Vec<(Labels, f64)>, String> {
        Ok(vec![(job("b"), 2.0), (job("a"), 1.0)])
    }

    fn may_continue(&self) -> bool {
        true
    }
}

fn job(name: &str) -> Labels {
    Labels::from([("job".to_owned(), name.to_owned())])
}

fn render(text: &str, labels: &Labels) -> Result<String, Failure> {
    let template = Template::parse(text).expect(text);
    Renderer::new(&Node).render(&template, &Rc::new(labels.clone()), 1.5)
}

fn matches(rule: &Rule, state: &RuleState, jobs: &[impl AsRef<str>]) -> Result<Matches, RuleError> {
    let sample = |name: &_| Sample {
        labels: job(AsRef::as_ref(name)),
        value: f64::NAN,
        ..Sample::default()
    };
    let is_known = |labels: &Labels| state.alerts.iter().any(|alert| alert.labels == *labels);
    rule.matches(jobs.iter().map(sample).collect(), is_known, &Node)
}

/// A group with one rule, after it has matched these jobs.
fn step(group: &mut GroupState, rule: &Rule, at_ms: i64, jobs: &[impl AsRef<str>]) -> RuleState {
    let state = group.rules.entry(rule.key.clone());
    let found = matches(rule, state.or_insert_with(|| RuleState::new(rule, 0)), jobs);
    group.step(rule, at_ms, found, usize::MAX);
    group.rules[&rule.key].clone()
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
        (
            "alert: A",
            "needs expr, sql, search, measure, errors or panel",
        ),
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
        "range ",
        "with ",
        "$x",
        " := ",
        ".",
        "query \"up\"",
        "slice ",
        "1",
    ];
    let (labels, mut accepted) = (
        Labels::from([("a".to_owned(), "é{{ $value }}".to_owned())]),
        0,
    );
    for _ in 0..20_000 {
        let text = String::from_iter((0..random.usize(..12)).filter_map(|_| random.choice(words)));
        let text = format!("{{{{{text}}}}}");
        if Template::parse(&text).is_ok() {
            assert!(render(&text, &labels).unwrap_or_default().len() <= 4096);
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
    assert_eq!(render(text, &labels).unwrap(), "a on x");
}

#[test]
fn label_is_never_read_as_a_template_and_unknown_syntax_is_reported() {
    assert_eq!(
        render("{{ $labels.job }}", &job("{{ $value }}")).unwrap(),
        "{{ $value }}"
    );
    let rule = rule(r#"alert: A, expr: up, annotations: {a: '{{ template "x" }}', b: '{{ $x }}'}"#)
        .unwrap();
    assert_eq!(
        rule.warnings,
        [
            "a: is used as plain text, because \"template\" is not supported",
            "b: is used as plain text, because the variable $x is not declared"
        ]
    );
}

#[test]
fn templates_end_within_their_steps() {
    let x = "x".repeat(64);
    let quadratic =
        format!(r#"{{{{ reReplaceAll `.*[^x]|x` "x" (reReplaceAll `` "{x}" "{x}") }}}}"#);
    let doubling = format!("{{{{ $x := 1 }}}}{}", "{{ $x = print $x $x }}".repeat(100));
    let inner = "{{ $x := 1 }}".repeat(50);
    let loops = "{{ range $labels }}".repeat(7) + &inner + &"{{ end }}".repeat(7);
    let labels = Labels::from_iter((0..60).map(|at| (at.to_string(), String::new())));
    for text in [&quadratic, &doubling, &loops] {
        assert_eq!(render(text, &labels), Err(Failure::TooLong), "{text}");
    }
    // Only a template that is too much without any label is the rule's own fault.
    let with = |text: &str| {
        let rule = rule(&format!("alert: A, sql: x, annotations: {{a: '{text}'}}")).unwrap();
        step(&mut GroupState::default(), &rule, 1, &["x".repeat(500)])
    };
    assert_eq!(with(&quadratic).excesses, 1);
    let state = with(r#"{{ reReplaceAll "x" "y" (print $labels $labels $labels $labels) }}"#);
    assert!(state.alerts[0].annotations["a"].starts_with("<error expanding template"));
    assert!(state.error.is_empty() && state.warning.contains("steps"));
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
            Err(RuleError {
                reason: "broken".to_owned(),
                is_excess: false,
            })
        } else {
            matches(&rule, &kept, &jobs)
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
        stored = GroupState::decode(&stored.encode(0)).unwrap();
        phases.extend(changes.iter().map(|change| change.phase));
    }
    assert_eq!(phases.len(), 6);
}

#[test]
fn alerts_that_do_not_fit_become_one_and_displace_none() {
    let (rule, mut random) = (
        rule("alert: A, sql: x").unwrap(),
        fastrand::Rng::with_seed(3),
    );
    for (count, length) in [(1_500, 10), (900, 2_000)] {
        let mut group = GroupState::default();
        step(&mut group, &rule, 1, &["zz-known"]);
        let mut jobs = Vec::from_iter(
            (0..count).map(|_| String::from_iter((0..length).map(|_| random.alphanumeric()))),
        );
        jobs.push("zz-known".to_owned());
        for at_ms in 2..12 {
            group.outbox.clear();
            let state = step(&mut group, &rule, at_ms, &jobs);
            let (overflow, own): (Vec<_>, Vec<_>) =
                (state.alerts.iter()).partition(|alert| alert.labels.contains_key("overflow"));
            assert_eq!(overflow[0].value() + own.len() as f64, jobs.len() as f64);
            assert_eq!((&*own[0].labels["job"], &*state.error), ("zz-known", ""));
            assert!(own.len() <= 1_000 && group.clone().encode(0).len() <= 160 << 10);
        }
        jobs.push("payments".to_owned());
        let state = step(&mut group, &rule, 12, &jobs);
        let has_payments =
            (state.alerts.iter()).any(|alert| alert.labels.values().any(|it| it == "payments"));
        assert_eq!(has_payments, length > 200);
    }
}

#[test]
fn state_that_is_too_large_gives_up_texts_before_alerts() {
    let (rule, mut group) = (rule("alert: A, sql: x").unwrap(), GroupState::default());
    step(
        &mut group,
        &rule,
        1,
        &Vec::from_iter((0..500).map(|job| job.to_string())),
    );
    let mut random = fastrand::Rng::with_seed(4);
    for alert in &mut group.rules.get_mut(&rule.key).unwrap().alerts {
        let text = String::from_iter((0..4_000).map(|_| random.alphanumeric()));
        alert.annotations.insert("a".to_owned(), text);
    }
    assert!(group.encode(2).len() <= 256 << 10);
    assert_eq!(group.rules[&rule.key].alerts.len(), 500);
    group.shrink(2, 10_000);
    assert_eq!(
        (group.outbox.len(), group.outbox[0].phase),
        (1, Phase::Skipped)
    );
}

#[test]
fn rule_that_keeps_exceeding_a_limit_is_tried_less_often() {
    let (rule, group) = (rule("alert: A, sql: x").unwrap(), Group::default());
    let (mut state, mut pauses) = (RuleState::new(&rule, 0), Vec::new());
    for is_excess in [true, true, true, true, true, false] {
        let (at_ms, reason) = (state.next_ms(&group), "no".to_owned());
        state.step(&rule, at_ms, Err(RuleError { reason, is_excess }));
        pauses.push((state.next_ms(&group) - at_ms) / 60_000);
    }
    assert_eq!(pauses, [1, 2, 4, 6, 6, 1]);
}

#[test]
fn deletion_ends_only_the_alerts_that_no_longer_match() {
    let rule = rule("alert: A, sql: x, keep_firing_for: 1h").unwrap();
    let mut group = GroupState::default();
    step(&mut group, &rule, 1, &["1", "ann", "bob"]);
    group.erase(
        &DeletedRows::Actors(["1", "ann"].map(str::to_owned).into()),
        "",
    );
    assert_eq!(group.outbox.len(), 1);
    let state = step(&mut group, &rule, 2, &["1"]);
    let seen = state.alerts.iter().chain(&state.resolved);
    assert_eq!(
        Vec::from_iter(seen.map(|one| (&*one.labels["job"], one.phase(), one.erased))),
        [
            ("1", Phase::Firing, Erased::No),
            ("bob", Phase::Firing, Erased::Perhaps),
            ("ann", Phase::Resolved, Erased::Surely)
        ]
    );
}

#[test]
fn stored_group_beyond_a_new_limit_loads_with_failing_rules() {
    let file = serde_json::json!({ "name": "g", "labels": { "a": "x".repeat(20_000) }, "rules": [{ "alert": "A", "expr": "up" }] });
    let group: Group = serde_json::from_value(file).unwrap();
    let refusal = group.new_rules().next().unwrap().unwrap_err();
    assert!(refusal.0.contains("labels of the group: has"), "{refusal}");
    assert!(
        group
            .stored_rules()
            .next()
            .unwrap()
            .unwrap()
            .excess
            .is_err()
    );
}
