//! This process's in-memory copy of the tenants and tokens, against which requests are authorised.

use std::collections::HashMap;
use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flamelake_auth::{
    AccessAttempt, AccessRight, StoredToken, TenantAndTokenDirectory, TokenCreatorKind, TokenGrant, hash_token,
    possible_tokens_in_tenant_header,
};
use flamelake_config::{Limits, LimitsSource as _, TenantLimits};
use flamelake_model::{ErrorCode, StatusError, TenantId, TenantLife, private, text_for_client};
use flamelake_object_storage::Bucket;
use flamelake_runtime::clock::SharedClock;
use flamelake_wire::admin::TenantState;
use parking_lot::{Mutex, RwLock};
use tracing::{error, info};

use crate::access_tracker::AccessTracker;
use crate::changes::{self, NewChanges};
use crate::lost_tenants::index_lost_tenants;
use crate::records::{Change, Records, TenantRecord, TokenRecord};
use crate::token_keys::{author_of, name_of};

/// Maximum number of attempts to store a change while other processes write concurrently.
const ATTEMPTS_MAX: u32 = 64;
/// The minimum number of changes between two full snapshots of the tenants and tokens. With many records, snapshots are rarer: the interval
/// is then the number of records divided by [`RECORDS_PER_CHANGE`]. For example, 3,200 records get a snapshot every 200 changes.
const SNAPSHOT_EVERY: usize = 64;
const RECORDS_PER_CHANGE: usize = 16;
/// The minimum time between two immediate writes of the version marker, which is the object that holds the newest version number. Some
/// object stores allow only one overwrite of a key per second. After a quicker change, a background task writes the marker later.
const MARKER_PAUSE_MS: i64 = 2000;
/// In a token's list of tenants, this wildcard grants access to all tenants. Earlier releases also accepted it as a tenant name.
pub(crate) const ALL_TENANTS: &str = "*";
const MISPLACED_TOKEN: &str = "the request seems to send a token as the tenant or user name: send it as the password";

type Draft<'a> = dyn Fn(&State) -> Result<Option<Change>, StatusError> + Sync + 'a;

/// The tenants and tokens that operators manage through the API.
#[derive(Debug)]
pub struct TenantDirectory {
    pub(crate) bucket: Bucket,
    pub(crate) clock: SharedClock,
    pub(crate) limits: Arc<TenantLimits>,
    requires_creation: bool,
    pub(crate) state: RwLock<State>,
    pub(crate) access_tracker: Mutex<AccessTracker>,
    /// Held while this process stores a change, so that its own requests do not compete for the same version number.
    writing: tokio::sync::Mutex<()>,
    /// Whether this process has stored a change since it last updated the version marker.
    is_marker_due: AtomicBool,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    /// The number of the last applied change. `None` until the tenants and tokens have been read completely.
    pub(crate) version: Option<u64>,
    pub(crate) records: Records,
    /// Maps the hash of each token to its key in `records`.
    pub(crate) keys_by_hash: HashMap<String, Arc<str>>,
    /// Maps the fingerprint of a token or group to the tenants whose names it has lost to other customers.
    pub(crate) lost_tenants: HashMap<String, Vec<TenantId>>,
    since_snapshot: usize,
    pub(crate) changed_at_ms: i64,
    damage: Option<String>,
    /// Whether the last attempt to read the tenants and tokens from the bucket failed, so that the records may be outdated.
    pub(crate) is_unconfirmed: bool,
}

impl State {
    /// Fails if the stored tenants and tokens are damaged or have not been read yet. The records must not be used then, because a missed
    /// change could have revoked a token or extended a retention.
    pub(crate) fn check(&self) -> Result<(), StatusError> {
        let why: &dyn Display = match &self.damage {
            Some(damage) => &private(damage, "a stored change is missing or damaged"),
            None if self.version.is_none() => &"the bucket has not responded since this process started",
            None => return Ok(()),
        };
        Err(StatusError::unavailable(text_for_client(format_args!(
            "the tenants and tokens cannot be read, because {why}: see docs/runbooks/storage.md"
        ))))
    }

    /// Returns the key and the record of a token.
    fn find_by_hash(&self, sha256: &str) -> Option<(&str, &TokenRecord)> {
        let key = self.keys_by_hash.get(sha256)?;
        let token = self.records.tokens.get(&**key)?.as_ref()?;
        Some((key, token))
    }

