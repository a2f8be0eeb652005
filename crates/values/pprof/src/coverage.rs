//! The start time, duration and sampling period of the profiles that make up a merged profile. Partial results carry them in the
//! corresponding pprof fields.

use crate::scan::ScannedProfile;

/// Start, duration and period of a set of profiles, combined as `go tool pprof` does when it merges files. 0 = unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProfileTimeMetadata {
    /// Start of the earliest profile, nanoseconds since the epoch.
    pub time_nanos: i64,
    /// Total duration of all profiles, in nanoseconds.
    pub duration_nanos: i64,
    /// The longest sampling period.
    pub period: i64,
}

impl ProfileTimeMetadata {
    /// Combines the timing of further profiles with this one. It keeps the earliest start and the longest period, and adds up the
    /// durations.
    pub fn add(&mut self, other: Self) {
        if self.time_nanos == 0 || (other.time_nanos != 0 && other.time_nanos < self.time_nanos) {
            self.time_nanos = other.time_nanos;
        }
        self.duration_nanos = self.duration_nanos.saturating_add(other.duration_nanos.max(0));
        self.period = self.period.max(other.period);
    }

    pub(crate) fn from_profile(profile: &ScannedProfile) -> Self {
        let ScannedProfile { time_nanos, duration_nanos, period, .. } = *profile;
        Self { time_nanos, duration_nanos, period }
    }
}
