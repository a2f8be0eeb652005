//! Runs the queries that the detection rules for findings need, for one tenant. Queries run one at a time, and stay within the retention.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_api::roles::{ProfileQueryRunner, QueryPriority};
use flamelake_call_tree::table::FunctionTable;
use flamelake_call_tree::tree::{InputTreeNode, Tree};
use flamelake_config::Limits;
use flamelake_detection::watch::{
    MeasuredResource, ProfileSelection, ReadCallTreeFn, ReadTableFn, RequestRateSeries, ServiceUsageHistory,
    USAGE_HISTORY_STEP_MS, environment_name_from_labels,
};
use flamelake_frame_names::position::SourceLineInFunction;
use flamelake_model::function_selector::FunctionSelector;
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::selector::Selector;
use flamelake_model::{Labels, ProfileType, StatusError, TenantId, TimeRange, TimestampMs, label_name};
use flamelake_query_model::query::{FunctionSeriesQuery, PartialResult, Query, SampleFilter, Selection, kind};
use flamelake_query_model::stack_filter::{FrameGranularity, StackFilter};
use flamelake_readings::function_table::FunctionCostTable;
use flamelake_readings::kind::is_preferred_over_duplicate;
use flamelake_readings::reading::{
    AggregatedProfileValue, AggregationMethod, ProfileAggregationParams, ProfileAggregator, TimeSteps,
};
use flamelake_readings::report::SourceLineCost;
use flamelake_rpc::large_answers::run_blocking;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tracing::warn;

use super::requests::Prometheus;
use crate::client::SharedClient;
use crate::scope::oldest_ms;

/// The profile types, versions and environments that a service has within a time span.
#[derive(Clone, Debug, Default)]
pub(crate) struct ServiceInventory {
    /// The ids of the service's profile types that are checked for findings, grouped by what they measure.
    pub(crate) types: BTreeMap<MeasuredResource, BTreeSet<String>>,
    /// The name of the label that holds the service's version. It is the first of the tenant's configured version labels that the service
    /// has.
    pub(crate) version_label: Option<String>,
    /// The pairs of service version and environment name that occur in the service's CPU, wall time or allocation profiles.
    pub(crate) rollouts: BTreeSet<(String, String)>,
}

/// The processes of one service, with the values of their profiles of one profile type.
#[derive(Clone, Debug)]
pub(crate) struct ProfiledFleet {
    pub(crate) subject: MeasuredResource,
    pub(crate) profile_type: ProfileType,
    pub(crate) fleet: ServiceUsageHistory,
}

/// What a running rule waits for, with the channel for the answer.
enum RuleRequest {
    Tree(ProfileSelection, oneshot::Sender<Tree>),
    Table(ProfileSelection, oneshot::Sender<FunctionTable>),
}

/// Reads the profiles of one tenant.
#[derive(Clone)]
pub(crate) struct ProfileReader {
    pub(crate) querier: Arc<dyn ProfileQueryRunner>,
    pub(crate) tenant: TenantId,
    pub(crate) limits: Arc<Limits>,
    pub(crate) urgency: QueryPriority,
    pub(crate) now_ms: i64,
    pub(crate) prometheus: Option<Prometheus>,
    pub(crate) http: SharedClient,
    /// The profile types of which this reader has seen a process with two profilers, each with the name of the service.
    pub(crate) measured_twice: Arc<Mutex<BTreeSet<(String, String)>>>,
}

pub(crate) fn select_service(service: &str) -> Selector {
    Selector::all().with_equal(label_name::SERVICE_NAME, service)
}

fn name_type_and_service(profile_type: &ProfileType, selector: &Selector) -> (String, String) {
    (profile_type.to_string(), selector.find_required_value(label_name::SERVICE_NAME).unwrap_or_default().to_owned())
}

