//! Renumbers a tree in preorder and drops unused nodes. Related nodes then end up close together on disk, and each subtree is a range of
//! ids.

/// Marks a tree node that has no new id, because it is unused and was dropped.
pub(super) const DROPPED: u32 = u32::MAX;

/// A renumbered tree, with the mapping between old and new ids.
#[derive(Default)]
pub(super) struct Preorder {
    /// New id of each old node, or [`DROPPED`].
    pub(super) new_of_old: Vec<u32>,
    /// Old id of each new node.
    pub(super) old_of_new: Vec<u32>,
    /// Size of each new node's subtree, including the node itself.
    pub(super) size: Vec<u32>,
    /// Each new node's id minus its parent's id, which is 0 for the root.
    pub(super) up: Vec<u32>,
}

impl Preorder {
    /// Keeps the nodes that `kept` marks, their ancestors and the root (node 0). Needs `parent(node) < node`.
    /// Siblings stay in order of their old ids.
    pub(super) fn new(kept: &[bool], parent: impl Fn(u32) -> u32) -> Self {
        let mut parents = vec![DROPPED; kept.len()];
        let mut sizes = vec![0_u32; kept.len()];
        for old in (1..kept.len()).rev() {
            if kept[old] || sizes[old] > 0 {
                parents[old] = parent(old as u32);
                sizes[old] += 1;
                sizes[parents[old] as usize] += sizes[old];
            }
        }
        sizes[0] += 1;
        Self::number(parents, sizes)
    }

    /// Assigns the new ids. Both arrays are as large as the whole old tree, so they are reused. Once a node has been visited, its entry in
    /// `ids` is its new id instead of its parent. Its entry in `counts` is the new id of its next child instead of the size of its subtree.
    fn number(mut ids: Vec<u32>, mut counts: Vec<u32>) -> Self {
        let count = counts[0];
        let mut old_of_new = vec![0; count as usize];
        let mut size = vec![count; count as usize];
        let mut up = vec![0; count as usize];
        ids[0] = 0;
        counts[0] = 1;
        for old in 1..ids.len() {
            if ids[old] == DROPPED {
                continue;
            }
            let parent = ids[old] as usize;
            let new = counts[parent];
            old_of_new[new as usize] = old as u32;
            size[new as usize] = counts[old];
            up[new as usize] = new - ids[parent];
            counts[parent] += counts[old];
            counts[old] = new + 1;
            ids[old] = new;
        }
        Self { new_of_old: ids, old_of_new, size, up }
    }

    pub(super) fn len(&self) -> usize {
        self.old_of_new.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn used_nodes_and_their_ancestors_get_consecutive_subtrees() {
        // 0 ─┬─ 1 ─┬─ 3
        //    │     └─ 5 (unused)
        //    └─ 2 ─── 4
        let parents = [0, 0, 0, 1, 2, 1];
        let tree = Preorder::new(&[false, false, false, true, true, false], |node| parents[node as usize]);
        assert_eq!(tree.new_of_old, [0, 1, 3, 2, 4, DROPPED]);
        assert_eq!(tree.old_of_new, [0, 1, 3, 2, 4]);
        assert_eq!(tree.size, [5, 2, 1, 2, 1]);
        assert_eq!(tree.up, [0, 1, 1, 3, 1]);
    }

    #[test]
    fn an_unused_tree_is_its_root() {
        let tree = Preorder::new(&[false; 3], |_| 0);
        assert_eq!(tree.len(), 1);
    }
}
