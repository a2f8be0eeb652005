//! Lists what differs from usual in a service, and chooses a baseline for each difference. A comparison then judges the two.
//!
//! Most differences are episodes of the whole service. The modules `odd_pod`, `growth` and `slow_rise` find the others.

use flamelake_model::{HOUR_MS, MINUTE_MS};

use super::episode::{Episode, LASTING_MS};
use super::history::LevelHistory;
use super::level::{BaselineDeviation, Levels, PART_MIN, find_peak};
use crate::watch::TimeSpan;

/// The rise of a pod explains that of the service if it has this fraction of the excess.
pub(super) const MOST_OF_EXCESS: f64 = 0.7;
/// The level at the end of the range is the mean of this much time.
pub(super) const NOW_MS: i64 = 15 * MINUTE_MS;
/// The smallest rise of a service's cost for which a function is blamed.
pub(super) const RISE_MIN: f64 = 0.1;
/// A baseline covers an hour, or this many steps if that is longer.
const BASELINE_STEPS_MIN: i64 = 12;

/// The shape of a difference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DifferenceKind {
    /// The service sends no profiles.
    Silence,
    /// The service does almost nothing.
    Fall,
    /// The cost is higher.
    Rise,
    /// A snapshot value, such as memory in use, grows steadily.
    Growth,
    /// The cost was higher while new processes warmed up.
    WarmUp,
}

/// A period, or a pod in a period, that differs from usual.
#[derive(Clone, Debug, PartialEq)]
pub struct Difference {
    /// The shape of the difference.
    pub kind: DifferenceKind,
    /// The pod that differs, or `None` for the whole service.
    pub pod: Option<String>,
    /// The profiles of this time are the candidate of the comparison.
    pub span: TimeSpan,
    /// The time of the baseline. With `None`, the baseline is the other pods at the same time.
    pub baseline: Option<TimeSpan>,
    /// When the difference began, if that is known.
    pub since_ms: Option<i64>,
    /// The mean value in `span`. For a snapshot that still differs, the newest value.
    pub value: f64,
    /// The value that would be usual.
    pub usual: f64,
    /// Whether the difference is more than a spike.
    pub is_lasting: bool,
    /// Whether it still goes on at the end of the range.
    pub is_ongoing: bool,
    /// Whether the levels alone make it worth a lead. Otherwise it gets one only if the comparison blames a function.
    pub is_clear: bool,
}

impl Difference {
    /// Returns by how much the value exceeds the usual one.
    pub fn excess(&self) -> f64 {
        self.value - self.usual
    }

    /// Whether the difference lasts, and still goes on at the end of the range.
    pub fn is_current(&self) -> bool {
        self.is_lasting && self.is_ongoing
    }

    /// Returns the period that the chart of the whole service marks for this difference, if any.
    pub fn to_deviation(&self) -> Option<BaselineDeviation> {
        let TimeSpan { from_ms, until_ms } = self.span;
        let is_spike = !self.is_lasting;
        let is_marked = self.pod.is_none() && self.kind != DifferenceKind::Growth && (self.is_clear || is_spike);
        is_marked.then_some(BaselineDeviation { from_ms, until_ms, value: self.value, is_spike })
    }
}

impl LevelHistory {
    /// Lists what differs from usual within the range. What lasts comes first, then what still goes on, and then what is larger.
    pub fn list_differences(&self) -> Vec<Difference> {
        let episodes = self.list_episodes(&self.today.total);
        // A steady growth crosses the margin at some time, which is not a separate rise.
        let growth = self.is_state.then(|| self.find_growth()).flatten();
        let mut found = growth.map_or_else(|| self.list_unusual_episodes(&episodes), |growth| vec![growth]);
        if !found.iter().any(Difference::is_current) {
            found.extend(self.find_slow_rise(&episodes));
            found.extend(self.find_pod_that_was_always_odd());
        }
        let rank = |it: &Difference| (!it.is_lasting, !it.is_ongoing, !it.is_clear, it.kind);
        found.sort_by(|left, right| rank(left).cmp(&rank(right)).then(right.excess().total_cmp(&left.excess())));
        found
    }

    /// Whether more than one earlier day is needed: something differs today, or would differ if yesterday had not been the same.
    pub fn needs_more_days(&self) -> bool {
        let of_service = self.list_episodes(&self.today.total);
        let of_pods = self.list_rises_of_pods().into_iter().map(|rise| rise.episode);
        of_service.into_iter().chain(of_pods).any(|episode| self.is_notable(&episode))
            || self.list_differences().iter().any(|difference| difference.is_clear || difference.baseline.is_none())
    }

    /// Returns the level that is usual now, given the `differences` of this history.
    pub fn find_usual_level(&self, differences: &[Difference]) -> Option<f64> {
        let marked = differences.iter().find(|difference| difference.to_deviation().is_some());
        marked.map(|difference| difference.usual).or_else(|| self.find_last_calm_level())
    }

