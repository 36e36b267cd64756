//! The parameters of Prometheus's API, from the URL and from a form.

use std::time::Duration;

use axum::extract::{FromRequest, Request};
use chrono::{DateTime, Utc};
use http::header::CONTENT_TYPE;
use watershed_documents::duration::prometheus_ms;
use watershed_promql::{Selectors, Steps};
use watershed_service::{Listing, PromQuery, Refusal, Service};

use super::Failure;
use crate::inbound;

const BODY_BYTES_MAX: usize = 1 << 20;
const PARAMETERS_MAX: usize = 1_000;
/// The total length of the selectors, which are parsed on the threads that serve requests.
const SELECTOR_BYTES_MAX: usize = 64 << 10;
const SELECTORS_MAX: usize = 100;
/// The range of a listing without a start.
const RANGE_MS_DEFAULT: i64 = 86_400_000;
/// Later and earlier times count as these: 9 000 years from 1970.
const TIME_MS_MAX: i64 = 1 << 48;
/// Prometheus's clients send these for an open range. Their years are too large for RFC 3339.
const ENDS: [(&str, i64); 2] = [("-292273086-", -TIME_MS_MAX), ("292277025-", TIME_MS_MAX)];

/// Those of the form come first.
pub(super) struct Parameters(Vec<(String, String)>);

impl<S: Send + Sync> FromRequest<S> for Parameters {
    type Rejection = Failure;

    async fn from_request(request: Request, _: &S) -> Result<Self, Failure> {
        let (parts, body) = request.into_parts();
        let kind = parts
            .headers
            .get(CONTENT_TYPE)
            .map(http::HeaderValue::as_bytes);
        let is_form = kind.is_some_and(|kind| {
            kind.to_ascii_lowercase()
                .starts_with(b"application/x-www-form-urlencoded")
        });
        let body = inbound::plain(&parts, body, BODY_BYTES_MAX).await?;
        if !is_form && !body.is_empty() {
            return Err(Refusal::Invalid(
                "content-type: a body must be application/x-www-form-urlencoded".to_owned(),
            )
            .into());
        }
        let in_url = parts.uri.query().unwrap_or_default().as_bytes();
        let pairs = [&body, in_url]
            .into_iter()
            .flat_map(url::form_urlencoded::parse);
        let pairs = pairs
            .take(PARAMETERS_MAX + 1)
            .map(|(name, value)| (name.into_owned(), value.into_owned()));
        let pairs = Vec::from_iter(pairs);
        if pairs.len() > PARAMETERS_MAX {
            return Err(Refusal::Invalid(format!(
                "the request has more than {PARAMETERS_MAX} parameters"
            ))
            .into());
        }
        Ok(Self(pairs))
    }
}

pub(super) fn now_ms() -> i64 {
    Utc::now().timestamp_millis()
}

fn wrong(name: &str, value: &str, expected: &str) -> Refusal {
    let shown: String = value.chars().take(100).collect();
    Refusal::Invalid(format!("{name}: {shown:?} is not {expected}"))
}

fn required<T>(name: &str, value: Option<T>) -> Result<T, Refusal> {
    value.ok_or_else(|| Refusal::Invalid(format!("{name}: this parameter is required")))
}

fn time_ms(text: &str) -> Option<i64> {
    let ms = match text.parse::<f64>() {
        #[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
        Ok(seconds) => seconds
            .is_finite()
            .then_some((seconds * 1000.0).round() as i64),
        Err(_) => match ENDS.iter().find(|(year, _)| text.starts_with(year)) {
            Some((_, ms)) => Some(*ms),
            // An unescaped plus sign arrives as a space.
            None => DateTime::parse_from_rfc3339(text)
                .or_else(|_| DateTime::parse_from_rfc3339(&text.replace(' ', "+")))
                .ok()
                .map(|at| at.timestamp_millis()),
        },
    };
    ms.map(|ms| ms.clamp(-TIME_MS_MAX, TIME_MS_MAX))
}

