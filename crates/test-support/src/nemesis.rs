//! Chooses the requests that fail, and their faults, from a seed.

use std::time::Duration;

use crate::proxy::{Fault, ProxiedRequest};

/// One request in four goes wrong.
pub fn storage_faults(
    seed: u64,
    request_max: Duration,
) -> impl FnMut(&ProxiedRequest) -> Option<Fault> + Send {
    let mut random = fastrand::Rng::with_seed(seed);
    move |_| match random.u64(..28) {
        0 => Some(Fault::Refused(500)),
        1 => Some(Fault::Refused(503)),
        2 | 3 => Some(Fault::Applied(500)),
        4 => Some(Fault::CutBefore),
        5 => Some(Fault::CutAfter),
        6 => Some(Fault::Slow(if random.u64(..).is_multiple_of(4) {
            request_max * 2
        } else {
            request_max / 5
        })),
        _ => None,
    }
}

/// One request in three goes wrong; of commits every second, also with storms of 409.
pub fn catalog_faults(
    seed: u64,
    request_max: Duration,
) -> impl FnMut(&ProxiedRequest) -> Option<Fault> + Send {
    let mut random = fastrand::Rng::with_seed(seed);
    // The first commit meets a storm: a slow run has too few commits to draw one.
    let mut storm = 3;
    move |request| {
        let is_commit = request.method == "POST"
            && request
                .path
                .rsplit_once("/tables/")
                .is_some_and(|(_, name)| name.starts_with("events"));
        if is_commit && storm > 0 {
            storm -= 1;
            return Some(Fault::Refused(409));
        }
        match random.u64(..if is_commit { 18 } else { 21 }) {
            0 => Some(Fault::Refused(500)),
            1 => Some(Fault::Refused(503)),
            2 => Some(Fault::Applied(500)),
            3 => Some(Fault::Applied(503)),
            4 => Some(Fault::CutBefore),
            5 => Some(Fault::CutAfter),
            6 => Some(Fault::Slow(if random.u64(..).is_multiple_of(3) {
                request_max * 2
            } else {
                request_max / 5
            })),
            7 if is_commit => Some(Fault::Applied(409)),
            8 if is_commit => {
                storm = random.u64(..4);
                Some(Fault::Refused(409))
            }
            _ => None,
        }
    }
}
