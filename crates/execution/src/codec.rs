//! The functions that may travel to another node or name a cached state, with their parameters.
//!
//! A name is not enough: our checked versions have the names of DataFusion's functions. A function
//! is sent only if its description yields an equal one.

mod input;

use std::io;
use std::sync::{Arc, OnceLock};

use datafusion::common::{Result, not_impl_datafusion_err, not_impl_err};
use datafusion::execution::{FunctionRegistry as _, TaskContext};
use datafusion::logical_expr::{AggregateUDF, ScalarUDF, WindowUDF};
use datafusion_proto::physical_plan::{PhysicalExtensionCodec, PhysicalProtoConverterExtension};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::functions::checked_sum::CHECKED_SUM;
use crate::functions::percentile::Percentile;
use crate::functions::postgres::Call;
use crate::functions::{Internal, dates};
use crate::limits::bounded::Bounded;
use crate::limits::bounded::window::OverWindow;
use crate::packs::aggregate::Packer;
use crate::persons::{Keys, LatestTraits, Links, PersonOf, PlanLinks, latest_traits};
use crate::plans::Plan;
use crate::upstream::aggregate_shortcuts::Plain;
use crate::upstream::window_frames::OverFrame;

pub use input::Input;

pub fn encode(value: &impl Serialize) -> io::Result<Vec<u8>> {
    bincode::Options::serialize(bincode::options(), value).map_err(io::Error::other)
}

pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    bincode::Options::deserialize(bincode::options(), bytes).map_err(io::Error::other)
}

#[derive(Serialize, Deserialize)]
enum Scalar {
    Registered,
    Bounded(Box<Self>),
    Internal(Internal),
    Date,
    PersonOf,
    Postgres(Call),
}

#[derive(Serialize, Deserialize)]
enum Aggregate {
    Registered,
    OverWindow(Box<Self>),
    CheckedSum,
    Packer(Packer),
    Percentile(f64),
    LatestTraits(Keys),
    Plain(Box<Self>),
}

#[derive(Serialize, Deserialize)]
enum Window {
    Registered,
    OverFrame {
        function: Aggregate,
        is_sliding: bool,
        is_distinct: bool,
        ignores_nulls: bool,
    },
}

/// Encodes and decodes the functions of one operator, and the references to its inputs.
#[derive(Clone, Debug)]
pub struct Codec {
    pub registry: &'static TaskContext,
    /// Set by the first function that resolves persons.
    pub links: PlanLinks,
    pub inputs: Vec<Plan>,
}

impl Codec {
    pub fn new(links: Option<Arc<Links>>) -> Self {
        Self {
            registry: crate::functions::registry(),
            links: Arc::new(links.map(OnceLock::from).unwrap_or_default()),
            inputs: Vec::new(),
        }
    }

    fn share(&self, links: &PlanLinks) {
        if let Some(links) = links.get() {
            self.links.get_or_init(|| Arc::clone(links));
        }
    }

    fn describe(&self, function: &ScalarUDF) -> Scalar {
        let inner = function.inner();
        if let Some(Bounded(function)) = inner.downcast_ref() {
            Scalar::Bounded(Box::new(self.describe(function)))
        } else if let Some(internal) = inner.downcast_ref() {
            Scalar::Internal(*internal)
        } else if let Some(call) = inner.downcast_ref() {
            Scalar::Postgres(Call::clone(call))
        } else if let Some(PersonOf(links)) = inner.downcast_ref() {
            self.share(links);
            Scalar::PersonOf
        } else if dates::replacement(function.name()).is_some_and(|ours| *ours == *function) {
            Scalar::Date
        } else {
            Scalar::Registered
        }
    }

    fn scalar(&self, name: &str, description: Scalar) -> Result<Arc<ScalarUDF>> {
        let unknown = || not_impl_datafusion_err!("the function {name}");
        Ok(match description {
            Scalar::Registered => self.registry.udf(name)?,
            Scalar::Bounded(inner) => Arc::new(Bounded(self.scalar(name, *inner)?).into()),
            Scalar::Internal(internal) => Arc::new(internal.into()),
            Scalar::Postgres(call) => Arc::new(call.into()),
            Scalar::Date => dates::replacement(name).ok_or_else(unknown)?,
            Scalar::PersonOf => {
                self.links.get().ok_or_else(unknown)?;
                Arc::new(PersonOf(Arc::clone(&self.links)).into())
            }
        })
    }

