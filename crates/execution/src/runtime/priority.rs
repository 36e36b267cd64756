//! Decides whether queries have a low priority at the moment.
//!
//! Niceness should put queries behind this node's writes, but it puts them behind all other programs
//! too. So it does not apply while those take the cores and the node writes little.

use std::fs;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// A decision lasts this long. The kernel counts CPU time in ticks of 10 ms.
const WINDOW: Duration = Duration::from_millis(200);
/// Fewer events need so little CPU that the writes get it at an equal priority too.
const WRITTEN_PER_SECOND_MIN: f64 = 10_000.0;
/// The machine is busy if other programs leave less than this share of the node's cores.
const LEFT_SHARE_MIN: f64 = 0.75;

static PRIORITY: OnceLock<Priority> = OnceLock::new();

struct Priority {
    cores: usize,
    written_events: fn() -> u64,
    last: Mutex<Sample>,
    is_low: AtomicBool,
}

/// Starts deciding. Before that the priority is never low.
pub(super) fn observe(cores: usize, written_events: fn() -> u64) {
    PRIORITY.get_or_init(|| Priority {
        cores,
        written_events,
        last: Mutex::new(Sample::take(written_events())),
        is_low: AtomicBool::new(false),
    });
}

pub(super) fn is_low() -> bool {
    let Some(priority) = PRIORITY.get() else {
        return false;
    };
    if let Some(mut last) = priority.last.try_lock()
        && last.at.elapsed() >= WINDOW
    {
        let next = Sample::take((priority.written_events)());
        let is_low = next.lowers(&last, priority.cores);
        priority.is_low.store(is_low, Ordering::Relaxed);
        *last = next;
    }
    priority.is_low.load(Ordering::Relaxed)
}

#[derive(Clone, Copy)]
struct Sample {
    at: Instant,
    written_events: u64,
    ticks: Option<Ticks>,
}

/// The time of the CPUs that this process may use.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Ticks {
    cpus: u32,
    all: u64,
    /// Idle, or used by this process.
    left: u64,
}

impl Sample {
    fn take(written_events: u64) -> Self {
        let [machine, own, status] = ["/proc/stat", "/proc/self/stat", "/proc/self/status"]
            .map(|path| fs::read_to_string(path).unwrap_or_default());
        Self {
            at: Instant::now(),
            written_events,
            ticks: Ticks::parse(&machine, &own, &status),
        }
    }

    #[allow(clippy::cast_precision_loss, reason = "the differences are small")]
    fn lowers(&self, before: &Self, cores: usize) -> bool {
        let written = self.written_events.saturating_sub(before.written_events) as f64;
        let is_writing = written >= WRITTEN_PER_SECOND_MIN * (self.at - before.at).as_secs_f64();
        let is_busy = self.ticks.zip(before.ticks).is_some_and(|(now, before)| {
            let left = now.left.saturating_sub(before.left) as f64 * f64::from(now.cpus);
            left < LEFT_SHARE_MIN * cores as f64 * now.all.saturating_sub(before.all) as f64
        });
        is_writing || !is_busy
    }
}

impl Ticks {
    /// The formats are those of proc(5).
    fn parse(machine: &str, own: &str, status: &str) -> Option<Self> {
        let numbers = |text: &str, skipped, count| {
            let fields = text.split_whitespace().skip(skipped).take(count);
            fields
                .map(|field| field.parse().ok())
                .collect::<Option<Vec<u64>>>()
        };
        let mask = status.split_once("Cpus_allowed:")?.1.lines().next()?;
        let mask = Vec::from_iter(mask.chars().rev().filter_map(|digit| digit.to_digit(16)));
        let mut ticks = Self {
            left: numbers(own.rsplit_once(')')?.1, 11, 2)?.iter().sum(),
            ..Self::default()
        };
        for line in machine.lines() {
            if let Some((cpu, times)) = line.split_once(' ')
                && let Some(Ok(cpu)) = cpu.strip_prefix("cpu").map(str::parse::<usize>)
                && (mask.get(cpu / 4)).is_some_and(|digit| digit & (1 << (cpu % 4)) != 0)
            {
                // The time that a hypervisor takes follows these, and does not depend on niceness.
                let times = numbers(times, 0, 7)?;
                let (idle, waiting) = (times.get(3)?, times.get(4)?);
                ticks.cpus += 1;
                ticks.all += times.iter().sum::<u64>();
                ticks.left += idle + waiting;
            }
        }
        Some(ticks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_are_those_of_the_allowed_cpus() {
        let machine = "cpu  9 9 9 9 9 9 9 9 9 9\ncpu0 9 9 9 9 9 9 9 9 9 9\n\
            cpu1 10 1 2 30 4 0 3 99 0 0\ncpu32 20 0 0 5 0 0 0 99 0 0\nintr 7 7\n";
        let own = "7 (a) b) S 1 7 7 0 -1 4194304 100 0 0 0 11 2 50 50 20 0";
        let status = "Name:\ta\nCpus_allowed:\t1,00000002\nCpus_allowed_list:\t1,32\n";
        let (cpus, all, left) = (2, 75, 52);
        let ticks = Ticks::parse(machine, own, status);
        assert_eq!(ticks, Some(Ticks { cpus, all, left }));
        assert_eq!(Ticks::parse("", "", ""), None);
    }

    #[test]
    fn priority_is_low_unless_others_take_the_cores_and_little_is_written() {
        let before = Sample {
            at: Instant::now(),
            written_events: 0,
            ticks: Some(Ticks::default()),
        };
        for (cpus, left, written_events, is_low) in [
            (2, 200, 0, true),
            (2, 160, 0, true),
            (2, 100, 0, false),
            (2, 10, 9_000, false),
            (2, 10, 11_000, true),
            // A container with two of the machine's cores.
            (64, 3_200, 0, true),
            (64, 100, 0, false),
        ] {
            let all = 100 * u64::from(cpus);
            let next = Sample {
                at: before.at + Duration::from_secs(1),
                written_events,
                ticks: Some(Ticks { cpus, all, left }),
            };
            assert_eq!(next.lowers(&before, 2), is_low, "{left} of {all}");
        }
    }
}
