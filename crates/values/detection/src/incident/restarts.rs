//! Finds the pods whose processes keep restarting, and the heaps that climbed before they died.
//!
//! A *break* is a new process id, or a pause in a pod's profiles. A pause is known to be a restart only if the heap has fallen back.

use std::ops::Range;

use flamelake_model::MINUTE_MS;
use flamelake_readings::topic::ProfileCategory;

use super::cause::Chain;
use super::grid::{Grid, Pod, PodId, PodInterval};
use super::minutes::{find_longest_run, highest, is_most, list_known, list_runs, lowest, median};
use super::stacks::{CallTree, PodIntervalStacks};
use super::verdict::{Baseline, Restarts, Symptom, Verdict};
use super::{AWAY_MAX, COMPARED, FILLING, GAP_SLACK_MS, MOST, NOTABLE, RECENT, RISE, STEADY};
use crate::climb::{Climb, levels_off, measure_jitter};
use crate::reset::{Fall, FallContext};

/// A deploy and its rollback make two breaks, so a loop needs more.
const BREAKS_MIN: usize = 3;
/// Fewer are enough if they last whole minutes, or follow a climbing heap.
const CLEAR_BREAKS_MIN: usize = 2;
/// Breaks that are more minutes apart can be the deploys of a busy day.
const SERIES_GAP_MAX: usize = 15;
/// A pod is calm once it has run for this multiple of the time between its breaks.
const OVERDUE: f64 = 2.0;
/// From one minute to the next, a collection can free this share of a heap.
const COLLECTED_SHARE: f64 = 1.0 / 3.0;
/// A heap has outgrown a healthy one at this factor. Up to there, it can be garbage that awaits its collection.
const OUTGROWN: f64 = 2.0;

/// What has been read of a service to find its restarts. All grids of today have the same minutes.
#[derive(Clone, Copy, Debug)]
pub struct RestartSigns<'a> {
    /// The main kind of measurement.
    pub main: &'a Grid,
    /// The other kinds.
    pub others: &'a [Grid],
    /// The heaps that a profiler has sent when its process ran out of memory.
    pub last_heaps: Option<&'a Grid>,
    /// The main kind around the same time on earlier days.
    pub days: &'a [Grid],
    /// The server may itself have caused the gaps that began up to this time.
    pub listening_since_ms: Option<i64>,
}

#[derive(Clone, Copy, Debug)]
struct Break {
    /// The minute in which the profiles stopped.
    onset: usize,
    /// The minute in which they went on.
    minute: usize,
    is_restart: bool,
    is_out_of_memory: bool,
    /// Whether the heap had climbed since the break before.
    has_climbed: bool,
}

/// One pod in all kinds of measurement.
struct PodLife<'a> {
    signs: RestartSigns<'a>,
    id: &'a PodId,
    /// The pod in the first kind in which a pause means something.
    steady: Option<&'a Pod>,
    is_profiled: Vec<bool>,
    /// The minutes in which any kind has a new process id.
    is_new_process: Vec<bool>,
    /// Whether these ids are those of containers, which are replaced only after a death.
    has_container_ids: bool,
    born: usize,
}

impl Grid {
    /// Whether a pod's profiles have paused, or its process is a new one. Only then can there be restarts.
    pub fn has_gaps(&self) -> bool {
        let has_pause = |pod: &Pod| self.shows_gaps(pod) && pod.list_pauses_ms()[pod.life()].iter().any(|it| *it > 0);
        self.has_recent_gaps() || self.pods.values().any(|pod| pod.count_new_processes() > 0 || has_pause(pod))
    }
}

impl Pod {
    fn count_new_processes(&self) -> usize {
        self.gaps.iter().filter(|gap| gap.is_new_process).count()
    }

    /// Returns for each minute by how much its unprofiled time exceeds that of a usual minute. A scraper always leaves some time out.
    pub(super) fn list_pauses_ms(&self) -> Vec<i64> {
        let of_profiled = self.gaps.iter().zip(&self.totals).filter(|(_, total)| total.is_some());
        let usual = median(of_profiled.map(|(gap, _)| gap.unprofiled_ms as f64)).unwrap_or_default() as i64;
        let usual = if self.life().len() >= 2 * RECENT { usual } else { 0 };
        let excesses = self.gaps.iter().map(|gap| gap.unprofiled_ms - usual);
        excesses.map(|excess| if excess > GAP_SLACK_MS + usual { excess } else { 0 }).collect()
    }
}

