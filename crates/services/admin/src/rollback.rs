//! The rules by which a restore returns the tenants and tokens to an earlier state (docs/design/backup.md#the-directory).
//!
//! A restore must not give back access that an operator has withdrawn since the snapshot. So later revocations, suspensions and removals
//! stay in force, and the restore prints a note for each.

use std::collections::BTreeSet;

use flamelake_model::{StatusError, TenantId, TenantLife};
use flamelake_wire::admin::{TenantRemovalStatus, TenantState};

use crate::copy::TenantsAndTokensSnapshot;
use crate::records::{Records, TenantRecord, TokenRecord};
use crate::token_keys::to_label;

/// A request to roll the tenants and tokens back to their state in an earlier backup snapshot.
#[derive(Clone, Copy, Debug)]
pub struct TenantsAndTokensRollback<'a> {
    /// The tenants and tokens in the snapshot that is being restored.
    pub then: &'a TenantsAndTokensSnapshot,
    /// The newest tenants and tokens that the backup has.
    pub now: &'a TenantsAndTokensSnapshot,
    /// The tenants of the snapshot that is being restored. They are listed separately, because a tenant that a push created implicitly has
    /// no stored record.
    pub tenants: &'a BTreeSet<TenantId>,
    /// The tenants whose suspension or removal after the snapshot the operator wants to undo.
    pub undone_tenants: &'a BTreeSet<TenantId>,
    /// The tokens whose revocation after the snapshot the operator wants to undo. A customer's token is written as `NAME@TENANTS`.
    pub undone_tokens: &'a BTreeSet<String>,
}

/// The result of rolling the tenants and tokens back.
#[derive(Debug)]
pub struct RollbackOutcome {
    /// The tenants and tokens to restore.
    pub tenants_and_tokens: TenantsAndTokensSnapshot,
    /// Notes for the operator about changes since the backup snapshot.
    pub notes: Vec<String>,
}

/// Adds the plans that only tenants from after the snapshot have. Such tenants keep their copies of plans that have changed since, because
/// a restore must not shorten their retention.
fn keep_plans_in_use(records: &mut Records) {
    for plan in records.tenants.values().filter_map(|record| record.plan.as_ref()) {
        records.plans.entry(plan.name.clone()).or_insert_with(|| Some(plan.limits.clone()));
    }
}

