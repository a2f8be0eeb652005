//! Turns the differences and the releases of a service into leads (docs/design/overview.md#leads).

use flamelake_analysis::finding::{FindingKind, ReleaseVerdict};
use flamelake_analysis::overview::difference::{Difference, DifferenceKind};
use flamelake_analysis::overview::history::{FunctionCourse, extend_to_hours_before};
use flamelake_analysis::overview::topic::{ProfileCategory, is_lock_wait_measurement};
use flamelake_analysis::overview::{PerformanceHint, ServiceOverviewResponse};
use flamelake_analysis::reading::QueryResultCaveat;
use flamelake_analysis::watch::TimeSpan;
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::{MINUTE_MS, StatusError};

use super::Section;
use super::judgement::{Judgement, Sides};
use super::source::KindProfiles;
use super::spread::{describe_labels_with_excess, describe_other_services};
use super::waits::find_waits;

/// At most so many differences are compared for each kind of measurement.
const COMPARISONS_MAX: usize = 3;
/// Waiting and memory grow with the number of requests. So they count only if they grew this many times as much as the CPU time.
const BEYOND_TRAFFIC: f64 = 1.3;
/// The sentences that explain a warm-up, and that add a lock to another lead.
const WARM_UP: &str = " New processes were warming up.";
const FOR_LOCK: &str = " The waiting for locks grew at the same time.";

/// A lead, with what is needed to order it and to recognise its duplicates.
struct Lead {
    hint: PerformanceHint,
    span: TimeSpan,
    is_lasting: bool,
    pod: Option<String>,
}

impl Lead {
    /// Whether an open finding replaces this lead. Until the search ends, the lead is kept, so that it hides what it explains.
    fn is_told_by_finding(&self, overview: &ServiceOverviewResponse) -> bool {
        let PerformanceHint { kind, to, .. } = &self.hint;
        overview.findings.iter().any(|finding| match finding.kind {
            FindingKind::Leak => kind == "growth" && (finding.function == to.function || finding.function.is_empty()),
            FindingKind::Regression | FindingKind::Outlier => {
                self.is_lasting && !to.function.is_empty() && finding.function == to.function
            }
            FindingKind::Advice => false,
        })
    }
}

/// The newest version of a service, and the one before it.
struct NewVersion {
    label: &'static str,
    old: String,
    new: String,
    since_ms: i64,
}

/// Searches the sections of one overview for leads. The first section is the main one, which is CPU time if the service sends it.
struct LeadSearch<'a, 'b> {
    sections: &'b [Section<'a>],
    overview: &'b ServiceOverviewResponse,
    releases_ms: Vec<i64>,
    leads: Vec<Lead>,
}

