//! The drop-out report, the differences of funnels and Outliers find a cause where there is one, and
//! none where there is none. Products are simulated from seeds.

mod product;

use std::collections::BTreeMap;
use std::ops::Range;

use serde_json::{Value, json};

use super::volume::shop::{FLUSHING, Shop};
use product::{Cause, Product, Run, WITHIN};

/// A day's spans have several slices, so that they are sampled.
const SLICE_ROWS: usize = 1_024;
const PRODUCTS_PER_NODE: usize = 10;

/// For each claim, the products for which it holds, and the others.
#[derive(Default)]
struct Score(BTreeMap<String, (usize, Vec<String>)>);

impl Score {
    fn add(&mut self, claim: &str, holds: bool, product: &Product, found: &Value) {
        let (right, wrong) = self.0.entry(claim.to_owned()).or_default();
        *right += usize::from(holds);
        wrong.extend((!holds).then(|| format!("{product:?}: {found}")));
    }

    /// Intervals must hold for 90 of 100 products, and everything else for 95. Chance alone gives
    /// findings and misses intervals, so among a few products it may do so once.
    fn check(self) {
        let mut failed = Vec::new();
        for (claim, (right, wrong)) in self.0 {
            let all = right + wrong.len();
            println!("{right:3} of {all:3}: {claim}");
            let allowed = if claim.contains("interval") {
                all.div_ceil(10)
            } else if claim.contains("nothing") {
                all.div_ceil(20)
            } else {
                all / 20
            };
            if wrong.len() > allowed {
                failed.push(format!("{claim}:\n  {}", wrong.join("\n  ")));
            }
        }
        assert!(failed.is_empty(), "{}", failed.join("\n"));
    }
}

struct Reports<'a> {
    shop: &'a Shop,
    product: &'a Product,
}

impl Reports<'_> {
    fn funnel(&self) -> Value {
        let [from, to] = self.product.range();
        json!({ "steps": [{ "event": "Checkout" }, { "event": "Paid" }], "within": WITHIN, "from": from, "to": to })
    }

    /// The strongest feature.
    fn dropoff(&self, sample: bool) -> Value {
        let body = json!({ "funnel": self.funnel(), "step": 2, "sample": sample });
        let mut found = self.shop.json(&format!("/v1/analytics/dropoff {body}"));
        found["features"]
            .get_mut(0)
            .map_or(Value::Null, Value::take)
    }

    /// The last step of the second group.
    fn split(&self, by: &str) -> Value {
        let mut body = self.funnel();
        body["by"] = json!(by);
        self.shop.json(&format!("/v1/analytics/funnel {body}"))["groups"][1]["steps"][1].take()
    }

    /// The first field, and whether the other spans were sampled.
    fn outliers(&self, sample: bool) -> (Value, bool) {
        let [from, to] = self.product.range();
        let found = self.shop.json(&format!(
            "/v1/outliers?from={from}&to={to}&q=duration_ms:*&selection=duration_ms:3000&sample={sample}"
        ));
        (found["different"][0].clone(), found["is_estimate"] == true)
    }
}

fn contains(interval: &Value, truth: f64) -> bool {
    let ends = interval["low"].as_f64().zip(interval["high"].as_f64());
    ends.is_some_and(|(low, high)| (low..=high).contains(&truth))
}

/// An entry without a verdict counts as a finding.
fn is_finding(found: &Value, verdict: &str) -> bool {
    !found.is_null() && found[verdict] != false
}

fn judge_without_cause(reports: &Reports<'_>, sample: bool, score: &mut Score) {
    let mut add =
        |claim: &str, holds, found: &Value| score.add(claim, holds, reports.product, found);
    let first = reports.dropoff(sample);
    add(
        "drop-out finds nothing",
        !is_finding(&first, "significant"),
        &first,
    );
    let newest = reports.split("properties.version");
    let is_near = contains(&newest["difference"], 0.0);
    add(
        "funnel finds nothing",
        is_near || !is_finding(&newest, "significant"),
        &newest,
    );
    add("funnel's interval has 0", is_near, &newest);
    for sample in [false, true] {
        let (first, _) = reports.outliers(sample);
        let claim = format!("outliers find nothing, sample={sample}");
        add(&claim, !is_finding(&first, "is_significant"), &first);
    }
}

fn judge_cause(reports: &Reports<'_>, run: &Run, sample: bool, score: &mut Score) {
    let product = reports.product;
    let mut add = |claim: &str, holds, found: &Value| score.add(claim, holds, product, found);
    let first = reports.dropoff(sample);
    let is_found = first["label"] == "bank: Timeout" && first["significant"] == true;
    add("drop-out ranks the cause first", is_found, &first);
    if !product.is_cut {
        let is_near = contains(&first["difference"], product.stopped_share());
        add("drop-out's interval has the truth", is_near, &first);
        let worse = reports.split("properties.gateway");
        add(
            "funnel finds the worse group",
            is_finding(&worse, "significant"),
            &worse,
        );
        let is_near = contains(&worse["difference"], product.gateway_difference());
        add("funnel's interval has the truth", is_near, &worse);
    }
    for sample in [false, true] {
        let (first, is_sampled) = reports.outliers(sample);
        assert_eq!(is_sampled, sample, "{product:?}");
        let is_found =
            first["values"][0]["value"] == "stalled" && is_finding(&first, "is_significant");
        add(
            &format!("outliers rank the cause first, sample={sample}"),
            is_found,
            &first,
        );
        let is_near = contains(&first["difference"], run.stalled_share());
        add(
            &format!("outliers' interval has the truth, sample={sample}"),
            is_near,
            &first,
        );
    }
}

async fn simulate(seeds: Range<u64>, has_cause: bool) {
    let causes = [Cause::AtOnce, Cause::Late, Cause::Brief]
        .into_iter()
        .cycle();
    let products = seeds.zip(causes);
    let products = products.map(|(seed, cause)| Product::new(seed, has_cause.then_some(cause)));
    let mut score = Score::default();
    for some in Vec::from_iter(products).chunks(PRODUCTS_PER_NODE) {
        let shop = Shop::new(
            SLICE_ROWS,
            &[FLUSHING, "lake.partition=day", "lake.partition_max=day"],
        );
        let mut runs = Vec::from_iter(some.iter().map(Product::run));
        let events = runs
            .iter_mut()
            .flat_map(|run| std::mem::take(&mut run.events));
        shop.store_settled(events.collect()).await;
        for ((product, run), sample) in some.iter().zip(&runs).zip([true, false].repeat(some.len()))
        {
            let reports = Reports {
                shop: &shop,
                product,
            };
            match product.cause {
                Some(_) => judge_cause(&reports, run, sample, &mut score),
                None => judge_without_cause(&reports, sample, &mut score),
            }
        }
    }
    score.check();
}

#[tokio::test]
async fn some_products_without_a_cause_have_no_finding() {
    simulate(0..4, false).await;
}

#[tokio::test]
async fn immediate_and_late_causes_rank_first() {
    simulate(200..202, true).await;
}

mod long {
    use super::simulate;

    #[tokio::test]
    async fn products_without_a_cause_have_no_more_findings_than_chance() {
        simulate(0..200, false).await;
    }

    #[tokio::test]
    async fn causes_rank_first_and_intervals_have_the_truth() {
        simulate(200..300, true).await;
    }
}
