//! Decides whether an incident is over when the detector no longer reports it (docs/design/life.md#the-end).
//!
//! The detector's silence proves nothing, because a long incident becomes its own baseline.

use flamelake_model::{DAY_MS, HOUR_MS, MINUTE_MS};
use serde::{Deserialize, Serialize};

use super::grid::{Grid, Pod, PodId};
use super::minutes::{list_known, list_runs};
use super::verdict::{Symptom, Verdict};
use crate::finding::{Ending, Finding, TroubleKind};

/// The test reads this time. It holds two profiles even of a process that sends every five minutes.
pub const RECOVERY_WINDOW_MS: i64 = 10 * MINUTE_MS;
/// The detector would not find an old incident again, so each such part of its age requires one calm minute.
const AGE_PER_CALM_MINUTE_MS: i64 = 10 * MINUTE_MS;
/// More calm minutes would only delay the end.
const CALM_MINUTES_MAX: i64 = 3;
/// A service works again with this share of its usual cost. That is twice the share at which it has fallen, so the two do not alternate.
const WORKING_SHARE: f64 = 0.2;
/// After a day, every shift of a team has seen the finding.
const NORMAL_AFTER_MS: i64 = DAY_MS;
/// A heap that has not climbed for this long has levelled off.
const CLIMB_NORMAL_AFTER_MS: i64 = 30 * MINUTE_MS;
/// The detector keeps reporting a fall that earlier days lack. Without such days, the busy time may have been the exception.
const FALL_NORMAL_AFTER_MS: i64 = 3 * HOUR_MS;
/// Pods that have sent nothing for this long, while other services do, are not just restarting.
const GONE_AFTER_MS: i64 = 3 * HOUR_MS;

/// What the profiles must show before an incident is over. It is stored with the finding.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RecoveryTest {
    /// The kind of measurement to read, such as `cpu`.
    pub measurement: String,
    /// The function whose cost is tested. `None` for the total.
    pub function: Option<String>,
    goal: Goal,
    /// Where the affected pods run, if the trouble has one location.
    location: Option<Vec<String>>,
    /// The affected pods. Empty if most are.
    pods: Vec<String>,
    is_from_machines: bool,
    /// When the trouble becomes the new normal, unless the detector reports it again.
    normal_ms: Option<i64>,
    /// The last restart that the detector has seen. The one measurement of the test may not show it.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_break_ms: Option<i64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Goal {
    /// The service sends profiles.
    #[default]
    Profiles,
    NoGaps,
    /// All pods together cost at least this much.
    Above(f64),
    /// Each pod costs less than this.
    Below(f64),
}

/// What has arrived in the last minutes.
#[derive(Clone, Copy, Debug)]
pub struct RecentProfiles<'a> {
    /// The end of these minutes.
    pub until_ms: i64,
    /// The test's measurement and function, if the service still has that measurement.
    pub grid: Option<&'a Grid>,
    /// Whether the service has sent any profile.
    pub is_service_heard: bool,
    /// Whether any service of its tenant has.
    pub is_tenant_heard: bool,
}

/// The result of a [`RecoveryTest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecoveryStatus {
    /// The profiles still show the trouble.
    Lasts,
    /// They show neither the trouble nor its end.
    Unknown,
    /// The trouble has ended.
    Over(Ending),
}

impl RecoveryTest {
    /// Creates the test for the fault that `verdict` reports.
    pub fn new(verdict: &Verdict) -> Self {
        let intervals = verdict.compared.as_ref().map(|(_, intervals)| intervals);
        // The collector is a group of functions, so it has no costs under its own name.
        let is_of_total = verdict.cause.is_collector || verdict.cause.function.is_empty();
        let [before, now] = match intervals.filter(|_| is_of_total) {
            Some([before, now]) => [before.total, now.total],
            None => [verdict.before, verdict.now],
        };
        let halfway = Goal::Below(f64::midpoint(before * verdict.work.max(1.0), now).min(now));
        let (goal, normal_after_ms) = match verdict.symptom {
            Symptom::Silence => (Goal::Profiles, NORMAL_AFTER_MS),
            Symptom::Breaks(_) => (Goal::NoGaps, NORMAL_AFTER_MS),
            Symptom::Fall => (Goal::Above(WORKING_SHARE * before), FALL_NORMAL_AFTER_MS),
            Symptom::Climb => (halfway, CLIMB_NORMAL_AFTER_MS),
            _ => (halfway, NORMAL_AFTER_MS),
        };
        Self {
            measurement: verdict.measure.kind.clone(),
            function: (goal == halfway && !is_of_total).then(|| verdict.cause.function.clone()),
            goal,
            location: verdict.extent.location.clone(),
            pods: verdict.pods.clone(),
            is_from_machines: verdict.is_from_machines,
            normal_ms: Some(verdict.span.until_ms + normal_after_ms),
            last_break_ms: verdict.last_break_ms,
        }
    }

    /// Keeps the goal of an `earlier` test of the same cost if that is stricter. A trouble that got worse is not over at its first level.
    pub fn keep_stricter_goal(&mut self, earlier: &Self) {
        let is_same_cost = self.measurement == earlier.measurement && self.function == earlier.function;
        if let (Goal::Below(own), Goal::Below(other), true) = (self.goal, earlier.goal, is_same_cost) {
            self.goal = Goal::Below(own.min(other));
        }
    }

