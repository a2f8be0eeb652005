//! The content of the directory, and its changes, as they are stored (docs/design/admin.md#format-version-1).

use std::collections::BTreeMap;

use flamelake_model::TenantLife;
use flamelake_wire::admin::{Removal, TenantState};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TenantRecord {
    /// Which use of the name this is, from 0. A removed record keeps the life that ended.
    #[serde(default)]
    pub(crate) life: u64,
    pub(crate) state: TenantState,
    /// What people call the tenant.
    pub(crate) title: String,
    /// The texts of the limits that the API has set, by their short names.
    pub(crate) limits: BTreeMap<String, String>,
    /// Once the tenant is removed, this is the receipt.
    pub(crate) removal: Option<Removal>,
}

impl TenantRecord {
    /// Makes the record of a removed tenant that of a new one. The directory keeps the receipt when it stores the change.
    pub(crate) fn begin_next_life(&mut self) {
        *self = Self { life: self.life + 1, ..Self::default() };
    }

    /// Returns the record as it was before a removal was requested.
    pub(crate) fn without_removal(self) -> Self {
        let Some(removal) = &self.removal else { return self };
        let state = if removal.was_suspended { TenantState::Suspended } else { TenantState::Active };
        Self { state, removal: None, ..self }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TokenRecord {
    pub(crate) sha256: String,
    pub(crate) tenants: Vec<String>,
    pub(crate) rights: Vec<String>,
    pub(crate) created_at_ms: i64,
    pub(crate) expires_at_ms: Option<i64>,
    pub(crate) revoked_at_ms: Option<i64>,
}

/// The records that replace those of the same names. A token without a record is removed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Records {
    /// Also has the receipts of earlier lives.
    pub(crate) tenants: BTreeMap<String, TenantRecord>,
    pub(crate) tokens: BTreeMap<String, Option<TokenRecord>>,
}

impl Records {
    /// The name of the record that keeps the receipt of an earlier life. No tenant can have it.
    pub(crate) fn name_receipt(tenant: &str, life: u64) -> String {
        format!("{tenant}@{life}")
    }

    /// The lowest number that no earlier life of the name has had.
    pub(crate) fn find_unused_life(&self, tenant: &str) -> u64 {
        // `A` follows `@`, so the range has exactly the names of its receipts.
        let receipts = self.tenants.range(format!("{tenant}@")..format!("{tenant}A"));
        receipts.filter_map(|(name, _)| TenantLife::parse(name)).map(|ended| ended.number + 1).max().unwrap_or(0)
    }
}

/// One version of the directory. A snapshot has all records, and any other change only those that differ.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Change {
    pub(crate) format: u32,
    pub(crate) version: u64,
    /// Random, so that a writer recognises its own change.
    pub(crate) id: String,
    pub(crate) at_ms: i64,
    pub(crate) by: String,
    pub(crate) action: String,
    pub(crate) is_snapshot: bool,
    pub(crate) records: Records,
}
