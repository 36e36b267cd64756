//! The lake over real catalogs and stores. Tests with process-wide state have their own binaries.

mod ageing;
mod commit;
mod compaction;
mod compaction_memory;
mod compaction_rest;
mod dead_letters;
mod deletion;
mod evolution;
mod expiry;
mod faults;
mod filters;
mod format;
mod join;
mod orphans;
mod own_tables;
mod partitioning;
mod periods;
mod point_pages;
mod production;
mod repair;
mod storage;
mod turns;
