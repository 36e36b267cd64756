//! The browser that a user agent names, by the rules of the ua-parser project, and crawlers.
//!
//! The rules take more than 100 MiB once they are compiled, and a millisecond for each user agent.
//! They are therefore compiled at first use, and the plain forms of common clients bypass them.

use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, LazyLock};

use isbot::Bots;
use simple_useragent::UserAgentParser;

use crate::cache::Cache;
use crate::system::start;

/// Longer names and versions are no real ones.
const NAME_BYTES_MAX: usize = 48;

/// The product, the name and the numbers of the version of common HTTP libraries.
const LIBRARIES: [(&str, &str, usize); 5] = [
    ("axios/", "axios", 3),
    ("curl/", "curl", 3),
    ("Go-http-client/", "Go-http-client", 3),
    ("okhttp/", "okhttp", 3),
    ("python-requests/", "Python Requests", 2),
];

/// The browser of a user agent. Unknown parts are `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Browser {
    /// For example `Chrome` or `Mobile Safari`.
    pub name: Option<String>,
    /// For example `120.0.6099`.
    pub version: Option<String>,
}

impl Browser {
    /// Reads a user agent, or finds it in the cache of the process.
    #[must_use]
    pub fn of(text: &str) -> Arc<Self> {
        static KNOWN: LazyLock<Cache<Arc<Browser>>> = LazyLock::new(Cache::new);
        KNOWN.get(start(text), |text| {
            Arc::new(Self::plain(text).unwrap_or_else(|| Self::on_one_thread(text)))
        })
    }

    /// A common browser or library whose user agent has no further word.
    fn plain(text: &str) -> Option<Self> {
        for (product, name, numbers) in LIBRARIES {
            if let Some(version) = text.strip_prefix(product)
                && version
                    .bytes()
                    .all(|byte| byte == b'.' || byte.is_ascii_digit())
            {
                return Self::with_version(name, version, numbers);
            }
        }
        let (platform, products) = text.strip_prefix("Mozilla/5.0 (")?.split_once(") ")?;
        let products = products.replacen("(KHTML, like Gecko) ", "", 1);
        let pairs = products
            .split(' ')
            .map(|product| product.split_once('/').unwrap_or((product, "")));
        let (names, versions): (Vec<_>, Vec<_>) = pairs.unzip();
        let is_desktop = ["Windows NT", "Macintosh", "X11"]
            .iter()
            .any(|word| platform.starts_with(word));
        let is_android = platform.starts_with("Linux; Android") && !platform.ends_with("wv");
        let (name, place) = match names[..] {
            _ if is_crawler(text) => return None,
            ["AppleWebKit", "Chrome", "Safari"] if is_desktop || is_android => ("Chrome", 1),
            ["AppleWebKit", "Chrome", "Mobile", "Safari"] if is_android => ("Chrome Mobile", 1),
            ["AppleWebKit", "Chrome", "Safari", "Edg"] if is_desktop => ("Edge", 3),
            ["AppleWebKit", "Version", "Safari"] if platform.starts_with("Macintosh") => {
                ("Safari", 1)
            }
            ["AppleWebKit", "Version", "Mobile", "Safari"] if platform.starts_with("iP") => {
                ("Mobile Safari", 1)
            }
            ["Gecko", "Firefox"] if is_desktop => ("Firefox", 1),
            _ => return None,
        };
        Self::with_version(name, versions[place], 3)
    }

    fn with_version(name: &str, version: &str, numbers_max: usize) -> Option<Self> {
        let numbers: Vec<_> = version.split('.').take(numbers_max).collect();
        let is_version = numbers.len() > 1
            && numbers
                .iter()
                .all(|number| number.len() <= 8 && number.parse::<u32>().is_ok());
        is_version.then(|| Self {
            name: Some(name.to_owned()),
            version: Some(numbers.join(".")),
        })
    }

