//! Turns the differences and the releases of a service into leads (docs/design/overview.md#leads).

use flamelake_analysis::compare::BEYOND_TRAFFIC;
use flamelake_analysis::finding::{Release, ReleaseVerdict};
use flamelake_analysis::overview::Lead;
use flamelake_analysis::overview::difference::{Difference, DifferenceKind};
use flamelake_analysis::overview::history::FunctionCourse;
use flamelake_analysis::overview::lead::{LeadCandidate, LeadKind, LeadList};
use flamelake_analysis::overview::topic::{ProfileCategory, is_lock_wait_measurement, keep_library_frames};
use flamelake_analysis::reading::QueryResultCaveat;
use flamelake_analysis::watch::TimeSpan;
use flamelake_model::StatusError;

use super::Section;
use super::judgement::{Judgement, LeadDetail, Sides};
use super::release::NewVersion;
use super::source::KindProfiles;
use super::spread::describe_spread;
use super::waits::find_waits;

/// The maximum number of differences that are compared for each kind of measurement. The same limit applies to releases.
const COMPARISONS_MAX: usize = 3;
/// The waits of a healthy service vary much more than its CPU time. So they count only if they grew this many times as much as it did.
const WAITS_BEYOND_TRAFFIC: f64 = 2.0;
const WARM_UP: &str = "New processes were warming up.";

/// Searches the sections of one service for leads. A comparison that fails leaves a note, because the other leads are still useful.
pub(super) struct LeadSearch<'a, 'b> {
    /// The first section, which is CPU time if the service sends it. Only it explains a difference for which nothing is to blame.
    main: &'b Section<'a>,
    allocations: Option<&'b KindProfiles<'a>>,
    detail: LeadDetail,
    /// When new versions began to run.
    releases_ms: Vec<i64>,
    pub(super) leads: LeadList,
    failure: Option<StatusError>,
}

