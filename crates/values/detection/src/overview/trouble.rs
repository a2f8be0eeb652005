//! What the check for incidents needs to know of a service, and what it finds in a tenant (docs/design/findings.md#incidents).

use std::collections::BTreeMap;

use super::FirstLead;
use crate::finding::{Finding, FindingsOverview};

/// What is stored of one service.
#[derive(Clone, Debug, Default)]
pub struct KnownService {
    /// Its open findings and its newest releases.
    pub findings: FindingsOverview,
    /// Whether the last check found an incident.
    pub has_incident: bool,
    /// Whether the last check found a harmless reason for a higher cost.
    pub has_note: bool,
}

/// Returns what is stored of the service with a name, or `None` if the service must not be checked.
pub type FindServiceFn<'a> = &'a (dyn Fn(&str) -> Option<KnownService> + Sync);

/// What goes on in one service.
#[derive(Clone, Debug)]
pub struct ServiceTrouble {
    /// The first verdict that goes on.
    pub mark: FirstLead,
    /// The same as a finding without an id, if it is a fault.
    pub incident: Option<Finding>,
}

/// The result of one check of a tenant.
#[derive(Clone, Debug, Default)]
pub struct TenantTrouble {
    /// The end of the minutes that were judged.
    pub until_ms: i64,
    /// The number of services that are checked.
    pub services: usize,
    /// Whether no service has sent anything in the last minutes.
    pub is_mute: bool,
    /// The services that are not calm.
    pub troubles: Vec<ServiceTrouble>,
    /// The services that could not be judged, each with the reason.
    pub failures: BTreeMap<String, String>,
}
