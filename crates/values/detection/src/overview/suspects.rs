//! Chooses the services that the start page examines.
//!
//! The history of a thousand services would cost too much to read. So a few short samples of all services first show which ones may differ.
//! A *probe* is one way of taking these samples: a kind of measurement, with or without a stack filter.

use std::collections::BTreeMap;

use flamelake_model::{DAY_MS, HOUR_MS, MINUTE_MS, TimeRange};
use flamelake_readings::reading::{AggregatedProfileValue, AggregationMethod};

use crate::incident::minutes::median;
use crate::incident::{FALL, HISTORY, MOST, NOTABLE, QUEUE_MIN, RECENT, find_least_change};
use crate::peers::{find_odd_cost, find_usual_cost};

/// How long before the last minutes the earlier samples are taken.
const AGES_MS: [i64; 4] = [20 * MINUTE_MS, HOUR_MS, (HISTORY - RECENT) as i64 * MINUTE_MS, DAY_MS];

/// When a sample was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SampleTime {
    /// At the end of the range. This sample has one value per pod.
    Now,
    /// At the earlier time with this index.
    Earlier(usize),
}

/// Lists the samples that are taken to judge the moment `until_ms`.
pub fn list_sample_times(until_ms: i64) -> Vec<(SampleTime, TimeRange)> {
    let now = TimeRange::half_open(until_ms - RECENT as i64 * MINUTE_MS, until_ms);
    let earlier =
        AGES_MS.into_iter().enumerate().map(|(index, age_ms)| (SampleTime::Earlier(index), now.shifted(-age_ms)));
    [(SampleTime::Now, now)].into_iter().chain(earlier).collect()
}

/// What the samples of a probe measure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeKind {
    /// CPU time, or a wall clock that is judged as CPU time.
    CpuTime,
    /// Waiting in own code, which can include idle workers.
    OwnWaits,
    /// Goroutines, of which a few more can be a queue.
    Goroutines,
    /// Anything else.
    Other,
}

/// A service that may differ from usual.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Suspect {
    /// The value of `service_name`.
    pub service: String,
    /// The indexes of the probes in which it may differ.
    pub probes: Vec<usize>,
}

/// The samples of one service in one probe.
#[derive(Debug, Default)]
struct ProbeSamples {
    /// The value of each pod now.
    pods: Vec<f64>,
    earlier: [Option<f64>; AGES_MS.len()],
    /// The number of profiles now, and the largest number in an earlier sample of today.
    profiles: [u64; 2],
    /// The smallest change that is worth reporting. It is 0 until there is a sample.
    least: f64,
    is_state: bool,
}

/// The samples of one service, by the index of the probe.
#[derive(Debug, Default)]
struct ServiceSamples(BTreeMap<usize, ProbeSamples>);

/// The samples of all services.
#[derive(Debug)]
pub struct FleetSamples {
    probes: Vec<ProbeKind>,
    services: BTreeMap<String, ServiceSamples>,
}

impl FleetSamples {
    /// Creates an empty collection. `probes` come in the order of an overview, so CPU time is first.
    pub fn new(probes: Vec<ProbeKind>) -> Self {
        Self { probes, services: BTreeMap::new() }
    }

    /// Records that a service has profiles of a probe in the last hours. It may have run only between two samples.
    pub fn add_service(&mut self, service: String, probe: usize) {
        self.services.entry(service).or_default().0.entry(probe).or_default();
    }

    /// Adds a sample. One of profiles without a duration is ignored, because it has no level.
    pub fn add_sample(&mut self, service: String, probe: usize, time: SampleTime, reading: &AggregatedProfileValue) {
        if reading.measure == AggregationMethod::Sum {
            return;
        }
        let unit = if self.probes[probe] == ProbeKind::CpuTime { "cores" } else { &reading.value_unit };
        let samples = self.services.entry(service).or_default().0.entry(probe).or_default();
        samples.least = if self.probes[probe] == ProbeKind::Goroutines { QUEUE_MIN } else { find_least_change(unit) };
        samples.is_state = reading.measure == AggregationMethod::Average;
        match time {
            SampleTime::Now => {
                samples.pods.push(reading.value);
                samples.profiles[0] += reading.profiles;
            }
            SampleTime::Earlier(index) => {
                samples.earlier[index] = Some(reading.value);
                samples.profiles[1] =
                    samples.profiles[1].max(if AGES_MS[index] < DAY_MS { reading.profiles } else { 0 });
            }
        }
    }

