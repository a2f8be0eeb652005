//! A list of function names, indexed by id and stored in one string.

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};

use xxhash_rust::xxh3::xxh3_64;

/// In a mapping between the ids of two name lists, marks a name that the other list does not have.
pub(super) const MISSING: u32 = u32::MAX;
/// The number of names that are sampled to compare two lists. The lists count as similar if most of the sampled names are in both.
const PROBES: usize = 16;

/// The function names of a tree, which its nodes refer to by id.
#[derive(Debug)]
pub(super) struct NameList {
    text: String,
    /// Where each name ends in `text`.
    ends: Vec<usize>,
    /// Whether the ids are in the sort order of the names, as they are in a block.
    is_sorted: bool,
    /// The ids sorted by name. They are computed on first use, and only if the list is not already sorted.
    order: OnceLock<Vec<u32>>,
    /// A short hash of each name. They are computed when many names are first searched.
    tags: OnceLock<Box<[u16]>>,
    kinship: Mutex<Kinship>,
}

/// Caches which other name list has mostly the same names as this one. A service has mostly the same function names in all its blocks. Each
/// list is therefore matched with a reference list only once, instead of in every query.
#[derive(Clone, Debug, Default)]
enum Kinship {
    #[default]
    Unknown,
    /// No list with mostly the same function names was found. This list therefore serves as a reference: later lists with similar names are
    /// mapped to its ids.
    First,
    /// Another list has mostly the same function names. The fields are that list, and a table that translates this list's name ids into
    /// that list's ids.
    Matched(Weak<NameList>, Arc<[u32]>),
}

impl NameList {
    pub(super) fn new(text: String, ends: Vec<usize>) -> Self {
        let names = Self {
            text,
            ends,
            is_sorted: false,
            order: OnceLock::new(),
            tags: OnceLock::new(),
            kinship: Mutex::default(),
        };
        let is_sorted = (1..names.len() as u32).all(|name| names.text(name - 1) < names.text(name));
        Self { is_sorted, ..names }
    }

    pub(super) fn from_names(names: &[&str]) -> Self {
        let ends = names.iter().scan(0, |end, name| {
            *end += name.len();
            Some(*end)
        });
        Self::new(names.concat(), ends.collect())
    }

    pub(super) fn len(&self) -> usize {
        self.ends.len()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.text.len()
            + size_of_val(&self.ends[..])
            + self.len() * size_of::<u16>()
            + (1 + usize::from(!self.is_sorted)) * self.len() * size_of::<u32>()
    }

    #[inline]
    pub(super) fn text(&self, name: u32) -> &str {
        &self.text[self.range(name)]
    }

    /// Returns a function name as bytes, without reading them from memory. [`text`](Self::text) must read them to check the UTF-8 character
    /// boundaries, which can cause a CPU cache miss.
    #[inline]
    pub(super) fn bytes(&self, name: u32) -> &[u8] {
        &self.text.as_bytes()[self.range(name)]
    }

    #[inline]
    fn range(&self, name: u32) -> Range<usize> {
        (name as usize).checked_sub(1).map_or(0, |before| self.ends[before])..self.ends[name as usize]
    }

    /// Lists the ids in the order of their names.
    pub(super) fn in_order(&self) -> impl Iterator<Item = u32> {
        (0..self.len() as u32).map(|at| self.id_at(at))
    }

    /// Returns the id of the name that is at position `place` in sort order.
    #[inline]
    fn id_at(&self, place: u32) -> u32 {
        let sort = || {
            let mut ids: Vec<u32> = (0..self.len() as u32).collect();
            ids.sort_unstable_by_key(|name| self.bytes(*name));
            ids
        };
        if self.is_sorted { place } else { self.order.get_or_init(sort)[place as usize] }
    }

    /// Looks for a list in `firsts` that has mostly the same function names as this list. Returns the index of that list in `firsts`, and a
    /// table that translates this list's name ids into that list's ids.
    pub(super) fn match_with(&self, firsts: &[&Arc<Self>]) -> Option<(usize, Arc<[u32]>)> {
        let mut kinship = self.kinship.lock().unwrap_or_else(PoisonError::into_inner);
        match &*kinship {
            Kinship::First => return None,
            Kinship::Matched(other, ids) => {
                if let Some(at) = firsts.iter().position(|first| Arc::as_ptr(first) == other.as_ptr()) {
                    return Some((at, Arc::clone(ids)));
                }
            }
            Kinship::Unknown => {}
        }
        let found = firsts.iter().position(|first| self.is_like(first)).map(|at| (at, self.find_ids_in(firsts[at])));
        *kinship = found
            .as_ref()
            .map_or(Kinship::First, |(at, ids)| Kinship::Matched(Arc::downgrade(firsts[*at]), Arc::clone(ids)));
        found
    }

    /// Whether no similar list of function names was found for this list. Later lists with similar names can then translate their name ids
    /// into this list's ids.
    pub(super) fn is_first(&self) -> bool {
        matches!(*self.kinship.lock().unwrap_or_else(PoisonError::into_inner), Kinship::First)
    }

