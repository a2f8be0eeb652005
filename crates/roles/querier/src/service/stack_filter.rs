//! Loads the data that a stack filter needs before the query is sent to ingesters and store-gateways.

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_api::roles::{OwnCodeRuleStore, TenantReadLimits};
use flamelake_model::{StatusError, label_name};
use flamelake_query_model::query::Query;

use super::Querier;
use crate::tenant_label::CorrectionsByTenant;

impl Querier {
    /// Sets where to load the rules with which tenants declare a function to be their own code or a library. Stack filters apply these
    /// rules instead of the automatic classification.
    #[must_use]
    pub fn with_own_code_rules(self, rule_store: Arc<dyn OwnCodeRuleStore>) -> Self {
        Self { own_code: Some(rule_store), ..self }
    }

    /// Returns each tenant's rules that declare functions of the selected services to be its own code or libraries. The result is empty if
    /// the stack filter does not use this distinction.
    pub(super) async fn prepare_stack_filter(
        &self,
        tenants: &[TenantReadLimits],
        query: &Query,
    ) -> Result<CorrectionsByTenant, StatusError> {
        let needs_origins = query.stack_filter().is_some_and(|stacks| stacks.depends_on_code_origin());
        let mut corrections = CorrectionsByTenant::new();
        let Some(stored) = self.own_code.as_ref().filter(|_| needs_origins) else { return Ok(corrections) };
        let selector = &query.selection.selector;
        for TenantReadLimits { tenant, .. } in tenants {
            let mut own = BTreeMap::clone(&*stored.corrections(tenant).await?);
            own.retain(|service, _| selector.may_match_series_with_label(label_name::SERVICE_NAME, service));
            corrections.insert(tenant.clone(), own);
        }
        Ok(corrections)
    }
}
