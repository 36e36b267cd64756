//! PromQL rules have the states that `promtool test rules` computes for the same series.

use fastrand::Rng;
use serde_json::{Value, json};
use watershed_tests::until;

use crate::alerts::node::{
    Labels, Node, STALE, group, labels, leak, now_ms, parsed, series, states, time, transitions,
    with, write,
};
use crate::alerts::programs::program;

/// 2026-01-01T00:00:00Z.
const START_MS: i64 = 1_767_225_600_000;
const MINUTE_MS: i64 = 60_000;
const PAST_STEPS: i64 = 90;
/// The series of the live test begin this many seconds in the past, and end two minutes later.
const LIVE_LEAD: i64 = 10;
const LIVE_STEPS: i64 = 6;

type Series = (Labels, Vec<Option<f64>>);

/// An alert, as `POST /v1/rules/test` returns it.
#[derive(serde::Deserialize)]
struct Alert {
    labels: Labels,
    annotations: Labels,
    active_at_ms: i64,
    fired_at_ms: Option<i64>,
    ended_at_ms: Option<i64>,
}

impl Alert {
    fn state_at(&self, ms: i64) -> Option<&'static str> {
        let has = |since: Option<i64>| since.is_some_and(|since| since <= ms);
        let state = ["pending", "firing"][usize::from(has(self.fired_at_ms))];
        (self.active_at_ms <= ms && !has(self.ended_at_ms)).then_some(state)
    }
}

/// Series with a point at each step. For promtool, `start_ms` is time 0.
struct Input {
    series: Vec<Series>,
    start_ms: i64,
    step_ms: i64,
}

fn selector(labels: &Labels) -> String {
    let pairs = labels
        .iter()
        .map(|(name, value)| format!("{name}={value:?}"));
    format!("{{{}}}", Vec::from_iter(pairs).join(","))
}

impl Input {
    fn write(&self, node: &Node) {
        let encode =
            |(labels, values): &Series| series(labels, self.start_ms, self.step_ms, values);
        write(
            &node.server.http,
            &Vec::from_iter(self.series.iter().map(encode)),
        );
    }

    fn file(&self, rules: &[Value]) -> String {
        let (interval, labels) = (format!("{}ms", self.step_ms), json!({ "team": "water" }));
        let group =
            json!({ "name": "tanks", "interval": interval, "labels": labels, "rules": rules });
        json!({ "groups": [group] }).to_string()
    }

    /// The alerts of the rules from step 0 to `last`.
    fn replay(&self, node: &Node, rules: &[Value], last: i64) -> Vec<Alert> {
        let [from, to] = [0, last].map(|step| time(self.start_ms + step * self.step_ms));
        let path = format!("/v1/rules/test?from={from}&to={to}");
        let mut response = parsed(&node.post(&path, &self.file(rules)));
        let all = response["rules"].as_array_mut().unwrap().iter_mut();
        all.flat_map(|rule| {
            assert_eq!(
                (&rule["error"], &rule["warnings"]),
                (&json!(""), &json!([]))
            );
            serde_json::from_value::<Vec<Alert>>(rule["alerts"].take()).unwrap()
        })
        .collect()
    }