impl Parameters {
    /// An empty value counts as none.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        let (_, value) = self.0.iter().find(|(known, _)| known == name)?;
        Some(value.as_str()).filter(|value| !value.is_empty())
    }

    fn parsed<T>(
        &self,
        name: &str,
        expected: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, Refusal> {
        let parse = |text| parse(text).ok_or_else(|| wrong(name, text, expected));
        self.get(name).map(parse).transpose()
    }

    pub(super) fn time(&self, name: &str) -> Result<Option<i64>, Refusal> {
        self.parsed(name, "a time in RFC 3339, or seconds since 1970", time_ms)
    }

    fn duration(&self, name: &str) -> Result<Option<i64>, Refusal> {
        let parse = |text: &str| prometheus_ms(text).filter(|ms| *ms > 0);
        self.parsed(
            name,
            "a duration of at least 1 ms, such as 30s or 0.5",
            parse,
        )
    }

    /// Zero and negative numbers mean that there is no limit.
    pub(super) fn count(&self, name: &str) -> Result<Option<usize>, Refusal> {
        let count = self.parsed(name, "a whole number", |text| text.parse::<i64>().ok())?;
        Ok(count
            .and_then(|count| usize::try_from(count).ok())
            .filter(|count| *count > 0))
    }

    pub(super) fn limit(&self) -> Result<usize, Refusal> {
        Ok(self.count("limit")?.unwrap_or(usize::MAX))
    }

    /// `start` and `end`. The default is 24 hours up to `end` or now.
    pub(super) fn range(&self) -> Result<(i64, i64), Refusal> {
        let (start, end) = (self.time("start")?, self.time("end")?);
        let start_ms = start.unwrap_or_else(|| end.unwrap_or_else(now_ms) - RANGE_MS_DEFAULT);
        // Senders' clocks may be ahead.
        let end_ms = end.unwrap_or_else(|| now_ms().max(start_ms) + RANGE_MS_DEFAULT);
        if end_ms < start_ms {
            return Err(wrong(
                "end",
                self.get("end").unwrap_or_default(),
                "at or after start",
            ));
        }
        Ok((start_ms, end_ms))
    }

    pub(super) fn steps(&self) -> Result<Steps, Refusal> {
        required("start", self.get("start"))?;
        required("end", self.get("end"))?;
        let (start_ms, end_ms) = self.range()?;
        Ok(Steps {
            start_ms,
            end_ms,
            step_ms: required("step", self.duration("step")?)?,
        })
    }

    pub(super) fn query(&self, steps: Steps) -> Result<PromQuery, Refusal> {
        Ok(PromQuery {
            text: required("query", self.get("query"))?.to_owned(),
            steps,
            lookback_ms: self.duration("lookback_delta")?,
            deadline: (self.duration("timeout")?)
                .map(|ms| Duration::from_millis(ms.unsigned_abs())),
        })
    }

    pub(super) async fn listing(&self, service: &Service) -> Result<Listing, Refusal> {
        let texts = self.0.iter().filter(|(name, _)| name == "match[]");
        let texts = Vec::from_iter(texts.map(|(_, text)| text.as_str()));
        let bytes: usize = texts.iter().map(|text| text.len()).sum();
        if texts.len() > SELECTORS_MAX || bytes > SELECTOR_BYTES_MAX {
            return Err(Refusal::Invalid(format!(
                "match[]: {} selectors of {bytes} bytes are more than the limit, {SELECTORS_MAX} of {SELECTOR_BYTES_MAX} bytes",
                texts.len()
            )));
        }
        let parse = || {
            let mut selectors = Selectors::default();
            (texts.iter().map(|text| selectors.parse(text))).collect::<Result<_, _>>()
        };
        let selectors = match texts.iter().any(|text| text.contains('~')) {
            true => service.compile(parse).await?,
            false => parse(),
        };
        let (from_ms, to_ms) = self.range()?;
        Ok(Listing {
            selectors: selectors.map_err(|error| Refusal::Invalid(format!("match[]: {error}")))?,
            from_ms,
            to_ms,
        })
    }
}

/// A label name in a path. After `U__`, `__` is an underscore and `_2e_` the character with that number.
pub(super) fn unescaped(name: String) -> String {
    let unescape = || {
        let (mut rest, mut plain) = (name.strip_prefix("U__")?, String::new());
        while let Some((before, after)) = rest.split_once('_') {
            let (code, after) = after.split_once('_')?;
            plain.push_str(before);
            plain.push(match code {
                "" => '_',
                _ => char::from_u32(u32::from_str_radix(code, 16).ok()?)?,
            });
            rest = after;
        }
        Some(plain + rest)
    };
    unescape().unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_in_the_forms_that_clients_send() {
        for (text, ms) in [
            ("4", Some(4_000)),
            ("1700000000.123", Some(1_700_000_000_123)),
            ("1.7e9", Some(1_700_000_000_000)),
            ("1970-01-01T01:00:01.5+01:00", Some(1_500)),
            ("1970-01-01T01:00:01.5 01:00", Some(1_500)),
            ("-292273086-05-16T16:47:06Z", Some(-TIME_MS_MAX)),
            ("1e300", Some(TIME_MS_MAX)),
            ("NaN", None),
            ("yesterday", None),
        ] {
            assert_eq!(time_ms(text), ms, "{text}");
        }
    }

    #[test]
    fn escaped_names_are_restored() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..1_000 {
            let name: String = (0..6)
                .map(|_| {
                    random
                        .choice("a_.é😀U2".chars().collect::<Vec<_>>())
                        .unwrap()
                })
                .collect();
            let escape = |one: char| match one {
                '_' => "__".to_owned(),
                _ if one.is_ascii_alphanumeric() => one.to_string(),
                _ => format!("_{:x}_", u32::from(one)),
            };
            assert_eq!(
                unescaped(format!(
                    "U__{}",
                    String::from_iter(name.chars().map(escape))
                )),
                name
            );
            unescaped(format!("U__{name}"));
        }
        assert_eq!(unescaped("U__a_zz_".to_owned()), "U__a_zz_");
    }
}
