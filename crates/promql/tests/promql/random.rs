//! Random queries over random series.

use std::collections::BTreeMap;

use fastrand::Rng;
use watershed_promql::{
    CUSTOM_SCHEMA, Histogram, Labels, Query, ResetHint, STALE_BITS, Series, Steps,
};

use crate::common::{LOOKBACK_MS, Limits, are_equal, evaluate, minutely, range, run, series_of};
use crate::notation::samples;

const SEEDS: u64 = 600;

/// In a form, each capital is replaced by one of the forms that [`forms`] has for it.
fn forms(symbol: char) -> Option<&'static str> {
    Some(match symbol {
        'V' => {
            "XM;XM;F(V);W(R);W(R);W(R);A G (V);A G (V);K G (S, V);(V O S);(S O V);(V O J V);(V O J V);\
                (V L H V);-V;vector(S);histogram_quantile(S, V);histogram_fraction(S, S, V);clamp(V, S, S);\
                quantile_over_time(S, R);predict_linear(R, S);count_values G ('v', V);round(V, S);\
                label_replace(V, 'N', '$1', 'N', '(.).*');label_join(V, 'N', '-', 'N', 'N');(V </ S);(V >/ S)"
        }
        'S' => "0.5;2;0;-1;0.99;1e300;nan;inf;time();scalar(V);(S + S);(S > bool S)",
        'R' => "X[D]M;X[D]M;(V)[D:D]M",
        'X' => "x;x;y;h;h;{a='0'};x{le!='1'};{__name__=~'x|h'}",
        'M' => ";;;; offset D; offset -D; @ 200; offset D @ 300.5",
        'D' => "20s;45s;1m;2m;5m;(1m+7)",
        'F' => {
            "abs;sgn;ln;timestamp;absent;sort;hour;histogram_count;histogram_stddev;histogram_avg"
        }
        'W' => {
            "rate;rate;increase;delta;irate;idelta;resets;changes;deriv;sum_over_time;avg_over_time;\
                min_over_time;last_over_time;first_over_time;stddev_over_time;absent_over_time;mad_over_time"
        }
        'A' => "sum;sum;avg;count;min;max;stddev;group",
        'K' => "quantile;topk;bottomk;limitk;limit_ratio",
        'G' => ";by (N);by (N, N);without (N)",
        'O' => "+;-;*;/;%;^;>;==;!= bool;<= bool",
        'J' => ";;H;on (a) group_left (le);ignoring (le) group_right ()",
        'H' => ";on (N);ignoring (N);on ()",
        'L' => "and;or;unless",
        'N' => "a;a;le;le;__name__",
        _ => return None,
    })
}

fn expand(rng: &mut Rng, form: &str, depth: usize) -> String {
    let parts = form.chars().map(|symbol| match forms(symbol) {
        Some(forms) => {
            let forms: Vec<_> = forms.split(';').collect();
            let is_cut = depth > 3 && "VSR".contains(symbol);
            let form = forms[if is_cut { 0 } else { rng.usize(..forms.len()) }];
            expand(rng, form, depth + 1)
        }
        None => symbol.to_string(),
    });
    parts.collect()
}

fn pick<T: Copy>(rng: &mut Rng, among: &[T]) -> T {
    among[rng.usize(..among.len())]
}

fn float(rng: &mut Rng, usual: f64) -> f64 {
    match rng.u8(..40) {
        0 => pick(rng, &[f64::NAN, f64::INFINITY, f64::MAX, -1.0, 0.0]),
        _ => usual + f64::from(rng.u8(..4)),
    }
}

/// With `is_odd`, it is one that no sender should make.
fn histogram(rng: &mut Rng, level: f64, is_odd: bool) -> Histogram {
    let mut made = Histogram {
        schema: pick(rng, &[0, 0, 0, 0, 0, 0, 0, 0, 1, CUSTOM_SCHEMA]),
        count: level * 3.0,
        sum: float(rng, level),
        positive: (0..3).map(|index| (index, level)).collect(),
        reset: pick(
            rng,
            &[ResetHint::Unknown, ResetHint::NotReset, ResetHint::Gauge],
        ),
        ..Histogram::default()
    };
    if made.schema == CUSTOM_SCHEMA {
        made.bounds = [1.0, float(rng, 2.0)].into();
    } else {
        made.zero_threshold = pick(rng, &[0.0, 0.0, 0.0, 0.8]);
    }
    if is_odd {
        let odd = |rng: &mut Rng| pick(rng, &[f64::NAN, f64::INFINITY, -3.0, 0.0, 1.0, 1e308]);
        let index = |rng: &mut Rng| pick(rng, &[i32::MIN, i32::MAX, CUSTOM_SCHEMA, -5, 0, 1, 9]);
        (made.schema, made.zero_threshold, made.count) = (index(rng), odd(rng), odd(rng));
        made.bounds = (0..rng.u8(..4)).map(|_| odd(rng)).collect();
        for side in [&mut made.positive, &mut made.negative] {
            *side = (0..rng.u8(..4)).map(|_| (index(rng), odd(rng))).collect();
        }
    }
    made
}

