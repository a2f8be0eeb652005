//! Counts a process once if two profilers measure it, such as an SDK and an eBPF agent (docs/design/queries.md#two-profilers).
//!
//! The profiler of the process is preferred, because it knows endpoints and spans. The other one is left out for the time that it covers.

mod identity;

use std::collections::{BTreeMap, BTreeSet};

use flamelake_model::label_name::HOURLY_SUM_WEIGHT_LABEL;
use flamelake_model::process::{InclusiveRangeMs, POOLED_PROCESSES_WEIGHT_LABEL, PushTimeRangesMs};
use flamelake_model::sender::SenderKind;
use flamelake_query_model::coverage::Coverage;

use self::identity::{Evidence, Identity, Profiler};
use super::periods::{length, unite};
use super::{ProcessPushHistory, ProfilingPeriod, QueryResultCaveat};

/// Two profilers can measure the same work this differently.
const MEASURING_SLACK: f64 = 1.05;
/// The same for two hourly sums, whose processes are unknown.
const HOURLY_SLACK: f64 = 1.25;
/// The time that a profile may take to arrive.
const DELIVERY_MS: i64 = 15_000;
const NAMED_MAX: usize = 5;

/// What was found out about processes with two profilers.
#[derive(Debug, Default)]
pub(super) struct Duplicates {
    /// The indexes of the profile types of which some profiles are left out.
    pub(super) parts: BTreeSet<usize>,
    /// The services that have such profiles.
    counted_once: BTreeSet<String>,
    /// The selector for these profiles, if they have a label that names their profiler.
    matcher: Option<String>,
    /// The services with two profilers whose labels do not show whether they measure the same processes.
    in_doubt: BTreeSet<String>,
}

impl Duplicates {
    /// Removes the periods that a preferred profiler has measured too, and the processes that have no others.
    pub(super) fn leave_out(processes: &mut Vec<ProcessPushHistory>) -> Self {
        let profiler = |process| Profiler::of_history(process);
        if processes.iter().skip(1).all(|process| profiler(process) == profiler(&processes[0])) {
            return Self::default();
        }
        let Search { left_out, found, .. } = Search::run(processes);
        for (at, is_left_out) in left_out {
            processes[at].leave_out(&is_left_out);
        }
        processes.retain(|process| !process.periods.is_empty());
        found
    }

    /// Says which profiles were left out.
    pub(super) fn note_left_out(&self) -> Option<QueryResultCaveat> {
        let advice = self.matcher.as_ref().map(|matcher| format!(" To see the other one, select {matcher}."));
        let text = format!(
            "Two profilers measure the same processes of {}. Each process counts once, with the profiles of its own SDK if it has one.{}",
            join_names(&self.counted_once),
            advice.unwrap_or_default()
        );
        (!self.counted_once.is_empty()).then(|| QueryResultCaveat::new("one_of_two_profilers", text))
    }

    /// Warns of the processes that may count twice.
    pub(super) fn note_doubt(&self) -> Option<QueryResultCaveat> {
        let text = format!(
            "Two profilers may measure the same processes of {}, and then their CPU time and its cost count twice. \
             Select one profiler by its labels, or give both the labels pod and pid.",
            join_names(&self.in_doubt)
        );
        (!self.in_doubt.is_empty()).then(|| QueryResultCaveat::new("two_profilers", text))
    }
}

fn join_names(services: &BTreeSet<String>) -> String {
    let more = if services.len() > NAMED_MAX { " and others" } else { "" };
    services.iter().map(String::as_str).take(NAMED_MAX).collect::<Vec<_>>().join(", ") + more
}

