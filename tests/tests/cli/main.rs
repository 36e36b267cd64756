//! The command line against a running node, and the packages that install it.

mod messages;
mod output;
mod packages;
mod printed_commands;
mod samples;
mod shell;
mod terminal;
