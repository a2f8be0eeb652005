//! Decides what is *usual* for a service: what it does again and again, and what it did at the same time on earlier days.

use std::collections::BTreeMap;

use flamelake_model::{DAY_MS, HOUR_MS, MINUTE_MS};

use super::episode::{Episode, Episodes, FALL_FACTOR, LASTING_MS};
use super::level::{Levels, min_reportable_absolute_change};
use crate::reading::{AggregatedProfileValue, AggregationMethod};
use crate::watch::{TimeSpan, WARM_UP_MS};

/// The earlier days that are read. With these, a job that runs on working days is found on at least two of them.
pub const DAYS_AGO: [i64; 4] = [1, 2, 3, 7];
/// Something is usual if it happened on this many earlier days, or on all that have profiles. One day among several was an incident.
const DAYS_MIN: usize = 2;
/// The shortest time that is read before the range.
const BEFORE_MIN_MS: i64 = 3 * HOUR_MS;
/// A job may start this much earlier or later than on another day or in another hour.
pub(super) const JITTER_MS: i64 = 5 * MINUTE_MS;
/// Two episodes are alike if the other one has at least this fraction of the height and of the length of the first.
pub(super) const ALIKE: f64 = 0.6;
/// An episode fades if its last third has less than this fraction of the excess of its first third.
const FADED: f64 = 2.0 / 3.0;
/// The excess of a warm-up halves within this time. A lasting rise can sink more slowly by chance, for example when neighbours get calmer.
const HALVED_MS: i64 = 5 * MINUTE_MS;

/// The levels of one kind of measurement in a service, in all and for each pod.
#[derive(Clone, Debug, Default)]
pub struct ServiceLevels {
    /// The sum of all pods for a rate, and their mean for a snapshot such as memory in use.
    pub total: Levels,
    /// The levels of each pod, by its name.
    pub pods: BTreeMap<String, Levels>,
}

impl ServiceLevels {
    /// Removes the zeros that a profiler of a machine reports before the service has started, and outside the life of each pod. The zeros
    /// after the service's last cost stay, because they show that it has stopped.
    pub fn trim_to_lifetimes(&mut self) {
        self.total.begin_at_first_cost();
        for pod in self.pods.values_mut() {
            pod.begin_at_first_cost();
            pod.end_at_last_cost();
        }
    }
}

/// The levels of one kind of measurement in a range, in the hours before it, and on earlier days.
#[derive(Clone, Debug, Default)]
pub struct LevelHistory {
    /// The requested range, without the part that is in the future.
    pub range: TimeSpan,
    /// The unit of the values, such as `cores`.
    pub value_unit: String,
    /// The smallest change of a value that is worth reporting.
    pub least_change: f64,
    /// Whether the values are snapshots, such as memory in use.
    pub is_state: bool,
    /// Whether profilers of machines have sent the profiles. A service without profiles is then idle, which is a level of 0.
    pub is_from_machines: bool,
    /// The levels in the range and in the hours before it.
    pub today: ServiceLevels,
    /// The levels of the last hours in finer steps, if those of `today` are too long to show a young growth.
    pub recent: Option<ServiceLevels>,
    /// The levels of each earlier day that has profiles, by how many days ago it was. Their times are shifted to today.
    pub days: BTreeMap<i64, ServiceLevels>,
    /// When new versions began to run.
    pub releases_ms: Vec<i64>,
}

/// An episode in which one pod was above its calm level.
#[derive(Clone, Copy, Debug)]
pub(super) struct PodRise<'a> {
    pub(super) pod: &'a str,
    pub(super) episode: Episode,
}

/// How the cost of one function went, in the period for which a comparison has named it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FunctionCourse {
    /// It rose, as it usually does.
    Usual,
    /// It rose when processes started, and has been falling since.
    WarmUp,
    /// It rose, which is not usual.
    Unusual {
        /// When it rose.
        since_ms: i64,
        /// Whether a process or a version had just started then.
        follows_start: bool,
    },
    /// Its own series shows no clear rise.
    Unclear,
}

/// Returns the time that is read for today: the range, and the hours before it.
pub fn extend_to_hours_before(range: TimeSpan) -> TimeSpan {
    TimeSpan::new(range.from_ms - range.length_ms().clamp(BEFORE_MIN_MS, DAY_MS), range.until_ms)
}

/// Returns the time that is read once more in steps of a minute, if a snapshot's steps of `step_ms` are too long to show a young growth.
pub fn choose_recent_time(range: TimeSpan, step_ms: i64) -> Option<TimeSpan> {
    (step_ms > 2 * MINUTE_MS).then(|| extend_to_hours_before(range.truncate_to_last_ms(HOUR_MS)))
}

