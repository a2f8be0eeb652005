//! Vector matching for arithmetic and comparisons: one-to-one, or many-to-one with `group_left` and `group_right`.

use std::collections::HashMap;
use std::sync::Arc;

use flamelake_model::{Labels, LabelsBuilder, StatusError, label_name};

use super::apply;
use crate::ast::{Binary, GroupModifier, Matching, MatchingLabels, Side};
use crate::values::{Budget, EvaluationTimes, Series, Vector, VectorBuilder, promql_execution_error};

/// The name and labels on which elements are matched.
pub(super) type Signature = (Option<Arc<str>>, Labels);

pub(super) fn signature(series: &Series, labels: &MatchingLabels) -> Signature {
    match labels {
        MatchingLabels::On(names) => {
            let named = names.iter().any(|name| name == label_name::NAME);
            (series.name.clone().filter(|_| named), series.labels.only(names))
        }
        MatchingLabels::Ignoring(names) => (None, series.labels.without(names)),
    }
}

/// The series on the "one" side of a many-to-one or one-to-one match, indexed by the labels on which they are matched.
struct OneSide<'a> {
    series: &'a [Series],
    /// For each set of matching labels and each evaluation time, the index of the series that has a value.
    by_signature: HashMap<Signature, Vec<Option<usize>>>,
}

/// Applies the operator to every pair of matching elements.
pub(super) fn match_vectors(
    budget: &Budget,
    binary: &Binary,
    left: &[Series],
    right: &[Series],
    steps: EvaluationTimes,
) -> Result<Vector, StatusError> {
    let swapped = matches!(binary.matching.many, Some(GroupModifier { side: Side::Right, .. }));
    let (many, ones) = if swapped { (right, left) } else { (left, right) };
    let side = if swapped { "left" } else { "right" };
    let ones = OneSide::new(ones, &binary.matching, side, steps)?;
    let mut matched: HashMap<Signature, Vec<bool>> = HashMap::new();
    let mut result = VectorBuilder::new(steps.count, budget);
    for series in many {
        budget.check()?;
        let signature = signature(series, &binary.matching.labels);
        let Some(partners) = ones.by_signature.get(&signature) else { continue };
        let mut matched = match binary.matching.many {
            None => Some(matched.entry(signature).or_insert_with(|| vec![false; steps.count])),
            Some(_) => None,
        };
        let mut index = None;
        for (at, partner) in partners.iter().enumerate() {
            let (Some(own), Some(partner)) = (series.values[at], *partner) else { continue };
            let Some(other) = ones.series[partner].values[at] else { continue };
            // Check for duplicate matches before a comparison drops elements, so that the error does not depend on the values.
            if let Some(matched) = &mut matched
                && std::mem::replace(&mut matched[at], true)
            {
                return Err(promql_execution_error(
                    "multiple matches for labels: many-to-one matching must be explicit (group_left/group_right)",
                ));
            }
            let (left, right) = if swapped { (other, own) } else { (own, other) };
            let value = match apply(binary.op, left, right) {
                0.0 if binary.op.is_comparison() && !binary.bool => continue,
                // A comparison that filters keeps the value of the left side.
                _ if binary.op.is_comparison() && !binary.bool => left,
                value => value,
            };
            // The labels of the result depend on `partner`, the matching series on the other side of the operator. Compute them again only
            // if the partner has changed since the previous evaluation time.
            let index = match index {
                Some((known, index)) if known == partner => index,
                _ => {
                    let (name, labels) = result_labels(binary, series, &ones.series[partner]);
                    index.insert((partner, result.index_of(name, labels)?)).1
                }
            };
            if result.set(index, at, value).is_some() {
                return Err(promql_execution_error(
                    "multiple matches for labels: grouping labels must ensure unique matches",
                ));
            }
        }
    }
    Ok(result.finish())
}

impl<'a> OneSide<'a> {
    /// Indexes the series by the labels on which they are matched. Fails if two series have the same matching labels and both have a value
    /// at the same evaluation time.
    fn new(series: &'a [Series], matching: &Matching, side: &str, steps: EvaluationTimes) -> Result<Self, StatusError> {
        let mut by_signature: HashMap<Signature, Vec<Option<usize>>> = HashMap::new();
        for (number, one) in series.iter().enumerate() {
            let signature = signature(one, &matching.labels);
            let moments = by_signature.entry(signature).or_insert_with(|| vec![None; steps.count]);
            for (moment, _) in moments.iter_mut().zip(&one.values).filter(|(_, value)| value.is_some()) {
                if let Some(first) = moment.replace(number) {
                    return Err(promql_execution_error(format!(
                        "found duplicate series for the match group on the {side} hand-side of the operation: [{}, {}]; \
                         many-to-many matching not allowed: matching labels must be unique on one side",
                        series[first].labels, one.labels
                    )));
                }
            }
        }
        Ok(Self { series, by_signature })
    }
}

/// The name and labels of a result: the matching labels or, with `group_left` and `group_right`, the labels of the "many" side.
fn result_labels(binary: &Binary, many: &Series, one: &Series) -> (Option<Arc<str>>, Labels) {
    let keeps_name = binary.op.is_comparison() && !binary.bool;
    let name = many.name.clone().filter(|_| keeps_name);
    let Some(GroupModifier { include, .. }) = &binary.matching.many else {
        return match &binary.matching.labels {
            MatchingLabels::On(names) => {
                let named = names.iter().any(|name| name == label_name::NAME);
                (name.filter(|_| named), many.labels.only(names))
            }
            MatchingLabels::Ignoring(names) => (name, many.labels.without(names)),
        };
    };
    let mut labels = LabelsBuilder::from_labels(&many.labels);
    let mut name = name;
    for included in include {
        if included == label_name::NAME {
            name.clone_from(&one.name);
        } else {
            labels.set(included, one.labels.value_or_empty(included));
        }
    }
    (name, labels.build())
}
