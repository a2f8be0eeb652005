//! Builds the report of `/api/v1/readings`. This module fetches the data; the rules that turn it into numbers are in `flamelake_readings`.

mod tables;

use flamelake_model::process::SampleLabelNamesByService;
use flamelake_model::{ProfileType, StatusError, TimeRange, TimestampMs};
use flamelake_query_frontend::budget::hold_until_sent;
use flamelake_query_frontend::check::{FunctionSeriesInput, FunctionsInput};
use flamelake_query_frontend::request::Request;
use flamelake_query_frontend::selection::{
    ANY_TYPE, Detail, ResolvedSelection, StoredSelections, missing_data_notes, presumed_type,
};
use flamelake_query_model::function_series::SelfOrTotal;
use flamelake_query_model::query::FunctionSeriesQuery;
use flamelake_readings::money::Prices;
use flamelake_readings::reading::{ProfileAggregationParams, ProfileAggregator, QueryResultCaveat, TimeSteps};
use flamelake_readings::report::AggregatedProfileReport;
use flamelake_readings::totals::{FilteredProfileAggregates, KeyedGroupRow};
use flamelake_readings::weighted_tree::CallTreeLimits;
use flamelake_rpc::large_answers::run_blocking;
use flamelake_wire::parameters::ProfileReportSection;

use self::tables::TableReader;
use crate::AnalysisApi;
use crate::functions::{check_points, check_values};

/// The estimated memory, in bytes, of one row of a report and of one value in a series, including their JSON.
const ROW_BYTES: usize = 1024;
const VALUE_BYTES: usize = 40;
/// The parts of a report that need only the totals of profiles, and none of their samples.
const PARTS_OF_TOTALS: [ProfileReportSection; 3] =
    [ProfileReportSection::Series, ProfileReportSection::PerProcessSeries, ProfileReportSection::Sums];

/// A request for a report, before validation.
#[derive(Clone, Debug)]
pub(crate) struct ReadingsInput {
    /// The query: its selector, time range, grouping labels, time between points and filters. Its profile type can also be a short name
    /// such as `cpu`, or empty.
    pub(crate) query: FunctionSeriesInput,
    /// Whether the request sets the time between points. If false, the step of `query` is ignored, and one is chosen from the length of the
    /// range.
    pub(crate) is_step_given: bool,
    pub(crate) parts: Vec<ProfileReportSection>,
    pub(crate) by: SelfOrTotal,
    /// The maximum number of groups, of functions and of packages.
    pub(crate) limit: usize,
    /// How many levels of callers and callees the report lists.
    pub(crate) depth: usize,
    pub(crate) max_nodes: i64,
}

impl ReadingsInput {
    fn has(&self, part: ProfileReportSection) -> bool {
        self.parts.contains(&part)
    }

    fn has_steps(&self) -> bool {
        self.parts.iter().any(|part| PARTS_OF_TOTALS.contains(part)) || self.has(ProfileReportSection::FunctionSeries)
    }

    /// Returns the function whose callers, callees or source lines the request asks for. Returns `None` if it asks for none of these. A
    /// request for callees alone may omit the function, and then gets the whole call tree.
    fn focus(&self) -> Result<Option<String>, StatusError> {
        let needs_one = self.has(ProfileReportSection::Callers) || self.has(ProfileReportSection::Lines);
        match &self.query.functions {
            _ if !needs_one && !self.has(ProfileReportSection::Callees) => Ok(None),
            FunctionsInput::Names(names) if names.len() == 1 => Ok(Some(names[0].clone())),
            FunctionsInput::All if !needs_one => Ok(None),
            _ => Err(StatusError::invalid_argument(
                "`include` asks for `lines`, `callers` or `callees`, which need exactly one function name: give function= once in the request, for example function=main.main",
            )),
        }
    }
}

/// A validated request for a report of `/api/v1/readings`.
struct CheckedReadings<'a> {
    input: &'a ReadingsInput,
    /// The validated query. Its profile type is the placeholder [`ANY_TYPE`], because the real types are resolved later.
    query: FunctionSeriesQuery,
    focus: Option<String>,
    max_nodes: Option<usize>,
}

