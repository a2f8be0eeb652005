//! Warns of suspicious values in a pprof file. The response to its push cannot carry warnings, so the client must check.

use flamelake_api::google::v1::Profile;
use flamelake_model::reported_cpu_time::ReportedCpuTime;

/// Returns all warnings about a profile.
pub(super) fn list_warnings(profile: &Profile) -> Vec<String> {
    [warn_of_negatives(profile), warn_of_implausible_cpu_time(profile)].into_iter().flatten().collect()
}

/// Returns a warning if a profile has negative values, which the server stores as 0.
fn warn_of_negatives(profile: &Profile) -> Option<String> {
    let negatives = profile.sample.iter().filter(|sample| sample.value.iter().any(|value| *value < 0)).count();
    (negatives > 0).then(|| {
        format!(
            "{negatives} samples have negative values, which count as 0. If the file is the difference of two profiles, only what grew is \
             stored: push both profiles, and compare them with `flamelake diff`"
        )
    })
}

/// Returns a warning if a profile claims more CPU time than a machine can spend.
fn warn_of_implausible_cpu_time(profile: &Profile) -> Option<String> {
    let text = |index: i64| Some(profile.string_table.get(usize::try_from(index).ok()?)?.as_str());
    let mut types = profile.sample_type.iter();
    let column = types.position(|own| (text(own.r#type), text(own.unit)) == (Some("cpu"), Some("nanoseconds")))?;
    let cpu_ns = profile.sample.iter().filter_map(|sample| sample.value.get(column)).map(|value| *value as f64).sum();
    let warning = ReportedCpuTime { cpu_ns, duration_ns: profile.duration_nanos, profiles: 1 }.warn_if_implausible()?;
    Some(format!("the profile {warning}"))
}
