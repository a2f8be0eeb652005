//! A list of function names, indexed by id and stored in one string.

pub(super) mod base_list;

use std::ops::Range;
use std::sync::OnceLock;

use xxhash_rust::xxh3::xxh3_64;

use self::base_list::BaseListLink;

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
    base_list: BaseListLink,
}

impl NameList {
    pub(super) fn new(text: String, ends: Vec<usize>) -> Self {
        let names = Self {
            text,
            ends,
            is_sorted: false,
            order: OnceLock::new(),
            tags: OnceLock::new(),
            base_list: BaseListLink::default(),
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
    pub(super) fn id_at(&self, place: u32) -> u32 {
        let sort = || {
            let mut ids: Vec<u32> = (0..self.len() as u32).collect();
            ids.sort_unstable_by_key(|name| self.bytes(*name));
            ids
        };
        if self.is_sorted { place } else { self.order.get_or_init(sort)[place as usize] }
    }

    /// Finds the ids of names, and leaves out those that the list lacks. One pass over the tags is faster than a binary search for each
    /// name, whose steps would miss the CPU's cache one after the other.
    pub(super) fn find_all<'a>(&self, names: impl Iterator<Item = &'a str>) -> impl Iterator<Item = (&'a str, u32)> {
        let wanted: Vec<_> = names.map(|name| (name, hash_to_tag(name.as_bytes()))).collect();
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
        for tag in wanted {
            bits[usize::from(tag / 64)] |= 1 << (tag % 64);
        }
        let is_wanted = |tag: u16| bits[usize::from(tag / 64)] >> (tag % 64) & 1 == 1;
        let tags = self.tags.get_or_init(|| (0..self.len() as u32).map(|id| hash_to_tag(self.bytes(id))).collect());
        let mut tagged: Vec<_> = tags.iter().copied().zip(0..).filter(|(tag, _)| is_wanted(*tag)).collect();
        // Prefetch these names, which the caller compares next.
        let last_bytes = tagged.iter().filter_map(|(_, id)| self.bytes(*id).last());
        std::hint::black_box(last_bytes.fold(0, |all, byte| all ^ byte));
        tagged.sort_unstable();
        tagged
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
            let names = names.iter().map(String::as_str).collect::<Vec<_>>();
            let wanted = || wanted.iter().map(String::as_str);
            let expected = wanted().filter_map(|name| Some((name, names.iter().position(|it| *it == name)? as u32)));
            assert!(NameList::from_names(&names).find_all(wanted()).eq(expected));
        }
    }

    #[test]
    fn names_with_the_same_tag_are_told_apart() {
        let names = (0..).map(|at| format!("f{at}"));
        let alike: Vec<_> = names.filter(|name| hash_to_tag(name.as_bytes()) == 0).take(3).collect();
        let list = NameList::from_names(&[alike[1].as_str(), alike[0].as_str()]);
        let ids = list.find_all(alike.iter().map(String::as_str)).map(|(_, id)| id);
        assert_eq!(ids.into_iter().collect::<Vec<_>>(), [1, 0]);
    }
}