    /// Lists the services that may differ from usual. The probes and the silent services take turns, each with its most suspicious service
    /// first. So many jobs that have ended, or many heaps that saw, do not hide a service whose CPU time rose.
    pub fn list_suspects(&self) -> Vec<Suspect> {
        let mut suspects = BTreeMap::<&str, Vec<usize>>::new();
        // The first queue has the silent services, and the others those of one probe each.
        let mut queues = vec![Vec::<(f64, &str)>::new(); 1 + self.probes.len()];
        for (service, samples) in &self.services {
            let is_silent = samples.is_silent();
            for (probe, suspicion) in samples.list_suspicions(&self.probes) {
                queues[if is_silent { 0 } else { 1 + probe }].push((suspicion, service));
                suspects.entry(service).or_default().push(probe);
            }
        }
        let mut turns = Vec::new();
        for mut queue in queues {
            queue.sort_by(|left, right| right.0.total_cmp(&left.0));
            turns.extend(queue.into_iter().enumerate().map(|(turn, (_, service))| (turn, service)));
        }
        turns.sort_by_key(|(turn, _)| *turn);
        let take = |(_, service): (usize, &str)| {
            Some(Suspect { probes: suspects.remove(service)?, service: service.to_owned() })
        };
        turns.into_iter().filter_map(take).collect()
    }
}

impl ServiceSamples {
    fn is_silent(&self) -> bool {
        self.0.values().all(|samples| samples.pods.is_empty())
    }

    /// Lists the probes in which the service is suspect, each with the factor by which it seems to exceed the nearest threshold. A silent
    /// service is always suspect in its first probe, and the more so the more it has used.
    fn list_suspicions(&self, probes: &[ProbeKind]) -> Vec<(usize, f64)> {
        if self.is_silent() {
            let measure_use =
                |samples: &ProbeSamples| samples.list_earlier().map(|value| value / samples.least).sum::<f64>();
            return self.0.iter().take(1).map(|(probe, samples)| (*probe, measure_use(samples))).collect();
        }
        let has_run = std::array::from_fn(|index| self.0.values().any(|samples| samples.earlier[index].is_some()));
        let measure =
            |(probe, samples): (&usize, &ProbeSamples)| (*probe, samples.measure_suspicion(probes[*probe], has_run));
        self.0.iter().map(measure).filter(|(_, suspicion)| *suspicion >= 1.0).collect()
    }
}

impl ProbeSamples {
    fn list_earlier(&self) -> impl Iterator<Item = f64> {
        self.earlier.iter().flatten().copied()
    }

    /// `has_run` says for each earlier time whether the service sent anything.
    fn measure_suspicion(&self, kind: ProbeKind, has_run: [bool; AGES_MS.len()]) -> f64 {
        let sum: f64 = self.pods.iter().sum();
        let now = if self.is_state { sum / self.pods.len().max(1) as f64 } else { sum };
        // A sample is short and noisy, so most of a threshold is enough.
        let measure_rise = |usual: f64| (now - usual) / (MOST * NOTABLE * usual).max(self.least);
        let of_service = match kind {
            ProbeKind::CpuTime => {
                let falls = self.list_earlier().map(|earlier| earlier / (MOST * FALL * now).max(self.least));
                self.list_earlier().map(measure_rise).chain(falls).fold(0.0, f64::max)
            }
            _ => self.find_usual(has_run).map_or(0.0, measure_rise),
        };
        // In these cases the samples cannot rule out a fault, so the service is examined after the other suspects.
        let is_unclear = match kind {
            // The service is younger than the history.
            _ if has_run.ends_with(&[false, false]) => now >= self.least,
            // Some of its pods may have stopped working, or keep restarting.
            ProbeKind::CpuTime => {
                self.has_idle_pod()
                    || (1.0 + NOTABLE) * (self.profiles[0] + self.pods.len() as u64) as f64 <= self.profiles[1] as f64
            }
            // A thread that always waits has a constant total, even if it now waits in another function.
            ProbeKind::OwnWaits => self.pods.iter().any(|pod| *pod >= MOST),
            ProbeKind::Goroutines | ProbeKind::Other => false,
        };
        of_service.max(self.measure_costliest_pod()).max(f64::from(is_unclear))
    }