impl TenantsAndTokensRollback<'_> {
    /// Returns the tenants and tokens to restore, and notes for the operator about changes since the snapshot.
    pub fn compute_outcome(self) -> Result<RollbackOutcome, StatusError> {
        let mut records = self.then.records.clone();
        let mut notes = Vec::new();
        for (name, now) in &self.now.records.tenants {
            let Some(TenantLife { tenant, number }) = TenantLife::parse(name) else { continue };
            let record = if name == tenant.as_str() {
                self.roll_back_tenant(&tenant, now, &mut notes)
            } else {
                // A record with a key such as `acme@0` describes an erased tenant whose name was later reused. If the restore brings that
                // tenant back, leave the record out. Otherwise the restored tenant would be mistaken for the newer tenant with the same
                // name.
                let is_undone = self.is_undone(&tenant)
                    && number >= self.then.tenant_settings(&tenant).earlier_tenants_with_same_name();
                (!is_undone).then(|| now.clone())
            };
            records.tenants.extend(record.map(|record| (name.clone(), record)));
        }
        self.roll_back_tokens(&mut records, &mut notes)?;
        keep_plans_in_use(&mut records);
        Ok(RollbackOutcome { tenants_and_tokens: TenantsAndTokensSnapshot::from_records(records), notes })
    }

    fn is_undone(self, tenant: &TenantId) -> bool {
        self.undone_tenants.contains(tenant) && !self.then.tenant_settings(tenant).has_erasure_begun()
    }

    /// Returns the record that the tenant must have after the restore, or `None` if the snapshot's record stays unchanged.
    fn roll_back_tenant(self, tenant: &TenantId, now: &TenantRecord, notes: &mut Vec<String>) -> Option<TenantRecord> {
        let then = self.then.tenant_settings(tenant).0;
        if self.is_undone(tenant) {
            if now.life != then.life || now.state.max(then.state) >= TenantState::Removing {
                notes.push(format!("{tenant}: its removal is undone"));
            }
            return Some(then.without_removal());
        }
        // If the tenant was created after the snapshot, keep its current settings. If its profiles are restored later, they then get the
        // tenant's own retention instead of the default.
        let is_later = !self.then.has_tenant(tenant) && !self.tenants.contains(tenant);
        if is_later || now.life != then.life {
            if now.state < TenantState::Erasing {
                notes.push(format!(
                    "{tenant}: the tenant was created after the snapshot, so it keeps its settings but has no profiles"
                ));
            }
            return Some(now.clone());
        }
        if now.state >= TenantState::Erasing {
            return Some(now.clone());
        }

        if now.combine_limits() != then.combine_limits() {
            notes.push(format!(
                "{tenant}: the tenant's limits were changed after the snapshot, and are reset to the snapshot's values"
            ));
        }
        let is_suspended = then.is_suspended() || now.is_suspended();
        if let Some(removal) = &now.removal {
            notes.push(format!(
                "{tenant}: the tenant is being removed, and will be erased when its grace period ends. To keep it, restore with --undo tenant:{tenant}"
            ));
            let removal = TenantRemovalStatus { was_suspended: is_suspended, ..removal.clone() };
            return Some(TenantRecord { state: now.state, removal: Some(removal), ..then });
        }
        if is_suspended {
            notes.push(format!(
                "{tenant}: the tenant is suspended. To resume it, run flamelake admin tenants resume {tenant}"
            ));
        }
        // If the snapshot has a pending removal that was cancelled later, do not restore the removal.
        let state = if is_suspended { TenantState::Suspended } else { TenantState::Active };
        (state != then.state).then_some(TenantRecord { state, removal: None, ..then })
    }

    fn roll_back_tokens(self, records: &mut Records, notes: &mut Vec<String>) -> Result<(), StatusError> {
        let mut unknown = self.undone_tokens.clone();
        for (key, token) in &mut records.tokens {
            let Some(then) = token.take() else { continue };
            let label = to_label(key, &then);
            if self.undone_tokens.contains(&label) {
                unknown.remove(&label);
                self.check_tenants_of(&label, &then)?;
                *token = Some(TokenRecord { revoked_at_ms: None, ..then });
                continue;
            }
            let now = self.now.records.tokens.get(key).and_then(Option::as_ref);
            let now = now.filter(|now| now.sha256 == then.sha256);
            // Erasing a tenant also removes its tokens, so treat a missing token like a revoked one.
            if then.revoked_at_ms.is_none() && now.is_none_or(|now| now.revoked_at_ms.is_some()) {
                notes.push(format!(
                    "the token {label:?} was revoked or removed after the snapshot. To use it again, restore with --undo token:{label}"
                ));
            }
            *token = now.cloned();
        }
        if let Some(label) = unknown.first() {
            let why = format!(
                "--undo: the snapshot has no token {label:?}. For one that a customer has created, write NAME@TENANT"
            );
            return Err(StatusError::invalid_argument(why));
        }
        records.tokens.retain(|_, token| token.is_some());

        for (key, token) in &self.now.records.tokens {
            if let Some(token) = token.as_ref().filter(|_| !self.then.records.tokens.contains_key(key)) {
                notes.push(format!(
                    "the token {:?} was created after the snapshot, and is not restored",
                    to_label(key, token)
                ));
            }
        }
        Ok(())
    }

    /// Fails if a tenant of the token has been removed, because its name may now belong to another customer.
    fn check_tenants_of(self, label: &str, token: &TokenRecord) -> Result<(), StatusError> {
        let stays = |tenant: TenantId| {
            self.undone_tenants.contains(&tenant)
                || !self.now.was_tenant_erased_since(&tenant, &self.then.tenant_settings(&tenant))
        };
        if token.tenants.iter().all(|name| TenantId::parse(name).is_ok_and(stays)) {
            return Ok(());
        }
        Err(StatusError::invalid_argument(format!(
            "cannot restore the token {label:?}: one of its tenants was removed, and another customer may now use that tenant's name. \
             Only if it is still the same customer, add `--undo tenant:NAME` to restore the tenant too"
        )))
    }
}
