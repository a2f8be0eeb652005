//! The rules by which a restore returns to an earlier directory (docs/design/backup.md#the-directory).
//!
//! A restore must not give back access that an operator has withdrawn since the snapshot. So later revocations, suspensions and removals
//! stay in force, and the restore prints a note for each.

use std::collections::BTreeSet;

use flamelake_model::{StatusError, TenantId, TenantLife};
use flamelake_wire::admin::{Removal, TenantState};

use crate::copy::DirectoryCopy;
use crate::records::{Records, TenantRecord, TokenRecord};
use crate::token_keys::to_label;

/// A request for the directory of an earlier snapshot.
#[derive(Clone, Copy, Debug)]
pub struct Rewind<'a> {
    /// The directory of the chosen snapshot.
    pub then: &'a DirectoryCopy,
    /// The newest directory that the backup has.
    pub now: &'a DirectoryCopy,
    /// The tenants of the chosen snapshot. Those that began with a push have no record.
    pub tenants: &'a BTreeSet<TenantId>,
    /// The tenants whose later suspension or removal is not applied.
    pub undone_tenants: &'a BTreeSet<TenantId>,
    /// The tokens whose later revocation is not applied. A customer's token is written as `NAME@TENANTS`.
    pub undone_tokens: &'a BTreeSet<String>,
}

impl Rewind<'_> {
    /// Returns the directory to restore, and notes on what has happened since the snapshot.
    pub fn apply(self) -> Result<(DirectoryCopy, Vec<String>), StatusError> {
        let mut records = self.then.records.clone();
        let mut notes = Vec::new();
        for (name, now) in &self.now.records.tenants {
            let Some(TenantLife { tenant, number }) = TenantLife::parse(name) else { continue };
            let record = if name == tenant.as_str() {
                self.rewind_tenant(&tenant, now, &mut notes)
            } else {
                // This record is the receipt of an earlier life. Leave it out if that removal is undone, because it would give the tenant
                // the number of the next life.
                let is_undone = self.is_undone(&tenant) && number >= self.then.settings_of(&tenant).life();
                (!is_undone).then(|| now.clone())
            };
            records.tenants.extend(record.map(|record| (name.clone(), record)));
        }
        self.rewind_tokens(&mut records, &mut notes)?;
        Ok((DirectoryCopy::of(records), notes))
    }

    fn is_undone(self, tenant: &TenantId) -> bool {
        self.undone_tenants.contains(tenant) && !self.then.settings_of(tenant).is_erased()
    }

    /// Returns `None` if the tenant needs no record other than the one that it had.
    fn rewind_tenant(self, tenant: &TenantId, now: &TenantRecord, notes: &mut Vec<String>) -> Option<TenantRecord> {
        let then = self.then.settings_of(tenant).0;
        if self.is_undone(tenant) {
            if now.life != then.life || now.state.max(then.state) >= TenantState::Removing {
                notes.push(format!("{tenant}: its removal is undone"));
            }
            return Some(then.without_removal());
        }
        // Later snapshots have the profiles of a later tenant. Without its record, they would come back with the default retention.
        let is_later = !self.then.has_tenant(tenant) && !self.tenants.contains(tenant);
        if is_later || now.life != then.life {
            if now.state < TenantState::Erasing {
                notes.push(format!("{tenant}: it was created since, and keeps its settings, but has no profiles"));
            }
            return Some(now.clone());
        }
        if now.state >= TenantState::Erasing {
            return Some(now.clone());
        }

        if now.limits != then.limits {
            notes.push(format!("{tenant}: its limits were changed since, and are those of the snapshot again"));
        }
        let is_suspended = then.is_suspended() || now.is_suspended();
        if let Some(removal) = &now.removal {
            notes.push(format!(
                "{tenant}: it is being removed, and servers erase it when that is due. To keep it, restore with --undo tenant:{tenant}"
            ));
            let removal = Removal { was_suspended: is_suspended, ..removal.clone() };
            return Some(TenantRecord { state: now.state, removal: Some(removal), ..then });
        }
        if is_suspended {
            notes.push(format!("{tenant}: it is suspended. To end that, run flamelake admin tenants resume {tenant}"));
        }
        // A removal that was taken back must not come back.
        let state = if is_suspended { TenantState::Suspended } else { TenantState::Active };
        (state != then.state).then_some(TenantRecord { state, removal: None, ..then })
    }

    fn rewind_tokens(self, records: &mut Records, notes: &mut Vec<String>) -> Result<(), StatusError> {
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
            // The receipt of a removal drops tokens, so one that is missing may have been revoked before that.
            if then.revoked_at_ms.is_none() && now.is_none_or(|now| now.revoked_at_ms.is_some()) {
                notes.push(format!(
                    "the token {label:?} was revoked or removed since. To use it again, restore with --undo token:{label}"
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
                notes.push(format!("the token {:?} was created since, and is left out", to_label(key, token)));
            }
        }
        Ok(())
    }

    /// A token must not come back for a name that belongs to another customer now.
    fn check_tenants_of(self, label: &str, token: &TokenRecord) -> Result<(), StatusError> {
        let stays = |tenant: TenantId| {
            self.undone_tenants.contains(&tenant) || !self.now.has_ended(&tenant, &self.then.settings_of(&tenant))
        };
        if token.tenants.iter().all(|name| TenantId::parse(name).is_ok_and(stays)) {
            return Ok(());
        }
        Err(StatusError::invalid_argument(format!(
            "--undo: a tenant of the token {label:?} was removed: undo that too"
        )))
    }
}
