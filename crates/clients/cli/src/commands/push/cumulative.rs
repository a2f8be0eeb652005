//! Groups files with cumulative values by process, and decides which files to subtract from each other.
//!
//! Files with equal labels, types and sampling rates are sorted by their timestamps. A file belongs to the same process as an earlier file
//! if none of its values is lower. Otherwise it comes from a new process: either a restarted one, or one that runs alongside the others.

use std::collections::BTreeMap;
use std::time::Duration;

use flamelake_api::google::v1::Profile;
use flamelake_formats::Counters;

use super::counters::{cumulative_types, read_counters, states, subtract};

/// Maximum number of processes with equal labels to track while files are matched to processes. This limits memory use, because each keeps
/// its latest counters.
const PROCESSES_MAX: usize = 32;

/// The labels of a pushed profile, including `__name__`.
pub(super) type SeriesKey = BTreeMap<String, String>;

/// What to do with the cumulative values of a profile file. The `usize` of a variant is the index of an earlier file in the list of files
/// to push.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CumulativeHandling {
    /// The values are sent unchanged, because there is no earlier file to subtract.
    Whole,
    /// The values are not stored. They only serve as the baseline that is subtracted from the next file.
    Baseline,
    /// The values of the earlier file with this index are subtracted.
    Increase(usize),
    /// The process restarted after the earlier file with this index, so the values count in full.
    Restart(usize),
}

/// Decides how to handle the cumulative values of each file. `files` is the number of files, and the result is `None` for a file without
/// such values. `load` reads a file by index. It may be called twice per file, so that only a few are in memory at a time.
pub(super) fn plan(
    files: usize,
    load: impl Fn(usize) -> Option<(SeriesKey, Profile)>,
) -> Vec<Option<CumulativeHandling>> {
    let mut series: BTreeMap<_, Vec<(i64, i64, usize)>> = BTreeMap::new();
    for file in 0..files {
        let Some((key, profile)) = load(file).filter(|(_, profile)| !cumulative_types(profile).is_empty()) else {
            continue;
        };
        // Sort the files by their timestamps. Files without a timestamp are sorted by the sum of their cumulative values, which grows over
        // time.
        let order = (profile.time_nanos, read_counters(&profile).total(), file);
        series.entry((key, cumulative_types(&profile), profile.period)).or_default().push(order);
    }
    let mut treatments = vec![None; files];
    let keys: Vec<_> = series.keys().map(|(labels, types, _)| (labels.clone(), *types)).collect();
    // Check whether the sampling rate changed within a series. Files with different rates cannot be subtracted from each other. So the
    // first file of each rate only serves as the baseline for the next, and its cumulative values are not stored.
    let has_other_rates = keys.chunk_by(PartialEq::eq).flat_map(|same| same.iter().map(|_| same.len() > 1));
    for (mut order, has_other_rates) in series.into_values().zip(has_other_rates) {
        order.sort_unstable();
        let order: Vec<usize> = order.into_iter().map(|(_, _, file)| file).collect();
        let counters = order.iter().map(|file| load(*file).map(|(_, profile)| read_counters(&profile)));
        let previous = find_predecessors(counters.map(Option::unwrap_or_default));
        for (at, file) in order.iter().enumerate() {
            treatments[*file] = Some(if has_other_rates && at == 0 {
                CumulativeHandling::Baseline
            } else {
                choose(at, &previous, &order)
            });
        }
    }
    treatments
}

/// For each file, returns the index of the previous file of the same process, if there is one. `files` must be in order of time.
fn find_predecessors(files: impl Iterator<Item = Counters>) -> Vec<Option<usize>> {
    // For each process seen so far, the index and the counters of its latest file. The process that was seen most recently comes last.
    let mut latest: Vec<(usize, Counters)> = Vec::new();
    let found = files.enumerate().map(|(at, counters)| {
        let process = latest.iter().rposition(|(_, earlier)| counters.continues(earlier));
        let previous = process.map(|process| latest.remove(process).0);
        if latest.len() == PROCESSES_MAX {
            latest.remove(0);
        }
        latest.push((at, counters));
        previous
    });
    found.collect()
}

fn choose(at: usize, previous: &[Option<usize>], order: &[usize]) -> CumulativeHandling {
    if let Some(previous) = previous[at] {
        return CumulativeHandling::Increase(order[previous]);
    }
    if previous.iter().all(Option::is_none) {
        return CumulativeHandling::Whole;
    }
    // This file is the first of a new process. There are two cases:
    // - The preceding file is the last of its process: assume that the new process is a restart of that one.
    // - Otherwise, the two processes ran side by side, and the new one's start time is unknown. This file then only serves as the baseline
    //   to subtract from the next.
    let before = at.checked_sub(1).filter(|before| !previous[at..].contains(&Some(*before)));
    before.map_or(CumulativeHandling::Baseline, |before| CumulativeHandling::Restart(order[before]))
}

impl CumulativeHandling {
    /// The index of the earlier file whose profile must be passed to [`apply`](Self::apply), if one is needed.
    pub(super) fn earlier(self) -> Option<usize> {
        match self {
            Self::Whole | Self::Baseline => None,
            Self::Increase(file) | Self::Restart(file) => Some(file),
        }
    }

