//! The kinds of lead, and the list that keeps one lead for each trouble (docs/design/overview.md#leads).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::difference::Difference;
use super::topic::is_lock_wait_measurement;
use super::{FirstLead, Lead};
use crate::finding::{Finding, FindingKind};
use crate::watch::TimeSpan;

/// The sentence that adds a lock to another lead.
const FOR_LOCK: &str = " The waiting for locks grew at the same time.";

/// What a lead has noticed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum LeadKind {
    /// A function had a high cost for a short time.
    Spike,
    /// A function or a pod costs more than usual.
    #[default]
    Rise,
    /// Memory or goroutines keep growing.
    Growth,
    /// Requests or threads wait more than usual.
    Waiting,
    /// A new version costs more than the one before it.
    Release,
    /// The service sends nothing.
    Silence,
    /// The service does almost nothing.
    Fall,
    /// The cost is higher, and no function is to blame. This is not a fault.
    Work,
    /// New processes cost more while they warm up. This is not a fault.
    WarmUp,
}

impl LeadKind {
    /// Returns the name of the kind as it appears in JSON, such as `warm_up`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Spike => "spike",
            Self::Rise => "rise",
            Self::Growth => "growth",
            Self::Waiting => "waiting",
            Self::Release => "release",
            Self::Silence => "silence",
            Self::Fall => "fall",
            Self::Work => "work",
            Self::WarmUp => "warm_up",
        }
    }

    /// Whether something is wrong. The other kinds only explain a higher cost.
    pub fn is_fault(self) -> bool {
        !matches!(self, Self::Work | Self::WarmUp)
    }
}

/// A lead, with what is needed to order it and to recognise its duplicates.
#[derive(Clone, Debug)]
pub struct LeadCandidate {
    /// What the overview shows.
    pub hint: Lead,
    /// The time of the trouble.
    pub span: TimeSpan,
    /// Whether the trouble is more than a spike.
    pub is_lasting: bool,
    /// Whether it still goes on at the end of the range.
    pub is_ongoing: bool,
    /// The pod that has the trouble, or `None` for the whole service.
    pub pod: Option<String>,
}

impl LeadCandidate {
    /// Creates the lead that tells of a difference.
    pub fn from_difference(hint: Lead, difference: &Difference) -> Self {
        let Difference { span, is_lasting, is_ongoing, .. } = *difference;
        Self { hint, span, is_lasting, is_ongoing, pod: difference.pod.clone() }
    }

    /// Whether one of the open `findings` replaces this lead.
    fn is_told_by(&self, findings: &[Finding]) -> bool {
        let function = &self.hint.to.function;
        findings.iter().any(|finding| match finding.kind {
            FindingKind::Leak => {
                self.hint.kind == LeadKind::Growth && (finding.function == *function || finding.function.is_empty())
            }
            FindingKind::Regression | FindingKind::Outlier => {
                self.is_lasting && !function.is_empty() && finding.function == *function
            }
            FindingKind::Advice => false,
        })
    }

    /// Whether this lead already tells of the same trouble as `other`.
    fn tells_of(&self, other: &Self) -> bool {
        let [own, others] = [&self.hint, &other.hint];
        let is_same_function = !own.to.function.is_empty() && own.to.function == others.to.function;
        // Go records one wait for a lock in two kinds of profile.
        let is_same_wait = [own.kind, others.kind] == [LeadKind::Waiting; 2] && own.to.kind != others.to.kind;
        // A release explains the rise that it has caused.
        let is_of_release = own.kind == LeadKind::Release && !others.kind.is_fault();
        self.span.overlaps(other.span) && (is_same_function || is_same_wait || is_of_release)
    }

    /// Adds what another lead about the same trouble knows: that it is a lock, or that a further pod has it.
    fn absorb(&mut self, other: Self) {
        let text = &mut self.hint.text;
        if self.hint.to.kind == other.hint.to.kind {
            let further_pod = other.pod.filter(|pod| self.pod.as_ref().is_some_and(|own| own != pod));
            text.extend(further_pod.map(|pod| format!(" The same happens on {pod}.")));
        } else if is_lock_wait_measurement(&other.hint.to.kind) && !text.contains(FOR_LOCK) {
            text.push_str(FOR_LOCK);
        }
    }
}

/// The leads of one service. Lasting ones come first, of those the faults, and of those the ones that still go on.
#[derive(Debug, Default)]
pub struct LeadList(Vec<LeadCandidate>);