    /// Whether a difference is no higher than the short bursts that came before it. By chance, several such bursts can follow each other.
    pub fn is_like_earlier_bursts(&self, difference: &Difference) -> bool {
        let Some(since_ms) = difference.since_ms else { return false };
        let levels = difference.pod.as_ref().and_then(|pod| self.today.pods.get(pod)).unwrap_or(&self.today.total);
        // An earlier incident must not hide the next one.
        let mut incidents = self.list_episodes(levels);
        incidents.retain(|episode| episode.is_lasting);
        let is_earlier =
            |step: TimeSpan| step.until_ms <= since_ms && !incidents.iter().any(|it| it.span.overlaps(step));
        let earlier = levels.list_steps().filter(|(step, _)| is_earlier(*step)).filter_map(|(_, value)| value);
        difference.value <= (1.0 + PART_MIN) * find_peak(earlier)
    }

    /// Lists the unusual episodes of single pods, and those of the whole service that no pod explains.
    fn list_unusual_episodes(&self, episodes: &[Episode]) -> Vec<Difference> {
        let mut of_pods = self.list_pods_that_rose_alone();
        let mut of_service = Vec::new();
        let unusual = episodes.iter().filter(|episode| self.is_notable(episode) && !self.is_usual(episode, episodes));
        for episode in unusual {
            match of_pods.iter_mut().find(|of_pod| self.is_explained_by_pod(episode, of_pod)) {
                Some(of_pod) => of_pod.is_clear |= of_pod.is_lasting && episode.is_lasting,
                None => of_service.push(self.describe_episode(episode, episodes, &self.today.total)),
            }
        }
        [of_pods, of_service].concat()
    }

    fn is_explained_by_pod(&self, episode: &Episode, of_pod: &Difference) -> bool {
        // The level of a snapshot is the mean of the pods, so a pod's excess cannot be compared with it.
        let has_most = self.is_state || of_pod.excess() >= MOST_OF_EXCESS * episode.excess();
        !episode.is_fall && of_pod.span.overlaps(episode.span) && has_most
    }

    /// Whether an episode is in the range, and is long or steep enough to be looked at.
    pub(super) fn is_notable(&self, episode: &Episode) -> bool {
        let is_high = episode.excess() > episode.calm.margin;
        let is_large = match episode.is_fall {
            true => episode.is_lasting,
            false => is_high && (episode.is_lasting || episode.is_steep),
        };
        is_large && episode.span.overlaps(self.range)
    }

    /// `all` are the episodes of `levels`, which include `episode`.
    pub(super) fn describe_episode(&self, episode: &Episode, all: &[Episode], levels: &Levels) -> Difference {
        let from_ms = episode.span.from_ms;
        let is_ongoing = self.is_ongoing(episode.span);
        let until_ms = if is_ongoing { self.range.until_ms } else { episode.span.until_ms };
        // The last profiles before a silence may already be low, because some pods have stopped earlier. So only the end counts.
        let last_value = levels.mean(episode.span.truncate_to_last_ms(LASTING_MS));
        let kind = match (episode.is_fall, last_value) {
            (true, None) => DifferenceKind::Silence,
            (true, Some(0.0)) if self.is_from_machines => DifferenceKind::Silence,
            (true, Some(_)) => DifferenceKind::Fall,
            _ if self.follows_start(from_ms) && self.is_warm_up(episode, levels) => DifferenceKind::WarmUp,
            _ => DifferenceKind::Rise,
        };
        let size_now = last_value.filter(|_| self.is_state && is_ongoing);
        Difference {
            kind,
            pod: None,
            span: TimeSpan::new(from_ms, until_ms),
            baseline: Some(choose_calm_time(levels, all, from_ms)),
            since_ms: Some(from_ms),
            value: size_now.or(episode.value).unwrap_or_default(),
            usual: episode.calm.level,
            is_lasting: episode.is_lasting,
            is_ongoing,
            is_clear: episode.is_lasting,
        }
    }

    /// Returns a lasting rise of the whole service from `usual` to `value`, whose start is unknown.
    pub(super) fn describe_rise(
        &self,
        span: TimeSpan,
        baseline: Option<TimeSpan>,
        value: f64,
        usual: f64,
    ) -> Difference {
        Difference {
            kind: DifferenceKind::Rise,
            pod: None,
            span,
            baseline,
            since_ms: None,
            value,
            usual,
            is_lasting: true,
            is_ongoing: self.is_ongoing(span),
            is_clear: false,
        }
    }
}

/// Returns the hour before `until_ms`, or the part of it that follows the last lasting episode.
pub(super) fn choose_calm_time(levels: &Levels, episodes: &[Episode], until_ms: i64) -> TimeSpan {
    // A profile that began one step earlier can already hold some of the trouble.
    let until_ms = until_ms - levels.step_ms;
    let length_ms = HOUR_MS.max(BASELINE_STEPS_MIN * levels.step_ms);
    let first_ms = levels.lifetime().unwrap_or_default().from_ms;
    let ends_ms = episodes.iter().filter(|episode| episode.is_lasting).map(|episode| episode.span.until_ms);
    let calm_from_ms = ends_ms.filter(|end_ms| *end_ms <= until_ms - NOW_MS).fold(first_ms, i64::max);
    TimeSpan::new((until_ms - length_ms).max(calm_from_ms), until_ms)
}
