//! Applies the test to all functions of all pods, and chooses the pods whose stacks are compared with a baseline.

use std::collections::{BTreeMap, BTreeSet};

use super::grid::{Grid, PodId, PodInterval};
use super::minutes::{list_known, mean};
use super::rise::{FunctionHistory, Reference, Rise};
use super::verdict::Verdict;
use super::{COMPARED, MOST, NOTABLE, RECENT};

/// For each kind of baseline and each location, the stacks of this many pods are read.
const JUDGED_PODS_MAX: usize = 2;

/// One kind of measurement of a service, up to the moment that is judged.
#[derive(Clone, Debug)]
pub struct History {
    /// The last hours.
    pub today: Grid,
    /// The minutes around the same time on earlier days, the nearest day first.
    pub days: Vec<Grid>,
    /// For how many minutes a cost must have been high: [`RECENT`], or 1 for a spike.
    pub lasting: usize,
}

/// A pod in which some functions have risen.
#[derive(Clone, Debug)]
pub struct Suspicion {
    /// The baseline.
    pub before: PodInterval,
    /// The pod's last minutes.
    pub now: PodInterval,
    pub(super) reference: Reference,
    /// The functions that have risen, the largest excess first.
    pub(super) functions: Vec<RisenFunction>,
    /// The functions that have risen as they usually do.
    pub(super) usual: BTreeSet<String>,
}

/// A function that has risen in a pod.
#[derive(Clone, Debug)]
pub(super) struct RisenFunction {
    pub(super) name: String,
    pub(super) rise: Rise,
    /// All pods in which it has risen alike. It is filled in only for the pods that are judged.
    pub(super) pods: Vec<PodId>,
}

impl Suspicion {
    /// Whether one of the `verdicts` in the same kind of measurement and location already blames this pod, or the code that has risen most in it.
    pub fn is_explained_by(&self, verdicts: &[Verdict]) -> bool {
        let least = MOST * self.functions[0].rise.excess();
        let has_most = |name: &String| self.functions.iter().any(|it| it.name == *name && it.rise.excess() >= least);
        let is_same_pod = |it: &Verdict| it.compared.as_ref().is_some_and(|(_, [_, now])| now.pod == self.now.pod);
        let mut here = verdicts.iter().filter(|it| it.extent.location.as_ref() == Some(&self.now.pod.location));
        here.any(|it| it.kind().is_fault() && (is_same_pod(it) || has_most(&it.cause.function)))
    }
}

/// What the test has found in all pods.
#[derive(Default)]
struct Outcome<'a> {
    /// For each reference and pod, the risen functions, the largest excess first.
    risen: BTreeMap<Reference, BTreeMap<&'a PodId, Vec<RisenFunction>>>,
    /// For each function, the pods in which it has risen, with its excess.
    excesses: BTreeMap<&'a str, Vec<(&'a PodId, f64)>>,
    usual: BTreeMap<&'a PodId, BTreeSet<String>>,
}

impl History {
    /// Lists the pods with the largest rises, in the order in which they should be judged.
    pub fn list_suspicions(&self) -> Vec<Suspicion> {
        let outcome = self.test_all();
        let mut suspicions = Vec::new();
        for pods in outcome.risen.values() {
            let mut pods: Vec<_> = pods.iter().collect();
            pods.sort_by(|(_, left), (_, right)| right[0].rise.excess().total_cmp(&left[0].rise.excess()));
            let mut judged = BTreeMap::<&[String], usize>::new();
            for (pod, functions) in pods {
                let count = judged.entry(&pod.location).or_default();
                *count += 1;
                if *count <= JUDGED_PODS_MAX {
                    suspicions.extend(self.describe(pod, functions.clone(), &outcome));
                }
            }
        }
        suspicions
    }

