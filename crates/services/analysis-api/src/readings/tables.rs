//! Adds the parts of a report that need samples: functions, packages, lines, callers, callees, the flame graph and the call graph.

use std::collections::BTreeSet;
use std::sync::Arc;

use flamelake_frame_names::position::SourceLineInFunction;
use flamelake_model::function_selector::{FunctionRegex, FunctionSelector};
use flamelake_model::sample_ids::CorrelationIdMatcher;
use flamelake_model::selector::{MatchOp, Matcher};
use flamelake_model::{ProfileId, StatusError};
use flamelake_query_frontend::budget::ChargedTree;
use flamelake_query_frontend::selection::ResolvedSelection;
use flamelake_query_model::query::{FunctionSeriesQuery, SampleFilter};
use flamelake_query_model::stack_filter::FrameGranularity;
use flamelake_readings::call_graph::{CallGraph, CallGraphLimits};
use flamelake_readings::function_table::{FunctionCostTable, add_service_counts_to_rows};
use flamelake_readings::inverted_tree::invert_tree;
use flamelake_readings::reading::{QueryResultCaveat, TimeSteps};
use flamelake_readings::report::{AggregatedProfileReport, BinaryWithoutSymbolsRow};
use flamelake_readings::step_costs::{CostsByTimeStep, FunctionChartOptions};
use flamelake_readings::totals::SampleFilterOutcome;
use flamelake_readings::weighted_tree::{CallTreeStart, IntegerCallTree, tree_to_flame_graph};
use flamelake_rpc::large_answers::run_blocking;
use flamelake_runtime::query_memory::MemoryReservation;

use super::{CheckedReadings, ProfileReportSection, rows_left_out};
use crate::functions::check_values;

/// The maximum number of function names to send in one query. Above this number, it is cheaper to query all functions.
const NAMES_MAX: usize = 10_000;
/// The target number of (function, service) pairs in one query's answer, when counting the services that run each function. For example,
/// with 1,000 functions, each query covers 100 services.
const PAIRS_PER_QUERY: usize = 100_000;
/// The minimum and maximum batch size, in services per query, when counting the services that run each function.
const SERVICES_PER_QUERY: [usize; 2] = [8, 256];

/// Whether a table has one row per function, or one row per source line of a function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rows {
    Functions,
    Positions,
}

/// Runs the sample queries of one report, and fills in the report's tables and trees.
pub(super) struct TableReader<'a> {
    checked: &'a CheckedReadings<'a>,
    selection: ResolvedSelection<'a>,
    unweighted: ResolvedSelection<'a>,
    steps: Option<TimeSteps>,
    /// Whether the request selects spans or traces. Their cost is reported as a plain sum instead of a rate, so profiles are not weighted.
    is_of_spans: bool,
    /// A cached table of the costs of all functions, or of all source lines. [`Self::read_kept_samples`] sets it, so that later parts of
    /// the report need not query the table again.
    table: Option<(Rows, (FunctionCostTable, MemoryReservation))>,
}

impl<'a> TableReader<'a> {
    pub(super) fn new(
        checked: &'a CheckedReadings<'a>,
        weighted: ResolvedSelection<'a>,
        unweighted: ResolvedSelection<'a>,
        steps: Option<TimeSteps>,
    ) -> Self {
        let FunctionSeriesQuery { selection, filter, .. } = &checked.query;
        let is_of_spans = selection.selector.matchers().iter().any(names_spans)
            || !filter.span_ids.is_empty()
            || !filter.trace_ids.is_empty();
        let selection = if is_of_spans { unweighted.clone() } else { weighted };
        Self { checked, selection, unweighted, steps, is_of_spans, table: None }
    }

