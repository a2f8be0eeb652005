//! Computes *readings*: the rate, average or sum that is shown for the selected profiles and for each group-by group
//! (docs/concepts.md#rate).
//!
//! No other module implements these rules. The input says when each process pushed profiles, and how large their values were. The
//! submodules do the following:
//!
//! - `periods` decides how much time each push represents, and derives a weight from that.
//! - `steady` tells a process that keeps dying from one that is profiled seldom on purpose.
//! - `workers` tells apart the processes that push snapshots with the same labels.
//! - `duplicates` counts a process once if two profilers measure it.
//! - `machine` decides by which time the sums from a profiler of a whole machine are divided. They need no weights.
//! - `pools` finds out how long the processes ran that such a profiler has sampled, if they are added up already.
//! - `series` spreads the values over the time steps of a chart.
//! - `windows` spreads them over the sliding windows of PromQL's `rate`.
//! - `weight_groups` applies the same weights to tables of functions.

mod periods;
mod steady;
mod workers;
mod machine;
mod pools;
mod tally;
mod steps;
mod series;
mod windows;
mod weight_groups;
mod sampling;
mod runs;
mod duplicates;
mod hourly;
mod cpu_caveats;

use std::collections::{BTreeMap, HashMap};
use std::sync::OnceLock;

use flamelake_model::process::{
    POOL_WEIGHT_LABEL_MULTIPLIER, POOLED_PROCESSES_WEIGHT_LABEL, ProcessFilter, PushTimeRangesMs,
    SampleLabelNamesByService, fingerprint_process,
};
use flamelake_model::sender::SenderKind;
use flamelake_model::{Labels, ProfileType, is_gauge_profile_type, label_name};
use flamelake_query_model::coverage::{Coverage, GroupByValues, GroupTotals, PoolMember};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::cpu_caveats::note_cpu_time_from_wall_clock;
use self::cpu_caveats::note_implausible_cpu_time;
use self::duplicates::Duplicates;
pub use self::duplicates::list_pooled_services_with_two_profilers;
pub use self::hourly::{HourlyProfileSum, HourlyProfileSumPlan};
pub use self::machine::MachineUptime;
use self::machine::find_sampled_time;
pub use self::periods::ProfilingPeriod;
use self::periods::{extend_to_edges, hold_hourly, hold_own_time, hold_pool, hold_summaries, length, unite};
use self::pools::{hold_member, sum_running_ms_of_members};
use self::runs::list_runs;
pub use self::runs::{RunProfiles, add_run_labels};
use self::sampling::{sampling_note, take_kept_share};
use self::steady::list_steady_runs;
pub use self::steps::TimeSteps;
use self::tally::{GroupTally, ProcessTally};
pub use self::weight_groups::ProfileWeightGroup;
use self::weight_groups::weigh_snapshots;
pub use self::windows::{RateWindows, TimeBucketWeights, TimedValue};
pub use self::workers::WorkerSnapshots;
use crate::amount::{format_aggregated_value, format_duration};
use crate::money::YearlyCost;
use crate::percent::format_percent;

/// If profiles cover less than this fraction of the queried range, the result carries a warning.
const COVERED_PART_MIN: f64 = 0.8;
/// A result carries a warning if the profiler ran for less than this fraction of the time that its profiles represent. Profiling for 30 s
/// every five minutes is 10 %, and so gets no warning.
const PROFILED_PART_MIN: f64 = 0.09;

/// How the value of an [`AggregatedProfileValue`] is aggregated: as a rate, an average or a sum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "Measure")]
pub enum AggregationMethod {
    /// An amount, such as CPU time, per second. Only the time that is covered by profiles counts.
    Rate,
    /// The average of a snapshot value, such as memory in use. It is averaged over the pushes of each process, and then over the processes.
    Average,
    /// The plain sum. It is used for amounts, such as CPU time, whose profiles have no duration.
    #[default]
    Sum,
}