impl<'a> RestartSigns<'a> {
    /// Creates the signs of a service of which only the `main` kind is known.
    pub fn new(main: &'a Grid) -> Self {
        Self { main, others: &[], last_heaps: None, days: &[], listening_since_ms: None }
    }

    /// Returns a verdict for each location whose pods keep restarting, those with the most pods first. If a verdict has `compared`
    /// intervals, [`name_leak`] finds its cause in them.
    pub fn list_restarts(self) -> Vec<Verdict> {
        let locations = self.main.list_locations().into_iter();
        let mut verdicts: Vec<_> = locations.filter_map(|location| self.find_restarts_in(location)).collect();
        verdicts.sort_by_key(|verdict| std::cmp::Reverse(verdict.extent.pod_count));
        verdicts
    }

    fn find_restarts_in(self, location: &[String]) -> Option<Verdict> {
        let pods = self.main.pods.keys().filter(|id| id.location == location);
        let lives = pods.filter_map(|id| PodLife::new(self, id));
        let loops: Vec<_> = lives.filter_map(|life| Some((life.find_loop()?, life))).collect();
        let breaks = || loops.iter().flat_map(|(breaks, _)| breaks);
        let onset = breaks().map(|it| it.onset).min()?;
        let symptom = Symptom::Breaks(Restarts {
            count: breaks().count(),
            are_certain: is_most(breaks().filter(|it| it.is_restart).count(), breaks().count()),
            is_out_of_memory: breaks().any(|it| it.is_out_of_memory),
        });
        let of_heap = loops.iter().find_map(|(breaks, life)| life.describe_memory(symptom, onset, breaks));
        Some(Verdict {
            pods: loops.iter().map(|(_, life)| life.id.name.clone()).filter(|name| !name.is_empty()).collect(),
            last_break_ms: breaks().map(|it| self.main.to_span(it.minute..it.minute + 1).until_ms).max(),
            extent: self.main.to_extent(location, loops.len()),
            is_of_several: loops.len() > 1,
            ..of_heap.unwrap_or_else(|| Verdict::new(symptom, self.main, onset))
        })
    }

    /// Returns the kind that has the memory in use.
    pub fn find_heap(self) -> Option<&'a Grid> {
        let is_heap = |kind: &&Grid| kind.is_state && kind.measure.category == ProfileCategory::Memory;
        [self.main].into_iter().chain(self.others).find(is_heap)
    }

    /// A look at an earlier moment knows nothing about the server's own gaps.
    fn was_listening(self, minute: usize) -> bool {
        let from_ms = self.main.to_span(minute..minute).from_ms;
        self.listening_since_ms
            .is_none_or(|since_ms| !(from_ms..self.main.span.until_ms + MINUTE_MS).contains(&since_ms))
    }

    fn was_steady_yesterday(self) -> bool {
        let is_steady =
            |pod: &Pod| pod.is_profiled.iter().all(|it| *it) && pod.list_pauses_ms().iter().all(|it| *it == 0);
        self.days.first().is_some_and(|day| day.pods.values().any(is_steady))
    }
}

impl<'a> PodLife<'a> {
    /// Collects the evidence of all kinds of profile that the pod sends.
    fn new(signs: RestartSigns<'a>, id: &'a PodId) -> Option<Self> {
        let kinds = [signs.main].into_iter().chain(signs.others);
        let kinds: Vec<_> = kinds.filter_map(|kind| Some((kind, kind.pods.get(id)?))).collect();
        let minutes = 0..signs.main.count_minutes();
        let mut is_profiled: Vec<_> =
            minutes.clone().map(|at| kinds.iter().any(|(_, pod)| pod.is_profiled[at])).collect();
        let born = is_profiled.iter().position(|it| *it)?;
        let last = is_profiled.iter().rposition(|it| *it)?;
        let steady = kinds.iter().find(|(kind, pod)| kind.shows_gaps(pod)).map(|(_, pod)| *pod);
        if steady.is_none() {
            is_profiled[born..last].fill(true);
        }
        // Each kind would place one restart in a minute of its own, so only one kind counts. A process that dies within seconds may send
        // a heap, but no CPU profile.
        let with_ids = kinds.iter().filter(|(_, pod)| pod.count_new_processes() > 0);
        let with_ids = with_ids.min_by_key(|(_, pod)| std::cmp::Reverse(pod.count_new_processes()));
        let is_new_process = minutes.map(|at| with_ids.is_some_and(|(_, pod)| pod.gaps[at].is_new_process)).collect();
        let has_container_ids = with_ids.is_some_and(|(kind, _)| kind.is_from_machines);
        Some(Self { signs, id, steady, is_profiled, is_new_process, has_container_ids, born })
    }

