//! Finds the pods that have stopped working while their peers go on: they have fallen idle, or have died and were not replaced.

use std::ops::Range;

use super::grid::{Grid, Pod, PodId, Stop};
use super::minutes::{highest, list_known, median};
use super::verdict::{Symptom, Verdict};
use super::{FALL, RECENT, STEADY};

/// A pod that has been missing for this many minutes was removed on purpose.
const MISSED_MAX: usize = 15;
/// A rolling deploy starts the new pod at most this many minutes before it ends the old one.
const SURGE_MAX: usize = 5;
/// Pods do the same work if their costs are within this factor. Otherwise one may be a leader that hands over its role.
const SAME_WORK: f64 = 2.0;

impl Grid {
    /// Marks the stopped pods in a service's main kind of measurement.
    pub fn mark_stopped_pods(&mut self) {
        // The profiler of a machine sends nothing for an idle process, and sampling leaves out any.
        if self.is_from_machines || self.suppression_hints.is_sampled() {
            return;
        }
        let stops: Vec<_> = self.pods.iter().map(|(id, pod)| self.find_stop_of(id, pod)).collect();
        for (pod, stop) in self.pods.values_mut().zip(stops) {
            pod.stop = stop;
        }
    }

    /// Marks the pods that have died in the `main` kind. What an idle pod waits for or holds is still judged up to now.
    pub fn mark_dead_pods(&mut self, main: &Self) {
        for (id, pod) in self.pods.iter_mut().filter(|(_, pod)| self.span == main.span && !pod.is_running()) {
            let stop = main.pods.get(id).and_then(|it| it.stop).filter(|stop| stop.is_dead);
            pod.stop = stop.filter(|stop| pod.life().end + RECENT > stop.minute && pod.life().start < stop.minute);
        }
    }

    fn find_stop_of(&self, id: &PodId, pod: &Pod) -> Option<Stop> {
        let is_dead = !pod.is_running();
        if pod.life().len() < STEADY || is_dead && !self.is_missed(id, pod.life().end) {
            return None;
        }
        let minute = self.find_fall(id, pod).or(is_dead.then(|| pod.life().end))?;
        Some(Stop { minute, is_dead })
    }

    /// Whether the service has had fewer pods since the minute `end`. A version that no pod runs any more was rolled back.
    fn is_missed(&self, id: &PodId, end: usize) -> bool {
        let neighbours = || self.pods.iter().filter(|(other, _)| other.location == id.location).map(|(_, pod)| pod);
        let count_in = |minute: usize| neighbours().filter(|pod| pod.is_profiled[minute]).count();
        end + MISSED_MAX > self.count_minutes()
            && self.list_peers(id).next().is_some()
            && Some(neighbours().filter(|pod| pod.is_running()).count())
                < (end.saturating_sub(SURGE_MAX)..end).map(count_in).min()
    }

    /// Returns the minute since which a pod has been idle, although it used to work as its peers still do.
    fn find_fall(&self, id: &PodId, pod: &Pod) -> Option<usize> {
        let life = pod.life();
        let cost_in = |pod: &Pod, minutes: Range<usize>| median(list_known(&pod.totals[minutes]));
        let find_end_above =
            |least: f64| Some(life.clone().rfind(|at| pod.totals[*at].is_some_and(|it| it > least))? + 1);
        // The minute in which the work stops can still have some of it.
        let idle = highest(&list_known(&pod.totals[life.end - (RECENT - 1)..life.end]));
        let least = (FALL * idle).max(self.find_least_change());
        let usual = cost_in(pod, life.start..find_end_above(least / FALL.sqrt())?).filter(|usual| *usual >= least)?;
        // The last minute of work is the last one that is closer to a working pod than to an idle one.
        let onset = find_end_above(usual / FALL.sqrt()).filter(|onset| onset + RECENT <= life.end)?;
        let of_peers =
            |minutes: Range<usize>| median(self.list_peers(id).filter_map(|peer| cost_in(peer, minutes.clone())));
        let was_alike = (usual / SAME_WORK..usual * SAME_WORK).contains(&of_peers(life.start..onset)?);
        let is_alone = of_peers(life.end - RECENT..life.end)? >= (usual / SAME_WORK).max(FALL * idle);
        // A worker that has been idle before only waits for its next task.
        let was_steady = onset >= life.start + STEADY && !has_rested(&pod.totals[life.start..onset], usual / FALL);
        (self.measure.has_running_time() && was_alike && is_alone && was_steady).then_some(onset)
    }

    fn list_peers<'a>(&'a self, id: &'a PodId) -> impl Iterator<Item = &'a Pod> {
        let is_peer = move |other: &PodId| other != id && other.location == id.location && other.version == id.version;
        self.pods.iter().filter(move |(other, pod)| is_peer(other) && pod.is_running()).map(|(_, pod)| pod)
    }

    /// Returns the verdict on the pods that are alive but have fallen idle.
    pub fn describe_idle_pods(&self) -> Vec<Verdict> {
        self.list_locations().into_iter().filter_map(|location| self.describe_idle_pods_in(location)).collect()
    }

    fn describe_idle_pods_in(&self, location: &[String]) -> Option<Verdict> {
        let stops =
            self.pods.iter().filter_map(|(id, pod)| Some((id, pod, pod.stop.filter(|stop| !stop.is_dead)?.minute)));
        let idle: Vec<_> = stops.filter(|(id, ..)| id.location == location).collect();
        let (_, pod, onset) = idle.iter().min_by_key(|(.., onset)| *onset)?;
        Some(Verdict {
            pods: idle.iter().map(|(id, ..)| id.name.clone()).collect(),
            extent: self.to_extent(location, idle.len()),
            is_of_several: idle.len() > 1,
            before: median(list_known(&pod.totals[..*onset]))?,
            now: median(list_known(&pod.totals[*onset..]))?,
            chart: self.draw(&pod.totals, *onset),
            ..Verdict::new(Symptom::Fall, self, *onset)
        })
    }

    /// Lists the names of the pods that have died since the minute `onset`, or just before it.
    pub(super) fn list_dead_pods(&self, onset: usize) -> Vec<String> {
        let is_dead = |pod: &Pod| pod.stop.is_some_and(|stop| stop.is_dead) && pod.life().end + RECENT > onset;
        self.pods.iter().filter(|(_, pod)| is_dead(pod)).map(|(id, _)| id.name.clone()).collect()
    }
}

/// Whether the cost fell below `least` in some minute after the work had begun.
fn has_rested(totals: &[Option<f64>], least: f64) -> bool {
    let working: Vec<_> = list_known(totals).into_iter().skip_while(|total| *total < least).collect();
    working.windows(2).any(|pair| pair[0] < least && pair[1] >= least)
}
