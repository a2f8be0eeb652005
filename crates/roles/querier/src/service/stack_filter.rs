//! What a query with a filter of stacks needs before it goes to the members.

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_api::roles::OwnCodeCorrections;
use flamelake_model::query::PartialQuery;
use flamelake_model::{ErrorCode, StatusError, label_name};

use super::{Caller, Querier};

impl Querier {
    /// Makes filters follow the tenants' corrections of own code.
    #[must_use]
    pub fn with_own_code(self, corrections: Arc<dyn OwnCodeCorrections>) -> Self {
        Self { own_code: Some(corrections), ..self }
    }

    /// Checks that all members can filter, and adds the corrections of the selected services.
    pub(super) async fn prepare_stack_filter(
        &self,
        caller: &Caller,
        query: &mut PartialQuery,
    ) -> Result<(), StatusError> {
        if !self.shared.fan_out.ingesters.all_filter_stacks() {
            let why = "an ingester or store-gateway runs an earlier release, which has no filters of stacks and no lines: finish the upgrade";
            return Err(StatusError::new(ErrorCode::FailedPrecondition, why));
        }
        let needs_origins = query.stacks().is_some_and(|stacks| stacks.needs_origins());
        let Some(stored) = self.own_code.as_ref().filter(|_| needs_origins) else { return Ok(()) };
        let mut corrections = BTreeMap::new();
        for tenant in &caller.tenants {
            let all = stored.corrections(tenant).await?;
            let selected =
                all.iter().filter(|(service, _)| query.selection().selector.admits(label_name::SERVICE_NAME, service));
            corrections.extend(selected.map(|(service, rules)| (service.clone(), rules.clone())));
        }
        if let Some(stacks) = query.filter_mut().and_then(|filter| filter.stacks.as_mut()) {
            Arc::make_mut(stacks).corrections = corrections;
        }
        Ok(())
    }
}
