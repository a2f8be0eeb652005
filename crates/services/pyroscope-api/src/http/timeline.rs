//! The bar chart above a flame graph of the legacy routes. It chooses a step for the range and computes one value per step.

use std::collections::BTreeMap;

use flamelake_api::flamebearer::FlamebearerTimeline;
use flamelake_api::types::v1;
use flamelake_model::{StatusError, TimestampMs};

/// The approximate number of bars in a timeline.
pub(super) const BARS: i64 = 1500;
/// The maximum number of bars in all timelines of one response.
const BARS_MAX: usize = 1_000_000;
/// The name of the group for series that lack the label.
const NO_VALUE: &str = "*";

/// The time axis that all timelines of one response share.
#[derive(Clone, Copy, Debug)]
pub(super) struct Axis {
    start: i64,
    bars: usize,
    step: i64,
}

impl Axis {
    /// Rounds both ends down to a multiple of `step`, which is in seconds.
    pub(super) fn new(from: TimestampMs, until: TimestampMs, step: i64) -> Self {
        let start = from.0.div_euclid(1_000).div_euclid(step);
        let end = until.0.div_euclid(1_000).div_euclid(step);
        Self { start: start * step, bars: usize::try_from(end - start).unwrap_or(0), step }
    }

    /// Builds the timeline of all series together.
    pub(super) fn timeline(self, series: &[v1::Series]) -> Result<FlamebearerTimeline, StatusError> {
        self.check(1)?;
        let mut timeline = self.empty();
        for one in series {
            self.fill(&mut timeline, one);
        }
        Ok(timeline)
    }

    /// Builds one timeline for each value of a label.
    pub(super) fn groups(
        self,
        label: &str,
        series: &[v1::Series],
    ) -> Result<BTreeMap<String, FlamebearerTimeline>, StatusError> {
        self.check(series.len() + 1)?;
        let mut groups = BTreeMap::new();
        for one in series {
            let value = one.labels.iter().find(|pair| pair.name == label).map_or(NO_VALUE, |pair| &pair.value);
            self.fill(groups.entry(value.to_owned()).or_insert_with(|| self.empty()), one);
        }
        Ok(groups)
    }

    fn check(self, timelines: usize) -> Result<(), StatusError> {
        if self.bars.saturating_mul(timelines) <= BARS_MAX {
            return Ok(());
        }
        Err(StatusError::resource_exhausted(format!(
            "the response is too large: its timeline charts exceed the limit of {BARS_MAX} bars; shorten the range or group by a label with fewer values"
        )))
    }

    fn empty(self) -> FlamebearerTimeline {
        FlamebearerTimeline {
            start_time: self.start,
            samples: vec![0; self.bars],
            duration_delta: self.step,
            watermarks: None,
        }
    }

    /// Adds the points of a series to a timeline. A point at the very end of the axis has no bar and is dropped.
    fn fill(self, timeline: &mut FlamebearerTimeline, series: &v1::Series) {
        for point in &series.points {
            let after_start = point.timestamp.saturating_sub(self.start.saturating_mul(1_000));
            let bar = usize::try_from(after_start.div_euclid(self.step.saturating_mul(1_000)));
            if let Some(bar) = bar.ok().and_then(|bar| timeline.samples.get_mut(bar)) {
                *bar = bar.saturating_add(point.value as u64);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(pod: &str, points: &[(i64, f64)]) -> v1::Series {
        let point = |&(timestamp, value): &(i64, f64)| v1::Point { timestamp, value, ..v1::Point::default() };
        let pods = [pod].into_iter().filter(|pod| !pod.is_empty());
        v1::Series {
            labels: pods.map(|pod| v1::LabelPair { name: "pod".to_owned(), value: pod.to_owned() }).collect(),
            points: points.iter().map(point).collect(),
        }
    }

    #[test]
    fn points_fall_into_bars() {
        let axis = Axis::new(TimestampMs(104_000), TimestampMs(151_000), 15);
        let one = [series("p", &[(104_000, 1.0), (119_999, 2.0), (134_000, 4.0), (150_000, 8.0)])];
        let timeline = axis.timeline(&one).unwrap();
        assert_eq!((timeline.start_time, timeline.duration_delta), (90, 15));
        assert_eq!(timeline.samples, [1, 2, 4, 0], "a point at the end has no bar");
        let two = [series("p", &[(105_000, 1.0)]), series("q", &[(105_000, 1.0)])];
        assert_eq!(axis.timeline(&two).unwrap().samples, [0, 2, 0, 0], "groups add up");
        let json = serde_json::to_string(&Axis::new(TimestampMs(0), TimestampMs(15_000), 15).empty()).unwrap();
        assert_eq!(json, r#"{"startTime":0,"samples":[0],"durationDelta":15,"watermarks":null}"#);
    }

    #[test]
    fn groups_are_named_by_the_label() {
        let axis = Axis::new(TimestampMs(0), TimestampMs(30_000), 15);
        let all = [series("p", &[(0, 1.0)]), series("", &[(15_000, 2.0)]), series("p", &[(0, 4.0)])];
        let groups = axis.groups("pod", &all).unwrap();
        let samples: Vec<(&str, &[u64])> = groups.iter().map(|(name, line)| (name.as_str(), &*line.samples)).collect();
        assert_eq!(samples, [("*", &[0, 2][..]), ("p", &[5, 0][..])]);
    }

    #[test]
    fn bars_are_bounded() {
        let axis = Axis::new(TimestampMs(0), TimestampMs(i64::MAX), 15);
        assert!(axis.timeline(&[]).is_err());
        assert!(Axis::new(TimestampMs(9), TimestampMs(1), 15).timeline(&[]).unwrap().samples.is_empty());
    }
}
