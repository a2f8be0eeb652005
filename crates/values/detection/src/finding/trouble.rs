//! The kinds of trouble, and the rules that relate the verdicts and findings of one service (docs/design/life.md#what-counts-as-the-same).

use flamelake_model::{HOUR_MS, MINUTE_MS};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Finding, FindingKind};

/// The detector places an onset in a whole minute, and two of its runs can each be one minute off.
const SAME_ONSET_MS: i64 = 2 * MINUTE_MS;
/// A regression or an outlier that began this long before an incident does not explain it. Something has made it worse since.
const EXPLAINED_WITHIN_MS: i64 = 3 * HOUR_MS;

/// What is wrong with a service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum TroubleKind {
    /// Code takes more time, or allocates more.
    #[default]
    Cost,
    /// Code waits more.
    Waiting,
    /// Code holds more memory or goroutines.
    Holding,
    /// Processes keep restarting, or their profiles keep breaking off.
    Restarts,
    /// The service sends nothing.
    Silence,
    /// The service does almost nothing.
    Fall,
}

impl TroubleKind {
    /// Returns the name in JSON and in the label of an alert, such as `waiting`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Cost => "cost",
            Self::Waiting => "waiting",
            Self::Holding => "holding",
            Self::Restarts => "restarts",
            Self::Silence => "silence",
            Self::Fall => "fall",
        }
    }

    /// Whether the trouble is an excess in some code. A service can have several of those at once.
    pub fn is_excess(self) -> bool {
        matches!(self, Self::Cost | Self::Waiting | Self::Holding)
    }
}

/// What tells the troubles of one service apart.
#[derive(Clone, Copy, Debug)]
pub struct Trouble<'a> {
    pub(crate) kind: TroubleKind,
    pub(crate) function: &'a str,
    pub(crate) callees: &'a [String],
    pub(crate) enclosing: &'a [String],
    pub(crate) onset_ms: Option<i64>,
}

impl Trouble<'_> {
    /// Whether both are one cost: one function is the other or its named callee, and the kind or the onset agrees too. If one is
    /// further up the call path of the other, both the kind and the onset must agree.
    pub fn is_same(self, other: Trouble<'_>) -> bool {
        if !self.kind.is_excess() || !other.kind.is_excess() {
            return self.kind == other.kind;
        }
        let onsets = self.onset_ms.zip(other.onset_ms);
        let began_together = onsets.is_some_and(|(own_ms, other_ms)| (own_ms - other_ms).abs() <= SAME_ONSET_MS);
        let is_same_code = self.names(other.function) || other.names(self.function);
        let is_nested = self.is_within(other.function) || other.is_within(self.function);
        let is_same_kind = self.kind == other.kind;
        is_same_code && (is_same_kind || began_together) || is_nested && is_same_kind && began_together
    }

    /// Whether both have the very same kind and function.
    pub fn is_named_alike(self, other: Trouble<'_>) -> bool {
        self.kind == other.kind && self.function == other.function
    }

    /// Whether a regression, a leak or an outlier of the same service accounts for this trouble.
    pub fn is_explained_by(self, finding: &Finding) -> bool {
        let is_named = !finding.function.is_empty() && self.names(&finding.function);
        match (finding.kind, self.kind) {
            (FindingKind::Leak, TroubleKind::Holding) => is_named || finding.function.is_empty(),
            (FindingKind::Regression | FindingKind::Outlier, TroubleKind::Cost | TroubleKind::Waiting) => {
                is_named && self.onset_ms.is_none_or(|onset_ms| onset_ms < finding.since_ms + EXPLAINED_WITHIN_MS)
            }
            _ => false,
        }
    }

    fn is_within(self, function: &str) -> bool {
        self.enclosing.iter().any(|caller| caller == function)
    }

    fn names(self, function: &str) -> bool {
        self.function == function || self.callees.iter().any(|callee| callee == function)
    }
}

impl Finding {
    /// Returns the trouble that the finding is about.
    pub fn to_trouble(&self) -> Trouble<'_> {
        Trouble {
            kind: self.trouble,
            function: &self.function,
            callees: &self.other_functions,
            enclosing: &self.enclosing,
            onset_ms: self.is_onset_known.then_some(self.since_ms),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::TroubleKind::{Cost, Holding, Restarts, Silence};
    use super::*;

    fn trouble(kind: TroubleKind, function: &str, minute: i64) -> Trouble<'_> {
        Trouble { kind, function, callees: &[], enclosing: &[], onset_ms: Some(minute * MINUTE_MS) }
    }

    #[test]
    fn two_functions_are_never_one_cost_because_they_rose_together() {
        let known =
            Trouble { callees: &["compile".to_owned()], enclosing: &["serve".to_owned()], ..trouble(Cost, "parse", 0) };
        for (other, is_same) in [
            (trouble(Cost, "parse", 50), true),
            (trouble(Cost, "compile", 50), true),
            (trouble(Cost, "handle", 0), false),
            (trouble(Holding, "parse", 1), true),
            (trouble(Cost, "serve", 2), true),
            (trouble(Cost, "serve", 50), false),
            (trouble(Holding, "serve", 0), false),
            (trouble(Cost, "render", 3), false),
            (trouble(Holding, "parse", 3), false),
            (trouble(Holding, "render", 0), false),
            (trouble(Restarts, "parse", 0), false),
            (trouble(Silence, "", 0), false),
        ] {
            assert_eq!([known.is_same(other), other.is_same(known)], [is_same; 2], "{other:?}");
        }
        assert!(trouble(Restarts, "", 0).is_same(trouble(Restarts, "remember", 20)));
    }

    #[test]
    fn a_milder_finding_explains_no_restarts_and_no_leak() {
        let finding = |kind| Finding { kind, function: "keep".to_owned(), ..Finding::default() };
        assert!(trouble(Holding, "keep", 0).is_explained_by(&finding(FindingKind::Leak)));
        assert!(trouble(Cost, "keep", 0).is_explained_by(&finding(FindingKind::Regression)));
        assert!(!trouble(Cost, "keep", 200).is_explained_by(&finding(FindingKind::Regression)));
        assert!(!trouble(Holding, "keep", 0).is_explained_by(&finding(FindingKind::Regression)));
        assert!(!trouble(Restarts, "keep", 0).is_explained_by(&finding(FindingKind::Leak)));
    }
}
