//! Computes the total cost of the baseline and of the candidate, either for all processes together, per process or per profile.

use flamelake_readings::amount::format_aggregated_value;
use flamelake_readings::reading::{AggregatedProfileValue, AggregationMethod, QueryResultCaveat};

use super::observations::{ComparisonParameters, ComparisonSideCosts};
use super::result::{Comparison, ComparisonSideSummary};

/// Process counts that differ by less than this fraction are treated as equal.
const PROCESSES_TOLERANCE: f64 = 0.01;
/// If the user says that the baseline and the candidate had the same load, both should have the same duration. The comparison gets a
/// warning note if their durations differ by more than this fraction.
const LENGTH_TOLERANCE: f64 = 0.1;

/// Returns a partly filled comparison. It has the totals of the baseline and the candidate, their unit and their relative change, but no
/// functions yet.
pub(super) fn compare_totals(
    sides: [&ComparisonSideCosts; 2],
    setup: &ComparisonParameters,
    same_load: bool,
) -> Comparison {
    let readings = sides.map(|side| side.reading.clone().unwrap_or_default());
    let present: Vec<&AggregatedProfileValue> = readings.iter().filter(|reading| reading.profiles > 0).collect();
    let has = |measure| present.iter().any(|reading| reading.measure == measure);
    let is_state = has(AggregationMethod::Average);
    let has_both = present.len() == 2;
    // A profile can cover a whole run of a program, such as a benchmark. Slower code then makes the run longer, but does not raise its cost
    // per second. So compare the sum per profile instead of the rate.
    let are_runs = same_load && sides.iter().all(|side| side.has_runs());
    let per_profile = !is_state && (has(AggregationMethod::Sum) || are_runs);
    let [before, after] = readings.each_ref().map(|reading| reading.processes);
    let per_process = match is_state {
        true => before.max(after) > 1.0 + PROCESSES_TOLERANCE,
        false => {
            let differ = has_both && (after - before).abs() > PROCESSES_TOLERANCE * before;
            !per_profile && setup.has_two_selections && differ
        }
    };
    let value_unit = match present.first() {
        Some(reading) if !per_profile => reading.value_unit.clone(),
        _ => setup.unit.clone(),
    };
    let [baseline, candidate] = [0, 1].map(|side| {
        let reading = readings[side].clone();
        let value = match (per_profile, per_process || is_state) {
            (true, _) => reading.sum as f64 / reading.profiles.max(1) as f64,
            (false, true) => reading.per_process,
            (false, false) => reading.together,
        };
        let profiles = reading.profiles as usize;
        let total = reading.sum;
        let name = sides[side].name.clone();
        ComparisonSideSummary {
            profiles,
            total,
            name,
            reading,
            value,
            text: format_aggregated_value(value, &value_unit),
        }
    });
    let total_change = (has_both && baseline.value > 0.0).then(|| candidate.value.max(0.0) / baseline.value - 1.0);
    let mut notes = Vec::new();
    let [before, after] = readings.each_ref().map(|reading| reading.seconds);
    if same_load
        && has_both
        && !is_state
        && !has(AggregationMethod::Sum)
        && (after - before).abs() > LENGTH_TOLERANCE * before
    {
        let compared = match per_profile {
            true => "Each profile is taken as one run, so sums are compared.",
            false => "Costs per second are compared, so a run that only takes longer does not count.",
        };
        notes.push(QueryResultCaveat::new(
            "lengths_differ",
            format!("The profiles cover {before:.0} s and {after:.0} s. {compared}"),
        ));
    }
    let [before, after] = readings.each_ref().map(|reading| reading.profiled_seconds / reading.profiles.max(1) as f64);
    if same_load && has_both && !per_profile && (after - before).abs() > LENGTH_TOLERANCE * before {
        let text = format!(
            "A profile lasts {before:.2} s before and {after:.2} s after, but costs per second are compared. If each is a run of a benchmark, \
             give each a label of its own, such as run=1, so that longer runs count."
        );
        notes.push(QueryResultCaveat::new("durations_differ", text));
    }
    Comparison {
        same_load,
        per_process,
        per_profile,
        value_unit,
        baseline,
        candidate,
        total_change,
        filtered_out: sides[0].filtered_out.max(sides[1].filtered_out),
        notes,
        ..Comparison::default()
    }
}