/// Lists the services whose pools may hide a process with two profilers. Their processes must be read one by one.
pub fn list_pooled_services_with_two_profilers(parts: &[Coverage]) -> BTreeSet<String> {
    let mut neighbours = BTreeMap::<_, Vec<Identity<'_>>>::new();
    let all = || parts.iter().enumerate().flat_map(|(part, all)| all.processes.iter().map(move |one| (part, one)));
    if all().all(|(_, process)| process.sender == SenderKind::Process) {
        return BTreeSet::new();
    }
    for (part, process) in all() {
        let identity = Identity::new(&process.labels, process.sender, part);
        for name in [Some(identity.service), identity.pod].into_iter().flatten() {
            neighbours.entry((identity.tenant, name)).or_default().push(identity);
        }
    }
    neighbours.retain(|_, all| {
        all.iter().any(|one| one.labels.get(POOLED_PROCESSES_WEIGHT_LABEL).is_some())
            && all.iter().any(|one| one.profiler.sender == SenderKind::Machine)
            && all.iter().any(|one| one.profiler != all[0].profiler)
    });
    neighbours.values().flatten().map(|one| one.service.to_owned()).collect()
}

/// The search for duplicates among the processes of one query.
struct Search<'a> {
    processes: &'a [ProcessPushHistory],
    identities: Vec<Identity<'a>>,
    /// The indexes of the processes, by their tenant, by the name of their service, pod or host, and then by their profiler.
    by_name: BTreeMap<(&'a str, &'a str), BTreeMap<Profiler<'a>, Vec<usize>>>,
    /// For each process with duplicates, whether each of its periods is one.
    left_out: BTreeMap<usize, Vec<bool>>,
    found: Duplicates,
}

/// The periods of a process that may repeat those of a preferred profiler.
struct Candidate {
    process: usize,
    periods: Vec<usize>,
    amount: f64,
}

impl<'a> Search<'a> {
    fn run(processes: &'a [ProcessPushHistory]) -> Self {
        let identify = |process: &'a ProcessPushHistory| Identity::new(&process.labels, process.sender, process.part);
        let identities: Vec<_> = processes.iter().map(identify).collect();
        let mut order: Vec<_> = (0..processes.len()).collect();
        order.sort_by_key(|at| identities[*at].profiler);
        let mut by_name = BTreeMap::<_, BTreeMap<_, Vec<_>>>::new();
        for (at, one) in identities.iter().enumerate() {
            for name in [Some(one.service), one.pod, one.host].into_iter().flatten() {
                by_name.entry((one.tenant, name)).or_default().entry(one.profiler).or_default().push(at);
            }
        }
        let mut search =
            Self { processes, identities, by_name, left_out: BTreeMap::new(), found: Duplicates::default() };
        // The processes that are known by their place choose first, so that a guess cannot take their duplicates.
        order.retain(|kept| !search.match_by(*kept, Evidence::Place));
        for kept in order {
            search.match_by(kept, Evidence::Service);
        }
        search
    }

    /// Leaves out the duplicates of the process `kept` for which there is at least some evidence. Returns whether it has found any process.
    fn match_by(&mut self, kept: usize, least: Evidence) -> bool {
        let matches = self.list_matches(kept, least);
        if matches.is_empty() {
            return false;
        }
        let periods = self.list_counted_periods(kept).map(|(_, period)| (period.from_ms, period.until_ms));
        let covered = unite(periods);
        let mut candidates = Vec::new();
        for (other, evidence) in matches {
            // One pod can run two programs that each have an SDK. A pool does not show its processes.
            let is_machine = self.processes[other].sender == SenderKind::Machine;
            let is_pool =
                [kept, other].iter().any(|at| self.processes[*at].labels.get(POOLED_PROCESSES_WEIGHT_LABEL).is_some());
            if (is_machine || evidence == Evidence::ProcessId) && !is_pool {
                candidates.extend(self.find_candidate(kept, &covered, other));
            } else if run_together(&self.processes[kept], &self.processes[other]) {
                self.found.in_doubt.extend([kept, other].map(|at| self.identities[at].service.to_owned()));
            }
        }
        let amount = self.measure_during(kept, &candidates);
        let has_candidates = !candidates.is_empty();
        // An hourly sum is left out as a whole, so it must not hold much more than the duplicates.
        if self.processes[kept].labels.get(HOURLY_SUM_WEIGHT_LABEL).is_some() {
            candidates.retain(|candidate| candidate.amount <= amount * HOURLY_SLACK);
        }
        let chosen = choose(candidates, amount, least >= Evidence::Place);
        if has_candidates && chosen.is_empty() {
            self.found.in_doubt.insert(self.identities[kept].service.to_owned());
        }
        for Candidate { process, periods, .. } in chosen {
            let is_left_out =
                self.left_out.entry(process).or_insert_with(|| vec![false; self.processes[process].periods.len()]);
            for at in periods {
                is_left_out[at] = true;
            }
            self.found.parts.insert(self.processes[process].part);
            self.found.counted_once.insert(self.identities[process].service.to_owned());
            self.found.matcher = self.found.matcher.take().or_else(|| self.identities[process].select_profiler());
        }
        true
    }

