//! Reads when each selected process pushed profiles, and their durations and totals. This is called the *coverage*. `flamelake_readings`
//! computes rates and averages from it (docs/design/queries.md#rates-and-averages).

use std::collections::BTreeSet;

use flamelake_model::process::SampleLabelNamesByService;
use flamelake_model::selector::{MatchOp, Selector};
use flamelake_model::sender::SenderKind;
use flamelake_model::{DAY_MS, ErrorCode, ProfileId, StatusError, TimeRange, TimestampMs, label_name};
use flamelake_query_model::coverage::Coverage;
use flamelake_query_model::query::{Query, SampleFilter, Selection, kind};
use flamelake_readings::reading::{
    MachineUptime, ProfileAggregationParams, ProfileAggregator, TimeSteps, add_run_labels,
    list_pooled_services_with_two_profilers,
};
use flamelake_rpc::large_answers::run_blocking;

use crate::QueryFrontend;
use crate::hourly_sums::reads_hourly_sums;
use crate::request::Request;
use crate::restrict::restrict_to_services;

/// The maximum number of rounds of coverage queries. Each round can discover more sample labels, which are labels that differ between the
/// samples of one push. Two or three rounds usually find all of them.
const ROUNDS_MAX: usize = 8;
/// If an answer has too many points, the query is repeated with the time between points multiplied by this factor.
const COARSER: i64 = 8;
/// A profiler of a machine usually reports at least this often.
const REPORT_INTERVAL_MS: i64 = 15_000;

/// The parameters of a coverage query, which reads when each process pushed profiles, and their durations and totals.
#[derive(Clone, Debug)]
pub struct CoverageInput {
    /// One selection per stored profile type, all with the same range. Never empty.
    pub selections: Vec<Selection>,
    /// If not empty, only the profiles with these ids count.
    pub profile_ids: Vec<ProfileId>,
    /// The labels by whose values the profiles are grouped.
    pub group_by: Vec<String>,
    /// The time between two points of the resulting series, in milliseconds. With `None`, it is chosen from the length of the range.
    pub step_ms: Option<i64>,
    /// If true, the answer may add up similar processes of a service instead of listing each one. Such a sum is called a pool.
    pub may_pool: bool,
    /// If true, the time before the first profile from a profiler of a machine, and after its last one, counts as idle.
    pub counts_idle_edges: bool,
}

impl CoverageInput {
    /// Builds the input for one selection, such that the answer lists each process separately. Processes are neither grouped by labels nor
    /// added up.
    pub fn per_process(selection: Selection, step_ms: Option<i64>) -> Self {
        Self {
            selections: vec![selection],
            profile_ids: Vec::new(),
            group_by: Vec::new(),
            step_ms,
            may_pool: false,
            counts_idle_edges: false,
        }
    }
}

impl QueryFrontend {
    /// Computes the rates or averages of a selection. It reads the time, duration and total of each profile, but no samples.
    pub async fn read_coverage(
        &self,
        request: &Request,
        input: &CoverageInput,
    ) -> Result<ProfileAggregator, StatusError> {
        let first = input.selections.first().and_then(|first| Some((first.range, first.profile_type.clone()?)));
        let (range, profile_type) =
            first.ok_or_else(|| StatusError::invalid_argument("the query has no profile type: specify one"))?;
        let mut steps = TimeSteps::new(range, input.step_ms);
        let step_ms = self.cached_hourly_sums(request).step_ms(range.start().0, range.end().0, steps.step_ms());
        if step_ms != steps.step_ms() && reads_hourly_sums(&input.selections[0].selector) {
            steps = TimeSteps::new(range, Some(step_ms));
        }
        let mut cell_ms = steps.push_summary_resolution_ms();
        let mut sample_labels = request.senders.as_ref().map(|it| it.sample_labels.clone()).unwrap_or_default();
        let with_runs = &CoverageInput { group_by: add_run_labels(&input.group_by), ..input.clone() };
        let parts = loop {
            match Box::pin(self.fetch_comparable_coverage(request, with_runs, cell_ms, &mut sample_labels)).await {
                Ok(parts) => break parts,
                Err(error) if error.code != ErrorCode::ResourceExhausted => return Err(error),
                // The answer was too large. The query asked for time buckets that are shorter than one step of the chart. Retry with one
                // bucket per step, which shrinks the answer but keeps every point of the chart.
                Err(_) if cell_ms < steps.step_ms() => cell_ms = steps.step_ms(),
                // A chart of a very large fleet gets fewer points instead of an error.
                Err(_) if input.step_ms.is_none() && steps.count() > COARSER as usize => {
                    steps = TimeSteps::new(range, Some(steps.step_ms().saturating_mul(COARSER)));
                    cell_ms = steps.step_ms();
                }
                Err(error) => return Err(error),
            }
        };
        let machines = match input.counts_idle_edges && input.profile_ids.is_empty() {
            true => Box::pin(self.find_machine_uptime(request, &input.selections[0], &parts)).await?,
            false => None,
        };
        let group_by = input.group_by.clone();
        let scope = ProfileAggregationParams { profile_type, steps, group_by, sample_labels, machines };
        run_blocking(move || ProfileAggregator::new(parts, scope)).await
    }

