//! Rule files through the command line, the Rust client and HTTP, and the API of Prometheus.

use serde_json::{Value, json};
use watershed_schema::proto::TestRulesRequest;
use watershed_test_support::assert_contains;

use crate::alerts::node::{Node, group, leak, now_ms, parsed, send, states, time};
use crate::alerts::programs::{Daemon, form};

const FILE: &str = "\
groups:
  - name: shop/eu west
    interval: 1s
    rules:
      - alert: Errors
        search: level:error
        by: service
        window: 10m
        annotations:
          summary: '{{ template \"up\" }}'
";

/// Members of a rule, and a part of the error.
const MISTAKES: [(&str, &str); 16] = [
    ("expr: up, fro: 5m", "fro"),
    ("expr: up, for: soon", "line 7"),
    ("expr: 'up{'", "rule 1 (Bad): expr:"),
    ("expr: 'up[5m]'", "expr: must be an instant vector"),
    (
        "for: 5m",
        "needs expr, sql, search, measure, errors or panel",
    ),
    ("expr: up, sql: SELECT 1", "has both sql and promql"),
    ("expr: up, record: up2", "either alert or record"),
    ("expr: up, by: service", "by: splits a search"),
    ("expr: up, notify: pager", "notify: \"pager\""),
    ("search: 'level:(error'", "search"),
    ("search: x, window: 10ms", "window:"),
    ("search: x, absent: true, above: 1", "absent:"),
    ("search: x, lookback: 1h", "lookback:"),
    ("errors: old", "new_or_returned"),
    ("sql: SELECT colour FROM events", "colour"),
    ("sql: DELETE FROM events", "rule \"Bad\""),
];

#[tokio::test(flavor = "multi_thread")]
async fn commands_test_apply_list_and_delete() {
    let node = Node::start("").await;
    let run = |arguments: &[&str], code| {
        let (printed, output) = node.server.cli(&[&["alerts"], arguments].concat());
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        (printed, String::from_utf8(output.stderr).unwrap())
    };
    let path = node.dir.path().join("rules.yml");
    std::fs::write(&path, FILE).unwrap();
    let (path, hour_ms) = (path.to_str().unwrap(), (now_ms() / 1000 - 3600) * 1000);
    let events = [(hour_ms, Some("import:past")), (now_ms(), None)].map(|(ms, import)| {
        json!({ "event_type": "log", "event_name": "log", "log_level": "error", "service_name": "cart", "timestamp": time(ms), "workflow_id": import })
    });
    send(&node.client, &events).await;

    let (from, to) = (time(hour_ms - 60_000), time(hour_ms + 900_000));
    let (tested, _) = run(
        &[
            "test", path, "--from", &from, "--to", &to, "--format", "csv",
        ],
        0,
    );
    let row = format!(
        "Errors,{},{},1,service=cart",
        time(hour_ms),
        time(hour_ms + 600_000)
    );
    assert_eq!(
        Vec::from_iter(tested.lines()),
        ["rule,fired,resolved,value,labels", &row]
    );
    let request = TestRulesRequest {
        file: FILE.to_owned(),
        ..TestRulesRequest::default()
    };
    let week = node.client.alerts().test(request).await.unwrap();
    assert_eq!((week.to_ms - week.from_ms) / 3_600_000, 7 * 24);
    assert_contains(&week.rules[0].warnings.concat(), "instead of every 1s");
    assert!(week.rules[0].alerts[0].ended_at_ms.is_some());
    assert_eq!(node.client.alerts().list().await.unwrap().groups, []);

    let (_, notes) = run(&["apply", path], 0);
    assert_contains(&notes, "summary: is used as plain text");
    node.becomes("Errors", "firing").await;
    let (listed, _) = run(&["list", "--format", "csv"], 0);
    assert_contains(&listed, "shop/eu west,Errors,search,firing,1,ok,");

    run(&["delete", "shop/eu west"], 0);
    let history = node.history("Errors", 2).await;
    assert_eq!(states(&history), ["firing", "resolved"]);
    assert_contains(&history[1].reason, "deleted");
    assert_eq!(node.client.alerts().list().await.unwrap().groups, []);
    assert_contains(&run(&["delete", "shop/eu west"], 1).1, "shop/eu west");
    std::fs::write(path, FILE.replace("window", "widow")).unwrap();
    assert_contains(&run(&["apply", path], 1).1, "widow");
}

#[tokio::test(flavor = "multi_thread")]
async fn applying_files_removes_no_rule_silently() {
    let node = Node::start("").await;
    let [disk, db] = ["disk", "db"].map(|name| {
        let path = node.dir.path().join(format!("{name}.yml"));
        let rule = json!({ "alert": format!("{name}Down"), "expr": "up == 0" });
        std::fs::write(&path, group("default", &[rule])).unwrap();
        path.to_str().unwrap().to_owned()
    });
    let apply = |files: &[&str]| {
        let (_, output) = node.server.cli(&[&["alerts", "apply"], files].concat());
        (
            output.status.success(),
            String::from_utf8(output.stderr).unwrap(),
        )
    };
    let (is_stored, notes) = apply(&[&disk, &db]);
    assert!(!is_stored);
    assert_contains(&notes, &format!("\"default\" is in {disk} and in {db}"));
    assert_eq!(node.client.alerts().list().await.unwrap().groups, []);
    assert!(!apply(&[&disk]).1.contains("removed"));
    assert_contains(&apply(&[&db]).1, "these rules are removed: diskDown");
}

