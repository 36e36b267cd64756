//! The actors of a node, through their handles.

mod maintenance;
mod node;
mod small_requests;