    /// Reads the cost of the samples that match the request's stack filter or span ids, for each group of `group_by` label values. If the
    /// request has no such filter, all samples match and no query is needed.
    pub(super) async fn read_kept_samples(
        &mut self,
        unit: &str,
    ) -> Result<(SampleFilterOutcome, Vec<MemoryReservation>), StatusError> {
        let CheckedReadings { input, query, .. } = self.checked;
        if !self.is_of_spans && !query.filter.may_drop_stacks() {
            return Ok((SampleFilterOutcome::All, Vec::new()));
        }
        // If the report needs a table of all functions anyway, read it now. Its sum is the cost of the matching samples, which saves a
        // separate query.
        let has_all = (input.has(ProfileReportSection::Functions) && query.kind.functions == FunctionSelector::All)
            || input.has(ProfileReportSection::Packages);
        let complete =
            has_all.then_some(Rows::Functions).or(input.has(ProfileReportSection::Places).then_some(Rows::Positions));
        let mut known = None;
        if let Some(rows) = complete.filter(|_| self.steps.is_none() && query.kind.group_by.is_empty()) {
            let (table, charge) = self.read_table(rows, &FunctionSelector::All).await?;
            known = Some(CostsByTimeStep::with_single_step(table.sum_self_costs()));
            self.table = Some((rows, (table, charge)));
        }
        if !self.is_of_spans {
            return self.selection.read_filtered_stacks(known, &query.kind.group_by, self.steps).await;
        }
        let (kept, charge) = match known {
            Some(kept) => (kept, self.selection.memory().reserve_nothing()),
            None => self.selection.step_costs(BTreeSet::new(), &query.kind.group_by, self.steps).await?,
        };
        Ok((SampleFilterOutcome::Spans { kept, unit: unit.to_owned() }, vec![charge]))
    }

    async fn read_table(
        &mut self,
        rows: Rows,
        which: &FunctionSelector,
    ) -> Result<(FunctionCostTable, MemoryReservation), StatusError> {
        if let Some((_, table)) = self.table.take_if(|known| known.0 == rows && *which == FunctionSelector::All) {
            return Ok(table);
        }
        let by_position = |filter: &mut SampleFilter| {
            Arc::make_mut(filter.stacks.get_or_insert_default()).granularity = FrameGranularity::Position;
        };
        match rows {
            Rows::Functions => self.selection.table(which).await,
            Rows::Positions => self.selection.refilter(by_position).table(which).await,
        }
    }

    /// Adds the tables of functions and packages, and the series of the listed functions.
    pub(super) async fn add_functions(
        &mut self,
        report: &mut AggregatedProfileReport,
        steps_per_round: usize,
    ) -> Result<(), StatusError> {
        let input = self.checked.input;
        let with_functions =
            input.has(ProfileReportSection::Functions) || input.has(ProfileReportSection::FunctionSeries);
        let with_packages = input.has(ProfileReportSection::Packages);
        if !with_functions && !with_packages {
            return Ok(());
        }
        let which = self.checked.query.kind.functions.clone();
        let by = input.by;
        let limit = input.limit;
        let total = report.total.clone();
        let (table, _charge) =
            self.read_table(Rows::Functions, if with_packages { &FunctionSelector::All } else { &which }).await?;
        let rank = move || {
            let functions =
                if with_functions { table.rank_functions(&which, by, limit, &total) } else { Default::default() };
            let packages =
                if with_packages { table.rank_packages_by_self_cost(limit, &total) } else { Default::default() };
            let in_packages =
                if with_packages { table.list_functions_in_packages(&packages.rows) } else { BTreeSet::new() };
            (
                functions,
                packages,
                in_packages,
                table.may_have_joined_addresses(),
                table.rank_binaries_without_symbols(&total),
            )
        };
        let (functions, packages, mut counted, may_have_addresses, binaries) = run_blocking(rank).await?;
        report.unnamed_binaries = if may_have_addresses { self.rank_binaries(report).await? } else { binaries };
        report.functions = functions.rows;
        report.functions_found = functions.found;
        report.packages = packages.rows;
        report.packages_found = packages.found;
        report.notes.extend(rows_left_out(report.functions.len(), functions.found, "functions"));
        report.notes.extend(rows_left_out(report.packages.len(), packages.found, "packages"));

        let listed: BTreeSet<String> = report.functions.iter().map(|row| row.function.clone()).collect();
        counted.extend(listed.iter().cloned());
        if input.has(ProfileReportSection::FunctionSeries) && !listed.is_empty() {
            check_values(listed.len(), "functions", report.timestamps.len())?;
            let (costs, _charge) = self.selection.step_costs(listed, &[], self.steps).await?;
            let options = FunctionChartOptions {
                has_sample_sums: input.has(ProfileReportSection::Sums),
                smoothing_window_steps: steps_per_round,
            };
            for row in &mut report.functions {
                costs.write_time_series_into_row(row, &report.series, options);
            }
        }
        self.add_services(report, counted).await
    }