    /// Whether the value of a tenant header contains the secret of a stored token, which a client may have put there by mistake. Names of
    /// known tenants are ignored.
    fn may_contain_token(&self, header: &str) -> bool {
        let is_tenant = |word: &[u8]| str::from_utf8(word).is_ok_and(|name| self.records.tenants.contains_key(name));
        let mut words = possible_tokens_in_tenant_header(header.as_bytes());
        words.any(|word| self.keys_by_hash.contains_key(&hash_token(word)) && !is_tenant(word))
    }
}

pub(crate) fn parse_grant(tenants: &[String], rights: &[String]) -> Result<TokenGrant, StatusError> {
    TokenGrant::parse(&tenants.join(","), &rights.join(",")).map_err(StatusError::invalid_argument)
}

impl TenantDirectory {
    /// Creates an empty list of tenants and tokens. It refuses all tenants until it has been loaded from the bucket. With
    /// `require_created_tenants`, it also refuses every tenant that an operator has not created.
    pub fn new(
        bucket: Bucket,
        clock: SharedClock,
        limits: Arc<TenantLimits>,
        require_created_tenants: bool,
    ) -> Arc<Self> {
        let (state, access_tracker, writing, is_marker_due) = Default::default();
        Arc::new(Self {
            bucket,
            clock,
            limits,
            requires_creation: require_created_tenants,
            state,
            access_tracker,
            writing,
            is_marker_due,
        })
    }

    /// Creates the list of tenants and tokens for a command that runs without a server. Such a command reads or changes records, but does
    /// not enforce limits.
    pub(crate) fn without_server(bucket: &Bucket, clock: &SharedClock) -> Result<Arc<Self>, StatusError> {
        let limits =
            TenantLimits::open(Limits::default(), None).map_err(|error| StatusError::internal(error.to_string()))?;
        Ok(Self::new(bucket.clone(), Arc::clone(clock), Arc::new(limits), false))
    }

    /// Whether the tenant is active, so that background jobs may query its profiles and send the results.
    pub fn is_tenant_active(&self, tenant: &TenantId) -> bool {
        self.state_of(tenant) == Ok(TenantState::Active)
    }

    /// Whether a compactor may change the tenant's blocks. It may not while the tenant is being erased. It also may not if the tenants'
    /// settings could be outdated, because an old retention could delete data by mistake.
    pub fn may_compact(&self, tenant: &TenantId) -> bool {
        self.state_of(tenant).is_ok_and(|state| state < TenantState::Erasing) && !self.state.read().is_unconfirmed
    }

    pub(crate) fn state_of(&self, tenant: &TenantId) -> Result<TenantState, StatusError> {
        let state = self.state.read();
        state
            .check()
            .map(|()| state.records.tenants.get(tenant.as_str()).map(|record| record.state).unwrap_or_default())
    }

    pub(crate) fn find_tenant(&self, tenant: &TenantId) -> Option<TenantRecord> {
        self.state.read().records.tenants.get(tenant.as_str()).cloned()
    }

    /// Returns the tenant's name with its life number, which distinguishes it from earlier tenants of the same name. For a removed tenant,
    /// this is the last number that it had.
    pub(crate) fn life_of(&self, tenant: &TenantId) -> TenantLife {
        let number = self.state.read().records.tenants.get(tenant.as_str()).map_or(0, |record| record.life);
        TenantLife { tenant: tenant.clone(), number }
    }

    pub(crate) fn version(&self) -> Option<u64> {
        self.state.read().version
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.clock.unix_nanos() / 1_000_000
    }

    /// Reads the changes that other processes have stored. If the bucket fails, the cached records remain in use.
    pub(crate) async fn refresh(&self) -> Result<(), StatusError> {
        let new_changes = changes::read_after(&self.bucket, self.version()).await;
        let mut state = self.state.write();
        state.is_unconfirmed = new_changes.is_err();
        let NewChanges { changes, last_version, damage } = new_changes?;
        match &damage {
            Some(why) if state.damage.is_none() => {
                error!(
                    why,
                    "the stored list of tenants and tokens is damaged. Until you repair it, this process refuses pushes and queries, \
                     and pauses all deletion of data: see docs/runbooks/storage.md#flamelakedirectoryunreadable"
                )
            }
            Some(_) => {}
            None => {
                for change in changes {
                    self.apply(&mut state, change);
                }
                state.version = state.version.max(Some(last_version));
                self.limits.lives().mark_tenant_removal_history_loaded();
            }
        }
        state.damage = damage;
        state.check()
    }

