//! Errors in other scripts, from installed packages, from each engine, and in log lines.

use super::*;

#[test]
fn messages_without_spaces_separate_bugs_and_not_values() {
    let messages = [
        "订单1001支付失败，余额不足",
        "订单7支付失败，余额不足",
        "订单1001支付失败，银行卡已过期",
        "订单 7号 已取消",
        "订单 7号 已发货",
        "주문 1001을 찾을 수 없습니다",
        "주문 1002를 찾을 수 없습니다",
    ];
    for stack in ["", WRAPPED[0]] {
        let found = groups(messages.map(|message| ["Error", message, stack]));
        assert_eq!(found, [0, 0, 2, 3, 4, 5, 5]);
    }
    let quoting = [
        "「帽子」は在庫切れです",
        "「靴」は在庫切れです",
        "「靴」は販売終了です",
    ];
    assert_eq!(
        groups(quoting.map(|message| ["Error", message, WRAPPED[0]])),
        [0, 0, 2]
    );
}

/// `NAME` is a view in `PACKAGE`.
#[rustfmt::skip]
const INSTALLED: [&str; 3] = [
    "Traceback (most recent call last):\n  File \"/v/site-packages/django/core/base.py\", line 1, in run\n    view()\n  File \"/v/site-packages/PACKAGE/views.py\", line 7, in NAME\n    get(id)\n  File \"/v/site-packages/django/db.py\", line 1, in get\n    raise e\nError: x",
    "Traceback (most recent call last):\n  File \"/v/bin/shop\", line 8, in <module>\n    sys.exit(main())\n  File \"/v/site-packages/PACKAGE/views.py\", line 7, in NAME\n    get(id)\nError: x",
    "Error: x\n    at get (/usr/lib/node_modules/shop/node_modules/pg/a.js:1:2)\n    at NAME (/usr/lib/node_modules/PACKAGE/views.js:7:2)",
];

#[test]
fn installed_application_has_frames_and_a_known_library_has_none() {
    for (stack, library) in INSTALLED
        .into_iter()
        .zip(["flask", "celery", "a/node_modules/b"])
    {
        let of = |package| {
            ["users", "orders"].map(|name| stack.replace("NAME", name).replace("PACKAGE", package))
        };
        let [users, orders] = of("shop");
        assert_eq!(
            groups([
                ["Error", "x", &users],
                ["Error", "x", &orders],
                ["Error", "y", &users]
            ]),
            [0, 1, 2]
        );
        assert!(culprit(&users).unwrap().starts_with("users (views."));
        let [stack, _] = of(library);
        let earlier = earlier_fingerprint(EARLIER_RELEASES[0], ["Error", "x", &stack], "");
        assert_eq!(fingerprint("Error", "x", &stack), earlier);
    }
}

/// Chromium 156, Firefox 153 and `WebKitGTK` 2.50 gave these.
#[rustfmt::skip]
const WORDINGS: [[&str; 3]; 5] = [
    ["SyntaxError: Unexpected end of JSON input", "SyntaxError: JSON.parse: unexpected end of data at line 1 column 6 of the JSON data", "SyntaxError: JSON Parse error: Unexpected EOF"],
    ["SyntaxError: \"undefined\" is not valid JSON", "SyntaxError: JSON.parse: unexpected character at line 1 column 1 of the JSON data", "SyntaxError: JSON Parse error: Unexpected identifier \"undefined\""],
    ["RangeError: Maximum call stack size exceeded", "InternalError: too much recursion", "RangeError: Maximum call stack size exceeded."],
    ["RangeError: Invalid array length", "RangeError: invalid array length", "RangeError: Array length must be a positive integer of safe magnitude."],
    ["TypeError: Reduce of empty array with no initial value", "TypeError: reduce of empty array with no initial value", "TypeError: reduce of empty array with no initial value"],
];

#[test]
fn wording_of_an_engine_does_not_count() {
    for place in [
        "e (https://a.example/a.js:1:700)",
        "load (https://a.example/a.js:1:2)",
    ] {
        let stack = format!("    at {place}");
        let titles = WORDINGS
            .iter()
            .flatten()
            .map(|title| title.split_once(": ").unwrap());
        let found = groups(titles.map(|(kind, message)| [kind, message, &stack]));
        assert_eq!(found, Vec::from_iter((0..15).map(|at| at / 3 * 3)));
    }
}

#[test]
fn traceback_in_a_message_has_the_group_of_its_exception() {
    let mut unread = Vec::new();
    for (at, (kind, frame, text)) in STACKS.into_iter().enumerate() {
        let stack = text.split("====\n").next().unwrap();
        let plain = format!("2031-01-02 ERROR the job has failed\n{stack}");
        let json = serde_json::json!({ "msg": "failed", "err": { "stack": stack } }).to_string();
        let wrapped = serde_json::json!({ "log": json }).to_string();
        let Some(found) = traceback(&plain) else {
            unread.push(at);
            continue;
        };
        assert_eq!(culprit(&found.stack).unwrap(), frame);
        let kind = kind.replace("Failed", "Query$Failed");
        assert_eq!(
            fingerprint(&found.kind, &found.message, &found.stack),
            fingerprint(&kind, &found.message, stack),
            "{found:?}"
        );
        assert!(
            [json, wrapped]
                .iter()
                .all(|line| traceback(line).as_ref() == Some(&found))
        );
    }
    // These have colour codes, or no type before their frames.
    assert_eq!(unread, [4, 6, 7, 11, 12, 16, 17]);
}

#[test]
fn traceback_needs_a_type_and_a_frame() {
    for line in [
        "ValueError: no card",
        "saw Traceback (most recent call last): in the output\nof the job",
        "Traceback (most recent call last):\n  File \"a.py\", line 1, in run",
        "Trace: here\n    at run (/a.js:1:2)",
        "\"main\" #1 runnable\n\tat com.shop.Cart.price(Cart.java:7)",
        "Error: the limits are\n  at least 3\n  at most 7 (seven)",
        "Error: late\n  at 12:30",
        "goroutines:\ngoroutine 1 [running]:\nmain.main()\n\t/app/main.go:7 +0x1d",
        r#"{"msg":"Error: see\nthe log at noon"}"#,
    ] {
        assert_eq!(traceback(line), None, "{line}");
    }
}
