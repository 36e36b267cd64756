//! Fingerprints and culprits of stack traces.
//!
//! Small programs printed the files in `stacks`; only folders and hosts were renamed.
//!
//! | files | printed by |
//! |---|---|
//! | `go-*` | Go 1.26.3: a crash, `debug.Stack` after `recover`, and `%+v` of `pkg/errors` 0.9.1 |
//! | `dotnet*` | .NET 8.0.15, with and without symbols |
//! | `ruby`, `ruby-colour`; `ruby-backtrace` | Ruby 3.4.8; Ruby 3.1.2 |
//! | `php` | PHP 8.2.37 |
//! | `java-library` | `OpenJDK` 17 |
//! | `firefox`, `safari` | their engines' shells: `SpiderMonkey` 102.15, and `jsc` of `WebKitGTK` 2.50.6 |
//! | `bundle-*` | these shells with a stub of the DOM, and Chromium 156; React 19.3, built by Vite 6.4 |
//!
//! `php-opentelemetry` is written in the format of that SDK's `StackTraceFormatter`. The stack
//! traces within this file are written too.

use watershed_grouping::{culprit, fingerprint, former_fingerprint};

/// Each file has the output of a small program: an exception in `price`, the same in a later
/// release, and one of the same type in `refund`.
#[rustfmt::skip]
const STACKS: [(&str, &str, &str); 18] = [
    ("KeyError", "price (shop.py)", include_str!("stacks/python.txt")),
    ("TypeError", "price (shop.js)", include_str!("stacks/node.txt")),
    ("TypeError", "price (app.js)", include_str!("stacks/chromium.txt")),
    ("IllegalStateException", "Shop.lambda$price$0 (Shop.java)", include_str!("stacks/java.txt")),
    ("panic", "shop::price (shop.rs)", include_str!("stacks/rust.txt")),
    ("panic", "Price.func (cart.go)", include_str!("stacks/go-panic.txt")),
    ("panic", "Price.func (cart.go)", include_str!("stacks/go-recover.txt")),
    ("fundamental", "cart.Price (cart.go)", include_str!("stacks/go-errors.txt")),
    ("AggregateException", "Shop.Cart.Price (Cart.cs)", include_str!("stacks/dotnet.txt")),
    ("AggregateException", "Shop.Cart.Price", include_str!("stacks/dotnet-bare.txt")),
    ("KeyError", "price (shop.rb)", include_str!("stacks/ruby.txt")),
    ("KeyError", "price (shop.rb)", include_str!("stacks/ruby-colour.txt")),
    ("KeyError", "price (shop.rb)", include_str!("stacks/ruby-backtrace.txt")),
    ("RuntimeException", "{closure} (Cart.php)", include_str!("stacks/php.txt")),
    ("RuntimeException", "App.Cart.price (Cart.php)", include_str!("stacks/php-opentelemetry.txt")),
    ("Failed", "com.shop.Cart.price (Cart.java)", include_str!("stacks/java-library.txt")),
    ("TypeError", "price (app.js)", include_str!("stacks/firefox.txt")),
    ("TypeError", "price (app.js)", include_str!("stacks/safari.txt")),
];

/// Type, message and stack trace of three bugs in click handlers, and of the same in a later release.
const BUNDLES: [&str; 3] = [
    include_str!("stacks/bundle-chromium.txt"),
    include_str!("stacks/bundle-firefox.txt"),
    include_str!("stacks/bundle-safari.txt"),
];

fn bundled(text: &str) -> impl Iterator<Item = [&str; 3]> {
    text.split("====\n").map(|error| {
        let mut parts = error.splitn(3, '\n');
        [(); 3].map(|()| parts.next().unwrap_or(""))
    })
}

/// Type, message and stack trace of all samples.
fn samples() -> Vec<[&'static str; 3]> {
    let plain = STACKS.iter().flat_map(|(kind, _, text)| {
        text.split("====\n")
            .map(|stack| [*kind, "no product \"hat\"", stack])
    });
    plain.chain(BUNDLES.into_iter().flat_map(bundled)).collect()
}

/// For each error, the number of the first that has its fingerprint.
fn groups<'a>(errors: impl IntoIterator<Item = [&'a str; 3]>) -> Vec<usize> {
    let of = |[kind, message, stack]: [&str; 3]| fingerprint(kind, message, stack);
    let all = Vec::from_iter(errors.into_iter().map(of));
    Vec::from_iter(
        all.iter()
            .filter_map(|own| all.iter().position(|other| other == own)),
    )
}

#[test]
fn fingerprint_survives_a_release_and_separates_functions() {
    for (kind, frame, text) in STACKS {
        let stacks = Vec::from_iter(text.split("====\n"));
        let first = fingerprint(kind, "one", stacks[0]).unwrap();
        // The message counts in a closure of Go or PHP.
        let is_closure = frame.contains(".func") || frame.contains("{closure}");
        let other = if is_closure { "one" } else { "another" };
        let later = fingerprint(&format!("shop.{kind}"), other, stacks[1]).unwrap();
        assert_eq!(culprit(stacks[0]).unwrap(), frame);
        assert_eq!(first, later, "{frame}");
        assert_ne!(
            first,
            fingerprint(kind, "one", stacks[2]).unwrap(),
            "{frame}"
        );
    }
}

