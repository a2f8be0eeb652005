//! Lists what differs from usual in a service, and chooses a baseline for each difference. A comparison then judges the two.

use flamelake_model::{DAY_MS, HOUR_MS, MINUTE_MS};

use super::episode::{BUSY_FACTOR, Episode, Episodes, FALL_FACTOR, LASTING_MS};
use super::history::{ALIKE, JITTER_MS, LevelHistory, ServiceLevels, find_highest_mean_near, measure_growth};
use super::level::{BaselineDeviation, Levels, PART_MIN, SteadyGrowth, median, min_reportable_absolute_change};
use crate::watch::{TimeSpan, WARM_UP_MS};

/// A pod is odd whatever its code does if it costs this multiple of what is expected of it.
pub(super) const ODD_FACTOR: f64 = 2.0;
/// The rise of a pod explains that of the service if it has this fraction of the excess.
pub(super) const MOST_OF_EXCESS: f64 = 0.7;
/// Only the largest rises of pods are examined.
const POD_RISES_MAX: usize = 20;
/// The level at the end of the range is the mean of this much time.
const NOW_MS: i64 = 15 * MINUTE_MS;
/// The smallest rise of a service's cost for which a function is blamed.
pub(super) const RISE_MIN: f64 = 0.1;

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
    /// The mean value in `span`.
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

    /// Returns the period that the chart of the whole service marks for this difference, if any.
    pub fn to_deviation(&self) -> Option<BaselineDeviation> {
        let TimeSpan { from_ms, until_ms } = self.span;
        let is_marked =
            self.pod.is_none() && self.kind != DifferenceKind::Growth && (self.is_clear || !self.is_lasting);
        is_marked.then_some(BaselineDeviation { from_ms, until_ms, value: self.value, is_spike: !self.is_lasting })
    }
}

impl LevelHistory {
    /// Lists what differs from usual within the range. What lasts comes first, then what still goes on, and then what is larger.
    pub fn list_differences(&self) -> Vec<Difference> {
        let episodes = Episodes::find(&self.today.total, &self.value_unit).all;
        let mut found = self.list_odd_pods();
        for episode in episodes.iter().filter(|episode| self.is_notable(episode) && !self.is_usual(episode, &episodes))
        {
            let is_of_pod = |odd: &Difference| {
                let share = if self.is_state { 0.0 } else { MOST_OF_EXCESS };
                !episode.is_fall && odd.span.overlaps(episode.span) && odd.excess() >= share * episode.excess()
            };
            match found.iter_mut().find(|odd| odd.pod.is_some() && is_of_pod(odd)) {
                Some(odd) => odd.is_clear |= odd.is_lasting && episode.is_lasting,
                None => found.push(self.describe_episode(episode, &episodes, &self.today.total)),
            }
        }
        if self.is_state {
            let growth = self.find_growth();
            // A steady growth crosses the margin at some time, which is not a separate rise.
            found.retain(|_| growth.is_none());
            found.extend(growth);
        }
        if !found.iter().any(|difference| difference.is_ongoing && difference.is_lasting) {
            let has_usual_episode = episodes.last().is_some_and(|last| last.is_lasting && self.is_ongoing(last.span));
            let since_long = self.compare_with_earlier_days().filter(|_| !has_usual_episode);
            found.extend(since_long.or_else(|| self.find_small_rise(&episodes)));
            found.extend(self.compare_with_peers());
        }
        found.sort_by(|left, right| {
            let rank = |it: &Difference| (!it.is_lasting, !it.is_ongoing, !it.is_clear, it.kind);
            rank(left).cmp(&rank(right)).then(right.excess().total_cmp(&left.excess()))
        });
        found
    }

    /// Whether more than one earlier day is needed: something differs today, or would differ if yesterday had not been the same.
    pub fn needs_more_days(&self) -> bool {
        let episodes = Episodes::find(&self.today.total, &self.value_unit).all;
        let of_pods = self.list_rises_of_pods().into_iter().map(|(_, episode)| episode);
        episodes.into_iter().chain(of_pods).any(|episode| self.is_notable(&episode))
            || self.list_differences().iter().any(|difference| difference.is_clear || difference.baseline.is_none())
    }

    /// Returns the level that is usual now, given the `differences` of this history.
    pub fn find_usual_level(&self, differences: &[Difference]) -> Option<f64> {
        let marked = differences.iter().find(|difference| difference.to_deviation().is_some());
        marked
            .map(|difference| difference.usual)
            .or_else(|| Episodes::find(&self.today.total, &self.value_unit).last_level)
    }

