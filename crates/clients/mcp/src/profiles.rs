//! The profiles that a question is about, and how their values are told.

use flamelake_analysis::amount;
use flamelake_analysis::type_name::{is_cpu_time, is_state, short};

use crate::quote::visible;
use crate::times::show_range;

/// Profiles of one type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Profiles {
    /// The id of the type; empty: every type.
    pub(crate) type_id: String,
    /// `{…}`
    pub(crate) selector: String,
    /// The same in two parts, for links.
    pub(crate) service: String,
    pub(crate) labels: String,
    /// Milliseconds.
    pub(crate) range: [i64; 2],
}

impl Profiles {
    /// `process_cpu:cpu of {service_name="shop"}, 2026-11-22T15:00:00Z to 16:00:00Z`
    pub(crate) fn title(&self) -> String {
        format!("{} of {}, {}", visible(&short(&self.type_id)), visible(&self.selector), show_range(self.range))
    }

    pub(crate) fn length_ms(&self) -> i64 {
        self.range[1] - self.range[0]
    }

    /// How values are told; of a state, the sum is divided by the number of profiles.
    pub(crate) fn measure(&self, profiles: i64, has_rates: bool) -> Measure {
        let unit = self.type_id.split(':').nth(2).unwrap_or_default().to_owned();
        let is_state = is_state(&self.type_id);
        let cpu_ms = (has_rates && is_cpu_time(&self.type_id)).then(|| self.length_ms());
        Measure { unit, is_state, divisor: if is_state { profiles.max(1) as f64 } else { 1.0 }, cpu_ms }
    }
}

/// What values are and how they are told.
#[derive(Clone, Debug)]
pub(crate) struct Measure {
    pub(crate) unit: String,
    pub(crate) is_state: bool,
    divisor: f64,
    /// Length of the range, if values are CPU time: their sum is a number of cores then.
    cpu_ms: Option<i64>,
}

impl Measure {
    /// What a sum comes to.
    pub(crate) fn of(&self, sum: i64) -> f64 {
        sum as f64 / self.divisor
    }

    /// `12.5 min`, `64.0MiB`
    pub(crate) fn show(&self, value: f64) -> String {
        amount::value(value, &self.unit)
    }

    /// The same with what it means: `12.5 min of CPU time (0.21 cores on average)`, `64.0MiB in an average profile`.
    pub(crate) fn explain(&self, value: f64) -> String {
        let text = self.show(value);
        match self.cpu_ms {
            Some(ms) => format!("{text} of CPU time ({} on average)", amount::cores(value, ms)),
            None if self.is_state => format!("{text} in an average profile"),
            None => text,
        }
    }

    /// Is it CPU time, whose sum is told in cores?
    pub(crate) fn is_cpu(&self) -> bool {
        self.cpu_ms.is_some()
    }

    /// A value of so many milliseconds: CPU time in cores, everything else as it is.
    pub(crate) fn rate(&self, value: f64, ms: i64) -> String {
        if self.is_cpu() { amount::cores(value, ms) } else { self.show(value) }
    }
}

/// `12.3 %`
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