/// The rate, average or sum of all selected profiles, or of one group of them in a group-by query.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Reading")]
pub struct AggregatedProfileValue {
    /// The exact sum of the profiles' sample values, as they are stored.
    pub sum: i64,
    /// The number of pushed profiles. For a group, this includes the profiles of the group's processes that have no samples of the group.
    pub profiles: u64,
    /// How many seconds of the range the profiles cover.
    pub seconds: f64,
    /// The total time for which the profiler ran, in seconds, according to the durations in the profiles. This field is not sent to
    /// clients.
    #[serde(skip)]
    pub profiled_seconds: f64,
    /// The average number of processes that ran at once during `seconds`.
    pub processes: f64,
    /// Whether `value` is a rate, an average or a sum.
    pub measure: AggregationMethod,
    /// The main number to show. A rate or a sum is that of all processes together. An average, such as memory in use, is per process.
    pub value: f64,
    /// The unit of `value`, such as `cores`, `bytes/s` or `bytes`.
    pub value_unit: String,
    /// `value` formatted for display.
    pub text: String,
    /// The rate, average or sum per process. A rate counts only the time in which the process ran.
    pub per_process: f64,
    /// The rate, average or sum of all processes added together. For example, it is 6 GiB if three processes each use 2 GiB on average.
    pub together: f64,
    /// When the first profile began, in Unix milliseconds. It is 0 if there are no profiles.
    pub first_ms: i64,
    /// When the last profile began, in Unix milliseconds. It is 0 if there are no profiles.
    pub last_ms: i64,
    /// The money that the CPU or memory use of all processes costs per year, if a price is configured for that resource. It is set only for
    /// the total and the groups in a response of `/api/v1/readings`.
    #[serde(flatten)]
    pub cost: Option<YearlyCost>,
}

/// A caveat that helps to interpret a result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Note")]
pub struct QueryResultCaveat {
    /// A machine-readable code: `partial_coverage`, `no_duration`, `range_cut`, `rows_left_out`, `data_left_out`,
    /// `other_types`, `sampled`, `one_of_two_profilers`, `two_profilers`, `stacks_left_out`, `estimated_stacks`, `short_profiles`,
    /// `several_versions` and others.
    pub kind: String,
    /// The caveat in one or two sentences.
    pub text: String,
}

impl QueryResultCaveat {
    /// Creates a caveat from its machine-readable code, `kind`, and its text.
    pub fn new(kind: &str, text: impl Into<String>) -> Self {
        Self { kind: kind.to_owned(), text: text.into() }
    }

    /// Creates the caveat that the stacks are estimates, because the profiler recorded only caller-callee pairs instead of whole stacks.
    pub fn for_estimated_stacks() -> Self {
        Self::new(
            "estimated_stacks",
            "The profiler recorded calls, so stacks are estimates and can show paths that never ran. Own costs are exact.",
        )
    }
}

/// The profiles of one type that one process pushed: when it pushed them, and what their sample values add up to.
#[derive(Clone, Debug)]
pub struct ProcessPushHistory {
    /// The labels that identify the process, such as `pod`. Labels that differ between the samples of one push, and labels that name the
    /// profile type, are left out.
    pub labels: Labels,
    /// What a gap in the process's profiles means. For snapshots, it is always unknown time.
    pub sender: SenderKind,
    /// The periods in which the process pushed profiles, oldest first.
    pub periods: Vec<ProfilingPeriod>,
    /// What the profiles say about restarts. Empty unless the query groups by pod.
    pub runs: Vec<RunProfiles>,
    /// The index of the process's profile type in the list of types that the query read.
    pub part: usize,
    groups: Vec<GroupTotals>,
    /// The processes for which this entry stands, if it is a pool of machines.
    members: Vec<PoolMember>,
    /// The weight of each profile of this process in the average of a snapshot value, such as memory in use. A process that pushes less
    /// often gets a higher weight.
    snapshot_weight: f64,
    /// The fraction of the process's profiles that was stored, from 0 to 1. Sampling rules dropped the rest during ingestion.
    pub kept_share: f64,
    /// The times of the pushes that count, if others are left out because a second profiler has measured the process.
    counted_pushes: Option<PushTimeRangesMs>,
    /// It is filled in when the periods are final.
    tally: ProcessTally,
}

