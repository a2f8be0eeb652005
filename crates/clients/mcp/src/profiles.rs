//! The profiles that a tool call selects, and the formatting of their values.

use flamelake_analysis::amount;
use flamelake_analysis::type_name::{is_cpu_time, is_state, short_name};

use crate::quote::escape;
use crate::times::show_range;

/// A selection of profiles by type, labels and time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Profiles {
    /// The type ID. Empty means every type.
    pub(crate) type_id: String,
    /// The label selector, in braces.
    pub(crate) selector: String,
    /// The selector split into the service and the other labels, as links need it.
    pub(crate) service: String,
    pub(crate) labels: String,
    /// Start and end in Unix milliseconds.
    pub(crate) range: [i64; 2],
}

impl Profiles {
    /// Describes the selection: `process_cpu:cpu of {service_name="shop"}, 2026-11-22T15:00:00Z to 16:00:00Z`.
    pub(crate) fn title(&self) -> String {
        format!("{} of {}, {}", escape(&short_name(&self.type_id)), escape(&self.selector), show_range(self.range))
    }

    pub(crate) fn length_ms(&self) -> i64 {
        self.range[1] - self.range[0]
    }

    /// Returns the formatter for the values. For a state, such as memory in use, sums are divided by the number of `profiles`.
    pub(crate) fn measure(&self, profiles: i64, has_rates: bool) -> Measure {
        let unit = self.type_id.split(':').nth(2).unwrap_or_default().to_owned();
        let is_state = is_state(&self.type_id);
        let cpu_ms = (has_rates && is_cpu_time(&self.type_id)).then(|| self.length_ms());
        Measure { unit, is_state, divisor: if is_state { profiles.max(1) as f64 } else { 1.0 }, cpu_ms }
    }
}

/// Scales and formats the values of one profile type.
#[derive(Clone, Debug)]
pub(crate) struct Measure {
    pub(crate) unit: String,
    pub(crate) is_state: bool,
    divisor: f64,
    /// The length of the range if the values are CPU time, which is then also shown as a number of cores.
    cpu_ms: Option<i64>,
}

impl Measure {
    /// Converts a sum to the value to report: the average per profile for a state, and otherwise the sum itself.
    pub(crate) fn of(&self, sum: i64) -> f64 {
        sum as f64 / self.divisor
    }

    /// Formats a value: `12.5 min`, `64.0MiB`.
    pub(crate) fn show(&self, value: f64) -> String {
        amount::format_value(value, &self.unit)
    }

    /// Formats a value with its meaning: `12.5 min of CPU time (0.21 cores on average)`, `64.0MiB in an average profile`.
    pub(crate) fn explain(&self, value: f64) -> String {
        let text = self.show(value);
        match self.cpu_ms {
            Some(ms) => format!("{text} of CPU time ({} on average)", amount::format_cores(value, ms)),
            None if self.is_state => format!("{text} in an average profile"),
            None => text,
        }
    }

    /// Whether the values are CPU time that is shown in cores.
    pub(crate) fn is_cpu(&self) -> bool {
        self.cpu_ms.is_some()
    }

    /// Formats a value that covers `ms` milliseconds. CPU time is shown in cores, and other values as they are.
    pub(crate) fn rate(&self, value: f64, ms: i64) -> String {
        if self.is_cpu() { amount::format_cores(value, ms) } else { self.show(value) }
    }
}

/// Formats a share: `12.3 %`.
pub(crate) fn percent(part: f64, whole: f64) -> String {
    if whole <= 0.0 {
        return "0 %".to_owned();
    }
    let share = part * 100.0 / whole;
    if share > 0.0 && share < 0.05 { "<0.1 %".to_owned() } else { format!("{share:.1} %") }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600_000;

    #[test]
    fn states_are_averages_and_cpu_time_is_cores() {
        let of = |type_id: &str| Profiles {
            type_id: type_id.to_owned(),
            selector: "{}".to_owned(),
            service: String::new(),
            labels: String::new(),
            range: [0, HOUR],
        };
        let memory = of("memory:inuse_space:bytes:space:bytes").measure(4, true);
        assert_eq!(memory.explain(memory.of(4 << 20)), "1.00MiB in an average profile");
        let cpu = of("process_cpu:cpu:nanoseconds:cpu:nanoseconds").measure(4, true);
        assert_eq!(cpu.explain(cpu.of(1_800_000_000_000)), "30.0 min of CPU time (0.50 cores on average)");
        assert_eq!(of("memory:alloc_space:bytes:space:bytes").measure(4, true).explain(1024.0), "1.00KiB");
        assert_eq!((percent(1.0, 3.0), percent(1.0, 1e5)), ("33.3 %".to_owned(), "<0.1 %".to_owned()));
    }
}