    /// Applies a change to `state`, and updates the tenants' limits. Changes that are already applied are ignored.
    pub(crate) fn apply(&self, state: &mut State, Change { version, at_ms, is_snapshot, mut records, .. }: Change) {
        if state.version >= Some(version) {
            return;
        }
        state.version = Some(version);
        state.since_snapshot = if is_snapshot { 0 } else { state.since_snapshot + 1 };
        state.changed_at_ms = at_ms;
        // A snapshot lists all records, so tenants and tokens that it lacks are removed.
        let gone = state
            .records
            .tenants
            .extract_if(.., |name, _| !records.tenants.contains_key(name))
            .take(if is_snapshot { usize::MAX } else { 0 });
        for (name, _) in gone {
            self.limits.set_overrides_from_admin_api(&name, &TenantRecord::default().limits);
        }
        for name in state.records.tokens.keys().take_while(|_| is_snapshot) {
            records.tokens.entry(name.clone()).or_default();
        }
        let changes_receipts = is_snapshot || records.tenants.keys().any(|name| TenantId::parse(name).is_err());
        // Apply the records in reverse order of their names, so that `acme@0` comes before `acme`. The record `acme@0` describes an erased
        // tenant with the same name. It must be known first, because the code below counts such records.
        for (name, mut record) in records.tenants.into_iter().rev() {
            if let Ok(tenant) = TenantId::parse(&name) {
                // The field `life` counts the earlier tenants that had this name. Flamelake 0.2.0 drops it when it rewrites a record, so
                // recompute it from the records of those erased tenants.
                record.life = record.life.max(state.records.find_unused_life(&name));
                self.limits
                    .lives()
                    .set_life_number(&tenant, record.life + u64::from(record.state == TenantState::Removed));
                // The deletion begins once the objects have been counted.
                let is_counted = record.removal.as_ref().is_some_and(|removal| removal.objects.is_some());
                self.limits.lives().set_being_erased(&tenant, record.state == TenantState::Erasing && is_counted);
                self.limits.set_overrides_from_admin_api(&name, &record.combine_limits());
            }
            state.records.tenants.insert(name, record);
        }
        if is_snapshot {
            state.records.plans.clear();
        }
        state.records.plans.extend(records.plans);
        state.records.plans.retain(|_, plan| plan.is_some());
        if changes_receipts {
            state.lost_tenants = index_lost_tenants(&state.records);
        }
        for (key, record) in records.tokens {
            // Remove the old hash only if it still points to this token's key. The same change may have assigned the hash to another token.
            if let Some(before) = state.records.tokens.remove(&key).flatten()
                && state.keys_by_hash.get(&before.sha256).is_some_and(|known| **known == *key)
            {
                state.keys_by_hash.remove(&before.sha256);
            }
            if let Some(record) = record {
                state.keys_by_hash.insert(record.sha256.clone(), key.as_str().into());
                state.records.tokens.insert(key, Some(record));
            }
        }
    }

    pub(crate) fn snapshot(&self) -> Change {
        let state = self.state.read();
        Change {
            version: state.version.unwrap_or(0),
            is_snapshot: true,
            records: state.records.clone(),
            ..Change::default()
        }
    }

    /// Changes the tenants and tokens: calls `decide` on their newest state, and stores the records that it returns. Retries if another
    /// process writes first, and writes nothing if the records are unchanged.
    pub(crate) async fn change(
        &self,
        by: &str,
        action: &str,
        decide: &(dyn Fn(&State) -> Result<Records, StatusError> + Sync),
    ) -> Result<(), StatusError> {
        self.store(by, action, &|state| draft(state, decide)).await.map(drop)
    }

    /// Like [`change`](Self::change), but always stores a full snapshot. Returns its version.
    pub(crate) async fn change_with_snapshot(
        &self,
        by: &str,
        action: &str,
        decide: &(dyn Fn(&State) -> Records + Sync),
    ) -> Result<u64, StatusError> {
        let draft = |state: &State| {
            let records = overlay(state.records.clone(), decide(state));
            Ok(Some(Change {
                version: state.version.unwrap_or(0) + 1,
                is_snapshot: true,
                records,
                ..Change::default()
            }))
        };
        Ok(self.store(by, action, &draft).await?.unwrap_or(0))
    }