    /// Has promtool check that these are all pending and firing alerts at each step up to `last`.
    fn judge(&self, rules: &[Value], alerts: &[Alert], last: i64) {
        let (mut of_states, mut of_firing) = (Vec::new(), Vec::new());
        for step in 0..=last {
            let (ms, at) = (step * self.step_ms, format!("{}ms", step * self.step_ms));
            let active = |alert| Some((alert, Alert::state_at(alert, self.start_ms + ms)?));
            let active = Vec::from_iter(alerts.iter().filter_map(active));
            let samples = Value::from_iter(active.iter().map(|(alert, state)| {
                let mut all = labels(&[("__name__", "ALERTS"), ("alertstate", state)]);
                all.extend(alert.labels.clone());
                json!({ "labels": selector(&all), "value": 1 })
            }));
            of_states.push(json!({ "expr": "ALERTS", "eval_time": at, "exp_samples": samples }));
            for name in rules.iter().map(|rule| &rule["alert"]) {
                let firing = active
                    .iter()
                    .filter(|(alert, state)| *state == "firing" && *name == alert.labels["alertname"])
                    .map(|(one, _)| json!({ "exp_labels": one.labels, "exp_annotations": one.annotations }));
                let firing = Value::from_iter(firing);
                of_firing.push(json!({ "alertname": name, "eval_time": at, "exp_alerts": firing }));
            }
        }
        let series = Value::from_iter(self.series.iter().map(|(labels, values)| {
            let values = Vec::from_iter(values.iter().map(|value| match value {
                None => "_".to_owned(),
                Some(value) if value.to_bits() == STALE.to_bits() => "stale".to_owned(),
                Some(value) => format!("{value:?}"),
            }));
            json!({ "series": selector(labels), "values": values.join(" ") })
        }));
        let step = format!("{}ms", self.step_ms);
        let test = json!({
            "interval": step, "input_series": series,
            "promql_expr_test": of_states, "alert_rule_test": of_firing,
        });
        let test =
            json!({ "rule_files": ["rules.yml"], "evaluation_interval": step, "tests": [test] });
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("rules.yml"), self.file(rules)).unwrap();
        std::fs::write(dir.path().join("test.yml"), test.to_string()).unwrap();
        let mut promtool = program("prometheus/usr/bin/promtool");
        promtool.args(["test", "rules", "--diff", "test.yml"]);
        let output = promtool.current_dir(&dir).output().unwrap();
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success(),
            "`exp` is Watershed:\n{text:.10000}"
        );
    }
}

/// Gauges and counters that stay at a level for a while, pause for longer than the lookback, and end.
fn random_series(random: &mut Rng, tanks: usize, steps: i64) -> Vec<Series> {
    let mut one = |name: &str, tank: usize| {
        let (mut values, mut total) = (Vec::new(), 0.0);
        while values.len() as i64 <= steps {
            let level = f64::from(random.u8(..10));
            match random.u8(..10) {
                0 => values.extend(vec![None; random.usize(1..9)]),
                1 => values.extend([Some(STALE), None]),
                2 => total = 0.0,
                _ => (0..random.u8(1..5)).for_each(|_| {
                    total += level;
                    values.push(Some(if name == "level" { level } else { total }));
                }),
            }
        }
        let (site, tank) = (["north", "south"][tank % 2], format!("t{tank}"));
        (
            labels(&[("__name__", name), ("site", site), ("tank", &tank)]),
            values,
        )
    };
    let pairs = (0..tanks).flat_map(|tank| [one("level", tank), one("flow_total", tank)]);
    pairs.collect()
}

/// Each expression with random durations, which need not be multiples of the step.
fn random_rules(random: &mut Rng, step_ms: i64) -> Vec<Value> {
    let (range, seconds) = (format!("{}ms", 3 * step_ms), step_ms / 1000);
    let expressions = [
        "level > 4".to_owned(),
        "level".to_owned(),
        "sum by (site) (level) > 9".to_owned(),
        format!("max_over_time(level[{range}]) < 6"),
        format!("rate(flow_total[{range}]) * {seconds} > 3.21"),
        "absent(level{tank='t0'})".to_owned(),
        format!("level > 2 unless on (tank) level offset {range} > 6"),
    ];
    let rule = |(expr, number)| {
        let mut duration = || format!("{}ms", random.i64(-2..7).max(0) * step_ms / 2);
        let labels = json!({
            "site": "at {{ $labels.site | toUpper }}",
            "severity": if number == 0 { "{{ if gt $value 7.0 }}page{{ else }}ticket{{ end }}" } else { "info" },
        });
        json!({
            "alert": format!("Rule{number}"), "expr": expr, "for": duration(), "keep_firing_for": duration(),
            "labels": labels, "annotations": { "summary": "{{ $labels.tank }} at {{ $labels.site }}" },
        })
    };
    expressions.into_iter().zip(0..).map(rule).collect()
}