    fn is_notable(&self, episode: &Episode) -> bool {
        let is_high = episode.excess() > episode.calm.margin;
        episode.span.overlaps(self.range)
            && if episode.is_fall { episode.is_lasting } else { is_high && (episode.is_lasting || episode.is_steep) }
    }

    /// `all` are the episodes of `levels`, which include `episode`.
    fn describe_episode(&self, episode: &Episode, all: &[Episode], levels: &Levels) -> Difference {
        let is_ongoing = self.is_ongoing(episode.span);
        // The last profiles before a silence may already be low, because some pods have stopped earlier.
        let is_silent = levels.mean(episode.span.truncate_to_last_ms(LASTING_MS)).is_none();
        let kind = match () {
            () if episode.is_fall && is_silent => DifferenceKind::Silence,
            () if episode.is_fall => DifferenceKind::Fall,
            () if self.follows_start(episode.span.from_ms) && self.is_warm_up(episode, levels) => {
                DifferenceKind::WarmUp
            }
            () => DifferenceKind::Rise,
        };
        let until_ms = if is_ongoing { self.range.until_ms } else { episode.span.until_ms };
        Difference {
            kind,
            pod: None,
            span: TimeSpan::new(episode.span.from_ms, until_ms),
            baseline: Some(choose_calm_time(levels, all, episode.span.from_ms)),
            since_ms: Some(episode.span.from_ms),
            value: episode.value.unwrap_or_default(),
            usual: episode.calm.level,
            is_lasting: episode.is_lasting,
            is_ongoing,
            is_clear: episode.is_lasting,
        }
    }

    /// Lists the pods that rose while the others did not.
    fn list_odd_pods(&self) -> Vec<Difference> {
        let rises = self.list_rises_of_pods();
        let episodes = Vec::from_iter(rises.iter().map(|(_, episode)| *episode));
        let mut notable = Vec::from_iter(rises.iter().filter(|(_, episode)| self.is_notable(episode)));
        notable.sort_by(|(_, left), (_, right)| {
            right.is_lasting.cmp(&left.is_lasting).then(right.excess().total_cmp(&left.excess()))
        });
        let mut found = Vec::<Difference>::new();
        for (name, episode) in notable.into_iter().take(POD_RISES_MAX) {
            let levels = &self.today.pods[*name];
            let own_episodes = Vec::from_iter(rises.iter().filter(|(pod, _)| pod == name).map(|(_, episode)| *episode));
            let rise = self.describe_episode(episode, &own_episodes, levels);
            let Some(expected) = self.expect_from_peers(name, &rise) else { continue };
            let is_odd = rise.value > expected + episode.calm.margin.max(PART_MIN * expected);
            if is_odd && rise.kind == DifferenceKind::Rise && !self.is_usual_for_pods(episode, &episodes) {
                let is_large = rise.excess() >= BUSY_FACTOR * min_reportable_absolute_change(&self.value_unit);
                let is_clear = rise.is_lasting && is_large && rise.value >= ODD_FACTOR * expected;
                found.push(Difference { pod: Some((*name).to_owned()), is_clear, ..rise });
            }
        }
        found
    }

    /// Returns what a pod would cost if it had grown like the others. `None` if it has no peers, or has taken over the work of one, as a new
    /// leader does.
    fn expect_from_peers(&self, name: &str, rise: &Difference) -> Option<f64> {
        let before = rise.baseline?.truncate_to_last_ms(NOW_MS);
        let peers = || self.today.pods.iter().filter(|(other, _)| *other != name).map(|(_, levels)| levels);
        let has_handed_over = |peer: &Levels| {
            let former = peer.mean(before).unwrap_or_default();
            former >= ALIKE * rise.value && former - peer.mean(rise.span).unwrap_or_default() >= ALIKE * rise.excess()
        };
        let growths = Vec::from_iter(peers().filter_map(|peer| measure_growth(peer, before, rise.span)));
        // Peers without any cost, such as pods that do not wait, have not grown either.
        let growth = if growths.is_empty() { 1.0 } else { median(&growths).max(1.0) };
        let has_peers = peers().any(|peer| peer.mean(rise.span).and(peer.mean(before)).is_some());
        (has_peers && !peers().any(has_handed_over)).then_some(rise.usual * growth)
    }

