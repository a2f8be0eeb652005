//! Reads one side of a comparison, once for each of its ranges and each weight group of profiles that weigh alike.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_analysis::amount::format_reading;
use flamelake_analysis::compare::{Observations, ProcessCost, Table};
use flamelake_analysis::goroutines::leaf_skips;
use flamelake_analysis::joined_report::join_reports;
use flamelake_analysis::reading::{ActivePeriod, Measure, Note, Reading, Readings};
use flamelake_analysis::report::Report;
use flamelake_model::function_series::{FunctionMatch, FunctionSeries, FunctionSeriesQuery, FunctionValue};
use flamelake_model::process::{ProcessFilter, SampleLabels, fingerprint};
use flamelake_model::query::SampleFilter;
use flamelake_model::sample_ids::IdMatcher;
use flamelake_model::selector::Selector;
use flamelake_model::{Labels, StatusError};
use flamelake_runtime::query_memory::Charge;

use super::steps::choose_step;
use crate::Querier;
use crate::check::FunctionSeriesInput;
use crate::coverage::{CoverageInput, WeightedReadings};
use crate::merge::off_reactor;
use crate::readings::ANY_TYPE;
use crate::service::{Answer, Caller, merge_excluded};

/// The memory of one function with its name, and of one of its points together with the tables that are made of it.
const FUNCTION_BYTES: usize = 288;
const POINT_BYTES: usize = 64;

/// The profiles of one range that weigh alike.
struct WeightGroup {
    /// Its buckets and functions are still to be chosen.
    query: FunctionSeriesQuery,
    /// Turns its sums into their part of the side's value, up to a factor that all weight groups share.
    weight: f64,
    /// Turns its sums into their part of the value of its range.
    factor: f64,
    sample_labels: SampleLabels,
}

/// One side of a comparison, and the queries that read it.
pub(super) struct SideReader<'a> {
    querier: &'a Querier,
    caller: &'a Caller,
    pub(super) selector: Selector,
    /// The IDs of the types that the last range has.
    pub(super) profile_types: Vec<String>,
    /// The unit of the stored values.
    pub(super) unit: String,
    /// `None` if the side has no profiles.
    pub(super) reading: Option<Reading>,
    pub(super) notes: Vec<Note>,
    pub(super) excluded: Vec<String>,
    weight_groups: Vec<WeightGroup>,
    /// The sum of the values of all ranges.
    values: f64,
    processes: BTreeMap<u64, (Labels, ProcessCost)>,
    /// The times that have profiles.
    spans: Vec<(i64, i64)>,
    /// The memory of everything that was read.
    charge: Charge,
    bytes: usize,
}

impl<'a> SideReader<'a> {
    /// Reads the coverage of the ranges of a side. A range that is older than the look-back limit only leaves a note.
    pub(super) async fn read_coverage(
        querier: &'a Querier,
        caller: &'a Caller,
        ranges: &[FunctionSeriesInput],
    ) -> Result<Self, StatusError> {
        let mut side = Self {
            querier,
            caller,
            selector: ranges
                .first()
                .map(|range| Selector::parse(&range.label_selector))
                .transpose()?
                .unwrap_or_default(),
            profile_types: Vec::new(),
            unit: String::new(),
            reading: None,
            notes: Vec::new(),
            excluded: Vec::new(),
            weight_groups: Vec::new(),
            values: 0.0,
            processes: BTreeMap::new(),
            spans: Vec::new(),
            charge: Charge::empty(),
            bytes: 0,
        };
        let mut pieces = Vec::new();
        for range in ranges {
            pieces.extend(Box::pin(side.read_range_coverage(range)).await?);
        }
        let joined = if pieces.len() == 1 { pieces.pop() } else { join_reports(&pieces, FunctionValue::Own, 0) };
        if let Some(Report { unit, total, notes, .. }) = joined {
            if total.measure == Measure::Sum {
                side.weight_groups.iter_mut().for_each(|weight_group| weight_group.weight = 1.0);
            }
            // A version seldom runs for the whole range, and the rate of each side holds for the time that it ran.
            side.notes = notes.into_iter().filter(|note| note.kind != "partial_coverage").collect();
            (side.unit, side.reading) = (unit, Some(total).filter(|total| total.profiles > 0));
        }
        let whole = ranges.first().zip(ranges.last()).map_or((0, 0), |(first, last)| (first.start, last.end));
        side.notes.splice(0..0, querier.missing_data(caller, whole, &side.excluded));
        Ok(side)
    }

