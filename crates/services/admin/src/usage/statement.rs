//! The stored usage of one life of a tenant in one month. Days are numbered from 1970, in UTC.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use chrono::{DateTime, Datelike as _, NaiveDate};
use flamelake_api::roles::meter::{Meter, OTHER_SERVICES, SERVICES_MAX};
use flamelake_block::meta::Ulid;
use flamelake_model::{DAY_MS, TenantLife};
use flamelake_object_storage::NumberedDocument;
use flamelake_wire::admin::Work;
use serde::{Deserialize, Serialize};

use crate::directory::Directory;

pub(super) const FOLDER: &str = "admin/usage/";

pub(super) fn to_date(day: i64) -> NaiveDate {
    DateTime::from_timestamp_millis(day * DAY_MS).unwrap_or_default().date_naive()
}

/// A calendar month, stored as the number of its first day. It displays as `2026-12`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Month(i64);

impl Month {
    pub(crate) fn of(day: i64) -> Self {
        Self(day - i64::from(to_date(day).day0()))
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (year, month) = text.trim().split_once(['-', '/', '.'])?;
        let year = year.parse().ok().filter(|year| (1970..=9999).contains(year))?;
        Some(Self((NaiveDate::from_ymd_opt(year, month.parse().ok()?, 1)? - to_date(0)).num_days()))
    }

    pub(crate) fn previous(self) -> Self {
        Self::of(self.0 - 1)
    }

    pub(super) fn days(self) -> RangeInclusive<i64> {
        self.0..=Self::of(self.0 + 31).0 - 1
    }
}

impl std::fmt::Display for Month {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        to_date(self.0).format("%Y-%m").fmt(f)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Statement {
    /// The meters of all days before this one have been copied here.
    pub(super) metered_before: i64,
    /// By date.
    pub(super) days: BTreeMap<String, DayUsage>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct DayUsage {
    /// Differs between sets of blocks, so an unchanged day is not counted again.
    pub(super) digest: u64,
    pub(super) has_stored_bytes: bool,
    /// Whether the profiles of a damaged block were taken from the catalog, which includes repetitions.
    #[serde(default)]
    pub(super) is_estimate: bool,
    /// Whether a count could not tell removed profiles from new ones, so that some of the new ones may be missing for good.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) may_lack_profiles: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) removal: Option<PendingRemoval>,
    pub(super) services: BTreeMap<String, ServiceUsage>,
}

/// Says that blocks of a day are about to lose profiles. Without it, the next count would see only the difference between the profiles
/// that have come and those that have gone.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct PendingRemoval {
    /// They were live at the last count.
    pub(super) blocks: BTreeSet<Ulid>,
    /// For each log, the last segment in the day's blocks at that count. A block with a later segment has new profiles.
    pub(super) log_ends: BTreeMap<String, u64>,
}

impl DayUsage {
    /// Replaces the numbers of stored profiles. What a service has lost stays billed.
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
        let name = Some(Meter::shorten(name))
            .filter(|name| self.services.len() < SERVICES_MAX || self.services.contains_key(*name));
        self.services.entry(name.unwrap_or(OTHER_SERVICES).to_owned()).or_default()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct ServiceUsage {
    /// The profiles that were in blocks at the last count.
    pub(super) stored_profiles: u64,
    /// Those that a delete or the retention had removed by then.
    pub(super) removed_profiles: u64,
    /// Those of both kinds that came from a backup, and are not billed.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(super) restored_profiles: u64,
    /// Those that a restore has announced, and no count has seen yet.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(super) restoring_profiles: u64,
    pub(super) stored_bytes: u64,
    /// What the meters had at the last count.
    pub(super) metered: Work,
}

impl ServiceUsage {
    /// Marks as restored as many of the `gained` profiles as a restore has announced, and returns their number.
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

impl Directory {
    pub(super) fn statements(&self, month: Month, life: &TenantLife) -> NumberedDocument<Statement> {
        NumberedDocument::new(self.bucket.clone(), self.clock.clone(), "", "figures of usage")
            .in_folder(format!("{FOLDER}{month}/{life}/"))
    }
}
