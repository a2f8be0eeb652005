//! Tells apart the services of several tenants while the start page samples them all together. Two tenants can have services of the same
//! name, so each service gets the key `TENANT|SERVICE`. The tenant is empty if the request names exactly one tenant.

use flamelake_model::label_name::{SERVICE_NAME, TENANT_ID};
use flamelake_query_frontend::request::Request;

/// The name of a tenant cannot contain this character.
const SEPARATOR: char = '|';

/// Returns the labels that identify a service.
pub(super) fn list_key_labels(request: &Request) -> &'static [&'static str] {
    if request.shows_tenant { &[SERVICE_NAME, TENANT_ID] } else { &[SERVICE_NAME] }
}

/// Builds the key of a service from the values of those labels.
pub(super) fn to_service_key<'a>(value_of: impl Fn(&str) -> Option<&'a str>) -> Option<String> {
    Some(format!("{}{SEPARATOR}{}", value_of(TENANT_ID).unwrap_or_default(), value_of(SERVICE_NAME)?))
}

/// Returns the tenant of a key, if it has one, and the name of its service.
pub(super) fn split_service_key(key: &str) -> (Option<&str>, &str) {
    let (tenant, service) = key.split_once(SEPARATOR).unwrap_or(("", key));
    (Some(tenant).filter(|tenant| !tenant.is_empty()), service)
}