    /// Ranks the binaries that lack symbols. Profilers have names in brackets too, so only the addresses themselves tell which they are.
    async fn rank_binaries(
        &self,
        report: &AggregatedProfileReport,
    ) -> Result<Vec<BinaryWithoutSymbolsRow>, StatusError> {
        let with_addresses = self.selection.refilter(|filter| filter.joins_addresses = false);
        let addresses = FunctionSelector::Regex(FunctionRegex::new(".*!0x[0-9a-f]+")?);
        let (table, _charge) = with_addresses.table(&addresses).await?;
        let total = report.total.clone();
        run_blocking(move || table.rank_binaries_without_symbols(&total)).await
    }

    /// Counts the services that run each listed function and package. It reads a few services at a time, so that memory does not grow with
    /// the number of services.
    async fn add_services(
        &mut self,
        report: &mut AggregatedProfileReport,
        functions: BTreeSet<String>,
    ) -> Result<(), StatusError> {
        if functions.is_empty() {
            return Ok(());
        }
        let services = self.unweighted.services().await?;
        if services.len() <= 1 {
            for row in &mut report.functions {
                row.services = 1;
            }
            for row in &mut report.packages {
                row.services = 1;
            }
            return Ok(());
        }
        let per_query = (PAIRS_PER_QUERY / functions.len()).clamp(SERVICES_PER_QUERY[0], SERVICES_PER_QUERY[1]);
        let counted =
            if functions.len() > NAMES_MAX { FunctionSelector::All } else { FunctionSelector::Names(functions) };
        // The sums of the weight groups are cached by now. They hold all profiles, unless those of a second profiler are left out.
        let has_two_profilers = report.notes.iter().any(|note| note.kind == "one_of_two_profilers");
        let profiles = if has_two_profilers { &self.unweighted } else { &self.selection };
        for services in services.chunks(per_query) {
            let (sums, _charge) = profiles.restrict_to_services(services)?.table_by_service(&counted).await?;
            let mut functions = std::mem::take(&mut report.functions);
            let mut packages = std::mem::take(&mut report.packages);
            (report.functions, report.packages) = run_blocking(move || {
                add_service_counts_to_rows(&sums, &mut functions, &mut packages);
                (functions, packages)
            })
            .await?;
        }
        Ok(())
    }

    /// Adds the callers, the callees and the flame graph.
    pub(super) async fn add_calls(&mut self, report: &mut AggregatedProfileReport) -> Result<(), StatusError> {
        let [with_callers, with_callees, with_tree] =
            [ProfileReportSection::Callers, ProfileReportSection::Callees, ProfileReportSection::Tree]
                .map(|part| self.checked.input.has(part));
        // Try to read only the visible nodes of the flame graph. If that is not possible, the whole tree is read below.
        if with_tree {
            report.tree = self.selection.top_k(self.checked.max_nodes, report.total.sum).await?;
        }
        let with_tree = with_tree && report.tree.is_none();
        if !(with_callers || with_callees || with_tree) {
            return Ok(());
        }
        let through = self.checked.focus.as_ref().filter(|_| !with_tree);
        let (tree, charge) = self.selection.refilter(|filter| filter.through = through.cloned()).tree().await?;
        let focus = self.checked.focus.clone();
        let limits = self.checked.call_limits();
        let total = report.total.clone();
        let list = move || {
            let callers =
                focus.as_deref().filter(|_| with_callers).map(|function| tree.callers(function, limits, &total));
            let start = focus.as_deref().map_or(CallTreeStart::Root, CallTreeStart::Function);
            let callees = with_callees.then(|| tree.callees(start, limits, &total));
            (callers.unwrap_or_default(), callees.unwrap_or_default(), with_tree.then(|| tree.into_integer_tree()))
        };
        let scaled;
        (report.callers, report.callees, scaled) = run_blocking(list).await?;
        drop(charge);
        if report.callers.iter().chain(&report.callees).any(|row| row.other) {
            let text =
                format!("Only the {} costliest calls are listed; the rest is summed up as \"other\".", limits.rows);
            report.notes.push(QueryResultCaveat::new("rows_left_out", text));
        }
        if let Some(IntegerCallTree { tree, scale }) = scaled {
            let max_nodes = self.checked.max_nodes;
            let charged = ChargedTree::new(self.selection.memory(), tree, max_nodes, 1).await?;
            report.tree = Some(run_blocking(move || tree_to_flame_graph(&charged, scale, max_nodes)).await?);
        }
        Ok(())
    }

