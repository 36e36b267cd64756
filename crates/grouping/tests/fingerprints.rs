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

#[path = "fingerprints/origins.rs"]
mod origins;

use watershed_grouping::{
    EARLIER_RELEASES, chosen_fingerprint, culprit, earlier_fingerprint, fingerprint, has_joined,
    is_earlier, traceback,
};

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
        let first = fingerprint(kind, "no product hat", stacks[0]).unwrap();
        // The whole message counts in Go, and in a closure of PHP.
        let is_whole = frame.contains(".go") || frame.contains("{closure}");
        let other = if is_whole {
            "no product hat"
        } else {
            "no product cap"
        };
        let later = fingerprint(&format!("shop.{kind}"), other, stacks[1]).unwrap();
        assert_eq!(culprit(stacks[0]).unwrap(), frame);
        // In Python's later release, other code calls `price`.
        assert_eq!(first == later, !frame.contains(".py"), "{frame}");
        assert_ne!(
            first,
            fingerprint(kind, "no product hat", stacks[2]).unwrap(),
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
            "6b3aac16f436a334",
            "4410b2ebca46d689",
            "a21e6f9e3a7c7d30",
            "48092a0a1d658492",
            "c065bcb422c3fec3"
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

/// The files have the results of `exception_fingerprint` in the released programs.
#[test]
fn earlier_fingerprints_are_those_of_the_releases() {
    let files = [
        include_str!("stacks/0.1.3.txt"),
        include_str!("stacks/0.1.2.txt"),
    ];
    for (release, file) in EARLIER_RELEASES[1..].iter().zip(files) {
        let values = samples().into_iter().map(|[kind, message, stack]| {
            let of = |kind| earlier_fingerprint(release, [kind, message, stack], "").unwrap();
            assert!(
                is_earlier(&of(kind)) && !is_earlier(&fingerprint(kind, message, stack).unwrap())
            );
            format!("{} {}", of(kind), of("500"))
        });
        assert_eq!(Vec::from_iter(values), Vec::from_iter(file.lines()));
    }
}

#[test]
fn earlier_fingerprints_are_equal_for_ordinary_stacks() {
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
        let [_, newer, older] = EARLIER_RELEASES
            .map(|release| earlier_fingerprint(release, [kind, message, stack], ""));
        assert_eq!(newer, older, "{stack}");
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
    let others = SENTRY.map(|(stack, _)| stack).into_iter().chain(WRAPPED);
    let others = Vec::from_iter(others.map(|stack| ["Error", "can't read 'a'", stack]));
    for [kind, message, stack] in [samples(), others].concat().repeat(30) {
        let [message, stack] = [message, stack].map(|text| {
            let mut characters = Vec::from_iter(text.chars().skip(random.usize(..text.len() / 2)));
            for _ in 0..random.usize(..=text.len() / 10) {
                let at = random.usize(..characters.len());
                characters.splice(at..at + random.usize(..2), random.choice(&marks).copied());
            }
            String::from_iter(characters)
        });
        assert_eq!(fingerprint(kind, &message, &stack).unwrap().len(), 16);
        for release in EARLIER_RELEASES {
            assert!(earlier_fingerprint(release, [kind, &message, &stack], "").is_some());
        }
        assert!(traceback(&stack).is_none_or(|found| stack.contains(&found.stack)));
        assert!(culprit(&stack).is_none_or(|culprit| !culprit.contains('\n')));
    }
}

/// `NAME` is the caller of a helper, or the place of a cause.
#[rustfmt::skip]
const WRAPPED: [&str; 9] = [
    "Error: x\n    at fail (/a.js:1:2)\n    at check (/a.js:2:2)\n    at need (/a.js:3:2)\n    at field (/a.js:4:2)\n    at walk (/a.js:5:2)\n    at walk (/a.js:5:2)\n    at NAME (/b.js:7:2)",
    "Error: x\n    at check (src/a.js:1:2)\n      | throw new Error(why);\n    at NAME (src/b.js:7:2)",
    "Error: x\n    at wrap (/a.js:1:2) {\n  [cause]: TypeError: y\n      at NAME (/b.js:7:2)\n}",
    "Traceback (most recent call last):\n  File \"/b.py\", line 7, in NAME\n    a[0]\nIndexError: y\n\nThe above exception was the direct cause of the following exception:\n\nTraceback (most recent call last):\n  File \"/a.py\", line 1, in wrap\n    raise Error from e\nError",
    "  + Exception Group Traceback (most recent call last):\n  |   File \"/a.py\", line 1, in run\n  |     async with TaskGroup():\n  | ExceptionGroup: x\n  +-+---------------- 1 ----------------\n    | Traceback (most recent call last):\n    |   File \"/b.py\", line 7, in NAME\n    |     a[0]\n    | IndexError: y\n    +------------------------------------",
    "java.util.concurrent.ExecutionException: x\n\tat com.shop.A.NAME(A.java:7)\nCaused by: java.io.IOException: y\n\tat com.shop.Http.get(Http.java:1)\n\tat java.lang.Thread.run(Thread.java:1)",
    "Error: x\n\tat com.shop.A.lambda$routes$LENGTH(A.java:7)\n\tat io.javalin.Router.handle(Router.kt:1)",
    "panic: x\n\ngoroutine 7 [running]:\nmain.routes.funcLENGTH()\n\t/app/main.go:7 +0x1d",
    "Error: x\n    at NAME (https://a.example/lazy.js:1:700)\n    at open (src/a.js:1:2)\n      | view.show();",
];

#[test]
fn helpers_wrappers_and_handlers_hide_no_bug() {
    for stack in WRAPPED {
        let stacks = [("users", "7"), ("users", "9"), ("orders", "7")].map(|(name, line)| {
            stack
                .replace('7', line)
                .replace("NAME", name)
                .replace("LENGTH", &name.len().to_string())
        });
        assert_eq!(
            groups(stacks.iter().map(|stack| ["Error", "x", stack])),
            [0, 0, 2],
            "{stack}"
        );
    }
    assert_eq!(culprit(WRAPPED[4]).unwrap(), "NAME (b.py)");
}

#[test]
fn subject_of_the_message_separates_the_bugs_of_one_function() {
    let messages = [
        "cart 7 is empty",
        "cart 'ann' is empty",
        "cart 7 is locked",
        "Failed to load the user ann",
        "Failed to load the user bob",
        "Failed to load the cart",
    ];
    let found = groups(messages.map(|message| ["Error", message, WRAPPED[0]]));
    assert_eq!(found, [0, 0, 2, 3, 3, 5]);
}

/// The text that is stored for Sentry's frames, and that of the language.
#[rustfmt::skip]
const SENTRY: [(&str, &str); 3] = [
    ("Error: x\n    at run.func1 (/app/main.go:9)\n    at (*Cart).Price (/app/cart.go:3)\n    at run (/app/main.go:8)",
     "panic: x\n\ngoroutine 1 [running]:\nshop/cart.(*Cart).Price(0x0)\n\t/app/cart.go:3 +0x1d\nmain.run()\n\t/app/main.go:8"),
    ("Error: x\n    at fetch (/app/shop.rb:3)\n    at block in price (/app/shop.rb:3)\n    at call (/x/rack.rb:1) [library]",
     "/app/shop.rb:3:in 'Hash#fetch': x (Error)\n\tfrom /app/shop.rb:3:in 'block in Cart#price'"),
    ("Error: x\n    at App\\Cart::price (/app/Cart.php:3)\n    at /app/index.php:2",
     "Error: x in /app/Cart.php:3\nStack trace:\n#0 /app/index.php(2): App\\Cart->price()\n#1 {main}"),
];

#[test]
fn frames_of_sentry_follow_the_rules_of_their_language() {
    for (stored, own) in SENTRY {
        assert_eq!(
            groups([stored, own].map(|stack| ["Error", "x", stack])),
            [0, 0],
            "{own}"
        );
    }
}

#[test]
fn sender_splits_and_joins_groups() {
    let of = |own: &str, sent| chosen_fingerprint(own.to_owned(), sent);
    for sent in [
        "",
        "[]",
        "[null]",
        "{{default}}",
        r#"["{{ default }}"]"#,
        r#"["{{ function }}"]"#,
    ] {
        assert_eq!(of("one", sent), "one");
    }
    assert_eq!(of("one", "7"), of("two", "[7]"));
    assert_ne!(of("one", r#"["a","b"]"#), of("one", r#"["ab"]"#));
    assert_ne!(of("one", "{{ default }} a"), of("two", "{{ default }} a"));
    let (a, b) = (r#"["{{ default }}","a"]"#, r#"["{{ default }}","b"]"#);
    assert!(
        of("one", a) != of("two", a) && of("one", a) != of("one", b) && !is_earlier(&of("one", a))
    );
}

#[test]
fn samples_keep_their_values_of_the_last_release() {
    for error in samples() {
        let [kind, message, stack] = error;
        let earlier = earlier_fingerprint(EARLIER_RELEASES[0], error, "");
        assert_eq!(fingerprint(kind, message, stack), earlier, "{stack}");
        assert!(!has_joined(kind, message, stack));
    }
}
