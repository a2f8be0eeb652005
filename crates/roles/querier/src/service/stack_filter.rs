//! What a query with a filter of stacks needs before it goes to the members.

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_api::roles::OwnCodeCorrections;
use flamelake_model::query::PartialQuery;
use flamelake_model::{StatusError, label_name};

use super::{Caller, Querier};
use crate::tenant_label::Corrections;

impl Querier {
    /// Makes filters follow the tenants' corrections of own code.
    #[must_use]
    pub fn with_own_code(self, corrections: Arc<dyn OwnCodeCorrections>) -> Self {
        Self { own_code: Some(corrections), ..self }
    }

    /// Returns the corrections of own code that the filter needs for the selected services.
    pub(super) async fn prepare_stack_filter(
        &self,
        caller: &Caller,
        query: &PartialQuery,
    ) -> Result<Corrections, StatusError> {
        let needs_origins = query.stacks().is_some_and(|stacks| stacks.needs_origins());
        let mut corrections = Corrections::new();
        let Some(stored) = self.own_code.as_ref().filter(|_| needs_origins) else { return Ok(corrections) };
        let selector = &query.selection().selector;
        for tenant in &caller.tenants {
            let mut own = BTreeMap::clone(&*stored.corrections(tenant).await?);
            own.retain(|service, _| selector.admits(label_name::SERVICE_NAME, service));
            corrections.insert(tenant.clone(), own);
        }
        Ok(corrections)
    }
}
