//! Arithmetic on a series that has one value per minute.

use std::ops::Range;

use super::{MOST, REPEATS};

/// A cost in each minute of a grid. It is `None` in a minute without a profile.
pub(super) type Minutes = Vec<Option<f64>>;

pub(super) fn list_known(minutes: &[Option<f64>]) -> Vec<f64> {
    minutes.iter().flatten().copied().collect()
}

/// Returns the median, or of two middle values the lower one.
pub(crate) fn median(values: impl IntoIterator<Item = f64>) -> Option<f64> {
    median_with(&mut Vec::new(), values)
}

/// Like [`median`], with a buffer that many calls can share.
pub(super) fn median_with(buffer: &mut Vec<f64>, values: impl IntoIterator<Item = f64>) -> Option<f64> {
    buffer.clear();
    buffer.extend(values);
    let middle = buffer.len().checked_sub(1)? / 2;
    Some(*buffer.select_nth_unstable_by(middle, f64::total_cmp).1)
}

pub(super) fn mean(minutes: &[Option<f64>]) -> Option<f64> {
    let known = list_known(minutes);
    (!known.is_empty()).then(|| known.iter().sum::<f64>() / known.len() as f64)
}

pub(super) fn lowest(values: &[f64]) -> f64 {
    values.iter().copied().fold(f64::INFINITY, f64::min)
}

pub(super) fn highest(values: &[f64]) -> f64 {
    values.iter().copied().fold(0.0, f64::max)
}

/// Replaces each value with the median of the `width` values around it, so that a single minute does not count.
pub(super) fn smooth(values: &[f64], width: usize) -> Vec<f64> {
    let around = |at: usize| {
        let first = at.saturating_sub(width / 2).min(values.len().saturating_sub(width));
        values[first..].iter().take(width).copied()
    };
    let mut buffer = Vec::with_capacity(width);
    (0..values.len()).filter_map(|at| median_with(&mut buffer, around(at))).collect()
}

/// Lists the intervals in which `flags` are true.
pub(super) fn list_runs(flags: impl IntoIterator<Item = bool>) -> Vec<Range<usize>> {
    let mut runs = Vec::<Range<usize>>::new();
    for (at, _) in flags.into_iter().enumerate().filter(|(_, flag)| *flag) {
        match runs.last_mut().filter(|run| run.end == at) {
            Some(run) => run.end += 1,
            None => runs.push(at..at + 1),
        }
    }
    runs
}

/// Returns the longest interval in which `flags` are true. It is empty if none is.
pub(super) fn find_longest_run(flags: impl IntoIterator<Item = bool>) -> Range<usize> {
    list_runs(flags).into_iter().max_by_key(Range::len).unwrap_or_default()
}

pub(super) fn is_most(part: usize, whole: usize) -> bool {
    whole > 0 && part as f64 >= MOST * whole as f64
}

/// Whether something is usual that happened on `count` of the earlier `days` with profiles.
pub(super) fn is_daily(count: usize, days: usize) -> bool {
    count >= days.clamp(1, REPEATS)
}