    /// Stores the change that `draft` makes of the newest state, if there is one, and returns its version.
    async fn store(&self, by: &str, action: &str, draft: &Draft<'_>) -> Result<Option<u64>, StatusError> {
        let _writing = self.writing.lock().await;
        for attempt in 1..=ATTEMPTS_MAX {
            self.refresh().await?;
            let Some(change) = draft(&self.state.read())? else { return Ok(None) };
            let version = change.version;
            if self.append(by, action, change).await? {
                return Ok(Some(version));
            }
            self.clock.sleep(Duration::from_millis(self.clock.random() as u64 % 16) * attempt).await;
        }
        Err(StatusError::unavailable(
            "cannot store the change, because too many concurrent requests are changing tenants and tokens: try again",
        ))
    }

    /// Stores and applies a change. Returns `false` if another writer has already used its version number.
    pub(crate) async fn append(&self, by: &str, action: &str, change: Change) -> Result<bool, StatusError> {
        let id = format!("{:032x}", self.clock.random());
        let at_ms = self.now_ms();
        let mut change = Change { id, at_ms, by: by.to_owned(), action: action.to_owned(), ..change };
        let is_in_burst = (at_ms - self.state.read().changed_at_ms).abs() < MARKER_PAUSE_MS;
        let is_stored = changes::append(&self.bucket, &mut change).await?;
        if is_stored {
            info!(audit = "directory", by, action, version = change.version, "the directory was changed");
            self.apply(&mut self.state.write(), change);
            self.is_marker_due.store(true, Ordering::Release);
            if !is_in_burst {
                // Ignore a failure, because the background task retries the write and reports it.
                self.write_version_marker().await.ok();
            }
        }
        Ok(is_stored)
    }

    /// Writes the current version number to the version marker, if this process has stored a change since the last write. The marker is an
    /// object outside `admin/` that reveals the loss of that folder.
    pub(crate) async fn write_version_marker(&self) -> Result<(), StatusError> {
        if !self.is_marker_due.swap(false, Ordering::AcqRel) {
            return Ok(());
        }
        let written = changes::write_version_marker(&self.bucket, self.version().unwrap_or(0)).await;
        written.inspect_err(|_| self.is_marker_due.store(true, Ordering::Release))
    }

    /// Repairs the stored tenants and tokens. It writes a full snapshot from the records in memory and those that are still readable.
    /// Returns a description of the damage, or `None` if nothing was damaged.
    pub(crate) async fn repair(&self, by: &str) -> Result<Option<String>, StatusError> {
        let _writing = self.writing.lock().await;
        let NewChanges { damage: Some(damage), last_version, .. } = changes::read_after(&self.bucket, None).await?
        else {
            return Ok(None);
        };
        let new_changes = changes::read_after(&self.bucket, self.version()).await?;
        let mut all = self.snapshot();
        for Change { is_snapshot, records, .. } in new_changes.changes {
            all.records = overlay(if is_snapshot { Records::default() } else { all.records }, records);
        }
        all.version = last_version.max(new_changes.last_version) + 1;
        self.append(by, &format!("repair, because {damage}"), all).await?;
        self.refresh().await.map(|()| Some(damage))
    }
}

fn overlay(mut all: Records, changed: Records) -> Records {
    all.tenants.extend(changed.tenants);
    all.tokens.extend(changed.tokens);
    all.plans.extend(changed.plans);
    // A snapshot removes a token or a plan by leaving it out.
    all.plans.retain(|_, plan| plan.is_some());
    all.tokens.retain(|_, token| token.is_some());
    all
}

