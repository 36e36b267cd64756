//! The rules of R2's S3 API. Sizes of 5 GiB and more are left out: no test reaches them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::usage::Class;
use crate::proxy::{Fault, ProxiedRequest};
use crate::servers::seaweed::WRITER;

#[derive(Default)]
pub(super) struct Rules {
    /// The keys that were written in the last second.
    written: BTreeMap<String, Instant>,
    /// The sizes of the parts of each open upload.
    uploads: BTreeMap<String, BTreeMap<u32, usize>>,
}

impl Rules {
    /// The numbers are the codes in `r2/api/error-codes.mdx`.
    pub(super) fn check(&mut self, request: &ProxiedRequest) -> Result<(), Fault> {
        let (method, key) = (request.method.as_str(), key(request));
        let signature = request.authorization.as_deref().unwrap_or_default();
        // 10002
        require(
            signature.contains(&format!("={}/", WRITER.0)),
            401,
            "Unauthorized",
        )?;
        // `r2/api/s3/api.mdx`, "Bucket region", which names no error.
        let region = signature.split('/').nth(2);
        require(
            matches!(region, Some("auto" | "us-east-1" | "")),
            400,
            "InvalidRequest",
        )?;
        // 10020. An escape is one byte.
        require(
            key.len() - 2 * key.matches('%').count() <= 1_024,
            400,
            "InvalidObjectName",
        )?;
        if !matches!(method, "PUT" | "POST") {
            return Ok(());
        }
        // 10033
        require(
            request.headers.contains_key("content-length"),
            411,
            "MissingContentLength",
        )?;
        // 10012
        let metadata = (request.headers.iter()).filter_map(|(name, value)| {
            Some(name.strip_prefix("x-amz-meta-")?.len() + value.len())
        });
        require(metadata.sum::<usize>() <= 8_192, 400, "MetadataTooLarge")?;
        match (method, parameter(request, "uploadId")) {
            ("PUT", None) => self.write(key),
            ("PUT", Some(upload)) => {
                let number = parameter(request, "partNumber").and_then(|text| text.parse().ok());
                let parts = self.uploads.entry(upload.to_owned()).or_default();
                parts.insert(number.unwrap_or_default(), request.body.len());
                // `r2/platform/limits.mdx`
                require(parts.len() <= 10_000, 400, "InvalidPart")
            }
            (_, Some(upload)) => {
                let mut parts = self.uploads.remove(upload).unwrap_or_default();
                parts.pop_last();
                // 10011
                require(
                    parts.values().all(|size| *size >= 5 << 20),
                    400,
                    "EntityTooSmall",
                )?;
                // 10048
                require(
                    parts.values().min() == parts.values().max(),
                    400,
                    "InvalidPart",
                )?;
                self.write(key)
            }
            _ => Ok(()),
        }
    }

    /// 10058: a key takes one write in a second.
    fn write(&mut self, key: &str) -> Result<(), Fault> {
        self.written
            .retain(|_, at| at.elapsed() < Duration::from_secs(1));
        require(!self.written.contains_key(key), 429, "TooManyRequests")?;
        self.written.insert(key.to_owned(), Instant::now());
        Ok(())
    }
}

/// The classes are from `r2/pricing.mdx`. It does not list `DeleteObjects`, which is counted like `DeleteObject`.
pub(super) fn kind(request: &ProxiedRequest) -> (Class, String) {
    let (method, key) = (request.method.as_str(), key(request));
    let class = match method {
        _ if method == "DELETE" || request.path.contains("?delete") => {
            return (Class::Free, "DELETE".to_owned());
        }
        "GET" if key.is_empty() => return (Class::A, "LIST".to_owned()),
        "GET" | "HEAD" => Class::B,
        _ => Class::A,
    };
    let files = [
        ("_owner.json", "owner"),
        ("/joined-", "joined data"),
        ("/compacted-", "compacted data"),
        ("/settled-", "compacted data"),
        (".parquet", "data"),
        ("/snap-", "manifest list"),
        (".avro", "manifest"),
        (".metadata.json", "table metadata"),
    ];
    let file = files.iter().find(|(part, _)| key.contains(part));
    let file = file.map_or("other", |(_, name)| name);
    (class, format!("{method} {file}"))
}

fn key(request: &ProxiedRequest) -> &str {
    let path = request.path.split('?').next().unwrap_or_default();
    path.splitn(3, '/').nth(2).unwrap_or_default()
}

fn parameter<'a>(request: &'a ProxiedRequest, name: &str) -> Option<&'a str> {
    let mut pairs = request.path.split_once('?')?.1.split('&');
    pairs.find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

fn require(holds: bool, status: u16, code: &str) -> Result<(), Fault> {
    holds.then_some(()).ok_or_else(|| Fault::Answered {
        status,
        retry_after: None,
        body: format!("<Error><Code>{code}</Code></Error>"),
    })
}