    /// Returns the breaks that show a loop of restarts which goes on.
    fn find_loop(&self) -> Option<Vec<Break>> {
        let all = self.list_breaks();
        let deaths: Vec<_> = all.iter().copied().filter(|it| it.has_climbed || it.is_out_of_memory).collect();
        let first_of_series = all.windows(2).rposition(|pair| pair[1].minute - pair[0].minute > SERIES_GAP_MAX);
        let mut series = all[first_of_series.map_or(0, |at| at + 1)..].to_vec();

        // Deploys also restart a pod, but not three times in a row. Nor do they stop it for whole minutes, twice in a short time.
        let is_recent_gap = |it: &&Break| it.onset < it.minute && it.minute + AWAY_MAX > self.is_profiled.len();
        let current_gap = self.find_current_gap();
        let has_gaps = series.iter().chain(&current_gap).filter(is_recent_gap).count() >= CLEAR_BREAKS_MIN;
        if has_gaps && series.len() < CLEAR_BREAKS_MIN {
            series.extend(current_gap);
        }
        // A job that runs again has not been steady before.
        let is_crashing = (has_gaps || series.len() >= BREAKS_MIN) && self.was_steady(&all, &series);
        // A job's heap climbs too, but the next run does not follow at once.
        let is_leaking = deaths.iter().filter(|it| it.minute - it.onset <= 1).count() >= CLEAR_BREAKS_MIN
            || deaths.iter().any(|it| it.is_out_of_memory);
        let candidates = [is_crashing.then_some(series), is_leaking.then_some(deaths)];
        candidates.into_iter().flatten().find(|breaks| self.goes_on(breaks))
    }

    /// Returns the break that has not ended yet. The profiles of the last minute may only be late.
    fn find_current_gap(&self) -> Option<Break> {
        let onset = self.is_profiled.iter().rposition(|it| *it)? + 1;
        let minute = self.is_profiled.len() - 1;
        (onset < minute && self.steady.is_some() && self.signs.was_listening(onset)).then_some(Break {
            onset,
            minute,
            is_restart: false,
            is_out_of_memory: false,
            has_climbed: false,
        })
    }

    fn list_breaks(&self) -> Vec<Break> {
        let pauses = self.steady.map_or_else(|| vec![0; self.is_profiled.len()], Pod::list_pauses_ms);
        let gaps = list_runs((0..self.is_profiled.len()).map(|minute| minute > self.born && !self.is_profiled[minute]));
        let mut breaks = Vec::<Break>::new();
        for (minute, pause_ms) in pauses.into_iter().enumerate().skip(self.born + 1) {
            let gap = gaps.iter().find(|gap| gap.end == minute);
            let is_new = self.is_new_process[minute];
            // The first profile of another kind can come a minute before or after the new id.
            if !is_new && self.is_new_process[minute - 1..].iter().take(3).any(|is_new| *is_new) {
                continue;
            }
            let has_paused = gap.is_some() || pause_ms > 0;
            let has_shifted = self.steady.is_some_and(|pod| pod.gaps[minute].has_shifted);
            let is_restart = is_new || has_paused && self.has_heap_fallen(minute);
            if is_restart || gap.is_some() || has_paused && has_shifted {
                let life = breaks.last().map_or(self.born, |last| last.minute + 1)..minute + 1;
                let has_climbed = is_restart && self.has_heap_climbed(life, &breaks);
                let onset = gap.map_or(minute, |gap| gap.start);
                let is_out_of_memory = is_new && self.signs.main.pods[self.id].has_full_heap(onset - 1..minute + 1);
                if is_new || has_climbed || self.signs.was_listening(onset) {
                    breaks.push(Break { onset, minute, is_restart, is_out_of_memory, has_climbed });
                }
            }
        }
        self.add_deaths_of_memory(&mut breaks);
        breaks
    }

