//! Judges a node's clock by its own past and by other clocks. Pure.

use watershed_schema::DAY_US;

use super::{TOLERANCE_US, agree};

const MINUTE_US: i64 = 60_000_000;
/// The longest step ahead that a running node accepts: far less than the least `orphan_age`.
const JUMP_US_MAX: i64 = 15 * MINUTE_US;
/// The longest time that a node believes to have been off.
const DOWNTIME_US_MAX: i64 = 30 * DAY_US;

const _: () = assert!(TOLERANCE_US < JUMP_US_MAX && JUMP_US_MAX < DOWNTIME_US_MAX);

/// The record of a node's clock that outlasts a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastRun {
    /// The last time that the node believed.
    pub trusted_us: i64,
    /// The time that its clock showed instead, after a jump that was not confirmed.
    pub refused_us: Option<i64>,
}

impl LastRun {
    /// The time that a node believes if it starts with this clock. A restart confirms no jump.
    pub(super) fn expected_us(self, wall_us: i64) -> i64 {
        let is_plausible = wall_us.saturating_sub(self.trusted_us) <= DOWNTIME_US_MAX
            && self.refused_us.is_none_or(|refused| wall_us < refused);
        if is_plausible {
            wall_us
        } else {
            self.trusted_us
        }
    }
}

/// The time of another node or of the bucket.
pub(super) struct Witness {
    pub(super) name: String,
    pub(super) time_us: i64,
    /// Whether it is a node whose own clock has not jumped. A bucket may share this machine's clock.
    pub(super) can_confirm: bool,
}

/// All clocks at one moment.
pub(super) struct Readings {
    pub(super) wall_us: i64,
    /// The last time that was believed, plus the time that has passed since.
    pub(super) expected_us: i64,
    pub(super) witnesses: Vec<Witness>,
}

impl Readings {
    fn dissenters(&self) -> impl Iterator<Item = &Witness> {
        (self.witnesses.iter()).filter(|one| !agree(one.time_us, self.wall_us))
    }

    /// Whether the clock is too far ahead of its own past.
    pub(super) fn has_jumped(&self) -> bool {
        self.wall_us.saturating_sub(self.expected_us) > JUMP_US_MAX
    }

    /// Whether it has jumped, and no other node confirms the new time.
    fn is_unconfirmed(&self) -> bool {
        let confirms = |one: &Witness| one.can_confirm && agree(one.time_us, self.wall_us);
        self.has_jumped() && !self.witnesses.iter().any(confirms)
    }

    /// Whether later jumps are to be measured from the time that the clock shows now. A step back
    /// counts: its reversal would expire the events that have arrived since.
    pub(super) fn is_new_start(&self) -> bool {
        let has_gone_back = self.expected_us.saturating_sub(self.wall_us) > TOLERANCE_US;
        self.dissenters().next().is_none()
            && (has_gone_back || self.has_jumped() && !self.is_unconfirmed())
    }

    /// The time to date things by, unless only this clock shows it: that of more than half of all
    /// clocks. Without a majority it is the nearest to the time in use, so that a jump never wins a tie.
    pub(super) fn elected_us(&self, used_us: i64) -> Option<i64> {
        let others = || self.witnesses.iter().map(|one| one.time_us);
        let all = || others().chain([self.wall_us]);
        let is_minority = |time_us| {
            let same = all().filter(|other_us| agree(*other_us, time_us));
            same.count() * 2 <= all().count()
        };
        let best_us = all().min_by_key(|us| (is_minority(*us), us.abs_diff(used_us)))?;
        others().any(|us| agree(us, best_us)).then_some(best_us)
    }

    /// The median of the clocks, of two the earlier, without a jump that is not confirmed.
    pub(super) fn cautious_us(&self) -> i64 {
        let mut times = Vec::from_iter(self.witnesses.iter().map(|one| one.time_us));
        times.push(self.wall_us);
        times.sort_unstable();
        let median_us = times[(times.len() - 1) / 2];
        if !agree(median_us, self.wall_us) {
            median_us
        } else if self.is_unconfirmed() {
            self.expected_us
        } else {
            self.wall_us
        }
    }

    /// The largest distance to another clock; positive if this one is ahead.
    pub(super) fn offset_us(&self) -> i64 {
        let offsets = (self.witnesses.iter()).map(|one| self.wall_us.saturating_sub(one.time_us));
        offsets.max_by_key(|us| us.unsigned_abs()).unwrap_or(0)
    }

    /// The reason why the clock of the node `me` is not trusted. It has no time, so it stays the same.
    pub(super) fn doubt(&self, me: &str) -> Option<String> {
        const HELD: &str = "retention, snapshot expiry and orphan removal wait";
        let differences = Vec::from_iter(self.dissenters().map(|one| {
            let ahead_us = self.wall_us.saturating_sub(one.time_us);
            let side = if ahead_us > 0 { "ahead of" } else { "behind" };
            format!("{} {side} {}", rounded(ahead_us), one.name)
        }));
        if !differences.is_empty() {
            return Some(format!(
                "the clock of {me} is {}, limit {}: {HELD} until the clocks agree; synchronize them, for example with NTP",
                differences.join(" and "),
                rounded(TOLERANCE_US)
            ));
        }
        self.is_unconfirmed().then(|| {
            format!(
                "the clock of {me} has jumped {} ahead, limit {} while it runs and {} since its last run: {HELD}; \
                 correct the clock or, if it is right, run `watershed cluster confirm-time`",
                rounded(self.wall_us.saturating_sub(self.expected_us)),
                rounded(JUMP_US_MAX),
                rounded(DOWNTIME_US_MAX)
            )
        })
    }
}

