//! Measures for how long tenants got no acknowledgement, by kind of fault. Pure.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use serde::Serialize;

use crate::history::{Batch, Fate};

/// The limit for a node that hangs or is cut off.
pub const FAILOVER_MAX: Duration = Duration::from_secs(3);
/// The limit for every other fault and operation.
pub const OPERATION_MAX: Duration = Duration::from_secs(4);

/// A fault or an operation as it happened.
#[derive(Clone, Debug)]
pub struct Episode {
    /// Its kind.
    pub name: &'static str,
    /// From its start until its nodes worked again, microseconds.
    pub during_us: Range<u64>,
    /// The longest acceptable silence; `None` if writes are expected to stop.
    pub limit: Option<Duration>,
}

/// The longest silences during one kind of episode.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Silence {
    /// While a quorum existed.
    pub longest_ms: u64,
    /// The limit for `longest_ms`.
    pub limit_ms: u64,
    /// While writes were expected to stop, or two faults overlapped.
    pub longest_excused_ms: u64,
}

fn overlap(a: &Range<u64>, b: &Range<u64>) -> bool {
    a.start < b.end && b.start < a.end
}

/// Attributes each gap between two acknowledgements of a tenant to the episodes that it overlaps.
#[must_use]
pub fn measure(
    batches: &[Batch],
    episodes: &[Episode],
    slack: Duration,
) -> BTreeMap<&'static str, Silence> {
    let mut acknowledged = BTreeMap::<&str, Vec<u64>>::new();
    for batch in batches {
        if let Fate::Acknowledged(at_us) = batch.fate {
            acknowledged.entry(&batch.tenant).or_default().push(at_us);
        }
    }
    acknowledged
        .values_mut()
        .for_each(|times| times.sort_unstable());
    let mut silences = BTreeMap::<_, Silence>::new();
    for pair in acknowledged.values().flat_map(|times| times.windows(2)) {
        let (gap, ms) = (pair[0]..pair[1], (pair[1] - pair[0]) / 1_000);
        let causes: Vec<_> = episodes
            .iter()
            .filter(|episode| overlap(&episode.during_us, &gap))
            .collect();
        let is_excused = causes.iter().enumerate().any(|(index, cause)| {
            cause.limit.is_none()
                || causes[..index]
                    .iter()
                    .any(|other| overlap(&other.during_us, &cause.during_us))
        });
        for cause in causes {
            let silence = silences.entry(cause.name).or_default();
            match cause.limit {
                Some(limit) if !is_excused => {
                    silence.longest_ms = silence.longest_ms.max(ms);
                    silence.limit_ms = (limit + slack).as_millis().try_into().unwrap_or(u64::MAX);
                }
                _ => silence.longest_excused_ms = silence.longest_excused_ms.max(ms),
            }
        }
    }
    silences
}

/// One sentence for each kind whose silence exceeds its limit.
#[must_use]
pub fn violations(silences: &BTreeMap<&str, Silence>) -> Vec<String> {
    silences
        .iter()
        .filter(|(_, silence)| silence.longest_ms > silence.limit_ms)
        .map(|(name, silence)| {
            format!(
                "{name}: a tenant was silent for {} ms, limit {} ms",
                silence.longest_ms, silence.limit_ms
            )
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tenant `a` is silent from second 2 to second 7; tenant `b` is not.
    fn check(episodes: &[Episode]) -> Vec<String> {
        let batch = |tenant: &str, second: u64| Batch {
            tenant: tenant.to_owned(),
            ids: 0..1,
            sent_us: 0,
            fate: Fate::Acknowledged(second * 1_000_000),
        };
        let batches: Vec<_> = (0..9)
            .map(|second| batch("b", second))
            .chain([1, 7, 2, 8].map(|second| batch("a", second)))
            .collect();
        violations(&measure(&batches, episodes, Duration::ZERO))
    }

    fn stop(from: u64, to: u64) -> Episode {
        Episode {
            name: "stop",
            during_us: from * 1_000_000..to * 1_000_000,
            limit: Some(FAILOVER_MAX),
        }
    }

    #[test]
    fn silence_is_excused_only_without_a_quorum() {
        let violation = ["stop: a tenant was silent for 5000 ms, limit 3000 ms"];
        assert_eq!(check(&[stop(2, 4)]), violation);
        assert_eq!(check(&[stop(2, 4), stop(4, 6)]), violation);
        assert!(check(&[stop(2, 5), stop(4, 6)]).is_empty());
        assert!(
            check(&[Episode {
                limit: None,
                ..stop(2, 4)
            }])
            .is_empty()
        );
        assert!(check(&[stop(7, 8)]).is_empty());
    }
}