    /// Decides how the trouble of an open `incident` stands.
    pub fn judge(&self, incident: &Finding, recent: RecentProfiles<'_>) -> RecoveryStatus {
        let is_normal = recent.until_ms >= self.normal_ms.unwrap_or(incident.found_ms + NORMAL_AFTER_MS);
        let is_long_away = recent.is_tenant_heard && recent.until_ms >= incident.seen_ms + GONE_AFTER_MS;
        match self.observe(incident, recent) {
            RecoveryStatus::Lasts if is_normal => RecoveryStatus::Over(Ending::NewNormal),
            RecoveryStatus::Unknown if is_long_away || recent.until_ms >= incident.seen_ms + NORMAL_AFTER_MS => {
                RecoveryStatus::Over(Ending::PodsGone)
            }
            recovery_status => recovery_status,
        }
    }

    /// Returns when the trouble ended, after [`Self::judge`] has found the `ending`. That can be minutes before the check.
    pub fn find_end_ms(&self, incident: &Finding, recent: RecentProfiles<'_>, ending: Ending) -> i64 {
        let from_profiles = |grid: &Grid| {
            let affected: Vec<_> =
                grid.pods.iter().filter(|(id, _)| self.is_affected(id)).map(|(_, pod)| pod).collect();
            let last = (0..grid.count_minutes()).rfind(|minute| match ending {
                Ending::PodsGone => affected.iter().any(|pod| pod.is_profiled[*minute]),
                _ => self.shows_trouble(&affected, *minute),
            });
            last.map(|minute| grid.to_span(minute..minute + 1).until_ms)
        };
        let end_ms = match (ending, recent.grid.and_then(from_profiles)) {
            (Ending::NewNormal, _) => recent.until_ms,
            (_, Some(end_ms)) => end_ms,
            (Ending::PodsGone, None) => incident.seen_ms,
            (Ending::Recovered, None) => {
                self.last_break_ms.or(recent.grid.map(|grid| grid.span.from_ms)).unwrap_or(incident.seen_ms)
            }
        };
        self.last_break_ms.into_iter().fold(end_ms.max(incident.since_ms), i64::max)
    }

    fn is_affected(&self, id: &PodId) -> bool {
        self.is_peer(id) && (self.pods.is_empty() || self.pods.contains(&id.name))
    }

    fn is_peer(&self, id: &PodId) -> bool {
        self.location.as_ref().is_none_or(|location| *location == id.location)
    }

    /// Whether the `affected` pods missed the goal in one minute.
    fn shows_trouble(&self, affected: &[&Pod], minute: usize) -> bool {
        let cost = |pod: &&Pod| match &self.function {
            Some(function) => pod.list_costs(function)[minute],
            None => pod.totals[minute],
        };
        let mut costs = affected.iter().filter_map(cost);
        let is_back_later = |pod: &&Pod| pod.is_profiled[minute..].contains(&true);
        match self.goal {
            Goal::Profiles => affected.iter().all(|pod| !pod.is_profiled[minute]) && affected.iter().any(is_back_later),
            Goal::NoGaps => affected.iter().any(|pod| !pod.is_profiled[minute] && is_back_later(pod)),
            Goal::Above(least) => costs.reduce(|sum, one| sum + one).is_some_and(|sum| sum < least),
            Goal::Below(limit) => costs.any(|cost| cost >= limit),
        }
    }

    fn observe(&self, incident: &Finding, recent: RecentProfiles<'_>) -> RecoveryStatus {
        let pods = recent.grid.iter().flat_map(|grid| &grid.pods);
        let peers = pods.filter(|(id, _)| self.is_peer(id));
        let running: Vec<_> = peers.filter(|(_, pod)| pod.is_running()).collect();
        let affected = running.iter().filter(|(id, _)| self.is_affected(id));
        let affected: Vec<_> = affected.map(|(_, pod)| *pod).collect();
        // Agents leave out an empty profile of waits, and the profiler of a machine leaves out an idle process.
        let is_absence_zero = self.is_from_machines && recent.is_tenant_heard
            || incident.trouble == TroubleKind::Waiting && recent.is_service_heard;
        let age_ms = recent.until_ms - incident.since_ms;
        let calm_minutes = (age_ms / AGE_PER_CALM_MINUTE_MS).clamp(1, CALM_MINUTES_MAX) as usize;

        let has_recovered = match self.goal {
            Goal::Profiles => recent.is_service_heard,
            Goal::Below(_) if affected.is_empty() && is_absence_zero => true,
            _ if running.is_empty() => return RecoveryStatus::Unknown,
            _ if affected.is_empty() => return RecoveryStatus::Over(Ending::PodsGone),
            // An idle process has gaps too, so the restarts are over when the detector no longer finds them.
            Goal::NoGaps if self.is_from_machines => true,
            Goal::NoGaps => affected.iter().all(|pod| list_runs(pod.is_profiled.iter().copied()).len() == 1),
            Goal::Above(least) => affected.iter().flat_map(|pod| self.list_last_costs(pod, 1)).sum::<f64>() >= least,
            Goal::Below(limit) => {
                affected.iter().flat_map(|pod| self.list_last_costs(pod, calm_minutes)).all(|cost| cost < limit)
            }
        };
        if has_recovered { RecoveryStatus::Over(Ending::Recovered) } else { RecoveryStatus::Lasts }
    }

    fn list_last_costs(&self, pod: &Pod, count: usize) -> impl Iterator<Item = f64> {
        let costs = match &self.function {
            Some(function) => list_known(&pod.list_costs(function)),
            None => list_known(&pod.totals),
        };
        costs.into_iter().rev().take(count)
    }
}

#[cfg(test)]
mod tests;
