//! The catalog and its file.

mod catalog;
mod file;
