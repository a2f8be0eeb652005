//! The verdict that the watch's rules give about two versions. It knows a day of history, so it can explain what a comparison cannot.

use flamelake_model::selector::Selector;
use serde::{Deserialize, Serialize};

use crate::finding::Verdict;
use crate::watch::{Fleet, Span, Stacks, Subject, try_sides};

/// History explains a growth if it leaves less than this part of it.
const LEFT: f64 = 1.0 / 3.0;

/// A comparison whose sides may be of one service.
#[derive(Clone, Debug)]
pub struct ReleaseQuestion {
    /// The IDs of the compared types.
    pub profile_types: Vec<String>,
    /// The selectors of the baseline and of the candidate.
    pub selectors: [Selector; 2],
    /// Their ranges in Unix milliseconds, with both ends.
    pub ranges: [(i64, i64); 2],
    /// Whether both sides are known to have done the same work.
    pub same_load: bool,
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
    /// Returns `None` if the trial has no verdict. Only two versions with enough history can pass.
    pub fn new(
        subject: Subject,
        sides: [(&Fleet, Span); 2],
        are_versions: bool,
        growths: &[(String, f64)],
        stacks: Stacks<'_>,
    ) -> Option<Self> {
        try_sides(subject, sides, are_versions, stacks, |trial, is_release| {
            let is_explained = |(name, growth): &&(String, f64)| {
                is_release && trial.measure_unexplained(name).is_some_and(|left| left < LEFT * growth)
            };
            let explained = growths.iter().filter(is_explained).map(|(name, _)| name.clone()).collect();
            let Some(lead) = trial.judge().ok()? else {
                return is_release.then(|| Self { verdict: Verdict::Pass, explained, ..Self::default() });
            };
            let (detail, share) = (lead.growth.describe(subject), lead.growth.excess() / trial.total());
            // Without a history, the trial adds nothing to a comparison that has found the same function.
            let is_news = is_release || growths.first().is_none_or(|(name, _)| *name != lead.function);
            let growth = share / (1.0 - share).max(0.001);
            is_news.then_some(Self { verdict: Verdict::Fail, function: lead.function, detail, growth, explained })
        })
    }

    /// States the verdict in a sentence. `quote` marks names as text.
    pub(super) fn summarise(&self, quote: impl Fn(&str) -> String) -> String {
        match (self.verdict, self.explained.first()) {
            (Verdict::Fail, _) => {
                format!("This is a regression: {} {}.", quote(&self.function), self.detail)
            }
            (_, Some(name)) => format!(
                "By the service's history, this is not a regression: the growth of {} is moved cost or another mix of work.",
                quote(name)
            ),
            _ => "By the service's history, no function grew clearly enough to be a regression.".to_owned(),
        }
    }
}
