//! Random visits with shared devices, sessions and traces, and constant ids: each kind of deletion
//! takes the rows that its preview names, and erasing persons takes those that the oracle names.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use watershed_client::{Client, Deletion, DeletionPreview};
use watershed_test_support::seed;
use watershed_tests::texts;

use super::oracle::{Erasure, Oracle, Sharing};
use super::preview::ALL_TIME;
use super::{ids, removed, send};
use crate::lake::people::People;

const VISITS: usize = 8;

/// One of the words, of which `-` is none.
fn pick(random: &mut fastrand::Rng, words: &str) -> Option<String> {
    let word = random.choice(Vec::from_iter(words.split(' ')));
    word.filter(|word| *word != "-").map(str::to_owned)
}

/// Events of which each has some of the visit's ids. Those of the last visit and constants recur.
fn visit(random: &mut fastrand::Rng, number: usize) -> Vec<Value> {
    let (user, last) = (random.u8(..4), number.saturating_sub(1));
    let ids = [
        format!("- null u{user} u{user} u{user} u{user}"),
        format!("- undefined server a0 a{user} a{user} v{number} v{number} v{last}"),
        format!("- undefined constant s{last} s{number} s{number} s{number} s{number}"),
        format!("{0:032x} {1:032x} {1:032x} {1:032x}", last + 1, number + 1),
    ];
    let [user, device, session, trace] = ids.map(|ids| pick(random, &ids));
    let event = |n| {
        let id = format!("e{number}.{n}");
        let mut some =
            |id: &Option<String>, percent| id.clone().filter(|_| random.u8(..100) < percent);
        let mut event = json!({
            "id": id, "event_name": "event", "log_message": id,
            "actor_id": some(&user, 35), "anonymous_id": some(&device, 35),
            "session_id": some(&session, 65), "trace_id": some(&trace, 65),
            "timestamp": format!("2026-01-05T10:0{}:00Z", random.u8(..6)),
            "event_type": pick(random, "log trace track replay"),
            "service_name": pick(random, "- shop mail"),
            "outcome": pick(random, "- - error"),
            "attributes": { "note": pick(random, "k0 k1 k2 k3 K1") },
        });
        if random.u8(..8) == 0 {
            (event["event_name"], event["data"]) =
                ("alias".into(), json!({ "previousId": device }));
        }
        event
    };
    (0..5).map(event).collect()
}

/// The value of an expression for each row, by its id.
async fn by_id(client: &Client, value: &str) -> BTreeMap<String, String> {
    let split = |row: &String| (row.split_once(' ')).map(|(a, b)| (a.to_owned(), b.to_owned()));
    let sql = format!("SELECT concat(id, ' ', {value}) FROM events");
    texts(client, &sql).await.iter().filter_map(split).collect()
}

/// `gone` has the type, the service and whether it is an error.
fn assert_names(preview: &DeletionPreview, gone: &BTreeMap<String, String>, context: &str) {
    let loss = preview.loss.clone().unwrap_or_default();
    let counts = preview.counts.clone().unwrap_or_default();
    let mut named = Vec::new();
    for group in &loss.groups {
        let kind = |row| {
            format!(
                "{} {} {}",
                group.event_type,
                group.service,
                row < group.errors
            )
        };
        named.extend((0..group.rows).map(kind));
    }
    let mut actual = Vec::from_iter(gone.values().cloned());
    named.sort();
    actual.sort();
    assert_eq!(named, actual, "{context}");
    let errors = actual.iter().filter(|kind| kind.ends_with("true")).count();
    assert_eq!(
        [loss.rows, counts.hot_rows + counts.lake_rows, loss.errors],
        [gone.len(), gone.len(), errors].map(|count| count as u64),
        "{context}"
    );
    assert_eq!(loss.examples.is_empty(), gone.is_empty());
    for one in &loss.examples {
        let kind = format!("{} {} {}", one.event_type, one.service, one.is_error);
        assert_eq!(gone.get(&one.text), Some(&kind), "{context}");
    }
}

fn as_erasure(preview: &DeletionPreview, gone: &BTreeMap<String, String>) -> Erasure {
    let persons = preview.persons.iter();
    let shared = preview.shared.iter();
    Erasure {
        gone: gone.keys().cloned().collect(),
        by_person: persons.map(|one| (one.person.clone(), one.rows)).collect(),
        shared: (shared.map(|one| ((one.column.clone(), one.are_deleted), one.rows))).collect(),
        trace_rows_left: preview.counts.clone().unwrap_or_default().trace_rows_left,
    }
}