    async fn read_range_coverage(&mut self, range: &FunctionSeriesInput) -> Result<Option<Report>, StatusError> {
        let (querier, caller) = (self.querier, self.caller);
        let untyped = FunctionSeriesInput { profile_type: ANY_TYPE.to_owned(), ..range.clone() };
        let Some(query) = querier.check_functions(caller, &untyped)? else { return Ok(None) };
        let resolved = self.accept(querier.resolve_types(caller, &range.profile_type, &query.selection).await?);
        let Some(profile_type) = resolved.selections.first().and_then(|first| first.profile_type.clone()) else {
            return Ok(None);
        };
        self.profile_types =
            resolved.selections.iter().flat_map(|one| &one.profile_type).map(ToString::to_string).collect();
        let input = CoverageInput {
            selections: resolved.selections,
            profile_ids: Vec::new(),
            group_by: Vec::new(),
            step_ms: None,
        };
        let WeightedReadings { readings, weight_groups } = self.accept(querier.read_coverage(caller, &input).await?);
        let (total, id) = (readings.total(), profile_type.to_string());
        // The ranges are weighted as `join_reports` weights their values.
        let weight = if total.measure == Measure::Rate { total.seconds } else { total.profiles as f64 };
        for weight_group in weight_groups {
            let filter =
                SampleFilter { processes: weight_group.processes, leaf_skips: leaf_skips(&id), ..query.filter.clone() };
            let query = FunctionSeriesQuery { selection: weight_group.selection, filter, ..query.clone() };
            let sample_labels = readings.sample_labels().clone();
            self.weight_groups.push(WeightGroup {
                query,
                weight: weight_group.factor * weight,
                factor: weight_group.factor,
                sample_labels,
            });
        }
        self.values += total.value;
        self.add_processes(&readings, &total);
        let times = (query.selection.range.start().0, query.selection.range.end().0);
        let mut report = Report::new(vec![id], profile_type.sample_unit, times, total);
        report.notes = [readings.notes(), resolved.notes].concat();
        Ok(Some(report))
    }

    fn add_processes(&mut self, readings: &Readings, total: &Reading) {
        let is_rate = total.measure == Measure::Rate;
        let cost = |period: &ActivePeriod| period.sum as f64 * if is_rate { period.weight } else { 1.0 };
        let level = |period: &ActivePeriod| match is_rate {
            true => (period.duration_ns > 0).then(|| period.sum as f64 / period.duration_ns as f64),
            false => Some(period.sum as f64 / period.pushes.max(1) as f64),
        };
        for process in readings.processes() {
            let fingerprint = fingerprint(&process.labels);
            let new = || (process.labels.clone(), ProcessCost { fingerprint, ..ProcessCost::default() });
            let (_, known) = self.processes.entry(fingerprint).or_insert_with(new);
            known.cost += process.periods.iter().map(cost).sum::<f64>();
            known.levels.extend(process.periods.iter().filter_map(level));
            self.spans.extend(process.periods.iter().map(|period| (period.first_ms, period.last_ms)));
        }
        // Members of an older release cannot tell the processes.
        if readings.processes().is_empty() && total.profiles > 0 {
            self.spans.push((total.first_ms, total.last_ms));
        }
    }

    /// Reads the sums of all functions, and returns them with what the coverage query has found.
    pub(super) async fn read_sums(&mut self) -> Result<Observations, StatusError> {
        let processes = self.processes.values_mut().map(|(_, process)| std::mem::take(process)).collect();
        let mut side = Observations { reading: self.reading.clone(), processes, ..Observations::default() };
        let (bytes, mut values) = (self.bytes, 0.0);
        for at in 0..self.weight_groups.len() {
            let WeightGroup { weight, factor, .. } = self.weight_groups[at];
            let part = self.execute(self.weight_groups[at].query.over_whole_range()).await?;
            values += factor
                * part.totals.iter().flat_map(|totals| &totals.points).map(|point| point.value as f64).sum::<f64>();
            side = off_reactor(move || {
                side.sums.add(&part, weight);
                side
            })
            .await?;
            self.hold(bytes + side.sums.count_functions() * FUNCTION_BYTES).await;
        }
        // The coverage query reads whole profiles, of which a filter of stacks or a selector on spans keeps only a part.
        let names_ids = self.selector.matchers().iter().any(|matcher| IdMatcher::new(matcher).is_some());
        let is_part = names_ids || self.weight_groups.iter().any(|group| group.query.filter.drops_stacks());
        if let Some(reading) = side.reading.as_mut().filter(|_| is_part && self.values > 0.0) {
            scale(reading, values / self.values);
        }
        Ok(side)
    }

