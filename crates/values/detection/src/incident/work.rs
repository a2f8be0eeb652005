//! Measures by which factor the work has grown, in a pod and in one handler.

use flamelake_frame_kinds::frame_kind::FrameKind;
use flamelake_readings::topic::ProfileCategory;

use super::minutes::median;
use super::rise::Reference;
use super::stacks::{CallTree, FunctionId, Sides};
use super::suspicion::{History, Suspicion};
use super::{NOTABLE, RISE};

/// The number of call sites that measure the work. A few faulty ones cannot move their median.
const VOTES: usize = 10;
/// A call site with a smaller share of the pod's cost has too few samples to vote.
const VOTER_SHARE_MIN: f64 = 0.005;
/// Code measures the work if it had this share of the cost. A worker that serves only its health checks has less in requests.
const SERVING_SHARE_MIN: f64 = 0.2;

/// The service's first kind of measurement, from which the others take the growth of the work.
#[derive(Clone, Copy, Debug)]
pub struct MainKind<'a> {
    /// What has been read of it.
    pub history: &'a History,
    /// The work that its stacks show, if they have been read.
    pub work_in_stacks: Option<f64>,
}

/// The growth of the work between the two intervals of a suspicion.
pub(super) struct Work<'a> {
    main: &'a History,
    suspicion: &'a Suspicion,
    /// Whether the suspicion's own profiles show all that a request runs. Otherwise the work is that of the main kind.
    pub(super) is_measured_here: bool,
    /// Below 1 if there is less work.
    pub(super) factor: f64,
}

/// Keeps the stacks of the code that serves requests. Without a known server, that is the own code.
pub(super) fn keep_serving_stacks(tree: &CallTree, sides: &Sides) -> Sides {
    let in_requests = tree.keep_stacks(sides, |function| FrameKind::RequestEntry.includes(tree.name(function)));
    let in_own_code = tree.keep_stacks(sides, |function| tree.is_own(function));
    let [whole, _] = sides.add_up();
    let is_enough = |part: &Sides| {
        let voters = tree.list_call_sites(part).into_iter().filter(|[before, _]| *before >= VOTER_SHARE_MIN * whole);
        part.add_up()[0] >= SERVING_SHARE_MIN * whole && voters.count() >= VOTES
    };
    [in_requests, in_own_code].into_iter().find(is_enough).unwrap_or_else(|| sides.clone())
}

/// Lists by which factors the costliest call sites grew. Each has one vote, so that neither a culprit nor idle time decides.
pub(super) fn list_votes(tree: &CallTree, sides: &Sides) -> Vec<f64> {
    tree.list_call_sites(sides).into_iter().take(VOTES).map(|[before, now]| now / before).collect()
}

impl<'a> Work<'a> {
    pub(super) fn measure(history: &History, main: MainKind<'a>, suspicion: &'a Suspicion, votes: &[f64]) -> Self {
        let shows_work = main.history.today.measure.has_running_time();
        let is_measured_here = shows_work && history.today.measure == main.history.today.measure;
        let factor = match (shows_work, is_measured_here) {
            (false, _) => None,
            // A call site that has vanished may only have been renamed.
            (true, true) => median(votes.iter().copied().filter(|vote| *vote > 0.0)),
            // A fault can raise either estimate, so the lower one is closer to the work.
            (true, false) => {
                main.work_in_stacks.into_iter().chain(main.history.measure_growth(suspicion, None)).reduce(f64::min)
            }
        };
        // The noise of the work must not hide a slow climb.
        let factor = factor.filter(|factor| suspicion.reference != Reference::Climb || *factor >= 1.0 + NOTABLE);
        Self { main: main.history, suspicion, is_measured_here, factor: factor.unwrap_or(1.0) }
    }

    /// Returns the factor by which any cost may grow. It is never below 1, because less work need not make any function cheaper.
    pub(super) fn allowance(&self) -> f64 {
        self.factor.max(1.0)
    }

    /// Whether much of the service's running time is in the requests of a known server.
    pub(super) fn has_known_server(&self) -> bool {
        let mut functions = self.main.today.pods.values().flat_map(|pod| pod.functions.keys());
        functions.any(|function| FrameKind::RequestEntry.includes(function))
    }

    /// Whether the CPU time of a function has outgrown the work.
    pub(super) fn runs_more(&self, function: &str) -> bool {
        let growth = self.main.measure_growth(self.suspicion, Some(function));
        !self.is_measured_here && growth.is_some_and(|growth| growth >= RISE * self.allowance())
    }

    /// Returns how many more cores the pod uses than its baseline did. It is 0 if the service does not send CPU time.
    pub(super) fn measure_added_cores(&self) -> f64 {
        let is_cpu_time = self.main.today.measure.category == ProfileCategory::Cpu;
        let costs = self.main.measure_costs(self.suspicion, None).filter(|_| is_cpu_time);
        costs.map_or(0.0, |[before, now]| now - before)
    }

    pub(super) fn has_grown(&self) -> bool {
        self.factor >= 1.0 + NOTABLE
    }

    pub(super) fn has_fallen(&self) -> bool {
        self.factor <= 1.0 / (1.0 + NOTABLE)
    }

    /// Like [`Self::allowance`], for the requests of one handler. Its waits and allocations must agree with its CPU time.
    pub(super) fn measure_handler(&self, tree: &CallTree, sides: &Sides, handler: FunctionId) -> f64 {
        let votes = list_votes(tree, &tree.keep_stacks(sides, |function| function == handler));
        let limit = match self.is_measured_here {
            // A single call site would be compared with its own growth.
            true => (votes.len() > 1).then_some(f64::INFINITY),
            false => self.main.measure_growth(self.suspicion, Some(tree.name(handler))),
        };
        median(votes).zip(limit).map_or(1.0, |(factor, limit)| factor.min(limit).max(1.0))
    }
}
