//! Label queries that list only services and profile types. They can be answered without reading any series, because the metadata of a
//! block lists its services and their profile types.

use flamelake_model::{Labels, ProfileType, label_name};

use crate::query::{Query, Reads};

/// Checks whether a label query can be answered from the list of services and their profile types, without reading any series. If so,
/// returns the requested label names.
///
/// The query must have no matchers and no profile type. It must request only labels that follow from a service name or a profile type id,
/// such as `service_name` or `__unit__`.
pub fn labels_if_query_lists_services(query: &Query) -> Option<&[String]> {
    use label_name::{NAME, PROFILE_TYPE, SAMPLE_TYPE, SAMPLE_UNIT, SERVICE_NAME, SERVICE_NAME_COPY_LABEL};
    let Reads::Labels { names } = query.reads() else { return None };
    let selection = &query.selection;
    let is_known = |name: &String| {
        [NAME, PROFILE_TYPE, SERVICE_NAME, SERVICE_NAME_COPY_LABEL, SAMPLE_TYPE, SAMPLE_UNIT].contains(&name.as_str())
    };
    let selects_all = selection.profile_type.is_none() && selection.selector.is_empty();
    (selects_all && !names.is_empty() && names.iter().all(is_known)).then_some(names)
}

/// Derives labels from a service name and a profile type id, and returns those that are listed in `label_names`.
pub fn labels_from_service_and_type(service: &str, type_id: &str, label_names: &[String]) -> Labels {
    let service = [label_name::SERVICE_NAME, label_name::SERVICE_NAME_COPY_LABEL].map(|name| (name, service));
    let parts = ProfileType::parse(type_id).ok();
    let named = parts.iter().flat_map(|parts| {
        [
            (label_name::PROFILE_TYPE, type_id),
            (label_name::NAME, parts.name.as_str()),
            (label_name::SAMPLE_TYPE, parts.sample_type.as_str()),
            (label_name::SAMPLE_UNIT, parts.sample_unit.as_str()),
        ]
    });
    Labels::from_pairs(
        service.into_iter().chain(named).filter(|(name, _)| label_names.iter().any(|wanted| wanted == name)),
    )
}
