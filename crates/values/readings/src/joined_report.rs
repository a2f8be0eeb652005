//! Joins the reports of consecutive time ranges (the *pieces*) into one report. A query is split into pieces only if its range is longer
//! than the `max_query_length` that the operator has set.
//!
//! Sums are exact. A rate is weighted by the time that each piece covers, and an average by the piece's number of pushes.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use flamelake_query_model::function_series::SelfOrTotal;

use crate::amount::format_aggregated_value;
use crate::reading::{AggregatedProfileValue, AggregationMethod, QueryResultCaveat, coverage_note};
use crate::report::{
    AggregatedProfileReport, CallerOrCalleeRow, CostWithShareOfTotal, FunctionRow, GroupByResultRow, SourceFileLine,
    SourceLineCost,
};

/// Accumulates the cost of one row, such as a function, over the partial reports that are joined.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    sum: i64,
    /// The weighted sum of the row's values in the reports that are joined. A report's weight is its duration in seconds for a rate, and
    /// otherwise its number of pushed profiles.
    weighted: f64,
}

/// Decides how partial reports are weighted when they are joined. That depends on whether the joined report shows a rate, an average or a
/// sum.
#[derive(Clone, Copy, Debug)]
struct Weighing(AggregationMethod);

impl Weighing {
    fn weight(self, reading: &AggregatedProfileValue) -> f64 {
        if self.0 == AggregationMethod::Rate { reading.seconds } else { reading.profiles as f64 }
    }

    fn add(self, tally: &mut Tally, sum: i64, value: f64, piece: &AggregatedProfileValue) {
        tally.sum = tally.sum.saturating_add(sum);
        tally.weighted += value * self.weight(piece);
    }

    fn value(self, tally: Tally, weight: f64) -> f64 {
        if self.0 == AggregationMethod::Sum { tally.sum as f64 } else { divide(tally.weighted, weight) }
    }

    fn amount(self, tally: Tally, whole: &AggregatedProfileValue) -> CostWithShareOfTotal {
        CostWithShareOfTotal::new(tally.sum, self.value(tally, self.weight(whole)), whole)
    }
}

fn divide(value: f64, divisor: f64) -> f64 {
    if divisor > 0.0 { value / divisor } else { 0.0 }
}

/// Joins the reports of consecutive time ranges into one, including their totals, groups, series, functions, callers and callees. `reports`
/// must be in order of time, and their tables must not be truncated. The joined tables are truncated to `max_rows` rows. Returns `None` if
/// `reports` is empty.
pub fn join_consecutive_reports(
    reports: &[AggregatedProfileReport],
    rank_by: SelfOrTotal,
    max_rows: usize,
) -> Option<AggregatedProfileReport> {
    let range = (reports.first()?.from_ms, reports.last()?.until_ms);
    let filled: Vec<&AggregatedProfileReport> = reports.iter().filter(|piece| piece.total.profiles > 0).collect();
    let first = filled.first().copied().unwrap_or(&reports[0]);
    let is_uniform = filled.iter().all(|piece| piece.total.measure == first.total.measure);
    let weighing = Weighing(if is_uniform { first.total.measure } else { AggregationMethod::Sum });
    let value_unit = if is_uniform { &first.total.value_unit } else { &first.unit };
    let totals: Vec<(&AggregatedProfileValue, &AggregatedProfileValue)> =
        filled.iter().map(|piece| (&piece.total, &piece.total)).collect();
    let types: BTreeSet<&String> = reports.iter().flat_map(|piece| &piece.profile_types).collect();
    let total = join_readings(&totals, None, weighing, value_unit);
    let mut report =
        AggregatedProfileReport::new(types.into_iter().cloned().collect(), first.unit.clone(), range, total);
    report.step_ms = first.step_ms;
    report.timestamps = reports.iter().flat_map(|piece| piece.timestamps.iter().copied()).collect();
    report.timestamps.dedup();
    let lines = filled.iter().map(|piece| (*piece, &piece.series[..], &piece.sums[..]));
    (report.series, report.sums) = join_series(lines, &report.timestamps, weighing);
    report.groups = join_groups(&filled, &report, weighing);
    report.groups_found = report.groups.len();
    report.groups.truncate(max_rows);
    report.functions = join_functions(&filled, &report.total, rank_by, weighing);
    report.functions_found = report.functions.len();
    report.functions.truncate(max_rows);
    report.callers = join_calls(filled.iter().map(|piece| (&piece.callers[..], &piece.total)), &report.total, weighing);
    report.callees = join_calls(filled.iter().map(|piece| (&piece.callees[..], &piece.total)), &report.total, weighing);
    report.lines = join_lines(&filled, &report.total, weighing);
    report.stacks.clone_from(&first.stacks);
    report.notes = join_notes(reports, &report);
    if let Some(prices) = reports.iter().find_map(|piece| piece.prices.as_ref()) {
        report.apply_prices(prices);
    }
    Some(report)
}

