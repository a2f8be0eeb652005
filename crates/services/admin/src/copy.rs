//! The directory as a backup holds it, and the rules by which a restore returns to an earlier one (docs/design/backup.md#restoring).

use std::collections::BTreeSet;

use flamelake_model::{ErrorCode, StatusError, TenantId, TenantLife};
use flamelake_object_storage::Bucket;
use flamelake_runtime::boxed;
use flamelake_runtime::clock::{SharedClock, SystemClock};
use flamelake_wire::admin::TenantState;
use serde::{Deserialize, Serialize};

use crate::changes::{self, News};
use crate::directory::Directory;
use crate::records::{Change, Records, TenantRecord, TokenRecord};

/// The author of the changes that a restore makes.
pub(crate) const BY_RESTORE: &str = "flamelake admin restore";

/// All tenants and tokens at one version.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DirectoryCopy {
    /// 0 if the directory has never been changed.
    version: u64,
    /// The id of that change.
    id: String,
    /// The first change that a reader needs.
    first_version: u64,
    records: Records,
}

/// What the directory has of one tenant: its life, state, title and limits.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TenantSettings(pub(crate) TenantRecord);

impl TenantSettings {
    /// Which use of its name the tenant is.
    pub fn life(&self) -> u64 {
        self.0.life
    }

    /// Whether its removal can no longer be undone by `resume`.
    pub fn is_erased(&self) -> bool {
        self.0.state >= TenantState::Erasing
    }
}

impl DirectoryCopy {
    /// Fails with `DataLoss` if a server would refuse all tenants because of this directory.
    #[boxed]
    pub async fn read(bucket: &Bucket) -> Result<Self, StatusError> {
        let News { changes, damage, .. } = changes::read_after(bucket, None).await?;
        if let Some(why) = damage {
            let message = format!("the tenants and tokens cannot be read, because {why}: see docs/runbooks/storage.md");
            return Err(StatusError::new(ErrorCode::DataLoss, message));
        }
        let first_version = changes.first().map_or(0, |first| first.version);
        let id = changes.last().map(|last| last.id.clone()).unwrap_or_default();
        let directory = Directory::without_server(bucket, &SystemClock::shared())?;
        changes.into_iter().for_each(|change| directory.apply(&mut directory.state.write(), change));
        let Change { version, records, .. } = directory.snapshot();
        Ok(Self { version, id, first_version, records })
    }

    /// A tenant without a record has the default settings.
    pub fn settings_of(&self, tenant: &TenantId) -> TenantSettings {
        TenantSettings(self.records.tenants.get(tenant.as_str()).cloned().unwrap_or_default())
    }

    /// Whether the tenant that had these `settings` has been erased since.
    pub fn has_ended(&self, tenant: &TenantId, settings: &TenantSettings) -> bool {
        let now = self.settings_of(tenant);
        now.is_erased() || now.life() != settings.life()
    }

    /// Whether a token that is not revoked names the tenant.
    pub fn has_tokens_of(&self, tenant: &TenantId) -> bool {
        let names_it = |token: &TokenRecord| token.tenants.iter().any(|own| own == tenant.as_str());
        self.records.tokens.values().flatten().any(|token| token.revoked_at_ms.is_none() && names_it(token))
    }

    /// Whether both have the same tenants and tokens, whatever their versions.
    pub fn has_records_of(&self, other: &Self) -> bool {
        (&self.records.tenants, &self.records.tokens) == (&other.records.tenants, &other.records.tokens)
    }

    /// Whether the key is that of a change after this version.
    pub fn is_later_change(&self, key: &str) -> bool {
        changes::version_of(key).is_some_and(|version| version > self.version)
    }

    /// Whether the key is that of a change without which this version cannot be read.
    pub fn needs_change(&self, key: &str) -> bool {
        changes::version_of(key).is_some_and(|version| version >= self.first_version)
    }

    /// Whether `later`, which was read from `bucket`, has come from this directory by changes.
    #[boxed]
    pub async fn is_continued_by(&self, later: &Self, bucket: &Bucket) -> Result<bool, StatusError> {
        if self.version == 0 || later.version < self.version {
            return Ok(self.version == 0);
        }
        match changes::read(bucket, self.version).await {
            // Only a repair makes a directory readable without this change, and it goes on from what the servers knew.
            Err(error) if error.code == ErrorCode::DataLoss => Ok(true),
            read => Ok(read?.id == self.id),
        }
    }

    /// Notes this version outside of `admin/`, as a server does after a change.
    #[boxed]
    pub async fn write_version(&self, bucket: &Bucket) -> Result<(), StatusError> {
        changes::write_version_marker(bucket, self.version).await
    }