    /// Returns the lower median of the earlier samples. A service that ran but has no sample of a rate, such as a wait, had none of it.
    fn find_usual(&self, has_run: [bool; AGES_MS.len()]) -> Option<f64> {
        let fill = |(value, has_run): (&Option<f64>, bool)| value.or((has_run && !self.is_state).then_some(0.0));
        median(self.earlier.iter().zip(has_run).filter_map(fill))
    }

    fn measure_costliest_pod(&self) -> f64 {
        let costliest = self.pods.iter().copied().fold(0.0, f64::max);
        let usual = find_usual_cost(self.pods.iter().copied());
        usual.map_or(0.0, |usual| costliest / find_odd_cost(usual, usual + self.least))
    }

    fn has_idle_pod(&self) -> bool {
        let costliest = self.pods.iter().copied().fold(0.0, f64::max);
        self.pods.iter().any(|pod| costliest >= (MOST * FALL * pod).max(self.least))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CPU: usize = 0;
    const WAITS: usize = 1;

    fn add(fleet: &mut FleetSamples, service: &str, probe: usize, earlier: Option<f64>, pods: &[f64]) {
        let reading = |value: f64| AggregatedProfileValue {
            value,
            measure: AggregationMethod::Rate,
            value_unit: "seconds/s".to_owned(),
            ..AggregatedProfileValue::default()
        };
        for (index, value) in (0..AGES_MS.len()).filter_map(|index| Some((index, earlier?))) {
            fleet.add_sample(service.to_owned(), probe, SampleTime::Earlier(index), &reading(value));
        }
        for pod in pods {
            fleet.add_sample(service.to_owned(), probe, SampleTime::Now, &reading(*pod));
        }
    }

    #[test]
    fn suspects_come_from_every_kind_in_turns() {
        let mut fleet = FleetSamples::new(vec![ProbeKind::CpuTime, ProbeKind::Other]);
        add(&mut fleet, "calm", CPU, Some(1.0), &[0.5, 0.55]);
        add(&mut fleet, "calm", WAITS, Some(2.0), &[1.0, 1.1]);
        add(&mut fleet, "loop", CPU, Some(1.0), &[5.0]);
        add(&mut fleet, "odd-pod", CPU, Some(3.7), &[1.0, 1.0, 1.7]);
        add(&mut fleet, "new-wait", CPU, Some(1.0), &[1.0]);
        add(&mut fleet, "new-wait", WAITS, None, &[0.2]);
        add(&mut fleet, "silent", CPU, Some(1.0), &[]);
        let suspects = fleet.list_suspects();
        let listed: Vec<_> = suspects.iter().map(|it| (it.service.as_str(), it.probes[0])).collect();
        assert_eq!(listed, [("silent", CPU), ("loop", CPU), ("new-wait", WAITS), ("odd-pod", CPU)]);
    }

    #[test]
    fn a_service_that_is_younger_than_the_samples_is_the_last_suspect() {
        let mut fleet = FleetSamples::new(vec![ProbeKind::CpuTime, ProbeKind::Other]);
        add(&mut fleet, "new", CPU, None, &[1.0]);
        add(&mut fleet, "new", WAITS, None, &[2.0]);
        add(&mut fleet, "new-and-idle", CPU, None, &[0.001]);
        add(&mut fleet, "slower", CPU, Some(1.0), &[1.2]);
        add(&mut fleet, "slower", WAITS, Some(1.0), &[1.3]);
        let listed: Vec<_> = fleet.list_suspects().into_iter().map(|it| (it.service, it.probes)).collect();
        assert_eq!(listed, ["slower", "new"].map(|service| (service.to_owned(), vec![CPU, WAITS])));
    }
}