    fn aggregate(&self, name: &str, description: Aggregate) -> Result<Arc<AggregateUDF>> {
        Ok(match description {
            Aggregate::Registered => self.registry.udaf(name)?,
            Aggregate::OverWindow(inner) => {
                Arc::new(OverWindow(self.aggregate(name, *inner)?).into())
            }
            Aggregate::Plain(inner) => Arc::new(Plain(self.aggregate(name, *inner)?).into()),
            Aggregate::CheckedSum => Arc::clone(&CHECKED_SUM),
            Aggregate::Packer(packer) => Arc::new(packer.into()),
            Aggregate::Percentile(part) => Arc::new(Percentile::at(part).into()),
            Aggregate::LatestTraits(keys) => Arc::new(latest_traits(keys)),
        })
    }
}

impl Aggregate {
    fn of(function: &AggregateUDF) -> Self {
        let inner = function.inner();
        if let Some(OverWindow(function)) = inner.downcast_ref() {
            Self::OverWindow(Box::new(Self::of(function)))
        } else if let Some(Plain(function)) = inner.downcast_ref() {
            Self::Plain(Box::new(Self::of(function)))
        } else if let Some(packer) = inner.downcast_ref() {
            Self::Packer(Packer::clone(packer))
        } else if let Some(&Percentile { part, .. }) = inner.downcast_ref() {
            Self::Percentile(f64::from_bits(part))
        } else if let Some(LatestTraits(keys)) = inner.downcast_ref() {
            Self::LatestTraits(Keys::clone(keys))
        } else if *function == **CHECKED_SUM {
            Self::CheckedSum
        } else {
            Self::Registered
        }
    }
}

fn require_equal<T: PartialEq>(name: &str, original: &T, decoded: &T) -> Result<()> {
    if original == decoded {
        Ok(())
    } else {
        not_impl_err!("this variant of {name}")
    }
}

impl PhysicalExtensionCodec for Codec {
    fn try_encode(
        &self,
        node: Plan,
        bytes: &mut Vec<u8>,
        _: &dyn PhysicalProtoConverterExtension,
    ) -> Result<()> {
        let Some(input) = node.downcast_ref::<Input>() else {
            return not_impl_err!("{}", node.name());
        };
        *bytes = encode(&input.number)?;
        Ok(())
    }

    fn try_decode(
        &self,
        bytes: &[u8],
        _: &[Plan],
        _: &TaskContext,
        _: &dyn PhysicalProtoConverterExtension,
    ) -> Result<Plan> {
        Ok(Arc::clone(&self.inputs[decode::<usize>(bytes)?]))
    }

    fn try_encode_udf(&self, function: &ScalarUDF, bytes: &mut Vec<u8>) -> Result<()> {
        *bytes = encode(&self.describe(function))?;
        require_equal(
            function.name(),
            function,
            &*self.try_decode_udf(function.name(), bytes)?,
        )
    }

    fn try_decode_udf(&self, name: &str, bytes: &[u8]) -> Result<Arc<ScalarUDF>> {
        self.scalar(name, decode(bytes)?)
    }

    fn try_encode_udaf(&self, function: &AggregateUDF, bytes: &mut Vec<u8>) -> Result<()> {
        *bytes = encode(&Aggregate::of(function))?;
        require_equal(
            function.name(),
            function,
            &*self.try_decode_udaf(function.name(), bytes)?,
        )
    }

    fn try_decode_udaf(&self, name: &str, bytes: &[u8]) -> Result<Arc<AggregateUDF>> {
        self.aggregate(name, decode(bytes)?)
    }

    fn try_encode_udwf(&self, function: &WindowUDF, bytes: &mut Vec<u8>) -> Result<()> {
        *bytes = encode(&match function.inner().downcast_ref::<OverFrame>() {
            Some(over) => Window::OverFrame {
                function: Aggregate::of(&over.function),
                is_sliding: over.is_sliding,
                is_distinct: over.is_distinct,
                ignores_nulls: over.ignores_nulls,
            },
            None => Window::Registered,
        })?;
        require_equal(
            function.name(),
            function,
            &*self.try_decode_udwf(function.name(), bytes)?,
        )
    }

    fn try_decode_udwf(&self, name: &str, bytes: &[u8]) -> Result<Arc<WindowUDF>> {
        let Window::OverFrame {
            function,
            is_sliding,
            is_distinct,
            ignores_nulls,
        } = decode(bytes)?
        else {
            return self.registry.udwf(name);
        };
        let function = self.aggregate(name, function)?;
        Ok(Arc::new(
            OverFrame {
                function,
                is_sliding,
                is_distinct,
                ignores_nulls,
            }
            .into(),
        ))
    }
}
