//! Finds the changes that are not about code: pods that have died, restarted, stopped working or been replaced.

use std::collections::BTreeSet;

use flamelake_model::{MINUTE_MS, SECOND_MS};

use super::window::ChangeWindow;
use super::{Candidate, Change, ChangeKind};
use crate::incident::cause::Cause;
use crate::incident::grid::{Grid, Pod, PodId};
use crate::incident::minutes::{list_known, median};
use crate::incident::{AWAY_MAX, CLEAR, MOST, REPEATS};

/// A profile arrives at most this long after its end.
const PUSH_DELAY_MS: i64 = 15 * SECOND_MS;
/// The score of a death. A cost that has more than doubled before it may be its cause, and comes first.
const DEATH_SCORE: f64 = 1.0;
/// A service or a pod has fallen behind if its work has shrunk by this factor.
const FALL_FACTOR: f64 = 3.0;
/// The score of what is ordinary, but may have set off the trouble: a deploy, or one pause in a pod's profiles.
const ORDINARY_SCORE: f64 = 0.25;

impl Grid {
    /// Lists what has happened to the pods. The grid must be of the service's main kind of measurement.
    pub fn list_changes_of_pods(&self, window: ChangeWindow) -> Vec<Candidate> {
        let pods = Pods { grid: self, window };
        [pods.find_silence_or_deploy(), pods.find_restarts(), pods.find_fall()].into_iter().flatten().collect()
    }

    /// Finds the restarts that any other kind proves. A process that dies within seconds may send a heap, but no CPU profile.
    pub fn find_proved_restarts(&self, window: ChangeWindow) -> Option<Candidate> {
        Pods { grid: self, window }.find_restarts().filter(|candidate| candidate.change.kind == ChangeKind::Restart)
    }
}

struct Pods<'a> {
    grid: &'a Grid,
    window: ChangeWindow,
}

