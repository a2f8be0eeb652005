//! Selects the profiles of one kind of measurement in one service, and runs the queries from which overviews and trace reports are built.

use std::collections::BTreeSet;
use std::sync::Arc;

use flamelake_detection::overview::{FunctionWithHottestLine, ProfileQueryDescription, ProfilingSetupHint};
use flamelake_model::function_selector::FunctionSelector;
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::sample_ids::CorrelationIdMatcher;
use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_model::{Labels, SECOND_MS, StatusError, TimeRange, TimestampMs, is_gauge_profile_type, label_name};
use flamelake_query_frontend::request::Request;
use flamelake_query_frontend::selection::{Detail, ResolvedSelection};
use flamelake_query_model::query::{FunctionSeriesQuery, Query, SampleFilter, Selection, kind};
use flamelake_query_model::stack_filter::{FrameGranularity, StackFilter};
use flamelake_readings::kind::{EquivalentProfileTypes, is_well_known_kind};
use flamelake_readings::reading::{AggregatedProfileValue, TimeSteps};
use flamelake_readings::report::GroupByResultRow;
use flamelake_readings::topic::{
    NOT_IDLE_FILTER, OWN_CODE_IN_HANDLERS_FILTER, ProfileCategory, group_types_for_overview, includes_idle_thread_time,
    keep_library_frames, profile_kind_title,
};
use flamelake_readings::totals::{FilteredProfileAggregates, SampleFilterOutcome};
use flamelake_rpc::large_answers::run_blocking;
use flamelake_runtime::query_memory::MemoryReservation;

use super::sdk::{SDK_LABELS, hints_for_missing_profiles, is_node_js};
use crate::Overviews;

/// The shortest step of a series. A step below the usual interval between pushes would only show the jitter of the pushes.
const STEP_MIN_MS: i64 = 15 * SECOND_MS;
/// The number of costliest functions that are kept per measurement. A lead gets a source line only for one of these.
const FUNCTIONS_MAX: usize = 500;

/// The selected profiles of one kind of measurement, such as CPU time or memory in use, with methods to query them.
#[derive(Clone)]
pub(super) struct KindProfiles<'a> {
    pub(super) api: &'a Overviews,
    pub(super) request: &'a Request,
    pub(super) kind: EquivalentProfileTypes,
    /// One selection for each stored profile type that holds this kind of measurement. [`Self::selections`] combines each with the
    /// request's matchers and time range, which are in the field `selection`.
    typed: Vec<Selection>,
    /// The label matchers and time range of the request, without a profile type. Matchers on labels that these profiles lack
    /// (`absent_labels`) have been removed.
    pub(super) selection: Selection,
    pub(super) stacks: String,
    /// Whether the profiles are judged as CPU time. The wall clock of a Node.js service is, unless the service also sends CPU time.
    pub(super) is_cpu_time: bool,
    pub(super) label_names: BTreeSet<String>,
    /// The labels that the request filters by, and that these profiles lack.
    pub(super) absent_labels: Vec<String>,
    /// No range reaches beyond this time.
    last_ms: i64,
}

/// What is known of a kind of measurement of one service. Unlike [`KindProfiles`], it can be kept from one request to the next.
#[derive(Debug)]
pub(super) struct KnownKind {
    kind: EquivalentProfileTypes,
    typed: Vec<Selection>,
    stacks: String,
    is_cpu_time: bool,
    label_names: BTreeSet<String>,
}

impl KnownKind {
    /// Selects the profiles. `selection` must have no matcher but that of the service.
    pub(super) fn open<'a>(&self, api: &'a Overviews, request: &'a Request, selection: &Selection) -> KindProfiles<'a> {
        KindProfiles {
            api,
            request,
            kind: self.kind.clone(),
            typed: self.typed.clone(),
            selection: selection.clone(),
            stacks: self.stacks.clone(),
            is_cpu_time: self.is_cpu_time,
            label_names: self.label_names.clone(),
            absent_labels: Vec::new(),
            last_ms: i64::MAX,
        }
    }
}

/// The totals and the costliest functions of one kind of measurement.
pub(super) struct Measurement {
    pub(super) totals: FilteredProfileAggregates,
    /// The functions of the user's own code, as opposed to libraries, costliest first. Without such code, all functions are ranked.
    pub(super) functions: Vec<FunctionWithHottestLine>,
    /// The stack filter, as text, that chose which stacks were measured. Empty if all stacks were measured.
    pub(super) stacks: String,
    /// Keeps the memory of `totals` charged to the query.
    _charges: Vec<MemoryReservation>,
}

