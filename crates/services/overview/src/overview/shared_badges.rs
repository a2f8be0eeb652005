//! Lets everybody who watches the start page share one search for badges.
//!
//! Each client sends its own time for "now". So requests count as the same if their ranges have the same length and end in the present.

use std::collections::HashMap;
use std::sync::Arc;

use flamelake_detection::overview::BadgeList;
use flamelake_model::{MINUTE_MS, PossiblyIncompleteAnswer, SECOND_MS, TenantLife};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

/// How long after its start a search is shared.
const SHARED_MS: u64 = 30 * SECOND_MS.unsigned_abs();
/// A range ends in the present if it ends within this time of it. The clocks of clients differ a little.
const PRESENT_MS: u64 = MINUTE_MS.unsigned_abs();
/// At most so many searches are kept. Further ones are not shared.
const SEARCHES_MAX: usize = 256;

/// Whether a range that ends at `end_ms` is about the present.
pub(super) fn is_present(end_ms: i64, now_ms: i64) -> bool {
    end_ms.abs_diff(now_ms) <= PRESENT_MS
}

/// The result of one search. The first request computes it while the others wait. If that request fails or is cancelled, the next one tries.
pub(crate) type BadgesCell = Arc<OnceCell<PossiblyIncompleteAnswer<BadgeList>>>;

#[derive(Debug, PartialEq, Eq, Hash)]
struct SearchKey {
    tenants: Vec<TenantLife>,
    shows_tenant: bool,
    selector: String,
    length_seconds: i64,
}

#[derive(Debug)]
struct Search {
    started_ms: i64,
    result: BadgesCell,
}

/// The recent searches for badges.
#[derive(Debug, Default)]
pub(crate) struct SharedBadges(Mutex<HashMap<SearchKey, Search>>);

impl SharedBadges {
    /// Returns the cell for the result of a request. It is a new one unless an equal request came a short time ago.
    pub(crate) fn join(
        &self,
        tenants: Vec<TenantLife>,
        shows_tenant: bool,
        selector: &str,
        (start, end): (i64, i64),
        now_ms: i64,
    ) -> BadgesCell {
        if !is_present(end, now_ms) {
            return BadgesCell::default();
        }
        let key = SearchKey {
            tenants,
            shows_tenant,
            selector: selector.to_owned(),
            length_seconds: end.saturating_sub(start) / SECOND_MS,
        };
        let mut searches = self.0.lock();
        searches.retain(|_, search| search.started_ms.abs_diff(now_ms) < SHARED_MS);
        if searches.len() >= SEARCHES_MAX && !searches.contains_key(&key) {
            return BadgesCell::default();
        }
        let search =
            searches.entry(key).or_insert_with(|| Search { started_ms: now_ms, result: BadgesCell::default() });
        Arc::clone(&search.result)
    }
}

#[cfg(test)]
mod tests {
    use flamelake_model::HOUR_MS;

    use super::*;

    const NOW_MS: i64 = 1000 * HOUR_MS;

    #[test]
    fn only_equal_requests_about_the_present_share_a_search_for_half_a_minute() {
        let shared = SharedBadges::default();
        let join = |tenant: &str, selector: &str, length_ms: i64, end: i64, now_ms: i64| {
            shared.join(vec![TenantLife::parse(tenant).unwrap()], false, selector, (end - length_ms, end), now_ms)
        };
        let first = join("acme", "{}", HOUR_MS, NOW_MS, NOW_MS);
        let later_ms = NOW_MS + 29 * SECOND_MS;
        assert!(Arc::ptr_eq(&first, &join("acme", "{}", HOUR_MS, later_ms, later_ms)));
        for other in [
            join("other", "{}", HOUR_MS, NOW_MS, NOW_MS),
            join("acme@1", "{}", HOUR_MS, NOW_MS, NOW_MS),
            join("acme", r#"{team="a"}"#, HOUR_MS, NOW_MS, NOW_MS),
            join("acme", "{}", 2 * HOUR_MS, NOW_MS, NOW_MS),
            join("acme", "{}", HOUR_MS, NOW_MS - HOUR_MS, NOW_MS),
            join("acme", "{}", HOUR_MS, NOW_MS + 30 * SECOND_MS, NOW_MS + 30 * SECOND_MS),
        ] {
            assert!(!Arc::ptr_eq(&first, &other));
        }
    }
}
