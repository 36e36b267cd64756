//! Templates and patterns of log messages.

use watershed_grouping::{patterns, write_earlier_template, write_template};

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

#[test]
fn mask_ends_where_the_script_changes() {
    for (message, expected) in [
        ("用户7登录成功", "用户<*>登录成功"),
        ("订单A-1001支付失败，余额不足", "订单<*>支付失败，余额不足"),
        (
            "ユーザー：ann@a.example、3.5秒後に再試行",
            "ユーザー：<*>、<*>秒後に再試行",
        ),
        ("端口:80已打开，id:7", "端口:<*>已打开，id:<*>"),
        ("删除 1,2,3号文件“a7”", "删除 <*>号文件“<*>”"),
        ("ผู้ใช้7เข้าสู่ระบบ", "ผู้ใช้<*>เข้าสู่ระบบ"),
        ("사용자7이 주문 1002를 3개 취소", "사용자<*> 주문 <*> 취소"),
        ("7번째주문실패", "<*>번째주문실패"),
        ("заказ7 für“7”", "<*>"),
    ] {
        assert_eq!(template(message), expected);
    }
}

/// So a stored rule that names a template gains no line.
#[test]
fn no_line_changes_to_a_template_of_the_last_release() {
    let mut random = fastrand::Rng::with_seed(1);
    let parts = [
        "7", "a", " ", ":", "/", ".", ",", "(", "ms", "用", "，", "을", "“", "é",
    ];
    let (mut before, mut changed) = (std::collections::BTreeSet::new(), Vec::new());
    for _ in 0..100_000 {
        let line = String::from_iter((0..random.usize(..7)).filter_map(|_| random.choice(parts)));
        let (mut earlier, current) = (String::new(), template(&line));
        write_earlier_template(&line, &mut earlier);
        if current != earlier {
            assert!(line.contains(['用', '，', '을']), "{line}");
            changed.push((current, line));
        }
        before.insert(earlier);
    }
    assert!(changed.len() > 1000);
    assert_eq!(
        changed.iter().find(|(current, _)| before.contains(current)),
        None
    );
}

#[test]
fn patterns_merge_names_between_phrases_but_no_phrases() {
    let names = ["ann", "bob", "cy", "di"].map(|name| format!("用户{name}登录成功"));
    let ends =
        ["已发货", "已取消", "支付失败", "支付成功"].map(|end| format!("用户<*>的订单<*>{end}"));
    let templates = Vec::from_iter(names.iter().chain(&ends).map(String::as_str));
    let found = Vec::from_iter(patterns(&templates).into_iter().map(|found| found.template));
    assert_eq!(found[0], "用户<*>登录成功");
    assert_eq!(found[1..], ends);
}