impl Measurement {
    pub(super) fn groups(&self, label: &str) -> Vec<GroupByResultRow> {
        groups_of(&self.totals, label)
    }
}

fn groups_of(totals: &FilteredProfileAggregates, label: &str) -> Vec<GroupByResultRow> {
    totals.rows_by_label_group(&[label.to_owned()]).into_iter().map(|group| group.row).collect()
}

/// Returns the name by which a request selects a kind of measurement.
fn name_for_queries(kind: &EquivalentProfileTypes) -> &str {
    if kind.types.len() == 1 { &kind.types[0] } else { &kind.name }
}

fn names_service(matcher: &Matcher) -> bool {
    matcher.name() == label_name::SERVICE_NAME && matcher.op() == MatchOp::Equal
}

pub(super) fn service_of(selector: &Selector) -> Option<String> {
    selector.find_required_value(label_name::SERVICE_NAME).map(str::to_owned)
}

pub(super) fn keep_matchers(selection: &Selection, keep: impl Fn(&Matcher) -> bool) -> Selection {
    let matchers = selection.selector.matchers().iter().filter(|matcher| keep(matcher)).cloned().collect();
    Selection { selector: Selector::from_matchers(matchers), ..selection.clone() }
}

/// Widens a selection to whole services: it keeps only the matchers on the service name and the tenant.
pub(super) fn widen_to_service(selection: &Selection) -> Selection {
    keep_matchers(selection, |matcher| [label_name::SERVICE_NAME, label_name::TENANT_ID].contains(&matcher.name()))
}

/// Formats the matchers of a selection for [`ProfileQueryDescription::labels`]: without braces, and without the matcher on the service name.
pub(super) fn write_labels(selection: &Selection) -> String {
    let text = keep_matchers(selection, |matcher| !names_service(matcher)).selector.to_string();
    text[1..text.len() - 1].to_owned()
}

impl Overviews {
    /// Validates a selector and a range. Returns `None` if the range is older than the look-back limit.
    pub(super) async fn check_selection(
        &self,
        request: &Request,
        selector: &str,
        start: i64,
        end: i64,
    ) -> Result<Option<Selection>, StatusError> {
        self.frontend
            .check(request, start, |checker| checker.labels(start, end, &[selector.to_owned()], || Ok(())))
            .await
    }

    /// Lists the main kinds of measurement, such as CPU time, that the selected services send. The second list has the kinds that the
    /// services do not send although their profiling SDK supports them.
    pub(super) async fn list_sources<'a>(
        &'a self,
        request: &'a Request,
        selection: &Selection,
    ) -> Result<(Vec<KindProfiles<'a>>, Vec<ProfilingSetupHint>), StatusError> {
        let whole = widen_to_service(selection);
        let label_names = SDK_LABELS.iter().chain([&label_name::PROFILE_TYPE]).map(|name| (*name).to_owned()).collect();
        let query = Query::new(whole, kind::LabelSets { names: label_names });
        let sets: BTreeSet<Labels> = self.frontend.execute(request, query).await?;
        let types: BTreeSet<_> = sets.iter().filter_map(|set| set.get(label_name::PROFILE_TYPE)).collect();
        let kinds = group_types_for_overview(&types.into_iter().map(str::to_owned).collect::<Vec<_>>());
        let signatures: Vec<_> = sets.iter().flat_map(|set| SDK_LABELS.map(|name| set.value_or_empty(name))).collect();
        let topics: Vec<_> = kinds.iter().map(ProfileCategory::from_profile_types).collect();
        let service = service_of(&selection.selector).filter(|_| !kinds.is_empty());
        let missing =
            service.map(|service| hints_for_missing_profiles(&service, &signatures, &topics)).unwrap_or_default();
        let mut sources = Vec::new();
        for kind in kinds {
            let mut source = Box::pin(self.open_source(request, kind, selection)).await?;
            if source.kind.name == "wall" && is_node_js(&signatures) && !topics.contains(&ProfileCategory::Cpu) {
                source = source.into_cpu_time();
            }
            sources.push(source);
        }
        Ok((sources, missing))
    }

    /// Selects the profiles of one kind of measurement. Matchers on labels that these profiles lack are ignored, because the result would
    /// be empty.
    pub(super) async fn open_source<'a>(
        &'a self,
        request: &'a Request,
        kind: EquivalentProfileTypes,
        selection: &Selection,
    ) -> Result<KindProfiles<'a>, StatusError> {
        let whole = widen_to_service(selection);
        // The selection can have further services, whose profilers store this kind under other types.
        let name = if is_well_known_kind(&kind.name) { &kind.name } else { name_for_queries(&kind) };
        let typed = self.frontend.resolve_types(request, name, &whole).await?.selections;
        let mut label_names = BTreeSet::new();
        for one in &typed {
            label_names.append(&mut self.frontend.execute(request, Query::new(one.clone(), kind::LabelNames)).await?);
        }
        let is_absent = |matcher: &Matcher| {
            !label_names.contains(matcher.name())
                && !matcher.matches_value("")
                && CorrelationIdMatcher::new(matcher).is_none()
        };
        let absent = selection.selector.matchers().iter().filter(|matcher| is_absent(matcher));
        let absent_labels = absent.map(|matcher| matcher.name().to_owned()).collect();
        let selection = keep_matchers(selection, |matcher| !is_absent(matcher));
        Ok(KindProfiles {
            api: self,
            request,
            is_cpu_time: ProfileCategory::from_profile_types(&kind) == ProfileCategory::Cpu,
            kind,
            typed,
            selection,
            stacks: String::new(),
            label_names,
            absent_labels,
            last_ms: i64::MAX,
        })
    }
}

