//! Chooses the snapshots from which a named tenant is restored (docs/design/backup.md#which-snapshot). It does no I/O.
//!
//! One snapshot is usually enough. But the newest snapshot can lack deleted profiles that the operator wants back, and an older one lacks
//! later pushes. A restore adds only missing profiles, so it can safely read both.

use std::collections::BTreeSet;

use anyhow::Context as _;
use flamelake_admin::TenantSettings;
use flamelake_block::meta::Ulid;
use flamelake_model::{TenantId, TenantLife};

use super::deletes::KnownDeletes;
use crate::format_timestamp;
use crate::timeline::{SnapshotTime, select};

/// One copy of the tenant in the backup, which a restore could read.
#[derive(Debug)]
pub(super) struct Candidate<'a> {
    pub(super) date: SnapshotTime,
    pub(super) settings: &'a TenantSettings,
    pub(super) deletes: KnownDeletes,
}

/// The inputs that determine which snapshots are chosen.
#[derive(Clone, Copy, Debug)]
pub(super) struct SnapshotCriteria<'a> {
    pub(super) tenant: &'a TenantId,
    pub(super) at_ms: Option<i64>,
    /// The ids of the delete requests given to `--undo`. Some of them can belong to other tenants.
    pub(super) undo: &'a BTreeSet<Ulid>,
    /// The delete requests that are recorded in the storage that is being restored into.
    pub(super) stored: &'a KnownDeletes,
}

