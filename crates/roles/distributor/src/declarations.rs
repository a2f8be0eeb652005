//! Handles two things that a client can declare about the values in its profiles:
//!
//! - The values are *states*: measurements at one moment, such as the memory in use. Queries average them over time instead of adding them
//!   up.
//! - The values are *cumulative*: each profile includes the values of the earlier ones.
//!
//! Every ingest protocol converts these declarations into the series labels `__states__` and `__delta__`, so this module serves all
//! protocols.

use std::collections::BTreeSet;

use flamelake_formats::IncomingSeries;
use flamelake_model::{TenantId, is_gauge_profile_type, label_name};

use crate::error::DiscardReason;
use crate::metrics::Metrics;
use crate::refusals::DiscardReport;

/// A client sets the label `__states__` to this value to declare that all values of a profile are measurements at one moment. An example is
/// the memory in use. Queries average such values over time instead of adding them up.
pub(crate) const ALL_TYPES: &str = "*";

const CUMULATIVE: &str = "the profile declares cumulative values, but the server does not subtract one profile from the next, so \
                          sums over time count them repeatedly: send differences, for example with flamelake scrape, with \
                          ?seconds=, or with several files in one flamelake push";

/// Returns the value of the label `__states__` to store for a profile. This label lists sample types that queries average over time, such
/// as the memory in use.
///
/// The result has the types that the client has `declared`, except those that the server averages anyway. It is `None` if no type is left,
/// so the usual declarations of SDKs add no label.
pub(crate) fn declared_states(declared: &str, name: &str, types: &[String]) -> Option<String> {
    let is_known = |kind: &&String| is_gauge_profile_type(&format!("{name}:{kind}"));
    // A client may declare that queries should average all sample types of a profile over time. Ignore that declaration if the server
    // averages one of the types by default. In a Go heap profile, for example, the memory in use is averaged by default, but the
    // allocations must still be added up.
    let covers_all = declared == ALL_TYPES && !types.iter().any(|kind| is_known(&kind));
    // Check whether the client has declared this sample type. Also try the declared name with underscores for dashes, because the sample
    // types of .NET profiles are renamed in that way.
    let is_named = |kind: &str| declared.split(':').any(|one| one == kind || one.replace('-', "_") == kind);
    let states = types.iter().filter(|kind| !is_known(kind) && (covers_all || is_named(kind)));
    Some(states.map(String::as_str).collect::<Vec<_>>().join(":")).filter(|states| !states.is_empty())
}

/// Records the services that send cumulative values, for `/api/v1/discarded`. Returns a warning for the client if there is such a service.
pub(crate) fn report_cumulative(
    metrics: &Metrics,
    tenant: &TenantId,
    series: &[IncomingSeries],
) -> Option<&'static str> {
    let cumulative = series.iter().filter(|series| is_cumulative(series));
    let services: BTreeSet<&str> = cumulative.map(|series| series.label(label_name::SERVICE_NAME)).collect();
    for service in &services {
        let note =
            DiscardReport { reason: DiscardReason::Cumulative, profiles: 0, bytes: 0, service, message: CUMULATIVE };
        metrics.record_discarded(tenant, note);
    }
    (!services.is_empty()).then_some(CUMULATIVE)
}

/// Whether a series declares that its values are cumulative, so that each profile includes the earlier ones. Go's godeltaprof library
/// always sends only the change since its previous profile, so its `__delta__` label is ignored.
fn is_cumulative(series: &IncomingSeries) -> bool {
    series.label(label_name::CONVERT_TO_DELTAS_LABEL) == "true"
        && !series.label(label_name::NAME).starts_with("godeltaprof_")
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
