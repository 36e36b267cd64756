//! Bounds on the memory and the time that one statement can take, beyond what DataFusion counts.

pub(crate) mod allowance;
pub(crate) mod batch_size;
pub(crate) mod bounded;
pub(crate) mod checkpoint;
pub(crate) mod conjunctions;
pub(crate) mod expansion;
