//! Chooses the profiles by which a release is judged: which version came before it, which hours are compared, and what counts as history.

use std::cmp::Reverse;
use std::fmt;

use flamelake_model::selector::Selector;
use flamelake_model::{HOUR_MS, MINUTE_MS};

use super::fleet::{CELL_MS, Fleet, Part, Span, Usage, Version, WARM_UP_MS};
use super::subject::Subject;

/// How far the history of a release reaches back.
pub const HISTORY_MS: i64 = 24 * HOUR_MS;
/// A release that keeps running is judged this long after its first profile.
pub const JUDGED_AFTER_MS: i64 = WARM_UP_MS + SIDE_MS;
const SIDE_MS: i64 = HOUR_MS;
const SIDE_MIN_MS: i64 = 30 * MINUTE_MS;
/// A baseline with fewer samples than this reaches further back, by up to that many hours.
const BASELINE_SAMPLES: f64 = 20_000.0;
const BASELINE_HOURS_MAX: i64 = 8;
const HISTORY_MIN_MS: i64 = HOUR_MS;
const SLICES_MAX: i64 = 40;
const SLICE_MIN_MS: i64 = 5 * MINUTE_MS;
/// The candidate is read again in this many periods, and for at most this many single processes.
const PERIODS: i64 = 3;
const PROCESSES_MAX: usize = 4;
/// A version has stopped if its newest profile is this old.
const STOPPED_MS: i64 = 15 * MINUTE_MS;
/// At most this many later versions are checked for whether they still have a regression.
const LATER_MAX: usize = 24;

/// Why a release has no verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// It has not run for long enough yet.
    TooYoung,
    /// It stopped too early. It can be judged if it runs again.
    TooShort,
    /// No version ran for long enough before it.
    NoPredecessor,
    /// The versions before it ran too briefly.
    TooLittleHistory,
    /// A side has too few samples.
    TooFewSamples,
    /// Most call paths of the version before it no longer exist.
    OtherNames,
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::TooYoung => "The verdict needs 10 minutes of warm-up and then an hour of profiles.",
            Self::TooShort => "It ran for less than 40 minutes.",
            Self::NoPredecessor => "No other version ran for 40 minutes in the day before it, so there is nothing to compare it with.",
            Self::TooLittleHistory => "The versions before it have less than an hour of profiles after their warm-up.",
            Self::TooFewSamples => "It or the version before it has too few samples, because the service is nearly idle or seldom profiled.",
            Self::OtherNames => "Most functions have other names than in the version before it, as happens without symbols.",
        })
    }
}

/// The profiles that a [`Trial`](super::Trial) needs.
#[derive(Clone, Debug)]
pub struct ReleasePlan {
    /// The version before the release.
    pub previous: String,
    /// Selects the processes of all versions in the release's environment.
    pub environment: Selector,
    /// The version before and the release.
    pub sides: [Part; 2],
    /// What the processes of each side used.
    pub usage: [Usage; 2],
    /// The release's time in equal parts.
    pub periods: Vec<Part>,
    /// Some single processes of the release. Empty if it has only one.
    pub processes: Vec<Part>,
    /// Slices of the time before. Each list is of one run of one version, so its slices have the same code.
    pub history: Vec<Vec<Part>>,
}

impl ReleasePlan {
    /// Plans the trial of a version, with the profiles up to `now_ms`. If `may_wait` is false, half an hour of them is enough.
    pub fn new(
        subject: Subject,
        fleet: &Fleet,
        version: &Version,
        now_ms: i64,
        may_wait: bool,
    ) -> Result<Self, Obstacle> {
        let is_running = |run: &Span| run.until_ms + STOPPED_MS > now_ms;
        let side_of = |run: &Span| {
            Span::new(run.from_ms + WARM_UP_MS, (run.from_ms + JUDGED_AFTER_MS).min(run.until_ms).min(now_ms))
        };
        let run = version.runs.iter().find(|run| side_of(run).length_ms() >= SIDE_MIN_MS).or(version.runs.last());
        let run = run.ok_or(Obstacle::TooShort)?;
        let span = side_of(run);
        let fleet = narrow_to_environment(fleet, &version.name, span);
        let (previous, baseline) =
            choose_baseline(subject, &fleet, &version.name, run.from_ms, span).ok_or(Obstacle::NoPredecessor)?;
        match span.length_ms() {
            ..SIDE_MS if may_wait && is_running(run) => Err(Obstacle::TooYoung),
            ..SIDE_MIN_MS => Err(if is_running(run) { Obstacle::TooYoung } else { Obstacle::TooShort }),
            _ => Self::between(&fleet, [&previous, &version.name], [baseline, span]),
        }
    }

