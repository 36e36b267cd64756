//! Real exporters, browsers and databases that send to a node.

mod browser;
mod discovery;
mod endpoints;
mod foreign;
mod long;
mod postgres;
mod pump;
mod segment_browser;
mod worker_example;
mod workers_tail;