    /// A profiler sends a last heap only when its process runs out of memory, so no other evidence is needed.
    fn add_deaths_of_memory(&self, breaks: &mut Vec<Break>) {
        let last_heaps = self.signs.last_heaps.and_then(|grid| grid.pods.get(self.id));
        let totals = last_heaps.into_iter().flat_map(|pod| pod.totals.iter().enumerate());
        for (minute, _) in totals.filter(|(_, total)| total.is_some()) {
            let death = Break { onset: minute, minute, is_restart: true, is_out_of_memory: true, has_climbed: false };
            match breaks.iter_mut().find(|it| !it.is_out_of_memory && it.minute >= minute && it.onset <= minute + 1) {
                Some(known) => *known = Break { minute: known.minute, ..death },
                None => breaks.push(death),
            }
        }
        breaks.sort_by_key(|it| it.minute);
    }

    /// Whether the pod, or the service before it, has run without a break for much longer than the pod does now.
    fn was_steady(&self, all: &[Break], series: &[Break]) -> bool {
        let main = self.signs.main;
        let is_calm = |minute: usize| match minute < self.born {
            true => main.is_profiled(minute),
            false => self.is_profiled[minute] && all.iter().all(|it| it.minute != minute),
        };
        let calm = find_longest_run((0..series[0].onset).map(is_calm)).len() as f64;
        let age = (main.count_minutes() - main.find_first_minute()) as f64;
        let least = (OVERDUE * measure_spacing(series).min(RECENT as f64)).max((2 * RECENT) as f64);
        // Some agents pause regularly. A few minutes without a pause yesterday do not rule that out.
        let clear = series.iter().filter(|it| it.is_restart || it.onset < it.minute).count();
        let has_new_ids = is_most(series.iter().filter(|it| self.is_new_process[it.minute]).count(), series.len());
        let has_lived_longer = calm >= (OVERDUE * measure_spacing(series)).max(STEADY as f64);
        calm >= least.max((1.0 - MOST) * age)
            || has_new_ids && (self.has_container_ids || has_lived_longer)
            || is_most(clear, series.len()) && self.signs.was_steady_yesterday()
    }

    /// Whether the next break is not overdue, and the pod has not been removed. The time in which a pod awaits its restart is not calm.
    fn goes_on(&self, breaks: &[Break]) -> bool {
        let minutes = self.is_profiled.len();
        let end = self.is_profiled.iter().rposition(|it| *it).map_or(0, |last| last + 1);
        let calm = breaks.last().map_or(minutes, |last| end.saturating_sub(last.minute));
        let is_overdue = match breaks {
            // One death says nothing about the time until the next.
            [_] => calm > AWAY_MAX,
            _ => calm > RECENT && calm as f64 >= OVERDUE * measure_spacing(breaks),
        };
        let is_successor = |other: &Pod| other.life().start + RECENT > end && other.life().start > self.born;
        let is_replaced = end + RECENT <= minutes && self.signs.main.pods.values().any(is_successor);
        !is_overdue && end + AWAY_MAX > minutes && !is_replaced
    }

    /// Returns the known sizes of the heap in some minutes.
    fn list_heaps(&self, minutes: Range<usize>) -> Vec<f64> {
        let pod = self.signs.find_heap().and_then(|heap| heap.pods.get(self.id));
        let totals = pod.map_or(&[][..], |pod| &pod.totals);
        list_known(totals.get(minutes.start..minutes.end.min(totals.len())).unwrap_or_default())
    }

    fn find_least_growth(&self) -> f64 {
        self.signs.find_heap().map_or(f64::INFINITY, Grid::find_least_change)
    }

    /// The minute of a restart can have heaps of both processes, so its neighbours count too.
    fn has_heap_fallen(&self, minute: usize) -> bool {
        let earlier = self.list_heaps(0..minute + 1);
        let from = highest(&earlier[earlier.len().saturating_sub(2)..]);
        let fall = Fall { from, to: lowest(&self.list_heaps(minute..minute + 2)), context: FallContext::Pause };
        fall.is_reset(self.find_least_growth().max(COLLECTED_SHARE * from))
    }