    fn test_all(&self) -> Outcome<'_> {
        let running = self.today.pods.iter().filter(|(_, pod)| pod.is_judged());
        let watched = running.flat_map(|(id, pod)| pod.functions.keys().map(|function| (&id.location, function)));
        let mut outcome = Outcome::default();
        for (location, function) in watched.into_iter().collect::<BTreeSet<_>>() {
            let history = FunctionHistory::new(function, location, &self.today, &self.days, self.lasting);
            let test = if self.today.is_state { FunctionHistory::find_growth } else { FunctionHistory::find_rise };
            for (id, pod, costs) in history.pods.iter().filter(|(_, pod, _)| pod.is_judged()) {
                let Some(rise) = test(&history, pod, costs) else { continue };
                if history.is_usual(&rise) {
                    outcome.usual.entry(*id).or_default().insert(function.clone());
                    continue;
                }
                outcome.excesses.entry(function).or_default().push((*id, rise.excess()));
                let of_pod = outcome.risen.entry(rise.reference).or_default().entry(*id).or_default();
                of_pod.push(RisenFunction { name: function.clone(), rise, pods: Vec::new() });
            }
        }
        for functions in outcome.risen.values_mut().flat_map(BTreeMap::values_mut) {
            functions.sort_by(|left, right| right.rise.excess().total_cmp(&left.rise.excess()));
        }
        outcome
    }

    /// The largest rise decides which minutes are compared.
    fn describe(&self, pod: &PodId, mut functions: Vec<RisenFunction>, outcome: &Outcome<'_>) -> Option<Suspicion> {
        for function in &mut functions {
            // A pod in which the function has risen far less does not have the same trouble.
            let least = NOTABLE * function.rise.excess();
            let risen = outcome.excesses[function.name.as_str()].iter();
            let alike = risen.filter(|(other, excess)| other.location == pod.location && *excess >= least);
            function.pods = alike.map(|(pod, _)| (*pod).clone()).collect();
        }
        let RisenFunction { name, rise, .. } = &functions[0];
        let life = self.today.pods[pod].working_life();
        let minutes = if rise.reference == Reference::Climb { RECENT } else { COMPARED };
        let first = rise.onset.max(life.start).max(life.end.saturating_sub(minutes));
        Some(Suspicion {
            before: self.choose_baseline(pod, name, rise)?,
            now: self.today.to_interval(pod, first..life.end)?,
            reference: rise.reference,
            usual: outcome.usual.get(pod).cloned().unwrap_or_default(),
            functions,
        })
    }

    /// Returns the pod's own calm minutes if it has most of them, and else those of a typical peer.
    fn choose_baseline(&self, pod: &PodId, function: &str, rise: &Rise) -> Option<PodInterval> {
        let grid = if let Reference::Day(day) = rise.reference { &self.days[day] } else { &self.today };
        let calm = rise.calm.start..rise.calm.end.min(grid.count_minutes());
        let is_peer = |id: &PodId| id.location == pod.location && (rise.reference != Reference::Peers || id != pod);
        let peers = grid.pods.iter().filter(|(id, _)| is_peer(id));
        let peers: Vec<_> = peers.map(|(id, peer)| (id, peer.list_costs(function)[calm.clone()].to_vec())).collect();
        let longest = peers.iter().map(|(_, costs)| list_known(costs).len()).max()?;
        let distance = |(id, costs): &(&PodId, Vec<Option<f64>>)| match list_known(costs).len() {
            known if *id == pod && known >= longest.min(COMPARED) => -1.0,
            known if 2 * known >= longest => (mean(costs).unwrap_or_default() - rise.usual).abs(),
            _ => f64::INFINITY,
        };
        let (typical, _) = peers.iter().min_by(|left, right| distance(left).total_cmp(&distance(right)))?;
        // The last calm minute can already hold some of the trouble.
        grid.to_interval(typical, calm.start..calm.end - usize::from(rise.reference == Reference::Past))
    }

    /// Returns by which factor the cost of `function`, or else the total, differs between the two intervals of a suspicion.
    pub(super) fn measure_growth(&self, suspicion: &Suspicion, function: Option<&str>) -> Option<f64> {
        let [before, now] = self.measure_costs(suspicion, function)?;
        (before > 0.0).then(|| now / before)
    }

    /// Returns the cost of `function`, or else the total, in the two intervals of a suspicion.
    pub(super) fn measure_costs(&self, suspicion: &Suspicion, function: Option<&str>) -> Option<[f64; 2]> {
        let measure = |PodInterval { pod, span, .. }: &PodInterval| {
            [&self.today].into_iter().chain(&self.days).find_map(|grid| grid.measure_cost(pod, *span, function))
        };
        Some([measure(&suspicion.before)?, measure(&suspicion.now)?])
    }
}