/// Combines values (rates, averages or sums) from the reports of consecutive time ranges into one value. Each entry of `parts` pairs a
/// value, such as that of one label group, with the total of the report that it comes from.
///
/// A rate is averaged over time, and an average over profiles. The divisor is the duration or profile count of `whole` if it is given, and
/// otherwise that of the values in `parts`.
fn join_readings(
    parts: &[(&AggregatedProfileValue, &AggregatedProfileValue)],
    whole: Option<&AggregatedProfileValue>,
    weighing: Weighing,
    value_unit: &str,
) -> AggregatedProfileValue {
    let mut tally = Tally::default();
    let mut joined = AggregatedProfileValue { measure: weighing.0, ..AggregatedProfileValue::default() };
    let mut process_seconds = 0.0;
    let mut together = 0.0;
    for (part, piece) in parts {
        weighing.add(&mut tally, part.sum, part.value, if whole.is_some() { piece } else { part });
        joined.profiles += part.profiles;
        joined.seconds += part.seconds;
        joined.profiled_seconds += part.profiled_seconds;
        joined.processes = joined.processes.max(part.processes);
        process_seconds += part.processes * part.seconds;
        together += part.together * part.seconds;
    }
    joined.sum = tally.sum;
    joined.value = weighing.value(tally, weighing.weight(whole.unwrap_or(&joined)));
    if joined.seconds > 0.0 {
        joined.processes = process_seconds / joined.seconds;
    }
    (joined.per_process, joined.together) = match weighing.0 {
        AggregationMethod::Rate => (divide(tally.weighted, process_seconds), joined.value),
        AggregationMethod::Average => (joined.value, divide(together, joined.seconds)),
        AggregationMethod::Sum => (divide(joined.value, joined.processes), joined.value),
    };
    joined.first_ms = parts.first().map_or(0, |(part, _)| part.first_ms);
    joined.last_ms = parts.last().map_or(0, |(part, _)| part.last_ms);
    AggregatedProfileValue {
        text: format_aggregated_value(joined.value, value_unit),
        value_unit: value_unit.to_owned(),
        ..joined
    }
}

/// Joins the time series from the reports of consecutive time ranges, point by point. Normally each timestamp is in only one report. But if
/// a time step is longer than a report's range, several reports each have a single point for the same step.
fn join_series<'a>(
    lines: impl Iterator<Item = (&'a AggregatedProfileReport, &'a [Option<f64>], &'a [Option<i64>])>,
    timestamps: &[i64],
    weighing: Weighing,
) -> (Vec<Option<f64>>, Vec<Option<i64>>) {
    let mut steps: Vec<Option<(Tally, f64)>> = vec![None; timestamps.len()];
    for (piece, values, sums) in lines {
        for (at, (time, value)) in piece.timestamps.iter().zip(values).enumerate() {
            let sum = sums.get(at).copied().flatten();
            let Some(step) = timestamps.binary_search(time).ok().filter(|_| value.is_some() || sum.is_some()) else {
                continue;
            };
            let (tally, weight) = steps[step].get_or_insert_default();
            weighing.add(tally, sum.unwrap_or(0), value.unwrap_or(0.0), &piece.total);
            *weight += weighing.weight(&piece.total);
        }
    }
    let join =
        |step: Option<(Tally, f64)>| step.map(|(tally, weight)| (weighing.value(tally, weight), tally.sum)).unzip();
    steps.into_iter().map(join).unzip()
}

