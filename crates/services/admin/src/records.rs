//! The stored format of the tenants and tokens, and of changes to them (docs/design/admin.md#format-version-1).

use std::collections::{BTreeMap, BTreeSet};

use flamelake_block::meta::Ulid;
use flamelake_model::TenantLife;
use flamelake_wire::admin::{TenantRemovalStatus, TenantState};
use serde::{Deserialize, Serialize};

/// The values of limits as text, by their short names.
pub(crate) type LimitTexts = BTreeMap<String, String>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TenantRecord {
    /// The number of earlier tenants that had the same name. It increases when the name is reused, not when the tenant is removed.
    #[serde(default)]
    pub(crate) life: u64,
    pub(crate) state: TenantState,
    /// The tenant's display name.
    pub(crate) title: String,
    /// The limits that were set through the admin API for this tenant alone.
    pub(crate) limits: LimitTexts,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) plan: Option<AssignedPlan>,
    /// The progress of the tenant's removal, or `None` if no removal was requested. The value is kept after the tenant's data has been
    /// erased, as proof of the erasure.
    pub(crate) removal: Option<TenantRemovalStatus>,
    /// The tenants whose profiles were restored into this tenant, directly or indirectly. A key such as `acme@1` is a tenant's name and the
    /// number of earlier tenants with that name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) origins: BTreeMap<String, RestoreRecord>,
    /// The fingerprints of the tokens and groups that [must not reach](crate::former_access) later tenants with this name.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) former_access: BTreeSet<String>,
    /// Whether the erasure has completed `former_access`, and [redacted](crate::redaction) the stored changes. Releases up to 0.8.0 did neither.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_forgotten: bool,
}

/// A tenant's copy of its plan, which every change of the plan renews. With it, a record is complete by itself: a backup or a restore of one
/// tenant knows the tenant's retention.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AssignedPlan {
    pub(crate) name: String,
    pub(crate) limits: LimitTexts,
}

/// Records that a tenant has received profiles from the backup of another tenant, or of an earlier tenant with the same name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreRecord {
    /// Whether the restore has finished and verified that all these profiles are present.
    pub is_complete: bool,
    /// The ids of the delete requests that the tenant had before the restore. They do not apply to the restored profiles.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub earlier_deletes: BTreeSet<Ulid>,
}

impl TenantRecord {
    /// Returns the limits of the tenant's plan, overridden by the tenant's own.
    pub(crate) fn combine_limits(&self) -> LimitTexts {
        let of_plan = self.plan.iter().flat_map(|plan| plan.limits.clone());
        of_plan.chain(self.limits.clone()).collect()
    }

    pub(crate) fn has_plan(&self, name: &str) -> bool {
        self.plan.as_ref().is_some_and(|plan| plan.name == name)
    }

    /// Resets the record of an erased tenant, so that a new tenant can use the same name. When the change is stored, the old record is kept
    /// under another key as proof of the erasure.
    pub(crate) fn begin_next_life(&mut self) {
        *self = Self { life: self.life + 1, ..Self::default() };
    }

    /// Whether the tenant was erased by an earlier release, or restored as erased, so that the last steps of the erasure are still due.
    pub(crate) fn awaits_forgetting(&self) -> bool {
        self.state == TenantState::Removed && !self.is_forgotten
    }

    /// Whether the tenant is suspended, or was suspended when its removal began.
    pub(crate) fn is_suspended(&self) -> bool {
        self.state == TenantState::Suspended || self.removal.as_ref().is_some_and(|removal| removal.was_suspended)
    }

