//! The names of labels.

use std::collections::BTreeSet;

use flamelake_model::label_name::TENANT_ID;
use flamelake_model::{StatusError, TimestampNs};

use super::{CachedBlocks, QueryKind, TenantLabel};
use crate::query::result::{CHEAP_ITEMS_MAX, ITEM_BYTES, Merging, Part, unite};
use crate::query::{Query, Reads};
use crate::result_limits::ResultSizeLimits;
use crate::selection::{SampleFilter, Selection};

/// Lists the names of the labels of the selected series.
#[derive(Clone, Copy, Debug, Hash)]
pub struct LabelNames;

impl QueryKind for LabelNames {
    type Result = BTreeSet<String>;

    fn reads(&self, _: &SampleFilter) -> Reads<'_> {
        Reads::Labels { names: &[] }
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
        if tenant.has_neighbours && !result.is_empty() {
            result.insert(TENANT_ID.to_owned());
        }
    }
}

impl Part for BTreeSet<String> {
    fn merge(&mut self, part: Self, _: &mut Merging<'_>) -> Result<(), StatusError> {
        unite(self, part);
        Ok(())
    }

    fn check_size(&self, limits: &ResultSizeLimits, _: bool) -> Result<(), StatusError> {
        limits.check_label_count(self.len())
    }

    fn memory_bytes(&self) -> usize {
        self.len() * ITEM_BYTES
    }

    fn is_cheap_to_merge(&self) -> bool {
        self.len() <= CHEAP_ITEMS_MAX
    }
}