/// Stored statuses are named by these.
#[test]
fn fingerprints_keep_their_values() {
    let values = STACKS.map(|(kind, _, text)| fingerprint(kind, "", text.split("====").next()?));
    assert_eq!(
        values.map(Option::unwrap)[..5],
        [
            "b8c716bc4a48eba5",
            "403c62ae7e67c163",
            "130cf65a43395e00",
            "5e8e0d73abe9005b",
            "3aa69a70bb398ad4"
        ]
    );
}

#[test]
fn fingerprint_takes_the_type_of_a_status_or_a_wrapper_from_the_stack() {
    let of = |kind, at: usize| fingerprint(kind, "", STACKS[at].2.split("====").next()?);
    assert_eq!(of("500", 0), of("KeyError", 0));
    assert_ne!(of("ValueError", 0), of("KeyError", 0));
    assert_eq!(of("ServletException", 3), of("NumberFormatException", 3));
}

#[test]
fn fingerprint_reads_the_frames_of_firefox() {
    let of = |stack| fingerprint("TypeError", "x is undefined", stack);
    let chromium = "TypeError: x\n    at price (https://a.example/main.3f2a9c1b.js:1:20)";
    assert_eq!(
        of("price@https://b.example/main.77e0d4aa.js?v=2:9:1\n"),
        of(chromium)
    );
    assert_ne!(
        of("refund@https://b.example/main.77e0d4aa.js:9:1\n"),
        of(chromium)
    );
}

#[test]
fn fingerprint_uses_the_message_without_a_named_frame() {
    for stack in [
        "",
        "Error\n    at /srv/web.js:3:9",
        "Error\n    at e (https://a.example/a.js:1:9)",
    ] {
        let of = |message| fingerprint("Error", message, stack).unwrap();
        assert_eq!(of("order 17 is unknown"), of("order 4711 is unknown"));
        assert_ne!(of("order 17 is unknown"), of("order 17 is paid"));
    }
    for (kind, message) in [("500", "failed"), ("", "failed"), ("timeout", "")] {
        assert_eq!(fingerprint(kind, message, ""), None);
    }
}

/// `stacks/former.txt` has the results of `exception_fingerprint` in release 0.1.2.
#[test]
fn former_fingerprint_is_that_of_the_release() {
    let values = samples().into_iter().map(|[kind, message, stack]| {
        let of = |kind| former_fingerprint(kind, message, stack).unwrap();
        format!("{} {}", of(kind), of("500"))
    });
    let expected = Vec::from_iter(include_str!("stacks/former.txt").lines());
    assert_eq!(Vec::from_iter(values), expected);
}

#[test]
fn fingerprint_is_the_former_one_for_ordinary_stacks() {
    let quoted = format!(
        "Error: the other service failed\n{}\n    at pay (/srv/a.js:1:2)",
        STACKS[5].2
    );
    let python = format!("{}\n{}", STACKS[0].2, STACKS[10].2);
    let others = [
        ["Error", "no product \"hat\"", ""],
        ["Error", "", &quoted],
        ["Error", "", &python],
    ];
    for [kind, message, stack] in samples().into_iter().take(15).chain(others) {
        let former = former_fingerprint(kind, message, stack);
        assert_eq!(fingerprint(kind, message, stack), former, "{stack}");
    }
}

#[test]
fn fingerprint_is_the_same_in_each_format_of_a_language() {
    let first = |at: usize, kind| [kind, "", STACKS[at].2.split("====").next().unwrap()];
    for same in [
        vec![first(5, "panic"), first(6, "panic")],
        vec![first(8, "AggregateException"), first(9, "500")],
        vec![first(10, "500"), first(11, "500"), first(12, "KeyError")],
        vec![
            first(13, "RuntimeException"),
            first(13, "OutOfBoundsException"),
        ],
        vec![
            first(2, "TypeError"),
            first(16, "TypeError"),
            first(17, "TypeError"),
        ],
    ] {
        assert_eq!(groups(same.clone()), vec![0; same.len()], "{same:?}");
    }
}

#[test]
fn bundle_has_a_group_for_each_bug_in_all_releases_and_browsers() {
    assert_eq!(
        groups(BUNDLES.into_iter().flat_map(bundled)),
        [0, 1, 2].repeat(6)
    );
}

#[test]
fn bundle_ignores_minified_names_only() {
    let at = |name| format!(" at {name} (http://a.example/index.js:1:10)");
    let (old, new, handler) = (at("Kte"), at("Qte"), at("onClick"));
    let errors = [
        ("undefined is not an object (evaluating 'e.price')", &old),
        ("undefined is not an object (evaluating 't.price')", &new),
        ("null is not an object (evaluating 't.price')", &new),
        ("r.map is not a function", &old),
        ("Ate.map is not a function", &new),
        ("r.get is not a function", &old),
        ("no product \"hat\"", &old),
        ("no product \"cap\"", &new),
        ("no rows", &handler),
        ("no name", &handler),
        ("Minified React error #31; visit", &old),
        ("Minified React error #130; visit", &old),
        ("stock is not defined", &old),
        ("Can't find variable: stock", &new),
    ];
    let found = groups(errors.map(|(message, stack)| ["TypeError", message, stack]));
    assert_eq!(found, [0, 0, 2, 3, 3, 5, 6, 6, 8, 9, 10, 11, 12, 12]);
}

