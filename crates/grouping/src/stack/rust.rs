//! Backtraces of Rust.

use super::{Frame, Stack, before, is_hex, without_position};

const LIBRARIES: &[&str] = &["std", "core", "alloc", "tokio", "anyhow", "__rustc"];

pub(super) fn read(text: &str) -> Stack<'_> {
    let mut frames = Vec::<Frame<'_>>::new();
    let trace = text.rsplit_once("tack backtrace:");
    for line in trace.map_or(text, |(_, trace)| trace).lines() {
        let line = line.trim_start();
        if let (Some(path), Some(last)) = (line.strip_prefix("at "), frames.last_mut()) {
            last.path = without_position(path);
        } else if let Some((number, name)) = line.split_once(": ")
            && number.parse::<u16>().is_ok()
        {
            let name = name.split_once(" - ").map_or(name, |(_address, name)| name);
            let function = match name.rsplit_once("::h") {
                Some((name, hash)) if hash.len() == 16 && is_hex(hash) => name,
                _ => name,
            };
            let owner = before(before(function.trim_start_matches('<'), "::"), "[");
            frames.push(Frame {
                function: function.into(),
                is_library: !function.contains("::") || LIBRARIES.contains(&owner),
                ..Frame::default()
            });
        }
    }
    Stack {
        frames,
        ..Stack::default()
    }
}
