//! Random requests about the generated points.
//!
//! Comparisons, rounding and ranks get stored values, because the last bit of a computed one could
//! change their result.

use fastrand::Rng;

use crate::promql::data::{INTERVAL_MS, START_MS, STEPS};

/// Each line is a symbol and its alternatives. A symbol is written as `<name>`.
const GRAMMAR: &str = r#"
query      <vector> | <vector> | <vector> | <vector> | <vector> | <native> | <quantile> | <scalar>
counter    requests_total | net_io_bytes_total | http_time_seconds_count | http_time_seconds_sum | gc_pause_milliseconds_count | gc_pause_milliseconds_sum | http_time_seconds_bucket
gauge      queue_depth | queue_depth | cpu_use_ratio | gc_pause_milliseconds
metric     <counter> | <gauge>
single     requests_total | net_io_bytes_total | queue_depth | cpu_use_ratio | http_time_seconds_count
names      {__name__=~"(queue|cpu)_.+"} | {__name__=~".+_count",<matcher>} | {job="api",__name__!~".+_(bucket|seconds)"} | {"queue_depth",<matcher>}
filter     | | {<matcher>} | {<matcher>} | {<matcher>,<matcher>}
matcher    job="shop/cart" | job!="api" | job=~"a.*" | instance=~"a|c" | instance!~"[b]" | code="" | code!="" | code!="500" | code=~"2..|" | http_route="/ü/{id}" | http_route=~`/\w+` | missing=""
shift      | | | | offset <duration> | offset -<duration> | @ <time> | @ start() | @ end() | @ <time> offset 1m
duration   15s | 45s | 1m | 2m30s | 7s500ms
range      30s | 1m | 1m | 2m | 5m | 5m | 100s | 12m
subquery   [3m:15s] | [5m:1m] | [4m:] | [2m:17s]
labels     job | instance | job, code | http_route | code, missing | job, instance, http_route
grouping   | by (<labels>) | by (<labels>) | without (<labels>)
number     0.5 | 1 | 2 | -1.25 | 100
share      0 | 0.25 | 0.5 | 0.9 | 0.99 | 1
arithmetic + | - | * | /
comparison == | != | < | <= | > | >= | > bool | == bool
set        and | or | unless
fold       sum | sum | avg | min | max | count | group
growth     rate | rate | increase | irate
over       sum | avg | min | max | count | last | present
stored     <metric><filter> <shift>
window     <metric><filter>[<range>] <shift>
ranked     cpu_use_ratio<filter> <shift> | max_over_time(cpu_use_ratio<filter>[<range>])
plain      <stored> | <growth>(<counter><filter>[<range>] <shift>) | <over>_over_time(<window>)
one        <single> <shift> | rate(<single>[<range>])
scalar     <number> | time() | scalar(sum(<plain>)) | scalar(<stored>)
vector     <plain> | <plain> | <function> | <function> | <aggregate> | <aggregate> | <binary> | <quantile> | <of_native> | <exact> | <nested>
function   <change>(<window>) | <change>(<window>) | quantile_over_time(<share>, <window>) | predict_linear(<gauge><filter>[<range>], 60) | timestamp(<stored>) | absent(<stored>) | absent_over_time(<window>) | <math>(<stored>)
change     delta | idelta | deriv | changes | resets | stddev_over_time | stdvar_over_time
math       abs | ceil | floor | round | sqrt | ln | log2 | sgn | atan
aggregate  <fold> <grouping> (<vector>) | <fold> <grouping> (<plain>) | stddev <grouping> (<stored>) | quantile <grouping> (<share>, <plain>) | topk <grouping> (2, <ranked>) | bottomk <grouping> (1, <ranked>)
binary     (<vector>) <arithmetic> <scalar> | <number> <arithmetic> (<plain>) | <one> <arithmetic> <one> | (<plain>) <set> (<plain>) | (<plain>) <set> on (<labels>) (<plain>) | <many>
many       <one> <arithmetic> on (job) group_left () sum by (job) (<plain>) | max without (code) (<one>) <arithmetic> ignoring (code) group_right () <one> | <one> * on (instance) group_left (job) count by (instance, job) (<stored>)
exact      <names> | count by (__name__) (<names>) | <stored> <comparison> <number> | queue_depth <comparison> cpu_use_ratio <shift> | <stored> % 3 | count_values <grouping> ("value", queue_depth<filter>) | clamp(<stored>, 0, 2)
nested     <over>_over_time((<plain>)<subquery> <shift>) | max_over_time(sum <grouping> (<vector>)<subquery>) | rate(<counter><filter><subquery> <shift>) | label_replace(<plain>, "page", "$1!", "http_route", `/(\w+)`) | label_join(<plain>, "both", "-", "job", "code")
buckets    http_time_seconds_bucket<filter> <shift> | <growth>(http_time_seconds_bucket<filter>[<range>] <shift>) | sum by (le, <labels>) (rate(http_time_seconds_bucket<filter>[<range>]))
quantile   histogram_quantile(<inner>, <buckets>) | histogram_quantile(<inner>, <native>) | histogram_fraction(0.1, 2, <buckets>)
inner      0.0137 | 0.5013 | 0.9007 | 0.9901
of_native  histogram_<part>(<native>) | histogram_fraction(<lower>, 1.5, <native>) | count_over_time(<histograms>)
part       count | sum | avg | stddev | stdvar
lower      -Inf | -0.3 | 0 | 0.7
histograms rpc_time_seconds<filter>[<range>] <shift>
histogram  rpc_time_seconds<filter> <shift> | <growth>(<histograms>) | <growth>(<histograms>) | sum_over_time(<histograms>) | avg_over_time(<histograms>) | last_over_time(<histograms>)
native     <histogram> | <histogram> | sum <grouping> (<histogram>) | avg <grouping> (<histogram>) | <histogram> * 2.5 | <histogram> + <histogram>
instant    <query> | <query> | <query> | <query> | <query> | <window> | <histograms> | (<plain>)<subquery>
match      <metric><filter> | rpc_time_seconds<filter> | <names> | {job=~".+",<matcher>}
listing    series | series | labels | label/__name__/values | label/job/values | label/code/values | label/http_route/values | label/le/values
"#;

