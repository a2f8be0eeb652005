//! Finds the profile types of a selector, tells amounts from states, and keeps each from the functions that would misread it.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_analysis::reading::Measure;
use flamelake_model::query::{PartialQuery, Selection};
use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_model::{ProfileType, StatusError, TimeRange, is_state, label_name};
use flamelake_promql::{Demand, Nature, execution_error};

use super::{ProfileSource, selection_of};
use crate::prometheus_api::metrics::SelectedMetric;
use crate::service::Answer;

/// The nature of each profile type, by its id.
pub(super) type Natures = BTreeMap<String, Nature>;

impl ProfileSource<'_> {
    /// Returns the types of the selected series. A type that the selector names is included even if all its profiles are empty.
    pub(super) async fn natures(
        &self,
        selected: &SelectedMetric,
        range: TimeRange,
    ) -> Result<Answer<Natures>, StatusError> {
        let selection = selection_of(selected, range);
        let Answer { value: ids, mut excluded } = match selection.profile_type.as_ref().map(ToString::to_string) {
            Some(id) => {
                let ids = selection.selector.admits(label_name::PROFILE_TYPE, &id).then_some(id);
                Answer { value: ids.into_iter().collect(), excluded: Vec::new() }
            }
            None => self.type_ids(selection.clone()).await?,
        };
        let by_name = |id: &str| if is_state(id) { Nature::State } else { Nature::Amount };
        let mut natures: Natures = ids.into_iter().map(|id| (id.clone(), by_name(&id))).collect();
        if natures.values().all(|nature| *nature == Nature::State) {
            return Ok(Answer { value: natures, excluded });
        }
        // Few clients declare states. Label queries find their types, and only the coverage query can tell which of them are meant.
        let declares = Selector::from_matchers(vec![Matcher::new(label_name::STATES, MatchOp::NotEqual, "")?]);
        let declaring = self.type_ids(Selection { selector: selection.selector.and(declares), ..selection }).await?;
        excluded.extend(declaring.excluded);
        for (id, nature) in &mut natures {
            if let (Nature::Amount, true, Ok(kind)) = (*nature, declaring.value.contains(id), ProfileType::parse(id))
                && self.read_coverage(selected, &kind, range, None).await?.value.readings.total().measure
                    == Measure::Average
            {
                *nature = Nature::State;
            }
        }
        Ok(Answer { value: natures, excluded })
    }

    async fn type_ids(&self, selection: Selection) -> Result<Answer<BTreeSet<String>>, StatusError> {
        let name = label_name::PROFILE_TYPE.to_owned();
        self.querier.strings(self.caller, PartialQuery::LabelValues { selection, name }).await
    }
}

/// Returns a warning if a function gets types that it would misread.
///
/// Functions of states leave out amounts, and fail if no other type remains. `rate` and `increase` keep states, because rules that were
/// written for an earlier release must not begin to fail.
pub(super) fn apply_demand(natures: &mut Natures, demand: Demand) -> Result<Option<String>, StatusError> {
    let Demand { function, nature } = demand;
    let Some(id) = natures.iter().find(|(_, own)| **own != nature).map(|(id, _)| id.clone()) else { return Ok(None) };
    if nature == Nature::Amount {
        return Ok(Some(format!(
            "{function}() has no meaning for states such as {id}, because a state does not add up over time: use avg_over_time() \
             for its level, or deriv() for its growth"
        )));
    }
    natures.retain(|_, own| *own == nature);
    if natures.is_empty() {
        return Err(execution_error(format!(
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
        let both = || Natures::from([("cpu".to_owned(), Nature::Amount), ("heap".to_owned(), Nature::State)]);
        let rate = Demand { function: "rate", nature: Nature::Amount };
        let deriv = Demand { function: "deriv", nature: Nature::State };
        let mut natures = both();
        assert!(apply_demand(&mut natures, rate).unwrap().unwrap().contains("no meaning for states such as heap"));
        assert_eq!(natures, both());
        assert!(
            apply_demand(&mut natures, deriv).unwrap().unwrap().starts_with("deriv() leaves out amounts such as cpu")
        );
        assert_eq!(natures.keys().collect::<Vec<_>>(), ["heap"]);
        assert_eq!(apply_demand(&mut natures, deriv).unwrap(), None);
        let mut amounts = Natures::from([("cpu".to_owned(), Nature::Amount)]);
        assert_eq!(apply_demand(&mut amounts, rate).unwrap(), None);
        assert!(apply_demand(&mut amounts, deriv).unwrap_err().message.contains("use rate() or increase()"));
        assert_eq!(apply_demand(&mut Natures::new(), rate).unwrap(), None);
    }
}
