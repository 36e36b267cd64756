//! Analytics, SQL and streams of a real node.

mod analytics;
mod dashboards;
mod dashboards_access;
mod error_statuses;
mod fan_out;
mod flight;
mod jaeger;
mod keyed;
mod live;
mod live_random;
mod live_resume;
mod long;
mod mcp;
mod metrics;
mod missing_events;
mod openapi;
mod postgres;
mod search;
mod sql;
mod stream;
mod subscribe;
mod tokens;
mod unseen;
mod visits;
