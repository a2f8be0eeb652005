//! Lets concurrent queries share the bytes that are being fetched from one file (docs/formats/block.md#how-flamelake-reads-a-block).
//!
//! A request to the bucket also transfers the gaps between nearby ranges. The samples of a service are sorted by series, so the gaps of one
//! time slice are the samples of the next. Each slice of a comparison would otherwise transfer most of the service again.

use std::ops::Range;
use std::sync::{Arc, Weak};

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

/// A larger download is not shared, because a query that needs a few of its bytes would have to wait for all of them.
const SHARED_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// The downloads of one file that some query still holds.
#[derive(Debug, Default)]
pub(super) struct Downloads(Mutex<Vec<Weak<Download>>>);

/// The ranges that one query has requested, with the gaps that are transferred too. The bytes are not verified, because damage in a gap
/// must not fail a query that never reads it.
#[derive(Debug)]
pub(super) struct Download {
    /// Ascending and disjoint.
    pub(super) ranges: Vec<Range<u64>>,
    /// The bytes of each range. The first query that needs them fetches them. If it fails or is cancelled, the next one does.
    pub(super) parts: OnceCell<Vec<Bytes>>,
}

/// The downloads that together have the bytes of one query.
#[derive(Debug)]
pub(super) struct DownloadPlan {
    /// Has the bytes that no other query fetches. Later queries can share it while it is held.
    pub(super) own: Arc<Download>,
    shared: Vec<Arc<Download>>,
}

impl Downloads {
    /// Plans the download of `wanted`, which is ascending and disjoint. `add_gaps` returns what is transferred for some ranges.
    pub(super) fn plan(
        &self,
        wanted: &[Range<u64>],
        add_gaps: impl FnOnce(&[Range<u64>]) -> Vec<Range<u64>>,
    ) -> DownloadPlan {
        let mut held = self.0.lock();
        held.retain(|download| download.strong_count() > 0);
        let mut missing = wanted.to_vec();
        let mut shared = Vec::new();
        for download in held.iter().filter_map(Weak::upgrade) {
            let rest = subtract(&missing, &download.ranges);
            if rest != missing {
                missing = rest;
                shared.push(download);
            }
        }
        let own = Arc::new(Download { ranges: add_gaps(&missing), parts: OnceCell::new() });
        let own_bytes: u64 = own.ranges.iter().map(|range| range.end - range.start).sum();
        if own_bytes <= SHARED_BYTES_MAX {
            held.push(Arc::downgrade(&own));
        }
        DownloadPlan { own, shared }
    }
}

impl Download {
    /// Returns the bytes from the start of `range`, as far as one of the fetched ranges has them.
    fn find_start_of(&self, range: &Range<u64>) -> Option<Bytes> {
        let at = self.ranges.partition_point(|own| own.end <= range.start);
        let own = self.ranges.get(at).filter(|own| own.contains(&range.start))?;
        let start = range.start - own.start;
        let end = range.end.min(own.end) - own.start;
        Some(self.parts.get()?[at].slice(start as usize..end as usize))
    }
}

impl DownloadPlan {
    /// Lists the downloads that must have their bytes before [`Self::extract`] is called.
    pub(super) fn downloads(&self) -> impl Iterator<Item = &Download> {
        std::iter::once(&self.own).chain(&self.shared).map(Arc::as_ref)
    }

    /// Returns the bytes of one of the planned ranges. Those of other queries are copied, so that their memory is freed when they end.
    pub(super) fn extract(&self, range: &Range<u64>) -> Bytes {
        let length = (range.end - range.start) as usize;
        if let Some(bytes) = self.own.find_start_of(range).filter(|bytes| bytes.len() == length) {
            return bytes;
        }
        let mut whole = BytesMut::with_capacity(length);
        while whole.len() < length {
            let rest = range.start + whole.len() as u64..range.end;
            let bytes = self.downloads().find_map(|download| download.find_start_of(&rest));
            whole.extend_from_slice(&bytes.expect("the fetched downloads cover the planned ranges"));
        }
        whole.freeze()
    }
}

/// Returns the parts of `ranges` that are outside of `removed`. Both are ascending and disjoint.
fn subtract(ranges: &[Range<u64>], removed: &[Range<u64>]) -> Vec<Range<u64>> {
    let mut rest = Vec::new();
    for range in ranges {
        let first = removed.partition_point(|hole| hole.end <= range.start);
        let mut start = range.start;
        for hole in removed[first..].iter().take_while(|hole| hole.start < range.end) {
            rest.push(start..hole.start);
            start = hole.end;
        }
        rest.push(start..range.end);
    }
    rest.retain(|range| !range.is_empty());
    rest
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Each byte of the file is its own offset.
    fn read(range: &Range<u64>) -> Bytes {
        range.clone().map(|offset| offset as u8).collect()
    }

    fn ranges() -> impl Strategy<Value = Vec<Range<u64>>> {
        let to_ranges = |bounds: Vec<u64>| bounds.as_chunks().0.iter().map(|[start, end]| *start..*end).collect();
        prop::collection::btree_set(0..256_u64, 0..12).prop_map(Vec::from_iter).prop_map(to_ranges)
    }

    fn join_all(ranges: &[Range<u64>]) -> Vec<Range<u64>> {
        ranges.first().zip(ranges.last()).map(|(first, last)| first.start..last.end).into_iter().collect()
    }

    proptest! {
        #[test]
        fn each_query_gets_its_bytes_and_requests_only_the_new_ones(
            queries in prop::collection::vec((ranges(), any::<bool>(), any::<bool>()), 1..8),
        ) {
            let downloads = Downloads::default();
            let mut held = Vec::<Arc<Download>>::new();
            for (wanted, has_gaps, is_held) in queries {
                let is_new = |offset: &u64| !held.iter().flat_map(|it| &it.ranges).any(|range| range.contains(offset));
                let new: Vec<_> = wanted.iter().cloned().flatten().filter(is_new).collect();
                let plan = downloads.plan(&wanted, |missing| {
                    assert_eq!(missing.iter().cloned().flatten().collect::<Vec<_>>(), new);
                    if has_gaps { join_all(missing) } else { missing.to_vec() }
                });
                plan.own.parts.set(plan.own.ranges.iter().map(read).collect()).unwrap();
                for range in &wanted {
                    prop_assert_eq!(plan.extract(range), read(range));
                }
                held.extend(is_held.then_some(plan.own));
            }
        }
    }

    #[test]
    fn a_small_query_does_not_wait_for_a_large_download() {
        for (bytes, shared) in [(SHARED_BYTES_MAX, 1), (SHARED_BYTES_MAX + 1, 0)] {
            let downloads = Downloads::default();
            let _first = downloads.plan(&[0..bytes], join_all);
            assert_eq!(downloads.plan(&[10..20], join_all).shared.len(), shared);
        }
    }
}