impl ProcessPushHistory {
    /// Returns the time from the start of the first period to the end of the last one.
    fn lifetime(&self) -> Option<(i64, i64)> {
        Some((self.periods.first()?.from_ms, self.periods.last()?.until_ms))
    }

    /// Lists the lifetime of each member of a pool, or else that of the process itself.
    fn list_lifetimes(&self) -> impl Iterator<Item = (i64, i64)> {
        let of_members = self.members.iter().map(hold_member).map(|period| (period.from_ms, period.until_ms));
        of_members.chain(self.lifetime().filter(|_| self.members.is_empty()))
    }

    /// Returns for how long the process ran, added up over all processes with its labels.
    fn running_ms(&self) -> f64 {
        let pushing_ms = self.tally.process_ms;
        match (self.sender, self.lifetime()) {
            (SenderKind::Machine, Some(lifetime)) => {
                let counted = self.list_counted_ranges(lifetime);
                pushing_ms.max(counted.map(|(from_ms, until_ms)| (until_ms - from_ms) as f64).sum())
            }
            _ => pushing_ms,
        }
    }

    /// Returns how many times the sum of one of the process's periods counts.
    fn weigh(&self, period: &ProfilingPeriod, measure: AggregationMethod) -> f64 {
        if measure == AggregationMethod::Average { self.snapshot_weight } else { period.weight }
    }
}

/// A set of processes that have the same values for the group-by labels. Labels that differ between the samples of one push, such as
/// `handler`, are ignored here.
///
/// A cohort provides the divisor of an average. For example, the average of `handler="cart"` is taken over all pushes of the cohort,
/// including those without samples of that handler.
#[derive(Debug, Default)]
struct Cohort {
    processes: Vec<usize>,
    pushes: u64,
    weighted_pushes: f64,
    process_ms: f64,
    profiled_seconds: f64,
    spans: Vec<(i64, i64)>,
    /// Whether the query groups by a label that differs between the samples of one push, such as `handler`. The cohort's samples can then
    /// belong to several groups.
    is_split: bool,
    /// Whether a profiler of a machine has sampled any of the processes.
    has_machine_sender: bool,
    process_ms_by_step: OnceLock<Vec<f64>>,
}

/// The query parameters that are needed to compute rates and averages.
#[derive(Clone, Debug)]
pub struct ProfileAggregationParams {
    /// One of the profile types that were read. All of them have the same meaning and unit.
    pub profile_type: ProfileType,
    /// The queried time range, and its division into the time steps of a chart.
    pub steps: TimeSteps,
    /// The labels that define the groups.
    pub group_by: Vec<String>,
    /// For each service that was read, the names of the labels that differ between the samples of one push, such as `handler`.
    pub sample_labels: SampleLabelNamesByService,
    /// With `None`, the time before the first profile from a profiler of a machine, and after its last one, does not count.
    pub machines: Option<MachineUptime>,
}

/// The rates, averages or sums of the profiles that one query selects: in total, per group-by group, and over time.
#[derive(Debug)]
pub struct ProfileAggregator {
    measure: AggregationMethod,
    unit: String,
    rate_unit: String,
    /// The factor that converts a stored value per second to `rate_unit`. For example, it is 1e-9 for nanoseconds per second to cores.
    rate_scale: f64,
    steps: TimeSteps,
    sample_labels: SampleLabelNamesByService,
    /// Number of profile types that were read.
    parts: usize,
    processes: Vec<ProcessPushHistory>,
    duplicates: Duplicates,
    /// The time spans that the selected profiles cover, as start and end in Unix milliseconds. To get a rate, a sum is divided by the total
    /// length of these spans.
    spans: Vec<(i64, i64)>,
    /// The time in which profilers of machines sampled the selected processes. It is a part of `spans`.
    sampled_time: Option<(i64, i64)>,
    covered_ms_by_step: OnceLock<Vec<f64>>,
    cohorts: Vec<Cohort>,
    total: GroupTally,
    groups: BTreeMap<GroupByValues, GroupTally>,
}