/// Without this, a comparison could pass for want of alerts.
fn assert_all_outcomes(alerts: &[Alert]) {
    let ended = || alerts.iter().filter(|alert| alert.ended_at_ms.is_some());
    assert!(ended().any(|alert| alert.fired_at_ms.is_none()));
    assert!(ended().any(|alert| alert.fired_at_ms == Some(alert.active_at_ms)));
    assert!(ended().any(|alert| alert.fired_at_ms > Some(alert.active_at_ms)));
}

/// `ALERTS_SEEDS` replaces the number of seeds.
#[tokio::test(flavor = "multi_thread")]
async fn random_rules_over_the_past_agree() {
    let seeds = std::env::var_os("ALERTS_SEEDS");
    let seeds = seeds.map_or(2, |text| text.to_str().unwrap().parse().unwrap());
    let (node, mut all) = (Node::start("").await, Vec::new());
    for seed in 0..seeds {
        let mut random = Rng::with_seed(watershed_tests::seed(seed));
        let input = Input {
            series: random_series(&mut random, 4, PAST_STEPS),
            start_ms: START_MS + seed.cast_signed() * 2 * PAST_STEPS * MINUTE_MS,
            step_ms: MINUTE_MS,
        };
        input.write(&node);
        let rules = random_rules(&mut random, MINUTE_MS);
        let alerts = input.replay(&node, &rules, PAST_STEPS);
        input.judge(&rules, &alerts, PAST_STEPS);
        all.extend(alerts);
    }
    assert_all_outcomes(&all);
}

