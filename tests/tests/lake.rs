//! Archiving and the lake on a real node.

mod cache;
mod catalogs;
mod copies;
mod crash;
mod dead_letters;
mod deletion;
mod erasure;
mod history;
mod jobs;
mod lake_compat;
mod lake_contents;
mod lake_lookup;
mod lake_unreachable;
mod long;
mod maintenance;
mod other_engines;
mod own_tables;
mod people;
mod persons;
mod r2;
mod reads;
mod refusals;
mod restart;
mod usage;
mod world;
