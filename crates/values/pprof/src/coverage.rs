//! When the profiles behind a merged one were taken. Partial results carry it in the fields that pprof has for it.

use crate::scan::RawProfile;

/// Sums are those of `go tool pprof` when it merges files. 0 = unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    /// Start of the earliest profile, nanoseconds since the epoch.
    pub time_nanos: i64,
    /// Lengths of all profiles together, nanoseconds.
    pub duration_nanos: i64,
    /// The longest sampling period.
    pub period: i64,
}

impl Coverage {
    /// Takes in more profiles.
    pub fn add(&mut self, other: Self) {
        if self.time_nanos == 0 || (other.time_nanos != 0 && other.time_nanos < self.time_nanos) {
            self.time_nanos = other.time_nanos;
        }
        self.duration_nanos = self.duration_nanos.saturating_add(other.duration_nanos.max(0));
        self.period = self.period.max(other.period);
    }

    pub(crate) fn of(profile: &RawProfile) -> Self {
        let RawProfile { time_nanos, duration_nanos, period, .. } = *profile;
        Self { time_nanos, duration_nanos, period }
    }
}