#[tokio::test(flavor = "multi_thread")]
async fn templates_agree() {
    let templates = [
        "{{ $value }} {{ .Value }}",
        "{{ $value | humanize }}",
        "{{ humanize1024 $value }}",
        "{{ if lt $value 1e18 }}{{ $value | humanizeDuration }}{{ end }}",
        "{{ $value | humanizePercentage }}",
        "{{ if lt $value 1e10 }}{{ if ge $value 0.0 }}{{ $value | humanizeTimestamp }}{{ end }}{{ end }}",
        "{{ printf \"%.2f%% %.0f %f\" $value $value $value }}",
        "{{ printf \"%g %.3g %v\" $value $value $value }}",
        "{{ printf \"%s %q\" $labels.host $labels.note }}",
        "{{ $labels }} {{ $labels.missing }}{{ index $labels \"host\" }} {{ .Labels.note }}",
        "{{ $labels.host | stripPort | title }} {{ toUpper $labels.note | toLower }}",
        "{{ with $labels.host -}} on {{ . }} {{- end }}{{ with $labels.missing }} {{ . }}{{ else }} only{{ end }}",
        "{{ reReplaceAll \"(.*):(.*)\" \"${2} of $1\" $labels.host }}",
        "a {{- if and (lt 1.0 $value) (ne $labels.host \"\") }} big {{ else if eq $value 0.0 -}} zero {{- else }} other{{ end }}",
        "{{ $externalLabels.cluster }}{{ $externalLabels }} {{ if gt $value 1.0 }}above{{ end }}{{/* a comment */}}",
        "{{ $host := $labels.host }}{{ if match \":1.$\" $host }}{{ $host = \"late\" }}{{ end }}{{ $host | urlquery }}",
        "{{ range $name, $text := $labels }}{{ $name }}={{ len $text }}, {{ else }}none{{ end }}",
        "{{ with printf \"count(level{host=%q})\" $labels.host | query }}{{ . | first | value | humanize }}{{ end }}",
        "{{ range $at, $one := query \"level{host=~'.*:1.'}\" | sortByLabel \"host\" }}{{ $at }} {{ .Labels.host }} {{ $one.Value }}; {{ end }}",
        "{{ (index (query \"vector(2)\") 0).Value }} {{ query \"level{host='db one:3'}\" | first | label \"host\" }} {{ with query \"missing\" }}x{{ else with $.Labels.host }}{{ . }}{{ end }}",
        "{{ stripDomain \"a.b.c:80\" }} {{ stripDomain \"10.0.0.1:80\" }} {{ parseDuration \"1h30m\" }} {{ slice $labels.host 0 2 | safeHtml }} {{ print 1 2 \"a\" 3 }}",
    ];
    let values = [
        0.0,
        1.0,
        -1.5,
        0.000_012_34,
        0.25,
        59.96,
        999.96,
        1024.0,
        3_725.5,
        90_061.0,
        1_234_567.0,
        -1e9,
        1_767_225_600.0,
        1e21,
        1e30,
        f64::NAN,
        f64::INFINITY,
        f64::NEG_INFINITY,
    ];
    let series = values.into_iter().zip(0..).map(|(value, port)| {
        let (host, note) = (format!("db one:{port}"), "It's \"{{ $value }}\" <é>");
        let all = labels(&[("__name__", "level"), ("host", &host), ("note", note)]);
        (all, vec![Some(value)])
    });
    let input = Input {
        series: series.collect(),
        start_ms: START_MS,
        step_ms: MINUTE_MS,
    };
    let node = Node::start("").await;
    input.write(&node);
    let rule = |(text, number)| json!({ "alert": format!("Text{number}"), "expr": "level", "annotations": { "text": text } });
    let rules = Vec::from_iter(templates.into_iter().zip(0..).map(rule));
    let alerts = input.replay(&node, &rules, 1);
    assert_eq!(alerts.len(), templates.len() * values.len());
    input.judge(&rules, &alerts, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn rules_of_the_deployment_load_and_fire() {
    let node = Node::start("").await;
    let file = include_str!("../../../deploy/prometheus/alerts.yml");
    node.apply(file).await;
    let up = labels(&[("__name__", "up"), ("job", "watershed")]);
    let values = [1.0, 0.0, 0.0, 0.0, 0.0, 1.0].map(Some);
    write(
        &node.server.http,
        &[series(&up, START_MS, MINUTE_MS, &values)],
    );
    let [from, to] = [0, 6].map(|minute| time(START_MS + minute * MINUTE_MS));
    let response = parsed(&node.post(&format!("/v1/rules/test?from={from}&to={to}"), file));
    let rules = response["rules"].as_array().unwrap();
    assert_eq!(rules.len(), file.matches("- alert:").count());
    assert!(rules.iter().all(|rule| rule["error"] == ""), "{response}");
    assert_eq!(rules[0]["name"], "WatershedNodeDown");
    let times = ["fired_at_ms", "ended_at_ms"].map(|name| &rules[0]["alerts"][0][name]);
    assert_eq!(
        times,
        [3, 5]
            .map(|minute| START_MS + minute * MINUTE_MS)
            .map(Value::from)
            .each_ref()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn recorded_series_feed_later_rules_and_end() {
    let node = Node::start("").await;
    let level = |tank, ms, value| {
        let labels = labels(&[("__name__", "level"), ("site", "north"), ("tank", tank)]);
        series(&labels, ms, 0, &[Some(value)])
    };
    let before_ms = now_ms() - 1000;
    write(
        &node.server.http,
        &[level("a", before_ms, 3.0), level("b", before_ms, 4.0)],
    );
    let record = json!({ "record": "site:level:sum", "expr": "sum by (site) (level)" });
    let rules = [
        with(record, json!({ "labels": { "unit": "m" } })),
        json!({ "alert": "Full", "expr": "site:level:sum > 6" }),
        json!({ "alert": "Begun", "expr": "vector(1)" }),
    ];
    node.apply(&group("tanks", &rules)).await;
    let fired = node.history("Full", 1).await.remove(0);
    assert_eq!(fired.at_ms, node.history("Begun", 1).await[0].at_ms);
    let expected = labels(&[("alertname", "Full"), ("site", "north"), ("unit", "m")]);
    assert_eq!(
        (&fired.labels, &fired.data()["value"]),
        (&expected, &json!(7.0))
    );
    let recorded = async || node.client.promql("site:level:sum").await.unwrap().series;
    assert_eq!(recorded().await[0].samples[0].1, 7.0);

    write(
        &node.server.http,
        &["a", "b"].map(|tank| level(tank, now_ms(), STALE)),
    );
    assert_eq!(
        states(&node.history("Full", 2).await),
        ["firing", "resolved"]
    );
    until("the series ends", async || recorded().await.is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn alerts_are_series_that_only_promql_sees() {
    let node = Node::start("").await;
    let rules = [
        leak("Leak", json!({ "labels": { "severity": "page" } })),
        leak("Late", json!({ "for": "1h" })),
        json!({ "alert": "Both", "expr": "count(ALERTS{resource_id='a'}) == 2" }),
        json!({ "alert": "Echo", "search": "event_type:metric" }),
    ];
    node.apply(&group("tanks", &rules)).await;
    node.toggle(&["a"]).await;
    node.becomes("Both", "firing").await;
    let series = || {
        let mut found =
            parsed(&node.get("/prometheus/api/v1/query?query=ALERTS%7Bresource_id=%27a%27%7D"));
        let all = found["data"]["result"].as_array_mut().unwrap().iter_mut();
        Value::from_iter(all.map(|one| json!([one["metric"].take(), one["value"][1]])))
    };
    let expected = json!([
        [{ "__name__": "ALERTS", "alertname": "Late", "alertstate": "pending", "resource_id": "a" }, "1"],
        [{ "__name__": "ALERTS", "alertname": "Leak", "alertstate": "firing", "resource_id": "a", "severity": "page" }, "1"],
    ]);
    assert_eq!(series(), expected);
    node.toggle(&["a"]).await;
    node.becomes("Both", "inactive").await;
    assert_eq!(series(), json!([]));
    assert!((transitions(&node.client).await.iter()).all(|one| one.rule != "Echo"));
}

mod long {
    use super::*;

    /// The series are written ahead of time, so the result does not depend on the speed of the machine.
    #[tokio::test(flavor = "multi_thread")]
    async fn live_rules_agree() {
        let (node, mut random) = (Node::start("").await, Rng::with_seed(1));
        let input = Input {
            series: random_series(&mut random, 12, 120),
            start_ms: (now_ms() / 1000 - LIVE_LEAD) * 1000,
            step_ms: 1000,
        };
        input.write(&node);
        let mut rules = random_rules(&mut random, 1000);
        rules.push(json!({ "alert": "Begun", "expr": "vector(1)" }));
        node.apply(&input.file(&rules)).await;
        let first = (node.history("Begun", 1).await[0].at_ms - input.start_ms) / 1000;
        let end_ms = input.start_ms + (first + LIVE_STEPS) * 1000;
        // Deleting the group stores a last transition of `Begun`, after all others.
        for rule in &rules {
            let name = rule["alert"].as_str().unwrap();
            node.rule(name, |rule| rule.evaluated_at_ms >= end_ms).await;
        }
        node.client.alerts().delete("tanks").await.unwrap();
        node.history("Begun", 2).await;
        let mut alerts = Vec::<Alert>::new();
        for change in transitions(&node.client).await {
            let is_open = |one: &Alert| one.labels == change.labels && one.ended_at_ms.is_none();
            if !alerts.iter().any(is_open) {
                alerts.push(Alert {
                    labels: change.labels.clone(),
                    annotations: serde_json::from_value(change.data()["annotations"].take())
                        .unwrap(),
                    active_at_ms: change.at_ms,
                    fired_at_ms: None,
                    ended_at_ms: None,
                });
            }
            let alert = alerts.iter_mut().find(|one| is_open(one)).unwrap();
            match change.state.as_str() {
                "firing" => alert.fired_at_ms = Some(change.at_ms),
                "inactive" | "resolved" => alert.ended_at_ms = Some(change.at_ms),
                other => assert_eq!(other, "pending"),
            }
        }
        // For promtool, the rules exist from time 0 on.
        for rule in &mut rules {
            let expr = rule["expr"].as_str().unwrap();
            rule["expr"] = format!("({expr}) and on () vector(time()) >= {first}").into();
        }
        input.judge(&rules, &alerts, first + LIVE_STEPS);
        alerts.retain(|alert| alert.ended_at_ms.is_some_and(|ms| ms <= end_ms));
        assert_all_outcomes(&alerts);
    }
}