impl ProfileReader {
    /// Queries the request rates of a service. Returns no series if no query is configured or the query fails, and the
    /// profiles are then judged without them.
    pub(crate) async fn read_requests(&self, service: &str, span: TimeRange) -> Vec<RequestRateSeries> {
        let counted = match (self.limits.findings_requests_query.trim(), &self.prometheus) {
            ("", _) => Ok(Vec::new()),
            (query, Some(source)) => source.count_requests(&self.http, &self.tenant, query, service, span).await,
            (_, None) => Err("findings.prometheus-url is not set, but findings.requests-query requires it".to_owned()),
        };
        counted.unwrap_or_else(|error| {
            warn!(tenant = %self.tenant, service, error, "cannot count requests: check findings.requests-query and findings.prometheus-url");
            Vec::new()
        })
    }

    /// Builds a profile selection for `span`, shortened to fit the retention and the maximum look-back. Returns `None` if nothing of the
    /// time range remains.
    fn select(&self, profile_type: Option<&ProfileType>, selector: &Selector, span: TimeRange) -> Option<Selection> {
        let ages = [self.limits.retention_period, self.limits.max_query_lookback];
        let from_ms = ages.map(|age| oldest_ms(self.now_ms, age)).into_iter().fold(span.from_ms, i64::max);
        let range = TimeRange::new(TimestampMs(from_ms), TimestampMs(span.until_ms - 1)).ok()?;
        Some(Selection { profile_type: profile_type.cloned(), selector: selector.clone(), range })
    }

    async fn read(&self, query: Query) -> Result<PartialResult, StatusError> {
        self.querier.read(&self.tenant, query, self.urgency).await
    }

    /// Lists the services that match a selector, each with its profile types, versions and environments.
    pub(crate) async fn list_services(
        &self,
        selector: &Selector,
        span: TimeRange,
    ) -> Result<BTreeMap<String, ServiceInventory>, StatusError> {
        let Some(selection) = self.select(None, selector, span) else { return Ok(BTreeMap::new()) };
        let version_labels = &self.limits.findings_version_labels;
        let own = [label_name::SERVICE_NAME, label_name::PROFILE_TYPE]
            .into_iter()
            .chain(WellKnownLabelKind::list_label_names(&WellKnownLabelKind::DEPLOYMENT_LOCATION_KINDS))
            .map(str::to_owned);
        let label_names = own.chain(version_labels.iter().cloned()).collect();
        let PartialResult::LabelSets(sets) =
            self.read(Query::new(selection, kind::LabelSets { names: label_names })).await?
        else {
            return Err(mismatch());
        };
        let mut by_service: BTreeMap<&str, Vec<&Labels>> = BTreeMap::new();
        for set in &sets {
            by_service.entry(set.value_or_empty(label_name::SERVICE_NAME)).or_default().push(set);
        }
        Ok(by_service
            .into_iter()
            .map(|(service, sets)| (service.to_owned(), ServiceInventory::new(&sets, version_labels)))
            .collect())
    }

    /// Lists only the names of the services, which needs no series to be read.
    pub(crate) async fn list_names(&self, span: TimeRange) -> Result<BTreeSet<String>, StatusError> {
        let sets = self.list_label_sets(vec![label_name::SERVICE_NAME.to_owned()], span).await?;
        Ok(sets.iter().map(|set| set.value_or_empty(label_name::SERVICE_NAME).to_owned()).collect())
    }

    /// Lists the combinations of values that the tenant's profiles have for some labels.
    pub(crate) async fn list_label_sets(
        &self,
        names: Vec<String>,
        span: TimeRange,
    ) -> Result<BTreeSet<Labels>, StatusError> {
        let Some(selection) = self.select(None, &Selector::all(), span) else { return Ok(BTreeSet::new()) };
        let query = Query::new(selection, kind::LabelSets { names });
        let PartialResult::LabelSets(sets) = self.read(query).await? else { return Err(mismatch()) };
        Ok(sets)
    }

