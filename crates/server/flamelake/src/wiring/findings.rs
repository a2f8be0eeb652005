//! Connects the findings and the query API, which need each other: the findings store what the detector finds, and overviews show them.

use async_trait::async_trait;
use flamelake_detection::finding::FindingsOverview;
use flamelake_detection::overview::FirstLeadList;
use flamelake_detection::overview::trouble::{FindServiceFn, TenantTrouble};
use flamelake_findings::{FindingsService, IncidentFinder};
use flamelake_model::{StatusError, TenantId};
use flamelake_query_api::{IncidentSearch, StoredFindings};

pub(super) struct DetectorForFindings(pub(super) IncidentSearch);

#[async_trait]
impl IncidentFinder for DetectorForFindings {
    async fn search(&self, tenant: &TenantId, find: FindServiceFn<'_>) -> Result<TenantTrouble, StatusError> {
        self.0.search(tenant, find).await
    }

    fn retain_tenants(&self, keep: &dyn Fn(&TenantId) -> bool) {
        self.0.retain_tenants(keep);
    }
}

pub(super) struct FindingsForOverviews(pub(super) FindingsService);

#[async_trait]
impl StoredFindings for FindingsForOverviews {
    async fn read_service(&self, tenants: &[TenantId], service: &str) -> Result<FindingsOverview, StatusError> {
        self.0.list_open_findings_and_newest_releases(tenants, service).await
    }

    async fn read_marks(&self, tenant: &TenantId) -> Result<Option<FirstLeadList>, StatusError> {
        self.0.list_current_marks(tenant).await
    }
}