impl CheckedReadings<'_> {
    fn call_limits(&self) -> CallTreeLimits {
        CallTreeLimits { depth: self.input.depth, rows: self.max_nodes.unwrap_or(usize::MAX) }
    }
}

impl AnalysisApi {
    /// Builds the report of a selection: its rate or average, and the requested parts, such as groups, functions or the flame graph.
    pub(crate) async fn readings(
        &self,
        request: &Request,
        input: &ReadingsInput,
    ) -> Result<AggregatedProfileReport, StatusError> {
        let request = &request.narrow_to_all(&[&input.query.label_selector]);
        let focus = input.focus()?;
        let max_nodes = self.frontend.limits(request).max_nodes(input.max_nodes)?.0;
        let untyped = FunctionSeriesInput { profile_type: ANY_TYPE.to_owned(), ..input.query.clone() };
        let mut report = match self.frontend.check_functions(request, &untyped).await? {
            Some(query) => {
                let checked = CheckedReadings { input, query, focus, max_nodes };
                let checked = &checked;
                self.frontend
                    .in_budget(request, |request| Box::pin(async move { self.report(&request, checked).await }))
                    .await?
            }
            None => too_old(input)?,
        };
        let cut = self.frontend.range_clamp(
            request,
            (untyped.start, untyped.end),
            &untyped.label_selector,
            &untyped.group_by,
        );
        report.notes.splice(0..0, missing_data_notes(cut, &request.list_excluded()));
        report.stacks = untyped.filter.stacks;
        Ok(report)
    }

    /// Returns the prices of CPU and memory for the caller's tenants. Returns `None` if their prices differ, and the report then shows no
    /// costs in money.
    fn prices(&self, request: &Request) -> Option<Prices> {
        let limits = request.tenants.iter().map(|tenant| self.frontend.tenant_limits(tenant));
        let mut all = limits.map(|of| Prices::new(of.price_per_core_hour, of.price_per_gib_hour, &of.price_currency));
        all.next().filter(|first| all.all(|other| other == *first))
    }

    async fn report(
        &self,
        request: &Request,
        checked: &CheckedReadings<'_>,
    ) -> Result<AggregatedProfileReport, StatusError> {
        let CheckedReadings { input, query, .. } = checked;
        let step_ms = (input.has_steps() && input.is_step_given).then_some(query.kind.step_ms);
        check_points(TimeSteps::new(query.selection.range, step_ms).count() as i128)?;
        let StoredSelections { selections, is_stored, notes } =
            self.frontend.resolve_types(request, &input.query.profile_type, &query.selection).await?;
        let types: Vec<ProfileType> = selections.iter().filter_map(|one| one.profile_type.clone()).collect();
        let mut ids = types.iter().map(ToString::to_string).collect::<Vec<_>>();
        ids.dedup();
        let unit = types[0].sample_unit.clone();
        let reads_samples =
            query.filter.may_drop_stacks() || input.parts.iter().any(|part| !PARTS_OF_TOTALS.contains(part));
        let detail = if reads_samples { Detail::Samples } else { Detail::Totals };
        let (weighted, readings) =
            ResolvedSelection::resolve(&self.frontend, request, &selections, query, step_ms, detail).await?;
        let unweighted = ResolvedSelection::unweighted(&self.frontend, request, &selections, &query.filter);
        let mut tables =
            TableReader::new(checked, weighted, unweighted, input.has_steps().then(|| readings.time_steps()));
        let (samples, _charges) = tables.read_kept_samples(&unit).await?;
        let totals = FilteredProfileAggregates { samples, readings };

        let range = (query.selection.range.start().0, query.selection.range.end().0);
        let mut report = AggregatedProfileReport::new(ids, unit, range, totals.total());
        // `is_stored` comes from the list of profile types, which omits types whose profiles are all empty. So report the type as missing
        // only if no pushed profiles of it were found either.
        if !is_stored && report.total.profiles == 0 {
            report.profile_types.clear();
        }
        report.notes = totals.caveats();
        report.notes.extend(totals.stack_filter_caveat().filter(|_| query.filter.call_site.is_empty()));
        report.notes.extend(notes.into_iter().filter(|_| is_stored || report.total.profiles == 0));
        let own_input = (*input).clone();
        let group_by = query.kind.group_by.clone();
        let add_groups =
            move || (with_groups(report, &totals, &group_by, &own_input), totals.readings.steps_per_push_interval());
        let (report, steps_per_round) = run_blocking(add_groups).await?;
        let mut report = report?;
        // Lines come first. The symbols that they read include those of functions, so the other parts need not fetch any.
        tables.add_lines(&mut report).await?;
        tables.add_functions(&mut report, steps_per_round).await?;
        tables.add_calls(&mut report).await?;
        tables.add_graphs_of_all_stacks(&mut report).await?;
        if let Some(prices) = self.prices(request) {
            report.apply_prices(&prices);
        }
        hold_until_sent(request.memory.reserve(response_bytes(&report)).await);
        Ok(report)
    }
}

