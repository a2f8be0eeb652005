//! Turns a verdict into a lead, which links to the comparison that shows it (docs/design/overview.md#leads).

use flamelake_detection::incident::cause::Cause;
use flamelake_detection::incident::verdict::{Symptom, Verdict};
use flamelake_detection::overview::Lead;
use flamelake_model::StatusError;
use flamelake_query_model::stack_filter::format_filter_term;
use flamelake_readings::report::SourceFileLine;
use flamelake_readings::topic::ProfileCategory;

use super::sides::Sides;
use super::source::KindProfiles;
use super::spread::{list_labels_with_excess, list_other_services};

/// The profiles that show a verdict.
pub(super) struct Evidence<'a, 'b> {
    verdict: &'b Verdict,
    pub(super) kind: &'b KindProfiles<'a>,
    /// `None` for an outage.
    pub(super) sides: Option<Sides<'a>>,
}

impl<'a, 'b> Evidence<'a, 'b> {
    /// `kinds` are the service's kinds of measurement.
    pub(super) fn find(kinds: &'b [KindProfiles<'a>], verdict: &'b Verdict) -> Result<Self, StatusError> {
        let kind = kinds.iter().find(|it| it.kind.name == verdict.measure.kind).unwrap_or(&kinds[0]);
        Ok(Self { verdict, kind, sides: Sides::of_verdict(&choose_stacks(kind, verdict), verdict)? })
    }

    /// A baseline without any cost may have no profiles that could be compared.
    pub(super) fn is_all_new(&self) -> bool {
        self.verdict.compared.as_ref().is_some_and(|(_, [before, _])| before.total <= 0.0)
    }

    /// Reads the costliest line of the cause, if that is own code.
    pub(super) async fn read_place(&self) -> Result<Option<SourceFileLine>, StatusError> {
        let cause = &self.verdict.cause;
        let Some(sides) = &self.sides else { return Ok(cause.place.clone()) };
        read_place_of(cause, &sides.candidate).await
    }
}

/// Reads the costliest line of a cause in some `profiles`, if it is own code.
pub(super) async fn read_place_of(
    cause: &Cause,
    profiles: &KindProfiles<'_>,
) -> Result<Option<SourceFileLine>, StatusError> {
    if !cause.is_own || cause.place.is_some() {
        return Ok(cause.place.clone());
    }
    let functions = Box::pin(profiles.measure(None)).await?.functions;
    Ok(functions.into_iter().find(|it| it.function == cause.function).and_then(|it| it.place))
}

/// Reads the line of a verdict and how far it reaches, and returns its lead. `kinds` are the service's kinds of measurement.
pub(super) async fn write_lead(kinds: &[KindProfiles<'_>], verdict: &Verdict) -> Result<Lead, StatusError> {
    let evidence = Evidence::find(kinds, verdict)?;
    let mut verdict = verdict.clone();
    let mut to = evidence.kind.within(evidence.kind.range().0, verdict.span.until_ms).destination();
    if let Some(sides) = &evidence.sides {
        to = if evidence.is_all_new() { sides.candidate.destination() } else { sides.destination() };
        to.function.clone_from(&verdict.cause.function);
        if sides.are_times() && verdict.symptom != Symptom::WarmUp {
            verdict.labels = Box::pin(list_labels_with_excess(sides)).await?;
        }
        if sides.are_times() && verdict.kind().is_fault() {
            verdict.other_services = Box::pin(list_other_services(sides, &to.function)).await?;
        }
    }
    Ok(Lead {
        kind: verdict.kind(),
        harm: verdict.find_harm().filter(|_| verdict.is_ongoing),
        text: verdict.describe(),
        change: verdict.describe_change(),
        finding: String::new(),
        since_ms: verdict.is_onset_known.then_some(verdict.span.from_ms),
        ended_ms: (!verdict.is_ongoing).then_some(verdict.span.until_ms),
        place: Box::pin(evidence.read_place()).await?,
        to,
    })
}

/// Returns the profiles with the stack filter under which a comparison shows the cause.
pub(super) fn show_cause<'a>(
    kind: &KindProfiles<'a>,
    category: ProfileCategory,
    cause: &Cause,
    is_queue: bool,
) -> KindProfiles<'a> {
    match category {
        // The filters do not know that an installed package is the own code.
        _ if cause.place.is_some() => kind.clone(),
        ProfileCategory::Waiting if cause.is_own || !cause.callers.is_empty() => kind.with_stacks("focus=origin:own"),
        // Without own code, a comparison would blame the loop of a pool that has grown with its queue.
        ProfileCategory::Waiting if is_queue => {
            kind.with_term(&format_filter_term("show_from", &format!("name:{}", cause.function)))
        }
        // A comparison of snapshots does not trace a library's growth to its caller, so the filter does that.
        ProfileCategory::Memory | ProfileCategory::Goroutines if cause.is_own => kind.with_stacks("own"),
        _ => kind.clone(),
    }
}

/// Like [`show_cause`], without the usual jobs.
fn choose_stacks<'a>(kind: &KindProfiles<'a>, verdict: &Verdict) -> KindProfiles<'a> {
    let profiles = show_cause(kind, verdict.measure.category, &verdict.cause, verdict.harm.is_some());
    let ignore = |job: &String| format_filter_term("ignore", &format!("name:{job}"));
    verdict.usual_jobs.iter().fold(profiles, |profiles, job| profiles.with_term(&ignore(job)))
}
