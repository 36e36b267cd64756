//! SQL against a real node: correct answers in both tiers, limits, and error messages.

mod answers;
mod conclusions;
mod fields;
mod isolation;
mod long;
mod messages;
mod node;
mod priority;
mod spilling;
mod volume;
