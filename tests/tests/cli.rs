//! The command line against a running node, and the packages that install it.

mod documented;
mod durations;
mod import;
mod long;
mod messages;
mod output;
mod printed_commands;
mod reference;
mod samples;
mod shell;
mod terminal;