    /// Returns the record as it was before a removal was requested.
    pub(crate) fn without_removal(self) -> Self {
        let Some(removal) = &self.removal else { return self };
        let state = if removal.was_suspended { TenantState::Suspended } else { TenantState::Active };
        Self { state, removal: None, former_access: BTreeSet::new(), ..self }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TokenRecord {
    pub(crate) sha256: String,
    pub(crate) tenants: Vec<String>,
    pub(crate) rights: Vec<String>,
    pub(crate) created_at_ms: i64,
    /// The author of the change that created the token. Releases up to 0.8.0 did not record it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) created_by: String,
    pub(crate) expires_at_ms: Option<i64>,
    pub(crate) revoked_at_ms: Option<i64>,
    /// True if an operator created the token. False if a customer created it, or if its creator is unknown, because Flamelake 0.3.0 and
    /// earlier did not write this field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_of_operator: bool,
    /// How many times customers changed the token's expiry, on the most recent day with such a change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) renewals: Option<Renewals>,
}

/// Counts how many times a token's expiry was changed on one day.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Renewals {
    /// The number of days since the Unix epoch, in UTC.
    pub(crate) day: i64,
    pub(crate) count: u32,
}

impl TokenRecord {
    pub(crate) fn count_renewals(&self, day: i64) -> u32 {
        self.renewals.filter(|renewals| renewals.day == day).map_or(0, |renewals| renewals.count)
    }
}

/// A set of records. In a change, each record replaces the one with the same key, and `None` removes a token or a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Records {
    /// The tenants by name. It also holds the final records of erased tenants whose names were reused, under keys such as `acme@0`.
    pub(crate) tenants: BTreeMap<String, TenantRecord>,
    /// The tokens, by the keys that [`token_keys`](crate::token_keys) describes.
    pub(crate) tokens: BTreeMap<String, Option<TokenRecord>>,
    /// The limits of each plan, by its name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) plans: BTreeMap<String, Option<LimitTexts>>,
}

impl Records {
    pub(crate) fn has_plans(&self) -> bool {
        !self.plans.is_empty() || self.tenants.values().any(|record| record.plan.is_some())
    }

    /// Lists who may see a change of these records. An entry has the lives, joined by commas, that a customer must all administer.
    /// `current` provides the lives of the tokens' tenants.
    pub(crate) fn list_audiences(&self, current: &Self) -> BTreeSet<String> {
        let to_life = |name: &String, number: u64| if number == 0 { name.clone() } else { format!("{name}@{number}") };
        let current_life = |name: &String| to_life(name, current.tenants.get(name).map_or(0, |record| record.life));
        let of_token = |token: &TokenRecord| token.tenants.iter().map(current_life).collect::<Vec<_>>().join(",");
        let of_tenants = self.tenants.iter().map(|(name, record)| to_life(name, record.life));
        of_tenants.chain(self.tokens.values().flatten().map(of_token)).collect()
    }

    /// Returns the key, such as `acme@0`, under which an erased tenant's final record is kept when its name is reused. The key is not a
    /// valid tenant name.
    pub(crate) fn receipt_key(tenant: &str, life: u64) -> String {
        format!("{tenant}@{life}")
    }

    /// Returns the life number for the next tenant with this name. For example, it is 2 if the records `acme@0` and `acme@1` of erased
    /// tenants exist. Without such records, it is 0.
    pub(crate) fn find_unused_life(&self, tenant: &str) -> u64 {
        // `A` follows `@` in ASCII, so the range contains exactly the keys that start with `{tenant}@`.
        let receipts = self.tenants.range(format!("{tenant}@")..format!("{tenant}A"));
        receipts.filter_map(|(name, _)| TenantLife::parse(name)).map(|ended| ended.number + 1).max().unwrap_or(0)
    }
}

/// One numbered change to the tenants and tokens. A snapshot has all records, and any other change has only the records that it modifies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Change {
    pub(crate) format: u32,
    pub(crate) version: u64,
    /// A random id, by which a writer recognises its own change when it reads it back.
    pub(crate) id: String,
    pub(crate) at_ms: i64,
    pub(crate) by: String,
    pub(crate) action: String,
    /// The customers who [may see](Records::list_audiences) this change. Releases up to 0.8.0 did not record them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) audiences: BTreeSet<String>,
    pub(crate) is_snapshot: bool,
    pub(crate) records: Records,
}
