//! The names that vendors give to countries and operating systems.

use std::collections::HashMap;
use std::sync::LazyLock;

/// The ISO code of a country's English name. The first name of each line is that of Unicode's CLDR.
pub(crate) fn country(name: &str) -> Option<&'static str> {
    static CODES: LazyLock<HashMap<&str, &str>> = LazyLock::new(|| {
        let lines = include_str!("countries.txt").lines();
        let pairs = lines.flat_map(|line| line.split('|').map(|name| (name, &line[..2])));
        pairs.collect()
    });
    let name = name.replace('&', "and").replace("St. ", "Saint ");
    CODES.get(name.as_str()).copied()
}

/// Amplitude's `os_name`, unless it names a browser, as it does on the web.
pub(crate) fn system(name: &str) -> Option<&str> {
    const BROWSERS: [&str; 11] = [
        "browser", "chrome", "chromium", "edge", "facebook", "firefox", "ie", "internet", "opera",
        "safari", "webkit",
    ];
    let lower = name.to_lowercase();
    match lower.as_str() {
        "ios" => Some("iOS"),
        "android" => Some("Android"),
        _ if lower.ends_with(" os") => Some(name),
        _ => (!lower.split(' ').any(|word| BROWSERS.contains(&word))).then_some(name),
    }
}
