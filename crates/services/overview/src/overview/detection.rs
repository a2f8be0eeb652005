//! The steps by which one moment of one service is judged (docs/design/overview.md#the-detector).

use std::collections::BTreeSet;
use std::sync::Arc;

use flamelake_detection::incident::control::judge;
use flamelake_detection::incident::grid::Grid;
use flamelake_detection::incident::outage::find_stop;
use flamelake_detection::incident::restarts::{RestartSigns, name_leak};
use flamelake_detection::incident::suspicion::{History, Suspicion};
use flamelake_detection::incident::verdict::Verdict;
use flamelake_detection::incident::work::MainKind;
use flamelake_detection::incident::{DAILY_SHIFT, DAYS_AGO};
use flamelake_model::label_meaning::OUT_OF_MEMORY_LABEL;
use flamelake_model::{DAY_MS, MINUTE_MS, StatusError, TimeRange};
use flamelake_readings::reading::QueryResultCaveat;
use flamelake_readings::topic::{ProfileCategory, is_lock_wait_measurement};
use flamelake_rpc::large_answers::run_blocking;
use futures::future::{join_all, try_join_all};

use super::history::{EvaluationPoint, choose_history};
use super::records::Records;
use super::source::KindProfiles;

/// The number of kinds of measurement whose histories a request reads concurrently.
const HISTORIES_AT_ONCE: usize = 3;

/// What has been found at one moment.
#[derive(Default)]
pub(super) struct Detection {
    pub(super) verdicts: Vec<Verdict>,
    /// What has been read of each kind, the main one first.
    pub(super) histories: Vec<Arc<History>>,
    /// A query that fails leaves a note, because the other verdicts are still useful.
    pub(super) failure: Option<StatusError>,
    /// Whether a function has risen in some pod.
    has_suspicion: bool,
}

/// The functions whose history is read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Watched {
    /// Those that cost enough to have risen. They show whether the service is calm, but the search for a cause needs more.
    Costly,
    /// All that a cause can name.
    All,
}

/// A moment of a service that is to be judged.
pub(super) struct Evaluation<'a, 'b> {
    /// All kinds of measurement of the service. The first is the main one, which is CPU time if the service sends it.
    pub(super) kinds: &'b [KindProfiles<'a>],
    pub(super) records: &'b Records,
    pub(super) until_ms: i64,
    /// For how many minutes a cost must have been high.
    pub(super) lasting: usize,
    /// Since when gaps in the profiles are not the server's own, if that is known.
    pub(super) listening_since_ms: Option<i64>,
}

impl Detection {
    pub(super) fn to_note(&self) -> Option<QueryResultCaveat> {
        let text = format!("A query failed, so an incident may be missing: {}.", self.failure.as_ref()?.message);
        Some(QueryResultCaveat::new("leads_left_out", text))
    }
}

