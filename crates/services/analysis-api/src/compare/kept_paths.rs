//! Hands the call paths of a comparison on to the next one of the same subject, which then matches only what is new. That saves a
//! quarter of a refresh.

use std::sync::Arc;

use flamelake_comparison::compare::StablePaths;
use flamelake_model::{TenantId, TenantLife};
use flamelake_query_frontend::check::FunctionSeriesInput;
use flamelake_runtime::cache::{Cache, CacheValue, EvictionScope};
use parking_lot::Mutex;

/// The memory of an entry besides its paths.
const ENTRY_BYTES: usize = 4 << 10;

/// What was compared. It decides only how many paths are matched already, and never the result.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Subject {
    tenants: Arc<[TenantId]>,
    /// A tenant that is created again must not find the paths of the earlier one.
    pub(super) lives: Vec<TenantLife>,
    sides: [Option<Side>; 2],
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Side {
    profile_type: String,
    selector: String,
    stacks: String,
    /// The logarithm of the range's length, so that a comparison of two hours does not walk through the paths of two weeks.
    rough_length: u32,
}

impl Subject {
    pub(super) fn new(tenants: &Arc<[TenantId]>, lives: Vec<TenantLife>, sides: [&[FunctionSeriesInput]; 2]) -> Self {
        let describe = |range: &FunctionSeriesInput| Side {
            profile_type: range.profile_type.clone(),
            selector: range.label_selector.clone(),
            stacks: range.filter.stacks.clone(),
            rough_length: range.end.abs_diff(range.start).max(1).ilog2(),
        };
        Self { tenants: Arc::clone(tenants), lives, sides: sides.map(|ranges| ranges.first().map(describe)) }
    }

    fn text_bytes(&self) -> usize {
        self.sides.iter().flatten().map(|side| side.profile_type.len() + side.selector.len() + side.stacks.len()).sum()
    }
}

struct Entry {
    paths: Mutex<StablePaths>,
    bytes: usize,
}

impl CacheValue for Entry {
    fn own_bytes(&self) -> usize {
        self.bytes
    }
}

/// The paths of recent comparisons. They have no values, so they are never outdated.
#[derive(Debug)]
pub(crate) struct KeptPaths(Mutex<Cache<Subject, Entry>>);

impl KeptPaths {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self(Mutex::new(Cache::new(bytes_max)))
    }

    /// Takes the paths out of the cache, because a comparison adds to them.
    pub(super) fn take(&self, subject: &Subject) -> Option<StablePaths> {
        let entry = self.0.lock().take(subject)?;
        Arc::into_inner(entry).map(|entry| entry.paths.into_inner())
    }

    pub(super) fn keep(&self, subject: &Subject, paths: StablePaths) {
        // The cache has two copies of each key.
        let bytes = ENTRY_BYTES + 2 * subject.text_bytes() + paths.memory_bytes();
        let mut cache = self.0.lock();
        if bytes <= cache.bytes_max() {
            cache.insert(subject, Arc::new(Entry { paths: Mutex::new(paths), bytes }), EvictionScope::Anything, 0);
        }
        cache.take_evicted();
    }

    pub(crate) fn forget(&self, tenant: &TenantId) {
        let mut cache = self.0.lock();
        cache.remove_where(|subject| subject.tenants.contains(tenant));
        cache.take_evicted();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subject(tenant: &str, selector: &str) -> Subject {
        let side = [FunctionSeriesInput { label_selector: selector.to_owned(), ..FunctionSeriesInput::default() }];
        Subject::new(&[TenantId::parse(tenant).unwrap()].into(), Vec::new(), [&side, &side])
    }

    #[test]
    fn paths_go_once_to_their_tenant_and_subject_and_stay_within_the_limit() {
        let kept = KeptPaths::new((ENTRY_BYTES + StablePaths::default().memory_bytes()) * 5 / 2);
        let large = "x".repeat(10 * ENTRY_BYTES);
        for selector in ["a", "b", "b", "c", &large] {
            kept.keep(&subject("shop", selector), StablePaths::default());
        }
        let take = |tenant, selector| kept.take(&subject(tenant, selector)).is_some();
        assert!(!take("bank", "b"));
        assert_eq!(["a", &large, "b", "b"].map(|selector| take("shop", selector)), [false, false, true, false]);
        kept.forget(&TenantId::parse("shop").unwrap());
        assert!(!take("shop", "c"));
    }
}