impl<'a> KindProfiles<'a> {
    pub(super) fn range(&self) -> (i64, i64) {
        (self.selection.range.start().0, self.selection.range.end().0)
    }

    pub(super) fn into_known(self) -> KnownKind {
        let Self { kind, typed, stacks, is_cpu_time, label_names, .. } = self;
        KnownKind { kind, typed, stacks, is_cpu_time, label_names }
    }

    /// Turns a wall clock into its stand-in for CPU time.
    pub(super) fn into_cpu_time(self) -> Self {
        Self { is_cpu_time: true, stacks: NOT_IDLE_FILTER.to_owned(), ..self }
    }

    /// Whether `from_ms` is within the look-back limit.
    pub(super) fn can_read(&self, from_ms: i64) -> bool {
        self.api.frontend.now().retained_range(self.api.frontend.limits(self.request).lookback).start().0 <= from_ms
    }

    /// Returns the same selection with another time range. If the new start is older than the look-back limit, the current start is kept.
    pub(super) fn within(&self, from_ms: i64, until_ms: i64) -> Self {
        let from_ms = if self.can_read(from_ms) { from_ms } else { self.range().0 };
        let until_ms = until_ms.min(self.last_ms);
        let range = TimeRange::new(TimestampMs(from_ms), TimestampMs(until_ms)).unwrap_or(self.selection.range);
        Self { selection: Selection { range, ..self.selection.clone() }, ..self.clone() }
    }

    /// Returns the same selection for `span`. A profile that begins at the end of the span belongs to the next one.
    pub(super) fn during(&self, span: TimeRange) -> Self {
        self.within(span.from_ms, (span.until_ms - 1).max(span.from_ms))
    }

    /// Leaves out the profiles that begin at `until_ms` or later, also from queries that read whole minutes.
    pub(super) fn ending_before(&self, until_ms: i64) -> Self {
        Self { last_ms: until_ms - 1, ..self.clone() }
    }

    pub(super) fn without_label(&self, name: &str, value: &str) -> Result<Self, StatusError> {
        Ok(self.with_matchers(Selector::from_matchers(vec![Matcher::new(name, MatchOp::NotEqual, value)?])))
    }

    pub(super) fn with_matchers(&self, matchers: Selector) -> Self {
        let selector = self.selection.selector.clone().and(matchers);
        Self { selection: Selection { selector, ..self.selection.clone() }, ..self.clone() }
    }

    /// Returns the same selection with one more term in its stack filter.
    pub(super) fn with_term(&self, term: &str) -> Self {
        self.with_stacks(format!("{} {term}", self.stacks).trim_start())
    }

