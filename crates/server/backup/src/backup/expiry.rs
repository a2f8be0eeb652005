//! Decides which old data a backup run removes (docs/design/backup.md#how-long-a-snapshot-stays). It does no I/O.
//!
//! A snapshot has a copy of each tenant, and of the list of tenants and tokens. Each copy is kept until the copy that replaced it is older
//! than `--keep`. So every moment within `--keep` can be restored, and a tenant's last good copy survives any number of failed runs.

use std::collections::{BTreeMap, BTreeSet};

use crate::manifest::Manifest;

/// Whether a snapshot is retained or removed.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum SnapshotDecision {
    /// The snapshot stays, but the tenants in this set are removed from it, because their copies have expired. The name `@directory` stands
    /// for the list of tenants and tokens.
    Kept(BTreeSet<String>),
    Removed,
}

/// The retention decisions for all snapshots of a backup.
#[derive(Debug)]
pub(super) struct Expiry {
    /// The decision for each snapshot, in the order of the manifests.
    pub(super) fates: Vec<SnapshotDecision>,
    /// The tenants that have at least one expired copy in the backup. The set can also contain `@directory`, which stands for the list of
    /// tenants and tokens.
    pub(super) shortened: BTreeSet<String>,
}

/// Decides which snapshots, and which copies of tenants within them, have expired. `manifests` and `ages_ms` are ordered from oldest to
/// newest. `keeps_ms` says how long the old copies of each tenant, or of `@directory`, are kept. If a name is not in it, its copies never
/// expire.
pub(super) fn plan(manifests: &[Manifest], ages_ms: &[u64], keeps_ms: &BTreeMap<String, u64>) -> Expiry {
    let mut expired = vec![BTreeSet::new(); manifests.len()];
    let mut is_needed = vec![false; manifests.len()];
    let mut shortened = BTreeSet::new();
    for owner in manifests.iter().flat_map(Manifest::list_owners).collect::<BTreeSet<_>>() {
        let mut first = 0;
        while first < manifests.len() {
            let Some(part) = manifests[first].part(owner) else {
                first += 1;
                continue;
            };
            // Consecutive snapshots can share one copy of the tenant `owner`. `successor` is the index of the first later snapshot that no
            // longer has this copy. It is past the end if the newest snapshot still has the copy.
            let repeats = |manifest: &&Manifest| manifest.part(owner).is_some_and(|other| other.is_same_as(part));
            let successor = first + manifests[first..].iter().take_while(repeats).count();
            let is_old = ages_ms.get(successor).zip(keeps_ms.get(owner)).is_some_and(|(age, keep)| age >= keep);
            if is_old {
                for owners in &mut expired[first..successor] {
                    owners.insert(owner.to_owned());
                }
                shortened.insert(owner.to_owned());
            } else {
                // This copy of the tenant has not expired, so keep the first snapshot that contains it. Also keep the snapshot that
                // replaced the copy, because later runs need its age to decide when the copy expires.
                is_needed[first] = true;
                if let Some(is_needed) = is_needed.get_mut(successor) {
                    *is_needed = true;
                }
            }
            first = successor;
        }
    }
    // The newest snapshot always stays.
    if let Some(is_needed) = is_needed.last_mut() {
        *is_needed = true;
    }
    let decide =
        |(owners, is_needed)| if is_needed { SnapshotDecision::Kept(owners) } else { SnapshotDecision::Removed };
    Expiry { fates: expired.into_iter().zip(is_needed).map(decide).collect(), shortened }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::Part;

    /// Each word of `nights` is one snapshot. `A` means that the tenant `a` was copied that night, and `a` that its previous copy was
    /// reused. In `expected`, `-` is a removed snapshot.
    #[track_caller]
    fn check(nights: &str, keeps: &[(&str, u64)], expected: &str) {
        let mut manifests: Vec<Manifest> = Vec::new();
        for (night, letters) in (0..).zip(nights.split(' ')) {
            let part_of = |letter: char| {
                let name = letter.to_ascii_lowercase().to_string();
                let repeated =
                    manifests.last().and_then(|last| last.tenants.get(&name)).filter(|_| letter.is_lowercase());
                (name, repeated.cloned().unwrap_or(Part { at_ms: night, ..Part::default() }))
            };
            let tenants = letters.chars().map(part_of).collect();
            manifests.push(Manifest { tenants, ..Manifest::default() });
        }
        let ages: Vec<_> = (0..manifests.len() as u64).rev().collect();
        let keeps = keeps.iter().map(|(owner, keep)| ((*owner).to_owned(), *keep)).collect();
        let describe = |(letters, fate): (&str, &SnapshotDecision)| match fate {
            SnapshotDecision::Removed => "-".to_owned(),
            SnapshotDecision::Kept(gone) => {
                letters.chars().filter(|it| !gone.contains(&it.to_ascii_lowercase().to_string())).collect()
            }
        };
        let fates = plan(&manifests, &ages, &keeps).fates;
        assert_eq!(nights.split(' ').zip(&fates).map(describe).collect::<Vec<_>>().join(" "), expected);
    }

    #[test]
    fn a_snapshot_stays_until_its_successor_is_old_enough() {
        check("AB AB AB AB", &[("a", 0), ("b", 0)], "- - - AB");
        check("AB AB AB AB", &[("a", 2), ("b", 2)], "- AB AB AB");
    }

    #[test]
    fn a_run_for_one_tenant_takes_nothing_from_the_others() {
        check("AB AB AB Ab", &[("a", 0)], "B B B Ab");
        check("AB Ab Ab Ab", &[("a", 0)], "B - - Ab");
    }

    #[test]
    fn the_last_good_part_outlasts_failed_runs() {
        check("AB AB Ab Ab Ab", &[("a", 1), ("b", 1)], "- B - Ab Ab");
    }

    #[test]
    fn an_erased_tenant_leaves_after_its_own_time() {
        check("AB A A", &[("a", 0), ("b", 2)], "B  A");
        check("AB A A A", &[("a", 0), ("b", 2)], "- - - A");
    }
}