/// Seven rounds have each kind of deletion once. Returns the kinds of sharing that occurred.
async fn run(seed: u64, rounds: usize) -> BTreeSet<Sharing> {
    let node = People::start(&["flush_interval=1h"]);
    let (client, other) = (node.client("default").await, node.client("other").await);
    let mut random = fastrand::Rng::with_seed(seed);
    let (mut sent, mut total, mut seen) = (Vec::new(), 0, BTreeSet::new());
    for round in 0..rounds {
        let visits = round * VISITS..(round + 1) * VISITS;
        let events = Vec::from_iter(visits.flat_map(|number| visit(&mut random, number)));
        for tenant in [&client, &other] {
            send(tenant, events.clone()).await;
        }
        sent.extend(events);
        let n = random.u8(..4);
        let second = pick(&mut random, &format!("u{} a{n} v{n} server", (n + 1) % 4));
        let listed = [
            format!("u{n}"),
            second.unwrap_or_default(),
            "absent".to_owned(),
        ];
        let (search, text) = (format!("service:shop OR session_id:s{n}"), format!("k{n}"));
        let [from_us, to_us] = ALL_TIME;
        let (deletion, persons) = match round {
            0 => (Deletion::Actors(&listed), &[][..]),
            _ if round + 1 == rounds => (Deletion::All, &[][..]),
            3 => (
                Deletion::Matching {
                    search: &search,
                    from_us,
                    to_us,
                },
                &[][..],
            ),
            4 => (
                Deletion::Text {
                    text: &text,
                    from_us: None,
                    to_us: None,
                },
                &[][..],
            ),
            2 | 6 => (Deletion::Person(&listed[0]), &listed[..1]),
            5 | 7 | 9 => (Deletion::PersonsWithTraces(&listed), &listed[..]),
            _ => (Deletion::Persons(&listed), &listed[..]),
        };
        let context = format!("seed {seed}, round {round}: {deletion:?}");
        let mut gone = by_id(&client, "event_type, ' ', service_name, ' ', is_error").await;
        let preview = client.preview_deletion(deletion).await.expect("previews");
        let reported = removed(&client.delete(deletion).await.expect("deletes"));
        let left = by_id(&client, "person_id").await;
        gone.retain(|id, _| !left.contains_key(id));
        assert_eq!(reported, gone.len() as u64, "{context}");
        assert_names(&preview, &gone, &context);
        let unmatched = &preview.unmatched_ids;
        assert_eq!(
            unmatched.contains(&listed[2]),
            round == 0 || persons.len() > 1
        );

        if !persons.is_empty() {
            let oracle = Oracle(&sent);
            let with_traces = matches!(deletion, Deletion::PersonsWithTraces(_));
            let expected = oracle.erase(persons, with_traces);
            assert_eq!(as_erasure(&preview, &gone), expected, "{context}");
            for event in &sent {
                let now = event["id"].as_str().and_then(|id| left.get(id));
                let before = oracle.person(event).unwrap_or_default();
                assert!(now.is_none_or(|now| now == before), "{context}: {event}");
            }
            for (id, user) in &preview.linked_ids {
                assert_eq!(
                    oracle.users_of(id).first(),
                    Some(&user.as_str()),
                    "{context}"
                );
            }
            for id in unmatched {
                let owner = oracle.users_of(id).first().map(|id| (*id).to_owned());
                let is_covered = owner.is_none_or(|owner| persons.contains(&owner));
                assert!(
                    is_covered && !expected.by_person.contains_key(id),
                    "{context}"
                );
            }
            seen.extend(expected.shared.into_keys());
        }

        // A retry of all events brings back the deleted ones, and doubles no other.
        assert_eq!(send(&client, sent.clone()).await, reported, "{context}");
        total += gone.len();
    }
    assert!(total > sent.len() + 30, "{total}");
    assert_eq!(ids(&other).await.len(), sent.len());
    assert_eq!(send(&other, sent).await, 0);
    seen
}

#[tokio::test(flavor = "multi_thread")]
async fn preview_names_exactly_the_rows_that_then_go() {
    run(seed(72), 7).await;
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn previews_name_exactly_the_rows_that_then_go() {
        let mut seen = BTreeSet::new();
        for number in 100..105 {
            seen.extend(run(seed(number), 11).await);
        }
        assert_eq!(seen.len(), 4, "{seen:?}");
    }
}