    /// Returns the label that names the pods, or else the instances or hosts.
    pub(super) fn find_pod_label(&self) -> Option<&'static str> {
        self.find_label(WellKnownLabelKind::list_label_names(&WellKnownLabelKind::PROCESS_IDENTITY))
    }

    pub(super) fn to_sample_filter(&self) -> Result<SampleFilter, StatusError> {
        let stacks = StackFilter::parse(&self.stacks)?;
        Ok(SampleFilter { stacks: (!stacks.is_empty()).then(|| Arc::new(stacks)), ..SampleFilter::default() })
    }

    /// Returns the length of the time steps of the chart.
    pub(super) fn step_ms(&self) -> i64 {
        (2 * TimeSteps::new(self.selection.range, None).step_ms()).max(STEP_MIN_MS)
    }

    pub(super) fn with_label(&self, name: &str, value: &str) -> Self {
        let selector = self.selection.selector.clone().with_equal(name, value);
        Self { selection: Selection { selector, ..self.selection.clone() }, ..self.clone() }
    }

    pub(super) fn with_stacks(&self, stacks: &str) -> Self {
        Self { stacks: stacks.to_owned(), ..self.clone() }
    }

    /// Returns the first label in `names` that the selected profiles have.
    pub(super) fn find_label(&self, names: impl IntoIterator<Item = &'static str>) -> Option<&'static str> {
        names.into_iter().find(|name| self.label_names.contains(*name))
    }

    pub(super) fn title(&self) -> String {
        let title = profile_kind_title(&self.kind.name);
        match self.stacks.as_str() {
            "" => title.to_owned(),
            OWN_CODE_IN_HANDLERS_FILTER => format!("{title} in requests"),
            NOT_IDLE_FILTER => format!("{title} without idle time"),
            _ => format!("{title} in own code"),
        }
    }

    /// Returns the reference to these profiles. That of a wait keeps the frames of libraries, because they show what is waited for.
    pub(super) fn destination(&self) -> ProfileQueryDescription {
        let (from_ms, until_ms) = self.range();
        let is_wait = ProfileCategory::from_profile_types(&self.kind) == ProfileCategory::Waiting;
        ProfileQueryDescription {
            service: service_of(&self.selection.selector).unwrap_or_default(),
            kind: self.kind.name.clone(),
            labels: write_labels(&self.selection),
            stacks: if is_wait { keep_library_frames(&self.stacks) } else { self.stacks.clone() },
            from_ms,
            until_ms,
            ..ProfileQueryDescription::default()
        }
    }

    pub(super) fn selections(&self) -> Vec<Selection> {
        let narrow = |typed: &Selection| Selection {
            profile_type: typed.profile_type.clone(),
            selector: typed.selector.clone().and(self.selection.selector.clone()),
            range: self.selection.range,
        };
        self.typed.iter().map(narrow).collect()
    }

    /// Like [`Self::measure`], but leaves out idle threads, which wall-clock profiles and some others include.
    ///
    /// It measures only the stacks that serve requests. If no stack does, it measures the stacks that contain the user's code, as opposed
    /// to libraries. As a last resort, it measures all stacks.
    pub(super) async fn measure_without_idle_threads(
        &self,
        group_by: Option<&str>,
    ) -> Result<Measurement, StatusError> {
        let has_idle_threads = includes_idle_thread_time(&self.kind) && !self.is_cpu_time;
        for stacks in [OWN_CODE_IN_HANDLERS_FILTER, "own"].into_iter().filter(|_| has_idle_threads) {
            let measured = self.with_stacks(stacks).measure(group_by).await?;
            if measured.totals.total().sum != 0 {
                return Ok(measured);
            }
        }
        self.measure(group_by).await
    }

    /// Reads the time series, the totals by the label `group_by`, and the costliest functions of the service's own code.
    pub(super) async fn measure(&self, group_by: Option<&str>) -> Result<Measurement, StatusError> {
        self.api
            .frontend
            .in_budget(self.request, |request| async move {
                let attempt = self.in_attempt(&request);
                let (weighted, totals, charges) =
                    Box::pin(attempt.read_totals(group_by.as_slice(), self.step_ms(), Detail::Samples)).await?;
                let functions = Box::pin(rank_functions(&weighted, &totals.total())).await?;
                Ok(Measurement { totals, functions, stacks: self.stacks.clone(), _charges: charges })
            })
            .await
    }

    /// Ranks the functions of the user's own code, as opposed to libraries, by the plain sums of their samples. This is for a single trace
    /// or span, which has no meaningful rate.
    pub(super) async fn sum_functions(
        &self,
        total: &AggregatedProfileValue,
    ) -> Result<Vec<FunctionWithHottestLine>, StatusError> {
        let rank = |request| async move {
            let all = ResolvedSelection::unweighted(
                &self.api.frontend,
                &request,
                &self.selections(),
                &SampleFilter::default(),
            );
            Box::pin(rank_functions(&all, total)).await
        };
        self.api.frontend.in_budget(self.request, rank).await
    }

    /// Reads the cost of each value of a label, the largest first.
    pub(super) async fn read_groups(&self, label: &str) -> Result<Vec<GroupByResultRow>, StatusError> {
        self.read_rows(&[label]).await
    }

    /// Reads the cost of each combination of values of some labels, the largest first.
    pub(super) async fn read_rows(&self, labels: &[&str]) -> Result<Vec<GroupByResultRow>, StatusError> {
        let (totals, _charges) = self.read_series(labels, self.step_ms()).await?;
        let names: Vec<_> = labels.iter().map(|name| (*name).to_owned()).collect();
        Ok(totals.rows_by_label_group(&names).into_iter().map(|group| group.row).collect())
    }

    /// Reads the rates or averages over time. The caller must keep the memory reservations for as long as it keeps them.
    pub(super) async fn read_series(
        &self,
        group_by: &[&str],
        step_ms: i64,
    ) -> Result<(FilteredProfileAggregates, Vec<MemoryReservation>), StatusError> {
        let read = |request| async move {
            let attempt = self.in_attempt(&request);
            let (_, totals, charges) = Box::pin(attempt.read_totals(group_by, step_ms, Detail::Totals)).await?;
            Ok((totals, charges))
        };
        self.api.frontend.in_budget(self.request, read).await
    }

    /// Returns a copy whose queries are charged to the memory of `request`.
    pub(super) fn in_attempt<'b>(&'b self, request: &'b Request) -> KindProfiles<'b> {
        KindProfiles { request, ..self.clone() }
    }

    /// Reads the total rate or average of the selected profiles. Also returns the selection with the weight of each profile, for further
    /// queries. The caller must keep the returned memory reservations for as long as it keeps the totals.
    async fn read_totals(
        &self,
        group_by: &[&str],
        step_ms: i64,
        detail: Detail,
    ) -> Result<(ResolvedSelection<'a>, FilteredProfileAggregates, Vec<MemoryReservation>), StatusError> {
        let filter = self.to_sample_filter()?;
        let detail = match () {
            // A snapshot is averaged per process, so a query that adds up similar processes would have to be repeated.
            () if is_gauge_profile_type(&self.kind.types[0]) => Detail::Processes,
            () if filter.may_drop_stacks() => Detail::Samples,
            () => detail,
        };
        let group_by: Vec<_> = group_by.iter().map(|name| (*name).to_owned()).collect();
        let selection = self.selection.clone();
        let query = FunctionSeriesQuery {
            selection,
            filter,
            kind: kind::FunctionSeries { functions: FunctionSelector::All, group_by, step_ms },
        };
        let selections = self.selections();
        let resolve =
            ResolvedSelection::resolve(&self.api.frontend, self.request, &selections, &query, Some(step_ms), detail);
        let (weighted, readings) = Box::pin(resolve).await?;
        let (samples, charges) = if query.filter.may_drop_stacks() && readings.total().profiles > 0 {
            weighted.read_filtered_stacks(None, &query.kind.group_by, Some(readings.time_steps())).await?
        } else {
            (SampleFilterOutcome::All, Vec::new())
        };
        Ok((weighted, FilteredProfileAggregates { readings, samples }, charges))
    }
}

/// Ranks the functions of the service's own code, or all functions if there is no own code. A single query by source line gives both their
/// costs and their locations.
async fn rank_functions(
    selection: &ResolvedSelection<'_>,
    total: &AggregatedProfileValue,
) -> Result<Vec<FunctionWithHottestLine>, StatusError> {
    for is_own_only in [true, false].into_iter().filter(|_| total.sum != 0) {
        let by_line = selection.refilter(|filter| {
            let stacks = Arc::make_mut(filter.stacks.get_or_insert_default());
            stacks.is_own_only = is_own_only;
            stacks.granularity = FrameGranularity::Position;
        });
        let (table, _charge) = by_line.table(&FunctionSelector::All).await?;
        let unit = total.value_unit.clone();
        let functions = run_blocking(move || table.list_functions_with_hottest_line(FUNCTIONS_MAX, &unit)).await?;
        if !functions.is_empty() {
            return Ok(functions);
        }
    }
    Ok(Vec::new())
}