    /// Reads the profile values of each process for one resource (`subject`), such as CPU. Several profile types can measure the same
    /// resource, for example after a service has switched agents. In that case, the type with the newest profiles is used.
    pub(crate) async fn read_subject(
        &self,
        selector: &Selector,
        inventory: &ServiceInventory,
        subject: MeasuredResource,
        span: TimeRange,
    ) -> Result<Option<ProfiledFleet>, StatusError> {
        let mut best: Option<(&String, i64, ProfiledFleet)> = None;
        for id in inventory.types.get(&subject).into_iter().flatten() {
            let Ok(profile_type) = ProfileType::parse(id) else { continue };
            let fleet = self.read_fleet(&profile_type, selector, inventory.version_label.as_slice(), span).await?;
            let Some(TimeRange { until_ms, .. }) = fleet.span() else { continue };
            let is_better = |(other, other_ms, _): &(&String, i64, ProfiledFleet)| match (until_ms - other_ms).abs() {
                ..=USAGE_HISTORY_STEP_MS => is_preferred_over_duplicate(id, other),
                _ => until_ms > *other_ms,
            };
            if best.as_ref().is_none_or(is_better) {
                best = Some((id, until_ms, ProfiledFleet { subject, profile_type, fleet }));
            }
        }
        Ok(best.map(|(_, _, profiled)| profiled))
    }

    pub(crate) async fn read_fleet(
        &self,
        profile_type: &ProfileType,
        selector: &Selector,
        version_labels: &[String],
        span: TimeRange,
    ) -> Result<ServiceUsageHistory, StatusError> {
        let selector = selector.clone();
        let version_labels = version_labels.to_vec();
        let Some(selection) = self.select(Some(profile_type), &selector, span) else {
            return Ok(ServiceUsageHistory::new(selector, Vec::new(), &[]));
        };
        let factor = to_nanoseconds(profile_type) as f64;
        let readings = self.read_pushes(profile_type, selection).await?;
        if readings.filter_out_duplicates().is_some() {
            self.measured_twice.lock().insert(name_type_and_service(profile_type, &selector));
        }
        run_blocking(move || {
            let are_states = readings.total().measure == AggregationMethod::Average;
            let mut fleet = ServiceUsageHistory::from_profile_values(selector, &readings, are_states, &version_labels);
            for point in fleet.processes.iter_mut().flat_map(|process| &mut process.points) {
                point.value *= factor;
            }
            fleet
        })
        .await
    }

    async fn read_pushes(
        &self,
        profile_type: &ProfileType,
        selection: Selection,
    ) -> Result<ProfileAggregator, StatusError> {
        let steps = TimeSteps::new(selection.range, Some(USAGE_HISTORY_STEP_MS));
        let (coverage, sample_labels) =
            self.querier.read_pushes(&self.tenant, selection, USAGE_HISTORY_STEP_MS, self.urgency).await?;
        let profile_type = profile_type.clone();
        let params =
            ProfileAggregationParams { profile_type, steps, group_by: Vec::new(), sample_labels, machines: None };
        run_blocking(move || ProfileAggregator::new(vec![coverage], params)).await
    }

    /// Returns the filter with which a query of samples counts each process once, as [`Self::read_fleet`] does.
    async fn count_once(&self, profile_type: &ProfileType, selection: &Selection) -> Result<SampleFilter, StatusError> {
        if !self.measured_twice.lock().contains(&name_type_and_service(profile_type, &selection.selector)) {
            return Ok(SampleFilter::default());
        }
        let readings = Box::pin(self.read_pushes(profile_type, selection.clone())).await?;
        Ok(SampleFilter { processes: readings.filter_out_duplicates().map(Arc::new), ..SampleFilter::default() })
    }

    pub(crate) async fn read_tree(
        &self,
        profile_type: &ProfileType,
        part: &ProfileSelection,
    ) -> Result<Tree, StatusError> {
        let Some(selection) = self.select(Some(profile_type), &part.selector, part.span) else {
            return Ok(Tree::new());
        };
        let own_only = || Arc::new(StackFilter { is_own_only: true, ..StackFilter::default() });
        let filter = SampleFilter {
            stacks: part.is_own_only.then(own_only),
            ..self.count_once(profile_type, &selection).await?
        };
        let query = Query::new(selection, kind::CallTree::default()).with_filter(filter);
        let sums = self.read(query).await?;
        let merged = flamelake_runtime::spawn_blocking(move || Tree::try_from(sums)).await;
        merged.map_err(|error| {
            StatusError::internal(format!("internal error: a call tree could not be merged: {error}"))
        })?
    }

