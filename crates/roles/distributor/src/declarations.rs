//! Handles a client's declarations that its values are states, or that they are cumulative.
//!
//! A *state* is a level at one moment, such as the memory in use. It is averaged over time instead of added up.
//!
//! Every protocol converts its declarations into the series labels `__states__` and `__delta__`, so this module has the rules for all
//! protocols.

use std::collections::BTreeSet;

use flamelake_formats::PushSeries;
use flamelake_model::{TenantId, is_snapshot_type, label_name};

use crate::error::DiscardReason;
use crate::metrics::Metrics;
use crate::refusals::DiscardReport;

/// The value of the label `__states__` by which a client declares that all values of a profile are levels at one moment (states). Such
/// values are averaged over time instead of added up.
pub(crate) const ALL_TYPES: &str = "*";

const CUMULATIVE: &str = "the profile declares cumulative values, but the server does not subtract one profile from the next, so \
                          sums over time count them repeatedly: send differences, for example with flamelake scrape, with \
                          ?seconds=, or with several files in one flamelake push";

/// Returns the value of the label `__states__` to store for a profile. A *state* is a sample type that is averaged over time, such as the
/// memory in use. The value lists the types that the client declares as states and that the server does not already treat as states.
/// Returns `None` if the list is empty, so that the usual declarations of SDKs add no label.
pub(crate) fn declared_states(declared: &str, name: &str, types: &[String]) -> Option<String> {
    let is_known = |kind: &&String| is_snapshot_type(&format!("{name}:{kind}"));
    // A client may declare that all values of a profile are states (levels that are averaged over time). If the profile has known states,
    // only those count. In a Go heap profile, that is the memory in use, but not the allocations.
    let covers_all = declared == ALL_TYPES && !types.iter().any(|kind| is_known(&kind));
    // Also compare with dashes replaced, because the normalisation of .NET profiles turns dashes in sample types into underscores.
    let is_named = |kind: &str| declared.split(':').any(|one| one == kind || one.replace('-', "_") == kind);
    let states = types.iter().filter(|kind| !is_known(kind) && (covers_all || is_named(kind)));
    Some(states.map(String::as_str).collect::<Vec<_>>().join(":")).filter(|states| !states.is_empty())
}

/// Records the services that send cumulative values, for `/api/v1/discarded`. Returns a warning for the client if there is such a service.
pub(crate) fn report_cumulative(metrics: &Metrics, tenant: &TenantId, series: &[PushSeries]) -> Option<&'static str> {
    let cumulative = series.iter().filter(|series| is_cumulative(series));
    let services: BTreeSet<&str> = cumulative.map(|series| series.label(label_name::SERVICE_NAME)).collect();
    for service in &services {
        let note =
            DiscardReport { reason: DiscardReason::Cumulative, profiles: 0, bytes: 0, service, message: CUMULATIVE };
        metrics.record_discarded(tenant, note);
    }
    (!services.is_empty()).then_some(CUMULATIVE)
}

/// Whether a series declares cumulative values. Profiles from godeltaprof are always differences, regardless of their `__delta__` label.
fn is_cumulative(series: &PushSeries) -> bool {
    series.label(label_name::DELTA) == "true" && !series.label(label_name::NAME).starts_with("godeltaprof_")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_types_that_need_a_declaration_keep_one() {
        for (declared, types, expected) in [
            ("open", "open opened", Some("open")),
            ("open-files:other", "open_files", Some("open_files")),
            ("*", "open idle", Some("open:idle")),
            ("*", "alloc_space inuse_space", None),
            ("inuse_space", "alloc_space inuse_space", None),
            ("", "open", None),
        ] {
            let types: Vec<String> = types.split(' ').map(str::to_owned).collect();
            assert_eq!(declared_states(declared, "pool", &types).as_deref(), expected, "{declared} of {types:?}");
        }
    }
}