#[test]
fn recorded_error_of_go_is_grouped_by_its_message() {
    let stack = "goroutine 7 [running]:\n\
        go.opentelemetry.io/otel/sdk/trace.recordStackTrace()\n\
        \t/go/pkg/mod/go.opentelemetry.io/otel/sdk@v1.38.0/trace/span.go:600 +0x3b\n\
        main.fail({0x1, 0x2})\n\t/app/main.go:12 +0x1d\nnet/http.HandlerFunc.Ser";
    let messages = ["no product \"hat\"", "no product \"cap\"", "no stock"];
    assert_eq!(
        groups(messages.map(|message| ["errorString", message, stack])),
        [0, 0, 2]
    );
    assert_eq!(culprit(stack).unwrap(), "main.fail (main.go)");
}

/// `NAME` tells two bugs apart, and `7` differs between releases.
#[test]
fn culprit_is_the_caller_of_a_library() {
    #[rustfmt::skip]
    let cases = [
        ("Shop.NAME.Save (NAME.cs)", "   at Rows.A.Read(Boolean async)\n   at Rows.A.Next()\n   at Rows.B.Run() in /_/B.cs:line 1\n   at Shop.NAME.<Save>d__7.MoveNext() in C:\\src\\NAME.cs:line 7"),
        ("Shop.NAME.Save", "Rows.Failed (0x1): x\n   at Rows.A.Read()\n   at Rows.A.Next()\n   at Rows.B.Run()\n   at Shop.NAME.<>c.<<Save>b__7_0>d.MoveNext()\n   at lambda_method7(Closure, Object)"),
        ("App.NAME.find (NAME.php)", "\tat PDO.query(Connection.php:8)\n\tat Illuminate.Database.Connection.run(Connection.php:8)\n\tat array_map(Unknown Source)\n\tat App.NAME.find(NAME.php:7)"),
        ("App.NAME.find (NAME.php)", "PDOException: x in /app/NAME.php:7\nStack trace:\n#0 /app/NAME.php(7): PDO->query('a')\n#1 /app/index.php(2): App\\NAME->find()\n#2 {main}"),
        ("{closure} (NAME.php)", "\tat App.A.{closure:App.A::find():7}(NAME.php:7)"),
        ("com.shop.NAME.find (NAME.java)", "\tat org.jooq.A.a(A.java:1)\n\tat org.jooq.A.b(A.java:2)\n\tat org.jooq.A.c(A.java:3)\n\tat com.shop.NAME.find(NAME.java:7)"),
        ("com.shop.NAME.find (NAME.java)", "com.shop.Failed\n\tat com.shop.NAME.find(NAME.java:7)\n\tat org.apache.A.b(A.java:2)\n\tat net.filters.A.c(A.java:3)"),
        ("load (NAME.rb)", "/app/NAME.rb:7:in 'Integer#/': divided by 0 (ZeroDivisionError)\n\tfrom /app/NAME.rb:7:in 'NAME#load'"),
        ("loadNAME (app.js)", "map@[native code]\nasync*start/loadNAME@https://a.example/app.js:7:1\nhttps://a.example/app.js:9:1"),
    ];
    for (expected, stack) in cases {
        let stacks = [("Users", "7"), ("Users", "4"), ("Orders", "7")]
            .map(|(name, number)| stack.replace("NAME", name).replace('7', number));
        assert_eq!(
            groups(stacks.iter().map(|stack| ["Failed", "x", stack])),
            [0, 0, 2],
            "{stack}"
        );
        assert_eq!(
            culprit(&stacks[0]).unwrap(),
            expected.replace("NAME", "Users")
        );
    }
}

#[test]
fn damaged_stacks_have_fingerprints() {
    let mut random = fastrand::Rng::with_seed(1);
    let marks = Vec::from_iter("é\x1b[]()<>\n\t:@ .'\"#/".chars());
    for [kind, message, stack] in samples().repeat(30) {
        let [message, stack] = [message, stack].map(|text| {
            let mut characters = Vec::from_iter(text.chars().skip(random.usize(..text.len() / 2)));
            for _ in 0..random.usize(..=text.len() / 10) {
                let at = random.usize(..characters.len());
                characters.splice(at..at + random.usize(..2), random.choice(&marks).copied());
            }
            String::from_iter(characters)
        });
        assert_eq!(fingerprint(kind, &message, &stack).unwrap().len(), 16);
        assert_eq!(
            former_fingerprint(kind, &message, &stack).unwrap().len(),
            16
        );
        assert!(culprit(&stack).is_none_or(|culprit| !culprit.contains('\n')));
    }
}