    /// Like [`Self::fetch_coverage`], but without pools in the services that have two profilers. Their processes must be compared.
    async fn fetch_comparable_coverage(
        &self,
        request: &Request,
        input: &CoverageInput,
        cell_ms: i64,
        sample_labels: &mut SampleLabelNamesByService,
    ) -> Result<Vec<Coverage>, StatusError> {
        let mut parts = self.fetch_coverage(request, input, cell_ms, sample_labels).await?;
        if !input.may_pool {
            return Ok(parts);
        }
        let services = list_pooled_services_with_two_profilers(&parts);
        if services.is_empty() {
            return Ok(parts);
        }
        let names: Vec<_> = services.iter().collect();
        let selections = input.selections.iter().map(|all| restrict_to_services(all, MatchOp::Matches, &names));
        let unpooled =
            CoverageInput { selections: selections.collect::<Result<_, _>>()?, may_pool: false, ..input.clone() };
        for (part, exact) in
            parts.iter_mut().zip(self.fetch_coverage(request, &unpooled, cell_ms, sample_labels).await?)
        {
            part.processes
                .retain(|process| !services.contains(process.labels.value_or_empty(label_name::SERVICE_NAME)));
            part.merge(exact);
        }
        Ok(parts)
    }

    /// Finds out since when the profilers of machines have run. Returns `None` if `parts` have no profiles from them.
    ///
    /// The selected processes may have been idle at the start of the range. Or the profilers may have been installed later, and then the
    /// time before must not lower the rates. The tenant's other profiles show which case applies.
    async fn find_machine_uptime(
        &self,
        request: &Request,
        selection: &Selection,
        parts: &[Coverage],
    ) -> Result<Option<MachineUptime>, StatusError> {
        let processes = parts.iter().flat_map(|part| &part.processes);
        let of_machines = processes.filter(|process| process.sender == SenderKind::Machine);
        let Some(first_ms) = of_machines.filter_map(|process| Some(process.summaries.first()?.first_ms)).min() else {
            return Ok(None);
        };
        let since = |since_ms: i64| Ok(Some(MachineUptime { since_ms, now_ms: self.now().0.0 }));
        let start_ms = selection.range.start().0;
        let has_run_before = request.senders.as_ref().is_some_and(|senders| senders.has_machines);
        if has_run_before || first_ms.saturating_sub(start_ms) <= REPORT_INTERVAL_MS {
            return since(start_ms);
        }
        let oldest_ms = self.now().retained_range(self.limits(request).lookback).start().0;
        let select = |from_ms: i64, until_ms: i64, selector: Selector| {
            let range = TimeRange::new(TimestampMs(from_ms.max(oldest_ms).min(until_ms)), TimestampMs(until_ms));
            Selection { range: range.unwrap_or(selection.range), selector, ..selection.clone() }
        };

        // The catalog knows when the tenant's data begins, but not who has sent it.
        let any_sender = select(start_ms.saturating_sub(DAY_MS), selection.range.end().0, Selector::all());
        let data: Option<TimeRange> = self.execute(request, Query::new(any_sender, kind::TimeSpan)).await?;
        let begin_ms = data.map_or(first_ms, |data| data.from_ms).clamp(start_ms, first_ms);
        let marked = Selector::all().with_equal(label_name::MACHINE_PROFILER_LABEL, "true");
        // A day of a large cluster has many series, and its last seconds usually have the answer.
        for reach_ms in [REPORT_INTERVAL_MS, DAY_MS] {
            let earlier = select(begin_ms.saturating_sub(reach_ms), begin_ms + REPORT_INTERVAL_MS, marked.clone());
            let types = kind::LabelValues { name: label_name::PROFILE_TYPE.to_owned() };
            if !self.execute::<BTreeSet<String>>(request, Query::new(earlier, types)).await?.is_empty() {
                return since(begin_ms);
            }
        }
        since(first_ms)
    }

    /// Queries when profiles of each selected type were pushed, and their totals.
    ///
    /// An answer can reveal a new sample label. Series that differ only in such a label come from the same process. So the label is added
    /// to `sample_labels`, and all queries are repeated.
    pub async fn fetch_coverage(
        &self,
        request: &Request,
        input: &CoverageInput,
        cell_ms: i64,
        sample_labels: &mut SampleLabelNamesByService,
    ) -> Result<Vec<Coverage>, StatusError> {
        for _ in 0..ROUNDS_MAX {
            let mut all = Vec::new();
            let mut new_labels = SampleLabelNamesByService::default();
            for selection in &input.selections {
                let kind = kind::Coverage {
                    // Also group by the label `SAMPLING_RULE_LABEL`, which says what fraction of the pushed profiles was stored.
                    // `ProfileAggregator::new` expects it to be the last label.
                    group_by: [&input.group_by[..], &[label_name::SAMPLING_RULE_LABEL.to_owned()]].concat(),
                    cell_ms,
                    sample_labels: sample_labels.clone(),
                    may_pool: input.may_pool,
                };
                let filter = SampleFilter { profile_ids: input.profile_ids.clone(), ..SampleFilter::default() };
                let query = Query::new(selection.clone(), kind).with_filter(filter);
                let mut answer: Coverage = self.execute(request, query).await?;
                new_labels.merge(std::mem::take(&mut answer.new_sample_labels));
                all.push(answer);
            }
            if new_labels.is_empty() {
                return Ok(all);
            }
            sample_labels.merge(new_labels);
        }
        Err(StatusError::invalid_argument(
            "cannot run the query, because its label selector filters on too many sample labels (labels whose value varies within one profile). Remove some of the conditions on these labels from the selector",
        ))
    }
}
