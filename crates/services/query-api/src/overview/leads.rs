//! Turns a verdict into a lead, which links to the comparison that shows it (docs/design/overview.md#leads).

use flamelake_analysis::incident::verdict::{Trouble, Verdict};
use flamelake_analysis::overview::Lead;
use flamelake_analysis::topic::ProfileCategory;
use flamelake_model::StatusError;
use flamelake_model::stack_filter::format_filter_term;

use super::sides::Sides;
use super::source::KindProfiles;
use super::spread::{list_labels_with_excess, list_other_services};

/// Reads the line of a verdict and how far it reaches, and returns its lead. `kinds` are the service's kinds of measurement.
pub(super) async fn write_lead(kinds: &[KindProfiles<'_>], mut verdict: Verdict) -> Result<Lead, StatusError> {
    // The user cannot change the garbage collector, so the link leads to the code that keeps it busy.
    let is_allocator =
        |it: &&Verdict| verdict.cause.is_collector && it.measure.category == ProfileCategory::Allocations;
    let linked = verdict.companions.iter().find(is_allocator).unwrap_or(&verdict).clone();
    let kind = kinds.iter().find(|it| it.kind.name == linked.measure.kind).unwrap_or(&kinds[0]);
    let mut to = kind.within(kind.range().0, linked.span.until_ms).destination();
    if let Some(sides) = Sides::of_verdict(&choose_stacks(kind, &linked), &linked)? {
        // A baseline without any cost may have no profiles that could be compared.
        let is_all_new = linked.compared.as_ref().is_some_and(|(_, [before, _])| before.total <= 0.0);
        to = if is_all_new { sides.candidate.destination() } else { sides.destination() };
        to.function.clone_from(&linked.cause.function);
        if linked.cause.is_own {
            let functions = Box::pin(sides.candidate.measure(None)).await?.functions;
            verdict.place = functions.into_iter().find(|it| it.function == to.function).and_then(|it| it.place);
        }
        if sides.are_times() && verdict.trouble != Trouble::WarmUp {
            verdict.labels = Box::pin(list_labels_with_excess(&sides)).await?;
        }
        if sides.are_times() && verdict.kind().is_fault() {
            verdict.other_services = Box::pin(list_other_services(&sides, &to.function)).await?;
        }
    }
    let since_ms = verdict.is_onset_known.then_some(verdict.span.from_ms);
    Ok(Lead { kind: verdict.kind(), text: verdict.describe(), since_ms, place: verdict.place, to })
}

/// Returns the profiles with the stack filter under which a comparison shows the cause.
fn choose_stacks<'a>(kind: &KindProfiles<'a>, verdict: &Verdict) -> KindProfiles<'a> {
    let cause = &verdict.cause;
    let profiles = match verdict.measure.category {
        ProfileCategory::Waiting if cause.is_own || !cause.callers.is_empty() => kind.with_stacks("focus=origin:own"),
        // A comparison of snapshots does not trace a library's growth to its caller, so the filter does that.
        ProfileCategory::Memory | ProfileCategory::Goroutines if cause.is_own => kind.with_stacks("own"),
        _ => kind.clone(),
    };
    let ignore = |job: &String| format_filter_term("ignore", &format!("name:{job}"));
    verdict.usual_jobs.iter().fold(profiles, |profiles, job| profiles.with_term(&ignore(job)))
}
