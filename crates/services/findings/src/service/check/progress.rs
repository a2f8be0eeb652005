//! Keeps in memory how far this querier's checks have got, and tells the other queriers (docs/design/findings.md#progress).
//!
//! Storing that in the bucket would be the largest cost of a calm tenant. Losing it is harmless.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_api::roles::broadcast::encode_cluster_message_as_json;
use flamelake_config::LimitsSource;
use flamelake_model::{MINUTE_MS, StatusError, TenantId, TenantLife};
use flamelake_runtime::clock::SharedClock;
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use serde::{Deserialize, Serialize};

use crate::service::keep::document::{FindingsDocument, IncidentCheck};

/// Remove in 0.10.0: the queriers of 0.8.0 ask once a minute, so they hear of each change.
const CHANGE_REPORTED_MS: i64 = 90_000;

/// A request from one querier to all queriers.
#[derive(Serialize, Deserialize)]
pub(crate) enum PeerRequest {
    /// Gets a [`PeerStatus`].
    #[serde(rename = "News")]
    Status,
    /// Gets a [`PeerProgress`]. `last_delete` is that of the tenant's stored document.
    Share { tenant: String, last_delete: Option<String> },
}

/// What a querier reports to its peers about all its tenants.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct PeerStatus {
    /// Whether it has begun to check for incidents.
    pub(super) is_checking: bool,
    /// Remove in 0.10.0: the tenants whose documents it has just changed. A querier of 0.8.0 reads those again, and posts to their chats.
    pub(super) changed: BTreeSet<String>,
}

/// How far one querier has checked a tenant.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct PeerProgress {
    /// Its last check for incidents.
    pub(super) check: Option<IncidentCheck>,
    /// The end of the first minute that it has not checked. `None` while the tenant is idle.
    pub(super) due_ms: Option<i64>,
    /// The end of its last round, and that of the last one which saw services.
    pub(super) watched_ms: Option<i64>,
    #[serde(rename = "census_ms")]
    pub(super) counted_ms: Option<i64>,
}

/// What a querier knows about one tenant.
#[derive(Debug, Default)]
pub(super) struct TenantProgress {
    pub(super) share: PeerProgress,
    /// The last delete before the check of the `share`.
    pub(super) last_delete: Option<String>,
    /// `None` if the document must be read again.
    pub(super) known: Option<KnownDocument>,
    /// Whether an incident has not ended. The tenant is then checked even if it sends nothing.
    pub(super) is_troubled: bool,
    pub(super) changed_ms: Option<i64>,
}

/// A copy of what the next check needs of the live document.
#[derive(Clone, Debug)]
pub(super) struct KnownDocument {
    pub(super) document: Arc<FindingsDocument>,
    pub(super) read_ms: i64,
    /// Whether this querier owned the tenant then.
    pub(super) is_owned: bool,
}

/// How far this querier's checks have got.
pub(crate) struct CheckProgress {
    limits: Arc<dyn LimitsSource>,
    clock: SharedClock,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    is_checking: bool,
    tenants: BTreeMap<TenantLife, TenantProgress>,
}

impl std::fmt::Debug for CheckProgress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CheckProgress").finish_non_exhaustive()
    }
}

impl CheckProgress {
    pub(crate) fn new(limits: Arc<dyn LimitsSource>, clock: SharedClock) -> Self {
        Self { limits, clock, state: Mutex::default() }
    }

    pub(super) fn of(&self, tenant: &TenantId) -> MappedMutexGuard<'_, TenantProgress> {
        let life = self.limits.lives().current(tenant);
        MutexGuard::map(self.state.lock(), |state| state.tenants.entry(life).or_default())
    }

    /// Begins a minute, and forgets the tenants that are no longer checked here.
    pub(super) fn begin_minute(&self, is_checked: impl Fn(&TenantLife) -> bool) {
        let mut state = self.state.lock();
        state.is_checking = true;
        state.tenants.retain(|life, _| is_checked(life));
    }

    /// Returns the end of the oldest minute that is not checked for some tenant.
    pub(super) fn find_oldest_due_ms(&self) -> Option<i64> {
        self.state.lock().tenants.values().filter_map(|own| own.share.due_ms).min()
    }

    /// Whether another querier's copy of an owned tenant's document has the newest `revision`.
    pub(crate) fn is_current(&self, tenant: &TenantId, revision: u64) -> bool {
        let mut own = self.of(tenant);
        // The other querier has written the document itself, because it could not reach this one.
        own.known.take_if(|known| known.document.revision < revision);
        own.known.as_ref().is_some_and(|known| known.is_owned && known.document.revision == revision)
    }

    pub(crate) fn answer(&self, request: PeerRequest) -> Result<Vec<u8>, StatusError> {
        Ok(match request {
            PeerRequest::Status => encode_cluster_message_as_json(&self.report_status()),
            PeerRequest::Share { tenant, last_delete } => {
                let tenant = TenantId::parse(&tenant).map_err(|error| StatusError::from_error_with_code(&error))?;
                encode_cluster_message_as_json(&self.report_share(&tenant, last_delete.as_ref()))
            }
        })
    }

    fn report_status(&self) -> PeerStatus {
        let now_ms = self.clock.unix_nanos() / 1_000_000;
        let is_recent =
            |own: &TenantProgress| own.changed_ms.is_some_and(|at_ms| (now_ms - at_ms).abs() < CHANGE_REPORTED_MS);
        let state = self.state.lock();
        let changed = state.tenants.iter().filter(|(_, own)| is_recent(own)).map(|(life, _)| life.tenant.to_string());
        PeerStatus { is_checking: state.is_checking, changed: changed.collect() }
    }

    /// A check from before the last delete may have names of deleted profiles, so it is left out.
    fn report_share(&self, tenant: &TenantId, last_delete: Option<&String>) -> PeerProgress {
        let life = self.limits.lives().current(tenant);
        let mut state = self.state.lock();
        let Some(own) = state.tenants.get_mut(&life) else { return PeerProgress::default() };
        own.known.take_if(|known| known.document.erased.last() != last_delete);
        let check = own.share.check.clone().filter(|_| own.last_delete.as_ref() == last_delete);
        PeerProgress { check, ..own.share.clone() }
    }
}

impl TenantProgress {
    pub(super) fn finish_check(&mut self, check: IncidentCheck, last_delete: Option<String>) {
        self.share.due_ms = Some(check.until_ms + MINUTE_MS);
        self.share.check = Some(check);
        self.last_delete = last_delete;
    }

    pub(super) fn rest(&mut self) {
        self.share = PeerProgress { check: None, due_ms: None, ..self.share };
        self.known = None;
    }
}
