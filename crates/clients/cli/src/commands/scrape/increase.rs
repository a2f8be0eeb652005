//! Converts the successive profiles of one program into the profiles to store. Non-cumulative values are kept as they are. Cumulative
//! values are replaced by their increase since the previous profile.
//!
//! The cumulative values of the first profile are not stored, because it is unknown how much time they cover. The same applies after a
//! change of the sampling rate, because Go then rescales old samples too. If values have clearly fallen, the process has restarted, and the
//! new values are stored in full.

use flamelake_api::google::v1::Profile;
use flamelake_formats::Counters;

use crate::commands::push::counters::{cumulative_types, read_counters, states, subtract};

/// The previous profile of one kind.
#[derive(Debug, Default)]
pub(super) struct History(Option<Previous>);

#[derive(Debug)]
struct Previous {
    counters: Counters,
    time_ns: i64,
    /// The sampling period. Profiles with different periods cannot be subtracted from each other.
    period: i64,
}

/// The result of processing one scraped profile: the profiles to push, and whether the profiled program has restarted.
#[derive(Debug, Default)]
pub(super) struct Step {
    pub(super) profiles: Vec<Profile>,
    pub(super) is_restart: bool,
}

impl History {
    /// Sets the remembered counters to 0, so that nothing is subtracted from the next profile. This is for endpoints that already return
    /// only the increase since the previous request.
    pub(super) fn reset_counters(&mut self) {
        if let Some(previous) = &mut self.0 {
            previous.counters = Counters::default();
        }
    }

    /// Records the next scraped profile, and returns the profiles to push for it.
    ///
    /// `down_ns` is the last time at which the program was unreachable, in Unix nanoseconds. If the program has restarted, its values are
    /// assumed to cover only the time after `down_ns`. Using the whole time since the previous profile would make the cost per second too
    /// low.
    pub(super) fn advance(&mut self, profile: Profile, down_ns: i64) -> Step {
        if cumulative_types(&profile).is_empty() {
            return Step { profiles: vec![profile], is_restart: false };
        }
        let counters = read_counters(&profile);
        let now_ns = profile.time_nanos;
        let mut step = Step { profiles: states(&profile).into_iter().collect(), is_restart: false };
        let previous = self.0.take().filter(|previous| previous.period == profile.period);
        if let Some(Previous { counters: earlier, time_ns: earlier_ns, .. }) = previous {
            step.is_restart =
                !counters.continues(&earlier) && (down_ns > earlier_ns || !counters.nearly_continues(&earlier));
            let (earlier, from_ns) =
                if step.is_restart { (Counters::default(), earlier_ns.max(down_ns)) } else { (earlier, earlier_ns) };
            // If the counters are all 0, this kind of profiling is switched off. Push nothing, because an empty profile
            // would suggest an idle program.
            if counters.total() > 0 {
                let duration_nanos = (now_ns - from_ns).max(1);
                step.profiles.push(Profile {
                    time_nanos: now_ns - duration_nanos,
                    duration_nanos,
                    ..subtract(earlier, &profile)
                });
            }
        }
        self.0 = Some(Previous { counters, time_ns: now_ns, period: profile.period });
        step
    }
}

#[cfg(test)]
mod tests {
    use flamelake_testkit::ProfileBuilder;
    use proptest::prelude::*;
    use prost::Message as _;

    use super::*;

    fn heap(time_ns: i64, [start, serve]: [i64; 2]) -> Profile {
        let builder = ProfileBuilder::heap().time_ns(time_ns).duration_ns(0);
        Profile::decode(
            &builder
                .add_sample("start", &[1, start, 0, 0])
                .add_sample("serve", &[1, serve, 1, 7])
                .encode_uncompressed()[..],
        )
        .unwrap()
    }

    /// The start, duration and bytes of each profile.
    fn summary(step: &Step) -> Vec<(i64, i64, i64)> {
        let bytes = |profile: &Profile| profile.sample.iter().map(|sample| sample.value[1]).sum();
        step.profiles.iter().map(|profile| (profile.time_nanos, profile.duration_nanos, bytes(profile))).collect()
    }

    #[test]
    fn a_restart_counts_in_full_from_the_time_when_the_program_was_down() {
        let mut history = History::default();
        assert_eq!(summary(&history.advance(heap(10, [50, 50]), 0)), [(10, 0, 7)]);
        // The program could not be reached for a while, but it has not restarted.
        assert_eq!(summary(&history.advance(heap(40, [50, 80]), 30)), [(40, 0, 7), (10, 30, 30)]);
        let restart = history.advance(heap(55, [49, 500]), 51);
        assert_eq!((summary(&restart), restart.is_restart), (vec![(55, 0, 7), (51, 4, 549)], true));
    }

    proptest! {
        #[test]
        fn increases_add_up_to_what_the_processes_allocated(
            processes in prop::collection::vec(prop::collection::vec(0..1000_i64, 1..6), 1..5),
        ) {
            let mut history = History::default();
            let mut time_ns = 0;
            let mut stored = 0;
            let mut allocated = 0;
            for (process, steps) in (0..).zip(&processes) {
                // Each new process starts more than 1 % lower, so that it is detected as a restart.
                let start = 1000 - 100 * process;
                let mut serve = 0;
                for step in steps {
                    time_ns += 15;
                    serve += step;
                    stored += summary(&history.advance(heap(time_ns, [start, serve]), 0)).get(1).map_or(0, |own| own.2);
                }
                allocated += start + serve;
            }
            prop_assert_eq!(stored, allocated - 1000 - processes[0][0]);
        }
    }
}