fn join_groups(
    pieces: &[&AggregatedProfileReport],
    joined: &AggregatedProfileReport,
    weighing: Weighing,
) -> Vec<GroupByResultRow> {
    let mut parts: BTreeMap<&BTreeMap<String, String>, Vec<(&AggregatedProfileReport, &GroupByResultRow)>> =
        BTreeMap::new();
    for piece in pieces {
        for group in &piece.groups {
            parts.entry(&group.labels).or_default().push((piece, group));
        }
    }
    // Decide which profiles a group's average is taken over. Normally these are only the group's own profiles. But with a sample label,
    // such as the endpoint, one profile can be in several groups. The groups' profile counts then add up to more than the total. In that
    // case, average over all profiles, so that a profile without the group counts as zero.
    let shares_pushes = |piece: &&AggregatedProfileReport| {
        piece.groups.iter().map(|it| it.reading.profiles).sum::<u64>() > piece.total.profiles
    };
    let whole = (weighing.0 != AggregationMethod::Average || pieces.iter().any(shares_pushes)).then_some(&joined.total);
    let mut groups = Vec::new();
    for (labels, parts) in parts {
        let readings: Vec<(&AggregatedProfileValue, &AggregatedProfileValue)> =
            parts.iter().map(|(piece, group)| (&group.reading, &piece.total)).collect();
        // A rate needs profiles with a duration. If the profiles of this group have no duration, join its values as a sum, even if the
        // other groups have rates.
        let reading = if readings.iter().all(|(part, _)| part.measure == weighing.0) {
            join_readings(&readings, whole, weighing, &joined.total.value_unit)
        } else {
            join_readings(&readings, None, Weighing(AggregationMethod::Sum), &joined.unit)
        };
        let lines = parts.iter().map(|(piece, group)| (*piece, &group.series[..], &group.sums[..]));
        let (series, sums) = join_series(lines, &joined.timestamps, Weighing(reading.measure));
        let share = if reading.measure == weighing.0 {
            divide(reading.value, joined.total.value)
        } else {
            divide(reading.sum as f64, joined.total.sum as f64)
        };
        groups.push(GroupByResultRow { labels: labels.clone(), reading, share, series, sums });
    }
    groups.sort_by(|one, other| other.share.total_cmp(&one.share));
    groups
}

fn join_functions(
    pieces: &[&AggregatedProfileReport],
    whole: &AggregatedProfileValue,
    by: SelfOrTotal,
    weighing: Weighing,
) -> Vec<FunctionRow> {
    let mut tallies: BTreeMap<&str, ([Tally; 2], usize)> = BTreeMap::new();
    for piece in pieces {
        for row in &piece.functions {
            let ([own, total], services) = tallies.entry(&row.function).or_default();
            weighing.add(own, row.own.sum, row.own.value, &piece.total);
            weighing.add(total, row.total.sum, row.total.value, &piece.total);
            *services = row.services.max(*services);
        }
    }
    let mut rows = Vec::new();
    for (function, (tallies, services)) in tallies {
        let [own, total] = tallies.map(|tally| weighing.amount(tally, whole));
        rows.push(FunctionRow { function: function.to_owned(), own, total, services, ..FunctionRow::default() });
    }
    rows.sort_by(|one, other| {
        let own = other.own.value.total_cmp(&one.own.value);
        let total = other.total.value.total_cmp(&one.total.value);
        if by == SelfOrTotal::Own { own.then(total) } else { total.then(own) }
    });
    rows
}

fn join_lines(
    pieces: &[&AggregatedProfileReport],
    whole: &AggregatedProfileValue,
    weighing: Weighing,
) -> Vec<SourceLineCost> {
    let mut tallies = BTreeMap::<&SourceFileLine, (i64, [Tally; 2], BTreeMap<&String, Tally>)>::new();
    for (piece, row) in pieces.iter().flat_map(|piece| piece.lines.iter().map(move |row| (piece, row))) {
        let add = |tally: &mut Tally, amount: &CostWithShareOfTotal| {
            weighing.add(tally, amount.sum, amount.value, &piece.total)
        };
        let (start_line, [own, total], inlined) = tallies.entry(&row.place).or_default();
        *start_line = row.start_line;
        add(own, &row.own);
        add(total, &row.total);
        for (name, amount) in &row.inlined {
            add(inlined.entry(name).or_default(), amount);
        }
    }
    let rows = tallies.into_iter().map(|(place, (start_line, costs, inlined))| {
        let [own, total] = costs.map(|tally| weighing.amount(tally, whole));
        let inlined = inlined.into_iter().map(|(name, tally)| (name.clone(), weighing.amount(tally, whole))).collect();
        SourceLineCost { place: place.clone(), start_line, own, total, inlined }
    });
    rows.collect()
}

