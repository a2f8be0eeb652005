//! Lists the snapshots of a backup for `flamelake admin snapshots`.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;
use flamelake_model::TenantId;
use futures::future::LocalBoxFuture;
use serde::Serialize;

use crate::history::History;
use crate::manifest::Manifest;
use crate::place::PlaceKind;
use crate::{ProgressReporter, StorageOrBackup, format_timestamp};

/// One line of the list of snapshots.
#[derive(Debug, Serialize)]
pub struct SnapshotSummary {
    /// The snapshot contains all profiles that were acknowledged before this time, in Unix milliseconds, except for the tenants in `older`.
    pub at_ms: i64,
    /// The location of the storage that was backed up. Empty if it is unknown.
    pub source: String,
    /// The number of profiles of each tenant.
    pub profiles: BTreeMap<String, u64>,
    /// The total size of the snapshot's blocks. Most blocks are shared with other snapshots.
    pub bytes: u64,
    /// For each tenant, how many earlier tenants had the same name.
    pub lives: BTreeMap<String, u64>,
    /// The tenants that were not copied again for this snapshot. The snapshot contains an older copy of each, and the value is the time of
    /// that copy.
    pub older: BTreeMap<String, i64>,
    /// The error for each tenant or other item that this snapshot's run could not copy.
    pub failures: BTreeMap<String, String>,
}

/// Lists the snapshots, oldest first. If `tenants` is not empty, it lists only the snapshots that have a new copy of one of these tenants,
/// and omits all other tenants.
pub fn list_snapshots<'a>(
    backup: &'a StorageOrBackup,
    tenants: &'a [TenantId],
    reporter: ProgressReporter<'a>,
) -> LocalBoxFuture<'a, anyhow::Result<Vec<SnapshotSummary>>> {
    Box::pin(async move {
        let history = History::read(backup, reporter).await?;
        ensure!(
            history.kind != PlaceKind::Storage,
            "cannot list snapshots, because {} is not a backup: check that the --backup.* flags point to your backup",
            backup.name
        );
        let is_wanted = |name: &str| tenants.is_empty() || tenants.iter().any(|tenant| tenant.as_str() == name);
        report_peculiarities(&history, &is_wanted, reporter);

        let versions = tenants.iter().flat_map(|tenant| history.list_versions(tenant.as_str()));
        let numbers: BTreeSet<_> = versions.map(|version| version.manifest.number).collect();
        let shown =
            history.manifests.iter().filter(|manifest| tenants.is_empty() || numbers.contains(&manifest.number));
        Ok(shown.map(|manifest| summarise(manifest, &is_wanted)).collect())
    })
}

/// Reports damaged snapshot descriptions, snapshot times from a wrong clock, failures of the last backup run, and tenant names that were
/// reused.
fn report_peculiarities(history: &History<'_>, is_wanted: &dyn Fn(&str) -> bool, report: ProgressReporter<'_>) {
    for key in &history.damaged {
        report.fault(format!("the manifest {key} is damaged"));
    }
    for manifest in history.manifests.iter().filter(|manifest| manifest.is_misdated) {
        let time = format_timestamp(manifest.at_ms);
        report.note(format!("the time {time} is out of order, so the clock of that run was probably wrong"));
    }
    let failures = history.manifests.last().into_iter().flat_map(|newest| &newest.failures);
    for (owner, why) in failures.filter(|(owner, _)| is_wanted(owner)) {
        report.note(format!("{owner}: the last backup run could not copy it: {why}"));
    }
    let names: BTreeSet<_> = history.manifests.iter().flat_map(|manifest| manifest.tenants.keys()).collect();
    for name in names.into_iter().filter(|name| is_wanted(name)) {
        if let Some(lives) = history.describe_lives(name) {
            report.note(format!("{name}: {lives}. Without --at, a restore uses the most recent one"));
        }
    }
}

fn summarise(manifest: &Manifest, is_wanted: &dyn Fn(&str) -> bool) -> SnapshotSummary {
    let parts = || manifest.tenants.iter().filter(|(name, _)| is_wanted(name));
    let older = parts().filter(|(_, part)| part.at_ms != manifest.at_ms);
    let mut failures = manifest.failures.clone();
    failures.retain(|owner, _| is_wanted(owner));
    SnapshotSummary {
        at_ms: manifest.at_ms,
        source: manifest.source.clone(),
        profiles: parts().map(|(name, part)| (name.clone(), part.profiles)).collect(),
        bytes: parts().map(|(_, part)| part.bytes).sum(),
        lives: parts().map(|(name, part)| (name.clone(), part.settings.earlier_tenants_with_same_name())).collect(),
        older: older.map(|(name, part)| (name.clone(), part.at_ms)).collect(),
        failures,
    }
}