impl LeadList {
    /// Adds a lead, unless another lead already tells of the same trouble.
    pub fn add(&mut self, lead: LeadCandidate) {
        match self.0.iter_mut().find(|known| known.tells_of(&lead)) {
            Some(known) => known.absorb(lead),
            None => self.0.push(lead),
        }
        self.0.sort_by_key(|lead| (!lead.is_lasting, !lead.hint.kind.is_fault(), !lead.is_ongoing));
    }

    /// Whether any lead tells of a time that overlaps `span`.
    pub fn covers(&self, span: TimeSpan) -> bool {
        self.0.iter().any(|lead| lead.span.overlaps(span))
    }

    /// Whether there is a lead of this kind.
    pub fn has(&self, kind: LeadKind) -> bool {
        self.0.iter().any(|lead| lead.hint.kind == kind)
    }

    /// Whether no further lead can become the mark, because there is a fault that goes on and that none of the `findings` replaces.
    pub fn is_mark_settled(&self, findings: &[Finding]) -> bool {
        let is_current_fault = |lead: &&LeadCandidate| lead.is_lasting && lead.is_ongoing && lead.hint.kind.is_fault();
        self.0.iter().filter(is_current_fault).any(|lead| !lead.is_told_by(findings))
    }

    /// Whether a lead about the kind of measurement `kind` tells of a time that overlaps `span`.
    pub fn covers_in(&self, kind: &str, span: TimeSpan) -> bool {
        self.0.iter().any(|lead| lead.hint.to.kind == kind && lead.span.overlaps(span))
    }

    /// Returns the leads that an overview shows beside its open `findings`.
    pub fn into_hints(self, findings: &[Finding]) -> Vec<Lead> {
        self.0.into_iter().filter(|lead| !lead.is_told_by(findings)).map(|lead| lead.hint).collect()
    }

    /// Returns the mark for the first lead that lasts and still goes on. A fault that one of the `findings` replaces is the last resort
    /// among the faults, because the start page also lists that finding.
    pub fn into_first_lead(self, findings: &[Finding]) -> Option<FirstLead> {
        let current = self.0.into_iter().filter(|lead| lead.is_lasting && lead.is_ongoing);
        let LeadCandidate { hint, pod, .. } =
            current.min_by_key(|lead| (!lead.hint.kind.is_fault(), lead.is_told_by(findings)))?;
        let kind = if hint.kind == LeadKind::Rise && pod.is_some() { "pod" } else { hint.kind.name() };
        Some(FirstLead {
            service: hint.to.service,
            tenant: None,
            kind: kind.to_owned(),
            is_fault: hint.kind.is_fault(),
            text: hint.text,
            function: hint.to.function,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::overview::ProfileQueryDescription;

    fn lead(kind: LeadKind, function: &str, is_ongoing: bool) -> LeadCandidate {
        let to = ProfileQueryDescription { function: function.to_owned(), ..ProfileQueryDescription::default() };
        let hint = Lead { kind, to, ..Lead::default() };
        LeadCandidate { hint, span: TimeSpan::new(0, 1), is_lasting: true, is_ongoing, pod: None }
    }

    fn mark(leads: &[LeadCandidate], findings: &[Finding]) -> Option<(String, bool)> {
        let mut list = LeadList::default();
        leads.iter().for_each(|lead| list.add(lead.clone()));
        list.into_first_lead(findings).map(|mark| (mark.kind, mark.is_fault))
    }

    #[test]
    fn a_mark_is_the_first_lead_that_goes_on_and_faults_come_first() {
        let work = lead(LeadKind::Work, "", true);
        let ended = lead(LeadKind::Rise, "old", false);
        let rise = lead(LeadKind::Rise, "loop", true);
        let waiting = lead(LeadKind::Waiting, "lock", true);
        let finding = [Finding { function: "loop".to_owned(), ..Finding::default() }];
        assert_eq!(mark(std::slice::from_ref(&ended), &[]), None);
        assert_eq!(mark(&[ended, work.clone()], &[]), Some(("work".to_owned(), false)));
        assert_eq!(mark(&[work.clone(), rise.clone(), waiting.clone()], &[]), Some(("rise".to_owned(), true)));
        assert_eq!(mark(&[rise.clone(), waiting], &finding), Some(("waiting".to_owned(), true)));
        assert_eq!(mark(&[work, rise], &finding), Some(("rise".to_owned(), true)));
    }
}