/// Joins call trees that are listed in preorder, matching their rows by call path.
fn join_calls<'a>(
    trees: impl Iterator<Item = (&'a [CallerOrCalleeRow], &'a AggregatedProfileValue)>,
    whole: &AggregatedProfileValue,
    weighing: Weighing,
) -> Vec<CallerOrCalleeRow> {
    let mut nodes: Vec<(&CallerOrCalleeRow, [Tally; 2])> = Vec::new();
    let mut ids: HashMap<(Option<usize>, &str, bool), usize> = HashMap::new();
    let mut children: HashMap<Option<usize>, Vec<usize>> = HashMap::new();
    for (tree, piece) in trees {
        let mut path: Vec<usize> = Vec::new();
        for row in tree {
            path.truncate(row.depth);
            let parent = path.last().copied();
            let id = *ids.entry((parent, &row.function, row.other)).or_insert_with(|| {
                children.entry(parent).or_default().push(nodes.len());
                nodes.push((row, Default::default()));
                nodes.len() - 1
            });
            let [own, total] = &mut nodes[id].1;
            weighing.add(own, row.own.sum, row.own.value, piece);
            weighing.add(total, row.total.sum, row.total.value, piece);
            path.push(id);
        }
    }
    let mut rows = Vec::new();
    let mut todo = children.remove(&None).unwrap_or_default();
    while let Some(id) = todo.pop() {
        let (row, tallies) = nodes[id];
        let [own, total] = tallies.map(|tally| weighing.amount(tally, whole));
        rows.push(CallerOrCalleeRow { own, total, ..row.clone() });
        let mut below = children.remove(&Some(id)).unwrap_or_default();
        let value = |id: &usize| weighing.value(nodes[*id].1[1], 1.0);
        below.sort_by(|one, other| value(other).total_cmp(&value(one)));
        todo.extend(below.into_iter().rev());
    }
    rows
}

/// Joins the notes of the partial reports. The note on how much of the time range has profiles is recomputed for the whole range. Of each
/// other kind of note, the first is kept.
fn join_notes(pieces: &[AggregatedProfileReport], joined: &AggregatedProfileReport) -> Vec<QueryResultCaveat> {
    let range_ms = joined.until_ms.saturating_sub(joined.from_ms) as f64;
    let mut notes: Vec<QueryResultCaveat> =
        coverage_note(joined.total.measure, joined.total.seconds * 1000.0, range_ms).into_iter().collect();
    // Ignore the notes of a report whose time range lacks the requested profile type. Those notes list the profile types that exist
    // instead, which would be misleading for the whole range.
    let is_read = |piece: &&AggregatedProfileReport| !piece.profile_types.is_empty() || joined.profile_types.is_empty();
    for note in pieces.iter().filter(is_read).flat_map(|piece| &piece.notes) {
        if note.kind != "partial_coverage" && notes.iter().all(|known| known.kind != note.kind) {
            let text = match note.kind.as_str() {
                // The original notes contain numbers that apply to only one of the joined reports. Replace them with texts that have no
                // numbers.
                "no_duration" if joined.total.measure == AggregationMethod::Sum => {
                    "Profiles without a duration are shown as sums instead of rates."
                }
                "no_duration" => {
                    "Some profiles have no duration. The rate spreads their amount over the time of the other profiles."
                }
                "stacks_left_out" => "The filter leaves out some stacks.",
                _ => &note.text,
            };
            notes.push(QueryResultCaveat::new(&note.kind, text));
        }
    }
    notes
}

#[cfg(test)]
mod tests;
