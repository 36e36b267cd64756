//! Finds the parts of a document for which a cost grows faster than the input and the output.

use serde_json::Value;

use crate::allocator::Cost;
use crate::parts::{Part, Way, enlarged, parts};

/// The steps for each byte that two parts add only together, such as a text that each row gets.
const STEPS_PER_BYTE: i64 = 64;
/// The memory for each byte of input and output, and for any request.
const HELD_PER_BYTE: i64 = 32;
const HELD_BYTES: i64 = 128 << 10;

/// The steps that two parts need together beyond those of each. Linear work has none.
fn excess([none, first, second, both]: [Cost; 4]) -> i64 {
    let joint = |of: fn(Cost) -> i64| of(both) + of(none) - of(first) - of(second);
    joint(|cost| cost.steps) - STEPS_PER_BYTE * joint(|cost| cost.bytes).max(0)
}

/// Describes each fault. A part is also paired with itself, which finds quadratic work.
pub(crate) fn faults(document: &Value, cost: impl Fn(&Value) -> Cost) -> Vec<String> {
    let at = |parts: &[&Part], scale| cost(&enlarged(document, parts, scale));
    // The first run fills static tables.
    at(&[], 1);
    let (none, parts, mut faults) = (at(&[], 1), parts(document), Vec::new());
    let singles = Vec::from_iter(parts.iter().map(|part| (part, at(&[part], 1))));
    for (place, (first, of_first)) in singles.iter().copied().enumerate() {
        let large = at(&[first], if first.way == Way::Empty { 32 } else { 4 });
        if large.peak_bytes - none.peak_bytes > HELD_BYTES + HELD_PER_BYTE * large.bytes {
            faults.push(format!("{first:?} holds too much: {large:?}"));
        }
        for (second, of_second) in singles[place..].iter().copied() {
            let small = excess([none, of_first, of_second, at(&[first, second], 1)]);
            if small < 16 << 10 {
                continue;
            }
            // Buffers that double have some excess too. It grows by 4 here, and that of a product by 16.
            let both = at(&[first, second], 4);
            let large = excess([none, at(&[first], 4), at(&[second], 4), both]);
            if large > 8 * small && large > 8 * both.bytes {
                faults.push(format!(
                    "{first:?} times {second:?}: {small} steps, then {large}"
                ));
            }
        }
    }
    faults
}

#[test]
fn products_and_held_items_are_found() {
    let found = |work: fn(&[Value], &str)| {
        let document = serde_json::json!({ "list": [{}], "text": "a" });
        let cost = |document: &Value| {
            let bytes = document.to_string().len();
            crate::allocator::measure(|| {
                work(
                    document["list"].as_array().unwrap(),
                    document["text"].as_str().unwrap(),
                );
                bytes
            })
        };
        faults(&document, cost).join("\n")
    };
    assert_eq!(
        found(|list, text| drop((vec![0_u64; list.len()], text.to_owned()))),
        ""
    );
    let product = found(|list, text| list.iter().for_each(|_| drop(text.to_owned())));
    assert!(
        product.contains("Longer") && product.contains("times"),
        "{product}"
    );
    assert!(found(|list, _| watershed_work::spend(8 * list.len().pow(2))).contains("times"));
    assert!(found(|list, _| drop(vec![[1_u8; 512]; list.len()])).contains("holds too much"));
}
