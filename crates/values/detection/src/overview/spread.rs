//! Decides whether one value of a label holds the excess of an incident, and whether another service has it too.

use std::collections::BTreeMap;

use super::grown::SHARE_MIN;
use crate::incident::{CLEAR, MOST};

/// Returns the value of a label that holds the growth from the baseline to the candidate. Each map has the cost of each value.
///
/// The costliest value has most of any growth, so a value counts only if it has far more of the excess than it had of the cost.
pub fn find_value_with_excess<'a>(before: &BTreeMap<String, f64>, after: &'a BTreeMap<String, f64>) -> Option<&'a str> {
    let [old_total, new_total] = [before, after].map(|costs| costs.values().sum::<f64>());
    let holds_excess = |(value, cost): &(&String, &f64)| {
        let old_cost = before.get(*value).copied().unwrap_or_default();
        // If the other values have vanished, this one has only replaced them, as the hash of a new deployment does.
        let others_remain = new_total - **cost >= (old_total - old_cost) / CLEAR;
        **cost - old_cost >= MOST * (new_total - old_total) && old_cost <= old_total * MOST * MOST && others_remain
    };
    let (value, _) = after.iter().find(holds_excess).filter(|_| new_total > old_total && after.len() > 1)?;
    Some(value.as_str()).filter(|value| !value.is_empty())
}

/// Whether a function has grown in a service, given its shares of that service's cost before and after.
pub fn has_share_grown(before: f64, after: f64) -> bool {
    after >= CLEAR * before && after - before >= SHARE_MIN
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(before: &[(&str, f64)], after: &[(&str, f64)]) -> Option<String> {
        let [before, after] = [before, after]
            .map(|costs| costs.iter().map(|(value, cost)| ((*value).to_owned(), *cost)).collect::<BTreeMap<_, _>>());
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
