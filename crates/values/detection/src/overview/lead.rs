//! The badge that the start page shows for a service (docs/design/overview.md#leads).

use super::{Badge, BadgeList};
use crate::finding::Finding;
pub use crate::incident::lead_kind::LeadKind;
use crate::incident::ranking::list_current;
use crate::incident::verdict::Verdict;

impl Badge {
    /// Returns the badge for the first of the ranked `verdicts` that goes on, and that verdict. `findings` are the service's open ones.
    pub fn choose<'a>(service: &str, verdicts: &'a [Verdict], findings: &[Finding]) -> Option<(Self, &'a Verdict)> {
        let current = list_current(verdicts, findings);
        let (first, others) = current.split_first()?;
        // Profiles do not show which of two faults has caused the other.
        let second = others.first().filter(|verdict| verdict.kind().is_fault() && !verdict.is_told_by(findings));
        let harm = current.iter().find_map(|verdict| verdict.find_harm());
        Some((Self { harm, ..Self::new(service, first, second.copied()) }, *first))
    }

    /// Creates the badge of the verdicts about one trouble, of which there must be at least one.
    pub fn from_trouble(service: &str, verdicts: &[&Verdict]) -> Self {
        let harm = verdicts.iter().find_map(|verdict| verdict.harm);
        Self { harm, ..Self::new(service, verdicts[0], verdicts.get(1).copied()) }
    }

    /// Creates the badge of the verdict `first`, without harm. Its text also describes `second`.
    fn new(service: &str, first: &Verdict, second: Option<&Verdict>) -> Self {
        let kind = first.kind();
        Self {
            service: service.to_owned(),
            tenant: None,
            kind: if kind == LeadKind::Rise && !first.pods.is_empty() { "pod" } else { kind.name() }.to_owned(),
            is_fault: kind.is_fault(),
            harm: None,
            text: [first].into_iter().chain(second).map(Verdict::describe).collect::<Vec<_>>().join(" "),
            change: first.describe_change(),
            function: if kind.is_fault() { first.cause.function.clone() } else { String::new() },
        }
    }
}

impl BadgeList {
    /// Joins the lists of several tenants. The order stays, and each kind of note is kept once.
    pub fn join(lists: impl IntoIterator<Item = Self>) -> Self {
        let mut all = Self::default();
        for list in lists {
            all.badges.extend(list.badges);
            all.findings.extend(list.findings);
            let known: Vec<_> = all.notes.iter().map(|note| note.kind.clone()).collect();
            all.notes.extend(list.notes.into_iter().filter(|note| !known.contains(&note.kind)));
        }
        all.sort_by_urgency();
        all
    }

    /// Puts harm first, and then the other faults.
    pub fn sort_by_urgency(&mut self) {
        self.badges.sort_by_key(|badge| (badge.harm.is_none(), !badge.is_fault));
        self.findings.sort_by_key(|finding| finding.harm.is_none());
    }
}