    /// Finds a pod that has always cost far more than the others. A pod that has done so for hours, or on earlier days, has a role of its own.
    fn compare_with_peers(&self) -> Option<Difference> {
        let now = self.range.truncate_to_last_ms(JITTER_MS);
        let (name, value, usual) = find_costliest_pod(&self.today, now)?;
        let life = self.today.pods[name].lifetime()?;
        let is_odd = |value: f64, usual: f64| {
            value >= ODD_FACTOR * usual
                && value - usual >= BUSY_FACTOR * min_reportable_absolute_change(&self.value_unit)
        };
        let had_odd_pod = |levels: &ServiceLevels, span| {
            find_costliest_pod(levels, span).is_some_and(|(_, value, usual)| value > (1.0 + PART_MIN) * usual)
        };
        let before_its_start = TimeSpan::new(life.from_ms - NOW_MS - JITTER_MS, life.from_ms - JITTER_MS);
        let has_role = had_odd_pod(&self.today, before_its_start)
            || self.holds_on_earlier_days(|day| had_odd_pod(day, now))
            || self.days.is_empty() && life.length_ms() > 2 * HOUR_MS;
        let span = TimeSpan::new(life.from_ms + WARM_UP_MS - JITTER_MS, self.range.until_ms).intersection(self.range);
        let was_always_odd =
            self.today.pods[name].mean(TimeSpan::new(span.from_ms, span.from_ms + JITTER_MS))? >= ALIKE * value;
        let difference = Difference {
            pod: Some(name.to_owned()),
            baseline: None,
            ..self.describe_ongoing(span, span, value, usual)
        };
        (is_odd(value, usual) && was_always_odd && life.length_ms() >= WARM_UP_MS && !has_role && !self.is_state)
            .then_some(difference)
    }

    /// Finds a difference that is older than today's history, by the same time on earlier days.
    fn compare_with_earlier_days(&self) -> Option<Difference> {
        let now = self.range.truncate_to_last_ms(NOW_MS);
        let least = min_reportable_absolute_change(&self.value_unit);
        let level_of = |(days_ago, day): (&i64, &ServiceLevels)| (*days_ago, find_highest_mean_near(&day.total, now));
        let mut days = Vec::from_iter(self.days.iter().map(level_of));
        days.sort_by(|left, right| right.1.unwrap_or_default().total_cmp(&left.1.unwrap_or_default()));
        let (kind, (days_ago, usual)) = match self.today.total.mean(now) {
            // The highest of several days may have had an incident.
            Some(value) if days.last()?.1.is_some_and(|lowest| value > lowest) => {
                (DifferenceKind::Rise, days[1.min(days.len() - 1)])
            }
            Some(_) if days.len() > 1 => (DifferenceKind::Fall, *days.last()?),
            None if self.today.total.lifetime().is_none() => (DifferenceKind::Silence, *days.last()?),
            _ => return None,
        };
        let value = self.today.total.mean(now).unwrap_or_default();
        let usual = usual?;
        let differs = match kind {
            DifferenceKind::Rise => value - usual > (PART_MIN * usual).max(least),
            DifferenceKind::Fall => value * FALL_FACTOR <= usual && usual >= BUSY_FACTOR * least,
            _ => true,
        };
        // A single burst can double the mean of a quiet service.
        let is_steady =
            kind != DifferenceKind::Rise || median(&self.today.total.list_values(now)) > (1.0 + PART_MIN) * usual;
        let difference = self.describe_ongoing(now, now.shifted(-days_ago * DAY_MS), value, usual);
        (differs && is_steady).then_some(Difference { kind, is_clear: true, ..difference })
    }

    /// Finds the most likely start of a rise that is too small for an episode. One function can still have grown a lot.
    fn find_small_rise(&self, episodes: &[Episode]) -> Option<Difference> {
        let levels = &self.today.total;
        let life = levels.lifetime().filter(|life| self.is_ongoing(*life) && !self.is_state)?;
        let starts = TimeSpan::new(self.range.from_ms.max(life.from_ms + LASTING_MS), life.until_ms - LASTING_MS);
        let describe = |from_ms: i64| {
            let span = TimeSpan::new(from_ms, self.range.until_ms);
            let baseline = choose_calm_time(levels, episodes, from_ms);
            let [value, usual] = [span, baseline].map(|span| median(&levels.list_values(span)));
            let steps = [span, baseline].map(|span| levels.slice(span).len().max(1) as f64);
            // The start is chosen as for a t-test: the clearest rise is large, and has many steps on both sides.
            let clarity = (levels.mean(span)? - levels.mean(baseline)?) / (1.0 / steps[0] + 1.0 / steps[1]).sqrt();
            Some((
                clarity,
                Difference { since_ms: Some(from_ms), ..self.describe_ongoing(span, baseline, value, usual) },
            ))
        };
        let candidates = levels
            .list_steps()
            .filter(|(step, _)| step.overlaps(starts))
            .filter_map(|(step, _)| describe(step.from_ms));
        let (_, rise) = candidates.max_by(|left, right| left.0.total_cmp(&right.0))?;
        (rise.excess() >= (RISE_MIN * rise.usual).max(min_reportable_absolute_change(&self.value_unit))).then_some(rise)
    }

