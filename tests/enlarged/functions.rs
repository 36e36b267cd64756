//! Every function of PostgreSQL that takes texts, JSON or arrays of texts.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, ListBuilder, StringArray, StringBuilder};
use watershed_pgtypes::{Function, TimeZone, Type};
use watershed_work::{CHECKED_STEPS, interruptible};

use crate::allocator::{measure, signed};

const BYTES: usize = 6_000;
/// The most memory of one call besides its result, whose size the engine checks beforehand.
const HELD_BYTES_MAX: i64 = 40 << 20;

/// `None` for the types whose values are small.
fn argument(kind: Type, text: &str, rows: usize) -> Option<ArrayRef> {
    Some(match kind {
        Type::Text | Type::Json | Type::Jsonb | Type::Bytea => {
            Arc::new(StringArray::from(vec![text; rows]))
        }
        Type::Array(Type::Text) => {
            let mut lists = ListBuilder::new(StringBuilder::new());
            (0..rows).for_each(|_| lists.append_value(vec![Some("0"); text.len() / 2]));
            Arc::new(lists.finish())
        }
        _ => return None,
    })
}

fn arguments(function: Function, texts: [&str; 2], rows: usize) -> Vec<ArrayRef> {
    let texts = texts
        .into_iter()
        .chain(["b", "g"])
        .chain(std::iter::repeat(""));
    let value = |(kind, text): (&Type, _)| {
        argument(*kind, text, rows).unwrap_or_else(|| Arc::new(Int64Array::from(vec![1; rows])))
    };
    function.arguments().iter().zip(texts).map(value).collect()
}

fn functions() -> impl Iterator<Item = Function> {
    let takes_text = |kind: &Type| argument(*kind, "", 1).is_some();
    Function::all().filter(move |one| !one.is_of_engine() && one.arguments().iter().any(takes_text))
}

#[test]
fn one_call_holds_little_memory() {
    let texts = [
        "a".repeat(BYTES),
        "(a?)".repeat(BYTES / 4),
        "[".repeat(BYTES / 2) + &"]".repeat(BYTES / 2),
        format!("[{}0]", "0,".repeat(BYTES / 2)),
    ];
    assert!(functions().count() > 100);
    for function in functions() {
        let seconds = if function.arguments().len() > 1 {
            &texts[..]
        } else {
            &texts[..1]
        };
        for (first, second) in texts
            .iter()
            .flat_map(|one| seconds.iter().map(move |other| (one, other)))
        {
            let arguments = arguments(function, [first, second], 1);
            let call = || function.call(&arguments, TimeZone::default());
            let cost = measure(|| call().map_or(0, |result| result.get_array_memory_size()));
            let name = function.name();
            assert!(
                cost.peak_bytes < HELD_BYTES_MAX + 4 * cost.bytes,
                "{name}({first:.8}…, {second:.8}…): {cost:?}"
            );
        }
    }
}

#[test]
fn every_call_can_be_interrupted() {
    let rows = usize::try_from(CHECKED_STEPS).unwrap() / watershed_work::ITEM_STEPS;
    let mut interrupted = 0;
    for function in functions() {
        let arguments = arguments(function, ["1", "1"], rows);
        match interruptible(
            || Err(()),
            || function.call(&arguments, TimeZone::default()),
        ) {
            // An array of one text has no elements here.
            Ok(result) => assert!(
                result.is_err() || function.name() == "::",
                "{}",
                function.name()
            ),
            Err(()) => interrupted += 1,
        }
    }
    assert!(interrupted > 50, "{interrupted}");
}

#[test]
fn long_path_and_slow_pattern_are_refused_early() {
    let nested = "[".repeat(1 << 20) + &"]".repeat(1 << 20);
    let (steps, text) = ("0".repeat(1_000_000), "a".repeat(1 << 20));
    for (name, types, texts, limit) in [
        (
            "#>",
            [Type::Json, Type::Text.array()],
            [&*nested, &steps],
            "more than 67108864 bytes",
        ),
        (
            "regexp_like",
            [Type::Text; 2],
            [&text, "(?:a?){1000}b"],
            "limit 134217728",
        ),
        (
            "regexp_like",
            [Type::Text; 2],
            ["a", &"(a?)".repeat(7_000)],
            "limit 33554432",
        ),
    ] {
        let function = Function::resolve(name, &types).unwrap();
        let arguments = arguments(function, texts, 1);
        let cost = measure(|| {
            let refusal = function
                .call(&arguments, TimeZone::default())
                .unwrap_err()
                .to_string();
            assert!(refusal.contains(limit), "{refusal}");
            0
        });
        assert!(
            cost.steps < signed(1_u64 << 29) && cost.peak_bytes < HELD_BYTES_MAX,
            "{name}: {cost:?}"
        );
    }
}
