//! Bounds on the memory and the time that one statement can take, beyond what DataFusion counts.

pub mod allowance;
pub mod batch_size;
pub mod bounded;
pub mod checkpoint;
pub mod conjunctions;
pub mod expansion;
