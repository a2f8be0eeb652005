//! Lists the functions whose measured cost grew during an incident. The costliest functions of a service are often not among them.

use std::collections::BTreeMap;

use flamelake_comparison::judge::anonymous::{AnonymousFunctions, BuildNames};

use super::FunctionWithHottestLine;

/// A function is listed if it has at least this share of the growth of the total cost.
pub(super) const SHARE_MIN: f64 = 0.05;

/// Returns the functions of `after` that cost clearly more than they did `before`, the largest growth first. `excess` is the growth of
/// the total cost.
pub fn list_grown_functions(
    before: &[FunctionWithHottestLine],
    after: &[FunctionWithHottestLine],
    excess: f64,
) -> Vec<FunctionWithHottestLine> {
    // A release can lie between the two, and change the lines and addresses in names.
    let builds = [before, after].map(|side| side.iter().map(|it| it.function.clone()).collect::<BuildNames>());
    let anonymous = AnonymousFunctions::match_builds(&builds);
    let [old_costs, new_costs] = [before, after].map(|side| {
        let mut costs = BTreeMap::<String, f64>::new();
        for it in side {
            *costs.entry(anonymous.stabilise(&it.function).into_owned()).or_default() += it.value;
        }
        costs
    });
    let describe = |function: &FunctionWithHottestLine| {
        let name = anonymous.stabilise(&function.function);
        // Several names can stand for one function. Each gets its share of the earlier cost.
        let before = old_costs.get(&*name).map_or(0.0, |cost| cost * function.value / new_costs[&*name]);
        FunctionWithHottestLine { before: Some(before), ..function.clone() }
    };
    let growth = |function: &FunctionWithHottestLine| function.value - function.before.unwrap_or_default();
    let mut grown: Vec<_> = after.iter().map(describe).collect();
    grown.retain(|function| excess > 0.0 && growth(function) >= SHARE_MIN * excess);
    grown.sort_by(|left, right| growth(right).total_cmp(&growth(left)));
    grown
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(costs: &[(&str, f64)]) -> Vec<FunctionWithHottestLine> {
        let describe = |(name, value): &(&str, f64)| FunctionWithHottestLine {
            function: (*name).to_owned(),
            value: *value,
            ..FunctionWithHottestLine::default()
        };
        costs.iter().map(describe).collect()
    }

    #[test]
    fn what_grew_is_listed_and_not_what_costs_most_or_has_only_moved() {
        let before = list(&[("large", 8.0), ("./a.js:(anonymous:L#3:C#2):3", 4.0), ("small", 0.5)]);
        let after = list(&[("large", 8.1), ("./a.js:(anonymous:L#5:C#2):5", 4.0), ("small", 2.0), ("new", 1.75)]);
        let grown = list_grown_functions(&before, &after, 3.35);
        let found: Vec<_> = grown.iter().map(|it| (it.function.as_str(), it.before, it.value)).collect();
        assert_eq!(found, [("new", Some(0.0), 1.75), ("small", Some(0.5), 2.0)]);
        assert_eq!(list_grown_functions(&before, &before, 0.0), []);
    }
}