    /// Finds a steady growth of a snapshot value. If only a few pods grow, it is that of the fastest.
    fn find_growth(&self) -> Option<Difference> {
        let detect = |levels: &Levels| SteadyGrowth::detect(&levels.list_values(self.range), &self.value_unit);
        let is_running = |levels: &Levels| levels.lifetime().is_some_and(|life| self.is_ongoing(life));
        let running = Vec::from_iter(self.today.pods.iter().filter(|(_, levels)| is_running(levels)));
        let growing =
            Vec::from_iter(running.iter().filter_map(|(name, levels)| Some((*name, *levels, detect(levels)?))));
        let fastest = growing.iter().max_by(|left, right| left.2.amount().total_cmp(&right.2.amount()));
        let (pod, levels, growth) = match (fastest, detect(&self.today.total)) {
            (_, Some(growth)) if growing.is_empty() || 2 * growing.len() > running.len() => {
                (None, &self.today.total, growth)
            }
            (fastest, _) => fastest.map(|(name, levels, growth)| (Some((*name).clone()), *levels, *growth))?,
        };
        // A new pod that grows to what its predecessors had is filling its caches.
        let stopped = self.today.pods.values().filter(|levels| !is_running(levels));
        let former = stopped
            .filter_map(|levels| levels.mean(levels.lifetime()?.truncate_to_last_ms(NOW_MS)))
            .fold(0.0, f64::max);
        let grew_alike =
            |levels: &Levels| detect(levels).is_some_and(|other| other.amount() >= ALIKE * growth.amount());
        if growth.end_level <= (1.0 + PART_MIN) * former || self.holds_on_earlier_days(|day| grew_alike(&day.total)) {
            return None;
        }
        let life = levels.lifetime()?.intersection(self.range);
        let quarter_ms = life.length_ms() / 4 / levels.step_ms * levels.step_ms;
        let first_quarter = TimeSpan::new(life.from_ms, life.from_ms + quarter_ms);
        let difference = self.describe_ongoing(
            life.truncate_to_last_ms(quarter_ms),
            first_quarter,
            growth.end_level,
            growth.start_level,
        );
        Some(Difference {
            kind: DifferenceKind::Growth,
            pod,
            since_ms: Some(life.from_ms),
            is_clear: true,
            ..difference
        })
    }

    fn describe_ongoing(&self, span: TimeSpan, baseline: TimeSpan, value: f64, usual: f64) -> Difference {
        Difference {
            kind: DifferenceKind::Rise,
            pod: None,
            span,
            baseline: Some(baseline),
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
fn choose_calm_time(levels: &Levels, episodes: &[Episode], until_ms: i64) -> TimeSpan {
    // A profile that began one step earlier can already hold some of the trouble.
    let until_ms = until_ms - levels.step_ms;
    let length_ms = HOUR_MS.max(12 * levels.step_ms);
    let ends_ms = episodes.iter().filter(|episode| episode.is_lasting).map(|episode| episode.span.until_ms);
    let calm_from_ms = ends_ms.filter(|end_ms| *end_ms <= until_ms - NOW_MS).max();
    let first_ms = levels.lifetime().unwrap_or_default().from_ms;
    TimeSpan::new((until_ms - length_ms).max(first_ms).max(calm_from_ms.unwrap_or(first_ms)), until_ms)
}

/// Returns the costliest pod in `span` with its mean, and the median of the other pods. `None` unless there are two others.
fn find_costliest_pod(levels: &ServiceLevels, span: TimeSpan) -> Option<(&str, f64, f64)> {
    let mut means = Vec::from_iter(levels.pods.iter().filter_map(|(name, pod)| Some((name.as_str(), pod.mean(span)?))));
    means.sort_by(|left, right| left.1.total_cmp(&right.1));
    let (name, value) = means.pop().filter(|_| means.len() >= 2)?;
    Some((name, value, means[means.len() / 2].1))
}
