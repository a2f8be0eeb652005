//! Remembers which profiles of a service have arrived late, so that the check for incidents reads their minutes again.

use flamelake_model::MINUTE_MS;
use flamelake_wire::pushes::LateProfiles;

/// A check that has paused for longer than this can miss late profiles.
const LATE_KEPT_MS: i64 = 30 * MINUTE_MS;

/// The late profiles of one service, with at most one entry for each minute.
#[derive(Debug, Default)]
pub(crate) struct LateArrivals(Vec<LateProfiles>);

impl LateArrivals {
    /// Notes a profile that began at `start_ms`, if it is late.
    pub(crate) fn add(&mut self, start_ms: i64, now_ms: i64) {
        if now_ms - start_ms <= LateProfiles::AFTER_MS {
            return;
        }
        let arrived_ms = now_ms - now_ms.rem_euclid(MINUTE_MS);
        self.0.retain(|late| is_kept(late, now_ms));
        match self.0.iter_mut().find(|late| late.arrived_ms == arrived_ms) {
            Some(late) => late.oldest_ms = late.oldest_ms.min(start_ms),
            None => self.0.push(LateProfiles { arrived_ms, oldest_ms: start_ms }),
        }
    }

    pub(crate) fn list(&self, now_ms: i64) -> Vec<LateProfiles> {
        self.0.iter().copied().filter(|late| is_kept(late, now_ms)).collect()
    }
}

fn is_kept(late: &LateProfiles, now_ms: i64) -> bool {
    (now_ms - late.arrived_ms).abs() < LATE_KEPT_MS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_late_profile_of_each_minute_is_kept_for_half_an_hour() {
        let mut late = LateArrivals::default();
        for (start_s, now_s) in [(6000, 6060), (5000, 6070), (4000, 6119), (5500, 6120)] {
            late.add(start_s * 1000, now_s * 1000);
        }
        let list = |now_s: i64| {
            late.list(now_s * 1000)
                .iter()
                .map(|it| [it.arrived_ms, it.oldest_ms].map(|ms| ms / 1000))
                .collect::<Vec<_>>()
        };
        assert_eq!(list(6120), [[6060, 4000], [6120, 5500]]);
        assert_eq!(list(6060 + 1800), [[6120, 5500]]);
    }
}
