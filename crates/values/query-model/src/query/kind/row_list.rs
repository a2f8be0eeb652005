//! The series and profile ids that each source holds. The querier compares them where sources overlap (docs/design/copies.md).

use flamelake_model::{StatusError, TimestampNs};

use super::{CachedBlocks, QueryKind, TenantLabel};
use crate::copies::{RowSpan, SourceRows};
use crate::query::result::{CHEAP_ITEMS_MAX, Merging, Part};
use crate::query::{Query, Reads};
use crate::result_limits::ResultSizeLimits;
use crate::selection::{SampleFilter, Selection};

/// Lists the series of the selected profile type within some spans, for each source apart. Of the selector, only the matchers on the
/// service apply.
#[derive(Clone, Debug, Hash)]
pub struct RowList {
    /// In ascending order. The spans of one series do not overlap.
    pub spans: Vec<RowSpan>,
    /// Whether the ids of the profiles are listed too.
    pub with_ids: bool,
}

impl QueryKind for RowList {
    type Result = Vec<SourceRows>;

    fn reads(&self, _: &SampleFilter) -> Reads<'_> {
        Reads::Rows { with_ids: self.with_ids }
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
        Vec::new()
    }

    fn add_tenant_label(&self, _: &mut Self::Result, _: TenantLabel<'_>) {}
}

impl Part for Vec<SourceRows> {
    fn merge(&mut self, part: Self, _: &mut Merging<'_>) -> Result<(), StatusError> {
        for mut more in part {
            match self.binary_search_by(|known| known.source.cmp(&more.source)) {
                Ok(at) => {
                    self[at].rows.append(&mut more.rows);
                    self[at].rows.sort();
                }
                Err(at) => self.insert(at, more),
            }
        }
        Ok(())
    }

    fn check_size(&self, limits: &ResultSizeLimits, _: bool) -> Result<(), StatusError> {
        limits.check_compared_row_count(self.iter().map(SourceRows::count_items).sum())
    }

    fn memory_bytes(&self) -> usize {
        self.iter().map(SourceRows::memory_bytes).sum()
    }

    fn is_cheap_to_merge(&self) -> bool {
        self.iter().map(|source| source.rows.len()).sum::<usize>() <= CHEAP_ITEMS_MAX
    }
}
