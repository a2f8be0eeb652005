//! Matches the function names of a service's blocks with each other once, and not in every query.
//!
//! The tries of one service have mostly the same names. The first such list of names is the *base list* of the others, which remember its id for
//! each of their names. A merge then looks up the text of each name only once. A wrong guess at the base list costs time, and changes no result.

use std::cmp::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use super::NameList;
use crate::tree::NameId;

/// Maximum number of lists to match. A query of more lists shows few names of each, so matching all their names would not pay.
const LISTS_MAX: usize = 64;
/// The number of names that are looked up in another list. The two lists are alike if most of these names are found.
const PROBES: usize = 16;
const MISSING: NameId = NameId::MAX;

/// What a list of names remembers about its base list.
#[derive(Debug, Default)]
pub(super) struct BaseListLink(Mutex<Role>);

#[derive(Debug, Default)]
enum Role {
    #[default]
    Unknown,
    /// The list was like no other, so later ones can be matched with it.
    First,
    Matched(Weak<NameList>, Arc<[NameId]>),
}

impl BaseListLink {
    fn lock(&self) -> MutexGuard<'_, Role> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The base list of one of the lists of a merge.
#[derive(Clone, Debug)]
pub(in crate::top_k) struct BaseList {
    position: u32,
    /// `None` if both are the same list.
    ids: Option<Arc<[NameId]>>,
}

impl BaseList {
    /// Returns the position of the base list among the lists, and its id for a name. `None` if it lacks that name.
    #[inline]
    pub(in crate::top_k) fn find(&self, name: NameId) -> Option<(u32, NameId)> {
        let id = self.ids.as_ref().map_or(name, |ids| ids[name as usize]);
        (id != MISSING).then_some((self.position, id))
    }
}

/// Finds the base list of each list. A list is `None` if no later query will have it, so that matching it would not pay.
pub(in crate::top_k) fn find_base_lists(lists: &[Option<&Arc<NameList>>]) -> Vec<Option<BaseList>> {
    let mut found = vec![None; lists.len()];
    let mut lasting: Vec<_> = (0_u32..).zip(lists).filter_map(|(position, list)| Some((position, (*list)?))).collect();
    if !(2..=LISTS_MAX).contains(&lasting.len()) {
        return found;
    }
    lasting.sort_by_cached_key(|(_, list)| !matches!(*list.base_list.lock(), Role::First));
    let mut firsts = Vec::new();
    for (position, list) in lasting {
        found[position as usize] = choose_base_list(list, &firsts);
        if found[position as usize].is_none() {
            firsts.push((position, list));
        }
    }
    found
}

fn choose_base_list(list: &Arc<NameList>, firsts: &[(u32, &Arc<NameList>)]) -> Option<BaseList> {
    let find = |address| firsts.iter().find(|(_, first)| Arc::as_ptr(first) == address).map(|(position, _)| *position);
    // The sides of a diff, and the groups of one weight, can have the same partition.
    if let Some(position) = find(Arc::as_ptr(list)) {
        return Some(BaseList { position, ids: None });
    }
    let mut role = list.base_list.lock();
    match &*role {
        Role::First => return None,
        Role::Matched(base, ids) => {
            if let Some(position) = find(base.as_ptr()) {
                return Some(BaseList { position, ids: Some(Arc::clone(ids)) });
            }
        }
        Role::Unknown => {}
    }
    let Some((position, first)) = firsts.iter().find(|(_, first)| are_alike(list, first)) else {
        *role = Role::First;
        return None;
    };
    let ids = match_names(list, first);
    *role = Role::Matched(Arc::downgrade(first), Arc::clone(&ids));
    Some(BaseList { position: *position, ids: Some(ids) })
}

fn are_alike(list: &NameList, other: &NameList) -> bool {
    let is_in_other = |name: &[u8]| {
        let mut places = 0..other.len() as u32;
        while !places.is_empty() {
            let middle = places.start.midpoint(places.end);
            places = match other.bytes(other.id_at(middle)).cmp(name) {
                Ordering::Less => middle + 1..places.end,
                Ordering::Equal => return true,
                Ordering::Greater => places.start..middle,
            };
        }
        false
    };
    let probes = (0..list.len() as u32).step_by(list.len().div_ceil(PROBES).max(1));
    2 * probes.clone().filter(|name| is_in_other(list.bytes(*name))).count() > probes.len()
}

/// Returns the id in `other` of each name of `list`. Names are compared in full, so the result is exact.
fn match_names(list: &NameList, other: &NameList) -> Arc<[NameId]> {
    let mut ids = vec![MISSING; list.len()];
    let mut others = other.in_order().peekable();
    for name in list.in_order() {
        while others.next_if(|id| other.bytes(*id) < list.bytes(name)).is_some() {}
        ids[name as usize] = others.next_if(|id| other.bytes(*id) == list.bytes(name)).unwrap_or(MISSING);
    }
    ids.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_matched_with_one_that_is_alike_and_present() {
        let [other, first, later] = [&["x", "y"][..], &["c", "a", "b", "e"], &["b", "d", "a", "e"]]
            .map(|names| Arc::new(NameList::from_names(names)));
        let describe = |lists: &[Option<&Arc<NameList>>]| {
            let names_of = |base: BaseList| [0, 1, 2, 3].map(|name| base.find(name));
            find_base_lists(lists).into_iter().map(|base| base.map(names_of)).collect::<Vec<_>>()
        };
        let in_first = |position| Some([Some((position, 2)), None, Some((position, 1)), Some((position, 3))]);
        assert_eq!(describe(&[Some(&other), Some(&first), Some(&later)]), [None, None, in_first(1)]);
        assert_eq!(describe(&[Some(&later), None, Some(&first)]), [in_first(2), None, None]);
        assert_eq!(describe(&[Some(&first), Some(&first)]), [None, Some([0, 1, 2, 3].map(|name| Some((0, name))))]);
        assert_eq!(describe(&[Some(&other), Some(&later)]), [None, None]);
    }
}