impl<'a> Evaluation<'a, '_> {
    fn moment(&self) -> EvaluationPoint<'_> {
        EvaluationPoint { until_ms: self.until_ms, records: self.records }
    }

    /// Judges the kinds that `is_chosen` accepts.
    pub(super) async fn detect(
        &self,
        is_chosen: &(dyn Fn(&KindProfiles<'a>) -> bool + Sync),
    ) -> Result<Detection, StatusError> {
        // In every minute, some cheap function is new on the watch list. Its history would cost far more to read than the minute.
        if self.records.reads_only_news() {
            let found = Box::pin(self.examine_kinds(is_chosen, Watched::Costly)).await?;
            if !found.has_suspicion {
                return Ok(found);
            }
        }
        Box::pin(self.examine_kinds(is_chosen, Watched::All)).await
    }

    async fn examine_kinds(
        &self,
        is_chosen: &(dyn Fn(&KindProfiles<'a>) -> bool + Sync),
        watched: Watched,
    ) -> Result<Detection, StatusError> {
        let mut found = Detection::default();
        let Some((main, others)) = self.kinds.split_first() else { return Ok(found) };
        // If several verdicts are about one trouble, the first is shown. A wait is more informative than the line that unlocks, and a leak
        // more than its allocations.
        let mut others: Vec<_> = others.iter().filter(|kind| is_chosen(kind)).collect();
        others.sort_by_key(|it| {
            let category = ProfileCategory::from_profile_types(&it.kind);
            (
                category == ProfileCategory::Allocations,
                category == ProfileCategory::Memory,
                category,
                is_lock_wait_measurement(&it.kind.name),
            )
        });
        let kinds: Vec<_> = [main].into_iter().chain(others).collect();
        for some in kinds.chunks(main.request.limit_concurrency(HISTORIES_AT_ONCE)) {
            let grids = Box::pin(self.read_today(some, &found)).await?;
            let mut kinds_with_profiles = Vec::new();
            let mut tests = Vec::new();
            for (kind, today) in grids {
                kinds_with_profiles.push(kind);
                tests.push(Box::pin(self.choose_and_test(kind, today, is_chosen(kind), watched)));
            }
            for (kind, tested) in kinds_with_profiles.into_iter().zip(join_all(tests).await) {
                let outcome = match tested {
                    Ok((history, suspicions)) => {
                        found.has_suspicion |= !suspicions.is_empty();
                        if watched == Watched::Costly && found.has_suspicion {
                            return Ok(found);
                        }
                        Box::pin(self.examine(kind, history, suspicions, &mut found)).await
                    }
                    Err(error) => Err(error),
                };
                found.failure = found.failure.or(outcome.err());
            }
            // Later kinds need only the functions of the main one.
            for it in found.histories.iter_mut().skip(1).filter_map(Arc::get_mut) {
                it.today.forget_functions();
            }
        }
        Ok(found)
    }

    /// Reads the totals of the last hours, for those `kinds` that have any. `found` has what is known of the kinds before them.
    async fn read_today<'k>(
        &self,
        kinds: &[&'k KindProfiles<'a>],
        found: &Detection,
    ) -> Result<Vec<(&'k KindProfiles<'a>, Grid)>, StatusError> {
        let mut reads = Vec::new();
        for kind in kinds {
            reads.push(Box::pin(kind.read_grid(self.moment(), choose_history(self.until_ms))));
        }
        let mut grids: Vec<(_, Grid)> = Vec::new();
        for (today, kind) in try_join_all(reads).await?.into_iter().zip(kinds) {
            let Some(mut today) = today else { continue };
            let earlier = found.histories.first().map(|main| &main.today);
            if let Some(main) = earlier.or(grids.first().map(|(_, main)| main)) {
                today.add_minutes_without_waits(main);
                today.mark_dead_pods(main);
            } else {
                today.mark_stopped_pods();
            }
            grids.push((*kind, today));
        }
        Ok(grids)
    }

    /// The totals of the main kind measure the work, so they are read even if that kind is not chosen.
    async fn choose_and_test(
        &self,
        kind: &KindProfiles<'a>,
        today: Grid,
        is_chosen: bool,
        watched: Watched,
    ) -> Result<(History, Vec<Suspicion>), StatusError> {
        let mut functions =
            if is_chosen { kind.choose_functions(&today, self.lasting).await? } else { BTreeSet::new() };
        if watched == Watched::Costly {
            functions = kind.list_costly(self.moment(), &today, &functions, self.lasting).await?;
        }
        let today = kind.add_functions(self.moment(), today, &functions).await?;
        Box::pin(self.test(kind, today, &functions)).await
    }

    /// Adds the verdicts about one kind to `found`. They depend on those about the kinds before it.
    async fn examine(
        &self,
        kind: &KindProfiles<'a>,
        history: History,
        suspicions: Vec<Suspicion>,
        found: &mut Detection,
    ) -> Result<(), StatusError> {
        let history = Arc::new(history);
        found.histories.push(Arc::clone(&history));
        if kind.kind == self.kinds[0].kind {
            let outages = Box::pin(self.find_outages(&history)).await?;
            let mut idle = history.today.describe_idle_pods();
            idle.retain(|it| outages.iter().all(|outage| outage.extent.is_apart_from(&it.extent)));
            found.verdicts.extend(outages.into_iter().chain(idle));
        }
        let mut blamed = Vec::new();
        for suspicion in suspicions {
            if !suspicion.is_explained_by(&blamed) {
                blamed.extend(Box::pin(read_and_judge(kind, &history, found, &suspicion)).await?);
            }
        }
        found.verdicts.append(&mut blamed);
        Ok(())
    }

    /// A calm service needs only yesterday, so the other days are read when something has risen with or without it.
    async fn test(
        &self,
        kind: &KindProfiles<'a>,
        today: Grid,
        functions: &BTreeSet<String>,
    ) -> Result<(History, Vec<Suspicion>), StatusError> {
        let list = |history: History| run_blocking(move || (history.list_suspicions(), history));
        let reach_ms = DAILY_SHIFT as i64 * MINUTE_MS;
        let around = TimeRange::half_open(-reach_ms, reach_ms).shifted(today.span.until_ms);
        let (mut suspicions, mut history) = list(History { today, days: Vec::new(), lasting: self.lasting }).await?;
        let has_risen_today = !suspicions.is_empty();
        for days in [&DAYS_AGO[..1], &DAYS_AGO[1..]] {
            let known = history.days.len();
            for day in self.read_days(kind, around, days).await? {
                history.days.push(kind.add_functions(self.moment(), day, functions).await?);
            }
            if history.days.len() > known {
                (suspicions, history) = list(history).await?;
            }
            if !has_risen_today && suspicions.is_empty() {
                break;
            }
        }
        Ok((history, suspicions))
    }

    async fn find_outages(&self, History { today, days, .. }: &History) -> Result<Vec<Verdict>, StatusError> {
        let mut others = Vec::new();
        // Another agent may send the heaps, without a pause while the process is idle.
        if today.has_gaps() || !today.shows_all_gaps() && self.find_heap().is_some() {
            for kind in &self.kinds[1..] {
                others
                    .extend(kind.read_grid(self.moment(), today.span).await?.filter(|other| other.span == today.span));
            }
        }
        if today.has_gaps() || others.iter().any(Grid::has_gaps) {
            let last_heaps = self.read_last_heaps(today.span).await?;
            let Self { listening_since_ms, .. } = *self;
            let last_heaps = last_heaps.as_ref();
            let signs = RestartSigns { main: today, others: &others, last_heaps, days, listening_since_ms };
            let mut verdicts = Vec::new();
            for restarts in signs.list_restarts() {
                verdicts.push(Box::pin(self.add_leak(restarts)).await?);
            }
            if !verdicts.is_empty() {
                return Ok(verdicts);
            }
        }
        if !today.may_have_stopped(days) {
            return Ok(Vec::new());
        }
        let days = self.read_days(&self.kinds[0], today.span, &DAYS_AGO).await?;
        Ok(find_stop(today, &others, &days).into_iter().collect())
    }

    fn find_heap(&self) -> Option<&KindProfiles<'a>> {
        self.kinds.iter().find(|it| ProfileCategory::from_profile_types(&it.kind) == ProfileCategory::Memory)
    }

    /// Reads the heaps that a profiler has sent when its process ran out of memory.
    async fn read_last_heaps(&self, span: TimeRange) -> Result<Option<Grid>, StatusError> {
        let (name, value) = OUT_OF_MEMORY_LABEL;
        let Some(kind) = self.find_heap() else { return Ok(None) };
        let grid = kind.with_label(name, value).read_grid(self.moment(), span).await?;
        Ok(grid.filter(|grid| grid.span == span && grid.count_pods() > 0))
    }

    /// Names the function that held the memory before the last of the `restarts`, if the heap had climbed.
    async fn add_leak(&self, mut restarts: Verdict) -> Result<Verdict, StatusError> {
        let heap = self.kinds.iter().find(|kind| kind.kind.name == restarts.measure.kind);
        let Some((heap, (_, [healthy, last]))) = heap.zip(restarts.compared.clone()) else { return Ok(restarts) };
        let (healthy, last) = (&healthy, &last);
        let read = |request| async move {
            let (healthy, charge) = Box::pin(heap.read_stacks(&request, healthy)).await?;
            let (last, other_charge) = Box::pin(heap.read_stacks(&request, last)).await?;
            Ok(([healthy, last], [charge, other_charge]))
        };
        let (stacks, _charges) = heap.api.frontend.in_budget(heap.request, read).await?;
        run_blocking(move || {
            name_leak(&mut restarts, &stacks);
            restarts
        })
        .await
    }

    /// Reads the totals of the time `span` on earlier days. Days without profiles are left out.
    async fn read_days(
        &self,
        kind: &KindProfiles<'_>,
        span: TimeRange,
        days_ago: &[i64],
    ) -> Result<Vec<Grid>, StatusError> {
        let mut days = Vec::new();
        for days_ago in days_ago {
            let day = kind.read_grid(self.moment(), span.shifted(-days_ago * DAY_MS)).await?;
            days.extend(day.filter(|day| day.count_pods() > 0));
        }
        Ok(days)
    }
}

/// `found` has what is known of the kinds before this one.
async fn read_and_judge(
    kind: &KindProfiles<'_>,
    history: &Arc<History>,
    found: &Detection,
    suspicion: &Suspicion,
) -> Result<Vec<Verdict>, StatusError> {
    let main = &found.histories[0];
    let of_main = found.verdicts.iter().find(|it| it.compared.is_some() && it.measure == main.today.measure);
    let work_in_stacks = of_main.map(|verdict| verdict.work);
    let attempt = |request| async move {
        let (before, _charge) = Box::pin(kind.read_stacks(&request, &suspicion.before)).await?;
        let (now, _charge) = Box::pin(kind.read_stacks(&request, &suspicion.now)).await?;
        let [history, main] = [history, main].map(Arc::clone);
        let suspicion = suspicion.clone();
        run_blocking(move || judge(&history, MainKind { history: &main, work_in_stacks }, &suspicion, &[before, now]))
            .await
    };
    kind.api.frontend.in_budget(kind.request, attempt).await
}
