//! The coverage, from which rates and averages are computed.

use flamelake_model::process::SampleLabelNamesByService;
use flamelake_model::{StatusError, TimestampNs};

use super::{CachedBlocks, QueryKind, TenantLabel};
use crate::coverage;
use crate::query::result::{CHEAP_ITEMS_MAX, LABELS_BYTES, Merging, Part};
use crate::query::{Query, Reads};
use crate::result_limits::ResultSizeLimits;
use crate::selection::{SampleFilter, Selection};

/// Finds when each process pushed, for how long, and with what total. Of the filter, only `profile_ids` applies.
///
/// A matcher on a sample label restricts which samples are added up, but not which pushes are listed. A push without matching samples has
/// the total 0.
#[derive(Clone, Debug, Hash)]
pub struct Coverage {
    /// The labels to group by, each once, in the order of the request.
    pub group_by: Vec<String>,
    /// The width of the cells by which pushes are summarised, at least 1. Cells start at multiples of this width. With 60,000, a summary
    /// never has pushes of two minutes.
    pub cell_ms: i64,
    /// The sample labels that are known so far. They do not identify a process.
    pub sample_labels: SampleLabelNamesByService,
    /// Whether pools may stand for their processes. That applies only if the query selects and groups by nothing but the service.
    pub may_pool: bool,
}

impl QueryKind for Coverage {
    type Result = coverage::Coverage;

    fn reads(&self, _: &SampleFilter) -> Reads<'_> {
        Reads::Pushes(self)
    }

    fn scan_time_range(&self, selection: &Selection, _: &SampleFilter) -> (TimestampNs, TimestampNs) {
        (selection.range.start_ns(), selection.range.end_ns())
    }

    fn group_by(&self) -> &[String] {
        &self.group_by
    }

    fn to_cache_key(&self, selection: &Selection, filter: &SampleFilter, blocks: CachedBlocks) -> Option<Query> {
        Some(blocks.clip(selection, filter, self.clone()))
    }

    fn empty_result(&self, _: &ResultSizeLimits) -> Self::Result {
        coverage::Coverage::new(self.cell_ms)
    }

    fn add_tenant_label(&self, result: &mut Self::Result, tenant: TenantLabel<'_>) {
        let totals = result.processes.iter_mut().flat_map(|process| &mut process.groups);
        tenant.fill_groups(&self.group_by, totals.map(|totals| &mut totals.group));
        // Two tenants can have processes with the same labels.
        if tenant.has_neighbours {
            for process in &mut result.processes {
                process.labels = tenant.add_to(&process.labels);
            }
            result.processes.sort_by(|left, right| left.labels.cmp(&right.labels));
        }
    }
}

impl Part for coverage::Coverage {
    fn merge(&mut self, part: Self, _: &mut Merging<'_>) -> Result<(), StatusError> {
        Self::merge(self, part);
        Ok(())
    }

    fn check_size(&self, limits: &ResultSizeLimits, _: bool) -> Result<(), StatusError> {
        limits.check_time_series_point_count(self.count_points())
    }

    fn memory_bytes(&self) -> usize {
        self.processes.len() * LABELS_BYTES + self.count_points() * Self::BYTES_PER_DATA_POINT
    }

    fn is_cheap_to_merge(&self) -> bool {
        self.processes.len() <= CHEAP_ITEMS_MAX && self.count_points() <= CHEAP_ITEMS_MAX
    }
}
