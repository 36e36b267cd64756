//! Limits of size, time and memory.

use watershed_promql::{Error, Query, Series, Steps};

use crate::common::{LOOKBACK_MS, Limits, evaluate, minutely, range, refusal, run};

fn counters(count: usize) -> Vec<Series> {
    let series = minutely(&["x_total 0+60x999"]).remove(0);
    let numbered = |at: usize| Series {
        labels: series.labels.with("n", &at.to_string()),
        ..series.clone()
    };
    (0..count).map(numbered).collect()
}

/// Evaluates 1 000 steps.
fn limited(text: &str, data: &[Series], limits: &Limits) -> Result<(), Error> {
    let steps = range(0, 999 * 60_000, 60_000);
    evaluate(
        &Query::parse(text, steps, LOOKBACK_MS)?,
        steps,
        data,
        limits,
    )
    .map(drop)
}

#[test]
fn refusal_names_the_value_and_the_limit() {
    let many = |text: &str, count| vec![text; count].join(" + ");
    for (text, expected) in [
        (" ".repeat(131_073), "131073 bytes; the limit is 131072"),
        (many("x", 5000), "9999 tokens; the limit is 4096"),
        (many("x", 258), "257 operators; the limit is 256"),
        ("-".repeat(300) + "x", "300 operators"),
        ("(".repeat(65), "65 levels of parentheses; the limit is 64"),
        (
            "x[1000001s:1s]".into(),
            "1000001 steps in a subquery; the limit is 1000000",
        ),
        (
            "max_over_time(max_over_time(x[9d:1s])[9d:1h])".into(),
            "steps in a subquery",
        ),
        (
            "x[5000000000s1ms] offset 300y".into(),
            "9460800000 s; the limit is 9223372036 s",
        ),
        ("x offset 1e400".into(), "+Inf s"),
        (
            "x + on() or offset -1e99".into(),
            "the limit is 9223372036 s",
        ),
        ("x[0/0]".into(), "NaN s"),
        ("x[1m:0s]".into(), "0 ms; it must be at least 1 ms"),
        (
            format!("{{a=~`{}`}}", r"[a]\pL".repeat(129)),
            "258 classes in regular expressions; the limit is 256",
        ),
        ("x @ 1e15".into(), "the limit is 10000000000000000"),
        ("{a=~'(x{999}){999}'}".into(), "the limit of 4194304 bytes"),
        (
            many("x{a=~'(x{999}){30}'}", 5),
            "the limit of 16777216 bytes",
        ),
    ] {
        let message = refusal(&text, Steps::instant(0));
        assert!(message.contains(expected), "{message}");
    }
    for (steps, expected) in [
        (range(0, 11_001, 1), "11001 steps; the limit is 11000"),
        (
            range(i64::MIN, i64::MAX, 1),
            "start is -9223372036854775808 ms",
        ),
        (range(1, 0, 1), "before start"),
        (range(0, 1, 0), "step is 0 ms"),
    ] {
        let message = refusal("x", steps);
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn largest_queries_fit_half_of_a_small_stack() {
    let nested =
        |open: &str, close: &str, text: String| open.repeat(63) + &text + &close.repeat(63);
    let mut texts = vec![
        format!("x[{}1]", "1^".repeat(256)),
        nested("sum(", ")", "-".repeat(256) + "x"),
    ];
    for operator in ["+", "^", " or "] {
        let chain = format!("({})", ["x"; 257].join(operator));
        texts.push(nested("last_over_time(", "[1m:])", chain));
    }
    let check = move || {
        for text in texts {
            run(&text, Steps::instant(0), &minutely(&["x 1"])).unwrap();
        }
    };
    let thread = std::thread::Builder::new().stack_size(1 << 20).spawn(check);
    thread.unwrap().join().unwrap();
}

#[test]
fn extreme_times_do_not_overflow() {
    let limit = 10_000_000_000_000_000;
    for steps in [
        range(-limit, limit, limit),
        range(limit, limit, i64::MAX),
        Steps::instant(-limit),
    ] {
        for text in [
            "rate(x[292y] offset 292y)",
            "deriv((x offset -292y)[292y:292y] @ -1e13)",
            "year()",
        ] {
            run(text, steps, &minutely(&["x 1 2"])).unwrap();
        }
    }
}

#[test]
fn growing_label_is_refused() {
    let data = minutely(&["x{a=\"0123456789\"} 1"]);
    for call in [
        "label_join(@, 'a', '', 'a', 'a', 'a')",
        "label_replace(@, 'a', '$0$0$0', 'a', '.*')",
    ] {
        let text = (0..40).fold("x".to_owned(), |inner, _| call.replace('@', &inner));
        let error = run(&text, Steps::instant(0), &data)
            .unwrap_err()
            .to_string();
        assert!(error.contains("bytes; the limit is 1048576"), "{error}");
    }
}

#[test]
fn aggregation_does_not_hold_its_input() {
    let peak = |text, count| {
        let limits = Limits::default();
        limited(text, &counters(count), &limits).unwrap();
        limits.peak_bytes.get()
    };
    assert_eq!(
        peak("sum(rate(x_total[5m]) * 2)", 200),
        peak("sum(rate(x_total[5m]) * 2)", 2)
    );
    assert!((1_600_000..2_400_000).contains(&peak("x_total * 2", 200)));
}

#[test]
fn refused_memory_ends_the_query() {
    let data = counters(200);
    let limits = Limits {
        bytes_max: Some(1 << 20),
        ..Limits::default()
    };
    assert_eq!(limited("sum(x_total)", &data, &limits), Ok(()));
    for text in [
        "x_total",
        "sum(sum by (n) (x_total))",
        "sum(topk(1, x_total))",
        "sum(x_total / x_total)",
        "sum(count_values('v', x_total{n='0'}))",
        "sum(label_replace(x_total, 'a', 'b', '', ''))",
        "max_over_time(vector(1)[5d:1s])",
    ] {
        assert_eq!(limited(text, &data, &limits), Err(Error::Memory), "{text}");
    }
}

#[test]
fn cancellation_is_noticed_within_one_series() {
    for (text, count) in [
        ("sum(rate(x_total[5m]))", 200),
        ("quantile_over_time(0.5, x_total[1d])", 1),
        ("rate((-x_total)[1d:1m])", 1),
    ] {
        let limits = Limits {
            checks_max: Some(5),
            ..Limits::default()
        };
        assert_eq!(
            limited(text, &counters(count), &limits),
            Err(Error::Cancelled),
            "{text}"
        );
        assert_eq!(limits.checks.get(), 6);
    }
}
