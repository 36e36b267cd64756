//! The words and the timing of notifications.

use watershed_panels::Labels;

use super::{matches, rule};
use crate::{Joining, Phase, Route, RuleState, Silences};

#[test]
fn summary_names_the_service_in_words() {
    let labels = Labels::from([("service_name".to_owned(), "cart".to_owned())]);
    for (query, of) in [
        (
            r#"search: 'service_name:cms AND resource_ns:"live"'"#,
            " of cms in live",
        ),
        ("by: service_name", " of cart"),
        (
            "search: 'service:a service:b'",
            r#" for the search "service:a service:b""#,
        ),
        (
            "search: 'service:a OR b'",
            r#" for the search "service:a OR b""#,
        ),
        ("search: '-service:a'", r#" for the search "-service:a""#),
    ] {
        let rule = rule(&format!(
            "alert: A, measure: error_rate, above: 5%, window: 90s, {query}"
        ))
        .unwrap();
        let own = if rule.query.by.is_empty() {
            &Labels::new()
        } else {
            &labels
        };
        let expected = format!("Over 90 seconds, the error rate{of} was 20%, above 5%");
        assert_eq!(rule.summary(own, 0.2), Some(expected));
    }
    assert!(
        rule("alert: A, search: a, samples: 6")
            .unwrap_err()
            .contains("samples: is 6, limit 5")
    );
    assert!(rule("alert: A, expr: up, samples: 1").is_err());
}

#[test]
fn alert_that_ends_while_it_waits_is_first_announced() {
    let (rule, silences) = (rule("alert: A, expr: up").unwrap(), Silences::default());
    let route = Route {
        name: "ops".to_owned(),
        repeat_ms: 100,
        joining: Joining::OfRule,
    };
    let mut state = RuleState::new(&rule, 0);
    for (at_ms, jobs) in [(1, &["a"][..]), (2, &[])] {
        state.step(&rule, at_ms, matches(&rule, &state, jobs));
    }
    for phase in [Phase::Firing, Phase::Resolved] {
        let due = state.due(&route, &silences, 3).unwrap();
        assert_eq!(due.alerts[0].phase(), phase);
        state.delivered("ops", &due, 3);
    }
    assert_eq!(state.due(&route, &silences, 4), None);
}

#[test]
fn notifications_are_grouped_repeated_silenced_and_resolved() {
    let rule = rule("alert: A, expr: up").unwrap();
    let route = Route {
        name: "ops".to_owned(),
        repeat_ms: 100,
        joining: Joining::Itself,
    };
    let silence = br#"{"matchers": "{job=~\"b|c\"}", "starts_at_ms": 200, "ends_at_ms": 400}"#;
    let (silences, mut state) = (
        Silences::read([&silence[..]].into_iter(), 0),
        RuleState::new(&rule, 0),
    );
    let mut send = |now, jobs: &[&str]| {
        state.step(&rule, now, matches(&rule, &state, jobs));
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
