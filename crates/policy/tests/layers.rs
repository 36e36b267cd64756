//! The two documents of a tenant, their precedence, and the wait of a shorter retention.
#![expect(clippy::unwrap_used, reason = "a failure fails the test")]

use std::time::Duration;

use proptest::prelude::*;
use serde_json::{Map, Value, json};
use watershed_policy::{Author, Kept, Layers, Limit, Policy, Settings, Stored};
use watershed_schema::EventType;

const HOUR_MS: i64 = 3_600_000;
const TYPES: [EventType; 3] = [EventType::Log, EventType::Track, EventType::Page];

fn policy(text: &str) -> Policy {
    Policy::read(text.as_bytes()).unwrap()
}

fn of_operator(text: &str) -> Stored {
    Stored::default().with(Author::Operator, Some(policy(text)))
}

/// Through the bytes of its object.
fn stored_again(stored: &Stored) -> Stored {
    let read = stored.write().map(|value| Stored::read(&value, 1).unwrap());
    read.unwrap_or_default()
}

#[test]
fn tenant_lowers_its_bounds_and_cannot_raise_them() {
    let settings = Settings::of_retention(Some(Duration::from_millis(1)), []);
    let defaults =
        of_operator("{retention: {default: 90d, log: 7d}, limits: {bytes_per_day: 1KiB}}");
    let granted = of_operator("{retention: {track: forever}, limits: {events_per_day: 100}}");
    let outcome = |text: &str| {
        let own = granted.with(Author::Tenant, Some(policy(text)));
        let layers = Layers::new("acme", Some(&own), Some(&defaults), &settings);
        assert!(
            layers.check(&policy(text)).is_ok(),
            "an unchanged value is accepted"
        );
        let kept = [EventType::Log, EventType::Track].map(|kind| layers.kept(kind).to_string());
        let limits = layers.limits();
        let limits = [
            limits.events_per_second,
            limits.events_per_day,
            limits.bytes_per_day,
        ];
        let refusal = layers.check(&Policy::default()).err().map(|error| error.0);
        (kept, limits.map(|limit| limit.unwrap().0), refusal)
    };
    let (kept, limits, refusal) =
        outcome("{retention: {default: 30d}, limits: {events_per_second: 5}}");
    assert_eq!(kept, ["7d", "30d"]);
    assert_eq!((limits, refusal), ([5, 100, 1024], None));
    for (text, message) in [
        ("retention: {log: 8d}", "retention.log: 8d is more than 7d"),
        ("limits: {events_per_day: 101}", "101 is more than 100"),
        ("limits: {bytes_per_day: 0}", "no limit is more than 1024"),
    ] {
        let (kept, limits, refusal) = outcome(text);
        assert!(refusal.unwrap().contains(message), "{text}");
        assert_eq!(kept, ["7d", "forever"]);
        assert_eq!(limits, [0, 100, 1024]);
    }
}

#[test]
fn ambiguous_amounts_are_refused() {
    for amount in ["1B", "2b", "1 KiB", "1MB", "'1.000'", "'0.5'"] {
        for name in ["events_per_day", "events_per_second"] {
            let error = Policy::read(format!("limits: {{{name}: {amount}}}").as_bytes());
            assert!(
                error.unwrap_err().0.contains("whole number of events"),
                "{amount}"
            );
        }
    }
    assert!(Policy::read(b"limits: {bytes_per_day: 0.5B}").is_err());
    for (amount, events) in [
        ("7", 7),
        ("'70'", 70),
        ("500k", 500_000),
        ("1.5M", 1_500_000),
    ] {
        let limits = policy(&format!("limits: {{events_per_day: {amount}}}")).limits;
        assert_eq!(limits.events_per_day, Some(Limit(events)));
    }
}

#[test]
fn changes_of_a_tenant_do_not_extend_a_wait() {
    let settings = Settings::default();
    let mut own = of_operator("retention: {default: 7y}");
    for hour in 0..60 {
        let (author, days) = if hour == 0 {
            (Author::Operator, 99)
        } else {
            (Author::Tenant, 99 - hour)
        };
        let mut next = own.with(
            author,
            Some(policy(&format!("retention: {{default: {days}d}}"))),
        );
        assert!(next.wait_after(
            Layers::new("acme", Some(&own), None, &settings),
            hour * HOUR_MS
        ));
        own = stored_again(&next);
        let kept = Layers::new("acme", Some(&own), None, &settings)
            .kept_at(EventType::Log, hour * HOUR_MS);
        let days = if hour < 25 { 7 * 365 } else { 99 + 25 - hour };
        assert_eq!(kept, Kept::Millis(days * 24 * HOUR_MS), "{hour}");
    }
}

fn documents() -> impl Strategy<Value = Policy> {
    let members = |names: Vec<&'static str>, values: Vec<Value>| {
        let (names, values) = (prop::sample::select(names), prop::sample::select(values));
        prop::collection::btree_map(names, values, 0..3)
    };
    let kept = ["1d", "30d", "7y", "forever"].map(Value::from).to_vec();
    let rules = vec![
        json!({"name": "a", "where": "a", "drop": true}),
        json!({"name": "b", "where": "b", "sample": 1}),
        json!({"name": "c", "sample": 0.5}),
        json!({"name": "d", "remove": ["http_url"]}),
    ];
    (
        members(vec!["default", "log", "track"], kept),
        members(
            vec!["events_per_day", "bytes_per_second"],
            [0, 10, 100].map(Value::from).to_vec(),
        ),
        prop::sample::subsequence(rules, 0..=4).prop_shuffle(),
    )
        .prop_map(|(retention, limits, rules)| {
            policy(&json!({"retention": retention, "limits": limits, "rules": rules}).to_string())
        })
}