    async fn read_table(
        &self,
        profile_type: &ProfileType,
        part: &ProfileSelection,
        functions: FunctionSelector,
        stacks: Option<StackFilter>,
    ) -> Result<FunctionTable, StatusError> {
        let Some(selection) = self.select(Some(profile_type), &part.selector, part.span) else {
            return Ok(FunctionTable::default());
        };
        let filter = SampleFilter { stacks: stacks.map(Arc::new), ..self.count_once(profile_type, &selection).await? };
        let query = Query::new(selection, kind::Table { functions, is_by_service: false }).with_filter(filter);
        self.read(query).await?.try_into()
    }

    /// Reads the cost of each source line of a function. `focus` is a stack filter in text form, and only stacks that match it are counted.
    pub(crate) async fn read_lines(
        &self,
        profile_type: &ProfileType,
        part: &ProfileSelection,
        function: &str,
        focus: &str,
    ) -> Result<Vec<SourceLineCost>, StatusError> {
        let stacks = StackFilter { granularity: FrameGranularity::Position, ..StackFilter::parse(focus)? };
        let functions = FunctionSelector::Regex(SourceLineInFunction::regex_for_lines_of_function(function)?);
        let rows = self.read_table(profile_type, part, functions, Some(stacks)).await?;
        let mut table = FunctionCostTable::default();
        table.add_function_costs(&rows, 1.0);
        let (lines, _) = table.list_line_costs(function, &AggregatedProfileValue::default());
        Ok(lines)
    }

    /// Runs a synchronous detection rule on its own thread. Whenever the rule requests a call tree or a table, this function runs the query.
    ///
    /// If a query fails or is cancelled, this function returns at once. The rule keeps running until it ends, and gets empty results.
    pub(crate) async fn run_rule<T: Send + 'static>(
        &self,
        profile_type: &ProfileType,
        rule: impl FnOnce(ReadCallTreeFn<'_>, ReadTableFn<'_>) -> T + Send + 'static,
    ) -> Result<T, StatusError> {
        let (ask, mut requests) = mpsc::channel(1);
        let (finish, result) = oneshot::channel();
        let factor = to_nanoseconds(profile_type);
        let run = move || {
            let stacks = |part: &ProfileSelection| {
                scale(
                    wait_for_answer(&ask, |reply| RuleRequest::Tree(part.clone(), reply)).unwrap_or_else(Tree::new),
                    factor,
                )
            };
            // Rules take only shares from tables, so their unit does not matter.
            let tables = |part: &ProfileSelection| {
                wait_for_answer(&ask, |reply| RuleRequest::Table(part.clone(), reply)).unwrap_or_default()
            };
            drop(finish.send(rule(&stacks, &tables)));
        };
        #[expect(
            clippy::disallowed_methods,
            reason = "the rule waits for queries, which need the blocking threads themselves"
        )]
        let thread = std::thread::Builder::new().name("findings".to_owned()).spawn(run);
        thread.map_err(|error| {
            StatusError::unavailable(format!(
                "the server cannot start a thread to analyse profiles for problems such as regressions and leaks: {error}. Try again; if this persists, check the server's memory and thread limits"
            ))
        })?;
        while let Some(request) = requests.recv().await {
            match request {
                RuleRequest::Tree(part, reply) => {
                    drop(reply.send(Box::pin(self.read_tree(profile_type, &part)).await?))
                }
                RuleRequest::Table(part, reply) => {
                    drop(
                        reply.send(Box::pin(self.read_table(profile_type, &part, FunctionSelector::All, None)).await?),
                    );
                }
            }
        }
        result.await.map_err(|_| {
            StatusError::internal("internal error: the analysis of profiles for regressions and leaks ended unexpectedly; please report this")
        })
    }

    /// Reads the cost of each function, including its callees, over time. The costs are summed per ten-minute interval, and keyed by the
    /// index of that interval.
    pub(crate) async fn read_sums(
        &self,
        profile_type: &ProfileType,
        part: &ProfileSelection,
        functions: &[String],
    ) -> Result<BTreeMap<String, BTreeMap<i64, f64>>, StatusError> {
        let Some(selection) = self.select(Some(profile_type), &part.selector, part.span) else {
            return Ok(BTreeMap::new());
        };
        let functions = FunctionSelector::Names(functions.iter().cloned().collect());
        let query = FunctionSeriesQuery {
            filter: self.count_once(profile_type, &selection).await?,
            selection,
            kind: kind::FunctionSeries { functions, group_by: Vec::new(), step_ms: 1 },
        };
        let PartialResult::FunctionSeries(series) =
            self.read(Query::from(query.with_aligned_buckets(USAGE_HISTORY_STEP_MS))).await?
        else {
            return Err(mismatch());
        };
        let sums = series.functions.into_iter().map(|series| {
            let points = series
                .points
                .iter()
                .map(|point| (point.timestamp.0.div_euclid(USAGE_HISTORY_STEP_MS), point.total as f64));
            (series.function, points.collect())
        });
        Ok(sums.collect())
    }
}

