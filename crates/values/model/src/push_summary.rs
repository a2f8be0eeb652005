//! Says when a process pushed profiles, and how long they lasted. Blocks store such summaries, and the coverage query returns them.

/// A gap of up to this length between two profiles of a process still counts as continuous profiling. Only a longer gap can count as a
/// pause.
pub const CONTINUOUS_PROFILING_GAP_MAX_MS: i64 = 120_000;

/// A summary of consecutive pushes of one process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PushSummary {
    /// When the first of the summarised profiles began, in Unix milliseconds.
    pub first_ms: i64,
    /// When the last of the summarised profiles began, in Unix milliseconds.
    pub last_ms: i64,
    /// The latest end of any of the summarised profiles, in Unix milliseconds.
    pub end_ms: i64,
    /// Number of pushes.
    pub pushes: u64,
    /// The number of summarised pushes whose profile has a known duration.
    pub timed_pushes: u64,
    /// The total duration of the summarised profiles, in nanoseconds. Profiles of unknown duration add nothing.
    pub duration_ns: i64,
}

impl PushSummary {
    /// Creates the summary of a single push. A duration of 0 or less is treated as unknown.
    #[inline]
    pub fn from_single_profile(start_ms: i64, duration_ns: i64) -> Self {
        let duration_ns = duration_ns.max(0);
        let end_ms = start_ms.saturating_add(duration_ns / 1_000_000);
        Self {
            first_ms: start_ms,
            last_ms: start_ms,
            end_ms,
            pushes: 1,
            timed_pushes: u64::from(duration_ns > 0),
            duration_ns,
        }
    }

    /// Merges `next` into this summary of pushes if possible, and returns whether it did. `next` must not begin before this summary.
    ///
    /// Both must begin in the same time bucket, such as the same minute if `time_bucket_ms` is 60,000. In addition, `next` must begin at
    /// most two minutes after this summary ends.
    #[inline]
    pub fn try_merge_next(&mut self, next: &Self, time_bucket_ms: i64) -> bool {
        let belongs = next.first_ms.abs_diff(self.first_ms)
            < (time_bucket_ms - self.first_ms.rem_euclid(time_bucket_ms)) as u64
            && next.first_ms <= self.end_ms.saturating_add(CONTINUOUS_PROFILING_GAP_MAX_MS);
        if belongs {
            self.absorb(next);
        }
        belongs
    }

    /// Adds other pushes to this summary, whatever their times.
    #[inline]
    pub fn absorb(&mut self, other: &Self) {
        self.first_ms = self.first_ms.min(other.first_ms);
        self.last_ms = self.last_ms.max(other.last_ms);
        self.end_ms = self.end_ms.max(other.end_ms);
        self.pushes += other.pushes;
        self.timed_pushes += other.timed_pushes;
        self.duration_ns = self.duration_ns.saturating_add(other.duration_ns);
    }
}
