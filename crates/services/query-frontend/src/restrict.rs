//! Narrows a selection to given values of a label. The values are users' text, so they are escaped.

use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_model::{StatusError, label_name};
use flamelake_query_model::query::Selection;

/// Restricts a selection to the named services if `op` is `Matches`, or to all other services if it is `MatchesNot`.
pub fn restrict_to_services(
    selection: &Selection,
    op: MatchOp,
    services: &[impl AsRef<str>],
) -> Result<Selection, StatusError> {
    restrict_to_values(selection, label_name::SERVICE_NAME, op, services)
}

pub(crate) fn restrict_to_values(
    selection: &Selection,
    label: &str,
    op: MatchOp,
    values: &[impl AsRef<str>],
) -> Result<Selection, StatusError> {
    let escape = |name: &str| -> String {
        name.chars()
            .flat_map(|char| r"\.+*?()|[]{}^$".contains(char).then_some('\\').into_iter().chain([char]))
            .collect()
    };
    let pattern = values.iter().map(|name| escape(name.as_ref())).collect::<Vec<_>>().join("|");
    let matcher = Selector::from_matchers(vec![Matcher::new(label, op, &pattern)?]);
    Ok(Selection { selector: selection.selector.clone().and(matcher), ..selection.clone() })
}
