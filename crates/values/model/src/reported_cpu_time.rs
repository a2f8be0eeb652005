//! Recognises CPU time that no machine can have spent, because the profile's values are in another unit (docs/ingest.md#what-a-value-means).
//!
//! The result is only a warning, because the right unit is unknown.

use crate::{SECOND_NS, format_duration_in_words};

/// The largest machines have fewer cores than this.
const CORES_MAX: f64 = 2048.0;
/// The most CPU time that is plausible in a profile without a duration. It is what 48 cores use in half an hour.
const UNTIMED_PROFILE_NS_MAX: f64 = 86_400e9;

/// The CPU time in some profiles of one process.
#[derive(Clone, Copy, Debug)]
pub struct ReportedCpuTime {
    /// The sum of the CPU time, in nanoseconds.
    pub cpu_ns: f64,
    /// The sum of the profiles' durations, in nanoseconds. 0 = unknown.
    pub duration_ns: i64,
    /// The number of profiles.
    pub profiles: u64,
}

impl ReportedCpuTime {
    /// Returns a warning if the CPU time is implausible. It is the rest of a sentence whose subject is the profile.
    pub fn warn_if_implausible(self) -> Option<String> {
        let amount = if self.duration_ns > 0 {
            // A very short profile can have one sample that is much longer than the profile itself.
            let cores = self.cpu_ns / self.duration_ns.max(SECOND_NS) as f64;
            (cores > CORES_MAX).then(|| format!("{cores:.0} busy cores, which is more than a machine has"))?
        } else {
            let each_ns = self.cpu_ns / self.profiles.max(1) as f64;
            let time = || format_duration_in_words(each_ns as i64);
            (each_ns > UNTIMED_PROFILE_NS_MAX).then(|| format!("{} of CPU time, which is unlikely", time()))?
        };
        Some(format!(
            "claims {amount}. Check its unit, sample rate and duration. If its counts are sums of periods, as stackcollapse-perf.pl \
             writes them, push the output of `perf script` instead"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warn(cpu_seconds: f64, duration_ns: i64, profiles: u64) -> String {
        ReportedCpuTime { cpu_ns: cpu_seconds * 1e9, duration_ns, profiles }.warn_if_implausible().unwrap_or_default()
    }

    #[test]
    fn large_machines_and_long_recordings_are_believed() {
        assert_eq!(warn(1920.0 * 15.0, 15 * SECOND_NS, 1), "");
        assert_eq!(warn(0.01, 1000, 1), "");
        assert_eq!(warn(64.0 * 600.0, 0, 1), "");
        assert_eq!(warn(64.0 * 600.0 * 100.0, 0, 100), "");
    }

    #[test]
    fn periods_and_microseconds_that_were_read_as_samples_are_questioned() {
        assert!(warn(3.03 * 1e7, 0, 1).starts_with("claims 351 days of CPU time"));
        assert!(warn(10.0 * 1e4, 10 * SECOND_NS, 1).starts_with("claims 10000 busy cores"));
    }
}