    /// Lists the processes of less preferred profilers that can be the process `kept`.
    fn list_matches(&self, kept: usize, least: Evidence) -> BTreeMap<usize, Evidence> {
        let own = &self.identities[kept];
        let names = if least >= Evidence::Place { [own.pod, own.host] } else { [Some(own.service), None] };
        let by_profiler = names.into_iter().filter_map(|name| self.by_name.get(&(own.tenant, name?))).flatten();
        let others = by_profiler.filter(|(profiler, _)| **profiler > own.profiler).flat_map(|(_, others)| others);
        let compared = others.filter_map(|other| Some((*other, own.compare(&self.identities[*other])?)));
        compared.filter(|(_, evidence)| *evidence >= least).collect()
    }

    fn list_counted_periods(&self, process: usize) -> impl Iterator<Item = (usize, &'a ProfilingPeriod)> {
        let is_left_out = self.left_out.get(&process);
        let periods = self.processes[process].periods.iter().enumerate();
        periods.filter(move |(at, _)| is_left_out.is_none_or(|is_left_out| !is_left_out[*at]))
    }

    /// Finds the periods of the process `other` that are within the time that the process `kept` has `covered`.
    fn find_candidate(&self, kept: usize, covered: &[(i64, i64)], other: usize) -> Option<Candidate> {
        let (first_ms, last_ms) = (covered.first()?.0, covered.last()?.1);
        let (other_first_ms, other_last_ms) = self.processes[other].lifetime()?;
        if other_last_ms <= first_ms || last_ms <= other_first_ms {
            return None;
        }
        // Two profilers push at different moments. So at each end of the range, one of them can have a profile more.
        let pushes: u64 = self.processes[kept].periods.iter().map(|period| period.pushes).sum();
        let longest_ms = self.processes[kept].periods.iter().map(ProfilingPeriod::mean_duration_ms).max()?;
        let edge_ms = (length(covered) / pushes.max(1) as i64).max(longest_ms).saturating_add(DELIVERY_MS);
        let is_covered = |period: &ProfilingPeriod| {
            let middle_ms = period.from_ms.midpoint(period.until_ms);
            match covered.partition_point(|(from_ms, _)| *from_ms <= middle_ms) {
                0 => first_ms - other_first_ms <= edge_ms,
                _ if middle_ms >= last_ms => other_last_ms - last_ms <= edge_ms,
                after => middle_ms < covered[after - 1].1,
            }
        };
        let mut candidate = Candidate { process: other, periods: Vec::new(), amount: 0.0 };
        for (at, period) in self.list_counted_periods(other).filter(|(_, period)| is_covered(period)) {
            candidate.periods.push(at);
            candidate.amount += period.sum_extrapolated_over_gaps();
        }
        (!candidate.periods.is_empty()).then_some(candidate)
    }

