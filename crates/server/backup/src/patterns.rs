//! Replaces the patterns of a command, such as `~ns-*`, with tenants before the command begins.

use std::collections::BTreeSet;

use anyhow::ensure;
use flamelake_model::{NamePattern, TenantId};
use futures::future::LocalBoxFuture;

use crate::spool::Spool;
use crate::{ProgressReporter, StorageOrBackup, list_snapshots};

/// Returns the matching tenants of a server's storage, including those whose profiles are only in write-ahead logs.
pub fn find_stored_tenants<'a>(
    storage: &'a StorageOrBackup,
    patterns: &'a [NamePattern],
    report: ProgressReporter<'a>,
) -> LocalBoxFuture<'a, anyhow::Result<BTreeSet<TenantId>>> {
    Box::pin(async move {
        if patterns.is_empty() {
            return Ok(BTreeSet::new());
        }
        let logged =
            Spool::read_logs(storage, &BTreeSet::new(), ProgressReporter { listener: &|_| {}, ..report }).await?;
        let mut tenants = storage.catalog.tenants().await?;
        tenants.extend(logged.tenants().cloned());
        select(&tenants, patterns, "the storage")
    })
}

/// Returns the matching tenants of the last snapshot that was taken at or before `at_ms`, or of the newest snapshot.
pub fn find_tenants_of_snapshot<'a>(
    backup: &'a StorageOrBackup,
    patterns: &'a [NamePattern],
    at_ms: Option<i64>,
    report: ProgressReporter<'a>,
) -> LocalBoxFuture<'a, anyhow::Result<BTreeSet<TenantId>>> {
    Box::pin(async move {
        if patterns.is_empty() {
            return Ok(BTreeSet::new());
        }
        let snapshots = list_snapshots(backup, &[], ProgressReporter { listener: &|_| {}, ..report }).await?;
        let snapshot = snapshots.iter().rfind(|snapshot| at_ms.is_none_or(|at_ms| snapshot.at_ms <= at_ms));
        let names = snapshot.into_iter().flat_map(|snapshot| snapshot.profiles.keys());
        select(&names.flat_map(|name| TenantId::parse(name)).collect::<Vec<_>>(), patterns, "the snapshot")
    })
}

/// Fails if a pattern matches nothing. An empty selection would stand for all tenants.
fn select(tenants: &[TenantId], patterns: &[NamePattern], place: &str) -> anyhow::Result<BTreeSet<TenantId>> {
    let mut selected = BTreeSet::new();
    for pattern in patterns {
        let matching: Vec<_> = tenants.iter().filter(|tenant| pattern.matches(tenant.as_str())).cloned().collect();
        let advice = pattern.warn_of_regex().unwrap_or_else(|| "check the pattern".to_owned());
        ensure!(!matching.is_empty(), "{place} has no tenant that matches {pattern}: {advice}");
        selected.extend(matching);
    }
    Ok(selected)
}