/// Returns the leads of an overview, lasting ones first. A comparison that fails leaves a note, because the rest is still useful.
pub(super) async fn find_leads(
    sections: &[Section<'_>],
    overview: &ServiceOverviewResponse,
) -> (Vec<PerformanceHint>, Vec<QueryResultCaveat>) {
    let mut search = LeadSearch { sections, overview, releases_ms: Vec::new(), leads: Vec::new() };
    let mut outcomes = vec![Box::pin(search.examine_release()).await];
    // The profile of blocking shows the line that waits, and that of mutexes only the line that unlocks. So locks come last.
    let mut ordered = Vec::from_iter(sections.iter().enumerate());
    ordered.sort_by_key(|(at, section)| *at > 0 && is_lock_wait_measurement(&section.source.kind.name));
    for (at, section) in ordered {
        for difference in section.differences.iter().take(COMPARISONS_MAX) {
            outcomes.push(Box::pin(search.examine(section, difference, at == 0)).await);
        }
    }
    search.add_standing_lock();
    search.leads.sort_by_key(|lead| (!lead.is_lasting, ["work", "warm_up"].contains(&lead.hint.kind.as_str())));
    let describe = |error: StatusError| format!("A comparison failed, so a lead may be missing: {}.", error.message);
    let notes = outcomes
        .into_iter()
        .find_map(Result::err)
        .map(|error| QueryResultCaveat::new("leads_left_out", describe(error)));
    let leads = search.leads.into_iter().filter(|lead| !lead.is_told_by_finding(overview));
    (leads.map(|lead| lead.hint).collect(), Vec::from_iter(notes))
}

impl<'a> LeadSearch<'a, '_> {
    /// Compares a version that began within the range with the one before it, unless the background check has a verdict on it.
    async fn examine_release(&mut self) -> Result<(), StatusError> {
        let Some(Section { source, history, .. }) = self.sections.first() else { return Ok(()) };
        let recent = source.during(extend_to_hours_before(history.range));
        let Some(NewVersion { label, old, new, since_ms }) = find_new_version(&recent).await? else { return Ok(()) };
        self.releases_ms.push(since_ms);
        let has_passed =
            self.overview.releases.iter().any(|it| it.version == new && it.verdict == ReleaseVerdict::Pass);
        if since_ms < history.range.from_ms || has_passed {
            return Ok(());
        }
        // The old version needs profiles even if the range begins with the release.
        let from_ms = history.range.from_ms.min(since_ms - 30 * MINUTE_MS);
        let both = source.during(TimeSpan::new(from_ms, history.range.until_ms));
        let sides = Sides { baseline: both.with_label(label, &old), candidate: both.with_label(label, &new) };
        let span = TimeSpan::new(since_ms, history.range.until_ms);
        let judgement = sides.judge(source, &self.releases_ms, span, None).await?;
        let began_later = matches!(judgement.course, FunctionCourse::Unusual { follows_start: false, .. });
        if judgement.culprit.as_ref().is_some_and(|culprit| culprit.is_proven) && !began_later {
            let opening = format!("{}: {new} costs more than {old}.", source.title());
            let hint = judgement.to_lead(&opening, self.find_allocations()).await?;
            let hint = PerformanceHint { kind: "release".to_owned(), since_ms: Some(since_ms), ..hint };
            self.add(Lead { hint, span, is_lasting: true, pod: None });
        }
        Ok(())
    }

    /// Adds the lead for one difference, if it deserves one. Only the main section explains a difference for which nothing is to blame.
    async fn examine(
        &mut self,
        section: &Section<'a>,
        difference: &Difference,
        is_main: bool,
    ) -> Result<(), StatusError> {
        let opening = difference.describe(&section.source.title(), &section.history.value_unit);
        let plain = |kind: &str, explanation: &str| PerformanceHint {
            kind: kind.to_owned(),
            text: format!("{opening}{explanation}"),
            since_ms: difference.since_ms,
            to: section.source.destination(),
            place: None,
        };
        let hint = match difference.kind {
            DifferenceKind::Silence if is_main => Some(plain("silence", "")),
            DifferenceKind::Fall if is_main => Some(plain("fall", " It may hang, or get no requests.")),
            DifferenceKind::WarmUp if is_main && difference.is_lasting => Some(plain("warm_up", WARM_UP)),
            DifferenceKind::Rise | DifferenceKind::Growth if self.is_worth_comparing(section, difference, is_main) => {
                self.compare(section, difference, is_main).await?
            }
            _ => None,
        };
        if let Some(hint) = hint {
            self.add(Lead {
                hint,
                span: difference.span,
                is_lasting: difference.is_lasting,
                pod: difference.pod.clone(),
            });
        }
        Ok(())
    }

    fn is_worth_comparing(&self, section: &Section<'_>, difference: &Difference, is_main: bool) -> bool {
        let is_covered =
            |lead: &Lead| lead.span.overlaps(difference.span) && difference.pod.is_none() && !difference.is_clear;
        let traffic = difference
            .baseline
            .map_or(1.0, |baseline| self.sections[0].history.measure_growth(baseline, difference.span));
        // A comparison of allocations allows for the traffic by itself.
        let is_judged_by_work = is_main || section.overview.topic == ProfileCategory::Allocations;
        let is_beyond_traffic = difference.value > BEYOND_TRAFFIC * traffic * difference.usual
            || difference.kind == DifferenceKind::Growth && traffic < BEYOND_TRAFFIC;
        let is_small_side_effect = !is_main && difference.is_lasting && self.leads.iter().any(is_covered);
        (is_judged_by_work || is_beyond_traffic) && !is_small_side_effect
    }

    async fn compare(
        &self,
        section: &Section<'a>,
        difference: &Difference,
        is_main: bool,
    ) -> Result<Option<PerformanceHint>, StatusError> {
        let source = &section.source;
        let sides = choose_sides(section, difference)?;
        let mut judgement = sides.judge(source, &self.releases_ms, difference.span, difference.pod.as_deref()).await?;
        let mut since_ms = difference.since_ms;
        // Without a clear difference, the period was only a guess. The function's own series must confirm it, and knows the start better.
        if !difference.is_clear && difference.is_lasting && difference.baseline.is_some() {
            let FunctionCourse::Unusual { since_ms: start_ms, .. } = judgement.course else { return Ok(None) };
            since_ms = Some(start_ms);
            judgement.culprit.take_if(|culprit| !culprit.is_proven);
        }
        let is_explained = judgement.culprit.is_some();
        if !is_explained && !(difference.is_clear && (is_main || difference.kind == DifferenceKind::Growth)) {
            return Ok(None);
        }
        let opening =
            Difference { since_ms, ..difference.clone() }.describe(&source.title(), &section.history.value_unit);
        let mut hint = judgement.to_lead(&opening, self.find_allocations()).await?;
        let kind = match difference.kind {
            DifferenceKind::Growth => "growth",
            _ if !is_explained && judgement.course == FunctionCourse::WarmUp => "warm_up",
            _ if !is_explained && difference.pod.is_none() => "work",
            _ if section.overview.topic == ProfileCategory::Waiting => "waiting",
            _ if difference.is_lasting => "rise",
            _ => "spike",
        };
        hint.text += &describe_more(&judgement, difference, kind).await?;
        Ok(Some(PerformanceHint { kind: kind.to_owned(), since_ms, ..hint }))
    }

    /// Adds a lead, unless another lead already tells of the same trouble.
    fn add(&mut self, lead: Lead) {
        let PerformanceHint { kind, to, .. } = &lead.hint;
        let is_told = |known: &&mut Lead| {
            let is_same_function = !to.function.is_empty() && known.hint.to.function == to.function;
            let is_same_wait = kind == "waiting" && known.hint.kind == "waiting" && known.hint.to.kind != to.kind;
            // A release explains the rise that it has caused.
            let is_of_release = known.hint.kind == "release" && ["work", "warm_up"].contains(&kind.as_str());
            known.span.overlaps(lead.span) && (is_same_function || is_same_wait || is_of_release)
        };
        match self.leads.iter_mut().find(is_told) {
            Some(known) if is_lock_wait_measurement(&to.kind) && known.hint.to.kind != to.kind => {
                if !known.hint.text.contains(FOR_LOCK) {
                    known.hint.text += FOR_LOCK;
                }
            }
            Some(known) => {
                let other_pod = lead
                    .pod
                    .filter(|pod| known.hint.to.kind == to.kind && known.pod.as_ref().is_some_and(|own| own != pod));
                known.hint.text.extend(other_pod.map(|pod| format!(" The same happens on {pod}.")));
            }
            None => self.leads.push(lead),
        }
    }

    /// Adds the lock for which a service has waited since its first profile. With any past, only a rise of the waiting gets a lead.
    fn add_standing_lock(&mut self) {
        let is_told = self.leads.iter().any(|lead| lead.hint.kind == "waiting");
        if is_told || self.sections.iter().any(|section| section.history.has_past()) {
            return;
        }
        let measured = Vec::from_iter(self.sections.iter().map(|section| (&section.source, &section.measured)));
        if let Some(mut wait) = find_waits(&measured).into_iter().find(|wait| wait.is_for_lock) {
            wait.hint.text += " There are no earlier profiles that could show whether this is usual.";
            self.leads.push(Lead {
                hint: wait.hint,
                span: self.sections[0].history.range,
                is_lasting: true,
                pod: None,
            });
        }
    }

    fn find_allocations(&self) -> Option<&KindProfiles<'a>> {
        self.sections
            .iter()
            .find(|section| section.overview.topic == ProfileCategory::Allocations)
            .map(|section| &section.source)
    }
}