/// Calls `decide` to get the desired tenant and token records, and builds the change that stores them. Returns `None` if they equal the
/// stored records.
fn draft(
    state: &State,
    decide: &dyn Fn(&State) -> Result<Records, StatusError>,
) -> Result<Option<Change>, StatusError> {
    let mut records = decide(state)?;
    let Records { tenants, tokens, plans } = &state.records;
    records.tenants.retain(|name, record| tenants.get(name) != Some(record));
    records.tokens.retain(|name, record| tokens.get(name).unwrap_or(&None) != record);
    records.plans.retain(|name, plan| plans.get(name).unwrap_or(&None) != plan);
    if records == Records::default() {
        return Ok(None);
    }
    let audiences = records.list_audiences(&state.records);
    // If a new tenant takes the name of an erased one, move the erased tenant's record to a key such as `acme@0`. It remains there as proof
    // of the erasure.
    let receipts: Vec<_> = records
        .tenants
        .iter()
        .filter_map(|(name, record)| {
            let ended = tenants.get(name).filter(|before| before.life < record.life)?;
            Some((
                Records::receipt_key(name, ended.life),
                TenantRecord { state: TenantState::Removed, ..ended.clone() },
            ))
        })
        .collect();
    records.tenants.extend(receipts);
    let is_snapshot = state.since_snapshot >= SNAPSHOT_EVERY.max((tenants.len() + tokens.len()) / RECORDS_PER_CHANGE);
    let records = if is_snapshot { overlay(state.records.clone(), records) } else { records };
    Ok(Some(Change { version: state.version.unwrap_or(0) + 1, audiences, is_snapshot, records, ..Change::default() }))
}

impl TenantAndTokenDirectory for TenantDirectory {
    fn find_token(&self, sha256: &str) -> Option<StoredToken> {
        let state = self.state.read();
        if let Err(error) = state.check() {
            return Some(StoredToken {
                name: Arc::default(),
                grant: Err(error),
                tenants: None,
                author: TokenCreatorKind::Unknown,
            });
        }
        let (key, token) = state.find_by_hash(sha256)?;
        let refuse = |why: &str| {
            Err(StatusError::new(
                ErrorCode::Unauthenticated,
                format!("the token {why}: ask the operator for a new one"),
            ))
        };
        let grant = match token.expires_at_ms {
            _ if token.revoked_at_ms.is_some() => refuse("was revoked"),
            Some(at_ms) if at_ms <= self.now_ms() => refuse("has expired"),
            _ => parse_grant(&token.tenants, &token.rights),
        };
        let tenants = parse_grant(&token.tenants, &token.rights).ok().map(|grant| grant.tenants);
        Some(StoredToken { name: name_of(key).into(), grant, tenants, author: author_of(key, token) })
    }

    fn check_tenant(&self, tenant: &TenantId, right: AccessRight) -> Result<(), StatusError> {
        let state = self.state.read();
        state.check()?;
        let why = match state.records.tenants.get(tenant.as_str()).map(|record| record.state) {
            _ if tenant.as_str() == ALL_TENANTS && matches!(right, AccessRight::Push | AccessRight::WriteSettings) => {
                "cannot store anything, because its name stands for all tenants in tokens"
            }
            None if self.requires_creation => "has not been created",
            Some(TenantState::Suspended) if right != AccessRight::Delete => "is suspended",
            Some(TenantState::Removing | TenantState::Erasing | TenantState::Removed) => "was removed",
            _ => return Ok(()),
        };
        Err(StatusError::new(ErrorCode::PermissionDenied, format!("the tenant {tenant} {why}: ask the operator")))
    }

    fn find_life(&self, tenant: &TenantId) -> Option<u64> {
        let state = self.state.read();
        let record = state.records.tenants.get(tenant.as_str());
        record.map_or(Some(0), |record| (record.state < TenantState::Erasing).then_some(record.life))
    }

    fn list_lost_tenants(&self, fingerprint: &str) -> Vec<TenantId> {
        self.state.read().lost_tenants.get(fingerprint).cloned().unwrap_or_default()
    }

    fn current_version(&self) -> Option<u64> {
        self.version()
    }

    fn record_request(&self, attempt: AccessAttempt<'_>) {
        let state = self.state.read();
        let token = state.find_by_hash(attempt.sha256).map(|(_, token)| token);
        let attempt = match token.map(|token| &token.tenants[..]) {
            // A client whose token is for one tenant may omit the tenant header.
            Some([only]) if attempt.tenant.is_empty() => AccessAttempt { tenant: only, ..attempt },
            // A client may have put its token in the tenant header by mistake. The authentication layer detects that only for operators'
            // tokens, so hide customers' tokens here. Also replace the reason for the refusal, which may quote the header.
            _ if attempt.refusal.is_some() && state.may_contain_token(attempt.tenant) => {
                AccessAttempt { tenant: "", refusal: Some(MISPLACED_TOKEN), ..attempt }
            }
            _ => attempt,
        };
        self.access_tracker.lock().note(attempt, self.now_ms());
    }
}
