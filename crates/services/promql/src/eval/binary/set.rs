//! The set operators `and`, `or` and `unless`. They keep or drop an element depending on whether the other side has one with the same
//! matching labels.

use std::collections::HashMap;

use flamelake_model::StatusError;

use super::matching::{Signature, signature};
use crate::ast::{Binary, BinaryOp};
use crate::values::{Budget, EvaluationTimes, Series, Vector, VectorBuilder};

/// Evaluates `and`, `unless` or `or` on two vectors. `and` keeps the left elements that have a match on the right, and `unless` keeps those
/// that have none. `or` keeps all left elements, and adds the right elements that have no match on the left.
pub(super) fn combine(
    budget: &Budget,
    binary: &Binary,
    left: &[Series],
    right: &[Series],
    steps: EvaluationTimes,
) -> Result<Vector, StatusError> {
    let labels = &binary.matching.labels;
    let there = |series: &[Series]| {
        let mut there: HashMap<Signature, Vec<bool>> = HashMap::new();
        for series in series {
            let moments = there.entry(signature(series, labels)).or_insert_with(|| vec![false; steps.count]);
            for (there, value) in moments.iter_mut().zip(&series.values) {
                *there |= value.is_some();
            }
        }
        there
    };
    let (in_left, in_right) = match binary.op {
        BinaryOp::Or => (there(left), HashMap::new()),
        _ => (HashMap::new(), there(right)),
    };
    let mut result = VectorBuilder::new(steps.count, budget);
    let mut keep = |series: &Series, others: &HashMap<Signature, Vec<bool>>, wanted: Option<bool>| {
        budget.check()?;
        let others = others.get(&signature(series, labels));
        let index = result.index_of(series.name.clone(), series.labels.clone())?;
        for (at, value) in series.values.iter().enumerate() {
            let other = others.is_some_and(|moments| moments[at]);
            if let Some(value) = value
                && wanted.is_none_or(|wanted| wanted == other)
            {
                result.set(index, at, *value);
            }
        }
        Ok::<_, StatusError>(())
    };
    match binary.op {
        BinaryOp::And => left.iter().try_for_each(|series| keep(series, &in_right, Some(true)))?,
        BinaryOp::Unless => left.iter().try_for_each(|series| keep(series, &in_right, Some(false)))?,
        _ => {
            for series in left {
                keep(series, &in_left, None)?;
            }
            for series in right {
                keep(series, &in_left, Some(false))?;
            }
        }
    }
    Ok(result.finish())
}
