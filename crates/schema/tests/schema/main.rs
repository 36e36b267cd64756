//! The columns, their forms and their limits.

mod forms;
mod limits;
mod registry;
