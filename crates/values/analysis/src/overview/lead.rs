//! The kinds of lead, and the mark that the start page shows for a service (docs/design/overview.md#leads).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::FirstLead;
use crate::finding::Finding;
use crate::incident::verdict::Verdict;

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
    /// The service sends nothing, or its profiles keep breaking off.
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

impl FirstLead {
    /// Returns the mark for the first of the ranked `verdicts` that goes on. A fault that one of the `findings` tells of comes last among the
    /// faults, because the start page also lists that finding.
    pub fn choose(service: &str, verdicts: &[Verdict], findings: &[Finding]) -> Option<Self> {
        let mut current = Vec::from_iter(verdicts.iter().filter(|it| it.is_ongoing && !it.is_spike));
        current.sort_by_key(|verdict| (!verdict.kind().is_fault(), verdict.is_told_by(findings)));
        let (first, others) = current.split_first()?;
        // Profiles do not show which of two faults has caused the other.
        let second = others.first().filter(|verdict| verdict.kind().is_fault() && !verdict.is_told_by(findings));
        let kind = first.kind();
        Some(Self {
            service: service.to_owned(),
            tenant: None,
            kind: if kind == LeadKind::Rise && !first.pods.is_empty() { "pod" } else { kind.name() }.to_owned(),
            is_fault: kind.is_fault(),
            text: Vec::from_iter([first].into_iter().chain(second).map(|verdict| verdict.describe())).join(" "),
            function: if kind.is_fault() { first.cause.function.clone() } else { String::new() },
        })
    }
}