/// Returns the time that is read for an earlier day. A range of more than a day has its earlier days within itself, and gets `None`.
pub fn choose_time_of_earlier_day(range: TimeSpan, days_ago: i64) -> Option<TimeSpan> {
    let today = extend_to_hours_before(range);
    (range.length_ms() <= DAY_MS)
        .then(|| TimeSpan::new(today.from_ms, today.until_ms + JITTER_MS).shifted(-days_ago * DAY_MS))
}

impl LevelHistory {
    /// Takes the unit and the kind of the values from the `total` of some of the profiles. `is_cpu_time` says whether they are
    /// judged as CPU time, whatever their unit.
    pub fn set_measure(&mut self, total: &AggregatedProfileValue, is_cpu_time: bool) {
        self.least_change = min_reportable_absolute_change(if is_cpu_time { "cores" } else { &total.value_unit });
        self.value_unit.clone_from(&total.value_unit);
        self.is_state = total.measure == AggregationMethod::Average;
    }

    /// Whether the service has any profiles before the range.
    pub fn has_past(&self) -> bool {
        !self.days.is_empty() || self.today.total.lifetime().is_some_and(|life| life.from_ms < self.range.from_ms)
    }

    /// Returns the mean in `span`, divided by the mean in `baseline`. It is 1 if either has no cost.
    pub fn measure_growth(&self, baseline: TimeSpan, span: TimeSpan) -> f64 {
        measure_growth(&self.today.total, baseline, span).unwrap_or(1.0)
    }

    /// Says how the cost went in `span`, if this is the history of a single function. With a `pod`, only that pod counts.
    pub fn follow_function(&self, span: TimeSpan, pod: Option<&str>) -> FunctionCourse {
        let own_levels = pod.and_then(|pod| self.today.pods.get(pod));
        let levels = own_levels.unwrap_or(&self.today.total);
        let episodes = self.list_episodes(levels);
        let weigh = |episode: &&Episode| episode.excess() * episode.span.intersection(span).length_ms() as f64;
        let largest = episodes.iter().max_by(|left, right| weigh(left).total_cmp(&weigh(right)));
        let Some(episode) = largest.filter(|episode| weigh(episode) > 0.0) else { return FunctionCourse::Unclear };
        let is_usual = match own_levels {
            Some(_) => self.is_usual_for_pods(episode, &self.list_rises_of_pods()),
            None => self.is_usual(episode, &episodes),
        };
        let follows_start = self.follows_start(episode.span.from_ms);
        match () {
            () if is_usual => FunctionCourse::Usual,
            () if follows_start && self.is_warm_up(episode, levels) => FunctionCourse::WarmUp,
            () => FunctionCourse::Unusual { since_ms: episode.span.from_ms, follows_start },
        }
    }

    /// Whether an episode of the whole service is usual. `all` are its episodes of today.
    pub(super) fn is_usual(&self, episode: &Episode, all: &[Episode]) -> bool {
        self.recurs(episode, all) || self.holds_on_earlier_days(|day| has_episode_like(&day.total, episode))
    }

    /// Whether an episode of one pod is usual. A job can run on another pod each time, so `all` are the episodes of all pods.
    pub(super) fn is_usual_for_pods(&self, episode: &Episode, all: &[PodRise<'_>]) -> bool {
        self.recurs(episode, &Vec::from_iter(all.iter().map(|rise| rise.episode)))
            || self.holds_on_earlier_days(|day| day.pods.values().any(|pod| has_episode_like(pod, episode)))
    }

    pub(super) fn holds_on_earlier_days(&self, holds: impl Fn(&ServiceLevels) -> bool) -> bool {
        self.days.values().filter(|day| holds(day)).count() >= self.days.len().clamp(1, DAYS_MIN)
    }

    pub(super) fn list_episodes(&self, levels: &Levels) -> Vec<Episode> {
        Episodes::find(levels, self.least_change).all
    }

    /// Returns the calm level of the whole service at the end of the range. `None` if there are too few profiles.
    pub(super) fn find_last_calm_level(&self) -> Option<f64> {
        Episodes::find(&self.today.total, self.least_change).last_level
    }

    pub(super) fn list_rises_of_pods(&self) -> Vec<PodRise<'_>> {
        let mut rises = Vec::new();
        for (pod, levels) in &self.today.pods {
            let episodes = self.list_episodes(levels).into_iter().filter(|episode| !episode.is_fall);
            rises.extend(episodes.map(|episode| PodRise { pod, episode }));
        }
        rises
    }