    /// Reads some functions in each step.
    pub(super) async fn read_steps(&mut self, functions: &BTreeSet<String>) -> Result<Table, StatusError> {
        let step_ms =
            choose_step(std::mem::take(&mut self.spans), self.reading.as_ref().map_or(0, |reading| reading.profiles));
        let parts = self.read(functions, |weight_group| Some(weight_group.query.in_steps(step_ms))).await?;
        off_reactor(move || Table::by_time(&parts)).await
    }

    /// Reads some functions in each of the processes with these fingerprints.
    pub(super) async fn read_processes(
        &mut self,
        functions: &BTreeSet<String>,
        chosen: &BTreeSet<u64>,
    ) -> Result<Table, StatusError> {
        let labels: Vec<&Labels> = chosen.iter().filter_map(|id| Some(&self.processes.get(id)?.0)).collect();
        let names: BTreeSet<&str> = labels.iter().flat_map(|labels| labels.iter().map(|label| &*label.name)).collect();
        let differs = |name: &&str| labels.iter().any(|one| one.get(name) != labels[0].get(name));
        let group_by: Vec<String> = names.into_iter().filter(differs).map(str::to_owned).collect();
        let is_all = chosen.len() == self.processes.len();
        let query = |weight_group: &WeightGroup| {
            let mut query = FunctionSeriesQuery { group_by: group_by.clone(), ..weight_group.query.over_whole_range() };
            if !is_all {
                query.filter.processes = Some(Arc::new(weight_group.restrict(chosen)?));
            }
            (!group_by.is_empty()).then_some(query)
        };
        let parts = self.read(functions, query).await?;
        off_reactor(move || Table::by_group(&parts)).await
    }

    /// Runs one query for each weight group, and returns the results with their weights.
    async fn read(
        &mut self,
        functions: &BTreeSet<String>,
        query: impl Fn(&WeightGroup) -> Option<FunctionSeriesQuery>,
    ) -> Result<Vec<(FunctionSeries, f64)>, StatusError> {
        let mut parts = Vec::new();
        for at in 0..self.weight_groups.len() {
            let Some(query) = query(&self.weight_groups[at]) else { continue };
            let part = self
                .execute(FunctionSeriesQuery { functions: FunctionMatch::Names(functions.clone()), ..query })
                .await?;
            self.hold(self.bytes + part.functions.len() * FUNCTION_BYTES + part.count_points() * POINT_BYTES).await;
            parts.push((part, self.weight_groups[at].weight));
        }
        Ok(parts)
    }

    async fn execute(&mut self, query: FunctionSeriesQuery) -> Result<FunctionSeries, StatusError> {
        let answer = self.querier.execute_function_series(self.caller, query).await?;
        Ok(self.accept(answer))
    }

    /// Returns the value of an answer, and remembers what it has left out.
    fn accept<T>(&mut self, answer: Answer<T>) -> T {
        self.excluded = merge_excluded(std::mem::take(&mut self.excluded), answer.excluded);
        answer.value
    }

    async fn hold(&mut self, bytes: usize) {
        self.bytes = bytes;
        self.charge.set(bytes).await;
    }
}

impl WeightGroup {
    /// Returns the filter for the profiles that some processes have in this weight group, or `None` if they have none.
    fn restrict(&self, chosen: &BTreeSet<u64>) -> Option<ProcessFilter> {
        let ranges_of = |id: &u64| match &self.query.filter.processes {
            Some(filter) => Some((*id, filter.ranges.get(id)?.clone())),
            None => Some((*id, vec![(i64::MIN, i64::MAX)])),
        };
        let ranges: BTreeMap<_, _> = chosen.iter().filter_map(ranges_of).collect();
        (!ranges.is_empty()).then(|| ProcessFilter { sample_labels: self.sample_labels.clone(), ranges })
    }
}

fn scale(reading: &mut Reading, part: f64) {
    reading.sum = (reading.sum as f64 * part).round() as i64;
    for value in [&mut reading.value, &mut reading.per_process, &mut reading.together] {
        *value *= part;
    }
    reading.text = format_reading(reading.value, &reading.value_unit);
}