impl ProfileAggregator {
    /// Computes the rates, averages or sums. `push_summaries` has one entry per profile type. Each entry says when the processes
    /// pushed profiles, and what the values of those profiles add up to.
    ///
    /// Sampling rules may have dropped some profiles during ingestion. To have the rates corrected for that, group `push_summaries`
    /// by the labels in `params.group_by` or those of [`add_run_labels`], followed by [`label_name::SAMPLING_RULE_LABEL`].
    pub fn new(push_summaries: Vec<Coverage>, params: ProfileAggregationParams) -> Self {
        let ProfileAggregationParams { profile_type, steps, group_by, sample_labels, machines } = params;
        let are_states =
            is_gauge_profile_type(&profile_type.to_string()) || push_summaries.iter().any(|part| part.has_states);
        let part_count = push_summaries.len();
        let mut processes = Vec::new();
        for (part, coverage) in push_summaries.into_iter().enumerate() {
            let steady_runs = list_steady_runs(&coverage.processes);
            processes.extend(coverage.processes.into_iter().zip(steady_runs).map(|(mut process, steady_runs)| {
                let runs = list_runs(&process, group_by.len());
                let kept_share = take_kept_share(&mut process.groups, group_by.len());
                // An entry in the list of processes is not always a real process. It can be a precomputed sum over many similar processes,
                // or over one hour. A label on such an entry gives the factor by which its values are multiplied when a rate is computed.
                let weights = [POOLED_PROCESSES_WEIGHT_LABEL, label_name::HOURLY_SUM_WEIGHT_LABEL]
                    .map(|name| process.labels.get(name)?.parse::<f64>().ok());
                let sender = if are_states { SenderKind::Process } else { process.sender };
                let mut periods = match weights {
                    [_, None] if sender == SenderKind::Machine => {
                        process.summaries.iter().map(|summary| hold_own_time(summary, kept_share)).collect()
                    }
                    [Some(weight), _] => hold_pool(&process.summaries, weight / POOL_WEIGHT_LABEL_MULTIPLIER),
                    [_, Some(percent)] => hold_hourly(
                        &process.summaries,
                        if are_states || percent == 0.0 { 1.0 } else { percent / 100.0 },
                    ),
                    _ => {
                        hold_summaries(&process.summaries, &steady_runs, are_states, kept_share, steps.range().end().0)
                    }
                };
                for &(at, sum) in process.groups.iter().flat_map(|group| &group.sums) {
                    periods[at as usize].sum = periods[at as usize].sum.wrapping_add(sum);
                }
                ProcessPushHistory {
                    labels: process.labels,
                    sender,
                    periods,
                    runs,
                    part,
                    groups: process.groups,
                    members: process.members,
                    snapshot_weight: 1.0,
                    kept_share,
                    counted_pushes: None,
                    tally: ProcessTally::default(),
                }
            }));
        }
        if are_states {
            weigh_snapshots(&mut processes);
        }
        let duplicates = if are_states { Duplicates::default() } else { Duplicates::leave_out(&mut processes) };
        let of_machines = processes.iter().filter(|process| process.sender == SenderKind::Machine);
        let sampled_time = find_sampled_time(of_machines, steps.range(), machines);
        let others = processes.iter_mut().filter(|process| process.sender == SenderKind::Process);
        let mut periods: Vec<_> = others.flat_map(|process| &mut process.periods).collect();
        let spans = unite(extend_to_edges(&mut periods, steps.range().end().0).into_iter().chain(sampled_time));
        let RateUnit { name: rate_unit, scale: rate_scale } = rate_unit_of(&profile_type);
        let mut readings = Self {
            measure: if are_states { AggregationMethod::Average } else { AggregationMethod::Rate },
            unit: profile_type.sample_unit,
            rate_unit,
            rate_scale,
            steps,
            sample_labels,
            parts: part_count,
            processes,
            duplicates,
            spans,
            sampled_time,
            covered_ms_by_step: OnceLock::new(),
            cohorts: Vec::new(),
            total: GroupTally::new(),
            groups: BTreeMap::new(),
        };
        readings.form_groups(&group_by);
        readings.measure = readings.measure_of(&readings.total);
        readings
    }