#[tokio::test(flavor = "multi_thread")]
async fn mistakes_are_named_and_store_no_group() {
    let node = Node::start("").await;
    let good = "groups:\n- name: good\n  rules:\n  - {alert: Good, expr: up}\n";
    let rules = MISTAKES.map(|(members, error)| {
        (
            format!("- name: bad\n  rules:\n  - {{alert: Bad, {members}}}"),
            error,
        )
    });
    let groups = [
        ("- {name: good, rules: []}", "\"good\": is there twice"),
        ("- {rules: []}", "name:"),
        ("- {name: bad, interval: 10ms}", "interval:"),
        ("- {name: bad, rules: [", "line 5"),
    ];
    for (text, error) in rules
        .into_iter()
        .chain(groups.map(|(text, error)| (text.to_owned(), error)))
    {
        let response = node.post("/v1/rules", &format!("{good}{text}"));
        assert_eq!(response.status, 400, "{text}: {}", response.body);
        let body: Value = serde_json::from_str(&response.body).unwrap();
        assert_contains(body["message"].as_str().unwrap(), error);
    }
    assert_eq!(parsed(&node.get("/v1/rules"))["groups"], json!([]));
    let empty = parsed(&node.post("/v1/rules", &format!("{good}- name: empty\n  rules:\n")));
    assert_eq!(empty["groups"], json!(["good", "empty"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_concurrent_edits_wins_and_alerts_outlive_it() {
    let node = Node::start("").await;
    let file = |author: usize| {
        let more = json!({ "annotations": { "author": author.to_string() } });
        group("tanks", &[leak("Leak", more)])
    };
    node.toggle(&["a"]).await;
    let mut version = 0;
    for first in [0, 8] {
        let (node, path) = (&node, &format!("/v1/rules?version={version}"));
        let statuses = std::thread::scope(|scope| {
            let edit = |author| scope.spawn(move || node.post(path, &file(author)).status);
            let edits = Vec::from_iter((first..first + 8).map(edit));
            Vec::from_iter(edits.into_iter().map(|edit| edit.join().unwrap()))
        });
        let conflicts = statuses.iter().filter(|status| **status == 409);
        assert_eq!(conflicts.count(), 7, "{statuses:?}");
        let author =
            (first + statuses.iter().position(|status| *status == 200).unwrap()).to_string();
        version = node.client.alerts().list().await.unwrap().groups[0].version;
        let rule = node.becomes("Leak", "firing").await;
        assert_eq!(rule.annotations["author"], author);
    }
    let delete = |version| node.post(&format!("/v1/rules/tanks/delete?version={version}"), "");
    assert_eq!(
        [version - 1, version].map(|one| delete(one).status),
        [409, 200]
    );
    let history = node.history("Leak", 2).await;
    assert_eq!(states(&history), ["firing", "resolved"]);
    assert_contains(&history[1].reason, "deleted");
}

/// Replaces times and durations of evaluations with their form, and reads values as numbers.
fn timeless(value: &mut Value) {
    let members = value.as_object_mut().into_iter().flatten();
    for (name, member) in members {
        match name.as_str() {
            "file" | "evaluationTime" | "lastEvaluation" | "activeAt" => *member = form(member),
            "value" => *member = member.as_str().unwrap().parse::<f64>().unwrap().into(),
            _ if member.is_number() => *member = member.as_f64().into(),
            _ => timeless(member),
        }
    }
    value
        .as_array_mut()
        .into_iter()
        .flatten()
        .for_each(timeless);
}

#[tokio::test(flavor = "multi_thread")]
async fn api_of_prometheus_has_the_responses_of_prometheus() {
    let (labels, annotations) = (
        json!({ "severity": "page" }),
        json!({ "summary": "is {{ $value }}" }),
    );
    let rules = [
        json!({ "alert": "Firing", "expr": "vector(1.5)", "keep_firing_for": "1m", "labels": labels, "annotations": annotations }),
        json!({ "alert": "Pending", "expr": "vector(2)", "for": "1h" }),
        json!({ "alert": "Inactive", "expr": "missing > 1" }),
        json!({ "record": "one", "expr": "vector(1)", "labels": labels }),
    ];
    let group = json!({ "name": "all", "interval": "1s", "limit": 9, "labels": { "team": "water" }, "rules": rules });
    let file = json!({ "groups": [group] }).to_string();
    let (prometheus, node) = (Daemon::prometheus(&file), Node::start("").await);
    node.apply(&file).await;
    for name in ["Firing", "Pending", "Inactive", "one"] {
        node.rule(name, |rule| rule.health == "ok").await;
    }
    let is_evaluated = |all: &Value| all["data"]["groups"][0]["rules"][3]["health"] == "ok";
    prometheus.json("/api/v1/rules", is_evaluated).await;
    for path in ["rules", "rules?type=alert", "rules?type=record", "alerts"] {
        let mut theirs = prometheus.json(&format!("/api/v1/{path}"), |_| true).await;
        let mut ours = parsed(&node.get(&format!("/prometheus/api/v1/{path}")));
        timeless(&mut theirs);
        timeless(&mut ours);
        assert!(ours == theirs, "{path}:\n{ours}\nPrometheus:\n{theirs}");
    }
}