    /// Whether the heap was still climbing at the end of a process's `life`, or had grown far beyond that of a healthy process.
    fn has_heap_climbed(&self, life: Range<usize>, earlier: &[Break]) -> bool {
        let sizes = self.list_heaps(life.clone());
        let last = highest(&sizes[sizes.len().saturating_sub(2)..]);
        let healthy = median(self.list_heaps(self.find_healthy_minutes(earlier, life.end))).unwrap_or(f64::INFINITY);
        let least = self.find_least_growth().max(NOTABLE * healthy);
        let has_outgrown =
            last >= (OUTGROWN * healthy).max(healthy + least) && (1.0 + NOTABLE) * last >= highest(&sizes);

        let before_death = &sizes[..sizes.len().saturating_sub(1)];
        let climb = Climb::measure(before_death, measure_jitter(before_death));
        let is_cache = levels_off([(&climb, life.len() as i64 * MINUTE_MS)], FILLING as i64 * MINUTE_MS);
        has_outgrown || climb.keeps_rising(least) && !is_cache
    }

    /// Returns the first half of the longest life before the minute `end`.
    fn find_healthy_minutes(&self, breaks: &[Break], end: usize) -> Range<usize> {
        let life = find_longest_run((0..end).map(|at| self.is_profiled[at] && breaks.iter().all(|it| it.minute != at)));
        life.start..life.start + life.len().div_ceil(2)
    }

    /// Returns a verdict that compares the time before the last death with a healthy one, if memory had a part in the `breaks`.
    fn describe_memory(&self, symptom: Symptom, onset: usize, breaks: &[Break]) -> Option<Verdict> {
        let deaths: Vec<_> = breaks.iter().filter(|it| it.has_climbed || it.is_out_of_memory).collect();
        let death = deaths.last().filter(|last| last.is_out_of_memory || deaths.len() >= CLEAR_BREAKS_MIN)?;
        let (kind, [before, now]) = self.compare_heaps(death).or_else(|| self.compare_allocations(death))?;
        let mut verdict = Verdict { before: before.total, now: now.total, ..Verdict::new(symptom, kind, onset) };
        verdict.chart = kind.draw(&kind.pods[self.id].totals, onset);
        verdict.compared = Some((Baseline::Past, [before, now]));
        Some(verdict)
    }

    fn compare_heaps(&self, death: &Break) -> Option<(&'a Grid, [PodInterval; 2])> {
        let heap = self.signs.find_heap()?;
        let sizes = &heap.pods.get(self.id)?.totals;
        let last_minutes = (0..=death.minute).rev().filter_map(|minute| Some((minute, sizes[minute]?))).take(RECENT);
        let (fullest, _) = last_minutes.max_by(|left, right| left.1.total_cmp(&right.1))?;
        let healthy = self.find_healthy_minutes(&self.list_breaks(), fullest);
        let before = heap.to_interval(self.id, healthy.start..healthy.end.min(healthy.start + COMPARED))?;
        let reported = self.signs.last_heaps.and_then(|last| last.to_interval(self.id, death.onset..death.onset + 1));
        let now = reported
            .or_else(|| heap.to_interval(self.id, fullest..fullest + 1))
            .filter(|now| now.total > before.total)?;
        Some((heap, [before, now]))
    }

    /// Java's agent does not show what a full heap holds, but it shows which code has allocated more. The start of a process is left out
    /// on both sides, because it allocates much.
    fn compare_allocations(&self, death: &Break) -> Option<(&'a Grid, [PodInterval; 2])> {
        let kind = self.signs.others.iter().find(|kind| kind.measure.category == ProfileCategory::Allocations)?;
        let healthy = self.find_healthy_minutes(&self.list_breaks(), death.onset);
        let before = kind.to_interval(self.id, healthy.start.max(healthy.end.saturating_sub(COMPARED))..healthy.end)?;
        let now = kind.to_interval(self.id, death.onset.saturating_sub(RECENT - 1)..death.onset)?;
        (death.is_out_of_memory && now.total >= RISE * before.total).then_some((kind, [before, now]))
    }
}

/// Returns the mean number of minutes from one break to the next.
fn measure_spacing(breaks: &[Break]) -> f64 {
    match breaks {
        [first, .., last] => (last.minute - first.minute) as f64 / (breaks.len() - 1) as f64,
        _ => 0.0,
    }
}

/// Names the function that holds or allocates more than in a healthy process. `stacks` are those of the compared intervals.
pub fn name_leak(verdict: &mut Verdict, stacks: &[PodIntervalStacks; 2]) {
    let (tree, sides) = CallTree::join(stacks);
    let cause = Chain::follow(&tree, &sides.subtract(1.0)).name_cause();
    verdict.cause = cause.map(|(_, cause)| tree.add_path(cause, &sides)).unwrap_or_default();
}
