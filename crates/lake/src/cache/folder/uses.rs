//! The sizes of the cached files, in least recently used order.

use std::time::{Duration, SystemTime};

use hashlink::LruCache;

/// The minimum interval between updates of a file's time, which matters only after a restart.
const TOUCH_AFTER: Duration = Duration::from_secs(600);

#[derive(Debug)]
pub(super) struct Uses {
    files: LruCache<u64, Use>,
    bytes: u64,
    bytes_max: u64,
}

#[derive(Clone, Copy, Debug)]
struct Use {
    bytes: u64,
    touched: SystemTime,
}

impl Uses {
    pub(super) fn new(bytes_max: u64) -> Self {
        Self {
            files: LruCache::new_unbounded(),
            bytes: 0,
            bytes_max,
        }
    }

    /// Adds a file; those that must go for it come back.
    pub(super) fn add(&mut self, name: u64, bytes: u64, touched: SystemTime) -> Vec<u64> {
        self.remove(name);
        self.files.insert(name, Use { bytes, touched });
        self.bytes += bytes;
        self.shrink_to(self.bytes_max)
    }

    /// Evicts files and returns their names.
    pub(super) fn shrink_to(&mut self, bytes: u64) -> Vec<u64> {
        let mut gone = Vec::new();
        while self.bytes > bytes
            && let Some((oldest, used)) = self.files.remove_lru()
        {
            self.bytes -= used.bytes;
            gone.push(oldest);
        }
        gone
    }

    /// Records a use and returns whether the file's time should be updated.
    pub(super) fn note(&mut self, name: u64, now: SystemTime) -> bool {
        let Some(used) = self.files.get_mut(&name) else {
            return false;
        };
        let is_old = now
            .duration_since(used.touched)
            .is_ok_and(|age| age >= TOUCH_AFTER);
        if is_old {
            used.touched = now;
        }
        is_old
    }

    pub(super) fn remove(&mut self, name: u64) {
        self.bytes -= self.files.remove(&name).map_or(0, |used| used.bytes);
    }

    pub(super) fn names(&self) -> Vec<u64> {
        self.files.iter().map(|(name, _)| *name).collect()
    }

    /// 0 for an unknown file.
    pub(super) fn bytes_of(&self, name: u64) -> u64 {
        self.files.peek(&name).map_or(0, |used| used.bytes)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_use_goes_first_and_a_use_is_recorded_now_and_then() {
        let (mut uses, start) = (Uses::new(30), SystemTime::UNIX_EPOCH);
        assert!((1..=3).all(|name| uses.add(name, 10, start).is_empty()));
        assert!(!uses.note(1, start + TOUCH_AFTER / 2) && uses.note(1, start + TOUCH_AFTER));
        assert!(!uses.note(1, start + TOUCH_AFTER), "touched a moment ago");
        assert_eq!(uses.add(4, 15, start), [2, 3]);
        assert_eq!((uses.bytes_of(1), uses.bytes()), (10, 25));
        uses.remove(1);
        assert_eq!(uses.add(4, 5, start), [0; 0], "written again");
        assert_eq!(uses.bytes(), 5);
    }
}
