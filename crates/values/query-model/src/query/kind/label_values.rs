//! The values of one label. Its parts merge like the [names of labels](super::label_names).

use std::collections::BTreeSet;

use flamelake_model::TimestampNs;
use flamelake_model::label_name::TENANT_ID;

use super::{CachedBlocks, QueryKind, TenantLabel};
use crate::query::{Query, Reads};
use crate::result_limits::ResultSizeLimits;
use crate::selection::{SampleFilter, Selection};

/// Lists the values of one label in the selected series.
#[derive(Clone, Debug, Hash)]
pub struct LabelValues {
    /// The name of the label.
    pub name: String,
}

impl QueryKind for LabelValues {
    type Result = BTreeSet<String>;

    fn reads(&self, _: &SampleFilter) -> Reads<'_> {
        Reads::Labels { names: std::slice::from_ref(&self.name) }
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
        if self.name == TENANT_ID && !result.is_empty() {
            *result = BTreeSet::from([tenant.tenant.to_string()]);
        }
    }
}
