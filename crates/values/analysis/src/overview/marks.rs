//! Chooses the services that the start page examines, and turns a difference into a mark.
//!
//! The history of a thousand services would cost too much to read. So a few short samples of all services first show which ones may differ.

use flamelake_model::{DAY_MS, HOUR_MS};

use super::ServiceMark;
use super::difference::{Difference, DifferenceKind, ODD_FACTOR};
use super::episode::{FALL_FACTOR, LASTING_MS};
use super::level::{PART_MIN, min_reportable_absolute_change};
use crate::watch::TimeSpan;

/// A sample is short and noisy, so a service is examined from this fraction of each threshold on.
const LENIENCY: f64 = 0.8;

/// The CPU use of one service in cores, now and in some samples of the past.
#[derive(Clone, Debug, Default)]
pub struct ServiceSamples {
    /// The use of each pod now.
    pub pods: Vec<f64>,
    /// The use of the service in each earlier sample in which it has profiles.
    pub earlier: Vec<f64>,
}

/// Returns the time that counts as now, and the earlier times with which it is compared.
pub fn choose_sample_times(range: TimeSpan) -> (TimeSpan, [TimeSpan; 4]) {
    let now = range.truncate_to_last_ms(LASTING_MS);
    let start = TimeSpan::new(range.from_ms, range.from_ms + LASTING_MS);
    (now, [start.shifted(range.length_ms() * 2 / 3), start, start.shifted(-HOUR_MS), now.shifted(-DAY_MS)])
}

impl ServiceSamples {
    /// Returns by how many times the service seems to exceed the nearest threshold. `None` if it is clearly calm. A silent service is
    /// always suspect, and the more so the more it has used.
    pub fn measure_suspicion(&self) -> Option<f64> {
        let least = min_reportable_absolute_change("cores");
        let now: f64 = self.pods.iter().sum();
        if self.pods.is_empty() {
            return Some(self.earlier.iter().sum::<f64>() / least);
        }
        let rises = self.earlier.iter().map(|earlier| (now - earlier) / (PART_MIN * earlier).max(least));
        let falls = self.earlier.iter().map(|earlier| earlier / (FALL_FACTOR * now).max(least));
        let mut pods = self.pods.clone();
        pods.sort_by(f64::total_cmp);
        let odd_pod = pods[pods.len() - 1] / (ODD_FACTOR * pods[(pods.len() - 1) / 2]).max(least);
        Some(rises.chain(falls).fold(odd_pod, f64::max)).filter(|suspicion| *suspicion >= LENIENCY)
    }
}

impl Difference {
    /// Returns the mark for a difference in the CPU use of `service`, if the difference is clear and still goes on.
    pub fn to_mark(&self, service: &str) -> Option<ServiceMark> {
        let kind = match self.kind {
            _ if !self.is_clear || !self.is_ongoing => return None,
            DifferenceKind::Silence => "silence",
            DifferenceKind::Fall => "fall",
            DifferenceKind::Rise if self.pod.is_some() => "pod",
            DifferenceKind::Rise => "rise",
            DifferenceKind::Growth | DifferenceKind::WarmUp => return None,
        };
        Some(ServiceMark { service: service.to_owned(), kind: kind.to_owned(), text: self.describe("CPU", "cores") })
    }
}
