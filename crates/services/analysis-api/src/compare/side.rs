//! Reads the baseline or the candidate of a comparison. Each can have several time ranges.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_call_tree::top_k::SumSet;
use flamelake_comparison::compare::{
    ApplicationFunctions, ComparisonRowScope, ComparisonSideCosts, ComparisonTable, ProcessCost,
};
use flamelake_frame_names::position::SourceLineInFunction;
use flamelake_model::function_selector::FunctionSelector;
use flamelake_model::process::fingerprint_process;
use flamelake_model::sample_ids::CorrelationIdMatcher;
use flamelake_model::selector::Selector;
use flamelake_model::{DAY_MS, StatusError};
use flamelake_query_frontend::QueryFrontend;
use flamelake_query_frontend::check::FunctionSeriesInput;
use flamelake_query_frontend::request::Request;
use flamelake_query_frontend::selection::{ANY_TYPE, Detail, ResolvedSelection, StoredSelections, missing_data_notes};
use flamelake_query_model::function_series::SelfOrTotal;
use flamelake_query_model::query::SampleFilter;
use flamelake_query_model::stack_filter::{FrameGranularity, StackFilter};
use flamelake_readings::amount::format_aggregated_value;
use flamelake_readings::joined_report::join_consecutive_reports;
use flamelake_readings::reading::{
    AggregatedProfileValue, AggregationMethod, ProfileAggregator, ProfilingPeriod, QueryResultCaveat,
};
use flamelake_readings::report::{AggregatedProfileReport, SourceLineCost};
use flamelake_rpc::large_answers::run_blocking;
use flamelake_runtime::memory::memory_limit_bytes;
use flamelake_runtime::query_memory::MemoryReservation;
use futures::future::try_join_all;

use super::slices::cut_slices;

/// The least and the most time slices and processes that are read concurrently, so that their bucket requests overlap. The most are all
/// rows of both sides. A query that is short of memory reads one at a time.
const ROWS_AT_ONCE: [usize; 2] = [6, 80];
/// Within these bounds, as many rows are read as fit into `1 / ROWS_SHARE` of `memory.limit`, if each were as large as its whole side. Most
/// are far smaller.
const ROWS_SHARE: u64 = 8;

/// A time slice or a process, for which the table of a comparison gets a row.
pub(super) struct RowSelection<'a> {
    scope: ComparisonRowScope,
    selection: ResolvedSelection<'a>,
    /// For how many milliseconds the processes of a slice ran.
    process_ms: i64,
}

/// Reads the profiles of the baseline or of the candidate in a comparison. It also holds the totals and notes that were collected so far.
pub(super) struct SideReader<'a> {
    api: &'a QueryFrontend,
    request: &'a Request,
    pub(super) selector: Selector,
    /// The IDs of the profile types in the last time range that was read.
    pub(super) profile_types: Vec<String>,
    /// The unit of the stored values.
    pub(super) unit: String,
    /// The rate or average of the selected profiles, or `None` if the selection has no profiles.
    pub(super) reading: Option<AggregatedProfileValue>,
    pub(super) notes: Vec<QueryResultCaveat>,
    selection: ResolvedSelection<'a>,
    /// The total value of the selected profiles over all time ranges, before any filter drops samples. The value left after filtering is
    /// divided by it, which gives the fraction that the filters keep.
    value: f64,
    /// Whether only some samples of each profile are selected, by a stack filter or by a selector on span or trace ids.
    is_part: bool,
    /// Whether a stack filter drops some samples.
    drops_stacks: bool,
    processes: BTreeMap<u64, ProcessCost>,
    /// When the first and the last profile of each process began.
    process_times: BTreeMap<u64, (i64, i64)>,
    /// The periods in which a process pushed profiles, as `(first_ms, last_ms, length_ms)`. The first two are the start times of the
    /// period's first and last profile. The third is the length of the whole period.
    spans: Vec<(i64, i64, i64)>,
    /// The query memory that is reserved for the complete call trees of the baseline or the candidate.
    charge: MemoryReservation,
    /// The memory of the values in these trees.
    pub(super) whole_bytes: usize,
}

