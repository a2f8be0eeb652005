//! The caveats for values that are shown as CPU time, but may be something else.

use flamelake_model::label_name::{HOURLY_SUM_WEIGHT_LABEL, SERVICE_NAME};
use flamelake_model::reported_cpu_time::ReportedCpuTime;

use super::{ProcessPushHistory, QueryResultCaveat};

/// Returns a caveat if a process claims more CPU time than a machine can spend. `seconds_per_value` converts a stored value to seconds.
pub(super) fn note_implausible_cpu_time(
    processes: &[ProcessPushHistory],
    seconds_per_value: f64,
) -> Option<QueryResultCaveat> {
    // An hourly sum holds the time of many machines.
    let mut processes = processes.iter().filter(|process| process.labels.get(HOURLY_SUM_WEIGHT_LABEL).is_none());
    processes.find_map(|process| {
        let warning = process.periods.iter().find_map(|period| {
            let cpu_ns = period.sum as f64 * seconds_per_value * 1e9;
            ReportedCpuTime { cpu_ns, duration_ns: period.duration_ns, profiles: period.pushes }.warn_if_implausible()
        })?;
        let service = process.labels.value_or_empty(SERVICE_NAME);
        Some(QueryResultCaveat::new("implausible_cpu", format!("A profile of {service} {warning}.")))
    })
}

/// Returns the caveat for CPU time from a recording that async-profiler made with `event=wall`.
pub fn note_cpu_time_from_wall_clock() -> QueryResultCaveat {
    QueryResultCaveat::new(
        "estimated_cpu",
        "This CPU time is estimated from wall-clock samples (event=wall), so it includes threads that waited for a core. To measure \
         it, record the event itimer or cpu. The type wall shows what was measured.",
    )
}