impl Pods<'_> {
    fn to_ms(&self, minute: usize) -> i64 {
        self.grid.to_span(minute..minute).from_ms
    }

    /// Returns the first minute whose events can be those of the alert.
    fn find_first_minute(&self) -> usize {
        self.window.find_minute_of_alert(self.grid.count_minutes()).saturating_sub(AWAY_MAX)
    }

    /// Whether the next profile of a pod is overdue.
    fn is_silent(&self, pod: &Pod) -> bool {
        let begun: Vec<_> = (0..pod.totals.len()).filter(|minute| pod.totals[*minute].is_some()).collect();
        let interval = median(begun.windows(2).map(|pair| (pair[1] - pair[0]) as f64)).unwrap_or(1.0) as usize;
        let end = pod.is_profiled.iter().rposition(|it| *it).map_or(0, |last| last + 1);
        let dropped = self.grid.suppression_hints.count_dropped_max();
        self.to_ms(end + interval + dropped) + PUSH_DELAY_MS <= self.window.until_ms
    }

    fn find_silence_or_deploy(&self) -> Option<Candidate> {
        let find_end = |pods: &[(&PodId, &Pod)]| pods.iter().map(|(_, pod)| pod.life().end).max();
        let (mut silent, running): (Vec<_>, Vec<_>) = self.grid.pods.iter().partition(|(_, pod)| self.is_silent(pod));
        if running.is_empty() {
            let change =
                Change { since_ms: find_end(&silent).map(|end| self.to_ms(end)), ..self.begin(ChangeKind::Silence) };
            return Some(Candidate { change, cause: Cause::default(), score: DEATH_SCORE });
        }
        silent.retain(|(_, pod)| pod.life().end > self.find_first_minute() && self.grid.shows_gaps(pod));
        let end = find_end(&silent)?;
        // A rolling deploy starts a new pod some minutes before it ends the old one.
        let first_start =
            (end.saturating_sub(AWAY_MAX).min(self.find_first_minute())).max(self.grid.find_first_minute() + 1);
        let new: Vec<_> = running.iter().filter(|(_, pod)| pod.life().start >= first_start).collect();
        if new.len() < silent.len() {
            let change = self.begin(ChangeKind::Silence).with_pods(silent.iter().map(|(id, _)| &id.name));
            // A pod of many is more likely to have been removed on purpose.
            let share = silent.len() as f64 / (silent.len() + running.len()) as f64;
            return Some(self.score(change, end, DEATH_SCORE * share.sqrt()));
        }
        let old_versions: BTreeSet<_> = silent.iter().map(|(id, _)| &id.version).collect();
        let version = new.iter().map(|(id, _)| &id.version).find(|version| !old_versions.contains(version));
        let change = Change { version: version.cloned().unwrap_or_default(), ..self.begin(ChangeKind::Deploy) };
        let start = new.iter().map(|(_, pod)| pod.life().start).min()?;
        Some(self.score(change.with_pods(new.iter().map(|(id, _)| &id.name)), start, ORDINARY_SCORE))
    }

    fn find_restarts(&self) -> Option<Candidate> {
        let mut names = Vec::new();
        let mut breaks = Vec::new();
        let mut is_repeated = false;
        for (id, pod) in &self.grid.pods {
            let own = self.list_breaks(pod);
            names.extend((!own.is_empty()).then_some(&id.name));
            is_repeated |= own.len() > 1;
            breaks.extend(own);
        }
        let is_certain = breaks.iter().any(|(_, is_restart)| *is_restart);
        let kind = if is_certain { ChangeKind::Restart } else { ChangeKind::Interruption };
        let minutes = || breaks.iter().map(|(minute, _)| *minute);
        let size = match (is_certain, is_repeated) {
            (true, _) => DEATH_SCORE,
            (false, true) => MOST * DEATH_SCORE,
            (false, false) => ORDINARY_SCORE,
        };
        let mut candidate = self.score(self.begin(kind).with_pods(names), minutes().max()?, size);
        candidate.change.since_ms = minutes().min().map(|minute| self.to_ms(minute));
        Some(candidate)
    }

    /// Lists the recent minutes in which a pod's profiles went on after a break, each with whether that is known to be a restart.
    fn list_breaks(&self, pod: &Pod) -> Vec<(usize, bool)> {
        let pauses = pod.list_pauses_ms();
        let shows_gaps = self.grid.shows_gaps(pod);
        let is_pause = |minute: &usize| {
            shows_gaps && pod.is_profiled[*minute] && (pauses[*minute] > 0 || !pod.is_profiled[minute - 1])
        };
        let life = pod.life();
        let first = self.find_first_minute().clamp(life.start + 1, life.end.max(life.start + 1));
        let [earlier, recent] = [life.start + 1..first, first..life.end];
        // Some agents pause all the time, such as those that send nothing while idle.
        let [usual, now] = [&earlier, &recent].map(|minutes| minutes.clone().filter(is_pause).count());
        let are_usual =
            usual > REPEATS && (now * earlier.len()) as f64 <= CLEAR * CLEAR * (usual * recent.len()) as f64;
        let to_break = |minute: usize| {
            let is_restart = pod.gaps[minute].is_new_process;
            (is_restart || !are_usual && is_pause(&minute)).then_some((minute, is_restart))
        };
        recent.filter_map(to_break).collect()
    }

    /// Finds that the service, or else some pods, do only a small part of their usual work.
    fn find_fall(&self) -> Option<Candidate> {
        let least = self.grid.find_least_change();
        let find =
            |totals: &[Option<f64>]| self.window.find_step(totals, least).filter(|it| FALL_FACTOR * it.now <= it.usual);
        let running: Vec<_> = self.grid.pods.iter().filter(|(_, pod)| !self.is_silent(pod)).collect();
        let fallen: Vec<_> = running.iter().filter_map(|(id, pod)| Some((&id.name, find(&pod.totals)?))).collect();
        let (_, step) = fallen.iter().max_by(|(_, left), (_, right)| left.usual.total_cmp(&right.usual))?;
        // After a scale-out, each pod does less, and all together do the same.
        let sums = list_known(&self.grid.add_up_pods()[step.baseline.clone()]);
        let now: f64 = running.iter().filter_map(|(_, pod)| self.window.measure_last_minutes(&pod.totals)).sum();
        let is_whole = CLEAR * now <= median(sums)?;
        let has_new_pods = running.iter().any(|(_, pod)| pod.life().start >= step.baseline.end);
        if !self.grid.measure.has_running_time() || has_new_pods && !is_whole {
            return None;
        }
        let change = Change { before: step.usual, now: step.now, ..self.begin(ChangeKind::Fall) };
        let names = fallen.iter().map(|(name, _)| *name).filter(|_| fallen.len() < running.len());
        let size = (1.0 - step.now / step.usual) / (1.0 + step.repeats as f64);
        Some(self.score(change.with_pods(names), step.onset, size))
    }

    fn begin(&self, kind: ChangeKind) -> Change {
        Change { kind, ..Change::in_kind_of(self.grid) }
    }

    fn score(&self, change: Change, onset: usize, size: f64) -> Candidate {
        let onset_ms = self.to_ms(onset).min(self.window.span().until_ms - MINUTE_MS);
        let score = size * self.window.weigh_onset(onset_ms);
        Candidate { change: Change { since_ms: Some(onset_ms), ..change }, cause: Cause::default(), score }
    }
}
