//! Recognises a comparison as the evidence of a finding, so that both can state one amount.

use flamelake_analysis::finding::{Finding, FindingKind, Scope};
use flamelake_model::TenantId;
use flamelake_model::selector::Selector;

use crate::service::Findings;

impl Findings {
    /// Returns the regressions whose evidence has this candidate. A comparison stands without them, so a failure gives none.
    pub async fn find_by_evidence(&self, tenant: &TenantId, asked: &Scope) -> Vec<Finding> {
        let matchers = |scope: &Scope| Selector::parse(&scope.selector).unwrap_or_default().matchers().to_vec();
        let is_evidence = |Finding { kind, evidence, .. }: &Finding| {
            let own = &evidence.candidate;
            (*kind, own.from_ms, own.until_ms) == (FindingKind::Regression, asked.from_ms, asked.until_ms)
                && matchers(own).iter().all(|matcher| matchers(asked).contains(matcher))
        };
        let findings = self.store.load(tenant).await.into_iter().flat_map(|document| document.findings);
        findings.map(|stored| stored.finding).filter(is_evidence).collect()
    }
}
