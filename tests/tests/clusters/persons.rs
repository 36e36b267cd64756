//! Random journeys on three nodes against an oracle of the rules in `docs/reference/persons.md`. All tenants
//! use the same ids.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use watershed_client::{Client, Deletion};
use watershed_tests::cluster::{Cluster, client};
use watershed_tests::{answered, curl, texts, until};

const TENANTS: [&str; 2] = ["spread", "plain"];
const PLACEHOLDERS: [&str; 3] = ["null", "\"Guest\"", "000"];

#[derive(Clone, Debug)]
struct Event {
    id: usize,
    minute: u32,
    name: &'static str,
    user: Option<String>,
    device: Option<String>,
    /// The `previousId` of an alias call, or the plan of an identify call.
    detail: String,
}

fn journeys(random: &mut fastrand::Rng, count: usize) -> Vec<Event> {
    let mut id_of = |kind: &str, ids: u32, percent: u32| match random.u32(..100) {
        0..4 => random.choice(PLACEHOLDERS).map(str::to_owned),
        share if share < percent => Some(format!("{kind}{}", random.u32(..ids))),
        _ => None,
    };
    let ids = Vec::from_iter((0..count).map(|_| (id_of("u", 25, 35), id_of("a", 60, 85))));
    let event = |(id, (user, device))| {
        let names = ["View", "View", "View", "Buy", "Buy", "identify", "alias"];
        let name = random.choice(names).expect("a name");
        // Only identify calls need times of their own; links with equal times are wanted.
        let minute = match name {
            "identify" => 2 * u32::try_from(id * 7 % count).expect("small") + 1,
            _ => 40 * random.u32(..18) + 2 * u32::from(name == "Buy"),
        };
        let detail = format!("a{}", random.u32(..60));
        Event {
            id,
            minute,
            name,
            user,
            device,
            detail,
        }
    };
    ids.into_iter().enumerate().map(event).collect()
}

fn real(id: Option<&String>) -> Option<&String> {
    id.filter(|id| !PLACEHOLDERS.contains(&id.as_str()))
}

/// Anonymous id, time and user, in this order.
fn links(events: &[Event]) -> BTreeSet<(&String, u32, &String)> {
    let mut links = BTreeSet::new();
    for event in events {
        let previous = (event.name == "alias").then_some(&event.detail);
        for device in [real(event.device.as_ref()), previous]
            .into_iter()
            .flatten()
        {
            links.extend(real(event.user.as_ref()).map(|user| (device, event.minute, user)));
        }
    }
    links
}

fn with_persons(events: &[Event]) -> Vec<(&Event, &String)> {
    let links = links(events);
    let owner = |device| {
        links
            .iter()
            .find(|link| link.0 == device)
            .map_or(device, |link| link.2)
    };
    let mut rows = Vec::new();
    for event in events {
        let of_device = || real(event.device.as_ref()).map(owner);
        rows.extend(
            real(event.user.as_ref())
                .or_else(of_device)
                .map(|person| (event, person)),
        );
    }
    rows
}

fn without(events: &[Event], user: &String) -> Vec<Event> {
    let links = links(events);
    let owner = |device: &String| {
        links
            .iter()
            .find(|link| link.0 == device)
            .map(|link| link.2)
    };
    let goes = |event: &Event| match real(event.user.as_ref()) {
        Some(own) => own == user,
        None => event.device.as_ref().and_then(owner) == Some(user),
    };
    events
        .iter()
        .filter(|event| !goes(event))
        .cloned()
        .collect()
}

async fn post(cluster: &Cluster, place: usize, tenant: &str, path: &str, body: &Value) -> Value {
    let url = format!("{}/v1/{path}", cluster.node(place).http);
    let (tenant, mut text) = (format!("x-scope-orgid: {tenant}"), String::new());
    until("the node answers", async || {
        let headers = ["content-type: application/json", &tenant];
        let answer = curl::post(&url, &headers, body.to_string().as_bytes());
        assert!([200, 503].contains(&answer.status), "{}", answer.body);
        text = answer.body;
        answer.status == 200
    })
    .await;
    serde_json::from_str(&text).expect("JSON")
}

async fn send(cluster: &Cluster, place: usize, tenant: &str, events: &[Event]) {
    let row = |event: &Event| {
        json!({
            "id": event.id.to_string(), "event_type": "track", "event_name": event.name,
            "timestamp": format!("2026-01-05T{:02}:{:02}:00Z", event.minute / 60, event.minute % 60),
            "actor_id": event.user, "anonymous_id": event.device, "trace_id": format!("{:032x}", event.id + 1),
            "data": {"previousId": event.detail}, "traits": {"plan": event.detail},
        })
    };
    let sent = post(
        cluster,
        place,
        tenant,
        "native",
        &events.iter().map(row).collect(),
    )
    .await;
    assert_eq!(sent["accepted"], events.len(), "{sent}");
}