    fn form_groups(&mut self, group_by: &[String]) {
        let mut numbers = HashMap::new();
        let pooled_ms = sum_running_ms_of_members(&self.processes);
        for (at, process) in self.processes.iter_mut().enumerate() {
            process.tally = ProcessTally::new(&process.periods);
            let process = &*process;
            let service = process.labels.value_or_empty(label_name::SERVICE_NAME);
            // Returns the process's value for one group-by label. If the label is internal and therefore missing from `process.labels`,
            // read it from the first entry of `process.groups`. All entries have the same value for an internal label.
            let value = |(position, name): (usize, &String)| {
                let of_series = || process.groups.first().and_then(|sums| sums.group[position].as_deref());
                (!self.sample_labels.contains(service, name)).then(|| process.labels.get(name).or_else(of_series))
            };
            // The key has one entry per group-by label. `None` means that the label differs between the samples of one push. `Some(None)`
            // means that the process lacks the label.
            let key: Vec<Option<Option<&str>>> = group_by.iter().enumerate().map(value).collect();
            let number = *numbers.entry(key).or_insert_with_key(|key| {
                self.cohorts.push(Cohort { is_split: key.contains(&None), ..Cohort::default() });
                self.cohorts.len() - 1
            });
            let cohort = &mut self.cohorts[number];
            let pushes = process.tally.pushes;
            cohort.processes.push(at);
            cohort.pushes += pushes;
            cohort.profiled_seconds += process.tally.profiled_seconds;
            cohort.weighted_pushes += pushes as f64 * process.snapshot_weight;
            cohort.process_ms += pooled_ms[at].unwrap_or_else(|| process.running_ms());
            cohort.has_machine_sender |= process.sender == SenderKind::Machine;
            cohort.spans.extend(match process.sender {
                SenderKind::Process => unite(process.periods.iter().map(|period| (period.from_ms, period.until_ms))),
                SenderKind::Machine => self.sampled_time.into_iter().collect::<Vec<_>>(),
            });
            self.total.cohorts.insert(number);
            for (position, sums) in process.groups.iter().enumerate() {
                // An empty profile has no samples, and so no per-sample labels such as `handler`. It counts as 0 in the average of each
                // handler, but must not create an extra group without a handler.
                let has_group =
                    !group_by.is_empty() && (!cohort.is_split || sums.sums.iter().any(|(_, sum)| *sum != 0));
                let of_group = has_group.then(|| self.groups.entry(sums.group.clone()).or_default());
                for tally in [&mut self.total].into_iter().chain(of_group) {
                    tally.members.push((at, position));
                    tally.cohorts.insert(number);
                    for &(period, sum) in &sums.sums {
                        let period = &process.periods[period as usize];
                        tally.add(period, sum, process.weigh(period, self.measure));
                    }
                }
            }
        }
        for cohort in &mut self.cohorts {
            cohort.spans = unite(std::mem::take(&mut cohort.spans));
        }
    }

    /// Returns the rate, average or sum of all selected profiles.
    pub fn total(&self) -> AggregatedProfileValue {
        self.read(&self.total)
    }

