//! Accepts pushes only while this process's ingester is registered in the cluster's member list. It also adds the version of that list to
//! query results.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use async_trait::async_trait;
use flamelake_api::roles::{
    AppendRequest, IngesterAdminApi, IngesterApi, IngesterAppendApi, IngesterQuery, IngesterQueryApi,
};
use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_query_model::query::PartialAnswer;
use flamelake_ring::{ClusterRole, MemberId, RingHandle};
use flamelake_runtime::health::Severity;

/// Whether this process's ingester accepts pushes. The code that joins and leaves the cluster sets this state, and every push checks it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Admission(Arc<State>);

#[derive(Debug, Default)]
struct State {
    registered: AtomicBool,
    /// Whether this process has seen a member list with its own registration.
    has_joined: AtomicBool,
    /// When the ingester became read-only, in Unix milliseconds, or 0 if it is not read-only.
    read_only_since_ms: AtomicI64,
}

impl Admission {
    /// Starts answering queries. Call it once the member list has this run of the process. Each answer then shows by its ring epoch that
    /// the ingester has restarted, which a querier with an old catalog must know.
    pub(crate) fn open_for_queries(&self) {
        self.0.has_joined.store(true, Ordering::Release);
    }

    /// Starts accepting pushes. Call it only after the queriers know this ingester, because their queries would otherwise miss the pushed
    /// profiles.
    pub(crate) fn open(&self) {
        self.0.registered.store(true, Ordering::Release);
    }

    /// Refuses pushes while the ingester joins or leaves the ring.
    pub(crate) fn close(&self) {
        self.0.registered.store(false, Ordering::Release);
    }

    /// Sets the time at which an operator made the ingester read-only, or clears it.
    pub(crate) fn set_read_only(&self, since_ms: Option<i64>) {
        self.0.read_only_since_ms.store(since_ms.unwrap_or(0), Ordering::Release);
    }

    pub(crate) fn read_only_since_ms(&self) -> Option<i64> {
        Some(self.0.read_only_since_ms.load(Ordering::Acquire)).filter(|since| *since != 0)
    }

    /// Checks whether the ingester accepts pushes. Fails if it is read-only, or is joining or leaving the ring.
    pub(crate) fn check(&self) -> Result<(), StatusError> {
        let refused = |why: &str| Err(StatusError::new(ErrorCode::FailedPrecondition, format!("this ingester {why}")));
        match (self.0.registered.load(Ordering::Acquire), self.read_only_since_ms()) {
            (true, None) => Ok(()),
            (true, Some(_)) => refused("is read-only"),
            (false, _) => refused("does not accept pushes while it joins or leaves the ring"),
        }
    }
}

/// Wraps the ingester of a single server, and refuses pushes in read-only mode. There is no other ingester to accept them, so the error is
/// `unavailable`, which makes clients retry.
///
/// Unlike in a cluster, it does not check for membership. During startup and shutdown, the server's ports do not pass pushes to it.
pub(crate) struct AdmittingSingleIngester {
    pub(crate) inner: Arc<dyn IngesterApi>,
    pub(crate) admission: Admission,
}

#[async_trait]
impl IngesterAppendApi for AdmittingSingleIngester {
    async fn append(&self, request: AppendRequest) -> Result<Vec<Result<(), StatusError>>, StatusError> {
        match self.admission.read_only_since_ms() {
            Some(_) => Err(StatusError::unavailable("this server is read-only: an operator has disabled pushes")),
            None => self.inner.append(request).await,
        }
    }
}

#[async_trait]
impl IngesterQueryApi for AdmittingSingleIngester {
    async fn query(&self, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        self.inner.query(request).await
    }

    async fn query_for(&self, missing: &str, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        self.inner.query_for(missing, request).await
    }
}

#[async_trait]
impl IngesterAdminApi for AdmittingSingleIngester {
    async fn flush(&self, tenant: Option<TenantId>) -> Result<(), StatusError> {
        self.inner.flush(tenant).await
    }

    async fn purge_log(&self) -> Result<(), StatusError> {
        self.inner.purge_log().await
    }
}

/// Wraps the ingester of a cluster member. It accepts pushes only while the process is registered in the cluster, is not read-only, and
/// has not been relieved because it is failing.
pub(crate) struct AdmittingIngester {
    pub(crate) inner: Arc<dyn IngesterApi>,
    pub(crate) admission: Admission,
    pub(crate) ring: RingHandle,
    pub(crate) own: MemberId,
}

impl AdmittingIngester {
    /// Distributors normally avoid a relieved ingester. One that does not know yet must not wait for a timeout.
    fn check_health(&self) -> Result<(), StatusError> {
        let snapshot = self.ring.snapshot();
        let relieved = snapshot.get(&self.own).filter(|seen| seen.relieved_roles.contains(&ClusterRole::Ingester));
        match relieved.and_then(|seen| seen.health.sickness.as_ref()) {
            Some(sickness) if sickness.severity == Severity::Failing => Err(StatusError::new(
                ErrorCode::FailedPrecondition,
                format!("this ingester accepts no pushes, because it cannot use its {}", sickness.cause),
            )),
            _ => Ok(()),
        }
    }
}

