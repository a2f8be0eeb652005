//! Turns a verdict into a lead, which links to the comparison that shows it (docs/design/overview.md#leads).

use flamelake_analysis::incident::verdict::{Baseline, Trouble, Verdict};
use flamelake_analysis::overview::topic::ProfileCategory;
use flamelake_analysis::overview::{Lead, ProfileQueryDescription};
use flamelake_analysis::watch::TimeSpan;
use flamelake_model::stack_filter::format_filter_term;
use flamelake_model::{HOUR_MS, StatusError};

use super::source::KindProfiles;
use super::spread::{list_labels_with_excess, list_other_services};

/// The two sets of profiles that a lead compares.
pub(super) struct Sides<'a> {
    pub(super) baseline: KindProfiles<'a>,
    pub(super) candidate: KindProfiles<'a>,
}

impl<'a> Sides<'a> {
    /// Returns the profiles of `service` that have the trouble, and those of its baseline. An outage has nothing to compare.
    pub(super) fn of_verdict(service: &KindProfiles<'a>, verdict: &Verdict) -> Result<Option<Self>, StatusError> {
        let Some((baseline, [before, now])) = &verdict.compared else { return Ok(None) };
        let labels = service.find_pod_labels();
        let service = service.in_location_of(&now.pod);
        let is_climb = verdict.trouble == Trouble::Climb;
        let during = if is_climb { now.span } else { verdict.span.truncate_to_last_ms(HOUR_MS) };
        let earlier = before.span.truncate_to_last_ms(HOUR_MS);
        // A link compares either two times or two selections.
        let both = service.during(TimeSpan::new(earlier.from_ms.min(during.from_ms), during.until_ms));
        let by_label = |label: &str, values: [&String; 2]| values.map(|value| both.with_label(label, value));
        let by_time = |profiles: KindProfiles<'a>| [earlier, during].map(|span| profiles.during(span));
        // Each pod climbs from its own start.
        let pod_label = labels.name.filter(|_| is_climb || !verdict.pods.is_empty());
        let [baseline, candidate] = match (baseline, labels.version, pod_label) {
            (Baseline::Version, Some(label), _) => by_label(&label, [&before.pod.version, &now.pod.version]),
            (Baseline::Peers, _, Some(label)) => {
                [both.without_label(&label, &now.pod.name)?, both.with_label(&label, &now.pod.name)]
            }
            (.., Some(label)) if before.pod.name != now.pod.name => by_label(&label, [&before.pod.name, &now.pod.name]),
            (.., Some(label)) => by_time(service.with_label(&label, &now.pod.name)),
            _ => by_time(service),
        };
        Ok(Some(Self { baseline, candidate }))
    }

    /// Whether the sides are two times of the same pods.
    pub(super) fn are_times(&self) -> bool {
        self.baseline.range() != self.candidate.range()
    }

    /// Returns the reference from which a client repeats the comparison.
    fn destination(&self) -> ProfileQueryDescription {
        let [before, after] = [&self.baseline, &self.candidate].map(KindProfiles::destination);
        match self.are_times() {
            true => ProfileQueryDescription {
                baseline_from_ms: Some(before.from_ms),
                baseline_until_ms: Some(before.until_ms),
                ..after
            },
            false => ProfileQueryDescription { baseline: before.labels, ..after },
        }
    }
}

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
