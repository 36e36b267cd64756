//! Resolves ids to persons when events are read; the rules are in `docs/reference/persons.md`.
//!
//! Links are derived from the events alone, so whatever keeps the events keeps the links. A node
//! holds a tenant's links in memory, and before each query adds those of the events that are new.

mod cache;
mod links;
mod traits;

use std::hash::{Hash, Hasher};
use std::sync::{Arc, LazyLock, OnceLock};

use arrow::array::{AsArray as _, StringBuilder};
use arrow::datatypes::DataType;
use datafusion::common::{Result, internal_datafusion_err};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

pub use cache::{Known, LinkCache};
pub use links::{ID_BYTES_MAX, Links};
pub(crate) use traits::LatestTraits;
pub use traits::{Keys, Sent, TraitTexts, latest_traits};

/// The links of one plan. They may be set after it is optimized, when it is known which it needs.
pub type PlanLinks = Arc<OnceLock<Arc<Links>>>;

/// The person of an `actor_id` and an `anonymous_id`.
pub fn person_of(links: PlanLinks) -> ScalarUDF {
    PersonOf(links).into()
}

#[derive(Debug)]
pub(crate) struct PersonOf(pub(crate) PlanLinks);

impl PersonOf {
    fn links(&self) -> Result<&Arc<Links>> {
        self.0
            .get()
            .ok_or_else(|| internal_datafusion_err!("the links of persons were not read"))
    }
}

impl PartialEq for PersonOf {
    fn eq(&self, other: &Self) -> bool {
        match (self.0.get(), other.0.get()) {
            (Some(own), Some(theirs)) => Arc::ptr_eq(own, theirs),
            _ => Arc::ptr_eq(&self.0, &other.0),
        }
    }
}

impl Eq for PersonOf {}

impl Hash for PersonOf {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl ScalarUDFImpl for PersonOf {
    fn name(&self) -> &'static str {
        "person_of"
    }

    fn signature(&self) -> &Signature {
        static TEXTS: LazyLock<Signature> =
            LazyLock::new(|| Signature::exact(vec![DataType::Utf8; 2], Volatility::Immutable));
        &TEXTS
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Utf8)
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let [users, devices] = [0, 1].map(|at| call.args[at].to_array(call.number_rows));
        let (users, devices) = (users?, devices?);
        let links = self.links()?;
        let mut last = None;
        let is_real = |id| last.replace(id) == Some(id) || !links.placeholders().contains(id);
        // Most telemetry has no anonymous ids.
        if devices.null_count() == devices.len()
            && users.as_string::<i32>().iter().flatten().all(is_real)
        {
            return Ok(ColumnarValue::Array(users));
        }
        let persons = links.persons(users.as_string(), devices.as_string());
        let bytes = persons.iter().flatten().map(|person| person.len()).sum();
        crate::runtime::Scope::current().allow_result(self.name(), persons.len(), bytes)?;
        let mut texts = StringBuilder::with_capacity(persons.len(), bytes);
        texts.extend(persons);
        Ok(ColumnarValue::Array(Arc::new(texts.finish())))
    }
}
