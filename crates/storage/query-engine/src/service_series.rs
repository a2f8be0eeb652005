//! The selected series of one service, for queries that add up a profile or a span over all its series.
//!
//! Such a query reads a *time slice* of all series at once. The rows of a profile have the same time, so they are in the same slice, and
//! the query's memory does not grow with its range.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use flamelake_model::rows::ProfileRow;
use flamelake_model::{Labels, TimestampNs};
use flamelake_runtime::yield_to_other_tasks;

use crate::groups::Groups;
use crate::labels::without_annotations;
use crate::select::{SERIES_PER_CALL, SelectedPartition, SeriesFilter};
use crate::{ProfileSource, ProfileSourceError};

/// A selected series.
#[derive(Clone)]
pub(crate) struct GroupedSeries {
    pub(crate) group: u32,
    labels: Labels,
    /// The labels that an exemplar shows. Most series never get one.
    shown: OnceLock<Labels>,
}

/// Returns the labels of an exemplar: those that all its series have, except for annotations and `group_by`.
pub(crate) fn find_exemplar_labels<'a>(series: impl Iterator<Item = &'a GroupedSeries>, group_by: &[String]) -> Labels {
    let shown = series.map(|it| it.shown.get_or_init(|| without_annotations(&it.labels.without(group_by))).clone());
    shown.reduce(|common, next| if common == next { common } else { common.intersection(&next) }).unwrap_or_default()
}

/// The selected series of one partition.
pub(crate) struct GroupedPartition {
    pub(crate) selected: SelectedPartition,
    /// In the order of `selected.series`.
    series: Vec<GroupedSeries>,
}

impl GroupedPartition {
    fn new(selected: SelectedPartition, groups: &mut Groups<'_>) -> Self {
        let group_of = groups.resolve(&selected);
        let describe = |series: &u32| GroupedSeries {
            group: group_of.get(*series).expect("every selected series has a group"),
            labels: selected.entries[*series as usize].labels.clone(),
            shown: OnceLock::new(),
        };
        Self { series: selected.series.iter().map(describe).collect(), selected }
    }

    /// Returns the position of a series among the selected ones.
    pub(crate) fn find_position(&self, series: u32) -> Option<usize> {
        self.selected.series.binary_search(&series).ok()
    }

    pub(crate) fn find(&self, series: u32) -> Option<&GroupedSeries> {
        self.series.get(self.find_position(series)?)
    }

    /// Returns a copy with the series at some positions, which must be in ascending order.
    pub(crate) fn restrict(&self, positions: &[usize]) -> Self {
        let series = positions.iter().map(|at| self.selected.series[*at]).collect();
        Self {
            selected: SelectedPartition { series, ..self.selected.clone() },
            series: positions.iter().map(|at| self.series[*at].clone()).collect(),
        }
    }

    /// Passes the profiles of the series to `sink`.
    pub(crate) async fn read_profiles(
        &self,
        source: &dyn ProfileSource,
        slice: TimeSlice,
        sink: &mut (dyn for<'r> FnMut(u32, &'r [ProfileRow]) + Send),
    ) -> Result<(), ProfileSourceError> {
        for series in self.selected.series.chunks(SERIES_PER_CALL) {
            source.profiles(self.selected.part, series, slice.from, slice.to, sink).await?;
            yield_to_other_tasks().await;
        }
        Ok(())
    }
}

/// An inclusive range of time whose rows are read together.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TimeSlice {
    pub(crate) from: TimestampNs,
    pub(crate) to: TimestampNs,
    /// The number of its rows or samples, or 0 if they have not been counted.
    pub(crate) size: usize,
}

impl TimeSlice {
    /// Divides the slice into at most `count` slices of the same length.
    fn divide(self, count: usize) -> impl Iterator<Item = Self> {
        let length = self.to.0.abs_diff(self.from.0) / count as u64 + 1;
        let starts = std::iter::successors(Some(self.from.0), move |from| from.checked_add_unsigned(length));
        starts.take_while(move |from| *from <= self.to.0).map(move |from| Self {
            from: TimestampNs(from),
            to: TimestampNs(from.saturating_add_unsigned(length - 1).min(self.to.0)),
            size: 0,
        })
    }
}

/// The selected series of one service, which can be in several partitions.
#[derive(Default)]
pub(crate) struct ServiceSeries {
    pub(crate) partitions: Vec<GroupedPartition>,
}

impl ServiceSeries {
    /// Sorts partitions by service, and resolves the groups of their series.
    pub(crate) fn list(partitions: Vec<SelectedPartition>, groups: &mut Groups<'_>) -> Vec<Self> {
        let mut services = BTreeMap::<Arc<str>, Self>::new();
        for partition in partitions {
            let service = services.entry(Arc::clone(&partition.service)).or_default();
            service.partitions.push(GroupedPartition::new(partition, groups));
        }
        services.into_values().collect()
    }

    pub(crate) fn count_series(&self) -> usize {
        self.partitions.iter().map(|partition| partition.series.len()).sum()
    }

    /// Returns the part of the query's range in which the series have rows.
    pub(crate) fn find_whole_slice(&self, filter: &SeriesFilter<'_>) -> TimeSlice {
        let mut from = filter.to;
        let mut to = filter.from;
        for GroupedPartition { selected, .. } in &self.partitions {
            for entry in selected.series.iter().map(|series| &selected.entries[*series as usize]) {
                from = from.min(entry.min_time);
                to = to.max(entry.max_time);
            }
        }
        TimeSlice { from: from.max(filter.from), to: to.min(filter.to), size: 0 }
    }

    /// Divides the query's range into slices of at most `size_max`, in order of time. Only a single nanosecond can be larger. `measure`
    /// returns the size of some profiles.
    pub(crate) async fn plan_slices(
        &self,
        source: &dyn ProfileSource,
        filter: &SeriesFilter<'_>,
        measure: fn(&[ProfileRow]) -> usize,
        size_max: usize,
    ) -> Result<Vec<TimeSlice>, ProfileSourceError> {
        let mut slices = Vec::new();
        let mut unmeasured = vec![self.find_whole_slice(filter)];
        while let Some(slice) = unmeasured.pop() {
            let mut size = 0;
            for partition in &self.partitions {
                partition.read_profiles(source, slice, &mut |_, profiles| size += measure(profiles)).await?;
            }
            if size > size_max && slice.from < slice.to {
                // Aim below the limit, because rows are not spread evenly.
                unmeasured.extend(slice.divide(size * 5 / 4 / size_max + 1));
            } else if size > 0 {
                slices.push(TimeSlice { size, ..slice });
            }
        }
        slices.reverse();
        Ok(slices)
    }
}
