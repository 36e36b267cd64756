//! Reads files of past events, and turns their rows into batches of native events.
//!
//! Every file is read twice. [`Import::survey`] finds its digest, the order of its dates and its
//! decimal separators, so that an ambiguous file is refused before anything is sent.
//! [`Import::convert`] then builds the batches. Nothing here knows the network.

mod batches;
mod convert;
mod error;
mod event;
mod id_set;
mod identity;
mod mapping;
mod names;
mod number;
mod options;
mod presets;
mod properties;
mod read;
mod record;
mod reshape;
mod survey;
mod time;
mod traits;

pub use batches::Batch;
pub use convert::{Output, Sink};
pub use error::Error;
pub use id_set::IdSet;
pub use number::Decimal;
pub use options::{Options, Preset};
pub use read::ids::read_ids;
pub use survey::{File, Import};
pub use time::{TimeFormat, Zone};
