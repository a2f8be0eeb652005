//! Decides whether a function, or the value of a label, holds the excess of a difference.

use std::collections::BTreeMap;

use flamelake_model::stack_filter::format_filter_term;

use super::difference::{MOST_OF_EXCESS, RISE_MIN};
use super::level::PART_MIN;
use crate::compare::{Comparison, LanguageRuntimeActivity, NamedGrowth};
use crate::judge::contrast::SAMPLES_MIN;
use crate::judge::runtime_work::COLLECTOR;
use crate::judge::subject::MeasuredResource;

/// A growth that no test has confirmed must be at least this fraction of the growth of the total cost.
const UNPROVEN_SHARE_MIN: f64 = 0.5;
/// A function has grown in another service if its share of that service's cost has at least doubled, and rose by this much.
const SHARE_RISE_MIN: f64 = 0.05;

/// Returns the function that a comparison names, if its growth is large enough for a lead. `is_cpu_time` says whether the profiles are
/// judged as CPU time.
pub fn find_culprit(comparison: &Comparison, is_cpu_time: bool) -> Option<NamedGrowth> {
    let named = comparison.name_growth()?;
    // A baseline without any cost has no relative change, so everything is growth.
    let Some(total) = comparison.total_change else { return Some(named).filter(|_| comparison.baseline.profiles > 0) };
    if named.is_proven {
        return (named.growth >= RISE_MIN).then_some(named);
    }
    let samples = comparison.candidate.total as f64 / MeasuredResource::Cpu.usual_sample();
    // A service that runs a single function has all of its growth there, whatever the cause.
    let outgrew_total = named.relative.is_none_or(|relative| relative > (1.0 + PART_MIN) * total);
    let has_most = named.growth >= PART_MIN.max(UNPROVEN_SHARE_MIN * total);
    (has_most && (!is_cpu_time || outgrew_total && samples >= SAMPLES_MIN)).then_some(named)
}

impl NamedGrowth {
    /// Whether the growth is the work of the runtime for `activity`.
    pub fn is_caused_by(&self, activity: LanguageRuntimeActivity) -> bool {
        self.explanation.cause == Some(activity)
            || LanguageRuntimeActivity::from_function_name(&self.function) == Some(activity)
    }

    /// Returns the term of a stack filter that matches the function. `keyword` is `focus` or `ignore`.
    pub fn to_filter_term(&self, keyword: &str) -> String {
        match self.function.as_str() {
            COLLECTOR => format_filter_term(keyword, &LanguageRuntimeActivity::gc_function_name_regex()),
            name => format_filter_term(keyword, &format!("name:{name}")),
        }
    }
}

/// Returns the value of a label that holds the growth from the baseline to the candidate. Each map has the cost of each value.
///
/// The costliest value has most of any growth, so a value counts only if it has far more of the excess than it had of the cost.
pub fn find_value_with_excess<'a>(before: &BTreeMap<String, f64>, after: &'a BTreeMap<String, f64>) -> Option<&'a str> {
    let [old_total, new_total] = [before, after].map(|costs| costs.values().sum::<f64>());
    let holds_excess = |(value, cost): &(&String, &f64)| {
        let old_cost = before.get(*value).copied().unwrap_or_default();
        // If the other values have vanished, this one has only replaced them, as the hash of a new deployment does.
        let others_remain = new_total - **cost >= (old_total - old_cost) / 2.0;
        **cost - old_cost >= MOST_OF_EXCESS * (new_total - old_total)
            && old_cost <= old_total * MOST_OF_EXCESS * MOST_OF_EXCESS
            && others_remain
    };
    let (value, _) = after.iter().find(holds_excess).filter(|_| new_total > old_total && after.len() > 1)?;
    Some(value.as_str()).filter(|value| !value.is_empty())
}

/// Whether a function has grown in a service, given its shares of that service's cost before and after.
pub fn has_share_grown(before: f64, after: f64) -> bool {
    after >= 2.0 * before && after - before >= SHARE_RISE_MIN
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(before: &[(&str, f64)], after: &[(&str, f64)]) -> Option<String> {
        let [before, after] = [before, after]
            .map(|costs| BTreeMap::from_iter(costs.iter().map(|(value, cost)| ((*value).to_owned(), *cost))));
        find_value_with_excess(&before, &after).map(str::to_owned)
    }

    #[test]
    fn a_value_is_named_by_the_excess_and_not_by_the_cost() {
        let before = [("large", 8.0), ("small", 1.0)];
        assert_eq!(find(&before, &[("large", 8.2), ("small", 4.0)]).as_deref(), Some("small"));
        assert_eq!(find(&before, &[("large", 8.0), ("small", 1.0), ("new", 3.0)]).as_deref(), Some("new"));
        assert_eq!(find(&before, &[("large", 16.0), ("small", 2.0)]), None);
        assert_eq!(find(&before, &[("next", 20.0), ("small", 1.0)]), None);
        assert_eq!(find(&before, &before), None);
    }
}