    /// Returns the profiles to send instead of the file, or `None` to send the file itself. Non-cumulative values keep the file's
    /// timestamp. Cumulative values are replaced by their increase since the earlier file, and get that file's timestamp.
    pub(super) fn apply(self, profile: &Profile, earlier: Option<&Profile>) -> Option<Vec<Profile>> {
        if self == Self::Whole {
            return None;
        }
        let increase = earlier.map(|earlier| {
            let counters = if matches!(self, Self::Increase(_)) { read_counters(earlier) } else { Counters::default() };
            let duration_nanos = time_between(earlier, profile);
            let time_nanos = profile.time_nanos - duration_nanos;
            Profile { time_nanos, duration_nanos, ..subtract(counters, profile) }
        });
        Some(states(profile).into_iter().chain(increase).collect())
    }

    /// Returns a message that explains how the cumulative values are handled. `earlier` is the name and the profile of
    /// the earlier file.
    pub(super) fn describe(self, profile: &Profile, earlier: Option<(&str, &Profile)>) -> String {
        let types = cumulative_types(profile).join(" and ");
        let since = earlier.map_or_else(String::new, |(name, earlier)| match time_between(earlier, profile) {
            0 => format!("since {name}"),
            nanos => format!("in the {:.1?} since {name}", Duration::from_nanos(nanos.unsigned_abs())),
        });
        match self {
            Self::Whole => format!(
                "{types} are cumulative since the start of the process, so they count in full unless the server has just received \
                 an earlier profile of it: push several files of the process in one command, or fetch the profile with ?seconds=30"
            ),
            Self::Baseline => format!("{types} are cumulative: they are subtracted from the next file, and not stored"),
            Self::Increase(_) => format!("{types} are cumulative: only their increase {since} is stored"),
            Self::Restart(_) => {
                format!("{types} are cumulative and have fallen: the process restarted {since}, so they count in full")
            }
        }
    }
}

/// The nanoseconds between two files, or 0 if one has no time.
fn time_between(earlier: &Profile, later: &Profile) -> i64 {
    if earlier.time_nanos > 0 { later.time_nanos.saturating_sub(earlier.time_nanos).max(0) } else { 0 }
}

#[cfg(test)]
mod tests {
    use flamelake_testkit::ProfileBuilder;
    use prost::Message as _;

    use super::CumulativeHandling::{Baseline, Increase, Restart, Whole};
    use super::*;

    /// A test file: its pod, its timestamp, and the delay in each of two functions.
    type File = (&'static str, i64, [i64; 2]);

    fn mutex(&(pod, time, [a, b]): &File) -> (SeriesKey, Profile) {
        let builder = ProfileBuilder::new(&[("contentions", "count"), ("delay", "nanoseconds")]);
        let bytes = builder
            .time_ns(time)
            .duration_ns(0)
            .add_sample("a", &[1, a])
            .add_sample("b", &[1, b])
            .encode_uncompressed();
        (SeriesKey::from([("pod".to_owned(), pod.to_owned())]), Profile::decode(&bytes[..]).unwrap())
    }

    fn planned(files: &[File]) -> Vec<CumulativeHandling> {
        plan(files.len(), |file| Some(mutex(&files[file]))).into_iter().flatten().collect()
    }

    #[test]
    fn files_follow_each_other_by_their_own_time_within_their_labels() {
        let files = [("a", 30, [3, 3]), ("a", 10, [1, 1]), ("b", 15, [1, 2]), ("a", 20, [2, 2])];
        assert_eq!(planned(&files), [Increase(3), Baseline, Whole, Increase(1)]);
        assert_eq!(planned(&[("a", 0, [5, 5]), ("a", 0, [1, 1])]), [Increase(1), Baseline]);
    }

    #[test]
    fn a_fall_of_any_stack_is_a_restart_unless_the_earlier_process_goes_on() {
        let restart = [("a", 10, [5, 5]), ("a", 20, [6, 6]), ("a", 30, [50, 1]), ("a", 40, [51, 7])];
        assert_eq!(planned(&restart), [Baseline, Increase(0), Restart(1), Increase(2)]);
        let two = [("a", 10, [9, 1]), ("a", 11, [1, 9]), ("a", 20, [10, 2]), ("a", 21, [2, 10])];
        assert_eq!(planned(&two), [Baseline, Baseline, Increase(0), Increase(1)]);
        assert_eq!(planned(&two[..2]), [Whole, Whole]);
    }

    #[test]
    fn a_difference_lasts_from_one_file_to_the_next() {
        let earlier = mutex(&("a", 10, [5, 5])).1;
        let later = mutex(&("a", 25, [5, 9])).1;
        let sent = |handling: CumulativeHandling| {
            let [one] = handling.apply(&later, Some(&earlier)).unwrap().try_into().unwrap();
            (one.time_nanos, one.duration_nanos, one.sample.iter().map(|sample| sample.value[1]).sum::<i64>())
        };
        assert_eq!((sent(Increase(0)), sent(Restart(0))), ((10, 15, 4), (10, 15, 14)));
        assert_eq!((Baseline.apply(&later, None), Whole.apply(&later, None)), (Some(Vec::new()), None));
    }
}
