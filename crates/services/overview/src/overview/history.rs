//! Runs the queries from which the detector gets its grids and stacks.

use std::collections::BTreeSet;
use std::sync::Arc;

use flamelake_detection::incident::HISTORY;
use flamelake_detection::incident::grid::{Grid, Measure, PodId, PodInterval, PodLabels};
use flamelake_detection::incident::record::Record;
use flamelake_detection::incident::stacks::PodIntervalStacks;
use flamelake_detection::incident::watch_list::WatchList;
use flamelake_model::function_selector::FunctionSelector;
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::sender::SenderKind;
use flamelake_model::{Labels, MINUTE_MS, StatusError, TimeRange, label_name};
use flamelake_query_frontend::request::{KnownSenders, Request};
use flamelake_query_frontend::selection::ResolvedSelection;
use flamelake_query_model::function_series::{FunctionSeriesPoint, FunctionSeriesResult};
use flamelake_query_model::stack_filter::FrameGranularity;
use flamelake_readings::function_table::FunctionCostTable;
use flamelake_readings::reading::TimeSteps;
use flamelake_readings::topic::ProfileCategory;
use flamelake_rpc::large_answers::run_blocking;
use flamelake_runtime::query_memory::MemoryReservation;

use super::records::{KeptRecord, Plan, RecordKey, Records};
use super::source::KindProfiles;

/// Returns the whole minutes that are read to judge the moment `until_ms`.
pub(super) fn choose_history(until_ms: i64) -> TimeRange {
    let end_ms = until_ms - until_ms.rem_euclid(MINUTE_MS);
    TimeRange::half_open(end_ms - HISTORY as i64 * MINUTE_MS, end_ms)
}

/// The moment that is judged, with what has been read for it.
#[derive(Clone, Copy)]
pub(super) struct EvaluationPoint<'a> {
    pub(super) until_ms: i64,
    pub(super) records: &'a Records,
}

