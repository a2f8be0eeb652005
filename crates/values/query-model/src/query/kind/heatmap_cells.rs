//! The cells of a heatmap.

use flamelake_model::{StatusError, TimestampNs};

use super::{CachedBlocks, Heatmap, QueryKind, TenantLabel};
use crate::heatmap_cells::{CellRules, HeatmapCounts};
use crate::query::result::{Merging, Part};
use crate::query::{Query, Reads};
use crate::result_limits::ResultSizeLimits;
use crate::selection::{SampleFilter, Selection};

/// Counts profiles or spans by time and value.
#[derive(Clone, Debug, Hash)]
pub struct HeatmapCells {
    /// The dots to count.
    pub dots: Heatmap,
    /// The cells in which they are counted.
    pub rules: CellRules,
}

impl QueryKind for HeatmapCells {
    type Result = HeatmapCounts;

    fn reads(&self, filter: &SampleFilter) -> Reads<'_> {
        self.dots.reads(filter)
    }

    fn scan_time_range(&self, selection: &Selection, filter: &SampleFilter) -> (TimestampNs, TimestampNs) {
        let (from, to) = self.dots.scan_time_range(selection, filter);
        filter.within.map_or((from, to), |within| (from.max(within.start_ns()), to.min(within.end_ns())))
    }

    fn group_by(&self) -> &[String] {
        &self.dots.group_by
    }

    fn to_cache_key(&self, _: &Selection, _: &SampleFilter, _: CachedBlocks) -> Option<Query> {
        None
    }

    fn empty_result(&self, _: &ResultSizeLimits) -> Self::Result {
        HeatmapCounts::new(&self.rules)
    }

    fn add_tenant_label(&self, result: &mut Self::Result, tenant: TenantLabel<'_>) {
        tenant.fill_groups(self.group_by(), result.groups.iter_mut().map(|counted| &mut counted.group));
        for group in result.groups.iter_mut().filter(|_| self.dots.labels) {
            let dots = group.cells.iter_mut().map(|cell| &mut cell.largest).chain(&mut group.dots);
            tenant.add_to_exemplars(self.group_by(), dots.map(|dot| &mut dot.labels));
        }
    }
}

impl Part for HeatmapCounts {
    fn merge(&mut self, part: Self, _: &mut Merging<'_>) -> Result<(), StatusError> {
        Self::merge(self, part);
        Ok(())
    }

    fn check_size(&self, limits: &ResultSizeLimits, _: bool) -> Result<(), StatusError> {
        self.size().check(limits)
    }

    fn memory_bytes(&self) -> usize {
        self.size().memory_bytes()
    }

    fn is_cheap_to_merge(&self) -> bool {
        false
    }
}
