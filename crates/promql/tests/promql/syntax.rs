//! Selectors, durations, layout, and what is refused.

use watershed_promql::{Query, Steps, format_float, parse_duration, parse_selector};

use crate::common::{LOOKBACK_MS, are_equal, minutely, range, refusal, run, series_of};
use crate::notation;

#[test]
fn unsupported_syntax_is_named() {
    for (text, name) in [
        ("x{a='1' or b='2'}", "`or` between label matchers"),
        ("x + fill(0) y", "`fill`"),
        ("rate(x[5m] anchored)", "`anchored`"),
        ("x smoothed", "`smoothed`"),
        ("info(x)", "`info`"),
        ("integral(x[5m])", "`integral`"),
        ("holt_winters(x[5m], 0.1, 0.1)", "holt_winters"),
        ("x[50xm]", "found \"50xm\""),
        ("ln(0)", "`ln` expects a vector"),
        ("limitk(x, x)", "`limitk` expects a scalar"),
        ("{a=~'.*'}", "empty value"),
        ("x{__name__='y'}", "second metric name"),
        ("x{a=~'a)|(b'}", "incomplete"),
    ] {
        let message = refusal(text, Steps::instant(0));
        assert!(message.contains(name), "{text}: {message}");
    }
    assert!(refusal("x[5m]", range(0, 1, 1)).contains("a range query must be"));
}

#[test]
fn regular_expressions_are_anchored_and_read_as_in_re2() {
    for (pattern, matching, other) in [
        ("a|b", "b", "ab"),
        ("a.b", "a\nb", "a\nb\n"),
        (r"\d+\w", "12_", "١٢_"),
        (r"[\d\s]+", "1 2", "1\u{a0}2"),
        (r"\Qa.(\Eb", "a.(b", "ax(b"),
        ("/a/{id}/b{2}", "/a/{id}/bb", "/a/{id}/b"),
        ("[][a&&b]+", "][&", "c"),
        (r"\<\p{Greek}\>", "<α>", "α"),
        ("(?i)[[:alpha:]]é", "AÉ", "1é"),
    ] {
        let matcher = parse_selector(&format!("{{a=~`{pattern}`}}"))
            .unwrap()
            .remove(0);
        assert!(
            matcher.matches(matching) && !matcher.matches(other),
            "{pattern}"
        );
    }
}

#[test]
fn selector_has_its_name_as_a_matcher() {
    let matchers = parse_selector("{'a.b', 'c.d'!='e',}").unwrap();
    assert_eq!(
        (matchers[0].name(), matchers[0].equals()),
        ("__name__", Some("a.b"))
    );
    assert_eq!(
        (
            matchers[1].name(),
            matchers[1].equals(),
            matchers[1].is_negative()
        ),
        ("c.d", None, true)
    );
    assert_eq!(
        parse_selector("offset"),
        parse_selector("{__name__='offset'}")
    );
    for text in ["x[5m]", "x offset 1m", "sum(x)", "{}", ""] {
        assert!(parse_selector(text).is_err(), "{text}");
    }
}

#[test]
fn durations_and_floats_have_the_forms_of_prometheus() {
    for (text, ms) in [
        ("1h30m", 5_400_000),
        ("1.5", 1500),
        ("0s", 0),
        ("1m1ms", 60_001),
    ] {
        assert_eq!(parse_duration(text), Ok(ms));
    }
    for text in ["", "m", "1m1h", "1.5m", "5 m", "NaN", "1e99"] {
        assert!(parse_duration(text).is_err(), "{text}");
    }
    let texts = [1.0, 2.5e-7, f64::INFINITY, f64::NAN].map(format_float);
    assert_eq!(texts, ["1", "0.00000025", "+Inf", "NaN"]);
}

#[test]
fn layout_keeps_matchers_and_strings() {
    let pretty = |text| {
        Query::parse(text, Steps::instant(0), LOOKBACK_MS)
            .unwrap()
            .pretty()
    };
    assert_eq!(
        pretty("sum(rate( x{a =~ 'b\\\\.\"'}[90s]))by(c)"),
        r#"sum by (c) (rate(x{a=~"b\\.\""}[1m30s]))"#
    );
    assert_eq!(pretty("x or offset"), "x or offset");
    assert_eq!(pretty(r"`a\`"), r#""a\\""#);
    assert_eq!(pretty(" x[1m + step()] "), "x[1m + step()]");
}

#[test]
fn selectors_cover_exactly_the_windows() {
    let text = "topk(scalar(a @ end()), max_over_time(rate(b[1m] offset -5s)[10m:1m] offset 1s))";
    let query = Query::parse(text, range(0, 7_200_000, 60_000), LOOKBACK_MS).unwrap();
    let selectors = query.selectors(range(3_600_000, 3_690_000, 60_000));
    let times: Vec<_> = selectors
        .iter()
        .map(|selector| (selector.from_ms, selector.to_ms))
        .collect();
    assert_eq!(times, [(6_900_001, 7_200_000), (2_945_001, 3_605_000)]);
}

#[test]
fn subquery_sees_a_fallback_as_the_same_series() {
    let text = "count_over_time((rate(x_total[2m]) or vector(0))[5m:1m])";
    let answer = run(text, Steps::instant(240_000), &minutely(&["x_total 1 2 3"])).unwrap();
    assert!(are_equal(
        &series_of(answer.value, 0),
        &[notation::series("{} 5", 240_000, 0)],
        0.0
    ));
}

#[test]
fn buckets_ascend_and_can_be_merged_from_any_schema() {
    let line =
        "x {{schema:10 z_bucket:1 z_bucket_w:0.75 offset:1023 buckets:[1 2 0 4] n_buckets:[5]}}";
    let mut histogram = minutely(&[line]).remove(0).histograms.values.remove(0);
    histogram.reduce_to(0);
    let buckets = histogram.buckets().into_iter();
    let buckets: Vec<_> = buckets
        .map(|of| (of.lower, of.upper, of.boundaries, of.count))
        .collect();
    assert_eq!(
        buckets,
        [
            (-1.0, -0.75, 1, 5.0),
            (-0.75, 0.75, 3, 1.0),
            (1.0, 2.0, 0, 3.0),
            (2.0, 4.0, 0, 4.0)
        ]
    );
}