#[async_trait]
impl IngesterAppendApi for AdmittingIngester {
    async fn append(&self, request: AppendRequest) -> Result<Vec<Result<(), StatusError>>, StatusError> {
        // If this check fails, the pushed profiles have certainly not been stored, so the distributor may try another ingester.
        self.admission.check()?;
        self.check_health()?;
        self.inner.append(request).await
    }
}

#[async_trait]
impl IngesterQueryApi for AdmittingIngester {
    async fn query(&self, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        if !self.admission.0.has_joined.load(Ordering::Acquire) {
            return Err(StatusError::unavailable("this ingester is starting"));
        }
        let mut answer = self.inner.query(request).await?;
        answer.stats.ring_epoch = answer.stats.ring_epoch.max(self.ring.member_list_version());
        Ok(answer)
    }

    async fn query_for(&self, missing: &str, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        let mut answer = self.inner.query_for(missing, request).await?;
        answer.stats.ring_epoch = answer.stats.ring_epoch.max(self.ring.member_list_version());
        Ok(answer)
    }
}

#[async_trait]
impl IngesterAdminApi for AdmittingIngester {
    async fn flush(&self, tenant: Option<TenantId>) -> Result<(), StatusError> {
        self.inner.flush(tenant).await
    }

    async fn purge_log(&self) -> Result<(), StatusError> {
        self.inner.purge_log().await
    }
}

#[cfg(test)]
mod tests {
    use flamelake_model::selector::Selector;
    use flamelake_model::{TimeRange, TimestampMs};
    use flamelake_query_model::query::{Query, QueryStats, Selection, kind};
    use flamelake_ring::{InMemoryMemberStore, Ring, RingConfig, RingDeps};
    use flamelake_runtime::clock::SystemClock;
    use flamelake_runtime::query_memory::QueryMemoryAccount;
    use prometheus::Registry;

    use super::*;

    struct AcceptingIngester;

    #[async_trait]
    impl IngesterAppendApi for AcceptingIngester {
        async fn append(&self, request: AppendRequest) -> Result<Vec<Result<(), StatusError>>, StatusError> {
            Ok(vec![Ok(()); request.frames.len()])
        }
    }

    #[async_trait]
    impl IngesterQueryApi for AcceptingIngester {
        async fn query(&self, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
            Ok(PartialAnswer { result: request.query.empty_result(), stats: QueryStats::default() })
        }

        async fn query_for(&self, _missing: &str, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
            IngesterQueryApi::query(self, request).await
        }
    }

    #[async_trait]
    impl IngesterAdminApi for AcceptingIngester {
        async fn flush(&self, _: Option<TenantId>) -> Result<(), StatusError> {
            Ok(())
        }

        async fn purge_log(&self) -> Result<(), StatusError> {
            Ok(())
        }
    }

    #[tokio::test]
    async fn a_process_without_a_ring_can_be_read_only_too() {
        let admission = Admission::default();
        let admitting = AdmittingSingleIngester { inner: Arc::new(AcceptingIngester), admission: admission.clone() };
        let append = || {
            let frames = vec![bytes::Bytes::new()];
            admitting.append(AppendRequest::new(TenantId::anonymous(), frames))
        };
        assert_eq!(append().await.unwrap().len(), 1);
        admission.set_read_only(Some(1));
        assert_eq!(append().await.unwrap_err().code, ErrorCode::Unavailable);
        admission.set_read_only(None);
        assert_eq!(append().await.unwrap().len(), 1);
    }

    #[tokio::test]
    async fn pushes_pass_only_while_admitted_and_answers_tell_the_epoch() {
        let deps = RingDeps { clock: SystemClock::shared(), registry: Registry::new() };
        let ring = Ring::open_with_member_store(Arc::new(InMemoryMemberStore::new()), RingConfig::default(), deps);
        let ring = ring.await.unwrap();
        let admission = Admission::default();
        let admitting = AdmittingIngester {
            inner: Arc::new(AcceptingIngester),
            admission: admission.clone(),
            ring: ring.handle(),
            own: MemberId::parse("a").unwrap(),
        };
        let append = || admitting.append(AppendRequest::new(TenantId::anonymous(), vec![bytes::Bytes::new()]));
        assert_eq!(append().await.unwrap_err().code, ErrorCode::FailedPrecondition);
        admission.open();
        assert_eq!(append().await.unwrap().len(), 1);
        admission.set_read_only(Some(1));
        assert_eq!(append().await.unwrap_err().message, "this ingester is read-only");
        admission.set_read_only(None);
        assert_eq!(append().await.unwrap().len(), 1);
        admission.close();
        assert_eq!(append().await.unwrap_err().code, ErrorCode::FailedPrecondition);
        let selection = Selection {
            profile_type: None,
            selector: Selector::all(),
            range: TimeRange::new(TimestampMs(0), TimestampMs(1)).unwrap(),
        };
        let request = IngesterQuery {
            tenant: TenantId::anonymous(),
            catalog_version: 0,
            watermarks: Vec::new(),
            offered_blocks: Vec::new(),
            query: Query::new(selection, kind::LabelNames),
            is_background: false,
            memory: QueryMemoryAccount::default(),
        };
        assert_eq!(admitting.query(request.clone()).await.unwrap_err().code, ErrorCode::Unavailable);
        admission.open_for_queries();
        assert_eq!(admitting.query(request).await.unwrap().stats.ring_epoch, ring.handle().member_list_version());
    }
}
