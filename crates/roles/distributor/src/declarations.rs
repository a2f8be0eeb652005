//! Handles two things that a client can declare about the values in its profiles:
//!
//! - The values are *states*: measurements at one moment, such as the memory in use. Queries average them over time instead of adding them
//!   up.
//! - The values are *cumulative*: each profile includes the values of the earlier ones.
//!
//! Every ingest protocol converts these declarations into the series labels `__states__` and `__delta__`, so this module serves all
//! protocols.

use flamelake_api::roles::ProfileLineage;
use flamelake_formats::{UNDECLARED_DELTA, are_cumulative_in_go};
use flamelake_model::{is_gauge_profile_type, label_name};
use flamelake_pprof::frame::ProfileFrame;

use crate::labels;
use crate::request::ProfileJob;

/// A client sets the label `__states__` to this value to declare that all values of a profile are measurements at one moment. An example is
/// the memory in use. Queries average such values over time instead of adding them up.
pub(crate) const ALL_TYPES: &str = "*";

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

/// Decides whether the ingester must compare a profile with the previous one of its process.
pub(crate) fn find_lineage(job: &ProfileJob, frame: &ProfileFrame) -> Option<ProfileLineage> {
    let delta = labels::get(&job.labels, label_name::CONVERT_TO_DELTAS_LABEL);
    let is_untimed = frame.duration_ns <= 0;
    let can_be_cumulative = is_untimed || matches!(delta, "true" | UNDECLARED_DELTA);
    let has_session = job.sent_labels.is_some();
    if !can_be_cumulative && !has_session {
        return None;
    }
    // Go's library godeltaprof always sends differences, whatever the label says.
    let has_differences = delta == "false" || labels::get(&job.labels, label_name::NAME).starts_with("godeltaprof_");
    let is_declared = delta == "true" && !has_differences;
    let kinds: Vec<_> = frame.sample_types.iter().map(|column| frame.strings.get(column.kind)).collect();
    let looks_cumulative = can_be_cumulative && !has_differences && job.is_pprof && are_cumulative_in_go(&kinds);
    let may_be_cumulative = is_declared || looks_cumulative;
    // The rate of an amount depends on the duration that its profile states, so that duration must stay.
    let is_snapshot_of_session = || {
        has_session && {
            let amounts = frame.list_amount_columns().len();
            amounts == 0 || is_untimed && amounts < kinds.len()
        }
    };
    (may_be_cumulative || is_snapshot_of_session()).then(|| {
        let sender = labels::hash(job.sent_labels.as_ref().unwrap_or(&job.labels));
        ProfileLineage { sender, may_be_cumulative, is_declared }
    })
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
