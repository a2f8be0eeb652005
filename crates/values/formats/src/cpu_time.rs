//! Warns the client of a file whose CPU time is implausible, while the user can still send it with another unit.
//!
//! A pprof body is not decoded at this point. `flamelake push` checks such files itself, and queries check the profiles of every format.

use flamelake_model::reported_cpu_time::ReportedCpuTime;

use crate::{DecodedRequestBody, ProfileContent};

/// Adds a warning for the first profile that claims more CPU time than a machine can spend.
pub(crate) fn warn_of_implausible_cpu_time(decoded: &mut DecodedRequestBody) {
    let mut profiles = decoded.series.iter().flat_map(|series| &series.profiles);
    let warning = profiles.find_map(|profile| {
        let ProfileContent::Tables(tables) = &profile.content else { return None };
        let cpu_ns = tables.sum_values_of_type("cpu", "nanoseconds")?;
        ReportedCpuTime { cpu_ns, duration_ns: tables.duration_ns(), profiles: 1 }.warn_if_implausible()
    });
    decoded.warnings.extend(warning.map(|warning| format!("the profile was stored, but it {warning}")));
}
