//! Shares of actors that were watched for different times.

use super::statistics::Proportion;

/// The time that an actor had for a step, and whether it took the step in it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Watch {
    pub(super) watched_us: i64,
    pub(super) took_us: Option<i64>,
}

/// Kaplan and Meier's estimate of the share that has taken a step after each time.
pub(super) struct Curve {
    points: Vec<Point>,
    /// The times for which those were watched that did not take it, in order.
    ended_us: Vec<i64>,
    actors: usize,
    /// Half of the actors were watched at least this long.
    pub(super) usual_us: i64,
}

struct Point {
    at_us: i64,
    /// The share that has not taken the step.
    remaining: f64,
    /// Greenwood's sum: its variance, divided by its square.
    spread: f64,
}

/// The greater of the two middle values; 0 of none.
pub(super) fn median(mut times_us: Vec<i64>) -> i64 {
    match times_us.len() {
        0 => 0,
        count => *times_us.select_nth_unstable(count / 2).1,
    }
}

impl Curve {
    pub(super) fn of(watches: impl Iterator<Item = Watch>) -> Self {
        let (mut took_us, mut ended_us, mut watched_us) = (Vec::new(), Vec::new(), Vec::new());
        for one in watches {
            watched_us.push(one.watched_us);
            match one.took_us {
                Some(us) => took_us.push(us),
                None => ended_us.push(one.watched_us),
            }
        }
        took_us.sort_unstable();
        ended_us.sort_unstable();
        let actors = watched_us.len();
        let (mut points, mut gone, mut remaining, mut spread) = (Vec::new(), 0, 1.0, 0.0);
        for together in took_us.chunk_by(i64::eq) {
            let at_us = together[0];
            let waiting = (actors - gone - ended_us.partition_point(|end| *end < at_us)) as f64;
            let going = together.len() as f64;
            gone += together.len();
            remaining *= 1.0 - going / waiting;
            spread += going / (waiting * (waiting - going));
            points.push(Point {
                at_us,
                remaining,
                spread,
            });
        }
        Self {
            points,
            ended_us,
            actors,
            usual_us: median(watched_us),
        }
    }

    /// The longest time that an actor took.
    pub(super) fn longest_us(&self) -> i64 {
        self.points.last().map_or(0, |point| point.at_us)
    }

    /// The share after a time, with the number of fully watched actors that would tell as much.
    pub(super) fn after(&self, time_us: i64) -> Proportion {
        let passed = self.points.partition_point(|point| point.at_us <= time_us);
        let point = self.points[..passed].last();
        let value = 1.0 - point.map_or(1.0, |point| point.remaining);
        let size = match point {
            Some(point) if point.remaining > 0.0 => value / (point.remaining * point.spread),
            _ => (self.actors - self.ended_us.partition_point(|end| *end < time_us)) as f64,
        };
        Proportion { value, size }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn curve(watches: &[(i64, Option<i64>)]) -> Curve {
        Curve::of(watches.iter().map(|&(watched_us, took_us)| Watch {
            watched_us,
            took_us,
        }))
    }

    #[test]
    fn fully_watched_actors_give_their_plain_share() {
        let found = curve(&[
            (9, Some(1)),
            (9, Some(1)),
            (9, Some(4)),
            (9, None),
            (9, None),
        ]);
        let Proportion { value, size } = found.after(9);
        assert!((value - 0.6).abs() < 1e-12 && (size - 5.0).abs() < 1e-9);
    }

    #[test]
    fn actor_counts_only_while_it_is_watched() {
        // One of four goes after 1, and one of the two that are still watched after 5.
        let found = curve(&[(9, Some(1)), (2, None), (9, Some(5)), (9, None)]);
        let shares = [0, 1, 4, 5].map(|time_us| found.after(time_us).value);
        assert_eq!(shares, [0.0, 0.25, 0.25, 0.625]);
        assert!(found.after(5).size < 4.0);
    }
}