impl<'a> SideReader<'a> {
    /// Reads when each process pushed profiles in the time ranges of the baseline or the candidate. A range that is older than the
    /// look-back limit is skipped, with a note.
    pub(super) async fn read_coverage(
        api: &'a QueryFrontend,
        request: &'a Request,
        ranges: &[FunctionSeriesInput],
        detail: Detail,
    ) -> Result<Self, StatusError> {
        let mut side = Self {
            api,
            request,
            selector: ranges
                .first()
                .map(|range| Selector::parse(&range.label_selector))
                .transpose()?
                .unwrap_or_default(),
            profile_types: Vec::new(),
            unit: String::new(),
            reading: None,
            notes: Vec::new(),
            selection: ResolvedSelection::unweighted(api, request, &[], &SampleFilter::default()),
            value: 0.0,
            is_part: false,
            drops_stacks: false,
            processes: BTreeMap::new(),
            process_times: BTreeMap::new(),
            spans: Vec::new(),
            charge: request.memory.reserve_nothing(),
            whole_bytes: 0,
        };
        let mut pieces = Vec::new();
        for range in ranges {
            pieces.extend(Box::pin(side.read_range_coverage(range, detail)).await?);
        }
        let joined =
            if pieces.len() == 1 { pieces.pop() } else { join_consecutive_reports(&pieces, SelfOrTotal::Own, 0) };
        if let Some(AggregatedProfileReport { unit, total, notes, .. }) = joined {
            if total.measure == AggregationMethod::Sum {
                side.selection.reweigh(|_| 1.0);
                side.value = total.sum as f64;
            }
            // Drop the note which says that profiles cover only part of the range. A compared version of a service seldom runs for the
            // whole range, and its rate is computed only over the time in which it ran.
            side.notes = notes.into_iter().filter(|note| note.kind != "partial_coverage").collect();
            side.unit = unit;
            side.reading = Some(total).filter(|total| total.profiles > 0);
        }
        let whole = ranges.first().zip(ranges.last()).map_or((0, 0), |(first, last)| (first.start, last.end));
        let cut = api.range_clamp(request, whole, &side.selector.to_string(), &[]);
        side.notes.splice(0..0, missing_data_notes(cut, &[]));
        Ok(side)
    }

    async fn read_range_coverage(
        &mut self,
        range: &FunctionSeriesInput,
        detail: Detail,
    ) -> Result<Option<AggregatedProfileReport>, StatusError> {
        let api = self.api;
        let request = self.request;
        let untyped = FunctionSeriesInput { profile_type: ANY_TYPE.to_owned(), ..range.clone() };
        let Some(query) = api.check_functions(request, &untyped).await? else { return Ok(None) };
        let StoredSelections { selections, notes, .. } =
            api.resolve_types(request, &range.profile_type, &query.selection).await?;
        let Some(profile_type) = selections.first().and_then(|first| first.profile_type.clone()) else {
            return Ok(None);
        };
        self.profile_types = selections.iter().flat_map(|one| &one.profile_type).map(ToString::to_string).collect();
        self.profile_types.dedup();
        let (mut selection, readings) =
            ResolvedSelection::resolve(api, request, &selections, &query, None, detail).await?;
        let total = readings.total();
        let id = profile_type.to_string();
        // The baseline or the candidate can have several time ranges, whose call trees are added up later. Weight this range by its seconds
        // for a rate, or by its number of profiles for an average. `join_consecutive_reports` uses the same weights, so the trees match the
        // total that it computes.
        let weight = if total.measure == AggregationMethod::Rate { total.seconds } else { total.profiles as f64 };
        selection.reweigh(|factor| factor * weight);
        self.selection.append(selection);
        self.value += total.value * weight;
        // The totals that were just read are those of whole profiles. A stack filter or a selector on spans keeps only a part of each
        // profile.
        let names_ids = self.selector.matchers().iter().any(|matcher| CorrelationIdMatcher::new(matcher).is_some());
        self.drops_stacks = query.filter.may_drop_stacks();
        self.is_part = names_ids || self.drops_stacks;
        self.add_processes(&readings, &total);
        let times = (query.selection.range.start().0, query.selection.range.end().0);
        let mut report = AggregatedProfileReport::new(vec![id], profile_type.sample_unit, times, total);
        report.notes = [readings.caveats(), notes].concat();
        Ok(Some(report))
    }

