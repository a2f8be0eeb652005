//! Generates the load: which pod sends which profile at which time.
//!
//! Each pod sends a CPU profile every 15 s and a heap profile every minute, up to the present. Halfway through, each service is replaced by
//! a new version, one pod after the other. The content of a profile depends only on the recorded pprof files, the seed and the profile's
//! index in the load.

use std::time::{SystemTime, UNIX_EPOCH};

use flamelake_api::push::v1::{PushRequest, RawProfileSeries, RawSample};
use flamelake_api::types::v1::LabelPair;
use prost::Message as _;
use prost::bytes::Bytes;
use rand::SeedableRng as _;
use rand::rngs::StdRng;

use crate::population::{CpuPopulation, HeapPopulation};
use crate::program::{CPU, HEAP, ServiceBuild};

/// The default number of profiles, which is what 60 pods send in 15 minutes.
pub(crate) const STANDARD_PROFILES: usize = 4500;
/// The number of pods in the standard load.
pub(crate) const STANDARD_PODS: usize = 60;
pub(crate) const HOUR_NS: i64 = 3_600_000_000_000;
/// How often each pod sends a CPU profile.
pub(crate) const INTERVAL_NS: i64 = 15_000_000_000;
/// Each pod sends one heap profile per `HEAP_EVERY` CPU profiles.
const HEAP_EVERY: usize = 4;
/// The name of a service that exists in every load. `POD` is the name of its first pod.
pub(crate) const SERVICE: &str = "checkout";
pub(crate) const POD: &str = "checkout-pod-0";
/// The values of the label `version` before and after the simulated deployment.
pub(crate) const VERSIONS: [&str; 2] = ["1.2.3", "1.3.0"];

/// Returns the current time in nanoseconds since the Unix epoch.
#[allow(clippy::disallowed_methods, reason = "a tool outside of the server")]
pub(crate) fn now_ns() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_nanos()).unwrap_or(i64::MAX)
}

/// How many profiles are sent, and how they are spread over services and time. All numbers are at least 1.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LoadShape {
    pub(crate) profiles: usize,
    /// The number of services. The first two are named `checkout` and `billing`; further ones add a number to these names.
    pub(crate) services: usize,
    /// The number of pods of each service.
    pub(crate) pods: usize,
    /// If set, the profiles are spread evenly over this many hours. Otherwise each pod sends a CPU profile every 15 s.
    pub(crate) hours: Option<u32>,
}

/// One profile that the load will send: its sender, its type and its time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ScheduledProfile {
    /// The index of the profile in the load, which seeds its random samples.
    number: usize,
    service: usize,
    pod: usize,
    version: u8,
    is_heap: bool,
    time_ns: i64,
}

impl LoadShape {
    /// The time range that covers all profiles, in milliseconds.
    pub(crate) fn range_ms(&self, now_ns: i64) -> (i64, i64) {
        let rounds = self.rounds();
        ((now_ns - rounds as i64 * self.round_ns(rounds)) / 1_000_000, now_ns / 1_000_000)
    }

    /// Returns the schedule of all profiles of the load, sorted by time.
    pub(crate) fn schedule(&self, now_ns: i64) -> Vec<ScheduledProfile> {
        let rounds = self.rounds();
        let senders = self.services * self.pods;
        let round_ns = self.round_ns(rounds);
        let slot = |(number, (round, sender, is_heap)): (usize, (usize, usize, bool))| {
            let service = sender % self.services;
            let pod = sender / self.services;
            // In each round, every pod sends one CPU profile. Spread the pods' send times evenly over the round.
            let time_ns = now_ns - (round as i64 + 1) * round_ns + sender as i64 * (round_ns / senders as i64);
            let version = u8::from(rounds - round > rounds / 2 + pod % rounds.div_ceil(4));
            ScheduledProfile { number, service, pod, version, is_heap, time_ns }
        };
        let mut slots: Vec<_> = self.turns().enumerate().map(slot).collect();
        slots.sort_by_key(|slot| slot.time_ns);
        slots
    }

    /// Yields `(round, pod index, is_heap)` for each profile. In one round, every pod sends one CPU profile. Round 0 is the most recent.
    fn turns(&self) -> impl Iterator<Item = (usize, usize, bool)> {
        let senders = self.services * self.pods;
        let all = (0usize..).flat_map(move |round| {
            (0..senders).flat_map(move |sender| [(round, sender, false), (round, sender, true)])
        });
        all.filter(|(round, sender, is_heap)| !is_heap || (round + sender).is_multiple_of(HEAP_EVERY))
            .take(self.profiles)
    }

    fn rounds(&self) -> usize {
        self.turns().last().map_or(1, |(round, ..)| round + 1)
    }

    fn round_ns(&self, rounds: usize) -> i64 {
        self.hours.map_or(INTERVAL_NS, |hours| i64::from(hours) * HOUR_NS / rounds as i64)
    }
}

/// The programs that the simulated services run. Each is built from a recorded pprof file. If there are several CPU or heap recordings, the
/// services use them in turn.
#[derive(Debug)]
pub(crate) struct SimulatedFleet {
    /// The CPU stacks of each recorded program. There is at least one.
    pub(crate) cpu: Vec<CpuPopulation>,
    /// The allocation stacks of each recorded program. There is at least one.
    pub(crate) heap: Vec<HeapPopulation>,
    pub(crate) seed: u64,
}

/// An encoded push of one profile.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) body: Bytes,
    /// The total CPU time in the profile, in nanoseconds. It is 0 for a heap profile.
    pub(crate) cpu_ns: i64,
}

