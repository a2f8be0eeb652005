//! Runs the comparison behind a lead, and checks the function that it names against that function's own history.

use flamelake_analysis::compare::{Comparison, LanguageRuntimeActivity, NamedGrowth, ProfileComparisonOptions};
use flamelake_analysis::overview::culprit::find_culprit;
use flamelake_analysis::overview::difference::Difference;
use flamelake_analysis::overview::history::FunctionCourse;
use flamelake_analysis::overview::{Lead, ProfileQueryDescription};
use flamelake_analysis::watch::TimeSpan;
use flamelake_model::StatusError;

use super::source::KindProfiles;

/// How much a lead tells.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LeadDetail {
    /// The difference and its cause, which is all that a mark shows.
    Cause,
    /// Also the source line, and how far the trouble reaches, for which other services are read.
    Spread,
}

/// The two sets of profiles that a lead compares.
#[derive(Clone)]
pub(super) struct Sides<'a> {
    pub(super) baseline: KindProfiles<'a>,
    pub(super) candidate: KindProfiles<'a>,
}

/// A comparison, and the function that it blames.
pub(super) struct Judgement<'a> {
    pub(super) sides: Sides<'a>,
    pub(super) comparison: Comparison,
    pub(super) culprit: Option<NamedGrowth>,
    /// How the cost of the named function went. It is also set if that function was not blamed because of it.
    pub(super) course: FunctionCourse,
}

impl<'a> Sides<'a> {
    /// Returns the profiles of `service` during a difference, and those of its baseline.
    pub(super) fn of_difference(service: &KindProfiles<'a>, difference: &Difference) -> Result<Self, StatusError> {
        // The profile during which a spike began has an earlier time than the spike.
        let early_ms = if difference.is_lasting { 0 } else { service.step_ms() };
        let during = service.during(TimeSpan::new(difference.span.from_ms - early_ms, difference.span.until_ms));
        let pod = service.find_pod_label().zip(difference.pod.as_deref());
        let candidate = pod.map_or_else(|| during.clone(), |(label, pod)| during.with_label(label, pod));
        let baseline = match (difference.baseline, pod) {
            (None, Some((label, pod))) => during.without_label(label, pod)?,
            (baseline, _) => candidate.during(baseline.unwrap_or(difference.span)),
        };
        Ok(Self { baseline, candidate })
    }

    pub(super) fn map(&self, change: impl Fn(&KindProfiles<'a>) -> KindProfiles<'a>) -> Self {
        Self { baseline: change(&self.baseline), candidate: change(&self.candidate) }
    }

    /// Returns the reference from which a client repeats the comparison.
    pub(super) fn destination(&self) -> ProfileQueryDescription {
        let [before, after] = [&self.baseline, &self.candidate].map(KindProfiles::destination);
        match before.labels == after.labels {
            true => ProfileQueryDescription {
                baseline_from_ms: Some(before.from_ms),
                baseline_until_ms: Some(before.until_ms),
                ..after
            },
            false => ProfileQueryDescription { baseline: before.labels, ..after },
        }
    }

    async fn compare(&self) -> Result<Comparison, StatusError> {
        let [before, after] = [&self.baseline, &self.candidate].map(|side| [side.to_side()]);
        let KindProfiles { api, request, .. } = self.candidate;
        Box::pin(api.compare(request, [&before, &after], ProfileComparisonOptions::default())).await
    }

    /// Compares the two sides. `service` has the profiles of all pods and versions in the requested range. The function that the
    /// comparison names is followed in `span`, and in `pod` if that is given.
    pub(super) async fn judge(
        self,
        service: &KindProfiles<'a>,
        releases_ms: &[i64],
        span: TimeSpan,
        pod: Option<&str>,
    ) -> Result<Judgement<'a>, StatusError> {
        let mut sides = self;
        let mut may_retry = true;
        loop {
            let comparison = sides.compare().await?;
            let Some(named) = find_culprit(&comparison, service.is_cpu_time) else {
                return Ok(Judgement { sides, comparison, culprit: None, course: FunctionCourse::Unclear });
            };
            let course = if named.is_caused_by(LanguageRuntimeActivity::Compilation) {
                FunctionCourse::WarmUp
            } else {
                let mut history = Box::pin(service.with_term(&named.to_filter_term("focus")).read_history()).await?;
                history.releases_ms = releases_ms.to_vec();
                history.follow_function(span, pod)
            };
            let is_harmless = matches!(course, FunctionCourse::Usual | FunctionCourse::WarmUp);
            if course != FunctionCourse::Usual || !may_retry {
                return Ok(Judgement { sides, comparison, culprit: Some(named).filter(|_| !is_harmless), course });
            }
            // A usual job can hide a smaller fault, so the sides are compared once more without it.
            sides = sides.map(|side| side.with_term(&named.to_filter_term("ignore")));
            may_retry = false;
        }
    }
}

impl<'a> Judgement<'a> {
    /// Returns a lead without a kind, whose text is `opening` and the comparison's sentence about its culprit. `allocations` are the service's
    /// profiles of allocated memory, which show the code that keeps a garbage collector busy.
    pub(super) async fn to_lead(
        &self,
        opening: &str,
        allocations: Option<&KindProfiles<'a>>,
        detail: LeadDetail,
    ) -> Result<Lead, StatusError> {
        let mut lead = Lead { text: opening.to_owned(), to: self.sides.destination(), ..Lead::default() };
        let Some(culprit) = &self.culprit else { return Ok(lead) };
        lead.text += &format!(" {}", culprit.text);
        if !culprit.is_caused_by(LanguageRuntimeActivity::GarbageCollection) {
            return point_to(lead, &self.sides, culprit, detail).await;
        }
        if !culprit.text.contains("garbage collector") {
            lead.text += " So the garbage collector has more to do.";
        }
        if let Some(allocations) = allocations {
            let sides = self.sides.map(|side| allocations.like(side));
            if let Some(allocator) = find_culprit(&sides.compare().await?, false) {
                lead.text += &format!(" The allocations grew too: {}", allocator.text);
                return point_to(lead, &sides, &allocator, detail).await;
            }
        }
        lead.to.function.clone_from(&culprit.function);
        Ok(lead)
    }
}

/// Lets a lead open the comparison of `sides` at the function `culprit`, and adds the costliest line of that function.
async fn point_to(
    lead: Lead,
    sides: &Sides<'_>,
    culprit: &NamedGrowth,
    detail: LeadDetail,
) -> Result<Lead, StatusError> {
    let functions = match detail {
        LeadDetail::Cause => Vec::new(),
        LeadDetail::Spread => Box::pin(sides.candidate.measure(None)).await?.functions,
    };
    let hottest = functions.into_iter().find(|it| it.function == culprit.function).and_then(|it| it.place);
    let to = ProfileQueryDescription { function: culprit.function.clone(), ..sides.destination() };
    Ok(Lead { place: hottest.or_else(|| culprit.explanation.place.clone()), to, ..lead })
}
