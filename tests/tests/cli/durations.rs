//! Every place that takes a duration reads the same spellings. `reading::postgres` has one more.

use crate::cli::shell::Shell;

const WEEKS: [&str; 6] = [
    "14d",
    "2 weeks",
    "14days",
    "1w 168H",
    "13d23h60m",
    "24h 1.3e1 days",
];
const SECONDS: [&str; 5] = [
    "30s",
    "30 seconds",
    ".5min",
    "29s1000ms",
    "30000000\u{3bc}s",
];

/// Commands with the duration `$D`. Their output depends on its value where the place reports that.
const LONG: [&str; 10] = [
    r#"watershed config --set "lake.retention=$D" | grep '^retention'"#,
    r#"echo "{title: t, range: $D, panels: [{range: $D, query: {search: a}}]}" > d.yml
       watershed dashboards apply d.yml > /dev/null; get /v1/dashboards/d | grep -o '"range":"[^"]*"'"#,
    r#"echo "retention: {log: $D}" > p.yml; post /v1/policy @p.yml > /dev/null
       get /v1/policy | grep -o '"log":"[^"]*"'"#,
    r#"get /v1/search --data-urlencode "since=$D" -d columns=id"#,
    r#"get /v1/search --data-urlencode "q=duration_ms:>\"$D\"" -d columns=id"#,
    r#"watershed search --since "$D" --columns id"#,
    r#"post /v1/analytics/funnel "{\"steps\": [{\"event\": \"a\"}, {\"event\": \"b\"}], \"within\": \"$D\"}" > /dev/null"#,
    r#"watershed sql "SELECT window_funnel('$D', timestamp, _shard, _seq, true, true) AS n FROM events""#,
    r#"get /jaeger/api/traces -d service=s --data-urlencode "minDuration=$D""#,
    r#"watershed funnel a b --within "$D" > /dev/null"#,
];
const SHORT: [&str; 8] = [
    r#"echo "groups: [{name: g, interval: $D, rules: [{alert: A, search: a, above: 1, window: $D, for: $D}]}]" > r.yml
       watershed alerts apply r.yml > /dev/null"#,
    r#"get /prometheus/api/v1/query_range -d query=1 -d start=0 -d end=60 --data-urlencode "step=$D""#,
    r#"get /prometheus/api/v1/query -d query=1 -d time=0 --data-urlencode "timeout=$D" --data-urlencode "lookback_delta=$D""#,
    r#"watershed sql "SELECT count(*) AS n FROM promql('1', '2026-01-01T00:00:00Z', '2026-01-01T00:01:00Z', '$D')""#,
    r#"post /mcp "{\"jsonrpc\": \"2.0\", \"id\": 1, \"method\": \"tools/call\", \"params\": {\"name\": \"promql\",
       \"arguments\": {\"expression\": \"1\", \"since\": \"$D\", \"step\": \"$D\"}}}" \
       -H 'accept: application/json, text/event-stream' | grep -vc '"isError":true'"#,
    r#"post /v1/analytics/sessions "{\"gap\": \"$D\"}" > /dev/null"#,
    r#"get /v1/stream -NI -X GET --data-urlencode "sql=SELECT count(*) AS n FROM events" \
       --data-urlencode "every=$D" --data-urlencode "lateness=$D" > /dev/null"#,
    r#"{ watershed keys rotate none --overlap "$D" 2>&1 || true; } | grep -c 'a key id has'"#,
];

fn line(shell: &Shell, command: &str, duration: &str) -> String {
    let http = &shell.server.http;
    format!(
        r#"D='{duration}'
        get() {{ curl -sSfG --noproxy '*' "{http}$1" "${{@:2}}"; }}
        post() {{ curl -sSf --noproxy '*' "{http}$1" -H 'content-type: application/json' --data-binary "${{@:2}}"; }}
        {command}"#
    )
}

fn check(places: &[&str], spellings: &[&str]) {
    let shell = Shell::new();
    for place in places {
        let usual = shell.ok(&line(&shell, place, spellings[0])).stdout;
        for spelling in &spellings[1..] {
            let output = shell.ok(&line(&shell, place, spelling)).stdout;
            assert_eq!(output, usual, "{spelling} in {place}");
        }
        let refused = shell.run(&line(&shell, place, "3 moons"));
        assert_ne!(refused.code, Some(0), "{place}: {refused:?}");
    }
}

#[test]
fn spellings_of_weeks_work_everywhere() {
    check(&LONG, &WEEKS);
}

#[test]
fn spellings_of_seconds_work_everywhere() {
    check(&SHORT, &SECONDS);
}

#[test]
fn months_and_years_keep_the_meaning_of_their_place() {
    let shell = Shell::new();
    let [setting, dashboard, policy, ..] = LONG;
    for (place, duration, expected) in [
        // With an average month, as they are printed.
        (setting, "1M", "\"1month\""),
        (setting, "1y", "\"1year\""),
        (dashboard, "1M", "\"30d\""),
        (dashboard, "1y1d", "\"366d\""),
        (policy, "2 months", "\"60d\""),
    ] {
        let output = shell.ok(&line(&shell, place, duration)).stdout;
        assert!(output.contains(expected), "{duration}: {output}");
    }
}