impl SimulatedFleet {
    /// Generates the push request for each scheduled profile, using all cores. The requests are in the order of `slots`.
    pub(crate) fn generate_requests(&self, slots: &[ScheduledProfile]) -> Vec<Request> {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        std::thread::scope(|scope| {
            let workers: Vec<_> = slots
                .chunks(slots.len().div_ceil(threads).max(1))
                .map(|chunk| scope.spawn(move || chunk.iter().map(|slot| self.request(slot)).collect::<Vec<_>>()))
                .collect();
            workers.into_iter().flat_map(|worker| worker.join().expect("generating does not panic")).collect()
        })
    }

    fn request(&self, slot: &ScheduledProfile) -> Request {
        let ScheduledProfile { service, version, .. } = *slot;
        let mut rng = StdRng::seed_from_u64(self.seed.rotate_left(32) ^ slot.number as u64);
        let (kind, recording, samples) = if slot.is_heap {
            let population = &self.heap[service % self.heap.len()];
            (&HEAP, &population.recording, population.sample(&mut rng))
        } else {
            let population = &self.cpu[service % self.cpu.len()];
            (&CPU, &population.recording, population.sample(&mut rng))
        };
        let cpu_ns = if slot.is_heap { 0 } else { samples.iter().map(|(_, values)| values[1]).sum() };
        let raw_profile = ServiceBuild { recording, service, version }.encode_pprof(kind, samples, slot.time_ns).into();
        let samples = vec![RawSample { raw_profile, id: String::new() }];
        let series = vec![RawProfileSeries { labels: labels(slot), samples, annotations: Vec::new() }];
        Request { body: PushRequest { series }.encode_to_vec().into(), cpu_ns }
    }
}

fn labels(slot: &ScheduledProfile) -> Vec<LabelPair> {
    let name = [SERVICE, "billing"][slot.service % 2];
    let service = if slot.service < 2 { name.to_owned() } else { format!("{name}-{}", slot.service / 2) };
    let mut labels = vec![
        ("__name__", if slot.is_heap { "memory" } else { "process_cpu" }.to_owned()),
        ("pod", format!("{service}-pod-{}", slot.pod)),
        ("service_name", service),
        ("namespace", "shop".to_owned()),
        ("region", if slot.pod.is_multiple_of(2) { "eu" } else { "us" }.to_owned()),
        ("version", VERSIONS[usize::from(slot.version)].to_owned()),
    ];
    if slot.is_heap {
        // This heap profile contains only the allocations of one minute, not a running total. `__delta__="false"` tells the server not to
        // subtract the previous profile.
        labels.push(("__delta__", "false".to_owned()));
    }
    labels.into_iter().map(|(name, value)| LabelPair { name: name.to_owned(), value }).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;
    use crate::recording::Recording;

    const NOW_NS: i64 = 1000 * HOUR_NS;
    const STANDARD: LoadShape = LoadShape { profiles: STANDARD_PROFILES, services: 12, pods: 5, hours: None };

    fn fleet(seed: u64) -> SimulatedFleet {
        let recording = || Recording::go_compiler_heap().unwrap();
        let cpu = CpuPopulation::new(recording(), 500, &mut StdRng::seed_from_u64(1)).unwrap();
        SimulatedFleet { cpu: vec![cpu], heap: vec![HeapPopulation::new(recording()).unwrap()], seed }
    }

    fn profile(request: &Request) -> Recording {
        Recording::decode(&PushRequest::decode(request.body.clone()).unwrap().series[0].samples[0].raw_profile).unwrap()
    }

    #[test]
    fn the_standard_load_is_a_quarter_of_an_hour_with_a_release() {
        let slots = STANDARD.schedule(NOW_NS);
        let (start, end) = STANDARD.range_ms(NOW_NS);
        assert_eq!(end - start, 15 * 60_000);
        assert_eq!(slots.iter().filter(|slot| slot.is_heap).count(), 900);
        let versions: HashSet<_> = slots.iter().map(|slot| (slot.service, slot.pod, slot.version)).collect();
        assert_eq!(versions.len(), 2 * STANDARD_PODS);
    }

    #[test]
    fn the_range_covers_every_profile() {
        for (profiles, services, hours) in [(1, 12, None), (77, 1, None), (1001, 100, None), (999, 7, Some(24))] {
            let load = LoadShape { profiles, services, hours, ..STANDARD };
            let slots = load.schedule(NOW_NS);
            let (start, end) = load.range_ms(NOW_NS);
            assert_eq!(slots.len(), profiles);
            assert!(slots.iter().all(|slot| (start..end).contains(&(slot.time_ns / 1_000_000))), "{load:?}");
        }
    }

    #[test]
    fn profiles_differ_and_a_seed_repeats_them() {
        let slots = LoadShape { profiles: 20, services: 1, pods: 1, hours: None }.schedule(NOW_NS);
        let stacks = |seed| {
            fleet(seed).generate_requests(&slots).iter().map(|request| profile(request).stacks).collect::<Vec<_>>()
        };
        let first = stacks(1);
        let other = stacks(2);
        assert_eq!(first, stacks(1));
        assert_eq!(first.iter().chain(&other).collect::<HashSet<_>>().len(), 40);
    }

    #[test]
    fn a_version_has_new_addresses_and_a_service_has_its_own_names() {
        let fleet = fleet(1);
        let slot = STANDARD.schedule(NOW_NS)[0];
        let code = |service, version| {
            let profile = profile(&fleet.request(&ScheduledProfile { service, version, ..slot }));
            let addresses: Vec<_> = profile.locations.iter().map(|location| location.address).collect();
            (addresses, profile.functions.into_iter().map(|function| function.name).collect::<Vec<_>>())
        };
        let old = code(0, 0);
        let new = code(0, 1);
        let other = code(1, 0);
        assert!(old.0.iter().zip(&new.0).all(|(old, new)| old != new));
        assert_eq!(old.1, new.1);
        assert_ne!(old.1, other.1);
    }
}