    /// Returns the rate, average or sum of each group, sorted by the group's label values. Empty without group-by labels.
    pub fn values_by_label_group(&self) -> Vec<(GroupByValues, AggregatedProfileValue)> {
        self.groups.iter().map(|(group, tally)| (group.clone(), self.read(tally))).collect()
    }

    /// The processes that pushed the selected profiles.
    pub fn profiled_processes(&self) -> &[ProcessPushHistory] {
        &self.processes
    }

    /// Returns the filter with which a query of samples counts each process once. `None` if no process has two profilers.
    pub fn filter_out_duplicates(&self) -> Option<ProcessFilter> {
        let counted = |process: &ProcessPushHistory| {
            (fingerprint_process(&process.labels), process.list_counted_ranges((i64::MIN, i64::MAX)).collect())
        };
        (!self.duplicates.parts.is_empty()).then(|| ProcessFilter {
            sample_labels: self.sample_labels.clone(),
            ranges: self.processes.iter().map(counted).collect(),
        })
    }

    /// Whether there are profiles, and profilers of machines have sent all of them.
    pub fn is_from_machines(&self) -> bool {
        self.sampled_time.is_some() && self.processes.iter().all(|process| process.sender == SenderKind::Machine)
    }

    /// Returns the fraction of the time in which the profilers were measuring. For example, it is 1/6 for profiles of 10 s per minute.
    /// Returns `None` if no profile has a duration, or if profilers of machines have sent them all.
    pub fn profiled_fraction_of_time(&self) -> Option<f64> {
        let pausing = self.processes.iter().filter(|process| process.sender == SenderKind::Process);
        let periods = pausing.flat_map(|process| &process.periods);
        let timed = periods.filter(|period| period.duration_ns > 0);
        let measured_ms: f64 = timed.clone().map(|period| period.duration_ns as f64 / 1e6).sum();
        let represented_ms: f64 = timed.map(|period| period.represented_duration_ms() as f64).sum();
        (represented_ms > 0.0).then(|| measured_ms / represented_ms)
    }

    /// Whether the list of processes includes pools. A pool is a precomputed sum over many similar processes, which is listed as
    /// if it were one process. Pools support rates but not averages, and a query cannot select an individual process within a pool.
    pub fn has_sums_over_multiple_processes(&self) -> bool {
        self.processes.iter().any(|process| process.labels.get(POOLED_PROCESSES_WEIGHT_LABEL).is_some())
    }

    /// Returns, for each service, the names of the labels whose values differ between the samples of one push, such as `handler`.
    pub fn per_sample_label_names(&self) -> &SampleLabelNamesByService {
        &self.sample_labels
    }

    /// Returns the caveats that a reader of the numbers needs, such as gaps in the profiles or an active sampling rule.
    pub fn caveats(&self) -> Vec<QueryResultCaveat> {
        let range = self.steps.range();
        let range_ms = range.end().0.saturating_sub(range.start().0) as f64;
        let covered_ms = length(&self.spans) as f64;
        let mut notes: Vec<QueryResultCaveat> = coverage_note(self.measure, covered_ms, range_ms).into_iter().collect();
        let untimed: u64 = self.processes.iter().map(|process| process.tally.untimed_pushes).sum();
        let subject = if untimed == 1 { "1 profile has".to_owned() } else { format!("{untimed} profiles have") };
        match (untimed, self.measure) {
            (0, _) => {}
            (_, AggregationMethod::Sum) => notes.push(QueryResultCaveat::new(
                "no_duration",
                format!("{subject} no duration, so sums are shown instead of rates."),
            )),
            _ => {
                let text =
                    format!("{subject} no duration. The rate spreads this amount over the time of the other profiles.");
                notes.push(QueryResultCaveat::new("no_duration", text));
            }
        }
        if self.measure == AggregationMethod::Rate {
            notes.extend(sampling_note(&self.processes).or_else(|| self.note_short_profiles()));
        }
        notes.extend(self.duplicates.note_left_out());
        if self.rate_unit == "cores" {
            notes.extend(self.duplicates.note_doubt());
            notes.extend(note_implausible_cpu_time(&self.processes, self.rate_scale));
        }
        notes
    }