/// A path of Prometheus's API, and its parameters.
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) path: String,
    pub(crate) parameters: Vec<(&'static str, String)>,
}

fn seconds(ms: i64) -> String {
    format!("{}.{:03}", ms / 1000, ms % 1000)
}

/// Half of the times are those of points.
fn time_ms(random: &mut Rng) -> i64 {
    let between_ms = i64::from(random.bool()) * random.i64(0..INTERVAL_MS);
    START_MS + random.i64(0..STEPS + 4) * INTERVAL_MS + between_ms
}

fn expand(random: &mut Rng, symbol: &str) -> String {
    if symbol == "time" {
        return seconds(time_ms(random));
    }
    let mut rules = GRAMMAR.lines().filter_map(|line| line.split_once(' '));
    let (_, alternatives) = rules.find(|(name, _)| *name == symbol).expect(symbol);
    let alternatives = Vec::from_iter(alternatives.split(" |"));
    let mut parts = random.choice(alternatives).unwrap().trim().split('<');
    let mut out = parts.next().unwrap().to_owned();
    for part in parts {
        out += &match part.split_once('>') {
            Some((symbol, rest)) => expand(random, symbol) + rest,
            None => format!("<{part}"),
        };
    }
    out
}

pub(crate) fn generate(random: &mut Rng) -> Request {
    let at_ms = time_ms(random);
    let (path, parameters) = match random.u32(..10) {
        0 => {
            let path = expand(random, "listing");
            let mut parameters = vec![
                ("start", seconds(START_MS)),
                ("end", seconds(START_MS + STEPS * INTERVAL_MS)),
            ];
            let selectors = random.u32(u32::from(path == "series")..3);
            parameters.extend((0..selectors).map(|_| ("match[]", expand(random, "match"))));
            (path, parameters)
        }
        1..5 => {
            let parameters = vec![
                ("query", expand(random, "instant")),
                ("time", seconds(at_ms)),
            ];
            ("query".to_owned(), parameters)
        }
        _ => {
            let step_ms = random.choice([1_700, 15_000, 60_000, 97_000]).unwrap();
            let before_ms = step_ms * random.i64(0..20);
            let parameters = vec![
                ("query", expand(random, "query")),
                ("start", seconds(at_ms - before_ms)),
                ("end", seconds(at_ms + random.i64(0..step_ms))),
                ("step", seconds(step_ms)),
            ];
            ("query_range".to_owned(), parameters)
        }
    };
    Request { path, parameters }
}
