//! Hands the call paths of a comparison on to the next one of the same subject, through the querier's cache.

use flamelake_analysis::compare::{ComparisonTable, StablePaths};
use flamelake_api::roles::{ComparedPaths, QueryExecutor};
use flamelake_model::TenantId;

use crate::QueryApi;
use crate::check::FunctionSeriesInput;
use crate::service::Caller;

/// The place of one comparison's paths in the querier's cache.
pub(super) struct KeptPaths<'a> {
    executor: &'a dyn QueryExecutor,
    tenants: &'a [TenantId],
    subject: String,
}

impl<'a> KeptPaths<'a> {
    /// The subject decides only how many paths are matched already, and never the result. It includes the rough length of the ranges, so
    /// that a comparison of two hours does not walk through the paths of two weeks.
    pub(super) fn new(api: &'a QueryApi, caller: &'a Caller, sides: [&[FunctionSeriesInput]; 2]) -> Self {
        let describe = |range: &FunctionSeriesInput| {
            let rough_length = range.end.abs_diff(range.start).max(1).ilog2();
            FunctionSeriesInput { start: 0, end: i64::from(rough_length), ..range.clone() }
        };
        let subject = format!("{:?}", sides.map(|ranges| ranges.first().map(describe)));
        Self { executor: api.executor(), tenants: &caller.tenants, subject }
    }

    /// Returns the paths of the last comparison, or empty ones.
    pub(super) fn take(&self) -> StablePaths {
        let kept = self.executor.take_compared_paths(self.tenants, &self.subject);
        kept.and_then(|kept| kept.paths.downcast().ok()).map(|paths| *paths).unwrap_or_default()
    }

    pub(super) fn keep(self, table: ComparisonTable) {
        if let Some(paths) = table.into_paths() {
            let bytes = paths.memory_bytes();
            let kept = ComparedPaths { subject: self.subject, paths: Box::new(paths), bytes };
            self.executor.keep_compared_paths(self.tenants, kept);
        }
    }
}