    /// Returns a warning if the profiler ran for only a small part of the time. The rate assumes that the load between profiles equals the
    /// load during them. That holds for a periodic profiler, but not for one that runs once per request. The data does not show which of
    /// the two was used.
    fn note_short_profiles(&self) -> Option<QueryResultCaveat> {
        let sum: f64 = self.processes.iter().map(|process| process.tally.sum).sum();
        let weighted: f64 = self.processes.iter().map(|process| process.tally.extrapolated_sum).sum();
        let text = || {
            let part = format_percent(sum / weighted);
            let least = format_aggregated_value(sum * self.scale(), &self.rate_unit);
            format!(
                "The profiles last {part} of the time, and the rate assumes the same load between them. If they hold all the work, it is {least}."
            )
        };
        (sum < weighted * PROFILED_PART_MIN).then(|| QueryResultCaveat::new("short_profiles", text()))
    }

    /// Iterates over the sums that make up one group. Each item is a process, one of its periods of consecutive pushes, and the group's sum
    /// in that period.
    fn contributions<'a>(
        &'a self,
        tally: &'a GroupTally,
    ) -> impl Iterator<Item = (&'a ProcessPushHistory, &'a ProfilingPeriod, i64)> {
        tally.members.iter().flat_map(|&(process, group)| {
            let process = &self.processes[process];
            process.groups[group].sums.iter().map(move |&(at, sum)| (process, &process.periods[at as usize], sum))
        })
    }

    /// Decides whether a group is shown as an average, a rate or a sum. Snapshot values, such as memory in use, are always averaged. Other
    /// values become a rate if at least half of their sum comes from profiles with a duration.
    fn measure_of(&self, tally: &GroupTally) -> AggregationMethod {
        if self.measure == AggregationMethod::Average {
            return AggregationMethod::Average;
        }
        let has_time = tally.cohorts.iter().any(|cohort| !self.cohorts[*cohort].spans.is_empty());
        if has_time && tally.timed_balance >= 0 { AggregationMethod::Rate } else { AggregationMethod::Sum }
    }

    /// Returns the factor that converts a weighted sum to the rate or average of the whole selection.
    fn scale(&self) -> f64 {
        match self.measure {
            AggregationMethod::Rate => self.rate_scale * 1000.0 / length(&self.spans) as f64,
            AggregationMethod::Average => 1.0 / self.cohorts.iter().map(|cohort| cohort.weighted_pushes).sum::<f64>(),
            AggregationMethod::Sum => 1.0,
        }
    }

    fn read(&self, tally: &GroupTally) -> AggregatedProfileValue {
        let cohorts = || tally.cohorts.iter().map(|cohort| &self.cohorts[*cohort]);
        let GroupTally { sum, weighted_sum, times, .. } = *tally;
        let own_ms = length(&unite(cohorts().flat_map(|cohort| cohort.spans.iter().copied()))) as f64;
        let all_ms = length(&self.spans) as f64;
        // An idle process appears in few profiles, but at least one process was running for the whole time.
        let least_ms = if cohorts().any(|cohort| cohort.has_machine_sender) { own_ms } else { 0.0 };
        let process_ms = cohorts().map(|cohort| cohort.process_ms).sum::<f64>().max(least_ms);
        let divide = |value: f64, divisor: f64| if divisor > 0.0 { value / divisor } else { 0.0 };
        let measure = self.measure_of(tally);
        let (value, per_process, together) = match measure {
            AggregationMethod::Rate => {
                // Divide by the time that all selected profiles cover, even if the profiles of this group-by group cover less. The rates of
                // all groups then add up to the total rate.
                let [rate, per_process] =
                    [all_ms, process_ms].map(|ms| divide(weighted_sum * 1000.0, ms) * self.rate_scale);
                (rate, per_process, rate)
            }
            AggregationMethod::Average => {
                let average = divide(weighted_sum, cohorts().map(|cohort| cohort.weighted_pushes).sum());
                (average, average, average * divide(process_ms, all_ms))
            }
            AggregationMethod::Sum => (
                sum as f64,
                divide(sum as f64, cohorts().map(|cohort| cohort.processes.len() as f64).sum()),
                sum as f64,
            ),
        };
        let value_unit = if measure == AggregationMethod::Rate { &self.rate_unit } else { &self.unit };
        let (first_ms, last_ms) = times.unwrap_or_default();
        AggregatedProfileValue {
            sum,
            profiles: cohorts().map(|cohort| cohort.pushes).sum(),
            seconds: own_ms / 1000.0,
            profiled_seconds: cohorts().map(|cohort| cohort.profiled_seconds).sum(),
            processes: if own_ms > 0.0 {
                process_ms / own_ms
            } else {
                cohorts().map(|cohort| cohort.processes.len() as f64).sum()
            },
            measure,
            value,
            value_unit: value_unit.clone(),
            text: format_aggregated_value(value, value_unit),
            per_process,
            together,
            first_ms,
            last_ms,
            cost: None,
        }
    }
}

