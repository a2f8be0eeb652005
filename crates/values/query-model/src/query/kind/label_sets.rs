//! The labels of series.

use std::collections::BTreeSet;

use flamelake_model::label_name::TENANT_ID;
use flamelake_model::{Labels, StatusError, TimestampNs};

use super::{CachedBlocks, QueryKind, TenantLabel};
use crate::query::result::{CHEAP_ITEMS_MAX, LABELS_BYTES, Merging, Part, unite};
use crate::query::{Query, Reads};
use crate::result_limits::ResultSizeLimits;
use crate::selection::{SampleFilter, Selection};

/// Lists the different label sets of the selected series. Empty sets are left out.
#[derive(Clone, Debug, Hash)]
pub struct LabelSets {
    /// The labels to which each set is reduced. Empty: all.
    pub names: Vec<String>,
}

impl QueryKind for LabelSets {
    type Result = BTreeSet<Labels>;

    fn reads(&self, _: &SampleFilter) -> Reads<'_> {
        Reads::Labels { names: &self.names }
    }

    fn scan_time_range(&self, selection: &Selection, _: &SampleFilter) -> (TimestampNs, TimestampNs) {
        (selection.range.start_ns(), selection.range.end_ns())
    }

    fn group_by(&self) -> &[String] {
        &[]
    }

    fn to_cache_key(&self, _: &Selection, _: &SampleFilter, _: CachedBlocks) -> Option<Query> {
        None
    }

    fn empty_result(&self, _: &ResultSizeLimits) -> Self::Result {
        BTreeSet::new()
    }

    fn add_tenant_label(&self, result: &mut Self::Result, tenant: TenantLabel<'_>) {
        if self.names.is_empty() && tenant.has_neighbours {
            *result = result.iter().map(|set| tenant.add_to(set)).collect();
        } else if self.names.iter().any(|name| name == TENANT_ID) {
            *result = result.iter().map(|set| tenant.add_to(set).only(&self.names)).collect();
        }
    }
}

impl Part for BTreeSet<Labels> {
    fn merge(&mut self, part: Self, _: &mut Merging<'_>) -> Result<(), StatusError> {
        unite(self, part);
        Ok(())
    }

    fn check_size(&self, limits: &ResultSizeLimits, _: bool) -> Result<(), StatusError> {
        limits.check_label_count(self.len())
    }

    fn memory_bytes(&self) -> usize {
        self.len() * LABELS_BYTES
    }

    fn is_cheap_to_merge(&self) -> bool {
        self.len() <= CHEAP_ITEMS_MAX
    }
}