fn data(rng: &mut Rng, is_odd: bool) -> Vec<Series> {
    let mut all = Vec::new();
    for (name, le) in [("x", "1"), ("x", "2"), ("x", "+Inf"), ("y", ""), ("h", "")] {
        for a in ["0", "1"] {
            let (mut floats, mut histograms, mut level) = (Vec::new(), Vec::new(), 0.0);
            for time in (rng.i64(-20..20).max(0)..rng.i64(15..40)).map(|at| at * 15_000) {
                level = if rng.u8(..12) == 0 { 1.0 } else { level + 4.0 };
                match rng.u8(..30) {
                    0 => floats.push((time, f64::from_bits(STALE_BITS))),
                    1 | 2 => {}
                    4.. if name == "h" => histograms.push((time, histogram(rng, level, is_odd))),
                    _ => floats.push((time + pick(rng, &[0, 0, 1]), float(rng, level))),
                }
            }
            all.push(Series {
                labels: [("__name__", name), ("le", le), ("a", a)]
                    .into_iter()
                    .collect(),
                floats: samples(floats),
                histograms: samples(histograms),
                is_delta: rng.u8(..5) == 0,
                started_ms: None,
                writers: Vec::new(),
            });
        }
    }
    rng.shuffle(&mut all);
    all
}

/// Puts the answers for consecutive times together.
fn joined(parts: impl Iterator<Item = Series>) -> Vec<Series> {
    let mut all = BTreeMap::<Labels, (Vec<_>, Vec<_>)>::new();
    for part in parts {
        let (floats, histograms) = all.entry(part.labels).or_default();
        floats.extend(part.floats.times.iter().copied().zip(part.floats.values));
        histograms.extend(
            part.histograms
                .times
                .iter()
                .copied()
                .zip(part.histograms.values),
        );
    }
    let series = all
        .into_iter()
        .map(|(labels, (floats, histograms))| Series {
            labels,
            floats: samples(floats),
            histograms: samples(histograms),
            is_delta: false,
            started_ms: None,
            writers: Vec::new(),
        });
    series.collect()
}

#[test]
fn range_equals_its_parts_and_its_instants() {
    let mut filled = 0;
    for seed in 0..SEEDS {
        let rng = &mut Rng::with_seed(seed);
        let (data, text) = (data(rng, false), expand(rng, "V", 0));
        let step = pick(rng, &[7_000, 30_000, 100_000]);
        let whole = range(150_000, 150_000 + 5 * step, step);
        let query = Query::parse(&text, whole, LOOKBACK_MS).expect(&text);
        let part = |steps| {
            evaluate(&query, steps, &data, &Limits::default())
                .map(|answer| series_of(answer.value, 0))
        };
        let Ok(expected) = part(whole) else { continue };
        filled += u64::from(!expected.is_empty());
        let middle = whole.start_ms + step * rng.i64(0..5);
        let halves = [
            range(whole.start_ms, middle, step),
            range(middle + step, whole.end_ms, step),
        ];
        let parts = halves
            .into_iter()
            .flat_map(|steps| part(steps).expect(&text));
        assert!(
            are_equal(&joined(parts), &expected, 1e-12),
            "parts, {seed}: {text}"
        );
        let pretty = query.pretty();
        let instants = (0..6).map(|at| Steps::instant(whole.start_ms + at * step));
        let instants = instants
            .flat_map(|steps| series_of(run(&pretty, steps, &data).expect(&pretty).value, 0));
        assert!(
            are_equal(&joined(instants), &expected, 1e-12),
            "instants, {seed}: {text}"
        );
    }
    assert!(filled > SEEDS / 3, "{filled}");
}

#[test]
fn damaged_queries_and_odd_histograms_cause_no_panic() {
    let pieces: Vec<_> = "( ) [ ] { } : , ' \" ` \\ # é @ - . e 0x _ 1e999 inf 9999999999y 0 offset bool or by </ =~ \n".split(' ').collect();
    let mut answered = 0;
    for seed in 0..3 * SEEDS {
        let rng = &mut Rng::with_seed(seed);
        let form = pick(rng, &["V", "V", "S", "R"]);
        let mut text = expand(rng, form, 0);
        for _ in 0..rng.u8(..3) {
            let from = text.floor_char_boundary(rng.usize(..=text.len()));
            let to = text.floor_char_boundary(from + rng.usize(..3));
            let piece = pick(rng, &pieces);
            text.replace_range(from..to, &format!("{0}{piece}{0}", pick(rng, &["", " "])));
        }
        let steps = pick(rng, &[Steps::instant(300_000), range(0, 400_000, 100_000)]);
        let limits = Limits {
            checks_max: Some(20),
            ..Limits::default()
        };
        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            evaluate(
                &Query::parse(&text, steps, LOOKBACK_MS)?,
                steps,
                &data(rng, true),
                &limits,
            )
        }));
        answered += u64::from(outcome.expect(&text).is_ok());
    }
    assert!(answered > SEEDS / 2, "{answered}");
}

#[test]
fn tie_does_not_depend_on_earlier_steps() {
    let data = minutely(&[
        "x{a=\"1\",b=\"2\"} 1 stale",
        "x{a=\"2\",b=\"1\"} _ 1",
        "x{a=\"3\",b=\"2\"} _ 1",
    ]);
    for steps in [range(0, 60_000, 60_000), Steps::instant(60_000)] {
        let answer = run("topk(1, sum by (b) (x))", steps, &data).unwrap();
        assert_eq!(series_of(answer.value, 0)[0].labels.get("b"), "1");
    }
}