/// Objects of this release, and those that release 0.1.3 wrote for an operator and for a tenant.
fn objects() -> impl Strategy<Value = Stored> {
    let both = [prop::option::of(documents()), prop::option::of(documents())];
    (both, any::<bool>()).prop_map(|([operator, tenant], is_released)| {
        if !is_released {
            let stored = Stored::default().with(Author::Operator, operator);
            return stored_again(&stored.with(Author::Tenant, tenant));
        }
        let granted = operator.clone().unwrap_or_default();
        let value = json!({
            "policy": tenant.or(operator).unwrap_or_default(),
            "granted": {"retention": granted.retention, "limits": granted.limits},
        });
        Stored::read(value.to_string().as_bytes(), 1).unwrap()
    })
}

fn defaults() -> impl Strategy<Value = Stored> {
    prop::option::of(documents()).prop_map(|one| Stored::default().with(Author::Operator, one))
}

fn settings() -> impl Strategy<Value = Settings> {
    let kept =
        || prop::option::of((1..4_000_u64).prop_map(|days| Duration::from_secs(days * 86_400)));
    (kept(), prop::option::of(kept())).prop_map(|(usual, named)| {
        Settings::of_retention(usual, named.map(|kept| ("acme".to_owned(), kept)))
    })
}

fn author() -> impl Strategy<Value = Author> {
    prop::sample::select(vec![Author::Operator, Author::Tenant])
}

proptest! {
    #![proptest_config(watershed_test_seed::properties(72, 256))]

    #[test]
    fn get_and_apply_change_nothing(own in objects(), defaults in defaults(), settings in settings(), author in author()) {
        let before = Layers::new("acme", Some(&own), Some(&defaults), &settings);
        let printed = own.document(author).cloned().unwrap_or_default();
        let mut next = own.with(author, Some(policy(&serde_json::to_string(&printed).unwrap())));
        prop_assert!(!next.wait_after(before, 0));
        let next = stored_again(&next);
        let after = before.replaced(&next);
        prop_assert!(author == Author::Operator || after.check(&printed).is_ok());
        prop_assert_eq!(after.effective(), before.effective());
        let [old, new] = [before, after].map(|layers| {
            let mut rules = layers.rules();
            rules.sort_by_key(|rule| !rule.remove.is_empty());
            rules
        });
        prop_assert_eq!(new, old);
        prop_assert_eq!(before.changes_to(&after), []);
    }

    #[test]
    fn nodes_of_the_last_release_obey_the_same(own in objects(), defaults in defaults(), settings in settings()) {
        let Some(value) = own.write() else { return Ok(()) };
        let mut value: Map<String, Value> = serde_json::from_slice(&value).unwrap();
        value.remove("documents").unwrap();
        let older = Stored::read(&serde_json::to_vec(&value).unwrap(), 1).unwrap();
        let layers = Layers::new("acme", Some(&own), Some(&defaults), &settings);
        let seen = layers.replaced(&older);
        prop_assert_eq!((seen.effective(), seen.rules()), (layers.effective(), layers.rules()));
    }

    #[test]
    fn no_change_deletes_more_within_a_day(
        mut own in objects(),
        mut defaults in defaults(),
        settings in settings(),
        steps in prop::collection::vec((prop::option::of(author()), prop::option::of(documents()), 0..20 * HOUR_MS), 1..8),
    ) {
        let mut now_ms = 0;
        for (author, document, pause_ms) in steps {
            now_ms += pause_ms;
            let (mut next_own, mut next_defaults) = (own.clone(), defaults.clone());
            let before = Layers::new("acme", Some(&own), Some(&defaults), &settings);
            if let Some(author) = author {
                next_own = own.with(author, document);
                next_own.wait_after(before, now_ms);
            } else {
                next_defaults = defaults.with(Author::Operator, document);
                next_defaults.wait_after(Layers::of_defaults(&defaults, &settings), now_ms);
            }
            let next = (stored_again(&next_own), stored_again(&next_defaults));
            let after = Layers::new("acme", Some(&next.0), Some(&next.1), &settings);
            for kind in TYPES {
                for at_ms in (0..=24).map(|hours| now_ms + hours * HOUR_MS) {
                    prop_assert!(after.kept_at(kind, at_ms) >= before.kept_at(kind, at_ms));
                }
                prop_assert_eq!(after.kept_at(kind, now_ms + 25 * HOUR_MS), after.kept(kind));
                let is_shown = after.waits(now_ms).iter().any(|wait| wait.event_types.iter().any(|name| name == kind.as_str()));
                prop_assert_eq!(is_shown, after.kept_at(kind, now_ms) > after.kept(kind));
            }
            (own, defaults) = next;
        }
    }

    #[test]
    fn no_restore_deletes_more_before_its_confirmation(
        lost in (objects(), defaults()),
        (mut own, mut defaults) in (objects(), defaults()),
        settings in settings(),
    ) {
        let mut same = lost.0.clone();
        same.wait_after_restore(&lost.0, Some([&lost.1, &lost.1]), 0);
        prop_assert!(!same.awaits_confirmation());
        defaults.wait_after_restore(&lost.1, None, 0);
        own.wait_after_restore(&lost.0, Some([&lost.1, &defaults]), 0);
        prop_assert!(!own.end_waits() && !defaults.end_waits());
        let before = Layers::new("acme", Some(&lost.0), Some(&lost.1), &settings);
        let after = Layers::new("acme", Some(&own), Some(&defaults), &settings);
        for kind in TYPES {
            prop_assert!(after.kept_at(kind, 1_000_000 * HOUR_MS) >= before.kept(kind));
        }
        own.confirm_restore();
        defaults.confirm_restore();
        prop_assert_eq!(Layers::new("acme", Some(&own), Some(&defaults), &settings).waits(0), []);
    }
}
