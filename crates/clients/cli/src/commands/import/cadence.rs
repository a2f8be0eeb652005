//! Works out which series belong to one process, and how long each profile lasted. Pyroscope's API reports neither, so both are inferred
//! from the timestamps and IDs of the pushed profiles.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::plan::Unit;

/// To detect a pause in profiling, the time between two pushes is compared with this many earlier and this many later gaps.
const NEIGHBOURS: usize = 8;
/// If a process pushed only twice, the gap between the two pushes counts as the profile's duration up to this length. A longer gap counts
/// as a pause in profiling.
const LONE_GAP_MAX_MS: i64 = 120_000;

/// The profiles that the source server has for one series at one timestamp.
#[derive(Clone, Debug, Default)]
pub(super) struct Arrival {
    pub(super) time_ms: i64,
    /// The number of profiles at this time. More than 1 if several processes have the same labels.
    pub(super) profiles: u64,
    /// The id of one of the profiles. Empty if the source server does not report it.
    pub(super) id: String,
}

/// A summary of the pushes of one process in one time step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct StepPushes {
    /// The time of the first push.
    pub(super) time_ms: i64,
    /// The time that the pushes cover; 0 = unknown.
    pub(super) duration_ns: i64,
    pub(super) profiles: u64,
}

/// Returns the end of the time step that contains `time_ms`, by rounding up to a multiple of `step_ms`. A step includes its end but not its
/// start.
pub(super) fn step_of(time_ms: i64, step_ms: i64) -> i64 {
    time_ms + (-time_ms).rem_euclid(step_ms)
}

/// Returns the names of the labels that were set on single samples and not on a whole process.
///
/// The source server splits one pushed profile into several series by these labels. So if two series contain the same profile (same
/// timestamp and ID), the labels in which they differ are sample labels.
pub(super) fn sample_labels<'a>(units: impl Iterator<Item = (&'a Unit, &'a [Arrival])>) -> BTreeSet<String> {
    let mut first_of = HashMap::new();
    let mut names = BTreeSet::new();
    for (at, (unit, arrivals)) in units.enumerate() {
        let mut siblings = BTreeMap::new();
        for arrival in arrivals.iter().filter(|arrival| !arrival.id.is_empty()) {
            let (first_at, first) = *first_of.entry((arrival.time_ms, &arrival.id)).or_insert((at, unit));
            siblings.insert(first_at, first);
        }
        names.extend(siblings.into_values().flat_map(|sibling| unit.differences(sibling)).map(str::to_owned));
    }
    names
}

/// Counts the profiles of one process and adds up their durations, for each interval of `step_ms`. Each profile is assumed to last until
/// the next push, unless profiling paused in between.
pub(super) fn steps<'a>(arrivals: impl Iterator<Item = &'a Arrival>, step_ms: i64) -> BTreeMap<i64, StepPushes> {
    // One push can appear in several series, but must be counted once.
    let mut pushes: BTreeMap<i64, u64> = BTreeMap::new();
    for arrival in arrivals {
        let profiles = pushes.entry(arrival.time_ms).or_default();
        *profiles = arrival.profiles.max(*profiles);
    }
    let times: Vec<i64> = pushes.keys().copied().collect();
    let gaps: Vec<i64> = times.windows(2).map(|pair| pair[1] - pair[0]).collect();
    let mut steps: BTreeMap<i64, StepPushes> = BTreeMap::new();
    for (at, (time_ms, profiles)) in pushes.into_iter().enumerate() {
        // Estimate a profile's duration as the time until the next push. If profiling was paused in that time, use the gap before this push
        // instead, or else the gap after the next push.
        let candidates = [Some(at), at.checked_sub(1), Some(at + 1)];
        let duration_ms = candidates.into_iter().flatten().find_map(|at| regular_gap(&gaps, at)).unwrap_or_default();
        let step = steps.entry(step_of(time_ms, step_ms)).or_insert(StepPushes { time_ms, ..StepPushes::default() });
        step.duration_ns = step.duration_ns.saturating_add(duration_ms.saturating_mul(1_000_000));
        step.profiles += profiles;
    }
    steps
}

/// Returns the time between two pushes, `gaps[at]`, or `None` if it is a pause in profiling. It is a pause if it is more than 1.5 times as
/// long as every nearby gap. This tolerates a changed push interval, and the uneven gaps of several processes with the same labels.
fn regular_gap(gaps: &[i64], at: usize) -> Option<i64> {
    let gap = *gaps.get(at)?;
    let nearby = (at.saturating_sub(NEIGHBOURS)..gaps.len().min(at + NEIGHBOURS + 1)).filter(|other| *other != at);
    let longest = nearby.map(|other| gaps[other] * 3 / 2).max().unwrap_or(LONE_GAP_MAX_MS);
    (gap <= longest).then_some(gap)
}

#[cfg(test)]
mod tests {
    use flamelake_api::types::v1::{LabelPair, Labels};

    use super::super::plan::units;
    use super::*;

    fn arrivals(seconds: &[i64], id: &str) -> Vec<Arrival> {
        seconds.iter().map(|second| Arrival { time_ms: second * 1000, profiles: 1, id: id.to_owned() }).collect()
    }

    /// For each step of a minute: the first push and the duration in seconds, and the number of pushes.
    fn minutes(seconds: &[i64]) -> Vec<(i64, i64, u64)> {
        let show = |step: StepPushes| (step.time_ms / 1000, step.duration_ns / 1_000_000_000, step.profiles);
        steps(arrivals(seconds, "").iter(), 60_000).into_values().map(show).collect()
    }

    #[test]
    fn a_step_lasts_as_long_as_its_pushes() {
        assert_eq!(minutes(&[45, 60, 75, 90, 105, 120, 135]), [(45, 30, 2), (75, 60, 4), (135, 15, 1)]);
        assert_eq!(minutes(&[10, 20, 20, 30, 100, 110]), [(10, 30, 3), (100, 20, 2)], "a restart");
        assert_eq!(minutes(&[40, 50, 60, 120, 180]), [(40, 80, 3), (120, 60, 1), (180, 60, 1)], "a new interval");
        assert_eq!(minutes(&[1, 2, 31, 32, 61, 62, 91])[0], (1, 60, 4), "two processes");
        assert_eq!(minutes(&[5]), [(5, 0, 1)]);
        assert_eq!(minutes(&[5, 905]), [(5, 0, 1), (905, 0, 1)]);
    }

    #[test]
    fn labels_that_differ_within_a_push_belong_to_samples() {
        let set = |pod: &str, handler: &str| {
            let pairs = [("__profile_type__", "a:b:c::"), ("pod", pod), ("handler", handler)].into_iter();
            let pairs = pairs.filter(|(_, value)| !value.is_empty());
            Labels { labels: pairs.map(|(name, value)| LabelPair { name: name.into(), value: value.into() }).collect() }
        };
        let units = units(vec![set("a", "x"), set("b", "x"), set("b", "")]).unwrap();
        let found = |ids: [&str; 3]| {
            let arrivals = ids.map(|id| arrivals(&[10], id));
            sample_labels(units.iter().zip(arrivals.iter().map(Vec::as_slice))).into_iter().collect::<Vec<_>>()
        };
        assert_eq!(found(["1", "2", "2"]), ["handler"]);
        assert!(found(["", "", ""]).is_empty());
    }
}