impl<'a, 'b> LeadSearch<'a, 'b> {
    /// Searches the releases and the `main` section. `kinds` are all kinds of measurement of the service, and `releases` have the verdicts
    /// of the background check.
    pub(super) async fn start(
        main: &'b Section<'a>,
        kinds: &'b [KindProfiles<'a>],
        releases: &[Release],
        detail: LeadDetail,
    ) -> Self {
        let allocations =
            kinds.iter().find(|it| ProfileCategory::from_profile_types(&it.kind) == ProfileCategory::Allocations);
        let mut search =
            Self { main, allocations, detail, releases_ms: Vec::new(), leads: LeadList::default(), failure: None };
        search.failure = Box::pin(search.examine_releases(releases)).await.err();
        Box::pin(search.examine_section(main)).await;
        search
    }

    /// Searches the other sections.
    pub(super) async fn go_on(&mut self, others: &[Section<'a>]) {
        // The profile of blocking shows the line that waits, and that of mutexes only the line that unlocks. So locks come last.
        let mut sorted = Vec::from_iter(others);
        sorted.sort_by_key(|section| is_lock_wait_measurement(&section.source.kind.name));
        for section in sorted {
            Box::pin(self.examine_section(section)).await;
        }
        self.add_standing_lock(others);
    }

    /// Returns the leads, and a note if one may be missing.
    pub(super) fn finish(self) -> (LeadList, Option<QueryResultCaveat>) {
        let text =
            self.failure.map(|error| format!("A comparison failed, so a lead may be missing: {}.", error.message));
        (self.leads, text.map(|text| QueryResultCaveat::new("leads_left_out", text)))
    }

    fn is_main(&self, section: &Section<'a>) -> bool {
        std::ptr::eq(section, self.main)
    }

    /// Judges the versions that began within the range, unless the background check has passed them.
    async fn examine_releases(&mut self, verdicts: &[Release]) -> Result<(), StatusError> {
        let mut versions = NewVersion::list(self.main).await?;
        self.releases_ms.extend(versions.iter().map(|version| version.release.span.from_ms));
        versions.retain(|NewVersion { release, .. }| {
            let has_passed = verdicts.iter().any(|it| it.version == release.new && it.verdict == ReleaseVerdict::Pass);
            release.span.from_ms >= self.main.history.range.from_ms && !has_passed
        });
        for version in versions.iter().take(COMPARISONS_MAX) {
            let lead = version.judge(self.main, self.allocations, self.detail).await?;
            lead.into_iter().for_each(|lead| self.leads.add(lead));
        }
        Ok(())
    }

    async fn examine_section(&mut self, section: &Section<'a>) {
        for difference in section.differences.iter().take(COMPARISONS_MAX) {
            let outcome = Box::pin(self.examine(section, difference)).await;
            match outcome {
                Ok(Some(hint)) => self.leads.add(LeadCandidate::from_difference(hint, difference)),
                Ok(None) => {}
                Err(error) => self.failure = self.failure.take().or(Some(error)),
            }
        }
    }

    /// Returns the lead for one difference, if it deserves one.
    async fn examine(&self, section: &Section<'a>, difference: &Difference) -> Result<Option<Lead>, StatusError> {
        let (kind, explanation) = match difference.kind {
            DifferenceKind::Rise | DifferenceKind::Growth if self.is_worth_comparing(section, difference) => {
                return self.compare(section, difference).await;
            }
            _ if !self.is_main(section) => return Ok(None),
            DifferenceKind::Silence => (LeadKind::Silence, None),
            DifferenceKind::Fall => (LeadKind::Fall, Some("It may hang, or get no requests.")),
            DifferenceKind::WarmUp if difference.is_lasting => (LeadKind::WarmUp, Some(WARM_UP)),
            _ => return Ok(None),
        };
        let mut text = section.describe(difference);
        text.extend(explanation.map(|sentence| format!(" {sentence}")));
        let to = section.source.destination();
        Ok(Some(Lead { kind, text, since_ms: difference.since_ms, to, place: None }))
    }

    /// Whether a rise is more than what the traffic, or a lead that was already found, brings with it.
    fn is_worth_comparing(&self, section: &Section<'a>, difference: &Difference) -> bool {
        if self.is_main(section) {
            return true;
        }
        let is_small = difference.is_lasting && !difference.is_clear && difference.pod.is_none();
        if is_small && self.leads.covers(difference.span) {
            return false;
        }
        let measure_traffic = |baseline: TimeSpan| self.main.history.measure_growth(baseline, difference.span);
        let traffic = difference.baseline.map_or(1.0, measure_traffic);
        match section.topic {
            // A comparison of allocations allows for the traffic by itself.
            ProfileCategory::Allocations => true,
            ProfileCategory::Waiting if section.history.is_like_earlier_bursts(difference) => false,
            ProfileCategory::Waiting => difference.value > WAITS_BEYOND_TRAFFIC * traffic * difference.usual,
            _ if difference.kind == DifferenceKind::Growth && traffic < BEYOND_TRAFFIC => true,
            _ => difference.value > BEYOND_TRAFFIC * traffic * difference.usual,
        }
    }

    /// Compares a rise or a growth with its baseline, and returns its lead if it deserves one.
    async fn compare(&self, section: &Section<'a>, difference: &Difference) -> Result<Option<Lead>, StatusError> {
        let service = choose_stacks(section);
        let sides = Sides::of_difference(&service, difference)?;
        let mut judgement =
            sides.judge(&service, &self.releases_ms, difference.span, difference.pod.as_deref()).await?;

        // Without a clear difference, the period was only a guess. The function's own series must confirm it, and knows the start better.
        let mut difference = difference.clone();
        if !difference.is_clear && difference.is_lasting && difference.baseline.is_some() {
            let FunctionCourse::Unusual { since_ms, .. } = judgement.course else { return Ok(None) };
            difference.since_ms = Some(since_ms);
            // An agent that sends once a minute has too few profiles for a test at first. A culprit in the CPU time is then a large one.
            let is_too_early_for_proof = judgement.comparison.tested == 0 && section.source.is_cpu_time;
            judgement.culprit.take_if(|culprit| !culprit.is_proven && !is_too_early_for_proof);
        }
        let Some(kind) = self.choose_kind(section, &difference, &judgement) else { return Ok(None) };
        // The chart's steps and the comparison cover slightly different profiles. The culprit must not cost more than the whole.
        if judgement.culprit.is_some() && !section.history.is_state {
            difference.value = difference.value.max(judgement.comparison.candidate.reading.value);
        }

        let mut hint = judgement.to_lead(&section.describe(&difference), self.allocations, self.detail).await?;
        let mut sentences = Vec::new();
        if kind == LeadKind::WarmUp {
            sentences.push(WARM_UP.to_owned());
        } else if judgement.culprit.is_none() && kind != LeadKind::Growth {
            sentences.push(judgement.comparison.explain_rise_without_culprit());
        }
        if self.detail == LeadDetail::Spread && kind != LeadKind::WarmUp && difference.baseline.is_some() {
            sentences.extend(Box::pin(describe_spread(&judgement)).await?);
        }
        hint.text.extend(sentences.iter().map(|sentence| format!(" {sentence}")));
        Ok(Some(Lead { kind, since_ms: difference.since_ms, ..hint }))
    }

    /// Returns the kind of the lead for a difference that has been compared, or `None` if it gets no lead.
    fn choose_kind(
        &self,
        section: &Section<'a>,
        difference: &Difference,
        judgement: &Judgement<'_>,
    ) -> Option<LeadKind> {
        let fault = match difference.kind {
            DifferenceKind::Growth => return Some(LeadKind::Growth),
            _ if section.topic == ProfileCategory::Waiting && !section.source.is_cpu_time => LeadKind::Waiting,
            _ if difference.is_lasting => LeadKind::Rise,
            _ => LeadKind::Spike,
        };
        if judgement.culprit.is_some() {
            Some(fault)
        } else if !difference.is_clear || !self.is_main(section) {
            None
        } else if judgement.course == FunctionCourse::WarmUp {
            Some(LeadKind::WarmUp)
        } else if difference.pod.is_none() || judgement.comparison.is_more_work() {
            Some(LeadKind::Work)
        } else {
            Some(fault)
        }
    }

    /// Adds the lock for which a service has waited since its first profile. With any past, only a rise of the waiting gets a lead.
    fn add_standing_lock(&mut self, others: &[Section<'a>]) {
        let sections = Vec::from_iter([self.main].into_iter().chain(others));
        if self.leads.has(LeadKind::Waiting) || sections.iter().any(|section| section.history.has_past()) {
            return;
        }
        let measured = Vec::from_iter(sections.iter().map(|section| (&section.source, &section.measured)));
        let Some(wait) = find_waits(&measured).into_iter().find(|wait| wait.is_for_lock) else { return };
        let mut hint = wait.hint;
        hint.text += " There are no earlier profiles that could show whether this is usual.";
        self.leads.add(LeadCandidate {
            hint,
            span: self.main.history.range,
            is_lasting: true,
            is_ongoing: true,
            pod: None,
        });
    }
}

/// Returns the profiles of a section with the stack filter under which they are compared.
fn choose_stacks<'a>(section: &Section<'a>) -> KindProfiles<'a> {
    let source = &section.source;
    if source.is_cpu_time || section.topic == ProfileCategory::Allocations {
        return source.clone();
    }
    let stacks = if source.stacks.is_empty() && section.measured.has_own_code { "own" } else { &source.stacks };
    // A comparison of waits traces a library's growth to its callers, and so needs the library's frames. For memory, the filter does that.
    match section.topic {
        ProfileCategory::Waiting => source.with_stacks(&keep_library_frames(stacks)),
        _ => source.with_stacks(stacks),
    }
}