    /// Whether the list has this name.
    fn contains(&self, name: &[u8]) -> bool {
        let mut places = 0..self.len() as u32;
        while !places.is_empty() {
            let middle = places.start.midpoint(places.end);
            match self.bytes(self.id_at(middle)).cmp(name) {
                Ordering::Less => places.start = middle + 1,
                Ordering::Equal => return true,
                Ordering::Greater => places.end = middle,
            }
        }
        false
    }

    /// Finds the ids of names, and leaves out those that the list lacks. One pass over the tags is faster than a binary search for each
    /// name, whose steps would miss the CPU's cache one after the other.
    pub(super) fn find_all<'a>(&self, names: impl Iterator<Item = &'a str>) -> impl Iterator<Item = (&'a str, u32)> {
        let wanted = Vec::from_iter(names.map(|name| (name, hash_to_tag(name.as_bytes()))));
        let candidates =
            if wanted.is_empty() { Vec::new() } else { self.list_tagged(wanted.iter().map(|(_, tag)| *tag)) };
        wanted.into_iter().filter_map(move |(name, tag)| {
            let first = candidates.partition_point(|(own, _)| *own < tag);
            let mut alike = candidates[first..].iter().take_while(|(own, _)| *own == tag);
            alike.find(|(_, id)| self.bytes(*id) == name.as_bytes()).map(|(_, id)| (name, *id))
        })
    }

    /// Lists the tag and the id of each name that has one of these tags, in ascending order.
    fn list_tagged(&self, wanted: impl Iterator<Item = u16>) -> Vec<(u16, u32)> {
        let mut bits = [0_u64; 1 << 10];
        wanted.for_each(|tag| bits[usize::from(tag / 64)] |= 1 << (tag % 64));
        let is_wanted = |tag: u16| bits[usize::from(tag / 64)] >> (tag % 64) & 1 == 1;
        let tags = self.tags.get_or_init(|| (0..self.len() as u32).map(|id| hash_to_tag(self.bytes(id))).collect());
        let mut tagged = Vec::from_iter(tags.iter().copied().zip(0..).filter(|(tag, _)| is_wanted(*tag)));
        // Prefetch these names, which the caller compares next.
        let last_bytes = tagged.iter().filter_map(|(_, id)| self.bytes(*id).last());
        std::hint::black_box(last_bytes.fold(0, |all, byte| all ^ byte));
        tagged.sort_unstable();
        tagged
    }

    fn is_like(&self, other: &Self) -> bool {
        let probes = (0..self.len()).step_by(self.len().div_ceil(PROBES).max(1));
        2 * probes.clone().filter(|name| other.contains(self.bytes(*name as u32))).count() > probes.len()
    }

    /// Maps each id of this list to the id of the same name in `other`, or to `MISSING`, by walking both lists in sort order.
    fn find_ids_in(&self, other: &Self) -> Arc<[u32]> {
        let mut ids = vec![MISSING; self.len()];
        let mut others = other.in_order().peekable();
        for name in self.in_order() {
            while others.next_if(|id| other.bytes(*id) < self.bytes(name)).is_some() {}
            ids[name as usize] = others.next_if(|id| other.bytes(*id) == self.bytes(name)).unwrap_or(MISSING);
        }
        ids.into()
    }

    /// Orders two names by their bytes.
    #[inline]
    pub(super) fn compare(&self, left: u32, right: u32) -> Ordering {
        if self.is_sorted { left.cmp(&right) } else { self.bytes(left).cmp(self.bytes(right)) }
    }
}

fn hash_to_tag(name: &[u8]) -> u16 {
    xxh3_64(name) as u16
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn names_are_found(names in proptest::collection::hash_set("[a-d]{0,3}", 0..60), wanted in proptest::collection::btree_set("[a-d]{0,3}", 0..20)) {
            let names = Vec::from_iter(names.iter().map(String::as_str));
            let wanted = || wanted.iter().map(String::as_str);
            let expected = wanted().filter_map(|name| Some((name, names.iter().position(|it| *it == name)? as u32)));
            assert!(NameList::from_names(&names).find_all(wanted()).eq(expected));
        }
    }

    #[test]
    fn names_with_the_same_tag_are_told_apart() {
        let names = (0..).map(|at| format!("f{at}"));
        let alike = Vec::from_iter(names.filter(|name| hash_to_tag(name.as_bytes()) == 0).take(3));
        let list = NameList::from_names(&[alike[1].as_str(), alike[0].as_str()]);
        let ids = list.find_all(alike.iter().map(String::as_str)).map(|(_, id)| id);
        assert_eq!(Vec::from_iter(ids), [1, 0]);
    }

    #[test]
    fn a_list_is_matched_with_one_that_is_alike_and_present() {
        let [other, first, later] = [&["x", "y"][..], &["c", "a", "b", "e"], &["b", "d", "a", "e"]]
            .map(|names| Arc::new(NameList::from_names(names)));
        assert!(first.match_with(&[&other]).is_none() && first.is_first());
        for firsts in [&[&other, &first][..], &[&first]] {
            let (at, ids) = later.match_with(firsts).unwrap();
            assert_eq!((at, &ids[..]), (firsts.len() - 1, &[2, MISSING, 1, 3][..]));
        }
        assert!(later.match_with(&[&other]).is_none() && later.is_first());
    }
}
