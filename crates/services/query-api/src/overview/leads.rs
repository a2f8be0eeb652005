//! Builds the leads of an overview: sentences that describe something unusual in a service, and name the function and line behind it.

use flamelake_analysis::amount::format_aggregated_value;
use flamelake_analysis::overview::level::{SteadyGrowth, detect_steady_growth, min_reportable_absolute_change};
use flamelake_analysis::overview::topic::{OWN_CODE_IN_HANDLERS_FILTER, ProfileCategory, is_lock_wait_measurement};
use flamelake_analysis::overview::{
    FunctionWithHottestLine, PerformanceHint, ProfileQueryDescription, ProfileTypeOverview,
};
use flamelake_analysis::reading::{AggregatedProfileValue, AggregationMethod};
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::{MINUTE_MS, StatusError};

use super::source::{KindProfiles, Measurement};

/// The description of an unusual rise names a pod if that pod has at least this share of the cost during the rise.
const POD_SHARE_MIN: f64 = 0.7;
/// The description of an increase names a function if that function accounts for more than this share of the increase.
const FUNCTION_SHARE_MIN: f64 = 0.25;
/// A release is reported if its cost per process is at least this multiple of the previous release's.
const RELEASE_FACTOR_MIN: f64 = 1.15;
/// The maximum number of functions that an overview points out for their waiting time.
const WAITS_MAX: usize = 2;

/// Finds the function whose cost has grown most from `sides[0]` to `sides[1]`. Returns `None` unless it accounts for more than
/// `FUNCTION_SHARE_MIN` of the total growth. Before the comparison, the costs of each measurement are multiplied by the factor that `scale`
/// returns for it.
fn find_grown(sides: [&Measurement; 2], scale: fn(&AggregatedProfileValue) -> f64) -> Option<&FunctionWithHottestLine> {
    let [before, after] = sides;
    let totals = sides.map(|side| side.totals.total());
    let [old_scale, new_scale] = totals.each_ref().map(scale);
    let growth = |function: &FunctionWithHottestLine| {
        let old = before.functions.iter().find(|old| old.function == function.function);
        function.value * new_scale - old.map_or(0.0, |old| old.value * old_scale)
    };
    let least = FUNCTION_SHARE_MIN * (totals[1].value * new_scale - totals[0].value * old_scale);
    let most = after.functions.iter().max_by(|one, other| growth(one).total_cmp(&growth(other)));
    most.filter(|function| growth(function) > least.max(0.0))
}

fn lead(
    kind: &str,
    text: &str,
    function: Option<&FunctionWithHottestLine>,
    mut to: ProfileQueryDescription,
) -> PerformanceHint {
    let Some(FunctionWithHottestLine { function, place, .. }) = function else {
        return PerformanceHint { kind: kind.to_owned(), text: format!("{text}."), place: None, to };
    };
    to.function.clone_from(function);
    PerformanceHint {
        kind: kind.to_owned(),
        text: format!("{text}, most of all in {function}."),
        place: place.clone(),
        to,
    }
}

/// Returns a sentence for the overview about a change in one kind of measurement. If the value grows steadily, as with a memory leak, the
/// sentence describes that. Otherwise it describes the largest rise above the typical value, which was computed from the profiles in
/// `usual`.
pub(super) async fn explain_change(
    source: &KindProfiles<'_>,
    usual: &KindProfiles<'_>,
    overview: &ProfileTypeOverview,
    points: &[(i64, f64)],
    pod_label: Option<&str>,
) -> Result<Option<PerformanceHint>, StatusError> {
    let ProfileTypeOverview { title, total, deviations, .. } = overview;
    let format = |value: f64| format_aggregated_value(value, &total.value_unit);
    let values = Vec::from_iter(points.iter().map(|point| point.1));
    if let Some(SteadyGrowth { start_level: first, end_level: last }) =
        detect_steady_growth(&values, &total.value_unit).filter(|_| total.measure == AggregationMethod::Average)
    {
        let (start, end) = source.range();
        let early = source.within(start, points[points.len() / 4].0).measure(None).await?;
        let late = source.within(points[points.len() * 3 / 4].0, end).measure(None).await?;
        let text = format!("{title}: steady growth from {} to {} per process", format(first), format(last));
        return Ok(Some(lead("growth", &text, find_grown([&early, &late], |_| 1.0), source.destination())));
    }

    let Some(level) = overview.usual else { return Ok(None) };
    let Some(deviation) = deviations.iter().find(|deviation| deviation.value > level) else { return Ok(None) };
    // Start the time window one step before the rise, to include the profile during which the rise began. That profile's timestamp is
    // earlier than the rise.
    let mut window = source.within(deviation.from_ms - overview.step_ms, deviation.until_ms);
    let during = window.measure(pod_label).await?;
    let before = usual.measure(None).await?;
    let mut text = format!("{title}: {} where {} is usual", format(deviation.value), format(level));
    if let Some(label) = pod_label
        && let [first, _, ..] = &during.groups(label)[..]
        && let Some(pod) = first.labels.get(label).filter(|_| first.share >= POD_SHARE_MIN)
    {
        text += &format!(", on {pod}");
        window = window.with_label(label, pod);
    }
    let kind = if deviation.is_spike { "spike" } else { "rise" };
    Ok(Some(lead(kind, &text, find_grown([&before, &during], |_| 1.0), window.destination())))
}

