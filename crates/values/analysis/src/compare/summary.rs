//! States a comparison in a few sentences: the total, the work, and the cost for the same work.

use flamelake_model::function_series::FunctionValue;

use super::outcome::Regression;
use super::result::{Comparison, ReleaseJudgement, SameWork, Side};
use crate::finding::Verdict;
use crate::judge::growth::describe_doubt;
use crate::judge::objection::Objection;
use crate::judge::runtime_work::RuntimeWork;
use crate::percent::{NEGLIGIBLE, format_change, format_percent};
use crate::reading::Note;

/// The summary names at most this many functions.
const NAMED_MAX: usize = 2;
/// A function explains the change of a caller if it has this fraction of it.
const EXPLAINS: f64 = 0.6;
/// Without a test, only a change of this fraction of the total is worth naming.
const UNTESTED_MIN: f64 = 0.005;
/// From this change of the work on, its doubts are stated.
pub(super) const WORK_NOTED: f64 = 0.05;

impl SameWork {
    /// The change relative to the function's own cost: `+30 %`, `new` or `gone`.
    pub fn format_relative(&self) -> String {
        match self.relative {
            None => "new".to_owned(),
            Some(..=-1.0) => "gone".to_owned(),
            Some(relative) => format_change(relative),
        }
    }
}

impl Comparison {
    /// Writes the summary. `quote` marks the names of functions and sides as text in the caller's format.
    pub fn summarise(&self, quote: impl Fn(&str) -> String) -> String {
        let Some(total) = self.total_change else {
            return match (self.baseline.profiles, self.candidate.profiles) {
                (0, 0) => "Neither side has profiles.".to_owned(),
                (0, _) => format!("The baseline has no profiles. The candidate's total is {}.", self.candidate.text),
                (_, 0) => format!("The candidate has no profiles. The baseline's total is {}.", self.baseline.text),
                _ => format!("Total {} before, {} after.", self.baseline.text, self.candidate.text),
            };
        };
        let total = format!("Total {}{}.", format_change(total), self.describe_denominator());
        let (work, same) = match self.same_load {
            true => (String::new(), "load"),
            false => (format!(" Work {}.", format_change(self.work_change.unwrap_or_default())), "work"),
        };
        let caveat = if self.tested == 0 { " There are too few profiles to rule out chance." } else { "" };
        let doubt = self.doubt.as_ref().map(|it| format!(" {}", describe_doubt(&quote(&it.function), it.relative)));
        let doubt = doubt.unwrap_or_default();
        // A regression is stated once, with one amount.
        if let Some(ReleaseJudgement { verdict: Verdict::Fail, function, detail, explanation, .. }) = &self.release {
            let explanation = explanation.describe(function, &quote);
            return format!("{total} This is a regression: {} {detail}{explanation}.{doubt}", quote(function));
        }
        let (cost, verdict) = (self.describe_cost(&quote), self.state_pass(&quote));
        match &*doubt {
            "" => format!("{total}{work} For the same {same}, {cost}.{caveat}{verdict}{}", self.state_doubt()),
            _ => format!("{total}{doubt} Apart from that, {cost}.{caveat}{verdict}"),
        }
    }

    /// Says why the growth that the summary names is not a regression.
    fn state_pass(&self, quote: &impl Fn(&str) -> String) -> String {
        let (named, _) = self.choose_named(self.same_work_change.unwrap_or_default());
        match self.excused.iter().find(|excused| named.iter().any(|(name, _)| *name == excused.function)) {
            Some(it) => {
                format!(" The growth of {} does not count: it {}.", quote(&it.function), it.objection.describe())
            }
            None if self.release.is_some() && self.doubt.is_none() => {
                " By the service's history, no function grew clearly enough to be a regression.".to_owned()
            }
            None => String::new(),
        }
    }

    fn has_grown_alike(&self) -> bool {
        self.excused.iter().any(|excused| excused.objection == Objection::AllAlike)
    }