fn choose_sides<'a>(section: &Section<'a>, difference: &Difference) -> Result<Sides<'a>, StatusError> {
    let is_cost = matches!(section.overview.topic, ProfileCategory::Cpu | ProfileCategory::Allocations);
    // Only comparisons of costs trace a library's growth to its caller. For the others, the filter does that.
    let source = match is_cost || !section.source.stacks.is_empty() || !section.measured.has_own_code {
        true => section.source.clone(),
        false => section.source.with_stacks("own"),
    };
    // The profile during which a spike began has an earlier time than the spike.
    let early_ms = if difference.is_lasting { 0 } else { section.overview.step_ms };
    let during = source.during(TimeSpan::new(difference.span.from_ms - early_ms, difference.span.until_ms));
    let pod = source.find_pod_label().zip(difference.pod.as_deref());
    let candidate = pod.map_or_else(|| during.clone(), |(label, pod)| during.with_label(label, pod));
    let baseline = match (difference.baseline, pod) {
        (None, Some((label, pod))) => during.without_label(label, pod)?,
        (baseline, _) => candidate.during(baseline.unwrap_or(difference.span)),
    };
    Ok(Sides { baseline, candidate })
}

/// Returns the sentences that follow the culprit of a lead, or that say why it has none.
async fn describe_more(judgement: &Judgement<'_>, difference: &Difference, kind: &str) -> Result<String, StatusError> {
    if kind == "warm_up" {
        return Ok(WARM_UP.to_owned());
    }
    let mut sentences = Vec::new();
    if judgement.culprit.is_none() && kind != "growth" {
        sentences.push(judgement.comparison.explain_rise_without_culprit());
    }
    if difference.baseline.is_some() {
        sentences.extend(Box::pin(describe_labels_with_excess(&judgement.sides)).await?);
        if let Some(culprit) = &judgement.culprit {
            sentences.extend(Box::pin(describe_other_services(&judgement.sides, culprit)).await?);
        }
    }
    Ok(sentences.iter().flat_map(|sentence| [" ", sentence]).collect())
}

async fn find_new_version(source: &KindProfiles<'_>) -> Result<Option<NewVersion>, StatusError> {
    let Some(label) = source.find_label(WellKnownLabelKind::list_label_names(&[WellKnownLabelKind::Version])) else {
        return Ok(None);
    };
    let mut versions = source.with_stacks("").read_groups(label).await?;
    versions.sort_by_key(|group| group.reading.first_ms);
    let [.., old, new] = &versions[..] else { return Ok(None) };
    let since_ms = new.reading.first_ms;
    let names = old
        .labels
        .get(label)
        .zip(new.labels.get(label))
        .filter(|_| since_ms > versions[0].reading.first_ms + MINUTE_MS);
    Ok(names.map(|(old, new)| NewVersion { label, old: old.clone(), new: new.clone(), since_ms }))
}