    /// Plans the trial of two versions within the given spans. Their warm-up is left out.
    pub fn for_spans(fleet: &Fleet, versions: [&str; 2], spans: [Span; 2]) -> Result<Self, Obstacle> {
        let all = fleet.versions();
        let [before, after] = [0, 1].map(|side| {
            let version = all.iter().find(|version| version.name == versions[side])?;
            Some(warm(version.span()).within(spans[side])).filter(|span| span.length_ms() >= SIDE_MIN_MS)
        });
        Self::between(fleet, versions, [before.ok_or(Obstacle::NoPredecessor)?, after.ok_or(Obstacle::TooShort)?])
    }

    fn between(fleet: &Fleet, versions: [&str; 2], spans: [Span; 2]) -> Result<Self, Obstacle> {
        let (sides, span) = (versions.map(|version| fleet.of_version(version)), spans[1]);
        let edge = |at: i64| span.from_ms + span.length_ms() * at / PERIODS;
        Ok(Self {
            previous: versions[0].to_owned(),
            environment: fleet.selector.clone(),
            sides: [0, 1].map(|side| sides[side].part(spans[side])),
            usage: [0, 1].map(|side| sides[side].usage(spans[side])),
            periods: (0..PERIODS).map(|at| sides[1].part(Span::new(edge(at), edge(at + 1)))).collect(),
            processes: choose_processes(&sides[1], span),
            history: slice_history(fleet, versions[1], spans[0].until_ms)?,
        })
    }
}

/// Profiles that show whether a regression is still there.
#[derive(Clone, Debug)]
pub struct LaterCheck {
    /// Their version.
    pub version: String,
    /// When they replaced the release.
    pub since_ms: i64,
    /// The profiles.
    pub part: Part,
    /// What their processes used.
    pub usage: Usage,
}

/// Names the profiles that show whether the regression of a version is still there.
///
/// These are the last hour of the version if it still runs at `now_ms`, and otherwise that of each version that ran after `checked_ms`.
pub fn plan_later_checks(fleet: &Fleet, version: &str, checked_ms: i64, now_ms: i64) -> Vec<LaterCheck> {
    let mut versions = fleet.versions();
    let own = versions.iter().find(|own| own.name == version).map(Version::span);
    let is_running = own.is_some_and(|own| own.until_ms + STOPPED_MS > now_ms);
    versions.retain(|other| (other.name == version) == is_running);
    versions.sort_by_key(|other| other.span().until_ms);
    let ended_ms = own.filter(|_| !is_running).map_or(i64::MIN, |own| own.until_ms);
    let check = |other: &Version| {
        let run = *other.runs.last()?;
        let span = warm(run).within(Span::new(ended_ms.max(run.from_ms), now_ms)).last(SIDE_MS);
        let since_ms = if is_running { span.from_ms } else { run.from_ms.max(ended_ms) };
        let is_new = span.length_ms() >= SIDE_MIN_MS && span.until_ms > checked_ms;
        let own = is_new.then(|| fleet.of_version(&other.name))?;
        Some(LaterCheck { version: other.name.clone(), since_ms, part: own.part(span), usage: own.usage(span) })
    };
    versions.iter().filter_map(check).take(LATER_MAX).collect()
}

fn warm(run: Span) -> Span {
    Span::new(run.from_ms + WARM_UP_MS, run.until_ms)
}

