//! SQL functions of our own, in every session of the engine.

pub mod arena;
pub mod calendar;
pub mod checked_sum;
mod cohort_retention;
mod constants;
pub(crate) mod contains;
pub mod dates;
pub mod duration;
mod durations;
mod error_reports;
mod exact_sum;
mod final_vitals;
mod grouping;
pub(crate) mod has_word;
pub(crate) mod id_key;
mod internal;
mod json_get;
pub mod json_syntax;
mod names_person;
mod occurrences;
pub(crate) mod pattern;
pub mod percentile;
pub mod postgres;
mod power;
pub mod seen;
pub mod shown;
mod single;
pub mod spans;
pub(crate) mod time_bucket;
pub mod value_counts;
mod visitor;
pub mod window_funnel;

use std::sync::{Arc, LazyLock};

use datafusion::execution::{SessionStateBuilder, SessionStateDefaults, TaskContext};
use datafusion::functions::math::signum;
use datafusion::logical_expr::{AggregateUDF, ScalarUDF};
use datafusion::prelude::SessionContext;

use cohort_retention::CohortRetention;
pub use cohort_retention::CohortRule;
pub use grouping::{
    CALLED_HOST, CHOSEN_FINGERPRINT, EARLIER_FINGERPRINT, EARLIER_TEMPLATE, LOG_TEMPLATE,
    STATEMENT_TEMPLATE,
};
pub use id_key::ID_KEY;
pub use internal::{Internal, map_values};
pub use spans::{SPAN_KIND, SPAN_WEIGHT};
use visitor::URL_PARAMETER;
pub use visitor::{IS_CRAWLER, URL_HOST, URL_ROUTE, USER_AGENT};
pub use watershed_pgtypes::zone;
pub(crate) use window_funnel::WindowFunnel;

/// Text of a value inside a JSON text.
pub static JSON_GET: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| Arc::new(json_get::text()));
/// The JSON of a value inside a JSON text.
pub static JSON_RAW: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| Arc::new(json_get::raw()));
/// A number inside a JSON text; null for everything that is none.
pub static JSON_NUMBER: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| Arc::new(json_get::number()));
/// The start of the calendar period that contains a time.
pub static TIME_BUCKET: LazyLock<Arc<ScalarUDF>> =
    LazyLock::new(|| Arc::new(time_bucket::function()));
/// Sum of doubles that does not depend on their order.
pub static EXACT_SUM: LazyLock<Arc<AggregateUDF>> =
    LazyLock::new(|| Arc::new(exact_sum::function()));

static WINDOW_FUNNEL: LazyLock<Arc<AggregateUDF>> =
    LazyLock::new(|| Arc::new(WindowFunnel::new().into()));
static COHORT_RETENTION: LazyLock<Arc<AggregateUDF>> =
    LazyLock::new(|| Arc::new(CohortRetention::new().into()));

/// A session with DataFusion's functions and ours. It has no file formats: SQL cannot use them, and
/// they enlarge the binary.
pub fn session(state: SessionStateBuilder) -> SessionContext {
    let mut planners = SessionStateDefaults::default_expr_planners();
    planners.insert(0, Arc::new(json_syntax::JsonOperators));
    planners.push(Arc::new(power::Power));
    let state = state
        .with_expr_planners(planners)
        .with_scalar_functions(SCALARS.clone())
        .with_higher_order_functions(SessionStateDefaults::default_higher_order_functions())
        .with_aggregate_functions(AGGREGATES.clone())
        .with_window_functions(SessionStateDefaults::default_window_functions())
        .with_table_function_list(SessionStateDefaults::default_table_functions());
    SessionContext::new_with_state(state.build())
}

/// The functions that every node has. A session may have others.
pub fn registry() -> &'static TaskContext {
    static REGISTRY: LazyLock<Arc<TaskContext>> =
        LazyLock::new(|| session(SessionStateBuilder::new()).task_ctx());
    &REGISTRY
}

// All sessions share these. A function that is made twice differs from itself, and then its plans
// are neither cached nor distributed.
static SCALARS: LazyLock<Vec<Arc<ScalarUDF>>> = LazyLock::new(|| {
    let shared = [
        &JSON_GET,
        &JSON_NUMBER,
        &JSON_RAW,
        &json_syntax::JSON_EXTRACT,
        &TIME_BUCKET,
        &URL_HOST,
        &URL_PARAMETER,
        &URL_ROUTE,
        &shown::IN_ANY_CASE,
        &shown::SHOWN_PATH,
        &seen::IS_SEEN,
        &seen::SEEN_AT,
        &spans::IS_REQUEST,
        &SPAN_KIND,
        &SPAN_WEIGHT,
        &USER_AGENT,
        &IS_CRAWLER,
        &CHOSEN_FINGERPRINT,
        &EARLIER_FINGERPRINT,
        &EARLIER_TEMPLATE,
        &grouping::JOINED,
        &grouping::EXCEPTION_FINGERPRINT,
        &grouping::EXCEPTION_CULPRIT,
        &LOG_TEMPLATE,
        &STATEMENT_TEMPLATE,
        &CALLED_HOST,
        &ID_KEY,
    ];
    let others = [
        has_word::function(),
        names_person::function(),
        occurrences::function(),
        spans::duration_bucket(),
        json_get::has::JsonHas::default().into(),
        shown::Shows::default().into(),
        signum().as_ref().clone().with_aliases(["sign"]),
    ];
    let mut all = SessionStateDefaults::default_scalar_functions();
    all.extend(shared.map(|function| Arc::clone(function)));
    all.extend(others.map(Arc::new));
    all
});
static AGGREGATES: LazyLock<Vec<Arc<AggregateUDF>>> = LazyLock::new(|| {
    let mut all = SessionStateDefaults::default_aggregate_functions();
    all.push(Arc::new(crate::upstream::percentile_groups::function()));
    all.extend(value_counts::functions().map(Arc::new));
    all.extend(error_reports::functions().map(Arc::new));
    all.push(Arc::new(final_vitals::function()));
    all.extend(durations::functions().map(Arc::new));
    all.extend(spans::aggregates().map(Arc::new));
    all.extend(
        [&EXACT_SUM, &WINDOW_FUNNEL, &COHORT_RETENTION].map(|function| Arc::clone(function)),
    );
    all
});

/// The names of all SQL functions, sorted.
#[must_use]
pub fn function_names() -> &'static [String] {
    static NAMES: LazyLock<Vec<String>> = LazyLock::new(|| {
        let state = session(SessionStateBuilder::new()).state();
        let names = state
            .scalar_functions()
            .keys()
            .chain(state.aggregate_functions().keys());
        let mut names: Vec<_> = names
            .chain(state.window_functions().keys())
            .filter(|name| !name.starts_with('_'))
            .cloned()
            .collect();
        names.sort_unstable();
        names.dedup();
        names
    });
    &NAMES
}