/// Returns the indexes of the chosen snapshots, newest first. `candidates` must be ordered from oldest to newest.
pub(super) fn choose(candidates: &[Candidate<'_>], criteria: SnapshotCriteria<'_>) -> anyhow::Result<Vec<usize>> {
    let oldest = candidates.first().context("no snapshot of this tenant can be read from the backup")?;
    if let Some(at_ms) = criteria.at_ms {
        let dates: Vec<_> = candidates.iter().map(|candidate| candidate.date).collect();
        let position = select(&dates, at_ms).with_context(|| describe_too_early(at_ms, oldest.date.at_ms))?;
        return Ok(vec![position]);
    }

    let mut chosen = BTreeSet::new();
    for &delete in criteria.undo {
        if candidates.iter().any(|candidate| candidate.deletes.requested.contains(&delete)) {
            let before = find_last_before(candidates, criteria.tenant, delete);
            chosen.insert(before.with_context(|| {
                format!(
                    "the backup has no snapshot from before delete {delete}, so that delete request cannot be undone"
                )
            })?);
        } else if criteria.stored.requested.contains(&delete) {
            chosen.insert(candidates.len() - 1);
        }
    }
    if chosen.is_empty() {
        chosen.insert(candidates.len() - 1);
    } else {
        add_snapshots_before_undone_deletes(candidates, criteria, &mut chosen);
    }
    add_sources_of_unfinished_restores(candidates, criteria.tenant, &mut chosen);
    Ok(chosen.into_iter().rev().collect())
}

pub(super) fn describe_too_early(at_ms: i64, oldest_ms: i64) -> String {
    format!(
        "the backup has no snapshot up to {}: the oldest snapshot is from {}",
        format_timestamp(at_ms),
        format_timestamp(oldest_ms)
    )
}

/// Returns the index of the last snapshot taken before the delete request `delete`. Returns `None` if that snapshot is of an earlier,
/// unrelated tenant with the same name.
fn find_last_before(candidates: &[Candidate<'_>], tenant: &TenantId, delete: Ulid) -> Option<usize> {
    let first_after = candidates.iter().position(|candidate| candidate.deletes.requested.contains(&delete))?;
    let before = first_after.checked_sub(1)?;
    let life_before =
        TenantLife { tenant: tenant.clone(), number: candidates[before].settings.earlier_tenants_with_same_name() };
    let after = candidates[first_after].settings;
    (after.earlier_tenants_with_same_name() == life_before.number
        || after.record_of_restore_from(&life_before).is_some())
    .then_some(before)
}

/// Adds older snapshots to `chosen` if a chosen snapshot lacks profiles that were deleted and later restored with `--undo`.
///
/// For example, profiles are deleted on Monday and restored on Wednesday. Tuesday's snapshot lacks them. If it is chosen, the last snapshot
/// before Monday's delete request is added.
fn add_snapshots_before_undone_deletes(
    candidates: &[Candidate<'_>],
    criteria: SnapshotCriteria<'_>,
    chosen: &mut BTreeSet<usize>,
) {
    let undone = candidates.iter().flat_map(|candidate| &candidate.deletes.undone).chain(&criteria.stored.undone);
    for delete in undone.into_iter().collect::<BTreeSet<_>>() {
        let lacks_its_profiles = |position: &usize| {
            let known = &candidates[*position].deletes;
            known.requested.contains(delete) && !known.undone.contains(delete)
        };
        if chosen.iter().any(lacks_its_profiles) {
            chosen.extend(find_last_before(candidates, criteria.tenant, *delete));
        }
    }
}

/// Adds older snapshots to `chosen` where a chosen snapshot was taken in the middle of an earlier restore. Such a snapshot has only some of
/// the profiles. The added snapshot is the one that the earlier restore was reading from.
fn add_sources_of_unfinished_restores(candidates: &[Candidate<'_>], tenant: &TenantId, chosen: &mut BTreeSet<usize>) {
    for position in chosen.clone() {
        let origins = candidates[position].settings.list_restores_by_source_tenant();
        for (life, _) in origins.filter(|(life, origin)| life.tenant == *tenant && !origin.is_complete) {
            // Find the snapshot that the unfinished restore was reading from. It must be older than that restore, so skip the snapshots
            // that already record the restore as unfinished.
            let is_source = |candidate: &Candidate<'_>| {
                let origin = candidate.settings.record_of_restore_from(&life);
                candidate.settings.earlier_tenants_with_same_name() == life.number
                    && origin.is_none_or(|origin| origin.is_complete)
            };
            chosen.extend(candidates[..position].iter().rposition(is_source));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::restore::permission::tests::settings;

    /// `requested` and `undone` are lists of digits, each of which stands for a delete.
    fn known(requested: &str, undone: &str) -> KnownDeletes {
        KnownDeletes { requested: to_ids(requested), undone: to_ids(undone) }
    }

    fn to_ids(digits: &str) -> BTreeSet<Ulid> {
        digits.chars().map(|digit| Ulid(u128::from(digit))).collect()
    }

    /// The snapshots are taken at the seconds 10, 20 and so on.
    fn play(
        snapshots: &[(TenantSettings, KnownDeletes)],
        stored: &KnownDeletes,
        undo: &str,
        at_ms: Option<i64>,
    ) -> Result<Vec<usize>, String> {
        let mut candidates = Vec::new();
        for (night, (settings, deletes)) in (1..).zip(snapshots) {
            let date = SnapshotTime { at_ms: night * 10_000, is_misdated: false };
            candidates.push(Candidate { date, settings, deletes: deletes.clone() });
        }
        let tenant = TenantId::parse("acme").unwrap();
        choose(&candidates, SnapshotCriteria { tenant: &tenant, at_ms, undo: &to_ids(undo), stored })
            .map_err(|it| it.to_string())
    }

    fn of_one_life(deletes: &[(&str, &str)]) -> Vec<(TenantSettings, KnownDeletes)> {
        deletes.iter().map(|(requested, undone)| (settings(0, "active", &[]), known(requested, undone))).collect()
    }

    #[test]
    fn the_newest_snapshot_is_the_default_and_a_time_selects_one() {
        let snapshots = of_one_life(&[("", ""), ("", ""), ("1", "")]);
        let at = |at_ms| play(&snapshots, &known("1", ""), "", at_ms);
        assert_eq!([at(None), at(Some(25_000))], [Ok(vec![2]), Ok(vec![1])]);
        assert!(at(Some(5_000)).unwrap_err().contains("the oldest snapshot is from"));
    }

    #[test]
    fn each_undone_delete_gets_the_last_snapshot_before_it() {
        let snapshots = of_one_life(&[("1", ""), ("1", ""), ("12", ""), ("12", "")]);
        let undo = |ids| play(&snapshots, &known("123", ""), ids, None);
        assert_eq!([undo("2"), undo("3"), undo("23")], [Ok(vec![1]), Ok(vec![3]), Ok(vec![3, 1])]);
        assert!(undo("1").unwrap_err().contains("no snapshot from before delete"));
        assert_eq!(undo("9"), Ok(vec![3]), "that is the delete of another tenant");
    }

    #[test]
    fn profiles_that_were_deleted_twice_come_from_before_the_first_delete() {
        let stored = known("12", "1");
        assert_eq!(play(&of_one_life(&[("", ""), ("1", "")]), &stored, "2", None), Ok(vec![1, 0]));
        assert_eq!(play(&of_one_life(&[("", ""), ("1", ""), ("1", "1")]), &stored, "2", None), Ok(vec![2]));
    }

    #[test]
    fn a_snapshot_of_an_unfinished_restore_is_completed_from_its_source() {
        let with_second_life = |origins| {
            let lives = [settings(0, "active", &[]), settings(0, "active", &[]), settings(1, "active", origins)];
            play(&lives.map(|life| (life, known("", ""))), &known("", ""), "", None)
        };
        assert_eq!(with_second_life(&[("acme", false)]), Ok(vec![2, 1]));
        assert_eq!(with_second_life(&[("acme", true)]), Ok(vec![2]));
        assert_eq!(with_second_life(&[]), Ok(vec![2]));
    }

    #[test]
    fn a_delete_is_not_undone_from_the_snapshot_of_an_earlier_customer() {
        let undo = |origins| {
            let snapshots =
                [(settings(0, "active", &[]), known("", "")), (settings(1, "active", origins), known("1", ""))];
            play(&snapshots, &known("1", ""), "1", None)
        };
        assert!(undo(&[]).is_err());
        assert_eq!(undo(&[("acme", true)]), Ok(vec![0]));
    }
}