impl ServiceInventory {
    /// Whether the service has profiles of memory in use or of goroutines.
    pub(crate) fn can_show_leaks(&self) -> bool {
        self.types.keys().any(|subject| !MeasuredResource::CHECKED_FOR_REGRESSIONS.contains(subject))
    }

    fn new(sets: &[&Labels], version_labels: &[String]) -> Self {
        let mut inventory = Self::default();
        let mut with_costs: Vec<&Labels> = Vec::new();
        for set in sets {
            let id = set.value_or_empty(label_name::PROFILE_TYPE);
            let Some(subject) = MeasuredResource::from_profile_type(id) else { continue };
            inventory.types.entry(subject).or_default().insert(id.to_owned());
            with_costs.extend(MeasuredResource::CHECKED_FOR_REGRESSIONS.contains(&subject).then_some(*set));
        }
        if let Some(name) = version_labels.iter().find(|name| sets.iter().any(|set| set.get(name).is_some())) {
            inventory.rollouts = with_costs
                .iter()
                .filter_map(|set| Some((set.get(name)?.to_owned(), environment_name_from_labels(set))))
                .collect();
            inventory.version_label = Some(name.clone());
        }
        inventory
    }
}

/// Sends a request from a rule's thread, and blocks until it is answered. Returns `None` if the check has failed or was cancelled.
fn wait_for_answer<T>(
    ask: &mpsc::Sender<RuleRequest>,
    to_request: impl FnOnce(oneshot::Sender<T>) -> RuleRequest,
) -> Option<T> {
    let (reply, answer) = oneshot::channel();
    ask.blocking_send(to_request(reply)).ok()?;
    answer.blocking_recv().ok()
}

/// Returns the factor that converts a type's values to nanoseconds. The rules expect nanoseconds, but some Node.js
/// profilers store microseconds.
fn to_nanoseconds(profile_type: &ProfileType) -> i64 {
    if profile_type.sample_unit == "microseconds" { 1000 } else { 1 }
}

fn scale(tree: Tree, factor: i64) -> Tree {
    if factor == 1 {
        return tree;
    }
    let mut scaled = Tree::new();
    scaled.merge_nodes((1..).zip(tree.iter()).map(|(id, (parent, name, value))| {
        let self_value = value.saturating_mul(factor);
        InputTreeNode { id, parent, name, self_value }
    }));
    scaled
}

fn mismatch() -> StatusError {
    StatusError::internal(
        "internal error: a check for findings got a result that does not match its query; please report this",
    )
}