/// Adds the time series of the whole selection to the report, and one row per group with that group's time series.
fn with_groups(
    mut report: AggregatedProfileReport,
    totals: &FilteredProfileAggregates,
    group_by: &[String],
    input: &ReadingsInput,
) -> Result<AggregatedProfileReport, StatusError> {
    if input.has_steps() {
        report.step_ms = totals.readings.step_ms();
        report.timestamps = totals.readings.timestamps();
        report.series = totals.unbroken_values_by_time_step(None);
    }
    if input.has(ProfileReportSection::PerProcessSeries) {
        report.per_process_series = totals.per_process_values_by_time_step();
    }
    if input.has(ProfileReportSection::Sums) {
        report.sums = totals.sample_sums_by_time_step(None);
    }
    let mut groups = totals.rows_by_label_group(group_by);
    report.groups_found = groups.len();
    groups.truncate(input.limit);
    check_values(groups.len(), "groups", report.timestamps.len())?;
    for KeyedGroupRow { key: group, mut row } in groups {
        if input.has(ProfileReportSection::Series) {
            row.series = totals.unbroken_values_by_time_step(Some(&group));
        }
        if input.has(ProfileReportSection::Sums) {
            row.sums = totals.sample_sums_by_time_step(Some(&group));
        }
        report.groups.push(row);
    }
    report.notes.extend(rows_left_out(report.groups.len(), report.groups_found, "groups"));
    Ok(report)
}

/// Builds the empty report for a range that is entirely older than the look-back limit.
fn too_old(input: &ReadingsInput) -> Result<AggregatedProfileReport, StatusError> {
    let FunctionSeriesInput { profile_type, end, .. } = &input.query;
    let profile_type = presumed_type(profile_type)?;
    let unit = profile_type.sample_unit.clone();
    let steps = TimeSteps::new(TimeRange::since(TimestampMs(i64::MAX)), None);
    let nothing = ProfileAggregator::new(
        Vec::new(),
        ProfileAggregationParams {
            profile_type,
            steps,
            group_by: Vec::new(),
            machines: None,
            sample_labels: SampleLabelNamesByService::default(),
        },
    );
    Ok(AggregatedProfileReport::new(Vec::new(), unit, (*end, *end), nothing.total()))
}

/// Estimates the memory that a report and its JSON need.
fn response_bytes(report: &AggregatedProfileReport) -> usize {
    let AggregatedProfileReport { groups, functions, packages, callers, callees, lines, places, .. } = report;
    let rows =
        groups.len() + functions.len() + packages.len() + callers.len() + callees.len() + lines.len() + places.len();
    let of_groups = groups.iter().map(|row| row.series.len() + row.sums.len());
    let of_functions = functions.iter().map(|row| 2 * row.self_series.len() + row.total_sums.len());
    rows * ROW_BYTES + of_groups.chain(of_functions).sum::<usize>() * VALUE_BYTES
}

/// Returns a note if a table lists fewer rows than were found. `rows` says what the rows are, such as "functions".
fn rows_left_out(listed: usize, found: usize, rows: &str) -> Option<QueryResultCaveat> {
    (listed < found)
        .then(|| QueryResultCaveat::new("rows_left_out", format!("The list has the first {listed} of {found} {rows}.")))
}
