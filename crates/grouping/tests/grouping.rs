//! Templates and patterns of log messages.

use watershed_grouping::{patterns, write_template};

fn template(message: &str) -> String {
    let mut template = String::new();
    write_template(message, &mut template);
    template
}

#[test]
fn template_masks_values() {
    for (message, expected) in [
        ("sent 2048 B (2 KB) to ann@a.example", "sent <*> to <*>"),
        (
            "\x1b[35m\x1b[1mGET /orders/12\x1b[0m  failed",
            "GET /orders/<*> failed",
        ),
        (
            "retry=3, port:80 on Mon Jan 5 10:00\nsecond line",
            "retry=<*>, port:<*> on <*>",
        ),
    ] {
        assert_eq!(template(message), expected);
    }
}

/// Stored files have these results. If one changes, raise the version of the derived column.
#[test]
fn template_of_json_is_that_of_its_message() {
    let long = format!(r#"{{"a":"{}","msg":"cache hit 5"}}"#, "x".repeat(2_000));
    for line in [
        &long,
        r#" {"level":30,"event":"other","msg":"cache\thit 7\nmore"}"#,
        r#"{"msg":"","Message":"cache hit 7"}"#,
        r#"{"event":{"id":1},"log":"{\"fields\":{\"message\":\"cache hit 7\"}}\n"}"#,
    ] {
        assert_eq!(template(line), "cache hit <*>", "{line}");
    }
    for (line, expected) in [
        (r#"{"msg":5,"a":"b"}"#, r#"{"msg"<*>,"a":"b"}"#),
        (r#"{"msg":"cut"#, r#"{"msg":"cut"#),
    ] {
        assert_eq!(template(line), expected);
    }
}

#[test]
fn patterns_merge_names_but_not_opposites() {
    let names = ["ann", "bob", "cy", "di"].map(|name| format!("user {name} signed in"));
    let mut templates = vec!["the session was opened", "the session was closed"];
    templates.extend(names.iter().map(String::as_str));
    let found = Vec::from_iter(patterns(&templates).into_iter().map(|found| found.template));
    assert_eq!(found, [templates[1], templates[0], "user <*> signed in"]);
}

#[test]
fn damaged_texts_are_grouped_in_any_order() {
    let mut random = fastrand::Rng::with_seed(1);
    let mut templates = std::collections::BTreeSet::new();
    for text in [
        include_str!("stacks/python.txt"),
        include_str!("stacks/ruby-colour.txt"),
    ]
    .repeat(100)
    {
        let mut characters = Vec::from_iter(text.chars().skip(random.usize(..text.len() / 2)));
        for _ in 0..20 {
            let character = random.choice(['é', '\x1b', '[', '(', ')', '\n', ':', '@', ' ']);
            characters.insert(random.usize(..characters.len()), character.unwrap());
        }
        let damaged = String::from_iter(characters);
        templates.insert(template(&damaged));
    }
    let mut templates = Vec::from_iter(templates.iter().map(String::as_str));
    let mut group = || {
        random.shuffle(&mut templates);
        let found = patterns(&templates);
        let mut members = Vec::from_iter(found.iter().flat_map(|found| found.members.clone()));
        members.sort_unstable();
        assert!(members.into_iter().eq(0..templates.len()));
        Vec::from_iter(found.into_iter().map(|found| found.template))
    };
    assert_eq!(group(), group());
}
