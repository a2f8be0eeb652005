//! Dismisses and restores findings, and whole services.

use flamelake_detection::finding::{Dismissal, Finding};
use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_readings::reading::QueryResultCaveat;

use crate::service::FindingsService;
use crate::service::keep::change::{Change, Outcome};
use crate::service::keep::life::StoredFinding;

impl FindingsService {
    pub(crate) async fn dismiss(
        &self,
        tenant: &TenantId,
        id: &str,
        dismissal: &Dismissal,
    ) -> Result<Finding, StatusError> {
        let episode = Box::new(self.load_episode(tenant, id).await?);
        self.submit(tenant, Change::Dismiss { episode, dismissal: dismissal.clone() }).await?;
        Ok(self.present(tenant, &self.load_episode(tenant, id).await?.finding))
    }

    pub(crate) async fn restore(&self, tenant: &TenantId, id: &str, by: &str) -> Result<Finding, StatusError> {
        let episode = Box::new(self.load_episode(tenant, id).await?);
        self.submit(tenant, Change::Restore { episode, by: by.to_owned() }).await?;
        Ok(self.present(tenant, &self.load_episode(tenant, id).await?.finding))
    }

    async fn load_episode(&self, tenant: &TenantId, id: &str) -> Result<StoredFinding, StatusError> {
        let mut document = self.load_retained(tenant).await?;
        if document.find(id).is_none() {
            self.add_history(tenant, &mut document).await?;
        }
        let missing = || format!("there is no finding with the id {:?}", id.chars().take(100).collect::<String>());
        document.find(id).cloned().ok_or_else(|| StatusError::new(ErrorCode::NotFound, missing()))
    }

    /// Returns a note if the service is unknown. It may be about to start, but a mistyped name would silence nothing.
    pub(crate) async fn dismiss_service(
        &self,
        tenant: &TenantId,
        service: &str,
        dismissal: &Dismissal,
    ) -> Result<Option<QueryResultCaveat>, StatusError> {
        // Remove in 0.10.0: a member of 0.8.0 would drop this dismissal.
        if !dismissal.environment.is_empty() && self.deps.peers.has_previous_member() {
            let why = "cannot dismiss one environment while servers of release 0.8.0 are running: dismiss the whole service, or wait for the end of the upgrade";
            return Err(StatusError::new(ErrorCode::FailedPrecondition, why));
        }
        self.submit(tenant, Change::DismissService { service: service.to_owned(), dismissal: dismissal.clone() })
            .await?;
        Ok(self.note_unknown_service(std::slice::from_ref(tenant), service).await)
    }

    /// A script may restore a service whose dismissal has just run out, so only a wrong name is an error.
    pub(crate) async fn restore_service(
        &self,
        tenant: &TenantId,
        service: &str,
        environment: &str,
        by: &str,
    ) -> Result<(), StatusError> {
        let change = Change::RestoreService {
            service: service.to_owned(),
            environment: environment.to_owned(),
            by: by.to_owned(),
        };
        if matches!(self.submit(tenant, change).await?, Outcome::NotDismissed)
            && let Some(note) = self.note_unknown_service(std::slice::from_ref(tenant), service).await
        {
            let why = format!("the service {service:?} is not dismissed. {}", note.text.trim_end_matches('.'));
            return Err(StatusError::new(ErrorCode::NotFound, why));
        }
        Ok(())
    }
}