async fn check(cluster: &Cluster, place: usize, tenant: &str, events: &[Event]) {
    let mut rows = with_persons(events);
    rows.sort_by_key(|(event, _)| event.minute);
    let of_name = |name| rows.iter().filter(move |(event, _)| event.name == name);
    let plans: BTreeMap<_, _> = of_name("identify")
        .map(|(event, person)| (*person, event.detail.as_str()))
        .collect();
    let viewers: BTreeMap<_, _> = of_name("View")
        .rev()
        .map(|(event, person)| (*person, event.minute))
        .collect();
    let buyers = of_name("Buy").filter(|(event, person)| {
        viewers
            .get(person)
            .is_some_and(|first| *first < event.minute)
    });
    let buyers: BTreeSet<_> = buyers.map(|(_, person)| person).collect();

    let request = json!({"steps": [{"event": "View"}, {"event": "Buy"}], "within": "1d"});
    let funnel = post(cluster, place, tenant, "analytics/funnel", &request).await;
    let reached = [0, 1].map(|step| funnel["groups"][0]["steps"][step]["actors"].clone());
    assert_eq!(
        reached,
        [viewers.len(), buyers.len()],
        "{tenant} on node {place}"
    );

    let client = client(cluster, place, tenant).await;
    let line = |(event, person): &(&Event, &String)| {
        format!("{} {person} {}", event.id, plans.get(person).unwrap_or(&""))
    };
    let sql = "SELECT concat(id, ' ', person_id, ' ', person.plan) FROM events WHERE person_id IS NOT NULL";
    assert_eq!(
        sorted(&client, sql).await,
        BTreeSet::from_iter(rows.iter().map(line)),
        "{tenant} on node {place}"
    );
    let persons = BTreeSet::from_iter(rows.iter().map(|(_, person)| (*person).clone()));
    assert_eq!(
        sorted(&client, "SELECT person_id FROM persons").await,
        persons
    );
}

async fn sorted(client: &Client, sql: &str) -> BTreeSet<String> {
    texts(client, sql).await.into_iter().collect()
}

async fn run(seed: u64) {
    let mut random = fastrand::Rng::with_seed(seed);
    let dir = tempfile::tempdir().expect("a folder");
    let settings = [
        ("WATERSHED_FLUSH_INTERVAL", "1h"),
        ("WATERSHED_HIGH_VOLUME_TENANTS", TENANTS[0]),
    ];
    let mut cluster = Cluster::start_with(dir.path(), 3, &settings);
    cluster.settled(0).await;
    let mut unsent = TENANTS.map(|_| journeys(&mut random, 360));
    let (mut stored, mut places) = (TENANTS.map(|_| Vec::new()), vec![0, 1, 2]);
    for round in 0..4 {
        for (at, tenant) in TENANTS.into_iter().enumerate() {
            let (events, place) = (
                Vec::from_iter(unsent[at].drain(..90)),
                random.choice(&places),
            );
            let place = *place.expect("a node");
            send(&cluster, place, tenant, &events).await;
            stored[at].extend(events);
            // A deletion archives everything first. This user is absent from the first one.
            if (round, at) == (1, 0) || (round, at) == (2, 1) {
                let user = format!("u{}", if round == 1 { 99 } else { random.u32(..25) });
                let client = client(&cluster, place, tenant).await;
                let steps = answered(async || client.delete(Deletion::Person(&user)).await).await;
                assert!(steps.iter().all(|step| step.failed.is_empty()), "{steps:?}");
                stored[at] = without(&stored[at], &user);
            }
        }
        if round == 3 {
            cluster.kill(places.remove(random.usize(..3)));
        }
        // The third node reads the links first when most of them are in the lake.
        for place in places.iter().filter(|place| round > 1 || **place < 2) {
            for (tenant, events) in TENANTS.into_iter().zip(&stored) {
                check(&cluster, *place, tenant, events).await;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[expect(clippy::disallowed_methods, reason = "a setting of the test")]
async fn random_journeys_follow_the_rules() {
    let seeds = std::env::var("PERSONS_SEEDS").map_or(1, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        run(watershed_tests::seed(seed)).await;
    }
}