    /// Replaces a tenant's record with a newer one.
    pub fn set_tenant(&mut self, tenant: &TenantId, settings: &TenantSettings) {
        if self.settings_of(tenant).life() != settings.life() {
            // These tokens belong to the earlier customer of that name.
            self.records
                .tokens
                .retain(|_, token| token.iter().flat_map(|it| &it.tenants).all(|own| own != tenant.as_str()));
        }
        if settings.0 != self.settings_of(tenant).0 {
            self.records.tenants.insert(tenant.to_string(), settings.0.clone());
        }
    }

    /// Returns this directory with the revocations and removals of the `newest` one, apart from those of the named tenants and tokens.
    /// The texts say what differs from this directory.
    pub fn rewind(
        &self,
        newest: &Self,
        undone_tenants: &BTreeSet<TenantId>,
        undone_tokens: &BTreeSet<String>,
    ) -> Result<(Self, Vec<String>), StatusError> {
        let (mut records, mut notes) = (self.records.clone(), Vec::new());
        for (name, now) in &newest.records.tenants {
            let Some(TenantLife { tenant, number }) = TenantLife::parse(name) else { continue };
            let then = self.settings_of(&tenant);
            let is_undone = undone_tenants.contains(&tenant) && !then.is_erased();
            let record = if name != tenant.as_str() {
                // The receipt of an earlier life. One of an undone life would give the tenant the next number.
                Some(now.clone()).filter(|_| !is_undone || number < then.life())
            } else if is_undone {
                let was_removed = now.life != then.life() || now.state.max(then.0.state) >= TenantState::Removing;
                notes.extend(was_removed.then(|| format!("{name}: its removal is undone")));
                Some(then.0.without_removal())
            } else {
                rewind_tenant(name, then, now, &mut notes)
            };
            records.tenants.extend(record.map(|record| (name.clone(), record)));
        }
        if let Some(unknown) = undone_tokens.iter().find(|name| !records.tokens.contains_key(*name)) {
            return Err(StatusError::invalid_argument(format!("--undo: the snapshot has no token {unknown:?}")));
        }
        for (name, token) in &mut records.tokens {
            let Some(then) = token.take() else { continue };
            let now = newest.records.tokens.get(name).and_then(Option::as_ref).filter(|now| now.sha256 == then.sha256);
            let is_own = |own: &String| {
                let has_ended = |tenant: &TenantId| newest.has_ended(tenant, &self.settings_of(tenant));
                TenantId::parse(own).is_ok_and(|tenant| undone_tenants.contains(&tenant) || !has_ended(&tenant))
            };
            *token = if undone_tokens.contains(name) {
                if !then.tenants.iter().all(is_own) {
                    let why = format!("--undo: a tenant of the token {name:?} was removed: undo that too");
                    return Err(StatusError::invalid_argument(why));
                }
                Some(TokenRecord { revoked_at_ms: None, ..then })
            } else {
                // The receipt of a removal drops tokens, so one that is missing may have been revoked before that.
                if then.revoked_at_ms.is_none() && now.is_none_or(|now| now.revoked_at_ms.is_some()) {
                    notes.push(format!("the token {name:?} was revoked or removed since. To use it again, restore with --undo token:{name}"));
                }
                now.cloned()
            };
        }
        records.tokens.retain(|_, token| token.is_some());
        let later = newest.records.tokens.keys().filter(|name| !self.records.tokens.contains_key(*name));
        notes.extend(later.map(|name| format!("the token {name:?} was created since, and is left out")));
        Ok((Self { records, ..Self::default() }, notes))
    }

    /// Makes these the records of the directory in `bucket`, which no server may use.
    #[boxed]
    pub async fn store(&self, bucket: &Bucket, clock: &SharedClock, action: &str) -> Result<(), StatusError> {
        let stored = Self::read(bucket).await?;
        if stored.has_records_of(self) {
            return stored.write_version(bucket).await;
        }
        let change = Change {
            version: stored.version + 1,
            is_snapshot: true,
            records: self.records.clone(),
            ..Change::default()
        };
        let directory = Directory::without_server(bucket, clock)?;
        match directory.append(BY_RESTORE, action, change).await? {
            true => directory.write_version_marker().await,
            false => Err(StatusError::unavailable(
                "a server or another restore changes the directory: stop it, and try again",
            )),
        }
    }
}

/// Returns the record of a name, unless it stays as it was `then`.
fn rewind_tenant(
    name: &str,
    then: TenantSettings,
    now: &TenantRecord,
    notes: &mut Vec<String>,
) -> Option<TenantRecord> {
    if now.life != then.life() || now.state >= TenantState::Erasing {
        Some(now.clone())
    } else if now.state == TenantState::Removing {
        notes.push(format!("{name}: it is being removed, and servers erase it when that is due. To keep it, restore with --undo tenant:{name}"));
        Some(TenantRecord { state: now.state, removal: now.removal.clone(), ..then.0 })
    } else {
        // A removal that was taken back must not come back.
        (then.0.state == TenantState::Removing).then(|| then.0.without_removal())
    }
}
