//! The verdict that the watch's rules give about two versions. It knows a day of history, so it can explain what a comparison cannot.

use flamelake_model::selector::Selector;
use serde::{Deserialize, Serialize};

use crate::finding::Verdict;
use crate::watch::Trial;

/// History explains a growth if it leaves less than this part of it.
const LEFT: f64 = 1.0 / 3.0;

/// A comparison whose sides may be two versions of one service.
#[derive(Clone, Debug)]
pub struct ReleaseQuestion {
    /// The IDs of the compared types.
    pub profile_types: Vec<String>,
    /// The selectors of the baseline and of the candidate.
    pub selectors: [Selector; 2],
    /// Their ranges in Unix milliseconds, with both ends.
    pub ranges: [(i64, i64); 2],
    /// The functions that grew, each with its growth as a fraction of the total.
    pub growths: Vec<(String, f64)>,
}

/// What the history of a service says about two of its versions.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReleaseJudgement {
    /// `pass` or `fail`.
    pub verdict: Verdict,
    /// The function that best explains the regression. Empty after a pass.
    pub function: String,
    /// What it costs, as the rest of a sentence that begins with the function.
    pub detail: String,
    /// Its additional cost as a fraction of what the candidate would cost without it.
    pub growth: f64,
    /// The functions of the comparison whose growth is only moved cost, or another mix of work. They do not fail a gate.
    pub explained: Vec<String>,
}

impl ReleaseJudgement {
    /// Returns `None` if the trial has no verdict.
    pub fn new(trial: &Trial, growths: &[(String, f64)]) -> Option<Self> {
        let lead = trial.judge().ok()?.lead;
        let left = trial.measure_unexplained(&growths.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>());
        let explained =
            growths.iter().zip(left).filter(|((_, growth), left)| left.is_some_and(|left| left < LEFT * growth));
        let pass = Self {
            verdict: Verdict::Pass,
            explained: explained.map(|((name, _), _)| name.clone()).collect(),
            ..Self::default()
        };
        let (Some(lead), (subject, together)) = (lead, trial.scale()) else { return Some(pass) };
        let (detail, growth) = (lead.describe(subject, together), lead.share / (1.0 - lead.share).max(0.001));
        Some(Self { verdict: Verdict::Fail, function: lead.function, detail, growth, ..pass })
    }

    /// States the verdict in a sentence. `quote` marks names as text.
    pub(super) fn summarise(&self, quote: impl Fn(&str) -> String) -> String {
        match (self.verdict, self.explained.first()) {
            (Verdict::Fail, _) => {
                format!("By the service's history, this is a regression: {} {}.", quote(&self.function), self.detail)
            }
            (_, Some(name)) => format!(
                "By the service's history, this is not a regression: the growth of {} is moved cost or another mix of work.",
                quote(name)
            ),
            _ => "By the service's history, no function grew clearly enough to be a regression.".to_owned(),
        }
    }
}
