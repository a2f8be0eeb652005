//! Single profiles or spans, as dots.

use flamelake_model::{StatusError, TimestampNs};

use super::{CachedBlocks, QueryKind, TenantLabel};
use crate::heatmap::{HeatmapDotGroup, HeatmapDotKind, count_dots, merge_heatmaps};
use crate::query::result::{ITEM_BYTES, Merging, Part};
use crate::query::{Query, Reads};
use crate::result_limits::ResultSizeLimits;
use crate::selection::{SampleFilter, Selection};

/// Lists the time and the value of each profile or span.
#[derive(Clone, Debug, Hash)]
pub struct Heatmap {
    /// The labels to group by, each once, in the order of the request.
    pub group_by: Vec<String>,
    /// The width of a column, at least 1. The first column ends at the start of the range. A column includes its end time, but not its
    /// start time.
    pub step_ms: i64,
    /// Whether dots are profiles or spans.
    pub dots: HeatmapDotKind,
    /// Whether each dot has the labels of its series, which an exemplar shows.
    pub labels: bool,
}

impl QueryKind for Heatmap {
    type Result = Vec<HeatmapDotGroup>;

    fn reads(&self, _: &SampleFilter) -> Reads<'_> {
        match self.dots {
            HeatmapDotKind::Profile => Reads::Totals,
            HeatmapDotKind::Span => Reads::SpanIds,
        }
    }

    fn scan_time_range(&self, selection: &Selection, _: &SampleFilter) -> (TimestampNs, TimestampNs) {
        (selection.first_bucket_start(self.step_ms), selection.range.end_ns())
    }

    fn group_by(&self) -> &[String] {
        &self.group_by
    }

    fn to_cache_key(&self, _: &Selection, _: &SampleFilter, _: CachedBlocks) -> Option<Query> {
        None
    }

    fn empty_result(&self, _: &ResultSizeLimits) -> Self::Result {
        Vec::new()
    }

    fn add_tenant_label(&self, result: &mut Self::Result, tenant: TenantLabel<'_>) {
        tenant.fill_groups(&self.group_by, result.iter_mut().map(|dots| &mut dots.group));
        if self.labels {
            let dots = result.iter_mut().flat_map(|group| &mut group.dots);
            tenant.add_to_exemplars(&self.group_by, dots.map(|dot| &mut dot.labels));
        }
    }
}

impl Part for Vec<HeatmapDotGroup> {
    fn merge(&mut self, part: Self, _: &mut Merging<'_>) -> Result<(), StatusError> {
        *self = merge_heatmaps([std::mem::take(self), part]);
        Ok(())
    }

    fn check_size(&self, limits: &ResultSizeLimits, _: bool) -> Result<(), StatusError> {
        limits.check_heatmap_dot_count(count_dots(self))
    }

    fn memory_bytes(&self) -> usize {
        count_dots(self) * ITEM_BYTES
    }

    fn is_cheap_to_merge(&self) -> bool {
        false
    }
}