    /// Whether episodes like this one have come again and again since the history began, or one came a whole number of hours ago.
    fn recurs(&self, episode: &Episode, all: &[Episode]) -> bool {
        let is_alike = |other: &&Episode| {
            !other.span.overlaps(episode.span)
                && other.is_fall == episode.is_fall
                && other.excess().abs() >= ALIKE * episode.excess().abs()
                && (other.span.length_ms() + self.today.total.step_ms) as f64 >= ALIKE * episode.span.length_ms() as f64
        };
        let mut starts_ms = Vec::from_iter(all.iter().filter(is_alike).map(|other| other.span.from_ms));
        let is_hourly = |start_ms: &i64| {
            let distance_ms = (episode.span.from_ms - start_ms).abs() + MINUTE_MS;
            distance_ms >= HOUR_MS && distance_ms % HOUR_MS <= 2 * MINUTE_MS
        };
        // A heap that has been as high before, and has come down again, fills and is collected in turns.
        let saws = self.is_state && !episode.is_fall && !starts_ms.is_empty();
        if saws || starts_ms.iter().any(is_hourly) {
            return true;
        }
        starts_ms.push(episode.span.from_ms);
        starts_ms.sort_unstable();
        // Several pods that run the same job at once are one occurrence.
        starts_ms.dedup_by(|later, earlier| *later - *earlier <= MINUTE_MS);
        let ([first_ms, _, .., last_ms], Some(life)) = (&starts_ms[..], self.today.total.lifetime()) else {
            return false;
        };
        // Trouble that comes and goes also repeats itself, but only after a long calm time.
        let spacing_ms = (last_ms - first_ms) / (starts_ms.len() as i64 - 1);
        first_ms - life.from_ms <= (3 * spacing_ms).max(life.length_ms() / 3)
    }

    /// Lists when pods or versions started, apart from those with which the history begins.
    pub(super) fn list_starts_ms(&self) -> impl Iterator<Item = i64> {
        let first_ms = self.today.total.lifetime().unwrap_or_default().from_ms;
        let of_pods = self.today.pods.values().filter_map(Levels::lifetime).map(|life| life.from_ms);
        of_pods.chain(self.releases_ms.iter().copied()).filter(move |start_ms| *start_ms > first_ms + MINUTE_MS)
    }

    pub(super) fn follows_start(&self, at_ms: i64) -> bool {
        let slack_ms = MINUTE_MS.max(self.today.total.step_ms);
        self.list_starts_ms().any(|start_ms| (start_ms - slack_ms..=start_ms + 2 * slack_ms).contains(&at_ms))
    }

    /// Whether an episode fades, within the time that the newest processes need to warm up.
    pub(super) fn is_warm_up(&self, episode: &Episode, levels: &Levels) -> bool {
        let TimeSpan { from_ms, until_ms } = episode.span;
        let is_young = self.list_starts_ms().any(|start_ms| (start_ms..=start_ms + WARM_UP_MS).contains(&until_ms));
        let third_ms = (episode.span.length_ms() / 3).max(levels.step_ms);
        let excess_from =
            |from_ms| levels.mean(TimeSpan::new(from_ms, from_ms + third_ms)).map(|mean| mean - episode.calm.level);
        // The first step is left out, because the new processes ran for only a part of it.
        let thirds = excess_from(from_ms + levels.step_ms).zip(excess_from(until_ms - third_ms));
        let halvings = (episode.span.length_ms() - third_ms) as f64 / HALVED_MS as f64;
        is_young && thirds.is_some_and(|(first, last)| last < FADED.min(0.5_f64.powf(halvings)) * first)
    }

    /// Whether a period still goes on at the end of the range. The newest steps may lack the profiles of some pods.
    pub fn is_ongoing(&self, span: TimeSpan) -> bool {
        span.until_ms >= self.range.until_ms - (LASTING_MS / 2).max(2 * self.today.total.step_ms)
    }
}

pub(super) fn measure_growth(levels: &Levels, baseline: TimeSpan, span: TimeSpan) -> Option<f64> {
    Some(levels.mean(span)? / levels.mean(baseline).filter(|mean| *mean > 0.0)?)
}

/// Returns the highest mean of `levels` in `span`, or in a span that is a little earlier or later.
pub(super) fn find_highest_mean_near(levels: &Levels, span: TimeSpan) -> Option<f64> {
    let steps = JITTER_MS / levels.step_ms.max(1);
    (-steps..=steps).filter_map(|by| levels.mean(span.shifted(by * levels.step_ms))).reduce(f64::max)
}

/// Whether the `levels` of an earlier day did the same as today's at the time of `episode`.
fn has_episode_like(levels: &Levels, episode: &Episode) -> bool {
    if episode.is_fall {
        let end = levels.mean(episode.span.truncate_to_last_ms(LASTING_MS));
        return end.is_none_or(|mean| mean * FALL_FACTOR / 2.0 <= episode.calm.level);
    }
    let Some(during) = find_highest_mean_near(levels, episode.span) else { return false };
    let wanted = ALIKE * episode.excess();
    let high = episode.calm.level + wanted;
    // A day that was already as high long before had another cause, such as an incident.
    match levels.mean(TimeSpan::new(episode.span.from_ms - 4 * JITTER_MS, episode.span.from_ms - JITTER_MS)) {
        Some(before) => during - before >= wanted || before < high && during >= high,
        None => during >= high,
    }
}