    /// Each thread that matches the rules would keep tens of megabytes of its own.
    fn on_one_thread(text: &str) -> Self {
        type Request = (String, SyncSender<Browser>);
        static REQUESTS: LazyLock<SyncSender<Request>> = LazyLock::new(|| {
            let (sender, requests) = sync_channel::<Request>(0);
            let serve = move || {
                requests
                    .iter()
                    .for_each(|(text, reply)| drop(reply.send(Browser::by_rules(&text))));
            };
            std::thread::spawn(serve);
            sender
        });
        let (sender, reply) = sync_channel(1);
        let sent = REQUESTS.send((text.to_owned(), sender)).ok();
        sent.and_then(|()| reply.recv().ok())
            .unwrap_or_else(|| Self::by_rules(text))
    }

    fn by_rules(text: &str) -> Self {
        let client = UserAgentParser::new().parse(text).client;
        let known = |name: &String| (1..=NAME_BYTES_MAX).contains(&name.len()) && name != "Other";
        Self {
            name: Some(client.family).filter(known),
            version: client.version.filter(known),
        }
    }
}

/// Whether the user agent is that of a crawler, a monitor or an HTTP library.
#[must_use]
pub fn is_crawler(text: &str) -> bool {
    static BOTS: LazyLock<Bots> = LazyLock::new(Bots::default);
    BOTS.is_bot(start(text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::System;

    #[test]
    fn shortcuts_agree_with_the_rules() {
        let chrome = "AppleWebKit/537.36 (KHTML, like Gecko) Chrome/120.0.6099.71";
        let safari = "AppleWebKit/605.1.15 (KHTML, like Gecko) Version/17.2";
        for (platform, engine, rest, device) in [
            (
                "Windows NT 10.0; Win64; x64",
                chrome,
                "Safari/537.36 Edg/120.0.1.2",
                "desktop",
            ),
            ("Windows NT 6.1", chrome, "Safari/537.36", "desktop"),
            (
                "Linux; Android 14; K",
                chrome,
                "Mobile Safari/537.36",
                "mobile",
            ),
            ("Linux; Android 8.1.0; K", chrome, "Safari/537.36", "tablet"),
            (
                "Macintosh; Intel Mac OS X 10_15_7",
                safari,
                "Safari/605.1.15",
                "desktop",
            ),
            (
                "iPad; CPU OS 17_2 like Mac OS X",
                safari,
                "Mobile/15E148 Safari/604.1",
                "tablet",
            ),
            (
                "X11; Linux x86_64; rv:121.0",
                "Gecko/20100101",
                "Firefox/121.0",
                "desktop",
            ),
        ] {
            let text = format!("Mozilla/5.0 ({platform}) {engine} {rest}");
            assert_eq!(
                Browser::plain(&text),
                Some(Browser::by_rules(&text)),
                "{text}"
            );
            let (own, os) = (System::of(&text), UserAgentParser::new().parse(&text).os);
            let expected = (
                Some(os.family.as_str()),
                os.version.as_deref(),
                Some(device),
            );
            assert_eq!((own.name, own.version.as_deref(), own.device), expected);
        }
        for (product, ..) in LIBRARIES {
            for text in ["1.1", "2.32.3", "10.0.4.7"].map(|version| format!("{product}{version}")) {
                assert_eq!(Browser::plain(&text), Some(Browser::by_rules(&text)));
                assert_eq!(Browser::plain(&format!("{text} Googlebot/2.1")), None);
            }
        }
        let opera = format!("Mozilla/5.0 (Windows NT 10.0) {chrome} Safari/537.36 OPR/106.0.0.0");
        assert_eq!(Browser::of(&opera).name.as_deref(), Some("Opera"));
        assert!(is_crawler("Mozilla/5.0 (compatible; Googlebot/2.1)") && !is_crawler(&opera));
        let long = format!("x{} Linux Firefox/121.0 Googlebot/2.1", "é".repeat(300));
        for text in ["", "-", &long] {
            assert_eq!(
                (&*Browser::of(text), System::of(text)),
                (&Browser::default(), System::default())
            );
            assert!(!is_crawler(text));
        }
    }
}
