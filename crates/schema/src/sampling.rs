//! The record of sampling in a trace state: <https://opentelemetry.io/docs/specs/otel/trace/tracestate-probability-sampling/>.
//!
//! A span is kept if its randomness is at least its threshold `th`. The randomness is `rv`, or else
//! the last 56 bits of the trace id.
//!
//! Those bits are trusted only where a threshold shows that the sender has used them. Counters are
//! not random, and neither are the ids that a sampler without thresholds has chosen. Elsewhere a hash
//! of the id decides, and becomes the `rv`.
//!
//! **Invariant:** every state that [`TraceState`] writes has a randomness of at least its threshold.

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The number of values of a threshold or a randomness.
const ALL: u64 = 1 << 56;
const DIGITS: usize = 14;
/// The ring hashes trace ids too, and the kept traces must not all be on one shard.
const SEED: u64 = 0x7361_6d70_6c65;

/// The text of a trace state, such as `ot=th:c,vendor=value`.
#[derive(Clone, Copy, Debug, Default)]
pub struct TraceState<'a>(pub &'a str);

impl<'a> TraceState<'a> {
    /// The state for a trace of which the sender has kept this share, by a method of its own.
    /// A later sampling of it decides as for the trace's events without a state.
    #[must_use]
    pub fn of_share(trace_id: &str, share: f64) -> String {
        let threshold = threshold_of(share);
        Self::default().with(Some(threshold), Some(hashed(trace_id, threshold)))
    }

    /// The number of spans that one with this state represents.
    #[must_use]
    pub fn weight(self) -> f64 {
        ALL as f64 / (ALL - self.threshold()) as f64
    }

    /// Whether a sampler can have kept a span of this trace with this state.
    #[must_use]
    pub fn is_consistent(self, trace_id: &str) -> bool {
        self.threshold() == 0 || self.randomness(trace_id).is_some()
    }

    /// The same state, for a span that represents only itself.
    #[must_use]
    pub fn without_threshold(self) -> String {
        self.with(None, None)
    }

    /// Whether an event is in this share of those that the sender has kept. `key` is its trace id,
    /// or a substitute. One that is kept at a share is kept at every higher one.
    #[must_use]
    pub fn is_kept(self, key: &str, share: f64) -> bool {
        match self.randomness(key) {
            Some(randomness) => randomness >= threshold_of(share / self.weight()),
            None => (hash(key) as f64) < share * ALL as f64,
        }
    }

    /// The state of a kept event, with the threshold of the sender's sampling and this one together.
    #[must_use]
    pub fn sampled(self, key: &str, share: f64) -> String {
        let threshold = threshold_of(share / self.weight());
        let is_enough = self.randomness(key).is_some_and(|own| own >= threshold);
        let randomness = (!is_enough).then(|| hashed(key, self.threshold()).max(threshold));
        self.with(Some(threshold), randomness)
    }

    fn entries(self) -> impl Iterator<Item = &'a str> {
        let entries = self.0.split(',').map(str::trim);
        entries.filter(|entry| !entry.is_empty())
    }

    /// The members of OpenTelemetry's entry, such as `th:c`.
    fn members(self) -> impl Iterator<Item = &'a str> {
        let own = self.entries().find_map(|entry| entry.strip_prefix("ot="));
        own.into_iter().flat_map(|own| own.split(';'))
    }

    fn member(self, name: &str) -> Option<&'a str> {
        self.members().find_map(|member| member.strip_prefix(name))
    }

    /// Its digits are those after the point of the share that was dropped. 0 if it is absent or invalid.
    fn threshold(self) -> u64 {
        let read = |digits: &str| {
            let missing = DIGITS.checked_sub(digits.len())?;
            Some(u64::from_str_radix(digits, 16).ok()? << (4 * missing))
        };
        self.member("th:").and_then(read).unwrap_or(0)
    }

    /// The randomness that the sender has used, unless the threshold contradicts it.
    fn randomness(self, trace_id: &str) -> Option<u64> {
        let threshold = self.threshold();
        let read = |digits: &str| {
            let digits = Some(digits).filter(|digits| digits.len() == DIGITS)?;
            u64::from_str_radix(digits, 16).ok()
        };
        let of_id = || read(trace_id.get(32 - DIGITS..).filter(|_| threshold > 0)?);
        let randomness = self.member("rv:").and_then(read).or_else(of_id);
        randomness.filter(|randomness| *randomness >= threshold)
    }

    /// Replaces the threshold, and the randomness if one is given. A changed entry comes first.
    fn with(self, threshold: Option<u64>, randomness: Option<u64>) -> String {
        let is_replaced = |member: &str| {
            member.starts_with("th:") || randomness.is_some() && member.starts_with("rv:")
        };
        let threshold = threshold
            .map(|value| format!("th:{:0<1}", format!("{value:014x}").trim_end_matches('0')));
        let randomness = randomness.map(|value| format!("rv:{value:014x}"));
        let new = [&threshold, &randomness].into_iter().flatten();
        let rest = self.members().filter(|member| !is_replaced(member));
        let members = Vec::from_iter(new.map(String::as_str).chain(rest)).join(";");
        let own = (!members.is_empty()).then(|| format!("ot={members}"));
        let others = self.entries().filter(|entry| !entry.starts_with("ot="));
        Vec::from_iter(own.as_deref().into_iter().chain(others)).join(",")
    }
}

/// The state for the spans of which this share is kept, such as `ot=th:c` for a quarter. The caller
/// must have chosen them by their randomness; otherwise use [`TraceState::of_share`].
#[must_use]
pub fn sampling_threshold(share: f64) -> String {
    TraceState::default().with(Some(threshold_of(share)), None)
}

fn threshold_of(share: f64) -> u64 {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "it saturates, and is clamped"
    )]
    let kept = (share * ALL as f64) as u64;
    ALL - kept.clamp(1, ALL)
}

/// Release 0.1.3 decides by the same value.
fn hash(key: &str) -> u64 {
    xxh3_64_with_seed(key.as_bytes(), SEED) >> 8
}

/// The hash as a randomness, spread evenly over the values from a threshold on.
fn hashed(key: &str, threshold: u64) -> u64 {
    let below_top = (u128::from(hash(key)) * u128::from(ALL - threshold)) >> 56;
    ALL - 1 - u64::try_from(below_top).unwrap_or_default()
}

#[test]
fn threshold_of_a_share_has_no_randomness() {
    let states = [1.0, 0.25].map(sampling_threshold);
    assert_eq!(states, ["ot=th:0", "ot=th:c"]);
}