/// Names the functions in which much time is spent waiting for a lock, or waiting within a request.
pub(super) fn find_waits(kinds: &[(&KindProfiles<'_>, &Measurement)]) -> Vec<PerformanceHint> {
    let cost_in = |is_kind: fn(&str) -> bool, name: &str| {
        let (_, measured) = kinds.iter().find(|(source, _)| is_kind(&source.kind.name))?;
        Some(measured.functions.iter().find(|it| it.function == name).map_or(0.0, |it| it.value))
    };
    let least = min_reportable_absolute_change("seconds/s");
    let mut waits = Vec::new();
    for (source, measured) in
        kinds.iter().filter(|(source, _)| ProfileCategory::from_profile_types(&source.kind) == ProfileCategory::Waiting)
    {
        let is_in_requests = measured.stacks == OWN_CODE_IN_HANDLERS_FILTER;
        if !is_in_requests && !is_lock_wait_measurement(&source.kind.name)
            || measured.totals.total().measure != AggregationMethod::Rate
        {
            continue;
        }
        for FunctionWithHottestLine { function, place, value, .. } in measured.functions.iter().take(WAITS_MAX) {
            // Wall-clock time includes CPU time, which must be subtracted. Without a CPU profile, the waiting time is unknown.
            let running = if source.kind.name == "wall" { cost_in(|kind| kind == "cpu", function) } else { Some(0.0) };
            let Some(waiting) = running.map(|running| value - running).filter(|it| *it >= least) else { continue };
            let is_for_lock = cost_in(is_lock_wait_measurement, function).is_some_and(|cost| cost >= waiting / 2.0);
            let text = format!(
                "{} wait {}{} in {function}.",
                if is_in_requests { "Requests" } else { "Threads" },
                format_aggregated_value(waiting, "seconds/s"),
                if is_for_lock { " for a lock" } else { "" }
            );
            let to = ProfileQueryDescription {
                function: function.clone(),
                ..source.with_stacks(&measured.stacks).destination()
            };
            waits.push((
                is_in_requests,
                waiting,
                PerformanceHint { kind: "waiting".to_owned(), text, place: place.clone(), to },
            ));
        }
    }
    // List the functions in which requests waited first, and those with lock contention second. In Go, waits come from the block profile,
    // which shows the line that waits. Contention comes from the mutex profile, which is less useful because it shows only the line that
    // unlocks.
    waits.sort_by(|one, other| other.0.cmp(&one.0).then(other.1.total_cmp(&one.1)));
    let mut leads = Vec::<PerformanceHint>::new();
    for (_, _, lead) in waits {
        if leads.len() < WAITS_MAX && leads.iter().all(|known| known.to.function != lead.to.function) {
            leads.push(lead);
        }
    }
    leads
}

/// Returns a sentence for the overview if the newest version of the service began within the range, and costs clearly more per process than
/// the previous version.
pub(super) async fn find_release(source: &KindProfiles<'_>) -> Result<Option<PerformanceHint>, StatusError> {
    let Some(label) = source.find_label(WellKnownLabelKind::list_label_names(&[WellKnownLabelKind::Version])) else {
        return Ok(None);
    };
    let mut versions = source.read_groups(label).await?;
    versions.sort_by_key(|group| group.reading.first_ms);
    let [.., old, new] = &versions[..] else { return Ok(None) };
    let (Some(old_name), Some(new_name)) = (old.labels.get(label), new.labels.get(label)) else { return Ok(None) };
    let factor = new.reading.per_process / old.reading.per_process;
    let is_new = new.reading.first_ms > versions[0].reading.first_ms + MINUTE_MS;
    if !is_new || new.reading.measure == AggregationMethod::Sum || !factor.is_finite() || factor < RELEASE_FACTOR_MIN {
        return Ok(None);
    }
    let baseline = source.with_label(label, old_name);
    let candidate = source.with_label(label, new_name);
    let before = baseline.measure(None).await?;
    let after = candidate.measure(None).await?;
    let text =
        format!("{}: {new_name} uses {:.0} % more per process than {old_name}", source.title(), (factor - 1.0) * 100.0);
    let grown = find_grown([&before, &after], |total| total.per_process / total.value);
    let to = ProfileQueryDescription { baseline: baseline.destination().labels, ..candidate.destination() };
    Ok(Some(lead("release", &text, grown, to)))
}