    /// Returns what the process `kept` has measured from the start of the first candidate to the end of the last.
    fn measure_during(&self, kept: usize, candidates: &[Candidate]) -> f64 {
        let lifetimes = || candidates.iter().filter_map(|candidate| self.processes[candidate.process].lifetime());
        let from_ms = lifetimes().map(|(from_ms, _)| from_ms).min().unwrap_or_default();
        let until_ms = lifetimes().map(|(_, until_ms)| until_ms).max().unwrap_or_default();
        let periods = self.list_counted_periods(kept).map(|(_, period)| period);
        let during = periods.filter(|period| from_ms < period.until_ms && period.from_ms < until_ms);
        during.map(ProfilingPeriod::sum_extrapolated_over_gaps).sum()
    }
}

/// Chooses the candidates that add up to about `amount`. A profiler of a machine also sees the processes of a pod that have no SDK, and
/// these must still count. If `is_certain`, at least one of the candidates is a duplicate.
fn choose(mut candidates: Vec<Candidate>, amount: f64, is_certain: bool) -> Vec<Candidate> {
    let distance = |at: &usize| (candidates[*at].amount - amount).abs();
    let Some(closest) = (0..candidates.len()).min_by(|one, other| distance(one).total_cmp(&distance(other))) else {
        return candidates;
    };
    candidates.swap(0, closest);
    candidates[1..].sort_by(|one, other| other.amount.total_cmp(&one.amount));
    let mut chosen = Vec::new();
    let mut sum = 0.0;
    for candidate in candidates {
        let brings_closer = sum + candidate.amount / 2.0 <= amount * MEASURING_SLACK;
        if brings_closer || is_certain && chosen.is_empty() {
            sum += candidate.amount;
            chosen.push(candidate);
        }
    }
    chosen
}

/// Whether one process runs for most of the other's uptime. When one profiler replaces another, they overlap only briefly.
fn run_together(one: &ProcessPushHistory, other: &ProcessPushHistory) -> bool {
    let (Some(one), Some(other)) = (one.lifetime(), other.lifetime()) else { return false };
    let overlap_ms = one.1.min(other.1) - one.0.max(other.0);
    overlap_ms > 0 && overlap_ms > (one.1 - one.0).min(other.1 - other.0) / 2
}

impl ProcessPushHistory {
    /// Removes the periods for which `is_left_out` is true.
    fn leave_out(&mut self, is_left_out: &[bool]) {
        let mut counted_pushes = PushTimeRangesMs::new();
        let mut new_indexes = Vec::new();
        let mut periods = Vec::new();
        for (at, period) in self.periods.iter().enumerate() {
            new_indexes.push((!is_left_out[at]).then_some(periods.len() as u32));
            if is_left_out[at] {
                continue;
            }
            periods.push(*period);
            let from_ms = if at == 0 { i64::MIN } else { period.first_ms };
            let to_ms = self.periods.get(at + 1).map_or(i64::MAX, |next| next.first_ms - 1);
            match counted_pushes.last_mut() {
                Some(last) if last.1 + 1 == from_ms => last.1 = to_ms,
                _ => counted_pushes.push((from_ms, to_ms)),
            }
        }
        for group in &mut self.groups {
            group.sums = group.sums.iter().filter_map(|(at, sum)| Some((new_indexes[*at as usize]?, *sum))).collect();
        }
        self.groups.retain(|group| !group.sums.is_empty());
        self.periods = periods;
        self.counted_pushes = Some(counted_pushes);
    }

    /// Lists the parts of a time range in which the pushes of the process count.
    pub(super) fn list_counted_ranges(
        &self,
        (from_ms, to_ms): InclusiveRangeMs,
    ) -> impl Iterator<Item = InclusiveRangeMs> {
        let counted = self.counted_pushes.as_deref().unwrap_or(&[(i64::MIN, i64::MAX)]);
        counted
            .iter()
            .map(move |own| (own.0.max(from_ms), own.1.min(to_ms)))
            .filter(|(from_ms, to_ms)| from_ms <= to_ms)
    }
}
