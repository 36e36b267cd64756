//! A marker in each field of each source's examples.

use std::collections::{BTreeSet, HashMap};

use serde_json::Value;
use watershed_schema::{Column, EventBatch, Kind};
use watershed_sources::removal::Field;

use super::{by_key, removed, rows};
use crate::examples::{MARKED_NUMBER, MARKER, examples};

/// They find events and tie them together, and stay unless a rule names them.
const REFERENCES: [&str; 4] = ["id", "trace_id", "span_id", "parent_id"];

/// Times and members of a fixed set, which the node converts and does not copy.
const CONVERTED: [&str; 6] = [
    "timestamp",
    "timestamp_ns",
    "started_at",
    "outcome",
    "replay_type",
    "replay_source",
];

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Leaf {
    /// The column and the keys.
    keys: Vec<String>,
    text: String,
    event_type: String,
}

impl Leaf {
    fn name(&self) -> String {
        self.keys.join(".")
    }

    fn is_marked(&self) -> bool {
        has_marker(&self.text)
    }
}

fn has_marker(text: &str) -> bool {
    text.contains(MARKER) || text.contains(&MARKED_NUMBER.to_string())
}

fn add(leaf: &Leaf, value: &Value, all: &mut Vec<Leaf>) {
    let mut below = |key: &str, value| {
        let mut leaf = leaf.clone();
        leaf.keys.push(key.to_owned());
        add(&leaf, value, all);
    };
    match value {
        Value::Object(pair)
            if pair.len() == 2 && value["name"].is_string() && pair.contains_key("value") =>
        {
            below(value["name"].as_str().unwrap(), &value["value"]);
        }
        Value::Object(members) => members.iter().for_each(|(key, value)| below(key, value)),
        Value::Array(items) => items.iter().for_each(|item| add(leaf, item, all)),
        _ => all.push(Leaf {
            text: value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned),
            ..leaf.clone()
        }),
    }
}

fn leaves(batch: &EventBatch) -> Vec<Leaf> {
    let mut all = Vec::new();
    for row in rows(batch) {
        for (name, text) in row.iter().filter(|(name, _)| !REFERENCES.contains(name)) {
            let value = match Column::from_name(name).unwrap().kind() {
                Kind::Json | Kind::Payload => text.parse().unwrap(),
                _ => Value::from(&**text),
            };
            let leaf = Leaf {
                keys: vec![(*name).to_owned()],
                text: String::new(),
                event_type: row["event_type"].clone(),
            };
            add(&leaf, &value, &mut all);
        }
    }
    all
}

/// Calls `check` with each marked request's events, and the places that have the marked field: as it
/// was sent, or the least of it. Returns the faults.
fn faults(mut check: impl FnMut(&EventBatch, &Leaf) -> Vec<String>) -> String {
    let (mut faults, mut checked) = (BTreeSet::new(), BTreeSet::new());
    for example in examples() {
        for (document, sent) in example.marked() {
            let events = example.transform(&example.body(&document));
            let Some(batch) = events.ok().and_then(|events| events.batch) else {
                continue;
            };
            let all = leaves(&batch);
            let marked = Vec::from_iter(all.iter().filter(|leaf| leaf.is_marked()));
            let is_converted = |leaf: &&Leaf| CONVERTED.contains(&&*leaf.keys[0]);
            if all.iter().any(|leaf| has_marker(&leaf.name())) || marked.iter().any(is_converted) {
                continue;
            }
            let least = marked.iter().map(|leaf| leaf.text.len()).min();
            for leaf in marked
                .iter()
                .filter(|leaf| leaf.text == sent || Some(leaf.text.len()) == least)
            {
                checked.insert(example.path);
                let found = check(&batch, leaf).into_iter();
                faults.extend(
                    found.map(|fault| format!("{}: {}: {fault}", example.path, leaf.name())),
                );
            }
        }
    }
    assert_eq!(
        checked,
        examples().iter().map(|example| example.path).collect()
    );
    Vec::from_iter(faults).join("\n")
}

fn left_in(batch: &EventBatch, named: &Leaf) -> Vec<String> {
    // The name of a database row's key is not known.
    let is_key =
        ["db_row_id", "resource_id"].contains(&&*named.keys[0]) && named.event_type == "cdc";
    // Nor is it known what the name of another event was made of.
    let is_name = |leaf: &Leaf| {
        leaf.keys[0] == "event_name" && leaf.event_type != named.event_type && named.keys.len() > 1
    };
    let left = leaves(batch).into_iter().filter(Leaf::is_marked);
    let left = left.filter(|leaf| !(is_key && leaf.keys.len() > 1 || is_name(leaf)));
    left.map(|leaf| format!("stays in {}; add it to removal/copies.rs", leaf.name()))
        .collect()
}

#[test]
fn removed_field_of_any_source_is_in_no_column() {
    let faults = faults(|batch, leaf| {
        // Rules remove nothing from metric points.
        if leaf.event_type == "metric" || Field::read(&leaf.name()).is_err() {
            return Vec::new();
        }
        let mut names = vec![leaf.name()];
        // The row before a change is a field of its own, which can hold the key too.
        names.extend(
            leaf.name()
                .strip_prefix("db_after.")
                .map(|member| format!("db_before.{member}")),
        );
        let after = removed(batch, &Vec::from_iter(names.iter().map(String::as_str)));
        let (mut faults, left) = (left_in(&after, leaf), leaves(&after));
        let all = leaves(batch);
        let meant = Vec::from_iter(
            all.iter()
                .filter(|one| one.is_marked() || names.contains(&one.name())),
        );
        let is_meant = |one: &Leaf| {
            // The name of a Worker's span ends with its path.
            let text = one.text.rsplit(' ').next().unwrap();
            meant
                .iter()
                .any(|meant| meant.text.contains(text) || one.text.contains(&meant.text))
        };
        let lost = all
            .iter()
            .filter(|one| !is_meant(one) && !left.contains(one));
        faults.extend(lost.map(|one| format!("takes {} too", one.name())));
        faults
    });
    assert!(faults.is_empty(), "{faults}");
}

#[test]
fn redacted_key_of_any_source_is_in_no_column() {
    let mut redactions = HashMap::new();
    let faults = faults(|batch, leaf| {
        let key = leaf.keys.last().unwrap();
        // A point keeps the labels of its series unless a key names them.
        if leaf.event_type == "metric"
            && !["labels", "attributes", "context"].contains(&&*leaf.keys[0])
        {
            return Vec::new();
        }
        let redaction = redactions.entry(key.clone()).or_insert_with(|| by_key(key));
        let after = redaction
            .iter()
            .map(|redaction| redaction.apply_to(batch).unwrap());
        after.flat_map(|after| left_in(&after, leaf)).collect()
    });
    assert!(faults.is_empty(), "{faults}");
}

/// Otherwise a line would outlive the rule, the deletion or the retention that takes its row.
#[test]
fn log_line_of_any_source_is_in_one_row() {
    let faults = faults(|batch, leaf| {
        let holders = rows(batch)
            .into_iter()
            .filter(|row| row.values().any(|text| has_marker(text)));
        let is_copied = leaf.keys[0] == "log_message"
            && batch.rows().all(|row| {
                row.shared
                    .is_none_or(|part| !has_marker(&String::from_utf8_lossy(part)))
            })
            && holders.count() > 1;
        Vec::from_iter(is_copied.then(|| "is in another row too".to_owned()))
    });
    assert!(faults.is_empty(), "{faults}");
}