/// Returns a warning if profiles cover less than [`COVERED_PART_MIN`] of the queried range.
pub(crate) fn coverage_note(measure: AggregationMethod, covered_ms: f64, range_ms: f64) -> Option<QueryResultCaveat> {
    let measure = match measure {
        AggregationMethod::Rate => "rate",
        // A single snapshot, such as an uploaded heap profile, covers almost none of the queried range. Warning about that would not help,
        // so warn only if the profiles cover at least a second.
        AggregationMethod::Average if covered_ms >= 1000.0 => "average",
        AggregationMethod::Average | AggregationMethod::Sum => return None,
    };
    let [covered, range] = [covered_ms, range_ms].map(|ms| format_duration(ms * 1e6));
    let text = format!("Profiles cover {covered} of the range of {range}. The {measure} is for that time.");
    (covered_ms < range_ms * COVERED_PART_MIN).then(|| QueryResultCaveat::new("partial_coverage", text))
}

/// The unit in which the rate of a profile type is shown.
#[derive(Clone, Debug, PartialEq)]
pub struct RateUnit {
    /// The name of the unit, such as `cores` or `bytes/s`.
    pub name: String,
    /// The factor that converts a stored value per second to this unit. For example, it is 1e-9 for nanoseconds per second to cores.
    pub scale: f64,
}

/// Returns the unit in which a profile type's rate is shown, such as `cores`.
pub fn rate_unit_of(profile_type: &ProfileType) -> RateUnit {
    let seconds = match crate::type_name::spell_out_unit(&profile_type.sample_unit) {
        "nanoseconds" => 1e-9,
        "microseconds" => 1e-6,
        "milliseconds" => 1e-3,
        "seconds" => 1.0,
        "" => return RateUnit { name: "count/s".to_owned(), scale: 1.0 },
        unit => return RateUnit { name: format!("{unit}/s"), scale: 1.0 },
    };
    let is_cpu = |name: &str| name.to_ascii_lowercase().contains("cpu") && !name.to_ascii_lowercase().contains("off");
    // The sample types `samples` and `time` do not say whether CPU time was measured. In that case, decide by the profile's name, such as
    // `process_cpu`.
    let is_unnamed = matches!(profile_type.sample_type.as_str(), "samples" | "time")
        && !profile_type.period_type.starts_with("wall");
    let is_cpu = is_cpu(&profile_type.sample_type) || (is_unnamed && is_cpu(&profile_type.name));
    let name = if is_cpu { "cores" } else { "seconds/s" };
    RateUnit { name: name.to_owned(), scale: seconds }
}

#[cfg(test)]
mod tests;
