//! The size of a trouble, which decides whether people must hear of it again.

use flamelake_detection::finding::{Finding, FindingKind};
use serde::{Deserialize, Serialize};

/// A trouble is much worse at this multiple of its known size. The traffic of a day often doubles a cost.
const MUCH_WORSE: f64 = 3.0;

/// The amount of a trouble, and the number of pods that each have it. A part that is not known is 0.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Size {
    #[serde(rename = "known_amount")]
    amount: f64,
    #[serde(rename = "known_unit", skip_serializing_if = "String::is_empty")]
    unit: String,
    #[serde(rename = "known_pods")]
    pods: usize,
}

impl Size {
    pub(super) fn of(finding: &Finding) -> Self {
        Self { amount: finding.amount, unit: finding.unit.clone(), pods: finding.pods }
    }

    /// Takes from `finding` the parts that cannot be compared with it.
    pub(super) fn complete(&mut self, finding: &Finding) {
        if self.amount <= 0.0 || !self.unit.is_empty() && self.unit != finding.unit {
            self.amount = finding.amount;
        }
        self.unit.clone_from(&finding.unit);
        if self.pods == 0 {
            self.pods = finding.pods;
        }
    }

    /// Becomes the size of `finding` if that is larger.
    pub(super) fn raise_to(&mut self, finding: &Finding) {
        if self.measure_growth(finding) > 1.0 {
            *self = Self::of(finding);
        }
    }

    pub(super) fn is_far_exceeded_by(&self, finding: &Finding) -> bool {
        finding.kind != FindingKind::Advice && self.measure_growth(finding) >= MUCH_WORSE
    }

    /// Restarts and outages have no amount, so only their pods count.
    fn measure_growth(&self, finding: &Finding) -> f64 {
        let has_amount = finding.trouble.is_excess() && self.amount > 0.0 && self.unit == finding.unit;
        let of_amount = if has_amount { finding.amount / self.amount } else { 1.0 };
        let of_pods = if self.pods > 0 && finding.pods > 0 { finding.pods as f64 / self.pods as f64 } else { 1.0 };
        of_amount * of_pods
    }
}