    fn add_processes(&mut self, readings: &ProfileAggregator, total: &AggregatedProfileValue) {
        let is_rate = total.measure == AggregationMethod::Rate;
        let cost =
            |period: &ProfilingPeriod| if is_rate { period.sum_extrapolated_over_gaps() } else { period.sum as f64 };
        let level = |period: &ProfilingPeriod| match is_rate {
            true => (period.duration_ns > 0).then(|| period.sum as f64 / period.duration_ns as f64),
            false => Some(period.sum as f64 / period.pushes.max(1) as f64),
        };
        for process in readings.profiled_processes() {
            let fingerprint = fingerprint_process(&process.labels);
            let new = || ProcessCost { fingerprint, ..ProcessCost::default() };
            let known = self.processes.entry(fingerprint).or_insert_with(new);
            let times = self.process_times.entry(fingerprint).or_insert((i64::MAX, i64::MIN));
            for period in &process.periods {
                *times = (times.0.min(period.first_ms), times.1.max(period.last_ms));
            }
            known.cost += process.periods.iter().map(cost).sum::<f64>();
            known.sum += process.periods.iter().map(|period| period.sum as f64).sum::<f64>();
            known.levels.extend(process.periods.iter().filter_map(level));
            self.spans.extend(
                process
                    .periods
                    .iter()
                    .map(|period| (period.first_ms, period.last_ms, period.until_ms - period.from_ms)),
            );
        }
    }

    /// Reads the complete call trees of the baseline or the candidate. Each set of trees comes with a weight: multiply its values by that
    /// weight before adding up the sets. Also returns the total cost and the cost per process, which `read_coverage` has read earlier.
    pub(super) async fn read_whole(&mut self) -> Result<(ComparisonSideCosts, Vec<(SumSet, f64)>), StatusError> {
        let processes = std::mem::take(&mut self.processes).into_values().collect();
        let mut side =
            ComparisonSideCosts { reading: self.reading.clone(), processes, ..ComparisonSideCosts::default() };
        let (trees, charge) = self.selection.sum_sets().await?;
        let trees: Vec<_> = trees.into_iter().zip(self.selection.list_weights()).collect();
        // The comparison merges the call paths of these trees into one table, which needs as much memory as the trees themselves. Reserve
        // that amount.
        self.charge = charge;
        self.whole_bytes = trees.iter().map(|(trees, _)| trees.current_memory_bytes()).sum();
        self.charge.resize_to_bytes(trees.iter().map(|(trees, _)| trees.memory_bytes()).sum()).await;
        if let Some(reading) = side.reading.as_mut().filter(|_| self.is_part && self.value > 0.0) {
            let kept = trees.iter().map(|(trees, weight)| trees.total_sample_value() as f64 * weight).sum::<f64>()
                / self.value;
            scale(reading, kept);
            if self.drops_stacks {
                side.filtered_out = (1.0 - kept).max(0.0);
            }
        }
        Ok((side, trees))
    }

    /// Reads which functions belong to the service's own code rather than to libraries.
    pub(super) async fn read_own_code(&self) -> Result<ApplicationFunctions, StatusError> {
        let own =
            self.selection.refilter(|filter| Arc::make_mut(filter.stacks.get_or_insert_default()).is_own_only = true);
        let (table, _charge) = own.table(&FunctionSelector::All).await?;
        run_blocking(move || ApplicationFunctions::from_names(table.function_names())).await
    }

    /// Reads the cost of each source line of `function`. `focus` is the text of an additional stack filter; only the stacks that pass it
    /// count.
    pub(super) async fn read_lines(&self, function: &str, focus: &str) -> Result<Vec<SourceLineCost>, StatusError> {
        let focus = StackFilter::parse(focus)?;
        let by_position = self.selection.refilter(|filter| {
            let stacks = Arc::make_mut(filter.stacks.get_or_insert_default());
            stacks.rules.extend(focus.rules.iter().cloned());
            stacks.granularity = FrameGranularity::Position;
        });
        let (table, _charge) = by_position
            .table(&FunctionSelector::Regex(SourceLineInFunction::regex_for_lines_of_function(function)?))
            .await?;
        let (lines, _) = table.list_line_costs(function, &AggregatedProfileValue::default());
        Ok(lines)
    }

