//! Reads the directories in which alerts find their services, and searches those of several tenants as one.

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_api::roles::QueryPriority;
use flamelake_detection::incident::HISTORY;
use flamelake_model::{DAY_MS, MINUTE_MS, StatusError, TenantId, TenantLife, TimeRange};
use flamelake_rpc::large_answers::run_blocking;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use super::clues::Clues;
use super::directory::{Directory, Mismatch};
use crate::service::FindingsService;
use crate::service::keep::subject::AlertSubject;

/// A directory has the services that have sent profiles within this time. The check for incidents remembers a silent one for as long.
pub(super) const LISTED_MS: i64 = DAY_MS + HISTORY as i64 * MINUTE_MS;
/// Maximum number of tenants that one request works on concurrently.
pub(super) const TENANTS_AT_ONCE: usize = 16;

/// The directory of each tenant that has got alerts in the present minute. So a storm of requests costs one query a minute.
#[derive(Debug, Default)]
pub(crate) struct Directories(Mutex<BTreeMap<(i64, TenantLife), SharedDirectory>>);

type SharedDirectory = Arc<OnceCell<Arc<Directory>>>;

impl Directories {
    pub(crate) fn forget_old(&self, now_ms: i64) {
        self.0.lock().retain(|(minute, _), _| *minute == now_ms / MINUTE_MS);
    }
}

/// The directories of the tenants of one request.
#[derive(Debug, Default)]
pub(super) struct TenantDirectories {
    by_tenant: BTreeMap<TenantId, Arc<Directory>>,
    /// Why a directory is missing. That must not keep the other tenants from their answers.
    pub(super) failure: Option<StatusError>,
}

impl TenantDirectories {
    /// Finds the one service that fits the `clues`, in `tenant` if that is known.
    pub(super) fn find_subject(
        &self,
        clues: &Clues<'_>,
        tenant: Option<&TenantId>,
    ) -> Result<(&TenantId, AlertSubject), Mismatch> {
        let mut found = Vec::new();
        let mut mismatch = Mismatch::NoService;
        for (owner, directory) in self.by_tenant.iter().filter(|(owner, _)| tenant.is_none_or(|it| it == *owner)) {
            match directory.find_subject(clues) {
                Ok(subject) => found.push((owner, subject)),
                Err(own) => mismatch = mismatch.max(own),
            }
        }
        if found.len() > 1 {
            let names = found.iter().map(|(owner, subject)| format!("{} in the tenant {owner}", subject.service));
            return Err(Mismatch::Several(names.collect()));
        }
        match (found.pop(), mismatch) {
            (Some(only), Mismatch::NoService | Mismatch::Elsewhere(_)) => Ok(only),
            (_, mismatch) => Err(mismatch),
        }
    }
}

impl FindingsService {
    pub(super) async fn read_directories(&self, tenants: &[TenantId]) -> TenantDirectories {
        let mut all = TenantDirectories::default();
        for some in tenants.chunks(TENANTS_AT_ONCE) {
            let reads: Vec<_> = some.iter().map(|tenant| self.read_directory(tenant)).collect();
            for (tenant, read) in some.iter().zip(join_all(reads).await) {
                match read {
                    Ok(directory) => drop(all.by_tenant.insert(tenant.clone(), directory)),
                    Err(error) => all.failure = Some(error),
                }
            }
        }
        all
    }

    async fn read_directory(&self, tenant: &TenantId) -> Result<Arc<Directory>, StatusError> {
        let now_ms = self.now_ms();
        self.directories.forget_old(now_ms);
        let key = (now_ms / MINUTE_MS, self.deps.limits.lives().current(tenant));
        let shared = Arc::clone(self.directories.0.lock().entry(key).or_default());
        let read = || async {
            let span = TimeRange::half_open(now_ms - LISTED_MS, now_ms + 1);
            let reader = self.reader(tenant, QueryPriority::Interactive);
            let sets = reader.list_label_sets(Directory::list_label_names(), span).await?;
            run_blocking(move || Arc::new(Directory::new(&sets))).await
        };
        shared.get_or_try_init(read).await.cloned()
    }
}
