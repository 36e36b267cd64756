//! The query engine over a hot tier in memory and a real lake.

mod analytics;
mod bucket;
mod cold;
mod computed_names;
mod engine;
mod foreign_readers;
mod history;
mod live;
mod optimizations;
mod resumes;
mod round_trips;
mod scans;
mod search_text;
mod sql_files;
mod support;
mod time_travel;