/// A release that runs only in staging must not be compared with production.
fn narrow_to_environment(fleet: &Fleet, version: &str, span: Span) -> Fleet {
    let mut narrow = fleet.clone();
    for name in fleet.environment_labels() {
        let running = narrow.processes.iter().filter(|it| fleet.version_of(it) == version && it.time_in(span) > 0);
        let values: Vec<&str> = running.map(|process| process.labels.value_or_empty(name)).collect();
        if values.first().is_some_and(|first| values.iter().all(|value| value == first)) {
            narrow = narrow.having(name, values[0]);
        }
    }
    narrow
}

/// Returns the version that did most of the work before `since_ms`, and its time that is nearest to the candidate's.
fn choose_baseline(
    subject: Subject,
    fleet: &Fleet,
    version: &str,
    since_ms: i64,
    candidate: Span,
) -> Option<(String, Span)> {
    let (day, hour) = (Span::new(since_ms - HISTORY_MS, since_ms), Span::new(since_ms - HOUR_MS, since_ms));
    let rank = |other: Version| {
        let mut runs = other.runs.iter().rev().map(|run| warm(*run).within(day));
        let run = runs.find(|run| run.length_ms() >= SIDE_MIN_MS)?;
        let own = fleet.of_version(&other.name);
        let is_enough =
            |hours: &i64| own.sum_in(run.last(hours * SIDE_MS)) >= BASELINE_SAMPLES * subject.usual_sample();
        let span = run.last((1..BASELINE_HOURS_MAX).find(is_enough).unwrap_or(BASELINE_HOURS_MAX) * SIDE_MS);
        let (before_ms, beside_ms) = (own.time_in(hour), own.time_in(candidate));
        // Beside a canary, the old version serves the same mix of requests. A few stragglers do not.
        let runs_beside = other.runs.iter().any(|run| run.within(candidate) == candidate) && beside_ms * 4 >= before_ms;
        Some(((before_ms, span.until_ms), (other.name, if runs_beside { candidate } else { span })))
    };
    let others = fleet.versions().into_iter().filter(|other| other.name != version);
    others.filter_map(rank).max().map(|(_, chosen)| chosen)
}

fn choose_processes(fleet: &Fleet, span: Span) -> Vec<Part> {
    let labels = fleet.process_labels();
    let mut running: Vec<_> = fleet.processes.iter().filter(|it| it.time_in(span) * 3 >= span.length_ms()).collect();
    // The oldest processes are the least likely to be warming up.
    running.sort_by_key(|process| process.span().from_ms);
    running.truncate(if running.len() > 1 { PROCESSES_MAX } else { 0 });
    running.into_iter().map(|process| Part { selector: fleet.select(process, &labels), span }).collect()
}

fn slice_history(fleet: &Fleet, release: &str, until_ms: i64) -> Result<Vec<Vec<Part>>, Obstacle> {
    let (day, versions) = (Span::new(until_ms - HISTORY_MS, until_ms), fleet.versions());
    let others = versions.iter().filter(|version| version.name != release);
    let mut runs: Vec<(Span, &str)> =
        others.flat_map(|version| version.runs.iter().map(|run| (warm(*run).within(day), &*version.name))).collect();
    runs.retain(|(span, _)| span.length_ms() >= 2 * SLICE_MIN_MS);
    let length_ms: i64 = runs.iter().map(|(span, _)| span.length_ms()).sum();
    if length_ms < HISTORY_MIN_MS {
        return Err(Obstacle::TooLittleHistory);
    }
    let slice_ms = match length_ms / SLICES_MAX {
        ..=SLICE_MIN_MS => SLICE_MIN_MS,
        least_ms => (least_ms + CELL_MS - 1) / CELL_MS * CELL_MS,
    };
    runs.sort_by_key(|(span, _)| Reverse(span.until_ms));
    let mut left = SLICES_MAX;
    let slice = |(span, version): (Span, &str)| {
        // One slice shows no change over time, so a short run gets two short ones.
        let count = (span.length_ms() / slice_ms).max(2).min(left);
        left -= count;
        let (own, edge) = (fleet.of_version(version), |at: i64| span.from_ms + span.length_ms() * at / count);
        (0..count).map(|at| own.part(Span::new(edge(at), edge(at + 1)))).collect::<Vec<_>>()
    };
    Ok(runs.into_iter().map(slice).filter(|slices| slices.len() > 1).collect())
}