/// `5 minutes`.
fn rounded(span_us: i64) -> String {
    let span_us = span_us.saturating_abs();
    let units = [(DAY_US, "day"), (60 * MINUTE_US, "hour")].into_iter();
    let mut units = units.filter(|(unit_us, _)| span_us > unit_us + unit_us / 4 * 3);
    let (unit_us, unit) = units.next().unwrap_or((MINUTE_US, "minute"));
    match span_us.saturating_add(unit_us / 2) / unit_us {
        1 => format!("1 {unit}"),
        count => format!("{count} {unit}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i64 = 20_000 * DAY_US;
    const YEAR: i64 = 365 * DAY_US;

    /// The offsets from the right time: of this clock, and of the others with whether they can confirm.
    fn readings(own_us: i64, others: &[(i64, bool)]) -> Readings {
        let witness = |(at, (offset_us, can_confirm)): (usize, &(i64, bool))| Witness {
            name: format!("node {}", at + 2),
            time_us: NOW + offset_us,
            can_confirm: *can_confirm,
        };
        Readings {
            wall_us: NOW + own_us,
            expected_us: NOW,
            witnesses: others.iter().enumerate().map(witness).collect(),
        }
    }

    fn doubt(readings: &Readings) -> String {
        readings.doubt("node 1").unwrap_or_default()
    }

    #[test]
    fn any_difference_is_a_doubt() {
        let near = readings(TOLERANCE_US, &[(0, true), (0, false)]);
        assert_eq!(doubt(&near), "");
        assert_eq!(near.cautious_us(), near.wall_us);
        for (own_us, text) in [
            (5 * MINUTE_US, "is 5 minutes ahead of node 2 and 5 minutes"),
            (-YEAR, "is 365 days behind node 2 and"),
        ] {
            let wrong = readings(own_us, &[(0, true), (0, true)]);
            assert!(doubt(&wrong).contains(text), "{}", doubt(&wrong));
            assert_eq!(wrong.cautious_us(), NOW);
            assert_eq!((wrong.offset_us(), wrong.is_new_start()), (own_us, false));
            let right = readings(0, &[(0, true), (own_us, true)]);
            assert!(doubt(&right).contains("node 3, limit 1 minute"));
            assert_eq!(right.cautious_us(), NOW);
        }
        let of_two = readings(120 * MINUTE_US, &[(0, false)]);
        assert!(doubt(&of_two).contains("2 hours ahead of"));
        assert_eq!(of_two.cautious_us(), NOW);
    }

    #[test]
    fn majority_outvotes_and_a_jump_wins_no_tie() {
        let elected = |own_us, others: &[i64], used_us| {
            let others = Vec::from_iter(others.iter().map(|us| (*us, true)));
            let elected_us = readings(own_us, &others).elected_us(NOW + used_us);
            elected_us.map(|us| us - NOW)
        };
        for wrong in [YEAR, -YEAR, 5 * MINUTE_US] {
            for used_us in [0, wrong] {
                assert_eq!(elected(wrong, &[0, 0], used_us), Some(0));
                assert_eq!(elected(0, &[0, wrong], used_us), Some(0));
                assert_eq!(elected(0, &[0], used_us), Some(0), "for the next jump");
                assert_eq!(elected(wrong, &[], used_us), None);
            }
            assert_eq!(elected(wrong, &[0], 0), Some(0));
            assert_eq!(elected(0, &[wrong], 0), None);
            assert_eq!(elected(wrong, &[0, -wrong], 0), Some(0));
        }
        assert_eq!(elected(-YEAR, &[0], -3 * DAY_US), Some(0), "after a stop");
    }

    #[test]
    fn jump_needs_a_node_that_did_not_jump() {
        assert_eq!(doubt(&readings(JUMP_US_MAX, &[])), "");
        for others in [&[][..], &[(YEAR, false), (YEAR, false)]] {
            let jumped = readings(YEAR, others);
            assert!(doubt(&jumped).contains("has jumped 365 days ahead"));
            assert_eq!((jumped.cautious_us(), jumped.is_new_start()), (NOW, false));
        }
        let confirmed = readings(YEAR, &[(YEAR, false), (YEAR, true)]);
        assert_eq!(doubt(&confirmed), "");
        assert!(confirmed.is_new_start());
        assert!(readings(-YEAR, &[]).is_new_start());
        assert!(!readings(JUMP_US_MAX, &[]).is_new_start(), "steps add up");
    }

    #[test]
    fn start_believes_a_holiday_but_no_refused_time() {
        let expected = |refused_us: Option<i64>, offset_us| {
            let last = LastRun {
                trusted_us: NOW,
                refused_us: refused_us.map(|us| NOW + us),
            };
            last.expected_us(NOW + offset_us) - NOW
        };
        assert_eq!(expected(None, DOWNTIME_US_MAX), DOWNTIME_US_MAX);
        assert_eq!(expected(None, DOWNTIME_US_MAX + 1), 0);
        assert_eq!(expected(None, -YEAR), -YEAR);
        assert_eq!(expected(Some(2 * DAY_US), 2 * DAY_US + 1), 0);
        assert_eq!(expected(Some(2 * DAY_US), DAY_US), DAY_US);
    }
}
