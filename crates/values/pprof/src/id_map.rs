//! Maps the ids of a pprof table to indexes. Ids are almost always dense and start at 1, in which case the map is a plain array.

use hashbrown::HashMap;

/// The index that is returned for an unknown id.
pub(crate) const ABSENT: u32 = u32::MAX;

/// A map from ids to indexes. Its memory is reused between profiles.
#[derive(Clone, Debug, Default)]
pub(crate) struct IdMap {
    dense: Vec<u32>,
    sparse: HashMap<u64, u32, foldhash::fast::RandomState>,
    is_sparse: bool,
}

impl IdMap {
    /// Maps each id to its position. If an id occurs more than once, the last position wins.
    pub(crate) fn build(&mut self, ids: impl Iterator<Item = u64> + Clone) {
        self.dense.clear();
        self.sparse.clear();
        let (count, max) = ids.clone().fold((0u64, 0), |(count, max), id| (count + 1, id.max(max)));
        self.is_sparse = max > 4 * count + 64;
        if self.is_sparse {
            self.sparse.extend(ids.enumerate().map(|(at, id)| (id, at as u32)));
        } else {
            self.dense.resize(max as usize + 1, ABSENT);
            for (at, id) in ids.enumerate() {
                self.dense[id as usize] = at as u32;
            }
        }
    }

    /// The index of an id, or [`ABSENT`].
    #[inline(always)]
    pub(crate) fn get(&self, id: u64) -> u32 {
        if self.is_sparse {
            self.sparse.get(&id).copied().unwrap_or(ABSENT)
        } else {
            usize::try_from(id).ok().and_then(|id| self.dense.get(id)).copied().unwrap_or(ABSENT)
        }
    }
}