    /// Profiles do not count requests. So if each process is busier, a reader must not conclude that the code is as fast as before.
    fn state_doubt(&self) -> &'static str {
        let [before, after] = [&self.baseline, &self.candidate].map(|side| side.reading.per_process);
        let is_busier = self.per_profile || after > (1.0 + WORK_NOTED) * before;
        match is_busier && self.uncertain.is_empty() && self.work_change.is_some_and(|work| work >= WORK_NOTED) {
            true => " Profiles cannot tell more work from code that became slower as a whole.",
            false => "",
        }
    }

    /// Whether the regression is garbage collection.
    pub fn blames_collector(&self) -> bool {
        self.release.as_ref().is_some_and(|it| it.explanation.cause == Some(RuntimeWork::GarbageCollection))
    }

    /// Adds a note from the comparison of the same sides' `allocations`, if both have such profiles.
    pub fn explain_collector(&mut self, allocations: &Self) {
        let text = match (allocations.total_change, allocations.find_regression(WORK_NOTED)) {
            (None, _) => return,
            (_, Some(Regression { function, growth })) => {
                let place = function.map(|name| format!(" in {:?}", name.replace('"', "'"))).unwrap_or_default();
                format!("The collector has more to do because allocations grew by {}{place}.", format_percent(growth))
            }
            (_, None) => {
                "Allocations did not clearly grow, so check the collector's settings and the size of the live heap."
                    .to_owned()
            }
        };
        self.notes.push(Note::new("allocations", text));
    }

    fn describe_denominator(&self) -> String {
        let sides = [&self.baseline, &self.candidate];
        let [before, after] = sides.map(|side| side.reading.processes.round().max(1.0));
        let counts = format!("{after} against {before}");
        let per_process = |side: &Side| side.reading.per_process;
        match (self.per_profile, self.per_process, before == after) {
            (true, ..) if sides.iter().any(|side| side.profiles > 1) => " per profile".to_owned(),
            (true, ..) | (_, false, true) => String::new(),
            (_, true, true) => " per pod".to_owned(),
            (_, true, false) => format!(" per pod ({counts})"),
            (_, false, false) => {
                let change = per_process(&self.candidate) / per_process(&self.baseline).max(f64::MIN_POSITIVE) - 1.0;
                format!(" ({} per pod, {counts})", format_change(change))
            }
        }
    }

    fn describe_cost(&self, quote: &impl Fn(&str) -> String) -> String {
        let change = self.same_work_change.unwrap_or_default();
        let (named, count) = self.choose_named(change);
        if named.is_empty() && !(self.same_load && (self.total_changed || self.tested == 0)) {
            let why = match (self.tested, self.uncertain.len()) {
                (0, _) => "no function differs much",
                (_, 0) => "no function changed beyond the noise",
                _ => "some functions differ, but none beyond its noise",
            };
            return why.to_owned();
        }
        let side =
            if self.candidate.name.is_empty() { "the candidate".to_owned() } else { quote(&self.candidate.name) };
        let cost = match change {
            _ if change.abs() < NEGLIGIBLE => format!("{side} costs the same in all"),
            ..0.0 => format!("{side} costs {} less", format_percent(change)),
            _ => format!("{side} costs {} more", format_percent(change)),
        };
        let describe = |(name, change): &(&str, &SameWork)| {
            format!("{} {} ({})", quote(name), change.format_relative(), change.text)
        };
        let list = named.iter().map(describe).collect::<Vec<_>>().join(", ");
        match (named.len(), count.saturating_sub(named.len())) {
            (0, _) if self.has_grown_alike() => {
                format!("{cost}, alike in all functions: slower code, or a slower machine")
            }
            (0, _) => cost,
            (_, 0) => format!("{cost}: {list}"),
            (_, more) => format!("{cost}: {list} and {more} more"),
        }
    }

    /// Returns the functions that best explain `change`, and the number of functions that changed.
    fn choose_named(&self, change: f64) -> (Vec<(&str, &SameWork)>, usize) {
        let mut all: Vec<(&str, &SameWork)> = match self.tested {
            0 => self.unjudged.iter().map(|one| (one.function.as_str(), &one.same_work)).collect(),
            _ => self.changed.iter().map(|one| (one.function.as_str(), &one.same_work)).collect(),
        };
        all.retain(|(_, one)| !self.has_grown_alike() && (self.tested > 0 || one.change.abs() >= UNTESTED_MIN));
        let count = all.len().max(self.changed_count);
        // The first function must not contradict the direction of the whole.
        if let Some(leader) = all.iter().position(|(_, one)| one.change * change > 0.0) {
            all[..=leader].rotate_right(1);
        }
        if let (FunctionValue::Total, Some(&(_, largest))) = (self.by, all.first()) {
            // All callers of a function grow with it. The function itself grows most in proportion.
            let proportion = |one: &SameWork| one.relative.map_or(f64::INFINITY, f64::abs);
            all.retain(|(_, one)| one.change / largest.change >= EXPLAINS);
            all.sort_by(|(_, left), (_, right)| proportion(right).total_cmp(&proportion(left)));
            all.truncate(1);
        }
        all.truncate(NAMED_MAX);
        (all, count)
    }
}
