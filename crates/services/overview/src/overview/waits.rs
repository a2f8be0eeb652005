//! Names the functions in which a service waits. A report on a trace lists them, because a request that waits has no samples of its own.

use flamelake_detection::incident::find_least_change;
use flamelake_detection::overview::lead::LeadKind;
use flamelake_detection::overview::{FunctionWithHottestLine, Lead, ProfileQueryDescription};
use flamelake_readings::amount::format_aggregated_value;
use flamelake_readings::reading::AggregationMethod;
use flamelake_readings::topic::{OWN_CODE_IN_HANDLERS_FILTER, ProfileCategory, is_lock_wait_measurement};

use super::source::{KindProfiles, Measurement};

/// The maximum number of functions that are named for their waiting time.
const WAITS_MAX: usize = 2;

/// A function in which much time is spent waiting.
pub(super) struct Wait {
    pub(super) hint: Lead,
    pub(super) is_for_lock: bool,
    is_in_requests: bool,
    seconds_per_second: f64,
}

/// Names the functions in which much time is spent waiting for a lock, or waiting within a request.
pub(super) fn find_waits(kinds: &[(&KindProfiles<'_>, &Measurement)]) -> Vec<Wait> {
    let cost_in = |is_kind: fn(&str) -> bool, name: &str| {
        let (_, measured) = kinds.iter().find(|(source, _)| is_kind(&source.kind.name))?;
        Some(measured.functions.iter().find(|it| it.function == name).map_or(0.0, |it| it.value))
    };
    let least = find_least_change("seconds/s");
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
            let change = format_aggregated_value(waiting, "seconds/s");
            let text = format!(
                "{} {change}{} in {function}.",
                if is_in_requests { "Requests keep" } else { "The service has" },
                if is_for_lock { " for a lock" } else { "" }
            );
            let to = ProfileQueryDescription {
                function: function.clone(),
                ..source.with_stacks(&measured.stacks).destination()
            };
            let hint = Lead { kind: LeadKind::Waiting, text, change, place: place.clone(), to, ..Lead::default() };
            waits.push(Wait { hint, is_for_lock, is_in_requests, seconds_per_second: waiting });
        }
    }
    // List the functions in which requests waited first, and those with lock contention second. In Go, waits come from the block profile,
    // which shows the line that waits. Contention comes from the mutex profile, which is less useful because it shows only the line that
    // unlocks.
    waits.sort_by(|one, other| {
        other.is_in_requests.cmp(&one.is_in_requests).then(other.seconds_per_second.total_cmp(&one.seconds_per_second))
    });
    let mut named = Vec::<Wait>::new();
    for wait in waits {
        if named.len() < WAITS_MAX && named.iter().all(|known| known.hint.to.function != wait.hint.to.function) {
            named.push(wait);
        }
    }
    named
}
