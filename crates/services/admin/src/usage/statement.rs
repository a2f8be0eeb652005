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

use super::tally::{Amount, ProfileCounts, ProfileFields, Tally};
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

    /// The first moment after the month, in Unix milliseconds.
    pub(crate) fn end_ms(self) -> i64 {
        (self.days().end() + 1) * DAY_MS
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
    /// Replaces what each service has in blocks. A decrease is recorded as removed, and remains billed.
    pub(super) fn set_stored(&mut self, counts: &ProfileCounts) {
        self.apply_counts(counts, Tally::set_stored);
    }

    /// See [`Tally::record_losses`].
    pub(super) fn record_losses(&mut self, counts: &ProfileCounts) {
        let is_removal_pending = self.removal.is_some();
        self.apply_counts(counts, |tally, now| tally.record_losses(now, is_removal_pending));
        self.digest = 0;
    }

    /// Calls `apply` for both tallies of each service, with the amount that is in blocks now.
    fn apply_counts(&mut self, counts: &ProfileCounts, apply: impl Fn(&mut Tally, u64)) {
        let mut by_key = BTreeMap::<String, Amount>::new();
        for (name, amount) in &counts.services {
            *by_key.entry(self.find_key(name).to_owned()).or_default() += *amount;
            self.service(name);
        }
        for (key, service) in &mut self.services {
            let now = by_key.get(key).copied().unwrap_or_default();
            apply(&mut service.profiles, now.profiles);
            // The sizes in a damaged block are unknown. If they counted as removed, they would be billed again when the block is back.
            let bytes = if counts.is_estimate { now.bytes.max(service.received.stored) } else { now.bytes };
            apply(&mut service.received, bytes);
        }
    }

    /// Long names are shortened, and the services above the limit share one entry.
    fn find_key<'n>(&self, name: &'n str) -> &'n str {
        let name = UsageMeter::truncate_service_name(name);
        let has_room = self.services.len() < USAGE_SERVICES_PER_TENANT_MAX || self.services.contains_key(name);
        if has_room { name } else { OVERFLOW_SERVICE_NAME }
    }

    pub(super) fn service(&mut self, name: &str) -> &mut ServiceUsage {
        let key = self.find_key(name).to_owned();
        self.services.entry(key).or_default()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct ServiceUsage {
    #[serde(flatten, with = "ProfileFields")]
    pub(super) profiles: Tally,
    /// The size in which the profiles were pushed, as far as their blocks know it.
    #[serde(default, skip_serializing_if = "Tally::is_empty")]
    pub(super) received: Tally,
    pub(super) stored_bytes: u64,
    /// The values that the processes' usage counters had when the usage was last counted.
    pub(super) metered: ServiceUsageCounters,
}

impl TenantDirectory {
    pub(super) fn statements(&self, month: Month, life: &TenantLife) -> VersionedTenantDocument<Statement> {
        VersionedTenantDocument::new(self.bucket.clone(), self.clock.clone(), "", "figures of usage")
            .with_storage_folder(format!("{FOLDER}{month}/{life}/"))
    }
}
