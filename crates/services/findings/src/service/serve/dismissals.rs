//! Dismisses and restores findings, and whole services.

use flamelake_api::roles::QueryPriority;
use flamelake_detection::finding::{Dismissal, Finding};
use flamelake_model::{DAY_MS, ErrorCode, StatusError, TenantId, TimeRange};
use flamelake_readings::reading::QueryResultCaveat;

use crate::service::FindingsService;
use crate::service::keep::document::FindingsDocument;

impl FindingsService {
    pub(crate) async fn dismiss(
        &self,
        tenant: &TenantId,
        id: &str,
        dismissal: &Dismissal,
    ) -> Result<Finding, StatusError> {
        let dismiss = |document: &mut FindingsDocument| {
            document.dismiss(id, dismissal);
            Ok(())
        };
        self.change_one(tenant, id, dismiss).await
    }

    pub(crate) async fn restore(&self, tenant: &TenantId, id: &str, by: &str) -> Result<Finding, StatusError> {
        self.change_one(tenant, id, |document| document.restore(id, by, self.now_ms())).await
    }

    async fn change_one(
        &self,
        tenant: &TenantId,
        id: &str,
        change: impl Fn(&mut FindingsDocument) -> Result<(), StatusError>,
    ) -> Result<Finding, StatusError> {
        let find = |document: &FindingsDocument| {
            let missing = || format!("there is no finding with the id {:?}", id.chars().take(100).collect::<String>());
            let stored = document.find(id).filter(|stored| stored.age_ms() >= self.retained_from_ms(tenant));
            stored.map(|stored| stored.finding.clone()).ok_or_else(|| StatusError::new(ErrorCode::NotFound, missing()))
        };
        let document = self.change_findings(tenant, |document| find(document).and_then(|_| change(document))).await?;
        Ok(self.present(tenant, &find(&document)?))
    }

    /// Returns a note if the service is unknown. It may be about to start, but a mistyped name would silence nothing.
    pub(crate) async fn dismiss_service(
        &self,
        tenant: &TenantId,
        service: &str,
        dismissal: &Dismissal,
    ) -> Result<Option<QueryResultCaveat>, StatusError> {
        self.change_findings(tenant, |document| document.dismiss_service(service, dismissal)).await?;
        let reader = self.reader(tenant, QueryPriority::Interactive);
        let names = reader.list_names(TimeRange::half_open(reader.now_ms - DAY_MS, reader.now_ms + 1)).await;
        let text = format!("No service {service:?} has sent profiles in the last day. Check its name.");
        Ok(names.is_ok_and(|names| !names.contains(service)).then(|| QueryResultCaveat::new("unknown_service", text)))
    }

    pub(crate) async fn restore_service(&self, tenant: &TenantId, service: &str, by: &str) -> Result<(), StatusError> {
        let restore = |document: &mut FindingsDocument| {
            document.restore_service(service, by, self.now_ms());
            Ok(())
        };
        self.change_findings(tenant, restore).await.map(drop)
    }
}
