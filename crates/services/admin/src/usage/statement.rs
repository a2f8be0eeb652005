//! A *statement* is the stored usage of one tenant in one month. Days are numbered from the Unix epoch, in UTC.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use flamelake_api::roles::meter::{OVERFLOW_SERVICE_NAME, USAGE_SERVICES_PER_TENANT_MAX, UsageMeter};
use flamelake_block::meta::Ulid;
use flamelake_model::{DAY_MS, TenantLife};
use flamelake_object_storage::VersionedTenantDocument;
use flamelake_wire::admin::ServiceUsageCounters;
use flamelake_wire::moment::to_utc_date_time;
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::directory::TenantDirectory;

pub(super) const FOLDER: &str = "admin/usage/";

pub(super) fn to_date(day: i64) -> Date {
    to_utc_date_time(day * DAY_MS).date()
}

/// A calendar month, which displays as `2026-12`. It is stored as the date of its first day, in days since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Month(i64);

impl Month {
    pub(crate) fn from_day(day: i64) -> Self {
        Self(day - i64::from(to_date(day).day() - 1))
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (year, month) = text.trim().split_once(['-', '/', '.'])?;
        let year = year.parse().ok().filter(|year| (1970..=9999).contains(year))?;
        let first_day = Date::new(year, month.parse().ok()?, 1).ok()?;
        Some(Self(first_day.duration_since(to_date(0)).as_hours() / 24))
    }

    pub(crate) fn previous(self) -> Self {
        Self::from_day(self.0 - 1)
    }

    pub(super) fn days(self) -> RangeInclusive<i64> {
        self.0..=Self::from_day(self.0 + 31).0 - 1
    }
}

impl std::fmt::Display for Month {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        to_date(self.0).strftime("%Y-%m").fmt(f)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Statement {
    /// The first day whose usage counters have not been copied into this monthly record yet, in days since the Unix epoch.
    pub(super) metered_before: i64,
    /// The usage of each day, by date.
    pub(super) days: BTreeMap<String, DayUsage>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct DayUsage {
    /// A hash of the day's block ids, so that a day whose blocks are unchanged is not counted again.
    pub(super) digest: u64,
    pub(super) has_stored_bytes: bool,
    /// Whether the day's profile count is an estimate. For a damaged block, the number comes from the catalog, which also counts
    /// duplicates.
    #[serde(default)]
    pub(super) is_estimate: bool,
    /// Whether the day's profile count may be too low. That happens if profiles were removed and others arrived between two counts, and the
    /// two could not be distinguished.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) may_lack_profiles: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) removal: Option<PendingRemoval>,
    pub(super) services: BTreeMap<String, ServiceUsage>,
}

/// Records that some blocks of a day are about to lose profiles. Without this record, the next count would see only the net change, and
/// could not separate new profiles from removed ones.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct PendingRemoval {
    /// The blocks that are about to be removed or rewritten. The catalog still listed them at the last usage count.
    pub(super) blocks: BTreeSet<Ulid>,
    /// For each write-ahead log, the number of the last segment that was in the day's blocks at the last usage count. A block with a later
    /// segment therefore has new profiles.
    pub(super) log_ends: BTreeMap<String, u64>,
}

impl DayUsage {
    /// Replaces the number of stored profiles of each service. A decrease is recorded as removed profiles, which remain billed.
    pub(super) fn set_stored(&mut self, counts: BTreeMap<String, u64>) {
        let mut before = BTreeMap::new();
        for (name, service) in &mut self.services {
            before.insert(name.clone(), std::mem::take(&mut service.stored_profiles));
        }
        for (name, count) in counts {
            self.service(&name).stored_profiles += count;
        }
        for (name, stored_before) in before {
            let service = self.service(&name);
            service.removed_profiles += stored_before.saturating_sub(service.stored_profiles);
            service.note_restored(service.stored_profiles.saturating_sub(stored_before));
        }
    }

    pub(super) fn service(&mut self, name: &str) -> &mut ServiceUsage {
        let name = Some(UsageMeter::truncate_service_name(name))
            .filter(|name| self.services.len() < USAGE_SERVICES_PER_TENANT_MAX || self.services.contains_key(*name));
        self.services.entry(name.unwrap_or(OVERFLOW_SERVICE_NAME).to_owned()).or_default()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct ServiceUsage {
    /// The number of profiles that were in blocks when the usage was last counted.
    pub(super) stored_profiles: u64,
    /// The number of profiles that a delete request or the retention had removed when the usage was last counted.
    pub(super) removed_profiles: u64,
    /// The number of stored or removed profiles that came from a backup. These profiles are not billed.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(super) restored_profiles: u64,
    /// The number of profiles that a restore is expected to add. The restore sets it in advance, and it decreases as these profiles are
    /// counted in blocks.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(super) restoring_profiles: u64,
    pub(super) stored_bytes: u64,
    /// The values that the processes' usage counters had when the usage was last counted.
    pub(super) metered: ServiceUsageCounters,
}

impl ServiceUsage {
    /// Marks up to `gained` newly counted profiles as restored from a backup, but no more than a restore is still expected to add. For
    /// example, if 10 profiles are new and 7 are expected, 7 are marked. Returns the number that was marked.
    pub(super) fn note_restored(&mut self, gained: u64) -> u64 {
        let arrived = self.restoring_profiles.min(gained);
        self.restoring_profiles -= arrived;
        self.restored_profiles += arrived;
        arrived
    }
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl TenantDirectory {
    pub(super) fn statements(&self, month: Month, life: &TenantLife) -> VersionedTenantDocument<Statement> {
        VersionedTenantDocument::new(self.bucket.clone(), self.clock.clone(), "", "figures of usage")
            .with_storage_folder(format!("{FOLDER}{month}/{life}/"))
    }
}