    /// Releases the memory of the trees from [`Self::read_whole`], once the table of the comparison has replaced them.
    pub(super) async fn release_whole(&mut self) {
        self.charge.resize_to_bytes(0).await;
    }

    /// Splits the time of the baseline or the candidate into slices.
    pub(super) fn list_slices(&self, scope: ComparisonRowScope) -> Vec<RowSelection<'a>> {
        let mut rows = Vec::new();
        for (from_ms, to_ms) in cut_slices(self.spans.iter().map(|span| (span.0, span.1)).collect()) {
            let inside = |(first_ms, last_ms, held_ms): &(i64, i64, i64)| {
                *held_ms as f64 * (to_ms.min(*last_ms) - from_ms.max(*first_ms) + 1).max(0) as f64
                    / (last_ms - first_ms + 1) as f64
            };
            let process_ms = self.spans.iter().map(inside).sum::<f64>() as i64;
            rows.push(RowSelection { scope, selection: self.selection.within(from_ms, to_ms), process_ms });
        }
        rows
    }

    /// Selects the profiles of each process in `chosen`. A process is identified by a hash (its fingerprint).
    pub(super) fn list_processes(&self, scope: ComparisonRowScope, chosen: BTreeSet<u64>) -> Vec<RowSelection<'a>> {
        let mut rows = Vec::new();
        for fingerprint in chosen {
            // Widen the process's time range to whole days. Blocks have precomputed sums per day, which the query can then read instead of
            // single profiles.
            let (first_ms, last_ms) = self.process_times[&fingerprint];
            let from_ms = first_ms.div_euclid(DAY_MS) * DAY_MS;
            let to_ms = (last_ms.div_euclid(DAY_MS) + 1) * DAY_MS - 1;
            let selection = self.selection.restrict_to_process(fingerprint).within(from_ms, to_ms);
            rows.push(RowSelection { scope, selection, process_ms: 0 });
        }
        rows
    }
}

/// Reads `rows`, and adds them to the table in their order. None of them needs more than `row_bytes_max`.
///
/// The values are plain sums and are not converted to rates. Estimating the sampling noise requires the actual number of samples.
pub(super) async fn add_rows(
    request: &Request,
    mut table: ComparisonTable,
    rows: &[RowSelection<'_>],
    row_bytes_max: usize,
) -> Result<ComparisonTable, StatusError> {
    let bytes_max = usize::try_from(memory_limit_bytes() / ROWS_SHARE).unwrap_or(usize::MAX);
    let fitting = (bytes_max / row_bytes_max.max(1)).clamp(ROWS_AT_ONCE[0], ROWS_AT_ONCE[1]);
    for some in rows.chunks(request.limit_concurrency(fitting)) {
        let reads: Vec<_> = some.iter().map(|row| row.selection.sum_sets()).collect();
        let read = try_join_all(reads).await?;
        // Reservations are rounded down, so many small ones would count as nothing.
        let bytes = read.iter().flat_map(|(parts, _)| parts).map(SumSet::current_memory_bytes).sum();
        let read: Vec<_> = read.into_iter().map(|(parts, _)| parts).collect();
        let _charge = request.memory.reserve(bytes).await;
        let places: Vec<_> = some.iter().map(|row| (row.scope, row.process_ms)).collect();
        table = run_blocking(move || {
            for (parts, (scope, process_ms)) in read.iter().zip(places) {
                table.add_row(scope, parts, process_ms);
            }
            table
        })
        .await?;
    }
    Ok(table)
}

fn scale(reading: &mut AggregatedProfileValue, part: f64) {
    reading.sum = (reading.sum as f64 * part).round() as i64;
    for value in [&mut reading.value, &mut reading.per_process, &mut reading.together] {
        *value *= part;
    }
    reading.text = format_aggregated_value(reading.value, &reading.value_unit);
}