    /// Adds the inverted flame graph and the call graph. They need the whole tree, because truncating it removes the ends of stacks.
    pub(super) async fn add_graphs_of_all_stacks(
        &self,
        report: &mut AggregatedProfileReport,
    ) -> Result<(), StatusError> {
        let with_inverted_tree = self.checked.input.has(ProfileReportSection::InvertedTree);
        let with_call_graph = self.checked.input.has(ProfileReportSection::CallGraph);
        if !with_inverted_tree && !with_call_graph {
            return Ok(());
        }
        let max_nodes = self.checked.max_nodes;
        let (tree, charge) = self.selection.tree().await?;
        let rearrange = move || {
            let IntegerCallTree { tree, scale } = tree.into_integer_tree();
            let call_graph = with_call_graph.then(|| CallGraph::new(&tree, scale, CallGraphLimits::default()));
            let inverted = with_inverted_tree.then(|| IntegerCallTree { tree: invert_tree(&tree, max_nodes), scale });
            (call_graph, inverted)
        };
        let (call_graph, inverted) = run_blocking(rearrange).await?;
        drop(charge);
        report.call_graph = call_graph;
        if let Some(IntegerCallTree { tree, scale }) = inverted {
            // Inverting has applied the limit on nodes.
            let charged = ChargedTree::new(self.selection.memory(), tree, None, 1).await?;
            report.inverted_tree = Some(run_blocking(move || tree_to_flame_graph(&charged, scale, None)).await?);
        }
        Ok(())
    }

    /// Adds the lines of one function, and the costliest line of every function.
    pub(super) async fn add_lines(&mut self, report: &mut AggregatedProfileReport) -> Result<(), StatusError> {
        if let Some(function) =
            self.checked.focus.as_deref().filter(|_| self.checked.input.has(ProfileReportSection::Lines))
        {
            let (table, _charge) = self
                .read_table(
                    Rows::Positions,
                    &FunctionSelector::Regex(SourceLineInFunction::regex_for_lines_of_function(function)?),
                )
                .await?;
            let (lines, note) = table.list_line_costs(function, &report.total);
            report.lines = lines;
            report.notes.extend(note);
        }
        if self.checked.input.has(ProfileReportSection::Places) {
            let (table, _charge) = self.read_table(Rows::Positions, &FunctionSelector::All).await?;
            let limit = self.checked.input.limit;
            report.places = run_blocking(move || table.find_hottest_line_per_function(limit)).await?;
        }
        Ok(())
    }
}

/// Whether a matcher selects particular spans or traces, as the parameters `spanId` and `traceId` do.
fn names_spans(matcher: &Matcher) -> bool {
    let is_positive = matches!(matcher.op(), MatchOp::Equal | MatchOp::Matches) && !matcher.matches_value("");
    // A matcher on a profile id does not select spans. Profile ids look like trace ids, so a value counts as a profile id only if the label
    // is not `trace_id`.
    let is_of_profile = matcher.name() != "trace_id" && ProfileId::parse(matcher.value()).is_some();
    is_positive && CorrelationIdMatcher::new(matcher).is_some() && !is_of_profile
}