impl KindProfiles<'_> {
    /// Returns the end of the range, or the present if that is earlier.
    pub(super) fn find_end_ms(&self) -> i64 {
        self.range().1.min(self.api.frontend.now().0.0)
    }

    /// The version is the first label of `findings.version-labels` that the profiles have.
    pub(super) fn find_pod_labels(&self) -> PodLabels {
        let limits = self.request.tenants.iter().map(|tenant| self.api.frontend.tenant_limits(tenant));
        let mut versions = limits.flat_map(|limits| limits.findings_version_labels.clone());
        let find = |kind: WellKnownLabelKind| self.find_label(kind.label_names().iter().copied()).map(str::to_owned);
        let places = WellKnownLabelKind::DEPLOYMENT_LOCATION_KINDS.into_iter().filter_map(find);
        // Each tenant is an environment of its own, so the pods of two tenants are not peers.
        let tenant = (self.request.tenants.len() > 1).then(|| label_name::TENANT_ID.to_owned());
        PodLabels {
            name: self.find_pod_label().map(str::to_owned),
            version: versions.find(|label| self.label_names.contains(label)),
            location: places.chain(tenant).collect(),
        }
    }

    /// Selects the profiles of `pod` and its peers.
    pub(super) fn in_location_of(&self, pod: &PodId) -> Self {
        let labels = self.find_pod_labels().location;
        labels
            .iter()
            .zip(&pod.location)
            .fold(self.clone(), |profiles, (label, value)| profiles.with_label(label, value))
    }

    pub(super) fn of_interval(&self, PodInterval { pod, span, .. }: &PodInterval) -> Self {
        let PodLabels { name, version, .. } = self.find_pod_labels();
        let labels = name.zip(Some(&pod.name)).into_iter().chain(version.zip(Some(&pod.version)));
        labels
            .fold(self.in_location_of(pod).during(*span), |profiles, (label, value)| profiles.with_label(&label, value))
    }

    /// Returns the totals of each pod in the whole minutes of `span`, as far as the look-back limit allows.
    pub(super) async fn read_grid(
        &self,
        moment: EvaluationPoint<'_>,
        span: TimeRange,
    ) -> Result<Option<Grid>, StatusError> {
        // The limit moves on while the queries run, so the grid keeps a minute's distance from it.
        let mut minutes = (span.from_ms..span.until_ms).step_by(MINUTE_MS as usize);
        let Some(from_ms) = minutes.find(|from_ms| self.can_read(*from_ms - MINUTE_MS)) else { return Ok(None) };
        let span = TimeRange { from_ms, ..span };
        let key = self.to_record_key(moment, span);
        let plan = moment.records.plan(&key, span);
        let known = moment.records.take(&key);
        let newer = match plan {
            Plan::Nothing if known.is_none() => return Ok(None),
            Plan::Nothing => None,
            Plan::Whole(read) => self.read_record(moment, read, None).await?,
            // A read of all minutes takes nothing for granted.
            Plan::Newest { read, from_ms } => {
                let senders = known.as_ref().filter(|_| from_ms > span.from_ms).map(|it| Arc::clone(&it.senders));
                self.read_record(moment, read, senders).await?
            }
        };
        let update = move || {
            let kept = match plan {
                Plan::Nothing => known,
                Plan::Whole(_) => newer,
                Plan::Newest { from_ms, .. } => known.zip(newer).map(|(mut kept, newer)| {
                    kept.record.advance(span, from_ms, newer.record);
                    KeptRecord { senders: newer.senders, ..kept }
                }),
            };
            (kept.as_ref().map(|kept| kept.record.to_grid(span)), kept)
        };
        let (grid, kept) = run_blocking(update).await?;
        moment.records.put(key, kept);
        Ok(grid)
    }

    fn to_record_key(&self, moment: EvaluationPoint<'_>, span: TimeRange) -> RecordKey {
        let profiles = (self.kind.name.clone(), self.selection.selector.to_string());
        RecordKey { profiles, age_ms: choose_history(moment.until_ms).until_ms - span.until_ms }
    }

    async fn read_record(
        &self,
        moment: EvaluationPoint<'_>,
        span: TimeRange,
        senders: Option<Arc<KnownSenders>>,
    ) -> Result<Option<KeptRecord>, StatusError> {
        let had_machines = senders.as_ref().is_some_and(|senders| senders.has_machines);
        let request = Request { senders, ..self.request.clone() };
        let labels = self.find_pod_labels();
        let names = labels.list_names();
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        let (totals, _charges) =
            Box::pin(self.during(span).in_attempt(&request).read_series(&names, MINUTE_MS)).await?;
        let processes = totals.readings.profiled_processes();
        if request.senders.is_some() && processes.iter().any(|process| self.has_unknown_label(&process.labels)) {
            moment.records.note_new_label();
        }
        let senders = Arc::new(KnownSenders {
            sample_labels: totals.readings.per_sample_label_names().clone(),
            has_machines: had_machines || processes.iter().any(|process| process.sender == SenderKind::Machine),
        });
        let category =
            if self.is_cpu_time { ProfileCategory::Cpu } else { ProfileCategory::from_profile_types(&self.kind) };
        let measure = Measure { kind: self.kind.name.clone(), title: self.title(), category, unit: String::new() };
        let record = run_blocking(move || Record::new(span, measure, &labels, &totals)).await?;
        Ok(record.map(|record| KeptRecord { record, senders }))
    }

    /// Lists of label names leave out some of the server's own labels, so these do not count.
    fn has_unknown_label(&self, labels: &Labels) -> bool {
        labels.iter().any(|label| !label.name.starts_with("__") && !self.label_names.contains(&*label.name))
    }

    /// Chooses the functions to watch, by their costs in the last `minutes` of a grid.
    pub(super) async fn choose_functions(&self, grid: &Grid, minutes: usize) -> Result<BTreeSet<String>, StatusError> {
        let Some(recent) = grid.find_recent_time(minutes) else { return Ok(BTreeSet::new()) };
        self.watch_functions(grid, recent, &|table| WatchList::new(grid, table)).await
    }

    /// Returns the functions that `to_list` chooses by their costs in the time `recent`, as far as the grid has room for them.
    pub(super) async fn watch_functions(
        &self,
        grid: &Grid,
        recent: TimeRange,
        to_list: &(dyn Fn(&FunctionCostTable) -> WatchList + Sync),
    ) -> Result<BTreeSet<String>, StatusError> {
        let choose = |request| async move {
            let (table, _charge) = self.during(recent).select_samples(&request)?.table(&FunctionSelector::All).await?;
            let mut list = to_list(&table);
            if list.is_too_long() {
                let (table, _charge) =
                    self.during(grid.span).select_samples(&request)?.table(&FunctionSelector::All).await?;
                list.shorten(&table);
            }
            Ok(list.into_names())
        };
        Box::pin(self.api.frontend.in_budget(self.request, choose)).await
    }

    /// Returns those `functions` that cost enough for a rise in a single pod. This reads only the last `minutes` of a grid.
    pub(super) async fn list_costly(
        &self,
        moment: EvaluationPoint<'_>,
        grid: &Grid,
        functions: &BTreeSet<String>,
        minutes: usize,
    ) -> Result<BTreeSet<String>, StatusError> {
        // Memory is judged by its growth, and not by its level.
        let recent = grid.find_recent_time(minutes).filter(|_| !grid.is_state && !functions.is_empty());
        let Some(TimeRange { from_ms, .. }) = recent else { return Ok(functions.clone()) };
        let key = self.to_record_key(moment, grid.span);
        let Some(kept) = moment.records.take(&key) else { return Ok(functions.clone()) };
        let kept = Box::pin(self.read_shares(kept, functions, from_ms)).await?;
        let costly = kept.record.list_costly(grid, functions, from_ms, minutes);
        moment.records.put(key, Some(kept));
        Ok(costly)
    }

    /// Returns a grid of [`Self::read_grid`] with the costs of `functions`.
    pub(super) async fn add_functions(
        &self,
        moment: EvaluationPoint<'_>,
        mut grid: Grid,
        functions: &BTreeSet<String>,
    ) -> Result<Grid, StatusError> {
        if functions.is_empty() || grid.count_pods() == 0 {
            return Ok(grid);
        }
        let key = self.to_record_key(moment, grid.span);
        let Some(kept) = moment.records.take(&key) else { return Ok(grid) };
        let kept = Box::pin(self.read_shares(kept, functions, i64::MIN)).await?;
        let functions = functions.clone();
        let add = move || {
            kept.record.add_functions_to(&mut grid, &functions);
            (grid, kept)
        };
        let (grid, kept) = run_blocking(add).await?;
        moment.records.put(key, Some(kept));
        Ok(grid)
    }

    /// Reads what a record lacks of `functions` since `from_ms`.
    async fn read_shares(
        &self,
        mut kept: KeptRecord,
        functions: &BTreeSet<String>,
        from_ms: i64,
    ) -> Result<KeptRecord, StatusError> {
        let mut reads = Vec::new();
        for missing in kept.record.list_missing(functions, from_ms) {
            reads.push((Box::pin(self.during(missing.0).read_functions(&missing.1)).await?, missing));
        }
        if reads.is_empty() {
            return Ok(kept);
        }
        let labels = self.find_pod_labels();
        let update = move || {
            for ((samples, _charge), missing) in reads {
                kept.record.add_shares(&labels, missing, samples);
            }
            kept
        };
        run_blocking(update).await
    }

    /// Reads the samples of `functions` for each pod and minute.
    async fn read_functions(
        &self,
        functions: &BTreeSet<String>,
    ) -> Result<(FunctionSeriesResult, MemoryReservation), StatusError> {
        let read = |request| async move {
            let labels = self.find_pod_labels();
            let steps = Some(TimeSteps::new(self.selection.range, Some(MINUTE_MS)));
            let add = |all: &mut FunctionSeriesResult, part, _| {
                all.merge(part);
                all.count_points() * size_of::<FunctionSeriesPoint>()
            };
            let functions = FunctionSelector::Names(functions.clone());
            let selection = self.select_samples(&request)?;
            selection.fold_series(functions, &labels.list_names(), steps, FunctionSeriesResult::default(), add).await
        };
        Box::pin(self.api.frontend.in_budget(self.request, read)).await
    }

    /// Reads the stacks of a stretch. The caller must keep the memory reservation for as long as it keeps them.
    pub(super) async fn read_stacks(
        &self,
        request: &Request,
        interval: &PodInterval,
    ) -> Result<(PodIntervalStacks, MemoryReservation), StatusError> {
        self.of_interval(interval).read_selected_stacks(request, interval.total).await
    }

    /// Like [`Self::read_stacks`], for all selected profiles. `total` is the cost that they stand for.
    pub(super) async fn read_selected_stacks(
        &self,
        request: &Request,
        total: f64,
    ) -> Result<(PodIntervalStacks, MemoryReservation), StatusError> {
        let own = self.with_term("own").list_functions(request).await?;
        let libraries = self.with_term("show=origin:library").list_functions(request).await?;
        let (tree, charge) = self.select_samples(request)?.tree().await?;
        let tree = tree.into_integer_tree().tree;
        let mut stacks = PodIntervalStacks { tree, total, own, libraries, ..PodIntervalStacks::default() };
        if stacks.lacks_own_code() {
            let by_line = self.select_samples(request)?.refilter(|filter| {
                Arc::make_mut(filter.stacks.get_or_insert_default()).granularity = FrameGranularity::Position;
            });
            let (table, _charge) = by_line.table(&FunctionSelector::All).await?;
            let adopt = move || {
                stacks.adopt_installed_package(table.find_hottest_line_per_function(usize::MAX));
                stacks
            };
            stacks = run_blocking(adopt).await?;
        }
        Ok((stacks, charge))
    }

    async fn list_functions(&self, request: &Request) -> Result<BTreeSet<String>, StatusError> {
        let (table, _charge) = self.select_samples(request)?.table(&FunctionSelector::All).await?;
        Ok(table.function_names().map(str::to_owned).collect())
    }

    /// The detector takes only shares from samples, so they need no weights.
    fn select_samples<'b>(&'b self, request: &'b Request) -> Result<ResolvedSelection<'b>, StatusError> {
        Ok(ResolvedSelection::unweighted(&self.api.frontend, request, &self.selections(), &self.to_sample_filter()?))
    }
}
