//! Finds the profile types of a selector, and whether each holds amounts (such as CPU time) or states (such as memory in use). It also
//! checks that a PromQL function gets the kind of value that it is meant for.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_model::{ProfileType, StatusError, TimeRange, is_gauge_profile_type, label_name};
use flamelake_promql::{AmountOrState, FunctionInputRequirement, promql_execution_error};
use flamelake_query_model::query::{Query, Selection, kind};
use flamelake_readings::reading::AggregationMethod;

use super::{ProfileSource, selection_of};
use crate::metrics::SelectedMetric;

/// The kind of value of each profile type, by its id.
pub(super) type ValueKinds = BTreeMap<String, AmountOrState>;

impl ProfileSource<'_> {
    /// Returns the types of the selected series. A type that the selector names is included even if all its profiles are empty.
    pub(super) async fn value_kinds(
        &self,
        selected: &SelectedMetric,
        range: TimeRange,
    ) -> Result<ValueKinds, StatusError> {
        let selection = selection_of(selected, range);
        let ids = match selection.profile_type.as_ref().map(ToString::to_string) {
            Some(id) => {
                let ids = selection.selector.may_match_series_with_label(label_name::PROFILE_TYPE, &id).then_some(id);
                ids.into_iter().collect()
            }
            None => self.type_ids(selection.clone()).await?,
        };
        let by_name = |id: &str| if is_gauge_profile_type(id) { AmountOrState::State } else { AmountOrState::Amount };
        let mut value_kinds: ValueKinds = ids.into_iter().map(|id| (id.clone(), by_name(&id))).collect();
        if value_kinds.values().all(|value_kind| *value_kind == AmountOrState::State) {
            return Ok(value_kinds);
        }
        // A client can declare that its custom profile type is a gauge, like memory in use. First use a cheap label query to find the types
        // that may have this declaration. Then read the pushes of each such type to confirm it.
        let declares =
            Selector::from_matchers(vec![Matcher::new(label_name::GAUGE_SAMPLE_TYPES_LABEL, MatchOp::NotEqual, "")?]);
        let declaring = self.type_ids(Selection { selector: selection.selector.and(declares), ..selection }).await?;
        for (id, value_kind) in &mut value_kinds {
            if let (AmountOrState::Amount, true, Ok(kind)) =
                (*value_kind, declaring.contains(id), ProfileType::parse(id))
                && self.read_coverage(selected, &kind, range, None).await?.total().measure == AggregationMethod::Average
            {
                *value_kind = AmountOrState::State;
            }
        }
        Ok(value_kinds)
    }

    async fn type_ids(&self, selection: Selection) -> Result<BTreeSet<String>, StatusError> {
        let name = label_name::PROFILE_TYPE.to_owned();
        self.api.frontend.execute(&self.request, Query::new(selection, kind::LabelValues { name })).await
    }
}

/// Checks that a PromQL function is applied to suitable profile types, and returns a warning if it is not.
///
/// If the function requires states, the types with amounts are removed from `value_kinds`. It is an error if no type remains.
///
/// `rate` and `increase` require amounts, but types with states only cause a warning. Rules that worked with an earlier Flamelake release
/// must not begin to fail.
pub(super) fn apply_demand(
    value_kinds: &mut ValueKinds,
    demand: FunctionInputRequirement,
) -> Result<Option<String>, StatusError> {
    let FunctionInputRequirement { function, value_kind } = demand;
    let Some(id) = value_kinds.iter().find(|(_, own)| **own != value_kind).map(|(id, _)| id.clone()) else {
        return Ok(None);
    };
    if value_kind == AmountOrState::Amount {
        return Ok(Some(format!(
            "{function}() has no meaning for states such as {id}, because a state does not add up over time: use avg_over_time() \
             for its level, or deriv() for its growth"
        )));
    }
    value_kinds.retain(|_, own| *own == value_kind);
    if value_kinds.is_empty() {
        return Err(promql_execution_error(format!(
            "function {function}() is not supported for amounts such as {id}, because each value covers only its own profile: use \
             rate() or increase(), or compare with an offset, as rate(x[5m]) - rate(x[5m] offset 5m)"
        )));
    }
    Ok(Some(format!("{function}() leaves out amounts such as {id}: select one profile_type")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_function_warns_of_the_types_that_it_would_misread() {
        let both =
            || ValueKinds::from([("cpu".to_owned(), AmountOrState::Amount), ("heap".to_owned(), AmountOrState::State)]);
        let rate = FunctionInputRequirement { function: "rate", value_kind: AmountOrState::Amount };
        let deriv = FunctionInputRequirement { function: "deriv", value_kind: AmountOrState::State };
        let mut value_kinds = both();
        assert!(apply_demand(&mut value_kinds, rate).unwrap().unwrap().contains("no meaning for states such as heap"));
        assert_eq!(value_kinds, both());
        assert!(
            apply_demand(&mut value_kinds, deriv)
                .unwrap()
                .unwrap()
                .starts_with("deriv() leaves out amounts such as cpu")
        );
        assert_eq!(value_kinds.keys().collect::<Vec<_>>(), ["heap"]);
        assert_eq!(apply_demand(&mut value_kinds, deriv).unwrap(), None);
        let mut amounts = ValueKinds::from([("cpu".to_owned(), AmountOrState::Amount)]);
        assert_eq!(apply_demand(&mut amounts, rate).unwrap(), None);
        assert!(apply_demand(&mut amounts, deriv).unwrap_err().message.contains("use rate() or increase()"));
        assert_eq!(apply_demand(&mut ValueKinds::new(), rate).unwrap(), None);
    }
}
